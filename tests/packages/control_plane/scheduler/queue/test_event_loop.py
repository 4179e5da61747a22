"""The scheduler loop over time: terminating victims, requeueing, failed bindings and removed nodes."""

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.versions import get_version
from kschedctl.control_plane.scheduler.queue.api_server import with_metadata
from kschedctl.control_plane.scheduler.queue.event_log import EventType
from kschedctl.control_plane.scheduler.queue.event_loop import RunOptions, SchedulerRun
from kschedctl.errors import EndlessError
from kschedctl.objects.pod import PodStatus
from tests.support.builders import ZONE, node, pod, session
from tests.support.timed_runs import ScriptedRun


def full_nodes(*names, grace=30, cpu="2"):
    """Build 2-CPU nodes, each filled by one low-priority pod."""
    nodes = [node(name, cpu="2") for name in names]
    pods = [pod(f"low-{name}", on=name, cpu=cpu, priority=0, terminationGracePeriodSeconds=grace) for name in names]
    return [*nodes, *pods]


def high(name, cpu="2", priority=100, **more):
    return pod(name, cpu=cpu, priority=priority, **more)


def test_a_preemptor_waits_until_its_victim_is_gone():
    script = ScriptedRun(full_nodes("a")).create(0, high("x")).play()
    assert script.event_lines == [
        "0 Queued x Active UnschedulablePodAdd",
        "0 FailedScheduling x NodeResourcesFit -> Unschedulable",
        "0 Preempted low-a a by x",
        "0 Nominated x a",
        "30 Gone low-a",
        "30 Queued x Active AssignedPodDelete",
        "30 Scheduled x a",
    ]


def test_preemptors_pick_different_nodes_while_victims_terminate():
    """Each node loses one victim, although the first node could fit all preemptors once its pods are gone."""
    nodes = [node(name, cpu="2") for name in "abc"]
    low = [
        pod(f"low-{name}{i}", on=name, cpu="1", priority=0, start=f"2025-01-0{i}T00:00:00Z")
        for name in "abc"
        for i in (1, 2)
    ]
    script = ScriptedRun(nodes, low).create(0, *(high(f"x{i}", cpu="1") for i in range(3))).play()
    assert [script.nodes[f"x{i}"] for i in range(3)] == ["a", "b", "c"]
    assert [line for line in script.event_lines if "Preempted" in line] == [
        "0 Preempted low-a2 a by x0",
        "0 Preempted low-b2 b by x1",
        "0 Preempted low-c2 c by x2",
    ]


def test_higher_priority_pod_takes_the_node_and_clears_the_nomination():
    script = ScriptedRun(full_nodes("a")).create(0, high("x")).create(10, high("y", priority=200)).play()
    assert script.nodes == {"y": "a", "x": ""}
    assert [line for line in script.event_lines if "Nominated" in line] == [
        "0 Nominated x a",
        "10 Nominated y a",
        "30 Nominated x -",
    ]


def test_terminating_victims_are_not_evicted_again():
    script = ScriptedRun(full_nodes("a")).create(0, high("x")).create(10, high("y", priority=200)).play()
    assert [line for line in script.event_lines if "Preempted" in line] == ["0 Preempted low-a a by x"]


def test_lower_priority_pod_cannot_take_capacity_freed_for_a_preemptor():
    script = ScriptedRun(full_nodes("a")).create(0, high("x")).create(10, pod("late", cpu="1", priority=5)).play()
    assert script.nodes == {"x": "a", "late": ""}


def test_exit_after_ends_a_victim_before_its_grace_period():
    script = ScriptedRun(full_nodes("a", grace=60), exit_after=2).create(0, high("x")).play()
    assert "2 Gone low-a" in script.event_lines


def test_victim_with_zero_grace_period_is_removed_immediately():
    script = ScriptedRun(full_nodes("a", grace=0)).create(0, high("x")).play()
    assert script.event_lines[-2:] == ["0 Queued x Backoff AssignedPodDelete", "0 Scheduled x a"]


