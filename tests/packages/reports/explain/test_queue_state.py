"""Inferring a pending pod's queue state from its conditions."""

import pytest

from kschedctl.reports.explain.queue_state import queue_state
from tests.support.builders import node, pod, session


def scheduled_condition(reason: str) -> dict:
    return {"conditions": [{"type": "PodScheduled", "status": "False", "reason": reason}]}


def state_of(data, **status):
    data["status"] = {**data.get("status", {}), **status}
    result = session(node("n", cpu="4"), data)
    with result.deciding(result.find("default", "x")) as decision:
        return queue_state(decision)


def test_pod_never_attempted_is_in_active_queue():
    result = state_of(pod("x"))

    assert (result.queue, result.certain) == ("Active", True)


def test_unschedulable_pod_lists_events_that_requeue_it():
    result = state_of(pod("x", cpu="9"), **scheduled_condition("Unschedulable"))

    assert (result.queue, result.certain) == ("Unschedulable", False)
    assert "a bound pod terminates" in result.wakes
    assert result.text.startswith("Unschedulable; retried when a bound pod terminates")


def test_previously_unschedulable_pod_is_reported_to_fit_now():
    result = state_of(pod("x", cpu="1"), **scheduled_condition("Unschedulable"))

    assert "fits now" in result.text


def test_gated_pod_waits_for_scheduling_gate_removal():
    result = state_of(pod("x", schedulingGates=[{"name": "g"}]), **scheduled_condition("SchedulingGated"))

    assert (result.queue, result.wakes) == ("Gated", ["its scheduling gates are removed"])


def test_pod_with_scheduler_error_is_in_backoff_queue():
    assert state_of(pod("x"), **scheduled_condition("SchedulerError")).queue == "Backoff"


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(pod("x", schedulerName="other"), id="another scheduler has it"),
        pytest.param(pod("x", terminating=True), id="it is being deleted"),
    ],
)
def test_terminating_or_other_scheduler_pod_has_no_queue_state(data):
    assert state_of(data) is None


def test_unknown_pod_scheduled_reason_gives_no_queue_state():
    assert state_of(pod("x"), **scheduled_condition("Sulking")) is None
