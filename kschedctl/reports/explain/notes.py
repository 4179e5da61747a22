"""The labeled lines of an `explain` report."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.reports.explain import sentences
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.preemption_model import PreemptionReport
from kschedctl.reports.explain.resource_consumers import blocked_by_rows, device_consumer_rows
from kschedctl.reports.explain.resource_shortage import shortage_texts
from kschedctl.reports.explain.shortfalls import record_rows
from kschedctl.reports.layout.document import EVENT_LABEL, RECORDED_LABEL, labeled_lines
from kschedctl.reports.wording.sentences import join_names, pod_notes

_MAX_CONTEXT_NOTES: Final = 2
_MAX_NODE_NAMES: Final = 20


def notes(report: Explanation, *, show_all: bool = False) -> list[tuple[str, str]]:
    """Return (label, text) pairs for the detail.

    An empty label continues the previous entry. `show_all` adds the detail of `-o wide`.
    """
    note_rows = [("result", sentences.score_summary(report))] if report.scheduled else []
    note_rows += _comparison_rows(report)
    if (tie_text := sentences.tie_break_text(report)) is not None:
        note_rows.append(("tie", tie_text))
    note_rows += labeled_lines("request", report.requests)
    is_obsolete = report.cause is not None and report.cause.code == "OldRevision"  # its needs no longer matter
    if show_all or not (report.predecessors or is_obsolete):
        note_rows += _obstacle_rows(report, show_all=show_all)
    if report.fault is not None:
        note_rows.append(("known bug", sentences.known_bug_text(report.fault)))
    has_traced_cause = report.cause is not None and (report.cause.object or not report.cause.detail)
    next_steps = [entry.cause.next_step for entry in report.blocked_workloads]
    if report.advice not in (None, *next_steps) and (show_all or not has_traced_cause):
        note_rows.append(("hint", report.advice or ""))
    note_rows += _preemption_rows(report, show_all=show_all)
    note_rows += labeled_lines("note", report.surprises)
    note_rows += record_rows(report.records)
    if report.queue is not None and (show_all or report.evaluated_outcome != "Unschedulable"):
        note_rows.append(("queue", report.queue.text))
    if report.running is not None and report.running.nodes:
        places = [f"{node} ({count})" for node, count in report.running.nodes.items()]
        note_rows.append(("pods now", join_names(places, _MAX_NODE_NAMES)))
    has_all_replicas = report.group is not None or report.replicas is not None
    note_rows += pod_notes(report.pod, show_all=show_all, in_group=has_all_replicas)
    return note_rows


def _preemption_rows(report: Explanation, *, show_all: bool) -> Iterator[tuple[str, str]]:
    if (preemption := report.preemption) is not None and (show_all or _preemption_matters(preemption)):
        yield "preemption", sentences.preemption_text(preemption)
        remarks = [*sentences.preemption_remarks(preemption), *sentences.victim_order_notes(report)]
        yield from (("", text) for text in remarks)
        yield from labeled_lines("effect", sentences.preemption_effects(preemption))


def event_notes(report: Explanation, *, show_all: bool = True) -> list[tuple[str, str]]:
    """Return the simulated event and how it compares with the recorded one."""
    if report.event is None:
        return _recorded_event_rows(report)
    note_rows = [(EVENT_LABEL, report.event.note)]
    if report.event.truncated:
        note_rows.append(("", "Truncated to 1024 bytes, as kube-scheduler does; -o json has the whole text."))
    if show_all and not report.scheduled and (note := sentences.event_count_note(report)) is not None:
        note_rows.append(("", note))
    return note_rows + _recorded_event_rows(report)


def _recorded_event_rows(report: Explanation) -> list[tuple[str, str]]:
    recorded = report.written
    if recorded is None or report.evaluated_outcome == "NoProfile":  # the cause quotes another scheduler
        return []
    other_rows = []
    if recorded.others:
        other_rows.append(("", f"It reported a different message for {join_names(recorded.others)}."))
    if recorded.same:
        pods_text = report.pod.name if recorded.others else "these pods" if report.pod.equal_pods else "this pod"
        return [(RECORDED_LABEL, f"kube-scheduler reported the same message for {pods_text}."), *other_rows]
    note_rows = [(RECORDED_LABEL, f"kube-scheduler reported a different message: {recorded.written}")]
    if recorded.nodes is not None:
        note_rows.append(("", f"It saw {recorded.nodes.written} nodes; the input has {recorded.nodes.ours}."))
    note_rows += [
        ("", f"{difference.reason}: {difference.written} then, {difference.ours} now")
        for difference in recorded.reasons
    ]
    return note_rows + other_rows


def _comparison_rows(report: Explanation) -> list[tuple[str, str]]:
    """List the score differences from the runner-up."""
    if report.comparison is None:
        return []
    heading_row = ("why here", f"Compared with the next best node, {report.comparison.runner_up}:")
    return [heading_row, *(("", text) for text in sentences.score_gap_texts(report))]


def _obstacle_rows(report: Explanation, *, show_all: bool) -> list[tuple[str, str]]:
    """Describe the closest node, the pods that occupy it, and the remaining capacity."""
    note_rows = [] if show_all else [("context", note) for note in _constraint_notes(report)[:_MAX_CONTEXT_NOTES]]
    if not show_all and _needs_an_empty_pool(report):
        return note_rows
    if show_all or not _fix_uses_another_node(report):
        if report.closest is not None and (show_all or _closest_adds_detail(report, report.closest.node)):
            note_rows.append(("closest", f"{report.closest.node} {report.closest.text}"))
        note_rows += blocked_by_rows(report)
    note_rows += device_consumer_rows(report.device_holders, [node.name for node in report.nodes])
    return note_rows + labeled_lines("capacity", shortage_texts(report.room))


def _needs_an_empty_pool(report: Explanation) -> bool:
    """Check whether a pool is the cause and the pod selects no existing node, whose sizes then do not matter."""
    return (report.cause is not None and report.cause.code == "NodePool") and any(
        reason.cause.code in (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY)
        and len(reason.nodes) == len(report.nodes)
        for reason in report.reasons
    )


def _constraint_notes(report: Explanation) -> list[str]:
    """Collect the notes on the constraints that block the pod. Their tables are left to `-o wide`."""
    rejecting_plugins = set() if report.scheduled else {group.plugin for group in report.reasons}
    tables = (table for table in report.background if table.asked == "Filter" and table.plugin in rejecting_plugins)
    return list(dict.fromkeys(note for table in tables for note in table.notes))


def _fix_uses_another_node(report: Explanation) -> bool:
    """Check whether the first fix is about an existing node other than the closest one."""
    placement = next((fix.placement for fix in report.fixes_for_workload if fix.risk != "disruptive"), None)
    if placement is None or report.closest is None or report.closest.node in placement.nodes:
        return False
    return any(node.name == placement.node for node in report.nodes)


def _closest_adds_detail(report: Explanation, closest_node_name: str) -> bool:
    """Check whether describing the closest node would do more than repeat the reasons table."""
    failures = next(node.all_failures for node in report.nodes if node.name == closest_node_name)
    shown_reason_texts = {reason.eligible_text or reason.text for reason in report.reasons}
    return bool(report.holders) or (
        any(node.all_failures != failures for node in report.nodes)
        and any(detail.text not in shown_reason_texts for failure in failures for detail in failure.details)
    )


def _preemption_matters(preemption: PreemptionReport) -> bool:
    """Check whether preemption is disabled, or there is a lower-priority pod that it could evict."""
    return (
        not preemption.eligible
        or preemption.nominated is not None
        or any(failure.plugin for failure in preemption.failed)
    )