def test_minimum_termination_time_delays_a_zero_grace_victim():
    """This keeps pods from using a zero-grace victim's capacity before the cycles of the same instant finish."""
    script = ScriptedRun(full_nodes("a", grace=0), min_termination_seconds=1).create(0, high("x")).play()
    assert script.event_lines[-3:] == [
        "1 Gone low-a",
        "1 Queued x Backoff AssignedPodDelete",
        "1 Scheduled x a",
    ]


@pytest.mark.parametrize(
    ("order", "first"),
    [
        pytest.param(None, "a-late", id="by name"),
        pytest.param(["b-early", "a-late"], "b-early", id="in the order of arrival that is given"),
    ],
)
def test_initial_pending_pods_are_queued_by_name_or_in_the_given_order(order, first):
    result = session(node("n", cpu="4"), pod("a-late", cpu="3"), pod("b-early", cpu="3"))
    waiting = order and [result.find("default", name) for name in order]
    run = SchedulerRun(result.cluster, result.scheduler, RunOptions(initial_queue=waiting))
    run.run()
    assert [made.name for made in run.api.pods.values() if made.node_name] == [first]


def test_binding_copies_node_topology_labels_to_the_pod():
    zone = {"topology.kubernetes.io/zone": "z1"}
    script = ScriptedRun(node("a", zone="z1")).create(0, pod("x", labels={"app": "x"})).play()
    bound = script.run.api.pods["default/x"]
    assert bound.labels == {"app": "x", **zone}
    assert script.run.cache.records["default/x"].pod.labels == bound.labels


def test_callbacks_receive_events_and_decisions():
    heard = []
    decided = []
    ScriptedRun(node("a"), on_event=heard.append, on_decision=decided.append).create(0, pod("x")).play()
    assert [event.event_type for event in heard] == [EventType.QUEUED, EventType.SCHEDULED]
    assert [decision.selected_node for decision in decided] == ["a"]


@pytest.mark.parametrize(
    ("grace", "gone"),
    [
        pytest.param(5, "6 Gone low-a", id="a shorter grace counts"),
        pytest.param(50, "30 Gone low-a", id="a longer one does not"),
    ],
)
def test_second_deletion_can_shorten_but_not_extend_the_grace_period(grace, gone):
    script = ScriptedRun(full_nodes("a")).delete(0, "Pod", "low-a").delete(1, "Pod", "low-a", grace).play()
    assert script.of("low-a") == [gone.replace(" low-a", "")]


class Again:
    """A controller that recreates a pod with the same name once the old one is gone."""

    def replacements(self, pod, *, gone):
        if gone and pod.name.startswith("low"):
            fresh = with_metadata(pod, deletion_timestamp=None, uid="")
            yield replace(fresh, status=PodStatus(), node_name="")


def test_replacement_of_a_victim_is_queued_but_loses_to_the_preemptor():
    script = ScriptedRun(full_nodes("a"), controllers=Again()).create(0, high("x")).play()
    assert script.nodes == {"x": "a", "low-a": ""}
    assert script.of("low-a")[-2:] == [
        "30 Queued Active UnschedulablePodAdd",
        "30 FailedScheduling NodeResourcesFit -> Unschedulable",
    ]


def test_recreated_pod_with_the_same_name_gets_a_new_uid():
    script = ScriptedRun(full_nodes("a"), controllers=Again()).create(0, high("x")).play()
    assert script.run.api.pods["default/low-a"].uid == "default/low-a#2"


def test_failed_binding_is_retried_after_backoff():
    script = ScriptedRun(node("a"), failing_bindings=["default/x"]).create(0, pod("x", cpu="1")).play(until=10)
    assert script.event_lines == [
        "0 Queued x Active UnschedulablePodAdd",
        "0 FailedScheduling x -> Backoff",
        "2 Queued x Active BackoffComplete",
        "2 Scheduled x a",
    ]


def test_failed_binding_frees_capacity_for_other_pods():
    script = ScriptedRun(node("a", cpu="1"), pod("e", on="a", cpu="1"), failing_bindings=["default/x"])
    script.create(0, high("x", cpu="1", priority=5), pod("y", cpu="1")).delete(9, "Pod", "e", 0).play(until=9)
    assert script.nodes == {"x": "", "y": "a"}


