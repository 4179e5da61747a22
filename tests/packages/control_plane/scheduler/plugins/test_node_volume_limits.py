"""Worked examples for NodeVolumeLimits."""

import msgspec
import pytest

from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.plugins.node_volume_limits import REASON
from kschedctl.objects.storage import CsiNode, VolumeAttachment
from tests.support.storage import (
    ZONE,
    attachment,
    claim,
    cluster,
    codes,
    csi_driver,
    csi_node,
    decide,
    detail_messages,
    inline,
    node,
    place_pod,
    pod,
    pod_named,
    reasons,
    scheduler,
    storage_class,
    victims,
    volume,
)

EBS = "ebs.csi.aws.com"


def disks(*names, driver="ebs"):
    """Build a bound PVC and its CSI volume for each name."""
    return [
        made
        for name in names
        for made in (claim(name, volume=f"pv-{name}"), volume(f"pv-{name}", driver=driver, handle=name))
    ]


DISKS = disks("v1", "v2", "v3", "v4")
USERS = (pod("q1", "v1", on="n1"), pod("q2", "v2", on="n1"))
RECORDED = (attachment("n1", "pv-v1"), attachment("n1", "pv-v3"))


def is_rejected(limits, candidate, *members):
    state = cluster(node("n1"), limits, *DISKS, *members)
    return reasons(decide(state, candidate)) == {"n1": (REASON,)}


@pytest.mark.parametrize(
    ("limit", "claims", "members", "expected"),
    [
        pytest.param(3, ["v4"], [*USERS, *RECORDED], True, id="left-over attachment fills the node"),
        pytest.param(3, ["v1"], [*USERS, *RECORDED], False, id="a volume in use costs nothing"),
        pytest.param(3, ["v3"], [*USERS, *RECORDED], True, id="a volume attached but unused counts twice"),
        pytest.param(2, ["v1", "v2"], USERS, False, id="all in use on a full node"),
        pytest.param(2, ["v1", "v3"], USERS, True, id="one of two is new"),
        pytest.param(None, ["v4"], USERS, False, id="driver without limit"),
        pytest.param(0, ["v4"], [], True, id="limit zero"),
        pytest.param(-1, ["v4"], [], True, id="limit below zero"),
        pytest.param(1, ["v4", "v4"], [], False, id="one volume mounted twice"),
    ],
)
def test_node_is_rejected_if_new_volumes_exceed_the_driver_limit(limit, claims, members, expected):
    assert is_rejected(csi_node("n1", ebs=limit), pod("p", *claims), *members) is expected


def test_node_without_a_csi_node_object_has_no_volume_limit():
    assert not is_rejected(csi_node("other", ebs=0), pod("p", "v4"), *USERS)


def test_the_limit_of_another_driver_does_not_matter():
    assert not is_rejected(csi_node("n1", gce=0), pod("p", "v4"), *USERS)


def test_last_limit_wins_if_a_driver_is_listed_twice():
    twice = msgspec.convert(
        {
            "metadata": {"name": "n1"},
            "spec": {
                "drivers": [
                    {"name": "ebs", "nodeID": "n1", "allocatable": allocatable}
                    for allocatable in ({"count": 9}, {"count": 0}, {})
                ]
            },
        },
        CsiNode,
    )
    assert is_rejected(twice, pod("p", "v4"))


@pytest.mark.parametrize(
    ("recorded", "expected"),
    [
        pytest.param({}, True, id="counts, attached or not"),
        pytest.param({"attacher": "gce"}, False, id="for the driver that attaches"),
        pytest.param({"source": {}}, False, id="not without a volume"),
        pytest.param({"source": {"persistentVolumeName": "old"}}, False, id="not for a volume that is not CSI"),
        pytest.param({"nodeName": "n2"}, False, id="not on another node"),
    ],
)
def test_volume_attachment_counts_only_for_its_node_and_csi_driver(recorded, expected):
    spec = {"attacher": "ebs", "nodeName": "n1", "source": {"persistentVolumeName": "pv-v1"}} | recorded
    made = msgspec.convert({"metadata": {"name": "va"}, "spec": spec, "status": {"attached": False}}, VolumeAttachment)
    old = volume("old", awsElasticBlockStore={"volumeID": "vol-1"})
    assert is_rejected(csi_node("n1", ebs=1), pod("p", "v4"), made, old) is expected


def test_duplicate_volume_attachments_count_once():
    again = msgspec.structs.replace(RECORDED[0], metadata=msgspec.structs.replace(RECORDED[0].metadata, name="x"))
    assert not is_rejected(csi_node("n1", ebs=2), pod("p", "v4"), RECORDED[0], again)


def test_same_disk_inline_and_as_a_zonal_pv_counts_twice():
    """Their handles differ because the zone of an inline disk is unknown."""
    disk = {"gcePersistentDisk": {"pdName": "d"}}
    zonal = [claim("c", volume="pv"), volume("pv", labels={ZONE: "us-c1-a"}, **disk)]
    state = cluster(node("n1"), csi_node("n1", **{"pd.csi.storage.gke.io": 1}), *zonal)
    assert place_pod(state, pod("p", "c")) == "n1"
    assert reasons(decide(state, pod("q", inline(gcePersistentDisk={"pdName": "d", "readOnly": True})))) == {
        "n1": (REASON,)
    }


