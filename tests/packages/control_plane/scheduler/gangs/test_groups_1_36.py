"""Pod groups in 1.36: members are queued and evaluated individually, and Permit enforces minCount."""

from typing import ClassVar

import pytest

from tests.support.builders import ZONE, node, pod
from tests.support.gangs import group, members, play

TWO = [node("a"), node("b")]
FULL = [pod(f"{n}{i}", n, cpu="2", priority=0, start="2026-01-01T00:00:00Z") for n in "ab" for i in range(2)]
HIGH = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "high"},
    "value": 9,
}
NO_QUORUM = "pod group is unschedulable"


@pytest.mark.parametrize(
    ("objects", "pods", "lines"),
    [
        pytest.param(
            [*TWO, group("g", 3)],
            members("g", 3, cpu="2"),
            ["g: Scheduled; g-2 a, g-0 b, g-1 a"],
            id="the member that completes the gang comes first",
        ),
        pytest.param([*TWO, group("g", 3)], members("g", 2, cpu="2"), [], id="too few members wait"),
        pytest.param([*TWO], members("g", 2, cpu="2"), [], id="members without their group wait"),
        pytest.param(
            [*TWO, group("g", 3)],
            members("g", 6, cpu="2"),
            ["g: Scheduled; g-2 a, g-0 b, g-1 a, g-3 b, g-4 -, g-5 -"],
            id="more than enough is placed as far as it fits",
        ),
        pytest.param(
            [*TWO, group("g", 5)],
            members("g", 6, cpu="2"),
            [f"g: Unschedulable ({NO_QUORUM}); g-4 -, g-0 -, g-1 -, g-2 -, g-3 -, g-5 -"],
            id="less than enough is placed not at all",
        ),
        pytest.param(
            [*TWO, group("g")],
            members("g", 6, cpu="2"),
            ["g: Scheduled; g-0 a, g-1 b, g-2 a, g-3 b, g-4 -, g-5 -"],
            id="a basic group is no gang",
        ),
        pytest.param(
            [*TWO, group("g", 2)],
            [*members("g", 1, cpu="1"), pod("p", cpu="1"), *members("g", 2, cpu="1")[1:]],
            ["g: Scheduled; g-1 a, g-0 b", "p: a"],
            id="a member that waits for others keeps its place in the queue",
        ),
    ],
)
def test_gang_is_scheduled_only_if_min_count_pods_fit(objects, pods, lines):
    assert play(objects, pods) == lines


def test_min_count_is_not_enforced_without_the_gang_scheduling_gate():
    lines = play([*TWO, group("g", 5)], members("g", 6, cpu="3"), gates={"GangScheduling": False})
    assert lines == ["g: Scheduled; g-0 a, g-1 b, g-2 -, g-3 -, g-4 -, g-5 -"]


class TestPreemption:
    def test_gang_pods_preempt_individually_then_bind_together(self):
        waits = "pod group is unschedulable, pod group is waiting for preemption to complete"
        assert play([*TWO, *FULL, group("g", 2), HIGH], members("g", 2, cpu="4", priorityClassName="high")) == [
            f"g: WaitingForPreemption ({waits}) evicts a0 a1 b0 b1; g-1 - to a, g-0 - to b",
            "g: Scheduled; g-1 a, g-0 b",
        ]

    def test_group_preempts_as_a_whole_with_workload_aware_preemption(self):
        gang = group("g", 3, priorityClassName="high")
        pods = members("g", 3, cpu="2", priorityClassName="high")
        assert play([*TWO, *FULL, gang, HIGH], pods, gates={"WorkloadAwarePreemption": True}) == [
            "g: WaitingForPreemption (pod group is unschedulable) evicts a1 b0 b1; g-2 -, g-0 -, g-1 -",
            "g: Scheduled; g-2 b, g-0 a, g-1 b",
        ]

    def test_pod_group_disruption_mode_evicts_the_whole_victim_group(self):
        lower = group("low", disruptionMode="PodGroup")
        held = [p | {"spec": p["spec"] | {"schedulingGroup": {"podGroupName": "low"}}} for p in FULL]
        gang = group("g", 1, priorityClassName="high")
        pods = members("g", 1, cpu="2", priorityClassName="high")
        [first, _] = play([*TWO, *held, lower, gang, HIGH], pods, gates={"WorkloadAwarePreemption": True})
        assert first == "g: WaitingForPreemption (pod group is unschedulable) evicts a0 a1 b0 b1; g-0 -"

    def test_preemption_policy_never_applies_to_the_whole_group(self):
        gang = group("g", 1, priorityClassName="high")
        pods = members("g", 1, cpu="2", priorityClassName="high", preemptionPolicy="Never")
        never = HIGH | {"preemptionPolicy": "Never"}
        lines = play([*TWO, *FULL, gang, never], pods, gates={"WorkloadAwarePreemption": True})
        text = "pod group is unschedulable, not eligible due to preemptionPolicy=Never."
        assert lines == [f"g: Unschedulable ({text}); g-0 -"]


