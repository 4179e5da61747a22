"""The scheduling queue in isolation: pools, ordering and requeueing."""

import pytest

from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Resource
from kschedctl.control_plane.scheduler.queue.backoff import Backoff
from kschedctl.control_plane.scheduler.queue.clock import Clock
from kschedctl.control_plane.scheduler.queue.queued_pod import Subqueue
from kschedctl.control_plane.scheduler.queue.scheduling_queue import SchedulingQueue
from tests.support.builders import enter, node, pod, session

FIT = frozenset({"Fit"})
NONE = frozenset()
POD_DELETED = ClusterEvent(Resource.ASSIGNED_POD, Action.DELETE, name="room")
NODE = ClusterEvent(Resource.NODE, Action.ADD, name="node")
OWN = ClusterEvent(Resource.TARGET_POD, Action.UPDATE_POD_LABEL, name="own")


PLUGIN_BY_RESOURCE = {Resource.ASSIGNED_POD: "Fit", Resource.NODE: "Taint", Resource.TARGET_POD: "Gate"}


class Rules:
    """`Fit` reacts to freed capacity, `Taint` to node events, and `Gate` to pod updates."""

    def is_pod_worth_requeuing(self, pod, event):
        return (
            not pod.unschedulable_plugins
            or event.resource is Resource.ANYTHING
            or PLUGIN_BY_RESOURCE[event.resource] in pod.unschedulable_plugins
        )

    def registered_plugins(self, event):
        return [PLUGIN_BY_RESOURCE[event.resource]] if event.resource in PLUGIN_BY_RESOURCE else []

    def equivalence_key(self, pod):
        return pod.record.pod_class.index, pod.unschedulable_plugins

    def hint_cache_for(self, event):
        return None


class Bench:
    """A queue with its clock and the events that it reported."""

    def __init__(self, *, pops_when_idle=True):
        self.clock = Clock()
        self.events = []
        self.gates = {}
        self._cluster = session(node("n"))
        backoff = Backoff(pop_from_backoff_q=pops_when_idle)
        self.queue = SchedulingQueue(self.clock, backoff, self._gate, Rules(), lambda pod: (-pod.priority,), self)

    def _gate(self, record, known):
        return self.gates.get(record.name, "")

    def on_queued(self, pod, subqueue, event_name):
        self.events.append(f"{pod.record.name} {subqueue} {event_name}")

    def on_gated(self, pod):
        self.events.append(f"{pod.record.name} gated {pod.gating_plugin}")

    def add(self, *names, **priorities):
        for name in (*names, *priorities):
            self.clock.tick()
            record = enter(self._cluster, pod(name, priority=priorities.get(name)))
            self.queue.add(record, "new")

    def at(self, seconds):
        self.clock.advance_to(seconds)
        return self

    def pop(self):
        self.clock.tick()
        result = self.queue.pop()
        return None if result is None else result.record.name

    def fail(self, name, rejectors=FIT):
        """Pop the next pod, assert that it is `name`, and mark it as failed."""
        self.clock.tick()
        result = self.queue.pop()
        assert result is not None
        assert result.record.name == name
        return self.queue.add_unschedulable_if_not_present(result, result.record, rejectors, "failed")

    def pools(self):
        result = {name: self.queue.subqueue_for(f"default/{name}") for name in "abc"}
        return {name: pool.value for name, pool in result.items() if pool is not None}


def test_pods_are_popped_by_priority_then_arrival_order():
    bench = Bench()
    bench.add("a", "b", c=5)
    assert [bench.pop() for _ in range(4)] == ["c", "a", "b", None]


def test_requeued_pod_goes_behind_pods_queued_before_its_failure():
    bench = Bench()
    bench.add("a", "b")
    bench.fail("a")
    bench.at(3).queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    assert [bench.pop(), bench.pop()] == ["b", "a"]


@pytest.mark.parametrize(
    ("rejectors", "pool"),
    [
        pytest.param(FIT, Subqueue.UNSCHEDULABLE, id="rejected: until something helps"),
        pytest.param(NONE, Subqueue.BACKOFF, id="an error: after a while"),
    ],
)
def test_rejected_pod_is_unschedulable_and_errored_pod_backs_off(rejectors, pool):
    bench = Bench()
    bench.add("a")
    assert bench.fail("a", rejectors) is pool


