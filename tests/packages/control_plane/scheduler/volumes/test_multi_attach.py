"""Pods whose single-node PVC is in use on another node are scheduled but never start."""

from __future__ import annotations

import pytest

from kschedctl.control_plane.scheduler.volumes.multi_attach import ClaimUsers
from tests.support.builders import decide, node, pod, session

_CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {
        "name": "data",
        "namespace": "default",
        "annotations": {"pv.kubernetes.io/bind-completed": "yes"},
    },
    "spec": {"resources": {"requests": {"storage": "1Gi"}}, "volumeName": "pv"},
}
_VOLUME = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"name": "pv"},
    "spec": {
        "capacity": {"storage": "1Gi"},
        "claimRef": {"name": "data", "namespace": "default"},
        "csi": {"driver": "d", "volumeHandle": "h"},
    },
}
_MOUNTED = [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]


def _claim(*modes):
    return _CLAIM | {"spec": _CLAIM["spec"] | {"accessModes": list(modes)}}


def _volume(*modes):
    return _VOLUME | {"spec": _VOLUME["spec"] | {"accessModes": list(modes)}}


@pytest.mark.parametrize(
    ("modes", "on", "told"),
    [
        pytest.param(("ReadWriteOnce",), "n1", True, id="in use on another node"),
        pytest.param(("ReadWriteOnce",), "n2", False, id="in use on the same node"),
        pytest.param(("ReadWriteMany",), "n1", False, id="for many nodes"),
        pytest.param(("ReadWriteOnce", "ReadWriteMany"), "n1", False, id="for many nodes, too"),
    ],
)
def test_read_write_once_pvc_in_use_on_another_node_is_a_caveat(modes, on, told):
    objects = [
        node("n1", cpu="1"),
        node("n2", cpu="4"),
        pod("old", on, volumes=_MOUNTED),
        _claim(*modes),
        _volume(*modes),
    ]
    decision = decide(session(objects), pod("new", cpu="2", volumes=_MOUNTED))
    assert decision.selected_node == "n2"
    conflict = ClaimUsers(decision.cluster).conflict(decision.pod, decision.selected)
    assert (conflict and (conflict.claim, conflict.holder.full_name)) == (("data", "default/old") if told else None)


@pytest.mark.parametrize(
    ("on", "asked", "expected"),
    [
        pytest.param(["n1", "n2", "n1"], "n1", "u1", id="the first is on the same node"),
        pytest.param(["n1", "n1", "n1", "n2"], "n1", "u3", id="many are on the same node"),
        pytest.param(["n1", "n1", "n2"], "n2", "u0", id="the last is on the same node"),
        pytest.param(["n1", "n2", "n3"], "n3", "u0", id="each on its own"),
        pytest.param(["n2", "n2"], "n2", None, id="all of them on the same node"),
        pytest.param(["", "n3"], "n1", "u1", id="one is pending"),
    ],
)
def test_first_pod_using_the_pvc_on_another_node_is_named(on, asked, expected):
    modes = ("ReadWriteOnce",)
    users = [pod(f"u{i}", name, volumes=_MOUNTED) for i, name in enumerate(on)]
    loaded = session([node("n1"), node("n2"), node("n3"), *users, _claim(*modes), _volume(*modes)])
    decision = decide(loaded, pod("new", volumes=_MOUNTED))
    row = decision.cluster.nodes.row_of[asked]

    result = ClaimUsers(decision.cluster).conflict(decision.pod, row)

    assert (None if result is None else result.holder.name) == expected


@pytest.mark.parametrize(("phase", "is_attached"), [("Running", False), ("Pending", True)])
def test_pod_that_waits_for_a_volume_does_not_hold_it(phase, is_attached):
    attachment = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "metadata": {"name": "pv"},
        "spec": {"attacher": "d", "nodeName": "n2", "source": {"persistentVolumeName": "pv"}},
        "status": {"attached": is_attached},
    }
    waiting = pod("waiting", "n1", volumes=_MOUNTED) | {"status": {"phase": "Pending"}}
    holder = pod("holder", "n2", volumes=_MOUNTED) | {"status": {"phase": phase}}
    storage = [_claim("ReadWriteOnce"), _volume("ReadWriteOnce"), attachment]
    decision = decide(session([node("n1"), node("n2"), waiting, holder, *storage]), pod("new", volumes=_MOUNTED))
    users = ClaimUsers(decision.cluster)
    row_of = decision.cluster.nodes.row_of

    assert users.conflict(decision.pod, row_of["n2"]) is None
    assert users.conflict(decision.pod, row_of["n1"]).holder.name == "holder"
