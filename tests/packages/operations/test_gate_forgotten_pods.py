"""A forgotten pod that both revisions have raises no doubt about an autoscaler that the change does not need."""

import pytest

from tests.laws.autoscaled_cluster import with_cluster_autoscaler, with_karpenter
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TWELVE_DAYS = 12 * 24 * 60
SPECS = {"lacks its PVC": s.with_pvc("gone"), "needs a node": m.pod_spec(1200)}


def cluster(autoscaler):
    if autoscaler == "no Karpenter":
        return with_karpenter()
    objects = with_cluster_autoscaler(status_age=60 if autoscaler == "old status" else 0)
    if autoscaler == "group without nodes":
        (config_map,) = (obj for obj in objects if obj["kind"] == "ConfigMap")
        group = '{"name": "gpu", "health": {"status": "Healthy", "cloudProviderTarget": 0, "maxSize": 4}}'
        config_map["data"]["status"] = config_map["data"]["status"].replace("nodeGroups: [", f"nodeGroups: [{group}, ")
    return objects


def forgotten(kind, spec):
    """Return the live objects and the manifest."""
    if kind == "Pod":
        return [s.unschedulable("stale", None, age=TWELVE_DAYS, spec=spec)], m.manifest(
            "v1", kind, "stale", "shop", spec=spec
        )
    live, replica_set = s.deployment("stale", 1, spec)
    return [live, replica_set, s.unschedulable("stale-1", replica_set, age=TWELVE_DAYS)], m.deployment(
        "stale", 1, spec
    )


def verdict(objects, manifest, cpu):
    release = [manifest, m.deployment("new", 1, m.pod_spec(cpu))]
    command = "gate --base base.json --no-fixes --jobs 1 --max-age none"
    return cli.ask_json(command, objects, release, base=[manifest], exit_codes=cli.ANY_VERDICT).report["verdict"]


@pytest.mark.parametrize("autoscaler", ["no Karpenter", "old status", "group without nodes"])
@pytest.mark.parametrize("kind", ["Deployment", "Pod"])
@pytest.mark.parametrize("reason", SPECS)
@pytest.mark.rotates("kind")
def test_change_that_fits_on_todays_nodes_passes(autoscaler, kind, reason):
    objects, manifest = forgotten(kind, SPECS[reason])

    assert verdict([*cluster(autoscaler), *objects], manifest, cpu=10) == "yes"


@pytest.mark.parametrize("autoscaler", ["no Karpenter", "old status"])
def test_change_that_needs_a_node_keeps_the_doubt(autoscaler):
    objects, manifest = forgotten("Deployment", SPECS["lacks its PVC"])

    assert verdict([*cluster(autoscaler), *objects], manifest, cpu=1200) == "unknown"