def test_pod_in_backoff_is_popped_when_the_active_queue_is_empty():
    bench = Bench()
    bench.add("a")
    bench.fail("a")
    bench.queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    bench.add("b")
    assert bench.events[1] == "a Backoff room"
    assert [bench.pop(), bench.pop()] == ["b", "a"]


def test_pod_waits_out_its_backoff_if_pop_from_backoff_is_disabled():
    bench = Bench(pops_when_idle=False)
    bench.add("a")
    bench.fail("a")
    bench.queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    assert not bench.queue.has_ready_pod
    bench.at(2).queue.flush_backoff_q_completed()
    assert bench.pop() == "a"


def test_errored_pod_waits_out_its_backoff_even_when_idle():
    bench = Bench()
    bench.add("a")
    bench.fail("a", NONE)
    assert not bench.queue.has_ready_pod
    bench.at(1).queue.flush_backoff_q_completed()
    assert not bench.queue.has_ready_pod
    bench.at(2).queue.flush_backoff_q_completed()
    assert bench.events[-1] == "a Active BackoffComplete"


def test_error_backoff_doubles_and_is_reset_by_a_rejection():
    bench = Bench()
    bench.add("a")
    bench.fail("a", NONE)
    bench.at(2).queue.flush_backoff_q_completed()
    bench.fail("a", NONE)
    for second in (3, 4):
        bench.at(second).queue.flush_backoff_q_completed()
        assert not bench.queue.has_ready_pod
    bench.at(5).queue.flush_backoff_q_completed()
    bench.fail("a")
    bench.at(20).queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    bench.fail("a", NONE)
    bench.at(22).queue.flush_backoff_q_completed()
    assert bench.queue.has_ready_pod


def test_backoff_grows_with_all_past_rejections_of_the_pod():
    bench = Bench()
    bench.add("a")
    bench.fail("a")
    for second in (10, 20, 30):
        bench.at(second).queue.move_all_to_active_or_backoff_queue(POD_DELETED)
        bench.fail("a")
    bench.at(38).queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    assert bench.pools() == {"a": "Backoff"}


def test_backoff_queue_orders_by_expiry_second_then_priority():
    bench = Bench()
    bench.add("a", "b", c=5)
    bench.fail("c")
    bench.fail("a")
    bench.at(0.9)
    bench.fail("b")
    bench.queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    assert [bench.pop(), bench.pop(), bench.pop()] == ["c", "a", "b"]


@pytest.mark.parametrize(
    ("event", "woken"),
    [
        pytest.param(POD_DELETED, ["a"], id="what the plugin hears of"),
        pytest.param(NODE, [], id="what it does not"),
    ],
)
def test_event_requeues_a_pod_only_if_its_rejecting_plugin_subscribes(event, woken):
    bench = Bench()
    bench.add("a")
    bench.fail("a")
    bench.at(5).queue.move_all_to_active_or_backoff_queue(event)
    assert [name for name, pool in bench.pools().items() if pool == "Active"] == woken


def test_event_can_requeue_a_filtered_subset_of_pods():
    bench = Bench()
    bench.add("a", b=9)
    bench.fail("b")
    bench.fail("a")
    bench.at(5).queue.move_all_to_active_or_backoff_queue(POD_DELETED, lambda record: record.priority < 9)
    assert bench.pools() == {"a": "Active", "b": "Unschedulable"}


def test_event_during_a_scheduling_cycle_requeues_the_failed_pod():
    bench = Bench()
    bench.add("a", "b")
    bench.clock.tick()
    popped = bench.queue.pop()
    bench.queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    assert bench.queue.add_unschedulable_if_not_present(popped, popped.record, FIT, "failed") is Subqueue.BACKOFF
    assert bench.fail("b") is Subqueue.UNSCHEDULABLE