def test_each_driver_has_its_own_volume_count():
    disk = inline(gcePersistentDisk={"pdName": "d"})
    limits = csi_node("n1", **{"ebs": 1, "pd.csi.storage.gke.io": 1})
    assert not is_rejected(limits, pod("p", "v4"), pod("q", disk, on="n1"))
    assert is_rejected(limits, pod("p", "v4", disk | {"name": "x"}), pod("q", "v1", on="n1"))


def test_in_tree_and_csi_names_of_one_disk_are_one_volume():
    old = [claim("old", volume="pv-old"), volume("pv-old", awsElasticBlockStore={"volumeID": "vol-1"})]
    new = [claim("new", volume="pv-new"), volume("pv-new", driver=EBS, handle="vol-1")]
    state = cluster(node("n1"), csi_node("n1", **{EBS: 1}), *old, *new, pod("q", "old", on="n1"))
    assert reasons(decide(state, pod("p", "new"))) == {}


def test_details_show_the_limit_and_used_and_needed_attachments():
    state = cluster(node("n1"), csi_node("n1", ebs=2), *DISKS, *USERS)
    decision = decide(state, pod("p", "v3", "v4"))
    assert detail_messages(decision, "n1") == ["Volume attach limit for ebs: 2 of 2 used on n1, this pod needs 2 more"]
    assert codes(decision) == {"Unschedulable"}


def test_unbound_pvc_of_a_placed_pod_counts_toward_the_limit():
    waiting = [claim("a", "s"), claim("b", "s"), storage_class("s", "ebs")]
    state = cluster(node("n1"), csi_node("n1", ebs=1), *waiting)
    assert place_pod(state, pod("p", "a")) == "n1"
    assert place_pod(state, pod("q", "b")) is None
    assert place_pod(state, pod("r", "a")) == "n1"


def high_priority_pod(*claims):
    return pod("p", *claims, priority=10)


def test_preemption_frees_a_volume_without_a_volume_attachment():
    state = cluster(node("n1"), csi_node("n1", ebs=2), *DISKS, *USERS[1:], pod("x", "v1", on="n1", priority=5))
    assert victims(decide(state, high_priority_pod("v4"))) == {"n1": ["q2"]}


def test_preemption_cannot_free_a_volume_with_a_volume_attachment():
    recorded = (attachment("n1", "pv-v1"), attachment("n1", "pv-v2"))
    state = cluster(node("n1"), csi_node("n1", ebs=2), *DISKS, *USERS, *recorded)
    assert victims(decide(state, high_priority_pod("v4"))) == {}


def test_evicting_a_pod_that_shares_the_volume_exceeds_the_limit():
    """Its VolumeAttachment still counts, and the volume counts as new to the node once its pod is gone."""
    state = cluster(
        node("n1"),
        csi_node("n1", ebs=1),
        *DISKS,
        pod("q1", "v1", inline(awsElasticBlockStore={"volumeID": "d"}), on="n1"),
        attachment("n1", "pv-v1"),
    )
    shares = pod("p", "v1", inline(awsElasticBlockStore={"volumeID": "d"}), priority=10)
    decision = decide(state, shares)
    assert reasons(decision) == {"n1": ("node(s) had no available disk",)}
    assert victims(decision) == {}
    assert decision.preemption is not None
    assert [status.reasons for status in decision.preemption.failed.values()] == [(REASON,)]


def test_volumes_of_a_nominated_pod_count_toward_the_limit():
    state = cluster(node("n1"), csi_node("n1", ebs=2), *DISKS, pod("x", "v1", "v2", priority=20))
    assert reasons(decide(state, high_priority_pod("v4"))) == {}
    state.nominate(pod_named(state, "x").id, "n1")
    assert reasons(decide(state, high_priority_pod("v4"))) == {"n1": (REASON,)}
    assert reasons(decide(state, pod("p", "v1", priority=10))) == {}


DISK = inline(azureDisk={"diskURI": "u"})


@pytest.mark.parametrize(
    ("members", "outcome"),
    [
        pytest.param([csi_node("n1")], "Error", id="on a node with CSINode, even without limits"),
        pytest.param([], "Scheduled", id="not on a node without"),
    ],
)
def test_untranslatable_inline_disk_errors_only_with_a_csi_node(members, outcome):
    assert decide(cluster(node("n1"), *members), pod("p", DISK)).outcome == outcome


