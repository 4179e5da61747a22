"""The labeled lines of an `explain` report."""

from __future__ import annotations

from typing import Final

from kschedctl.reports.document import EVENT, RECORDED
from kschedctl.reports.explain import sentences
from kschedctl.reports.explain.holders import device_holder_notes, in_the_way
from kschedctl.reports.explain.model import Explanation, PreemptionReport
from kschedctl.reports.explain.rollout import rollout_notes
from kschedctl.reports.explain.room import decimal_request, room_texts
from kschedctl.reports.next_steps import caveat_steps
from kschedctl.reports.sentences import listed, pod_notes
from kschedctl.reports.suggest.sentences import fits_if, introduced
from kschedctl.reports.suggest.unverified import (
    ADVICE_BY_OUTCOME,
    fallback_clause,
    is_alternative,
    next_steps,
)
from kschedctl.reports.verdicts import caveat_facts

_MAX_CONTEXT: Final = 2
_SUGGESTIONS: Final = 3
_STILL_EVICTING: Final = ("move", "evict", "scale-down", "autoscale")
"""Kinds of fix that do not avoid an eviction. kube-scheduler preempts without waiting for an autoscaler."""


def notes(report: Explanation, *, complete: bool = False) -> list[tuple[str, str]]:
    """Return (label, text) pairs in the order cause, fixes, caveats.

    An empty label continues the previous entry. `complete` adds the detail of `-o wide`.
    """
    rows: list[tuple[str, str]] = []
    if report.predecessors is not None:
        rows += [("" if i else "rollout", text) for i, text in enumerate(rollout_notes(report.predecessors))]
    rows += _comparison(report)
    if (tied := sentences.tie(report)) is not None:
        rows.append(("tie", tied))
    rows += [("" if i else "request", text) for i, text in enumerate(report.requests)]
    if complete or report.predecessors is None:
        rows += _obstacles(report, complete=complete)
    if report.fault is not None:
        rows.append(("known bug", sentences.fault(report.fault)))
    if report.advice is not None:
        rows.append(("hint", report.advice))
    if report.preemption is not None and (complete or _preemption_matters(report.preemption)):
        rows.append(("preemption", sentences.preemption(report.preemption)))
        remarks = [*sentences.preemption_remarks(report.preemption), *sentences.victim_order(report)]
        rows += [("", text) for text in remarks]
        rows += [
            ("" if i else "effect", text)
            for i, text in enumerate(sentences.preemption_effects(report.preemption))
        ]
    rows += [("" if i else "note", text) for i, text in enumerate(report.surprises)]
    problems = [c for c in report.cluster.caveats if report.scheduled and caveat_steps([c])]
    rows += caveat_facts(problems)
    rows += _actions(report)
    if report.queue is not None and (complete or report.outcome != "Unschedulable"):
        rows.append(("queue", report.queue.text))
    rows += pod_notes(report.pod, report.cluster, complete=complete, in_group=report.group is not None)
    rows += caveat_facts(caveat for caveat in report.cluster.caveats if caveat not in problems)
    return rows


def _actions(report: Explanation) -> list[tuple[str, str]]:
    """Return the next step and the fixes as alternatives, the preferred one first."""
    if report.needs_preemption:
        sparing = [
            fix
            for fix in report.suggestions
            if not fix.preempts and all(change.kind not in _STILL_EVICTING for change in fix.changes)
        ]
        when = "the pod is created" if report.queue is None else "kube-scheduler next tries the pod"
        clause = f"Decide whether that eviction is acceptable. If not, before {when}"
        if rows := list(introduced(fits_if(sparing[:_SUGGESTIONS]), clause)):
            return rows
    fixes, steps = report.suggestions[:_SUGGESTIONS], [("next step", text) for text in _next_steps(report)]
    return [
        *steps,
        *introduced(
            fits_if(fixes),
            fallback_clause(report.reasons) if steps and is_alternative(report.reasons, fixes) else "",
        ),
    ]