def test_nominated_node_name_survives_a_failed_binding():
    """The scheduler clears only a nomination that it has observed, and it has not yet observed its own write."""
    claim = {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaim",
        "metadata": {"name": "c"},
        "spec": {},
    }
    waiting = pod("x", resourceClaims=[{"name": "r", "resourceClaimName": "c"}])
    script = ScriptedRun(node("a"), claim, failing_bindings=["default/x"]).create(0, waiting).play(until=5)
    assert script.of("x") == [
        "0 Queued Active UnschedulablePodAdd",
        "0 FailedScheduling -> Backoff",
        "0 Nominated a",
        "2 Queued Active BackoffComplete",
        "2 Scheduled a",
    ]


def test_new_node_requeues_only_pods_that_could_fit():
    script = ScriptedRun(node("a", cpu="1")).create(0, pod("big", cpu="4"), pod("huge", cpu="40"))
    script.create(5, node("b", cpu="8")).play()
    assert script.of("big")[-2:] == ["5 Queued Active NodeAdd", "5 Scheduled b"]
    assert script.of("huge")[-1] == "0 FailedScheduling NodeResourcesFit -> Unschedulable"


def test_pod_backs_off_and_retries_while_the_cluster_has_no_nodes():
    script = ScriptedRun().create(0, pod("x")).create(9, node("a")).play(until=20)
    assert script.of("x")[1:4] == [
        "0 FailedScheduling -> Backoff",
        "2 Queued Active BackoffComplete",
        "2 FailedScheduling -> Backoff",
    ]
    assert script.nodes == {"x": "a"}


def test_pods_count_again_when_their_node_is_recreated():
    script = ScriptedRun(node("a", cpu="2"), pod("e", on="a", cpu="2"))
    script.delete(1, "Node", "a").create(3, node("a", cpu="2")).create(5, pod("x", cpu="1")).play()
    assert script.nodes == {"e": "a", "x": ""}


def test_pod_bound_to_a_missing_node_counts_once_the_node_appears():
    script = ScriptedRun(node("a"), pod("e", on="gone", cpu="4"))
    script.change(1, "Pod", "e", {"metadata.labels": {"x": "y"}}).create(2, node("gone", cpu="4"))
    script.create(3, pod("x", cpu="4", nodeSelector={"kubernetes.io/hostname": "gone"})).delete(4, "Pod", "e", 0)
    assert script.play().of("x")[-2:] == ["4 Queued Backoff AssignedPodDelete", "4 Scheduled gone"]


def test_succeeded_pod_frees_its_capacity():
    script = ScriptedRun(full_nodes("a")).create(0, pod("x", cpu="2"))
    script.change(5, "Pod", "low-a", {"status.phase": "Succeeded"}).play()
    assert script.of("x")[-1] == "5 Scheduled a"


def test_pod_is_scheduled_once_its_scheduling_gates_are_removed():
    gates = [{"name": "example.com/a"}]
    script = ScriptedRun(node("a")).create(0, pod("x", schedulingGates=gates))
    script.change(4, "Pod", "x", {"spec.schedulingGates": []}).play()
    assert script.event_lines == [
        "0 Gated x SchedulingGates",
        "4 Queued x Active UnschedulablePodUpdatePodSchedulingGatesEliminated",
        "4 Scheduled x a",
    ]


def test_gate_added_after_a_failure_applies_on_the_next_requeue():
    script = ScriptedRun(full_nodes("a")).create(0, pod("x", cpu="2"))
    script.change(4, "Pod", "x", {"spec.schedulingGates": [{"name": "example.com/a"}]})
    assert script.delete(9, "Pod", "low-a", 0).play().of("x")[-1] == "9 Gated SchedulingGates"


def test_deleting_a_nominated_pod_requeues_lower_priority_pods():
    script = ScriptedRun(full_nodes("a")).create(0, high("x")).create(1, pod("y", cpu="1", priority=5))
    script.delete(40, "Pod", "x").delete(20, "Pod", "x").play()
    assert "20 Queued y Active AssignedPodDelete" in script.event_lines