@pytest.mark.parametrize(
    ("limit", "claims", "outcome"),
    [
        pytest.param(9, ["v1"], "Error", id="fails where limits are looked at"),
        pytest.param(None, ["v1"], "Scheduled", id="not without a limit"),
        pytest.param(9, [], "Scheduled", id="not for a pod without volumes"),
    ],
)
def test_untranslatable_disk_of_a_running_pod_errors_if_limits_apply(limit, claims, outcome):
    state = cluster(node("n1"), csi_node("n1", ebs=limit), *DISKS, pod("q", DISK, on="n1"))
    decision = decide(state, pod("p", *claims))
    assert decision.outcome == outcome
    if outcome == "Error":
        assert decision.message == (
            'running "NodeVolumeLimits" filter plugin: converting volume(azureDisk) from inline to csi: '
            "kind(Shared) is not supported in csi migration"
        )


def test_error_names_the_first_untranslatable_disk_in_pod_list_order():
    """When a pod is removed, the last pod in the node's list takes its position."""
    untranslatable = [
        pod(name, {"name": name, "azureDisk": {"diskURI": name, "kind": kind}}, on="n1")
        for name, kind in (("b", "Shared"), ("c", "Dedicated"))
    ]
    state = cluster(node("n1"), csi_node("n1", ebs=9), *DISKS, pod("a", on="n1"), *untranslatable)
    assert "volume(b)" in decide(state, pod("p", "v1")).message
    state.remove(pod_named(state, "a").id)
    assert "volume(c)" in decide(state, pod("q", "v1")).message


INSISTING = csi_driver("ebs", preventPodSchedulingIfMissing=True)


@pytest.mark.parametrize(
    ("gate", "members", "expected"),
    [
        pytest.param(True, [INSISTING], True, id="no CSINode"),
        pytest.param(True, [INSISTING, csi_node("n1", other=None)], True, id="not on this node"),
        pytest.param(True, [INSISTING, csi_node("n1", ebs=None)], False, id="installed"),
        pytest.param(True, [csi_driver("ebs")], False, id="the driver does not insist"),
        pytest.param(True, [], False, id="no CSIDriver"),
        pytest.param(False, [INSISTING], False, id="gate off"),
    ],
)
def test_missing_csi_driver_rejects_the_node_if_the_driver_opts_in(gate, members, expected):
    by = scheduler(gates={"VolumeLimitScaling": gate})
    decision = decide(cluster(node("n1"), *DISKS, *members), pod("p", "v1"), by)
    text = "ebs CSI driver is not installed on the node"
    assert reasons(decision) == ({"n1": (text,)} if expected else {})


def test_first_missing_csi_driver_by_name_is_reported():
    insisting = [csi_driver(name, preventPodSchedulingIfMissing=True) for name in ("ebs", "aaa")]
    other = disks("w", driver="aaa")
    by = scheduler(gates={"VolumeLimitScaling": True})
    decision = decide(cluster(node("n1"), *DISKS, *other, *insisting), pod("p", "v1", "w"), by)
    assert reasons(decision) == {"n1": ("aaa CSI driver is not installed on the node",)}


PORTWORX = "kubernetes.io/portworx-volume"


@pytest.mark.parametrize(
    ("version", "migrated", "expected"),
    [
        pytest.param(V1_36, "", True, id="1.36: counts on every node with a CSINode"),
        pytest.param(V1_34, "", False, id="1.34: not where the CSINode does not list it"),
        pytest.param(V1_34, PORTWORX, True, id="1.34: counts where it does"),
    ],
)
def test_portworx_volumes_count_in_1_34_only_if_migrated(version, migrated, expected):
    old, other = (
        (claim(name, volume=f"pv-{name}"), volume(f"pv-{name}", portworxVolume={"volumeID": name}))
        for name in ("old", "new")
    )
    limits = csi_node("n1", migrated, **{"pxd.portworx.com": 1})
    state = cluster(node("n1"), limits, *old, *other, pod("q", "old", on="n1"))
    decision = decide(state, pod("p", "new"), scheduler(version=version))
    assert reasons(decision) == ({"n1": (REASON,)} if expected else {})


def disabled(*points):
    off = {"disabled": [{"name": "*"}]}
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [
            {
                "plugins": {
                    "multiPoint": off,
                    "queueSort": {"enabled": [{"name": "PrioritySort"}]},
                    "bind": {"enabled": [{"name": "DefaultBinder"}]},
                    "postFilter": {"enabled": [{"name": "DefaultPreemption"}]},
                }
                | {point: {"enabled": [{"name": "NodeVolumeLimits"}]} for point in points}
            }
        ],
    }


def test_missing_pvc_is_unresolvable_without_other_volume_plugins():
    decision = decide(
        cluster(node("n1"), csi_node("n1")), pod("p", "gone"), scheduler(disabled("preFilter", "filter"))
    )
    assert reasons(decision) == {"n1": ('looking up PVC default/gone: persistentvolumeclaim "gone" not found',)}
    assert codes(decision) == {"UnschedulableAndUnresolvable"}


def test_preemption_frees_attachments_even_without_pre_filter():
    state = cluster(node("n1"), csi_node("n1", ebs=2), *DISKS, *USERS)
    decision = decide(state, high_priority_pod("v4"), scheduler(disabled("filter")))
    assert len(victims(decision)["n1"]) == 1
