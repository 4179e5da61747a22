"""Worked examples for VolumeRestrictions."""

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.plugins.volume_restrictions import (
    REASON_DISK_CONFLICT,
    REASON_READ_WRITE_ONCE_POD_CONFLICT,
)
from tests.support.storage import (
    claim,
    cluster,
    codes,
    decide,
    detail_messages,
    inline,
    node,
    place_pod,
    pod,
    pod_named,
    reasons,
    scheduler,
    victims,
    volume,
)

EBS = inline(awsElasticBlockStore={"volumeID": "vol-1"})
NODES = (node("n1"), node("n2"))


def read_write_once_pod_claim(name, namespace="default"):
    """Build a bound ReadWriteOncePod PVC and its volume."""
    modes = ["ReadWriteOncePod"]
    return (
        claim(name, volume=f"pv-{namespace}-{name}", namespace=namespace, accessModes=modes),
        volume(f"pv-{namespace}-{name}"),
    )


def test_missing_pvc_is_reported_before_a_lost_pvc():
    state = cluster(*NODES, claim("lost", volume="pv", status={"phase": "Lost"}))
    decision = decide(state, pod("p", "lost", "absent"))
    assert decision.pre_filter is not None
    assert (decision.pre_filter.plugin, decision.pre_filter.message) == (
        "VolumeRestrictions",
        'persistentvolumeclaim "absent" not found',
    )
    assert decision.event == ('0/2 nodes are available: persistentvolumeclaim "absent" not found. not found')


def test_inline_disk_in_use_rejects_the_node():
    decision = decide(cluster(*NODES, pod("q", EBS, on="n1")), pod("p", EBS))
    assert reasons(decision) == {"n1": (REASON_DISK_CONFLICT,)}
    assert codes(decision) == {"Unschedulable"}
    assert detail_messages(decision, "n1") == ["Disk is in use on this node by default/q"]


def test_read_write_once_pod_pvc_in_use_rejects_every_node():
    decision = decide(cluster(*NODES, *read_write_once_pod_claim("c"), pod("q", "c", on="n1")), pod("p", "c"))
    assert reasons(decision) == {
        "n1": (REASON_READ_WRITE_ONCE_POD_CONFLICT,),
        "n2": (REASON_READ_WRITE_ONCE_POD_CONFLICT,),
    }
    assert detail_messages(decision, "n2") == ["PVC c is ReadWriteOncePod and in use by default/q on n1"]


@pytest.mark.parametrize(
    "other",
    [
        pytest.param(pod("q", "c"), id="a pending user"),
        pytest.param(pod("q", "c", on="gone"), id="a user on an unknown node"),
        pytest.param(pod("q", "c", on="n1", namespace="else"), id="a claim of that name elsewhere"),
    ],
)
def test_pending_or_other_namespace_pods_do_not_hold_the_pvc(other):
    assert reasons(decide(cluster(*NODES, *read_write_once_pod_claim("c"), other), pod("p", "c"))) == {}


def test_ephemeral_volume_does_not_count_as_using_its_pvc():
    scratch = {"name": "scratch", "ephemeral": {}}
    state = cluster(*NODES, *read_write_once_pod_claim("q-scratch"), pod("q", scratch, on="n1"))
    assert reasons(decide(state, pod("p", "q-scratch"))) == {}


def test_read_write_once_pod_applies_alongside_other_access_modes():
    modes = ["ReadWriteOnce", "ReadWriteOncePod"]
    state = cluster(
        *NODES, claim("c", volume="pv", accessModes=modes), volume("pv"), pod("q", "c", on="n1", priority=-1)
    )
    assert reasons(decide(state, pod("p", "c"))) == {
        "n1": (REASON_READ_WRITE_ONCE_POD_CONFLICT,),
        "n2": (REASON_READ_WRITE_ONCE_POD_CONFLICT,),
    }


def test_disk_conflict_is_reported_before_read_write_once_pod_conflict():
    state = cluster(*NODES, *read_write_once_pod_claim("c"), pod("q", "c", EBS, on="n1"))
    assert reasons(decide(state, pod("p", EBS, "c"))) == {
        "n1": (REASON_DISK_CONFLICT,),
        "n2": (REASON_READ_WRITE_ONCE_POD_CONFLICT,),
    }


@pytest.mark.parametrize(
    ("mine", "members", "expected"),
    [
        pytest.param([EBS, EBS | {"name": "again"}], [], {}, id="volumes of one pod are not compared"),
        pytest.param(
            [EBS],
            [pod("q", EBS, on="n1", namespace="else")],
            {"n1": (REASON_DISK_CONFLICT,)},
            id="namespaces do not matter",
        ),
        pytest.param(
            ["c"],
            [claim("c", volume="pv"), volume("pv", awsElasticBlockStore={"volumeID": "vol-1"})],
            {},
            id="volumes behind claims are no disks",
        ),
    ],
)
def test_only_inline_disks_of_different_pods_conflict(mine, members, expected):
    assert reasons(decide(cluster(*NODES, *members), pod("p", *mine))) == expected


def test_nominated_pod_alone_does_not_hold_a_read_write_once_pod_pvc():
    state = cluster(*NODES, *read_write_once_pod_claim("c"), pod("x", "c", priority=20))
    state.nominate(pod_named(state, "x").id, "n2")
    decision = decide(state, high_priority_pod("c"))
    assert not reasons(decision)
    assert decision.preemption is None


