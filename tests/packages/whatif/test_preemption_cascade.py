"""Preemption cascades: where victims move, which pods they preempt, and that the cluster is left unchanged."""

from collections import Counter

import numpy as np
import pytest
from hypothesis import HealthCheck, assume, given
from hypothesis import strategies as st

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.workloads.controllers import MIRROR_ANNOTATION
from kschedctl.whatif.evaluation.preemption_cascade import simulate_cascade
from tests.support.builders import decide, node, pod, session
from tests.support.hypothesis_profiles import examples

VIP = pod("vip", cpu="4", priority=1000)


def owned(kind="ReplicaSet"):
    return {"apiVersion": "apps/v1", "kind": kind, "name": "owner"}


def follow(asked, vip=VIP, **more):
    decision = decide(asked, vip)
    return simulate_cascade(asked, decision, **more)


def drawn(victims):
    """Format the tree as nested lists of `name fate node`."""
    return [
        " ".join(filter(None, (v.pod.name, v.outcome.value, v.node)))
        if not v.victims
        else (f"{v.pod.name} {v.outcome.value} {v.node}", drawn(v.victims))
        for v in victims
    ]


@pytest.mark.parametrize(
    ("victim", "told"),
    [
        pytest.param(pod("v", "n1", cpu="1", owner=owned()), "v Moves n2", id="made anew by its controller"),
        pytest.param(pod("v", "n1", cpu="1"), "v Gone", id="by nobody"),
        pytest.param(pod("v", "n1", cpu="1", owner=owned("DaemonSet")), "v Pending", id="daemons have one node"),
        pytest.param(pod("v", "n1", cpu="1", owner=owned("Node")), "v Static", id="of a node itself"),
        pytest.param(pod("v", "n1", cpu="1", owner=owned(), terminating=True), "v Leaving", id="leaving already"),
        pytest.param(pod("v", "n1", cpu="3", owner=owned()), "v Pending", id="no room anywhere"),
        pytest.param(
            pod("v", "n1", cpu="1", owner=owned(), preemptionPolicy="Never", nominated="n9"),
            "v Moves n2",
            id="an old nomination is forgotten",
        ),
    ],
)
def test_victim_moves_stays_pending_or_is_gone_depending_on_its_owner(victim, told):
    loaded = session(node("n1"), node("n2", cpu="2"), victim)
    assert drawn(follow(loaded).victims) == [told]


def test_victim_with_the_mirror_annotation_is_reported_as_static():
    victim = pod("v", "n1", cpu="1")
    victim["metadata"]["annotations"] = {MIRROR_ANNOTATION: "x"}
    assert drawn(follow(session(node("n1"), victim)).victims) == ["v Static"]


def test_pending_victim_message_omits_the_preemption_part():
    loaded = session(node("n1"), pod("v", "n1", cpu="1", owner=owned()))
    assert follow(loaded).victims[0].message == "0/1 nodes are available: 1 Insufficient cpu."


CHAIN = [
    node("a", labels={"disk": "ssd"}),
    node("b", labels={"disk": "ssd"}),
    node("c", cpu="3"),
    pod("web", "a", cpu="3", priority=100, owner=owned(), nodeSelector={"disk": "ssd"}),
    pod("db", "b", cpu="1", priority=500, owner=owned("StatefulSet")),
    pod("api", "b", cpu="3", priority=50, owner=owned()),
    pod("batch", "c", cpu="3", priority=10),
]


def test_replacement_of_a_victim_can_preempt_other_pods():
    result = follow(session(CHAIN))
    assert result.placed_on == "a"
    assert drawn(result.victims) == [("web Preempts b", [("api Preempts c", ["batch Gone"])])]
    assert result.decided == 2


def test_higher_priority_victim_is_rescheduled_first():
    """If only one of two victims fits, the higher-priority one is scheduled, regardless of eviction order."""
    objects = [
        node("n1"),
        node("n2", cpu="2"),
        pod("low", "n1", cpu="2", priority=1, owner=owned()),
        pod("high", "n1", cpu="2", priority=2, owner=owned()),
    ]
    assert drawn(follow(session(objects)).victims) == ["high Moves n2", "low Pending"]


def test_lower_priority_nominations_on_the_node_are_cleared():
    waiting = [
        pod("w-low", nominated="n1", cpu="1", priority=5),
        pod("w-high", nominated="n1", cpu="0", priority=2000),
    ]
    result = follow(session(node("n1"), pod("v", "n1", cpu="1"), waiting))
    assert [record.name for record in result.dropped] == ["w-low"]


def columns(decision: Decision):
    """Return the state that a decision reads, for the pods and nodes that existed before it."""
    cluster = decision.cluster
    count = decision.pod.id + 1
    usage = cluster.usage
    return (
        cluster.pods.node[:count].tolist(),
        cluster.pods.place[np.flatnonzero(cluster.pods.node[:count] >= 0)].tolist(),
        usage.requested[:, :4].tolist(),
        usage.non_zero.tolist(),
        usage.pod_count.tolist(),
        [list(pods) for pods in usage.pods],
        np.flatnonzero(usage.ports.column(("0.0.0.0", "TCP", 80))).tolist(),
        {name: list(pods) for name, pods in cluster.nominations.items() if pods},
        cluster.next_start,
        cluster.mark(),
    )


PORT = [{"name": "main", "image": "app", "ports": [{"containerPort": 80, "hostPort": 80}]}]


@st.composite
def full_clusters(draw):
    nodes = [f"n{i}" for i in range(draw(st.integers(1, 5)))]
    cpus = st.sampled_from(("1", "2", "3"))
    pods = [
        pod(
            f"p{i}",
            draw(st.sampled_from(nodes)),
            priority=draw(st.integers(0, 40)),
            owner=draw(st.sampled_from((None, owned(), owned(), owned("DaemonSet")))),
            start=draw(st.sampled_from((None, "2026-01-01T00:00:00Z"))),
            **draw(st.sampled_from(({"containers": PORT}, {"cpu": "1"}, {"cpu": "2"}, {"cpu": "3"}))),
        )
        for i in range(draw(st.integers(1, 12)))
    ]
    waiting = [
        pod(f"w{i}", cpu="1", nominated=draw(st.sampled_from(nodes)), priority=draw(st.integers(0, 60)))
        for i in range(draw(st.integers(0, 2)))
    ]
    return [*(node(name, cpu=draw(cpus)) for name in nodes), *pods, *waiting]


def evicted(victims):
    return [v for victim in victims for v in (victim, *evicted(victim.victims))]


@examples(150, suppress_health_check=[HealthCheck.filter_too_much])
@given(full_clusters(), st.sampled_from(("1", "2", "3")))
def test_every_cascade_terminates_and_leaves_the_cluster_unchanged(objects, cpu):
    loaded = session(objects)
    decision = decide(loaded, pod("vip", cpu=cpu, priority=50))
    assume(decision.preemption is not None and decision.preemption.nominated is not None)
    before = columns(decision)
    result = simulate_cascade(loaded, decision)
    assert columns(decision) == before
    assert max(Counter(victim.pod.id for victim in evicted(result.victims)).values()) == 1
    for victim in evicted(result.victims):
        assert all(after.pod.priority < victim.pod.priority for after in victim.victims)
