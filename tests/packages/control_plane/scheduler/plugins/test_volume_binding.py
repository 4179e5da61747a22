"""Worked examples for VolumeBinding."""

import msgspec
import pytest

from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.plugins.volume_binding import (
    REASON_BIND_CONFLICT,
    REASON_NODE_CONFLICT,
    REASON_NOT_ENOUGH_SPACE,
    REASON_PV_NOT_EXIST,
)
from kschedctl.reports.explain.node_reports import node_reports
from tests.support.builders import profile
from tests.support.storage import (
    ZONE,
    bare_node,
    capacity,
    claim,
    cluster,
    codes,
    csi_driver,
    csi_node,
    decide,
    detail_messages,
    local_class,
    node,
    place_pod,
    pod,
    reasons,
    scheduler,
    storage_class,
    victims,
    volume,
)

NODES = (node("n1", "a"), node("n2", "b"))
FAST = storage_class("fast")
LOCAL = local_class()
SCRATCH = {"name": "scratch", "ephemeral": {}}
OWNED = {"ownerReferences": [{"controller": True, "uid": "u"}]}


@pytest.mark.parametrize(
    ("claims", "volumes", "text"),
    [
        pytest.param(
            [],
            [SCRATCH],
            'waiting for ephemeral volume controller to create the persistentvolumeclaim "p-scratch"',
            id="ephemeral claim missing",
        ),
        pytest.param(
            [claim("c", volume="pv", status={"phase": "Lost"})],
            ["c"],
            'persistentvolumeclaim "c" bound to non-existent persistentvolume "pv"',
            id="lost",
        ),
        pytest.param(
            [claim("c", volume="pv", meta={"deletionTimestamp": "2026-01-01"})],
            ["c"],
            'persistentvolumeclaim "c" is being deleted',
            id="being deleted",
        ),
        pytest.param(
            [claim("p-scratch", volume="pv")],
            [SCRATCH],
            "PVC default/p-scratch was not created for pod default/p (pod is not owner)",
            id="not the owner",
        ),
        pytest.param([claim("c", None)], ["c"], "pod has unbound immediate PersistentVolumeClaims", id="unbound"),
    ],
)
def test_lost_deleted_or_unbound_pvc_is_rejected_in_pre_filter(claims, volumes, text):
    decision = decide(cluster(*NODES, *claims), pod("p", *volumes, uid="u"))
    assert decision.pre_filter is not None
    assert (decision.pre_filter.plugin, decision.pre_filter.message) == ("VolumeBinding", text)
    assert decision.event == f"0/2 nodes are available: {text}. not found"


def rejection_reasons(*objects, volumes=("c",)):
    return reasons(decide(cluster(*NODES, *objects), pod("p", *volumes, uid="u")))


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        pytest.param([claim("c", volume="pv"), volume("pv", zone="a")], {"n2": (REASON_NODE_CONFLICT,)}, id="zonal"),
        pytest.param([claim("c", volume="pv"), volume("pv", phase="Failed")], {}, id="bound: phase unread"),
        pytest.param(
            [claim("c", volume="pv"), volume("pv", meta={"deletionTimestamp": "2026-01-01"})],
            {},
            id="bound: deletion of the volume unread",
        ),
        pytest.param(
            [LOCAL, claim("c", "local"), volume("pv", "local", on="n1")],
            {"n2": (REASON_BIND_CONFLICT,)},
            id="local",
        ),
        pytest.param(
            [LOCAL, claim("c", "local")],
            {"n1": (REASON_BIND_CONFLICT,), "n2": (REASON_BIND_CONFLICT,)},
            id="no local volume",
        ),
        pytest.param([FAST, claim("c"), volume("pv", on="n1")], {}, id="provisioned where none fits"),
        pytest.param(
            [
                storage_class("fast", allowedTopologies=[{"matchLabelExpressions": [{"key": ZONE, "values": ["a"]}]}]),
                claim("c"),
            ],
            {"n2": (REASON_BIND_CONFLICT,)},
            id="outside the allowed topologies",
        ),
        pytest.param(
            [
                FAST,
                claim("c"),
                csi_driver(storageCapacity=True),
                capacity("fast", {"matchLabels": {ZONE: "a"}}, capacity="10Gi"),
            ],
            {"n2": (REASON_NOT_ENOUGH_SPACE,)},
            id="no room",
        ),
        pytest.param(
            [FAST, claim("c", meta={"annotations": {"volume.kubernetes.io/selected-node": "n1"}})],
            {"n2": (REASON_BIND_CONFLICT,)},
            id="a node was selected",
        ),
        pytest.param(
            [FAST, claim("c", meta={"annotations": {"volume.kubernetes.io/selected-node": ""}})],
            {"n1": (REASON_BIND_CONFLICT,), "n2": (REASON_BIND_CONFLICT,)},
            id="the empty node was selected",
        ),
    ],
)
def test_node_is_rejected_if_a_pv_is_unreachable_or_unprovisionable(objects, expected):
    assert rejection_reasons(*objects) == expected