def test_unschedulable_pod_is_retried_after_five_minutes():
    script = ScriptedRun(full_nodes("a")).create(0, pod("x", cpu="2")).play(until=400)
    assert script.of("x")[-2:] == [
        "330 Queued Active UnschedulableTimeout",
        "330 FailedScheduling NodeResourcesFit -> Unschedulable",
    ]


@pytest.mark.parametrize(
    ("version", "names"),
    [
        pytest.param("1.36", ["UnschedulablePodAdd", "NodeUpdateNodeTaint"], id="1.36: taints wake whom nodes wake"),
        pytest.param("1.37", ["UnscheduledPodAdd"], id="1.37: they do not"),
    ],
)
def test_taint_update_requeues_a_pod_short_of_cpu_in_1_36_but_not_1_37(version, names):
    script = ScriptedRun(full_nodes("a"), version=get_version(version)).create(0, pod("x", cpu="2"))
    script.change(3, "Node", "a", {"spec.taints": [{"key": "k", "effect": "PreferNoSchedule"}]}).play()
    assert [line.split()[-1] for line in script.of("x") if "Queued" in line] == names


@pytest.mark.parametrize(
    ("version", "woken_again"),
    [
        pytest.param("1.34", True, id="1.34: as if the room that was kept were free"),
        pytest.param("1.35", False, id="1.35: not"),
    ],
)
def test_binding_a_preemptor_requeues_other_pods_only_in_1_34(version, woken_again):
    patient = high("patient", cpu="2", preemptionPolicy="Never")
    script = ScriptedRun(full_nodes("a"), version=get_version(version)).create(0, patient, high("x", cpu="1")).play()
    assert ("30 Queued Backoff AssignedPodDelete" in script.of("patient")) is woken_again
    assert script.run.api.pods["default/x"].nominated_node_name == ("a" if woken_again else "")


def test_non_converging_run_fails_and_names_the_retried_pods(monkeypatch):
    monkeypatch.setattr("kschedctl.control_plane.scheduler.queue.event_loop.MAX_CYCLES", 2)
    monkeypatch.setattr("kschedctl.control_plane.scheduler.queue.event_loop.MAX_CYCLES_PER_POD", 0)
    script = ScriptedRun(node("a")).create(0, *(pod(name) for name in "xyz"))
    with pytest.raises(EndlessError, match=r"does not converge after 0 s; .* default/x \(1 times\)"):
        script.play()


class Stubborn:
    """A controller whose template sets nodeName, so its replacement pods are bound immediately."""

    def __init__(self):
        self.made = 0

    def replacements(self, pod, *, gone):
        if not gone and pod.metadata.controller is not None:
            self.made += 1
            yield with_metadata(pod, deletion_timestamp=None, uid="", name=f"red-{self.made}")


def test_endless_preemption_loop_fails_and_names_the_workload(monkeypatch):
    monkeypatch.setattr("kschedctl.control_plane.scheduler.queue.event_loop.MAX_EVICTIONS", 10)
    monkeypatch.setattr("kschedctl.control_plane.scheduler.queue.event_loop.MAX_EVICTIONS_PER_POD", 0)
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "red"}
    red = pod("red", on="a", cpu="2", priority=0, owner=owner)
    script = ScriptedRun(node("a", cpu="2"), red, controllers=Stubborn())
    script.create(0, pod("blue", cpu="2", priority=5))
    with pytest.raises(
        EndlessError,
        match=r"preemption does not converge after 300 s; .* pods of default/ReplicaSet/red \(11 times\)",
    ):
        script.play()


def test_zone_change_reorders_nodes_only_before_the_first_cycle():
    """A later change has no effect until a node is added or removed, because the snapshot fixes the order."""
    for at, order in ((0, ["b", "c", "a"]), (2, ["a", "b", "c"])):
        script = ScriptedRun(node("a", zone="z1"), node("b", zone="z2"), node("c", zone="z2"))
        script.create(1, pod("x")).change(at, "Node", "a", {"metadata.labels": {ZONE: "z2"}}).play()
        names = script.run.cache.cluster.nodes.names
        assert [names[row] for row in script.run.cache.cluster.present.order] == order