class TestTopology:
    ZONES: ClassVar = (node("a1", "a"), node("a2", "a", cpu="2"), node("b1", "b"), node("b2", "b"))
    ON: ClassVar = {"TopologyAwareWorkloadScheduling": True}

    def test_group_is_placed_in_a_single_topology_domain(self):
        lines = play([*self.ZONES, group("g", 4, key=ZONE)], members("g", 4, cpu="2"), gates=self.ON)
        assert lines == ["g: Scheduled; g-3 b1, g-0 b2, g-1 b1, g-2 b2"]

    def test_running_group_pod_pins_the_topology_domain(self):
        running = pod("g-r", "a1", cpu="1", schedulingGroup={"podGroupName": "g"})
        lines = play([*self.ZONES, group("g", 1, key=ZONE), running], members("g", 1), gates=self.ON)
        assert lines == ["g: Scheduled; g-0 a2"]

    def test_group_already_running_in_two_domains_is_an_error(self):
        running = [pod(f"g-{on}", on, cpu="1", schedulingGroup={"podGroupName": "g"}) for on in ("a1", "b1")]
        [line] = play([*self.ZONES, group("g", 1, key=ZONE), *running], members("g", 1), gates=self.ON)
        assert "more than 1 domain found for pod group: a, b" in line

    def test_first_placement_status_is_reported_if_no_domain_fits(self):
        lines = play([*self.ZONES, group("g", 5, key=ZONE)], members("g", 5, cpu="2"), gates=self.ON)
        text = "0/2 placements are available, first placement status: pod group is unschedulable"
        assert lines == [f"g: Unschedulable ({text}); g-4 -, g-0 -, g-1 -, g-2 -, g-3 -"]

    def test_group_is_unschedulable_if_no_node_has_the_topology_key(self):
        lines = play([*self.ZONES, group("g", 1, key="rack")], members("g", 1), gates=self.ON)
        assert lines == ["g: Unschedulable (no feasible placements found); g-0 -"]

    def test_topology_constraint_is_ignored_if_the_gate_is_off(self):
        lines = play([*self.ZONES, group("g", 5, key=ZONE)], members("g", 5, cpu="2"))
        assert lines[0].startswith("g: Scheduled")


def test_nomination_reserves_no_capacity_against_pods_of_same_group():
    nominated = [
        p | {"status": {"nominatedNodeName": "a"}} for p in members("g", 1, cpu="4", priorityClassName="high")
    ]
    other = members("g", 2, cpu="4", priorityClassName="high")[1:]
    objects = [node("a"), group("g", 1, priorityClassName="high"), HIGH]
    lines = play(objects, [*other, *nominated], gates={"WorkloadAwarePreemption": True})
    assert lines[0] == "g: Scheduled; g-1 a, g-0 -"


@pytest.mark.parametrize("names", [("default-scheduler", "other"), ("other", "default-scheduler")])
def test_group_pods_with_different_scheduler_names_are_an_error(names):
    pods = [p | {"spec": p["spec"] | {"schedulerName": n}} for p, n in zip(members("g", 2), names, strict=True)]
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"schedulerName": "default-scheduler"}, {"schedulerName": "other"}],
    }
    [line] = play([*TWO, group("g", 2)], pods, config=config)
    text = "all pods in a single pod group should have the same .spec.schedulerName set"
    assert f'{text}, got: "{names[0]}" and "{names[1]}"' in line


def test_affinity_of_pods_placed_in_the_same_group_cycle_is_ignored():
    """kube-scheduler 1.36 does not add their nodes to its list of nodes that have pods with affinity."""
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "web"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    running = [pod(f"w{n}", n, cpu="100m", labels={"app": "web"}) for n in "ab"]
    pods = members("g", 2, cpu="1", labels={"app": "web"}, affinity=affinity)
    assert play([*TWO, *running, group("g", 2)], pods) == ["g: Scheduled; g-1 a, g-0 b"]
