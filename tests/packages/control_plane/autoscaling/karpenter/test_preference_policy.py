"""Karpenter's PREFERENCE_POLICY decides whether a preferred anti-affinity keeps a node."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_list
from tests.support.karpenter import managed, pool
from tests.support.whatif import replica

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TERM = {"weight": 1, "podAffinityTerm": {"labelSelector": m.selector("web"), "topologyKey": m.HOSTNAME}}
APART = {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [TERM]}}
CLUSTER = [pool(), *managed("a", "a"), *managed("b", "b")]
CLUSTER += [replica(f"web-{node}", node, cpu="1", labels={"app": "web"}, affinity=APART) for node in "ab"]
IGNORE = {"name": "PREFERENCE_POLICY", "value": "Ignore"}
RESPECT = IGNORE | {"value": "Respect"}
FROM_CONFIG_MAP = {"name": "PREFERENCE_POLICY", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "a"}}}


def controller(tag="1.8.1", **fields):
    spec = m.pod_spec(0, image=f"public.ecr.aws/karpenter/controller:{tag}")
    spec["containers"][0] |= fields
    return m.deployment("karpenter", 1, spec)


def blockers(*arguments):
    return cli.run("drain", "a", "--no-fixes", "-o", "json", *arguments).report["scaleDown"][0]["blockers"]


@pytest.mark.parametrize(
    ("deployment", "is_kept"),
    [
        (controller(), True),
        (controller(env=[RESPECT]), True),
        (controller(env=[IGNORE]), False),
        (controller(env=[RESPECT], args=["--preference-policy", "Ignore"]), False),
        (controller(env=[IGNORE], args=["--preference-policy=Respect"]), True),
        (controller("1.3.3", env=[IGNORE]), True),
    ],
)
def test_policy_is_read_from_a_dump_and_kept_in_a_snapshot(deployment, is_kept):
    dump = write_list("dump.json", [*CLUSTER, deployment])
    cli.run("snapshot", "convert", dump, "--to", "snapshot", "-o", "snapshot.json")

    assert bool(blockers("-c", dump)) == bool(blockers("-c", "snapshot.json")) == is_kept


@pytest.mark.parametrize(("live", "applied", "is_kept"), [(RESPECT, IGNORE, False), (IGNORE, RESPECT, True)])
def test_release_changes_the_policy(live, applied, is_kept):
    dump = write_list("dump.json", [*CLUSTER, controller(env=[live])])
    release = write_list("release.json", [controller(env=[applied])])

    assert bool(blockers("-c", dump, "-f", release)) == is_kept


def test_value_that_the_deployment_does_not_show_makes_the_blocker_conditional():
    dump = write_list("dump.json", [*CLUSTER, controller(env=[FROM_CONFIG_MAP])])

    assert "PREFERENCE_POLICY" in blockers("-c", dump)[0]["condition"]
