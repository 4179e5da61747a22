"""VolumeZone through the whole profile."""

import pytest

from kschedctl.control_plane.scheduler.plugins.volume_binding import REASON_NODE_CONFLICT
from kschedctl.control_plane.scheduler.plugins.volume_zone import REASON
from tests.support.storage import (
    ZONE,
    claim,
    cluster,
    codes,
    decide,
    detail_messages,
    node,
    pod,
    reasons,
    scheduler,
    volume,
)


def state(**more):
    return cluster(
        node("n1", "a"),
        node("n2", "b"),
        node("bare"),
        claim("c", volume="pv"),
        volume("pv", labels={ZONE: "b"}, **more),
    )


def test_only_nodes_labeled_with_a_different_zone_are_rejected():
    decision = decide(state(), pod("p", "c"))
    assert reasons(decision) == {"n1": (REASON,)}
    assert codes(decision) == {"UnschedulableAndUnresolvable"}
    assert detail_messages(decision, "n1") == ["PVC c is bound to PV pv, whose labels place it in zone b"]


def test_pv_node_affinity_is_reported_before_zone_labels():
    decision = decide(state(zone="b"), pod("p", "c"))
    assert reasons(decision) == {"n1": (REASON_NODE_CONFLICT,), "bare": (REASON_NODE_CONFLICT,)}


WITHOUT_BINDING = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
    "profiles": [
        {"plugins": {"multiPoint": {"disabled": [{"name": "VolumeBinding"}, {"name": "VolumeRestrictions"}]}}}
    ],
}


@pytest.mark.parametrize(
    ("claims", "config", "text"),
    [
        pytest.param([claim("c", volume="pv")], None, 'persistentvolume "pv" not found', id="the volume is missing"),
        pytest.param([], WITHOUT_BINDING, 'persistentvolumeclaim "c" not found', id="the claim is missing"),
        pytest.param([claim("c", "x")], WITHOUT_BINDING, 'storageclass.storage.k8s.io "x" not found', id="the class"),
        pytest.param(
            [claim("c", None)],
            WITHOUT_BINDING,
            "PersistentVolumeClaim had no pv name and storageClass name",
            id="neither volume nor class",
        ),
    ],
)
def test_missing_pv_pvc_or_storage_class_is_rejected_in_pre_filter(claims, config, text):
    decision = decide(cluster(node("n1"), *claims), pod("p", "c"), scheduler(config))
    assert decision.pre_filter is not None
    assert (decision.pre_filter.plugin, decision.pre_filter.message) == ("VolumeZone", text)
