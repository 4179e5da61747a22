"""The unschedulable pool evaluates an event once for equivalent pods, with the same result as once per pod."""

import pytest

from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Resource
from kschedctl.control_plane.scheduler.queue.backoff import Backoff
from kschedctl.control_plane.scheduler.queue.clock import Clock
from kschedctl.control_plane.scheduler.queue.queued_pod import Subqueue
from kschedctl.control_plane.scheduler.queue.scheduling_queue import SchedulingQueue
from kschedctl.control_plane.scheduler.queue.unschedulable_pods import HintCache
from tests.support.builders import enter, node, pod, session

GONE = Action.DELETE


class Rules:
    """Every plugin receives every event. An event helps the pods in `helped`, and each lookup is recorded by name."""

    def __init__(self):
        self.helped = set()
        self.asked = []
        self.known = None

    def is_pod_worth_requeuing(self, pod, event):
        self.asked.append(pod.record.name)
        return pod.record.name in self.helped

    def registered_plugins(self, event):
        return ["Fit", "Taint"]

    def equivalence_key(self, pod):
        return pod.record.pod_class.index, pod.unschedulable_plugins

    def hint_cache_for(self, event):
        return self.known


class Bench:
    """A queue in which `waiting` pods of two classes have failed."""

    def __init__(self):
        self.rules = Rules()
        self.requeued = []
        self.cluster = session(node("n"))
        self.clock = Clock()
        self.queue = SchedulingQueue(self.clock, Backoff(), lambda pod, known: "", self.rules, lambda pod: (0,), self)
        self.records = {}

    def on_queued(self, pod, subqueue, event_name):
        self.requeued.append(pod.record.name)

    def on_gated(self, pod):
        raise AssertionError

    def fail(self, name, rejector="Fit", **spec):
        self.records[name] = enter(self.cluster, pod(name, **spec))
        self.queue.add(self.records[name], "new")
        popped = self.queue.pop()
        self.queue.add_unschedulable_if_not_present(popped, popped.record, frozenset({rejector}), "failed")
        self.requeued.clear()

    def move(self, *, about=None, among=None):
        self.rules.asked.clear()
        self.requeued.clear()
        self.clock.advance_to(self.clock.seconds + 100)
        subject = self.records.get(about)
        self.queue.move_all_to_active_or_backoff_queue(ClusterEvent(Resource.ASSIGNED_POD, GONE, old=subject), among)
        return self.requeued


def bench():
    made = Bench()
    for name in ("c", "a", "b"):
        made.fail(name)
    made.fail("z", cpu="2")
    made.fail("t", "Taint")
    return made


def test_hint_is_evaluated_once_per_class_of_equivalent_pods():
    made = bench()
    assert made.move() == []
    assert sorted(made.rules.asked) == ["c", "t", "z"]


def test_equivalent_pods_are_requeued_together_in_name_order():
    made = bench()
    made.rules.helped = {"c", "z"}
    assert made.move() == ["a", "b", "c", "z"]


@pytest.mark.parametrize(
    ("helped", "moved"),
    [
        pytest.param({"c"}, ["c"], id="it alone"),
        pytest.param({"a", "b"}, ["a", "b"], id="the others alone"),
        pytest.param({"a", "b", "c"}, ["a", "b", "c"], id="all"),
    ],
)
def test_pod_that_an_event_refers_to_gets_its_own_hint_evaluation(helped, moved):
    made = bench()
    made.rules.helped = helped
    assert made.move(about="c") == moved


def test_filtered_event_requeues_only_selected_pods_of_a_class():
    made = bench()
    made.rules.helped = {"c"}
    assert made.move(among=lambda record: record.name != "b") == ["a", "c"]
    assert made.queue.subqueue_for("default/b") is Subqueue.UNSCHEDULABLE


def test_updated_pod_moves_to_another_equivalence_class():
    made = bench()
    changed = enter(made.cluster, pod("b", labels={"app": "other"}))
    made.queue.update(changed, [], "update")
    made.rules.helped = {"b"}
    assert made.move() == ["b"]


def test_pool_is_empty_after_all_pods_are_requeued():
    made = bench()
    made.rules.helped = {"a", "b", "c", "z", "t"}
    made.move()
    assert made.queue.unschedulable_count == 0
    assert made.move() == []
    assert made.rules.asked == []


def test_repeated_event_evaluates_hints_only_for_new_pod_classes():
    made = bench()
    made.rules.known = HintCache()
    made.rules.helped = {"late"}
    made.move()
    made.fail("late", cpu="3")
    assert (made.move(), made.rules.asked) == (["late"], ["late"])


def test_cached_hint_requeues_a_pod_class_without_reevaluation():
    made = bench()
    made.rules.known = HintCache()
    made.rules.helped = {"z"}
    made.move(among=lambda record: False)
    assert (made.move(), made.rules.asked) == (["z"], [])


def test_hint_is_reevaluated_for_a_class_that_emptied_and_refilled():
    made = bench()
    made.rules.known = HintCache()
    made.rules.helped = {"z"}
    made.move()
    made.fail("z", cpu="2")
    assert (made.move(), made.rules.asked) == (["z"], ["z"])


def test_hints_for_an_event_about_a_pending_pod_are_not_cached():
    made = bench()
    made.rules.known = HintCache()
    made.move(about="c")
    made.move()
    assert sorted(made.rules.asked) == ["c", "t", "z"]
