"""Which pods are recreated after a change removes them."""

import pytest

from kschedctl.objects.node import Taint
from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.whatif.changes.changes import AddNode, Delete, DrainNodes, FailDomain, RemoveNode, TaintNodes
from tests.support.whatif import controlled, node, nodes_of, placements, pod, replica, run, workload

ZONE = "topology.kubernetes.io/zone"
NODES = [node("n1", "a"), node("n2", "b")]
GONE = FailDomain(ZONE, "a")
UNREACHABLE = FailDomain(ZONE, "a", FailMode.UNREACHABLE)
STATEFUL = controlled("StatefulSet", "db")
DAEMON = controlled("DaemonSet", "agent")
MIRROR = {"kubernetes.io/config.mirror": "x"}
NODE_OWNER = {"apiVersion": "v1", "kind": "Node", "name": "n1", "uid": "u", "controller": True}
ANY = {"operator": "Exists"}
FOR_A_WHILE = {"key": "k", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 60}
FOR_EVER = {"key": "k", "operator": "Exists", "effect": "NoExecute"}
OTHER = {"key": "other", "operator": "Exists", "tolerationSeconds": 60}


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(DrainNodes("n1"), id="drain"),
        pytest.param(RemoveNode("n1"), id="remove"),
        pytest.param(GONE, id="domain is gone"),
        pytest.param(UNREACHABLE, id="domain is unreachable"),
        pytest.param(TaintNodes("n1", Taint(key="k", effect="NoExecute")), id="NoExecute taint"),
        pytest.param(Delete("pod/ending"), id="delete"),
    ],
)
@pytest.mark.parametrize(
    "ending",
    [
        pytest.param(replica("ending", "n1", terminating=True), id="of a replica set"),
        pytest.param(pod("ending", "n1", terminating=True), id="bare"),
    ],
)
def test_already_terminating_pod_is_not_replaced_again(change, ending):
    result = run([*NODES, ending], change)

    assert placements(result) == {}
    assert not result.lost_pods


@pytest.mark.parametrize(
    ("more", "placed"),
    [
        pytest.param([], {"db-1": "n2"}, id="its set is not in the input"),
        pytest.param([workload("StatefulSet", "db", 2)], {"db-1": "n2"}, id="wanted"),
        pytest.param([workload("StatefulSet", "db", 1)], {}, id="scaled away"),
    ],
)
def test_terminating_stateful_set_pod_is_recreated_with_the_same_name(more, placed):
    result = run([*NODES, *more, pod("db-1", "n1", terminating=True, owner=STATEFUL)], DrainNodes("n1"))

    assert placements(result) == placed
    assert not result.lost_pods


def test_stateful_set_pod_on_an_unreachable_node_is_not_recreated():
    result = run([*NODES, pod("db-0", "n1", terminating=True, owner=STATEFUL)], UNREACHABLE)

    assert [task.pod.name for task in result.not_created] == ["db-0"]


@pytest.mark.parametrize("rollout", RolloutMode)
def test_applied_daemon_set_gets_exactly_one_pod_on_a_new_node(rollout):
    result = run([node("n1")], AddNode(like="n1"), manifests=[workload("DaemonSet", "agent")], rollout=rollout)

    assert nodes_of(result, "DaemonSet/agent") == ["n1", "n1-new-1"]


@pytest.mark.parametrize(
    ("cluster", "placed", "lost"),
    [
        pytest.param([pod("a", "n1", owner=DAEMON)], {"a": "n1"}, [], id="its set is not in the input"),
        pytest.param(
            [workload("DaemonSet", "agent"), pod("a", "n1", owner=DAEMON)],
            {"a": "n1"},
            [],
            id="its set is known",
        ),
        pytest.param([pod("a", "n1", owner=DAEMON, terminating=True)], {"a": "n1"}, [], id="it was terminating"),
        pytest.param(
            [workload("DaemonSet", "agent", pod={"nodeSelector": {"x": "y"}}), pod("a", "n1", owner=DAEMON)],
            {},
            [],
            id="its set wants none there",
        ),
        pytest.param([pod("a", "n9", owner=DAEMON)], {}, [], id="its node is not there"),
    ],
)
def test_deleted_daemon_set_pod_is_recreated_on_its_node(cluster, placed, lost):
    result = run([*NODES, *cluster], Delete("pod/a"))

    assert placements(result) == placed
    assert [p.name for p in result.lost_pods] == lost


def test_recreated_daemon_set_pod_stays_pending_if_its_node_is_full():
    daemon = pod("a", "n1", cpu="3", owner=DAEMON)
    result = run([*NODES, daemon, pod("big", cpu="4", priority=9)], DrainNodes("n2"), Delete("pod/a"))

    assert placements(result) == {"a": None, "big": "n1"}


@pytest.mark.parametrize("mark", [{"annotations": MIRROR}, {"ownerReferences": [NODE_OWNER]}])
def test_deleted_static_pod_keeps_running(mark):
    static = pod("proxy", "n1")
    static["metadata"] |= mark
    result = run([*NODES, static], Delete("pod/proxy"))

    assert not result.lost_pods
    assert [p.spec.node_name for p in result.api_state.pods] == ["n1"]
    assert result.notes == ["static pod default/proxy keeps running; only its kubelet can remove it"]


@pytest.mark.parametrize("change", [DrainNodes("n1"), RemoveNode("n1"), GONE, Delete("node/n1")])
def test_daemon_set_pod_never_moves_to_another_node(change):
    result = run([*NODES, pod("a", "n1", owner=DAEMON)], change)

    assert placements(result) == {}
    assert not result.lost_pods


@pytest.mark.parametrize(
    ("there", "lost"),
    [
        pytest.param(pod("a", "n1"), ["a"], id="bare"),
        pytest.param(pod("a", "n1", tolerations=[{"operator": "Exists"}]), [], id="bare, stays for ever"),
        pytest.param(pod("a", "n1", owner=DAEMON), [], id="daemon"),
        pytest.param(pod("a", "n1", owner=STATEFUL), [], id="of a stateful set"),
        pytest.param(replica("a", "n1"), [], id="of a replica set"),
    ],
)
def test_only_a_bare_pod_is_lost_when_its_node_is_unreachable(there, lost):
    result = run([*NODES, there], UNREACHABLE)

    assert [p.name for p in result.lost_pods] == lost
    assert "a" in [p.name for p in result.api_state.pods if p.spec.node_name == "n1"]


@pytest.mark.parametrize(
    ("tolerations", "evicted"),
    [
        pytest.param([], True, id="none"),
        pytest.param([FOR_A_WHILE], True, id="for a while"),
        pytest.param([FOR_A_WHILE, ANY], True, id="for a while comes first"),
        pytest.param([FOR_A_WHILE, FOR_EVER], True, id="for a while comes before the same for ever"),
        pytest.param([ANY, FOR_A_WHILE], False, id="for ever comes first"),
        pytest.param([OTHER, FOR_EVER], False, id="the first is for another taint"),
    ],
)
def test_first_matching_toleration_decides_no_execute_eviction(tolerations, evicted):
    result = run(
        [*NODES, pod("a", "n1", tolerations=tolerations)],
        TaintNodes("n1", Taint(key="k", effect="NoExecute")),
    )

    assert [p.name for p in result.lost_pods] == (["a"] if evicted else [])