def test_ephemeral_pvc_bound_to_a_missing_pv_fails_on_every_node():
    bound = claim("p-scratch", volume="pv", meta=OWNED)
    assert rejection_reasons(bound, volumes=[SCRATCH]) == {
        "n1": (REASON_PV_NOT_EXIST,),
        "n2": (REASON_PV_NOT_EXIST,),
    }


def test_node_reports_failures_of_both_bound_and_unbound_pvcs():
    objects = (claim("c", volume="pv"), volume("pv", zone="a"), LOCAL, claim("d", "local"))
    assert rejection_reasons(*objects, volumes=["d", "c"]) == {
        "n1": (REASON_BIND_CONFLICT,),
        "n2": (REASON_NODE_CONFLICT, REASON_BIND_CONFLICT),
    }


def test_smallest_failing_pvc_determines_the_rejection_reason():
    objects = (
        FAST,
        LOCAL,
        csi_driver(storageCapacity=True),
        claim("small", "local", "1Gi"),
        claim("big", "fast", "2Gi"),
    )
    assert rejection_reasons(*objects, volumes=["big", "small"])["n1"] == (REASON_BIND_CONFLICT,)
    swapped = (*objects[:3], claim("small", "fast", "1Gi"), claim("big", "local", "2Gi"))
    assert rejection_reasons(*swapped, volumes=["big", "small"])["n1"] == (REASON_NOT_ENOUGH_SPACE,)


def test_smaller_pvcs_are_matched_to_pvs_first():
    objects = (
        LOCAL,
        claim("c1", "local", "20Gi"),
        claim("c2", "local", "5Gi"),
        *(volume(f"pv{size}", "local", f"{size}Gi") for size in (10, 30)),
    )
    assert rejection_reasons(*objects, volumes=["c1", "c2"]) == {}


@pytest.mark.parametrize(
    ("number", "unmatched"),
    [
        pytest.param(12, 10, id="up to 12 keep the order of the pod"),
        pytest.param(14, 2, id="more come out as Go's sort leaves them"),
    ],
)
def test_unmatched_pvc_among_equal_sizes_follows_go_sort_order(number, unmatched):
    claims = [claim(f"c{i}", "local", "1Gi" if i % 2 else "2Gi") for i in range(number)]
    volumes = [volume(f"pv{i:02}", "local", "2Gi") for i in range(number - 1)]
    state = cluster(node("n1"), LOCAL, *claims, *volumes)
    decision = decide(state, pod("p", *(made.name for made in claims)))
    assert reasons(decision) == {"n1": (REASON_BIND_CONFLICT,)}
    assert [text.split(":")[0] for text in detail_messages(decision, "n1")] == [f"PVC c{unmatched}"]


