"""Pod groups in 1.37: one queue entry, early termination, and preemption for the whole group."""

from functools import partial

import pytest

from kschedctl.control_plane.scheduler.framework.versions import get_version
from tests.support.builders import ZONE, node, pod
from tests.support.gangs import composite, group, members
from tests.support.gangs import play as play_in

V1_37 = get_version("1.37")
TWO = [node("a"), node("b")]
FULL = [pod(f"{n}{i}", n, cpu="2", priority=0, start="2026-01-01T00:00:00Z") for n in "ab" for i in range(2)]
HIGH = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "high"},
    "value": 9,
}
TREES = {"TopologyAwareWorkloadScheduling": True, "CompositePodGroup": True}
CLAIMS = "deallocation and deletion of ResourceClaims completed"
NO_VICTIMS = "pod group preemption: No preemption victims found for incoming preemptor"

play = partial(play_in, version=V1_37)
gang = partial(group, version="1.37")


class TestWorkedExamples:
    """Worked examples of gang scheduling."""

    def test_pods_beyond_min_count_are_retried_in_a_second_cycle(self):
        assert play([*TWO, gang("g", 3)], members("g", 6, cpu="2")) == [
            "g: Scheduled; g-0 a, g-1 b, g-2 a, g-3 b, g-4 -, g-5 -",
            f"g: Unschedulable (pod group is unschedulable, {NO_VICTIMS}); g-4 -, g-5 -",
        ]

    def test_gang_fails_as_soon_as_min_count_is_unreachable(self):
        text = f"minCount (5) cannot be satisfied: 4 scheduled, 0 remaining, {NO_VICTIMS}"
        assert play([*TWO, gang("g", 5)], members("g", 6, cpu="2")) == [
            f"g: Unschedulable ({text}); g-0 -, g-1 -, g-2 -, g-3 -, g-4 -, g-5 -"
        ]

    def test_group_preempts_for_all_its_pods_at_once(self):
        objects = [*TWO, *FULL, gang("g", 3, priorityClassName="high"), HIGH]
        text = "minCount (3) cannot be satisfied: 0 scheduled, 2 remaining"
        assert play(objects, members("g", 3, cpu="2", priorityClassName="high")) == [
            f"g: WaitingForPreemption ({text}, pod group preemption: found a placement for podgroup, "
            "preempting 3 victims) evicts a0 a1 b1; g-0 - to a, g-1 - to b, g-2 - to a",
            "g: Scheduled; g-0 a, g-1 b, g-2 a",
        ]


def test_high_priority_group_is_scheduled_before_an_earlier_pod():
    objects = [*TWO, HIGH, gang("late", 2, priorityClassName="high")]
    pods = [pod("p", cpu="1"), *members("late", 2, cpu="4", priorityClassName="high")]
    assert play(objects, pods)[0] == "late: Scheduled; late-0 a, late-1 b"


def test_one_gated_pod_blocks_the_whole_group():
    gated = members("g", 1, schedulingGates=[{"name": "wait"}])
    assert play([*TWO, gang("g", 1)], [*gated, *members("g", 3)[1:]]) == []


@pytest.mark.parametrize(
    ("spec", "text"),
    [
        pytest.param(
            {"priorityClassName": "high"},
            "should have the same priority as the pod group's priority, got 9 and 0",
            id="priority",
        ),
        pytest.param(
            {"priorityClassName": "never"},
            "should have the same preemption policy, got Never and PreemptLowerPriority",
            id="policy",
        ),
    ],
)
def test_group_pods_with_mismatched_priority_or_policy_are_an_error(spec, text):
    never = HIGH | {"metadata": {"name": "never"}, "value": 0, "preemptionPolicy": "Never"}
    pods = [*members("g", 1), *members("g", 2, **spec)[1:]]
    [line] = play([*TWO, HIGH, never, gang("g", 2)], pods)
    assert text in line


class TestComposite:
    def test_child_groups_are_scheduled_together(self):
        objects = [*TWO, composite("root", 2), gang("l", 2, parent="root"), gang("m", 1, parent="root")]
        pods = [*members("l", 2, cpu="2"), *members("m", 1, cpu="2")]
        assert play(objects, pods, gates=TREES) == ["root: Scheduled; l-0 a, l-1 b, m-0 a"]

    def test_nothing_is_scheduled_if_too_few_child_groups_fit(self):
        objects = [*TWO, composite("root", 2), gang("l", 2, parent="root"), gang("m", 1, parent="root")]
        [line] = play(objects, [*members("l", 2, cpu="2"), *members("m", 1, cpu="9")], gates=TREES)
        assert line.startswith("root: Unschedulable (pod group is unschedulable, 0/1 placements are available")
        assert line.endswith("; l-0 -, l-1 -, m-0 -")

    def test_child_group_beyond_min_group_count_may_stay_pending(self):
        objects = [*TWO, composite("root", 1), gang("l", 2, parent="root"), gang("m", 1, parent="root")]
        [first, *_] = play(objects, [*members("l", 2, cpu="2"), *members("m", 1, cpu="9")], gates=TREES)
        assert first == "root: Scheduled; l-0 a, l-1 b, m-0 -"

    def test_all_child_groups_share_one_topology_domain(self):
        zones = [node("a", "za"), node("b", "zb"), node("c", "zb")]
        objects = [*zones, composite("root", 2, key=ZONE)]
        objects += [gang("l", 2, parent="root"), gang("m", 2, parent="root")]
        pods = [*members("l", 2, cpu="2"), *members("m", 2, cpu="2")]
        assert play(objects, pods, gates=TREES) == ["root: Scheduled; l-0 b, l-1 c, m-0 b, m-1 c"]

    @pytest.mark.parametrize(
        "objects",
        [
            pytest.param([gang("l", 1, parent="root")], id="the composite group is missing"),
            pytest.param([composite("root", 2), gang("l", 1, parent="root")], id="a child is missing"),
            pytest.param([composite("root", 1), gang("l", 2, parent="root")], id="a member is missing"),
        ],
    )
    def test_composite_group_waits_for_missing_groups_or_pods(self, objects):
        assert play([*TWO, *objects], members("l", 1), gates=TREES) == []

    def test_child_groups_are_independent_if_the_gate_is_off(self):
        objects = [*TWO, composite("root", 2), gang("l", 1, parent="root")]
        assert play(objects, members("l", 1)) == ["l: Scheduled; l-0 a"]


def test_group_that_fails_before_any_pod_is_evaluated_is_an_error():
    """DynamicResources looks for the PreFilter state of a member and finds none."""
    waiting = members("g", 2)[1:]
    leaving = members("g", 1)
    leaving[0]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    [line] = play([*TWO, gang("g", 2)], [*leaving, *waiting])
    assert line == 'g: Error (error in "DynamicResources" PodGroupPostFilter plugins: not found); g-1 -'
