"""Edge cases of VolumeBinding with WaitForFirstConsumer PVCs."""

import pytest

from kschedctl.control_plane.scheduler.plugins.volume_binding import (
    REASON_BIND_CONFLICT,
    REASON_NODE_CONFLICT,
    REASON_NOT_ENOUGH_SPACE,
    REASON_PV_NOT_EXIST,
)
from tests.support.storage import (
    HOST,
    ZONE,
    bare_node,
    capacity,
    claim,
    cluster,
    csi_driver,
    decide,
    local_class,
    node,
    place_pod,
    pod,
    reasons,
    scheduler,
    storage_class,
    volume,
)

NODES = (node("n1", "a"), node("n2", "b"))
FAST = storage_class("fast")
LOCAL = local_class()
PUBLISHING = csi_driver(storageCapacity=True)
OWNED = {"ownerReferences": [{"controller": True, "uid": "u"}]}
SCRATCH = {"name": "scratch", "ephemeral": {}}
CLASS = "volume.beta.kubernetes.io/storage-class"


def on(name):
    """Return the metadata of a PVC with a selected node."""
    return {"annotations": {"volume.kubernetes.io/selected-node": name}}


def rejection_reasons(*objects, volumes=("c",)):
    return reasons(decide(cluster(*NODES, *objects), pod("p", *volumes, uid="u")))


def within(zone):
    return storage_class("fast", allowedTopologies=[{"matchLabelExpressions": [{"key": ZONE, "values": [zone]}]}])


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        pytest.param(
            [LOCAL, claim("c", "local", meta=on("n1")), volume("pv", "local")],
            {"n1": (REASON_BIND_CONFLICT,), "n2": (REASON_BIND_CONFLICT,)},
            id="an existing volume is not looked for",
        ),
        pytest.param(
            [FAST, PUBLISHING, claim("c", meta=on("n1"))],
            {"n1": (REASON_NOT_ENOUGH_SPACE,), "n2": (REASON_BIND_CONFLICT,)},
            id="capacity is looked at there, and only there",
        ),
        pytest.param(
            [within("b"), claim("c", meta=on("n1"))],
            {"n1": (REASON_BIND_CONFLICT,), "n2": (REASON_BIND_CONFLICT,)},
            id="topologies of the class hold there",
        ),
        pytest.param(
            [FAST, claim("c", meta=on("gone"))],
            {"n1": (REASON_BIND_CONFLICT,), "n2": (REASON_BIND_CONFLICT,)},
            id="a node that is gone",
        ),
    ],
)
def test_pvc_with_selected_node_can_be_provisioned_only_there(objects, expected):
    assert rejection_reasons(*objects) == expected


def test_selected_node_pvc_failure_is_reported_before_other_pvcs():
    """Other nodes fail immediately. On the selected node, that PVC is provisioned before the smaller one."""
    objects = (
        FAST,
        LOCAL,
        PUBLISHING,
        claim("big", "fast", "2Gi", meta=on("n1")),
        claim("small", "local", "1Gi"),
    )
    assert rejection_reasons(*objects, volumes=["small", "big"]) == {
        "n1": (REASON_NOT_ENOUGH_SPACE,),
        "n2": (REASON_BIND_CONFLICT,),
    }


@pytest.mark.parametrize(
    ("reference", "of_class", "expected"),
    [
        pytest.param({"uid": "default/c"}, "local", {"n2": (REASON_BIND_CONFLICT,)}, id="taken on its node"),
        pytest.param(
            {"uid": "old"},
            "local",
            {"n1": (REASON_BIND_CONFLICT,), "n2": (REASON_BIND_CONFLICT,)},
            id="other uid",
        ),
        pytest.param(
            {},
            "slow",
            {"n1": (REASON_BIND_CONFLICT,), "n2": (REASON_BIND_CONFLICT,)},
            id="of another class: never seen",
        ),
    ],
)
def test_prebound_pv_must_match_the_pvc_uid_class_and_node(reference, of_class, expected):
    reserved = volume("pv", of_class, on="n1", claimRef={"namespace": "default", "name": "c"} | reference)
    assert rejection_reasons(LOCAL, claim("c", "local"), reserved) == expected


def test_unreachable_prebound_pv_falls_back_to_provisioning():
    reserved = volume("pv", on="n1", claimRef={"namespace": "default", "name": "c"})
    objects = (FAST, claim("c"), reserved, volume("free", on="n2"))
    assert rejection_reasons(*objects) == {}
    assert rejection_reasons(*objects, PUBLISHING) == {"n2": (REASON_NOT_ENOUGH_SPACE,)}


