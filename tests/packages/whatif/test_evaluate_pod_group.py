"""A pod is evaluated in its group's scheduling cycle, together with pending members and members in the input."""

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.versions import get_version
from kschedctl.objects.pod import Pod
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from tests.support.builders import made, node, pod, session
from tests.support.gangs import GATES, group, members

V1_37 = get_version("1.37")
TWO = [node("a"), node("b")]


def answers(objects, asked, *, gates=None):
    """Return the outcome, node and group of each pod in `asked`."""
    where = session(*objects, version=V1_37, gates=GATES["1.37"] if gates is None else gates)
    pods = [made(data) for data in asked]
    before = where.cluster.pods.node.tolist()
    result = []
    for item in pods:
        with evaluate_pod(where, item, pods) as decision:
            assert isinstance(decision, Decision)
            result.append((str(decision.outcome), decision.selected_node, decision.group))
    on_nodes = [row for row in where.cluster.pods.node.tolist() if row >= 0]
    assert on_nodes == [row for row in before if row >= 0]
    return result


def gang(name, count):
    return group(name, count, version="1.37")


def test_all_group_pods_get_nodes_from_the_same_cycle():
    result = answers([*TWO, gang("g", 3)], members("g", 3, cpu="2"))
    assert [answer[:2] for answer in result] == [("Scheduled", "a"), ("Scheduled", "b"), ("Scheduled", "a")]
    reported = result[0][2]
    assert [answer[2] for answer in result] == [reported] * 3
    assert (reported.name, reported.minimum, reported.member_count, reported.running_count) == (
        "default/g",
        3,
        3,
        0,
    )
    assert [(member.pod, member.node, member.bound) for member in reported.members] == [
        ("default/g-0", "a", True),
        ("default/g-1", "b", True),
        ("default/g-2", "a", True),
    ]


def test_pod_that_fits_is_unschedulable_if_its_gang_does_not():
    result = answers([*TWO, gang("g", 5)], members("g", 5, cpu="2"))
    assert {outcome for outcome, _, _ in result} == {"Unschedulable"}
    assert result[0][2].message.startswith("minCount (5) cannot be satisfied: 4 scheduled, 0 remaining")
    assert [member.node is not None for member in result[0][2].members] == [True] * 4 + [False]


def test_pending_cluster_pods_count_toward_min_count():
    waiting = members("g", 2, cpu="2")
    [(outcome, _, reported)] = answers([*TWO, gang("g", 3), *waiting], members("g", 3, cpu="2")[2:])
    assert outcome == "Scheduled"
    assert len(reported.members) == 3


def test_pod_with_the_name_of_a_pending_group_pod_counts_once():
    waiting = members("g", 2, cpu="2")
    [(outcome, _, reported)] = answers([*TWO, gang("g", 3), *waiting], members("g", 1, cpu="1"))
    assert outcome == "Gated"
    assert reported.member_count == 2


@pytest.mark.parametrize(
    ("objects", "text"),
    [
        pytest.param([gang("g", 3)], "waiting for minCount pods from a gang", id="too few"),
        pytest.param([], 'waiting for pods\'s pod group "g" to appear', id="no group"),
    ],
)
def test_gated_group_reports_too_few_pods_or_a_missing_pod_group(objects, text):
    [(outcome, _, reported)] = answers([*TWO, *objects], members("g", 1))
    assert outcome == "Gated"
    assert (reported.outcome, reported.name, reported.exists) == ("Gated", "default/g", bool(objects))
    assert text in reported.message


def test_one_gated_pod_gates_the_rest_of_its_group():
    gated = members("g", 1, schedulingGates=[{"name": "wait"}])
    result = answers([*TWO, gang("g", 1)], [*gated, *members("g", 2)[1:]])
    assert [outcome for outcome, _, _ in result] == ["Gated", "Gated"]
    assert result[1][2].message == "another pod of its group is kept out of the queue"


def test_terminating_group_pod_is_not_evaluated():
    leaving = members("g", 1)
    leaving[0]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    result = answers([*TWO, gang("g", 2)], [*leaving, *members("g", 2)[1:]])
    assert [outcome for outcome, _, _ in result] == ["Terminating", "Error"]


def test_gang_pod_is_gated_without_its_peers_in_1_35():
    workload = {
        "apiVersion": "scheduling.k8s.io/v1alpha1",
        "kind": "Workload",
        "metadata": {"name": "w", "namespace": "default"},
        "spec": {"podGroups": [{"name": "g", "policy": {"gang": {"minCount": 2}}}]},
    }
    where = session(*TWO, workload, version=get_version("1.35"), gates=GATES["1.36"])
    pods = [made(pod(name, workloadRef={"name": "w", "podGroup": "g"})) for name in ("p", "q")]
    for asked, outcome in ((pods, "Scheduled"), (pods[:1], "Gated")):
        with evaluate_pod(where, pods[0], asked) as decision:
            assert isinstance(decision, Decision)
            assert str(decision.outcome) == outcome


def test_repeated_evaluation_does_not_count_a_pod_twice():
    where = session(*TWO, gang("g", 2), version=V1_37, gates=GATES["1.37"])
    [only_member] = [made(data) for data in members("g", 1)]
    assert isinstance(only_member, Pod)
    for _ in range(3):
        with evaluate_pod(where, only_member, ()) as decision:
            assert isinstance(decision, Decision)
            assert str(decision.outcome) == "Gated"


def test_pods_are_evaluated_individually_if_the_gate_is_off():
    [(outcome, _, reported)] = answers([*TWO, gang("g", 5)], members("g", 1), gates={})
    assert (outcome, reported) == ("Scheduled", None)


def test_pod_without_a_group_is_evaluated_individually():
    assert answers([*TWO], [pod("p")]) == [("Scheduled", "a", None)]