def test_unbound_pvc_mounted_twice_needs_two_pvs():
    two = (LOCAL, claim("c", "local"), volume("pv", "local", on="n1"))
    mounted_twice = [{"name": name, "persistentVolumeClaim": {"claimName": "c"}} for name in ("one", "two")]
    assert rejection_reasons(*two, volumes=mounted_twice)["n1"] == (REASON_BIND_CONFLICT,)


def test_bound_pvc_check_stops_at_the_first_failure():
    bound = claim("p-scratch", volume="gone", meta=OWNED)
    objects = (bound, claim("c", volume="pv"), volume("pv", zone="a"))
    assert rejection_reasons(*objects, volumes=[SCRATCH, "c"])["n2"] == (REASON_PV_NOT_EXIST,)
    assert rejection_reasons(*objects, volumes=["c", SCRATCH]) == {
        "n1": (REASON_PV_NOT_EXIST,),
        "n2": (REASON_NODE_CONFLICT,),
    }


def test_volume_binding_failure_cannot_be_fixed_by_preemption():
    state = cluster(*NODES, LOCAL, claim("c", "local"), pod("v", on="n1"))
    decision = decide(state, pod("p", "c", priority=10))
    assert codes(decision) == {"UnschedulableAndUnresolvable"}
    assert victims(decision) == {}


EBS = "kubernetes.io/aws-ebs"
EBS_ZONE = "topology.ebs.csi.aws.com/zone"
ONE_POD = ("ReadWriteOncePod",)
UNTRANSLATABLE = (
    'running "VolumeBinding" filter plugin: could not translate pv: failed to translate Kubernetes ID '
    "to EBS Volume ID Invalid format for AWS volume (aws://x/y)"
)


def migrated(**more):
    disk = volume("pv", labels={ZONE: "a"}, awsElasticBlockStore={"volumeID": "vol-1"} | more)
    return (claim("c", volume="pv"), disk)


@pytest.mark.parametrize(
    ("plugins", "expected"),
    [
        pytest.param(EBS, {"n1": (REASON_NODE_CONFLICT,)}, id="migrated: the driver's own label counts"),
        pytest.param(f"x,{EBS}", {"n1": (REASON_NODE_CONFLICT,)}, id="among others"),
        pytest.param(f"x, {EBS}", {}, id="names are not trimmed"),
        pytest.param("", {}, id="not migrated: labels alone restrict nothing here"),
    ],
)
def test_migrated_in_tree_pv_requires_the_csi_zone_label(plugins, expected):
    nodes = (node("n1", "a"), bare_node("n2", {ZONE: "a", EBS_ZONE: "a"}))
    state = cluster(*nodes, csi_node("n1", plugins), csi_node("n2", plugins), *migrated())
    assert reasons(decide(state, pod("p", "c"))) == expected


def test_an_untranslatable_volume_fails_the_cycle():
    state = cluster(node("n1", "a"), csi_node("n1", EBS), *migrated(volumeID="aws://x/y"))
    decision = decide(state, pod("p", "c"))
    assert (decision.outcome, decision.message) == ("Error", UNTRANSLATABLE)


def test_invalid_pvc_selector_fails_the_cycle():
    wanted = claim("c", selector={"matchExpressions": [{"key": "k", "operator": "Near"}]})
    decision = decide(cluster(*NODES, FAST, wanted), pod("p", "c"))
    assert (decision.outcome, decision.message) == (
        "Error",
        'running "VolumeBinding" filter plugin: error creating internal label selector for claim: '
        'default/c: "Near" is not a valid label selector operator',
    )