def _next_steps(report: Explanation) -> list[str]:
    """Say what to do, unless a hint, the rollout or preemption already does."""
    if report.scheduled:
        return caveat_steps(report.cluster.caveats)
    if report.advice or report.predecessors or report.needs_preemption:
        return []
    if (blocker := report.blocked_by) is not None and blocker.kind not in (None, "Pod"):
        return [f"Check {blocker.kind} {blocker.name}, which keeps the pod from the scheduler"]
    if report.outcome in ADVICE_BY_OUTCOME and not report.suggestions:
        return [ADVICE_BY_OUTCOME[report.outcome]]
    holder = sentences.not_preempted(report)
    if holder is not None and holder.priority < 0:  # the convention for overprovisioning
        return [
            f"If {holder.pod} is a placeholder that reserves capacity, give {report.pod.full_name} "
            "a PriorityClass with preemptionPolicy: PreemptLowerPriority. It can then evict any lower-priority pod"
        ]
    if decimal := next(filter(None, map(decimal_request, report.room)), ""):
        return [
            f"If you meant {decimal}, correct the request's unit. If {decimal}i is right, add a larger node type"
        ]
    rejected = report.outcome == "Unschedulable" and not report.feasible
    return (
        list(
            next_steps(
                report.reasons,
                report.suggestions,
                report.device_holders,
                report.holders,
                report.unrequested_devices,
            )
        )
        if rejected
        else []
    )


def event_notes(report: Explanation, *, complete: bool = True) -> list[tuple[str, str]]:
    """Return the simulated event and how it compares with the recorded one."""
    if report.event is None:
        return _written(report)
    rows = [(EVENT, report.event.note)]
    if report.event.truncated:
        rows.append(("", "Truncated to 1024 bytes, as kube-scheduler does; -o json has the whole text."))
    if complete and not report.scheduled and (told := sentences.several_reasons(report)) is not None:
        rows.append(("", told))
    return rows + _written(report)


def _written(report: Explanation) -> list[tuple[str, str]]:
    found = report.written
    if found is None:
        return []
    others = []
    if found.others:
        others.append(("", f"It reported a different message for {listed(found.others)}."))
    if found.same:
        which = report.pod.name if found.others else "these pods" if report.pod.equal_pods else "this pod"
        return [(RECORDED, f"kube-scheduler reported the same message for {which}."), *others]
    rows = [(RECORDED, f"kube-scheduler reported a different message: {found.written}")]
    if found.nodes is not None:
        rows.append(("", f"It saw {found.nodes.written} nodes; the input has {found.nodes.ours}."))
    rows += [("", f"{r.reason}: {r.written} then, {r.ours} now") for r in found.reasons]
    return rows + others


def _comparison(report: Explanation) -> list[tuple[str, str]]:
    """List the score differences from the runner-up."""
    if report.comparison is None:
        return []
    lead = ("why here", f"Compared with the next best node, {report.comparison.runner_up}:")
    return [lead, *(("", text) for text in sentences.gaps(report))]


def _obstacles(report: Explanation, *, complete: bool) -> list[tuple[str, str]]:
    """Describe the closest node, the pods that occupy it, and the remaining capacity."""
    rows = [] if complete else [("context", note) for note in _constraint_notes(report)[:_MAX_CONTEXT]]
    if complete or not _fix_uses_another_node(report):
        if report.closest is not None and (complete or _closest_adds_detail(report, report.closest.node)):
            rows.append(("closest", f"{report.closest.node} {report.closest.text}"))
        rows += in_the_way(report)
    rows += device_holder_notes(report.device_holders, [node.name for node in report.nodes])
    return rows + [("" if i else "capacity", text) for i, text in enumerate(room_texts(report.room))]


def _constraint_notes(report: Explanation) -> list[str]:
    """Collect the notes on the constraints that block the pod. Their tables are left to `-o wide`."""
    rejecting = set() if report.scheduled else {group.plugin for group in report.reasons}
    tables = (table for table in report.background if table.asked == "Filter" and table.plugin in rejecting)
    return list(dict.fromkeys(note for table in tables for note in table.notes))


def _fix_uses_another_node(report: Explanation) -> bool:
    """Check whether the first fix is about an existing node other than the closest one."""
    fix = next((fix for fix in report.suggestions if fix.risk != "disruptive"), None)
    if fix is None or report.closest is None or report.closest.node in fix.nodes:
        return False
    return any(node.name == fix.node for node in report.nodes)


def _closest_adds_detail(report: Explanation, closest: str) -> bool:
    """Check whether describing the closest node would do more than repeat the reasons table."""
    failures = next(node.all_failures for node in report.nodes if node.name == closest)
    shown = {reason.eligible_text or reason.text for reason in report.reasons}
    return bool(report.holders) or (
        any(node.all_failures != failures for node in report.nodes)
        and any(detail.text not in shown for failure in failures for detail in failure.details)
    )


def _preemption_matters(preemption: PreemptionReport) -> bool:
    """Check whether preemption is disabled, or there is a lower-priority pod that it could evict."""
    return (
        not preemption.eligible
        or preemption.nominated is not None
        or any(f.plugin for f in preemption.failed)
    )
