"""A client-side patch does not always store what the manifest says. That is a doubt only if it decides."""

import json

import pytest

from kschedctl import Cluster
from kschedctl.control_plane.workloads.merge.repeated_keys import misapplied_constraints
from kschedctl.operations.shared.inputs.manifests import read_manifests
from kschedctl.sources.manifests.charts import HelmRun, RenderedChart
from tests.support import cli
from tests.support import manifests as m
from tests.support.applied_objects import deployed, in_pod, marked
from tests.support.cases import annotated, patched
from tests.support.check_cases.merges import PAIR, UNCOUNTED, new_image
from tests.support.check_clusters import running
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
NODES = [m.node("a1", cpu=16000), m.node("b1", cpu=2000)]
DOUBTED = ("unknown", {"field-may-stay"})
PASSED = ("yes", set())


def gate(cluster, manifest, *flags, **files):
    """Return the verdict, and the codes of the blockers and doubts."""
    command = "gate --no-fixes --allow-caveat namespace-only"
    report = cli.ask_json(command, [*NODES, *cluster], [manifest], *flags, exit_codes=cli.ANY_VERDICT, **files).report
    findings = (each for each in report["findings"] if each["weight"] != "note" and not each["accepted"])
    return report["verdict"], {finding["code"] for finding in findings}


def hard(skew, key=m.HOSTNAME):
    selector = PAIR["spec"]["selector"]
    return {"topologyKey": key, "whenUnsatisfiable": "DoNotSchedule", "maxSkew": skew, "labelSelector": selector}


def soft(skew, key=m.HOSTNAME):
    return hard(skew, key) | {"whenUnsatisfiable": "ScheduleAnyway"}


def spread(constraints, replicas=2):
    return patched(patched(PAIR, **in_pod(topologySpreadConstraints=constraints)), spec={"replicas": replicas})


@pytest.mark.parametrize(
    ("live", "written", "stored"),
    [
        ([hard(5), soft(2)], [hard(5), soft(1)], [hard(1), soft(2)]),
        ([soft(2)], [soft(2), hard(1)], [soft(2)]),
        ([hard(5), soft(2)], [hard(5)], []),
        ([hard(5), soft(2)], [hard(5), soft(2)], None),
        ([hard(5), soft(2)], [hard(4), soft(2)], None),
        ([hard(5), soft(2, "zone")], [hard(5), soft(1, "zone")], None),
    ],
    ids=["second edited", "second added", "second removed", "unchanged", "first edited", "two keys"],
)
def test_patch_names_a_constraint_by_its_key_alone(live, written, stored):
    assert misapplied_constraints(written, written, live, live) == stored


@pytest.mark.parametrize(
    ("tool", "soft_skew", "expected"),
    [("apply", 1, DOUBTED), ("helm3", 1, DOUBTED), ("apply", 8, PASSED), ("server-side", 1, PASSED)],
)
def test_edit_of_the_second_constraint_is_a_doubt_if_it_would_block_in_the_first(tool, soft_skew, expected):
    live = deployed(spread([hard(9), soft(2)]), tool)

    assert gate(running(live, "a1", "b1"), marked(spread([hard(9), soft(soft_skew)], 5), tool)) == expected


MISPLACED = patched(new_image(PAIR), **in_pod(nodeSelector={"disk": "nvme"}))


def stuck_rollout(manifest, tool, earlier=PAIR):
    """Return a Deployment whose first revision still runs, and whose second has one pending pod."""
    live = deployed(manifest, tool)
    _, old, *old_pods = running(live | {"spec": earlier["spec"]}, "a1", "a1")
    new, pod = json.loads(json.dumps(running(live, "")[1:]).replace("5d4f", "7c9b"))
    revisions = [annotated(each, {"deployment.kubernetes.io/revision": n}) for n, each in (("1", old), ("2", new))]
    return [live, *revisions, *old_pods, pod]


@pytest.mark.parametrize("has_base", [True, False])
@pytest.mark.parametrize(("tool", "expected"), [("helm3", DOUBTED), ("helm4", PASSED), ("apply", PASSED)])
def test_helm_3_may_keep_the_field_of_a_failed_upgrade(tool, expected, has_base):
    files = {"base": [MISPLACED]} if has_base else {}
    flags = ["--base", "base.json"] if has_base else ["--only-new"]

    assert gate(stuck_rollout(MISPLACED, tool), new_image(PAIR), *flags, **files) == expected


def test_field_that_the_earlier_revision_had_too_is_removed():
    earlier = patched(PAIR, **in_pod(nodeSelector={m.HOSTNAME: "a1"}))

    assert gate(stuck_rollout(MISPLACED, "helm3", earlier), new_image(PAIR), "--only-new") == PASSED


@pytest.mark.parametrize(
    ("is_chart", "base", "replicas"),
    [(True, PAIR, 1), (True, UNCOUNTED, None), (True, patched(PAIR, spec={"replicas": 3}), None), (False, PAIR, None)],
    ids=["dropped", "never set", "scaled since", "no chart"],
)
def test_chart_drops_its_count_even_if_the_input_shows_no_tool(is_chart, base, replicas):
    cluster = Cluster.load(str(write_list("cluster.json", [*NODES, marked(PAIR, "helm3")])))
    source = write_list("head.json", [UNCOUNTED])
    if is_chart:
        source = RenderedChart("web")
        source.content = json.dumps(UNCOUNTED).encode()
        source.run = HelmRun(name="web", namespace="shop", action="upgrade")
    earlier = read_manifests(cluster, [write_list("base.json", [base])], is_base=True)

    assert read_manifests(cluster, [source], base=earlier).objects[0].spec.replicas == replicas