def test_event_before_a_pod_is_popped_does_not_requeue_it():
    bench = Bench()
    bench.add("a", "b")
    first = bench.queue.pop()
    bench.queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    second = bench.queue.pop()
    assert bench.queue.add_unschedulable_if_not_present(second, second.record, FIT, "failed") is Subqueue.UNSCHEDULABLE
    assert bench.queue.add_unschedulable_if_not_present(first, first.record, FIT, "failed") is Subqueue.BACKOFF


def test_pod_updated_during_its_cycle_is_requeued_on_failure():
    bench = Bench()
    bench.add("a")
    popped = bench.queue.pop()
    bench.queue.update(popped.record, [OWN], "changed")
    assert (
        bench.queue.add_unschedulable_if_not_present(popped, popped.record, frozenset({"Gate"}), "failed")
        is Subqueue.BACKOFF
    )


def test_gated_pod_does_not_enter_the_active_queue():
    bench = Bench()
    bench.gates["a"] = "Gate"
    bench.add("a")
    assert (bench.events, bench.pools(), bench.queue.has_ready_pod) == (
        ["a gated Gate"],
        {"a": "Unschedulable"},
        False,
    )


def test_gated_pod_is_requeued_only_by_events_of_its_gating_plugin():
    bench = Bench()
    bench.add("a")
    bench.fail("a")
    bench.gates["a"] = "Gate"
    bench.at(5).queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    assert bench.events[-1] == "a gated Gate"
    bench.gates.clear()
    bench.queue.move_all_to_active_or_backoff_queue(POD_DELETED)
    assert bench.pools() == {"a": "Unschedulable"}
    bench.queue.update(bench.queue.find("default/a").record, [OWN], "changed")
    assert bench.events[-1] == "a Active own"


def test_unschedulable_pods_are_retried_after_five_minutes_unless_gated():
    bench = Bench()
    bench.gates["b"] = "Gate"
    bench.add("a", "b")
    bench.fail("a")
    bench.at(300).queue.flush_unschedulable_pods_leftover()
    assert bench.pools() == {"a": "Unschedulable", "b": "Unschedulable"}
    bench.at(330).queue.flush_unschedulable_pods_leftover()
    assert bench.pools() == {"a": "Active", "b": "Unschedulable"}
    assert bench.events[-1] == "a Active UnschedulableTimeout"


def test_pod_update_requeues_an_unschedulable_but_not_an_active_pod():
    bench = Bench()
    bench.add("a", "b")
    bench.fail("a", frozenset({"Gate"}))
    changed = bench.queue.find("default/b").record
    bench.queue.update(changed, [OWN], "changed")
    assert bench.events[2:] == []
    bench.queue.update(bench.queue.find("default/a").record, [NODE, OWN], "changed")
    assert bench.events[2:] == ["a Backoff own"]


def test_update_of_an_unknown_pod_adds_it_to_the_queue():
    bench = Bench()
    bench.add("a")
    record = bench.queue.find("default/a").record
    bench.queue.delete("default/a")
    assert bench.pools() == {}
    bench.queue.update(record, [OWN], "changed")
    assert bench.events[-1] == "a Active changed"


def test_deleted_pods_are_not_popped():
    bench = Bench()
    bench.add("a", "b")
    bench.fail("a", NONE)
    bench.queue.delete("default/a")
    bench.queue.delete("default/b")
    bench.at(9).queue.flush_backoff_q_completed()
    assert (bench.pop(), bench.queue.backoff_count, bench.queue.unschedulable_count) == (None, 0, 0)


def test_activating_a_pod_skips_its_backoff():
    bench = Bench()
    bench.add("a")
    bench.fail("a")
    bench.queue.activate("default/a")
    assert (bench.events[-1], bench.pop()) == ("a Active ForceActivate", "a")


def test_queue_counts_backoff_and_unschedulable_pods():
    bench = Bench()
    bench.add("a", "b", "c")
    bench.fail("a", NONE)
    bench.fail("b")
    assert (bench.queue.backoff_count, bench.queue.unschedulable_count, bench.queue.has_ready_pod) == (
        1,
        1,
        True,
    )