def test_preemption_frees_a_pvc_although_a_pod_nominated_to_another_node_uses_it():
    state = cluster(*NODES, *read_write_once_pod_claim("c"), pod("x", "c", priority=20), pod("q", "c", on="n1"))
    state.nominate(pod_named(state, "x").id, "n2")
    decision = decide(state, high_priority_pod("c"))
    assert list(reasons(decision)) == ["n1", "n2"]
    assert victims(decision) == {"n1": ["q"]}


def test_preemption_cannot_free_a_pvc_that_a_nominated_pod_uses():
    state = cluster(node("n1"), *read_write_once_pod_claim("c"), pod("x", "c", priority=20), pod("q", "c", on="n1"))
    state.nominate(pod_named(state, "x").id, "n1")
    assert victims(decide(state, high_priority_pod("c"))) == {}


def test_evicting_a_pod_that_mounts_the_pvc_twice_releases_two_uses():
    """The PVC is counted once but subtracted once per volume, so the other pod need not be evicted."""
    twice = [{"name": name, "persistentVolumeClaim": {"claimName": "c"}} for name in ("one", "two")]
    state = cluster(
        node("n1"),
        *read_write_once_pod_claim("c"),
        pod("v", *twice, on="n1"),
        pod("w", "c", on="n1", priority=5),
    )
    assert victims(decide(state, high_priority_pod("c"))) == {"n1": ["v"]}


def test_second_pod_using_a_read_write_once_pod_pvc_is_rejected():
    state = cluster(*NODES, *read_write_once_pod_claim("c"))
    assert place_pod(state, pod("p", "c")) == "n1"
    assert place_pod(state, pod("q", "c")) is None


def high_priority_pod(*claims):
    return pod("p", *claims, priority=10)


def test_preemption_evicts_the_user_of_a_read_write_once_pod_pvc():
    state = cluster(*NODES, *read_write_once_pod_claim("c"), pod("v", "c", on="n1"), pod("w", on="n2"))
    assert victims(decide(state, high_priority_pod("c"))) == {"n1": ["v"]}


def test_preemption_cannot_free_two_pvcs_used_on_different_nodes():
    state = cluster(
        *NODES,
        *read_write_once_pod_claim("c"),
        *read_write_once_pod_claim("d"),
        pod("v", "c", on="n1"),
        pod("w", "d", on="n2"),
    )
    assert victims(decide(state, high_priority_pod("c", "d"))) == {}


def test_preemption_frees_two_pvcs_used_on_the_same_node():
    state = cluster(
        *NODES,
        *read_write_once_pod_claim("c"),
        *read_write_once_pod_claim("d"),
        pod("v", "c", on="n1", priority=5),
        pod("w", "d", on="n1"),
    )
    assert victims(decide(state, high_priority_pod("c", "d"))) == {"n1": ["v", "w"]}


def test_evicting_either_of_two_users_on_two_nodes_frees_the_pvc():
    state = cluster(*NODES, *read_write_once_pod_claim("c"), pod("v", "c", on="n1"), pod("w", "c", on="n2"))
    assert victims(decide(state, high_priority_pod("c"))) == {"n1": ["v"], "n2": ["w"]}


def test_only_one_of_two_pvc_users_on_a_node_is_preempted():
    state = cluster(
        node("n1"),
        *read_write_once_pod_claim("c"),
        pod("v", "c", on="n1", priority=5),
        pod("w", "c", on="n1"),
    )
    assert victims(decide(state, high_priority_pod("c"))) == {"n1": ["w"]}


def test_evicting_user_of_same_named_pvc_in_other_namespace_frees_it():
    state = cluster(
        *NODES,
        *read_write_once_pod_claim("c"),
        *read_write_once_pod_claim("c", "else"),
        pod("v", "c", on="n1"),
        pod("w", "c", on="n2", namespace="else"),
    )
    assert victims(decide(state, high_priority_pod("c"))) == {"n1": ["v"], "n2": ["w"]}


def test_preemption_evicts_the_pod_using_the_inline_disk():
    state = cluster(*NODES[:1], pod("v", EBS, on="n1"), pod("w", on="n1"))
    assert victims(decide(state, high_priority_pod(EBS))) == {"n1": ["v"]}


def test_filter_errors_if_its_pre_filter_is_disabled():
    profile = {"plugins": {"preFilter": {"disabled": [{"name": "VolumeRestrictions"}]}}}
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [profile],
    }
    assert decide(cluster(*NODES), pod("p"), scheduler(config)).outcome == "Error"


WITHOUT_OTHERS = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
    "profiles": [{"plugins": {"multiPoint": {"disabled": [{"name": "VolumeBinding"}, {"name": "NodeVolumeLimits"}]}}}],
}


def test_cached_result_is_not_reused_once_the_pvc_is_in_use():
    options = SchedulingOptions(reuse=True, preemption=False)
    by = Scheduler(scheduler(WITHOUT_OTHERS).configuration, options)
    first = pod("p", "c")
    second = replace(first, metadata=pod("q").metadata)
    state = cluster(*NODES, *read_write_once_pod_claim("c"))
    assert place_pod(state, first, by) is not None
    assert place_pod(state, second, by) is None