@pytest.mark.parametrize(
    ("version", "gate", "claim_class", "volume_class", "expected"),
    [
        pytest.param(V1_36, True, "gold", "gold", "Scheduled", id="1.36"),
        pytest.param(V1_34, True, "gold", "gold", "Scheduled", id="1.34"),
        pytest.param(V1_34, False, "gold", "gold", "Error", id="off: the claim has a class"),
        pytest.param(V1_34, False, "gold", None, "Error", id="off: whatever the volume has"),
        pytest.param(V1_34, False, None, "gold", "Unschedulable", id="off: the volume is skipped"),
        pytest.param(V1_34, False, "", "", "Scheduled", id="off: the empty class is none"),
    ],
)
def test_pvc_volume_attributes_class_is_an_error_if_the_gate_is_off(
    version, gate, claim_class, volume_class, expected
):
    wanted = claim("c", "local", volumeAttributesClassName=claim_class)
    free = volume("pv", "local", volumeAttributesClassName=volume_class)
    by = scheduler(gates={} if gate else {"VolumeAttributesClass": False}, version=version)
    decision = decide(cluster(node("n1"), LOCAL, wanted, free), pod("p", "c"), by)
    assert decision.outcome == expected
    if expected == "Error":
        assert decision.message == (
            'running "VolumeBinding" filter plugin: unsupported volumeAttributesClassName is set on claim '
            "default/c when the feature-gate VolumeAttributesClass is disabled"
        )


def test_volume_error_in_a_preemption_dry_run_fails_only_that_node():
    """The PVC becomes free when its pod is evicted, and only then is the volume checked."""
    wanted, disk = migrated(volumeID="aws://x/y")
    state = cluster(
        node("n1", "a"),
        node("n2", "a"),
        csi_node("n2", EBS),
        msgspec.structs.replace(wanted, spec=msgspec.structs.replace(wanted.spec, access_modes=ONE_POD)),
        disk,
        pod("v", "c", on="n1"),
        pod("w", "c", on="n2"),
    )
    decision = decide(state, pod("p", "c", priority=10))
    assert victims(decision) == {"n1": ["v"]}
    assert decision.preemption is not None
    assert decision.preemption.failed == {1: Status(Code.ERROR, (UNTRANSLATABLE,), "VolumeBinding")}


def test_second_pod_is_unschedulable_once_the_only_pv_is_taken():
    state = cluster(*NODES, LOCAL, claim("a", "local"), claim("b", "local"), volume("pv", "local", on="n1"))
    assert place_pod(state, pod("p", "a")) == "n1"
    decision = decide(state, pod("q", "b"))
    assert reasons(decision) == {"n1": (REASON_BIND_CONFLICT,), "n2": (REASON_BIND_CONFLICT,)}
    assert detail_messages(decision, "n1") == [
        "PVC b: PV pv is bound to another PVC, and StorageClass local cannot provision one"
    ]


def test_no_pv_is_reserved_if_the_filter_is_disabled():
    state = cluster(*NODES, LOCAL, claim("a", "local"), claim("b", "local"), volume("pv", "local", on="n1"))
    config = profile(plugins={"filter": {"disabled": [{"name": "VolumeBinding"}]}})
    assert place_pod(state, pod("p", "a"), scheduler(config)) == "n1"
    assert reasons(decide(state, pod("q", "b"))) == {"n2": (REASON_BIND_CONFLICT,)}


@pytest.mark.parametrize(
    ("of_class", "expected"),
    [
        pytest.param(LOCAL, {"n2": (REASON_BIND_CONFLICT,)}, id="no provisioner: only where the volume is"),
        pytest.param(storage_class("local"), {}, id="elsewhere the class would make another one"),
    ],
)
def test_pvc_matched_by_an_earlier_pod_fits_elsewhere_if_provisionable(of_class, expected):
    state = cluster(*NODES, of_class, claim("a", "local"), volume("pv", "local", on="n1"))
    assert place_pod(state, pod("p", "a")) == "n1"
    assert reasons(decide(state, pod("q", "a"))) == expected


def test_pvc_being_provisioned_pins_later_pods_to_its_node():
    state = cluster(*NODES, FAST, claim("a"))
    assert place_pod(state, pod("p", "a")) == "n1"
    decision = decide(state, pod("q", "a"))
    assert reasons(decision) == {"n2": (REASON_BIND_CONFLICT,)}
    assert detail_messages(decision, "n2") == ["PVC a is being provisioned on node n1"]


