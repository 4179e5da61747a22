"""A new volume that is stored on one node keeps its pod there, in every command that loses or drains that node."""

import pytest

from tests.support import manifests as m
from tests.support.pull_requests import NAMESPACE, write

NODES = [m.node("a1"), m.node("a2")]
PARTIAL_INPUT = ("--allow-caveat", "no-pods", "--allow-caveat", "kind-absent")
UNKNOWN = "example.com/disks"
LOCAL_PATH = "rancher.io/local-path"


def storage_class(provisioner, mode="WaitForFirstConsumer"):
    return m.storage_class() | {"provisioner": provisioner, "volumeBindingMode": mode}


def volume(key=None, *values, name="pvc-1", **fields):
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "storageClassName": "zonal", **fields}
    if key:
        term = {"matchExpressions": [{"key": key, "operator": "In", "values": list(values)}]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    spec["claimRef"] = {"namespace": "other", "name": "data", "uid": "1"}
    return m.manifest("v1", "PersistentVolume", name, spec=spec, status={"phase": "Released"})


@pytest.fixture
def ask(run, in_tmp_path):
    def exit_code(objects, *arguments):
        cluster = write("cluster.yaml", [*NODES, NAMESPACE, *objects])
        release = write("release.yaml", [m.stateful_set("db", 2, m.pod_spec(100), zonal=True)])
        return run(*arguments, "-f", release, "-c", cluster, "--no-fixes", *PARTIAL_INPUT).code

    return exit_code


SURVIVE = ("gate", "--survive", "nodes=1", "--fail-mode", "gone")


@pytest.mark.parametrize("mode", ["WaitForFirstConsumer", "Immediate"])
@pytest.mark.parametrize(
    ("provisioner", "volumes", "code"),
    [
        (LOCAL_PATH, [], 1),
        ("cluster.local/local-path-provisioner", [], 1),
        ("openebs.io/local", [], 1),
        (LOCAL_PATH, [volume(name="by-hand")], 1),
        (UNKNOWN, [volume(m.HOSTNAME, "gone")], 1),
        (UNKNOWN, [volume("example.com/node-id", "17")], 1),
        (UNKNOWN, [volume("example.com/place", "a1")], 1),
        (UNKNOWN, [], 0),
        (UNKNOWN, [volume(m.ZONE, "a1")], 0),
        (UNKNOWN, [volume("example.com/rack", "r1")], 0),
        (UNKNOWN, [volume(m.HOSTNAME, "a1", "a2")], 0),
        (UNKNOWN, [volume(m.HOSTNAME, "a1", storageClassName="other")], 0),
        (UNKNOWN, [volume(), volume(m.HOSTNAME, "a1", name="by-hand")], 0),
        (LOCAL_PATH, [volume()], 0),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_evidence_for_a_tie(ask, provisioner, volumes, code, mode):
    assert ask([storage_class(provisioner, mode), *volumes], *SURVIVE) == code


@pytest.mark.parametrize(("provisioner", "code"), [(LOCAL_PATH, 1), (UNKNOWN, 0)])
def test_tied_volume_stops_a_drain(ask, provisioner, code):
    assert ask([storage_class(provisioner)], "drain", "a1") == code


@pytest.mark.usefixtures("certain_answers")
def test_tied_volume_is_no_obstacle_without_a_loss_or_if_pinned_pods_are_left_out(ask):
    assert ask([storage_class(LOCAL_PATH)], "gate") == 0
    assert ask([storage_class(LOCAL_PATH)], *SURVIVE, "--except-pinned") == 0
