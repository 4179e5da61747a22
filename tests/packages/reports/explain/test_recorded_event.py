"""Comparing the result with the event that kube-scheduler recorded."""

import msgspec
import pytest

from kschedctl.control_plane.scheduler.framework.recorded_message import recorded_scheduler_message
from kschedctl.objects.pod import Pod
from kschedctl.reports.explain.events import truncate_note
from kschedctl.reports.explain.recorded_event import compare_with_recorded

FILTERS = (
    "0/6 nodes are available: 1 node(s) were unschedulable, 2 Insufficient cpu, 3 node(s) had untolerated taint(s)."
)
PREEMPTION = " preemption: 0/6 nodes are available: 6 Preemption is not helpful for scheduling."


def pod(**condition):
    status = {"conditions": [{"type": "PodScheduled", **condition}]} if condition else {}
    return msgspec.convert({"metadata": {"name": "a"}, "status": status}, Pod)


def test_message_is_read_from_pod_scheduled_condition():
    waiting = pod(status="False", reason="Unschedulable", message=FILTERS)
    assert recorded_scheduler_message(waiting) == FILTERS


@pytest.mark.parametrize(
    "condition",
    [
        {},
        {"status": "True"},
        {"status": "False", "reason": "SchedulingGated", "message": "Scheduling is blocked"},
        {"status": "False", "reason": "Unschedulable"},
    ],
    ids=["none", "scheduled", "gated", "without a message"],
)
def test_no_message_without_unschedulable_condition_text(condition):
    assert recorded_scheduler_message(pod(**condition)) is None


def test_identical_messages_have_no_differences():
    result = compare_with_recorded(FILTERS + PREEMPTION, FILTERS + PREEMPTION)
    assert result.same
    assert (result.nodes, result.reasons, result.preemption_differs) == (None, [], False)


def test_different_node_counts_per_reason_are_reported():
    ours = FILTERS.replace("2 Insufficient cpu", "1 Insufficient cpu, 1 Insufficient memory")
    result = compare_with_recorded(FILTERS, ours)
    assert not result.same
    assert [(r.reason, r.written, r.ours) for r in result.reasons] == [
        ("Insufficient cpu", 2, 1),
        ("Insufficient memory", 0, 1),
    ]


def test_different_total_node_count_is_reported():
    result = compare_with_recorded(FILTERS, FILTERS.replace("0/6", "0/7"))
    assert result.nodes is not None
    assert (result.nodes.written, result.nodes.ours) == (6, 7)
    assert result.reasons == []


def test_reasons_containing_commas_and_numbers_are_parsed():
    text = "0/2 nodes are available: 1 node(s) had taints {a: b, c: 2 d}, 1 Too many pods."
    result = compare_with_recorded(text, text.replace("1 Too many pods", "1 Insufficient cpu"))
    assert {r.reason for r in result.reasons} == {"Too many pods", "Insufficient cpu"}


def test_different_preemption_suffix_is_reported():
    result = compare_with_recorded(FILTERS + PREEMPTION, FILTERS)
    assert (result.same, result.reasons, result.preemption_differs) == (False, [], True)


def test_truncated_recorded_message_still_matches():
    ours = "0/2 nodes are available: 2 " + "very " * 300 + "long." + PREEMPTION
    assert compare_with_recorded(truncate_note(ours), ours).same
    assert not compare_with_recorded(truncate_note(ours), "0/2 nodes are available: 2 short.").same


def test_pod_that_now_fits_differs_from_recorded_message():
    result = compare_with_recorded(FILTERS, "")
    assert not result.same
    assert {r.ours for r in result.reasons} == {0}


def test_message_in_another_format_is_compared_as_one_reason():
    result = compare_with_recorded("no nodes available to schedule pods", FILTERS)
    assert not result.same
    assert ("no nodes available to schedule pods", 1, 0) in {(r.reason, r.written, r.ours) for r in result.reasons}