def test_csi_storage_capacity_is_not_reduced_by_placed_pods():
    storage = (csi_driver(storageCapacity=True), capacity("fast", {}, capacity="10Gi"))
    state = cluster(node("n1"), FAST, *storage, claim("a"), claim("b"))
    assert [place_pod(state, pod(name, name)) for name in "ab"] == ["n1", "n1"]


def test_details_show_needed_and_free_csi_storage_capacity():
    in_zone_a = capacity("fast", {"matchLabels": {ZONE: "a"}}, capacity="4Gi")
    decision = decide(cluster(*NODES, FAST, claim("c"), csi_driver(storageCapacity=True), in_zone_a), pod("p", "c"))
    details = {report.name: report.all_failures[0].details for report in node_reports(decision)}
    amounts = {name: [(d.subject, d.needs, d.free, d.total) for d in item] for name, item in details.items()}
    assert amounts == {
        "n1": [("storage of class fast", 10 * 2**30, 4 * 2**30, None)],
        "n2": [("StorageClass fast has no CSIStorageCapacity", None, None, None)],
    }


def test_read_write_once_pvc_in_use_does_not_restrict_nodes():
    state = cluster(*NODES, claim("a", volume="pv"), volume("pv"), pod("q", "a", on="n1"))
    assert reasons(decide(state, pod("p", "a"))) == {}


def scores(config, *objects):
    """Map each node to its VolumeBinding score, with StorageCapacityScoring enabled."""
    by = scheduler(config, gates={"StorageCapacityScoring": True})
    decision = decide(cluster(*NODES, *objects), pod("p", "c"), by)
    assert decision.scores is not None
    assert decision.feasible is not None
    (column,) = (column for column in decision.scores.columns if column.plugin == "VolumeBinding")
    names = decision.cluster.nodes.names
    return {names[row]: int(s) for row, s in zip(decision.feasible, column.weighted, strict=True)}


def shaped(*points):
    shape = [{"utilization": utilization, "score": score} for utilization, score in points]
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"pluginConfig": [{"name": "VolumeBinding", "args": {"shape": shape}}]}],
    }


WAITING = (LOCAL, claim("c", "local", "10Gi"))


def local_volumes(one, other):
    return (volume("pv1", "local", one, on="n1"), volume("pv2", "local", other, on="n2"))


@pytest.mark.parametrize(
    ("config", "objects", "expected"),
    [
        pytest.param(None, [*WAITING, *local_volumes("100Gi", "20Gi")], {"n1": 90, "n2": 50}, id="emptier is better"),
        pytest.param(
            shaped((0, 0), (100, 10)),
            [*WAITING, *local_volumes("100Gi", "10Gi")],
            {"n1": 10, "n2": 100},
            id="fuller is better",
        ),
        pytest.param(
            shaped((0, 10), (30, 0)),
            [LOCAL, claim("c", "local", "7Gi"), *local_volumes("100Gi", "10Gi")],
            {"n1": 77, "n2": 0},
            id="division truncates toward zero",
        ),
        pytest.param(None, [FAST, claim("c")], {"n1": 0, "n2": 0}, id="nothing known of the capacity"),
        pytest.param(None, [claim("c", volume="pv"), volume("pv")], {"n1": 0, "n2": 0}, id="bound claims"),
    ],
)
def test_storage_capacity_score_follows_the_configured_shape(config, objects, expected):
    assert scores(config, *objects) == expected


def test_volume_binding_is_not_scored_if_the_gate_is_off():
    decision = decide(cluster(*NODES, FAST, claim("c")), pod("p", "c"))
    assert decision.scores is not None
    assert "VolumeBinding" not in [column.plugin for column in decision.scores.columns]
