"""The causes of pods whose local PVs are on nodes that they cannot use."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import bound_claim, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def on_host(name):
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": [name]}]}
    return {"required": {"nodeSelectorTerms": [term]}}


def free_volume(name, host, **fields):
    spec = {
        "capacity": {"storage": "100Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": m.storage_class()["metadata"]["name"],
        "local": {"path": "/mnt/disk"},
        "nodeAffinity": on_host(host),
    }
    return m.manifest("v1", "PersistentVolume", name, spec=spec | fields, status={"phase": "Available"})


@pytest.mark.parametrize("mismatch", [{"capacity": {"storage": "1Mi"}}, {"volumeMode": "Block"}])
def test_only_a_matching_volume_is_blamed_for_its_node_affinity(mismatch):
    storage_class = m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner"}
    volumes = [free_volume("first", "a1", **mismatch), free_volume("second", "gone")]
    cluster = [m.node("a1"), storage_class, s.pvc("data"), *volumes]

    cause = cli.ask_json("explain", cluster, [m.pod("web", s.with_pvc("data"))]).report["cause"]

    assert (cause["object"]["name"], cause["field"]) == ("second", "spec.nodeAffinity")


def test_no_other_node_can_reach_the_volume_of_a_lost_node():
    claim, volume, storage_class = bound_claim("a")
    volume["spec"]["nodeAffinity"] = on_host("a1")
    cluster = [m.node("a1"), m.node("a2"), claim, volume, storage_class, *running(s.with_pvc("data"))]

    output = cli.ask_json("check", cluster).stdout

    assert "is on node a1, and exists only there" in output
    assert "which no node can reach" not in output