@pytest.mark.parametrize(
    ("claim_class", "volume_class"),
    [
        pytest.param("local", "slow", id="of the volume"),
        pytest.param("slow", "local", id="of both, the fields being other ones"),
    ],
)
def test_beta_storage_class_annotation_overrides_the_field(claim_class, volume_class):
    annotated = {"annotations": {CLASS: "local"}}
    wanted = claim("c", claim_class, meta=annotated)
    assert rejection_reasons(LOCAL, wanted, volume("pv", volume_class, meta=annotated)) == {}


@pytest.mark.parametrize(
    ("objects", "volumes", "expected"),
    [
        pytest.param(
            [claim("c", volume="pv"), volume("pv", zone="x"), FAST, PUBLISHING, claim("d")],
            ["c", "d"],
            (REASON_NODE_CONFLICT, REASON_NOT_ENOUGH_SPACE),
            id="out of reach and no room",
        ),
        pytest.param(
            [claim("p-scratch", volume="gone", meta=OWNED), LOCAL, claim("d", "local")],
            [SCRATCH, "d"],
            (REASON_BIND_CONFLICT, REASON_PV_NOT_EXIST),
            id="no volume for one, the other's is missing",
        ),
        pytest.param(
            [claim("p-scratch", volume="gone", meta=OWNED), FAST, PUBLISHING, claim("d")],
            [SCRATCH, "d"],
            (REASON_NOT_ENOUGH_SPACE, REASON_PV_NOT_EXIST),
            id="no room, and the other's volume is missing",
        ),
    ],
)
def test_multiple_volume_rejection_reasons_keep_the_upstream_order(objects, volumes, expected):
    assert rejection_reasons(*objects, volumes=volumes) == {"n1": expected, "n2": expected}


def test_node_without_labels_reaches_only_pvs_without_node_affinity():
    bound = (claim("c", volume="pv"), volume("pv", on="n1"), claim("d", volume="all"), volume("all"))
    state = cluster(bare_node("n1", {}), bare_node("other", {HOST: "n1"}), *bound)
    assert reasons(decide(state, pod("p", "c"))) == {"n1": (REASON_NODE_CONFLICT,)}
    assert reasons(decide(state, pod("p", "d"))) == {}


def test_unbound_immediate_pvc_rejects_the_pod_despite_a_bound_one():
    objects = (claim("c", volume="pv"), volume("pv"), claim("d", volume="pv", bound=False))
    decision = decide(cluster(*NODES, *objects), pod("p", "c", "d"))
    assert decision.pre_filter is not None
    assert decision.pre_filter.message == "pod has unbound immediate PersistentVolumeClaims"


@pytest.mark.parametrize(
    ("published", "fits"),
    [
        pytest.param("10Gi", True, id="equal"),
        pytest.param("10737418239.5", True, id="both are rounded up to bytes"),
        pytest.param("10737418239", False, id="a byte less"),
    ],
)
def test_storage_capacity_is_compared_in_whole_bytes(published, fits):
    objects = (FAST, PUBLISHING, claim("c"), capacity("fast", {}, capacity=published))
    assert rejection_reasons(*objects) == (
        {} if fits else {"n1": (REASON_NOT_ENOUGH_SPACE,), "n2": (REASON_NOT_ENOUGH_SPACE,)}
    )


def test_pv_assumed_for_one_pvc_is_unavailable_to_other_pvcs():
    state = cluster(*NODES, LOCAL, claim("a", "local"), claim("b", "local", "1Gi"), volume("pv", "local"))
    assert place_pod(state, pod("p", "a")) is not None
    assert set(reasons(decide(state, pod("q", "b")))) == {"n1", "n2"}
    assert reasons(decide(state, pod("r", "a"))) == {}


def test_scores_are_rounded_half_away_from_zero():
    """The two StorageClasses are 25% and 50% full, which averages 37.5."""
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [
            {
                "pluginConfig": [
                    {
                        "name": "VolumeBinding",
                        "args": {"shape": [{"utilization": 0, "score": 0}, {"utilization": 100, "score": 10}]},
                    }
                ]
            }
        ],
    }
    state = cluster(
        node("n1"),
        FAST,
        LOCAL,
        claim("a"),
        claim("b", "local"),
        volume("v", size="40Gi"),
        volume("w", "local", "20Gi"),
    )
    decision = decide(state, pod("p", "a", "b"), scheduler(config, {"StorageCapacityScoring": True}))
    assert decision.scores is not None
    (column,) = (column for column in decision.scores.columns if column.plugin == "VolumeBinding")
    assert column.weighted.tolist() == [38]
