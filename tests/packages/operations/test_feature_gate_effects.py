"""Reports name the feature gates that affect the result, and the result with the opposite setting."""

from __future__ import annotations

import pytest

from tests.support import cli
from tests.support.builders import node, pod
from tests.support.manifests import manifest

pytestmark = pytest.mark.usefixtures("in_tmp_path")

_LEVEL = {"key": "level", "operator": "Gt", "value": "3", "effect": "NoSchedule"}
_TAINTED = node("n1", taints=["level=5:NoSchedule"])


def surprises(objects, candidate, *options):
    return cli.ask_json("explain", objects, candidate, *options, exit_codes=cli.ANY_VERDICT).report["surprises"]


def _claim(name):
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": name,
            "namespace": "default",
            "annotations": {"pv.kubernetes.io/bind-completed": "yes"},
        },
        "spec": {"volumeName": "v", "accessModes": ["ReadWriteOnce"], "storageClassName": ""},
        "status": {"phase": "Bound"},
    }


_VOLUME = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"name": "v"},
    "spec": {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "csi": {"driver": "d.example", "volumeHandle": "h"},
        "claimRef": {"name": "c", "namespace": "default"},
    },
    "status": {"phase": "Bound"},
}
_DRIVER = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "CSIDriver",
    "metadata": {"name": "d.example"},
    "spec": {"preventPodSchedulingIfMissing": True},
}


def _csi_node(name, *drivers):
    result = [{"name": d, "nodeID": name, "topologyKeys": [], "allocatable": {"count": 3}} for d in drivers]
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": name},
        "spec": {"drivers": result},
    }


_USES = [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]


def test_reports_feature_gate_that_would_make_pod_valid():
    candidate = pod("new", tolerations=[_LEVEL])
    assert surprises([_TAINTED], candidate, "--kubernetes-version", "1.36") == [
        "feature gate TaintTolerationComparisonOperators changes the result: it is off by default in 1.36; "
        "with it on, the pod is scheduled on n1 (--feature-gates TaintTolerationComparisonOperators=true)"
    ]


def test_reports_feature_gate_that_changes_selected_node():
    objects = [
        node("n1"),
        node("n2"),
        _csi_node("n1"),
        _csi_node("n2", "d.example"),
        _claim("c"),
        _VOLUME,
        _DRIVER,
    ]
    told_in = {
        version: surprises(objects, pod("new", volumes=_USES), "--kubernetes-version", version)
        for version in ("1.36", "1.37")
    }
    assert told_in["1.36"][-1] == (
        "feature gate VolumeLimitScaling changes the result: it is off by default in 1.36; "
        "with it on, the pod is scheduled on n2 "
        "(--feature-gates VolumeLimitScaling=true)"
    )
    assert "it is on by default in 1.37; with it off, the pod is scheduled on n1 or n2" in told_in["1.37"][-1]


@pytest.mark.parametrize(
    "candidate",
    [
        pytest.param(pod("new"), id="a pod that touches none"),
        pytest.param(pod("new", volumes=_USES), id="a pod to which it makes no difference"),
    ],
)
def test_feature_gates_without_effect_are_not_reported(candidate):
    objects = [node("n1"), _csi_node("n1", "d.example"), _claim("c"), _VOLUME, _DRIVER]
    assert surprises(objects, candidate) == []


def test_large_cluster_reports_that_feature_gate_may_change_result(monkeypatch):
    monkeypatch.setattr("kschedctl.operations.explain.feature_gate_effects._MAX_GATES_TIMES_OBJECTS", 0)
    tolerant = pod("p", tolerations=[_LEVEL])

    (note,) = surprises([_TAINTED], tolerant, "--kubernetes-version", "1.35")
    assert note.startswith("feature gate TaintTolerationComparisonOperators may change the result; the cluster")
    assert surprises([_TAINTED], pod("p")) == []


@pytest.mark.parametrize(("version", "gates"), [("1.34", ["DRADeviceTaints"]), ("1.36", [])])
def test_reports_dra_gate_only_if_it_is_off(version, gates):
    """With the gate on, the taint keeps the pod off the only device."""
    api = "resource.k8s.io/v1"
    device = {"name": "gpu-0", "taints": [{"key": "broken", "effect": "NoSchedule"}]}
    pool = {"name": "n1", "generation": 1, "resourceSliceCount": 1}
    requests = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]}}
    objects = [
        node("n1"),
        manifest(api, "DeviceClass", "gpu", spec={}),
        manifest(
            api, "ResourceSlice", "n1", spec={"driver": "d", "nodeName": "n1", "pool": pool, "devices": [device]}
        ),
        manifest(api, "ResourceClaim", "gpu", "default", spec=requests),
    ]
    candidate = pod("new", resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}])

    notes = surprises(objects, candidate, "--kubernetes-version", version, "--no-fixes")

    assert [note.split()[2] for note in notes if note.startswith("feature gate ")] == gates
