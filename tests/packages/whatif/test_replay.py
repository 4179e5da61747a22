"""Queue replay: pods arrive, change and terminate at set times."""

from typing import Any

import pytest

from kschedctl.control_plane.scheduler.queue.queued_pod import Subqueue
from kschedctl.errors import InputError, UsageError
from kschedctl.simulation.modes import EffectsModel
from kschedctl.simulation.scheduler.arrivals import Arrival, ReplayTime
from kschedctl.simulation.scheduler.replay import QueueResult, ReplaySettings
from tests.support.whatif import made, node, placements, pod, run


def pod_arrival(at: float, data: dict, **more: Any) -> Arrival:
    return Arrival(ReplayTime(at), {"create": data}, made(data), **more)


def changes(at: float, **action: Any) -> Arrival:
    return Arrival(ReplayTime(at), action)


def waits(queue: QueueResult) -> dict[str, tuple[float, float | None, int]]:
    return {wait.tracked_pod.pod.name: (wait.arrived, wait.scheduled, wait.attempts) for wait in queue.waits}


def replayed(cluster, *arrivals, until=None):
    result = run(cluster, replay=ReplaySettings(arrivals, until))
    assert result.queue_result is not None
    return result, result.queue_result


def test_pod_waits_until_an_earlier_pod_finishes():
    first = pod_arrival(0, pod("a", cpu="3"), duration=60.0)
    result, queue = replayed([node("n", cpu="4")], first, pod_arrival(5, pod("b", cpu="3")))

    assert waits(queue) == {"a": (0, 0, 1), "b": (5, 60, 2)}
    assert placements(result) == {"a": "n", "b": "n"}
    assert [(length.at, length.unschedulable) for length in queue.lengths] == [(0, 0), (5, 1), (60, 0)]


def test_pod_still_pending_at_its_end_time_leaves_the_queue():
    late = pod_arrival(1, pod("late", cpu="9"), end=ReplayTime(30))
    result, queue = replayed([node("n", cpu="4")], late)

    assert waits(queue) == {"late": (1, None, 1)}
    assert result.tasks[0].message.startswith("it was still pending at its end time, 30 s")
    assert queue.waiting == []


def test_pod_with_node_name_frees_capacity_after_its_duration():
    first = pod_arrival(0, pod("a", cpu="3", nodeName="n"), duration=10.0)
    result, queue = replayed([node("n", cpu="4")], first, pod_arrival(5, pod("b", cpu="3")))

    assert placements(result) == {"a": "n", "b": "n"}
    assert {name: at for name, (_, at, _) in waits(queue).items()} == {"a": 0, "b": 10}


def test_existing_pending_pods_arrive_at_their_creation_time():
    old = pod("old", cpu="1")
    young = pod("young", cpu="1")
    old["metadata"]["creationTimestamp"] = "2026-03-01T00:00:00Z"
    young["metadata"]["creationTimestamp"] = "2026-03-01T00:00:40Z"
    _, queue = replayed([node("n"), young, old])

    assert waits(queue) == {"old": (0, 0, 1), "young": (40, 40, 1)}


def test_arriving_node_requeues_a_pending_pod():
    _, queue = replayed([node("n", cpu="1")], pod_arrival(0, pod("big", cpu="3")), changes(20, create=node("m")))

    assert waits(queue) == {"big": (0, 20, 2)}


def test_pending_pod_is_retried_after_five_minutes():
    """No event occurs, so the periodic flush retries the pod, which fails again."""
    _, queue = replayed([node("n", cpu="1")], pod_arrival(0, pod("big", cpu="3")), until=400)

    assert waits(queue) == {"big": (0, None, 2)}


def test_result_lists_pending_pods_with_the_blocking_plugin():
    gated = pod("gated", schedulingGates=[{"name": "g"}])
    _, queue = replayed([node("n", cpu="1")], pod_arrival(0, pod("big", cpu="3")), pod_arrival(0, gated))

    waiting = {w.tracked_pod.pod.name: (w.sub_queue, w.gated, [p.name for p in w.plugins]) for w in queue.waiting}
    assert waiting == {
        "big": (Subqueue.UNSCHEDULABLE, False, ["NodeResourcesFit"]),
        "gated": (Subqueue.UNSCHEDULABLE, True, ["SchedulingGates"]),
    }
    assert queue.lengths[-1].gated == 1
    assert queue.remaining_events == 0


def test_events_after_the_until_time_are_counted_as_remaining():
    _, queue = replayed([node("n")], pod_arrival(0, pod("a"), duration=99.0), until=10)

    assert queue.remaining_events == 1


def test_patch_with_a_wrong_field_type_is_an_input_error():
    patch = changes(1, patch={"kind": "Node", "name": "n", "merge": {"spec": 5}})
    with pytest.raises(InputError, match="patch of Node n: Expected `object`, got `int`"):
        replayed([node("n")], patch)


def test_arriving_pod_with_an_existing_name_is_rejected():
    result, _ = replayed([node("n")], pod_arrival(0, pod("a")), pod_arrival(1, pod("a")))

    assert [task.message for task in result.tasks] == ["", "pods 'a' already exists"]


def test_replay_cannot_be_combined_with_immediate_effects():
    with pytest.raises(UsageError, match="cannot have immediate effects"):
        run([node("n")], effects=EffectsModel.IMMEDIATE, replay=ReplaySettings())
