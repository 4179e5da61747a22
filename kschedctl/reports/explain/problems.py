"""What is wrong in several `explain` reports, for the summary."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.causes.filter_wording import kueue_next_step
from kschedctl.objects.phrases import plural
from kschedctl.reports.explain import sentences
from kschedctl.reports.explain.model import Explanation, ShortfallReport
from kschedctl.reports.explain.notes import pod_steps, specific_hint
from kschedctl.reports.explain.shortfalls import (
    CONSEQUENCES,
    record_rows,
    shortfall_facts,
    shortfall_state,
    shortfall_steps,
)
from kschedctl.reports.summary import Problem
from kschedctl.workloads import WorkloadKey

SCHEDULABLE: Final = "schedulable"
_STATES: Final = {"Unschedulable": "unschedulable", "Gated": "held", "NoProfile": "pending", "Scheduled": "pending"}


class ShortWorkload(NamedTuple):
    """A workload with the number of its pods that one report covers, its ready ones and its desired ones."""

    key: WorkloadKey
    pods: int
    ready: int = 0
    desired: int | None = None


def workload_of(report: Explanation) -> WorkloadKey:
    """Return what a report is about, as the user named it."""
    pod = report.pod
    workload = report.pod.workload
    if workload is None or workload.kind == "Pod":
        return WorkloadKey("Pod", pod.namespace, pod.name)
    return WorkloadKey(workload.kind, pod.namespace, workload.name + f" ({workload.role})" * bool(workload.role))


def report_problems(report: Explanation, workloads: Sequence[ShortWorkload] = ()) -> Iterator[Problem]:
    """Yield a problem for each of the `workloads` whose equivalent pods share a report. By default, it has one."""
    if (shortfall := report.shortfall) is not None:
        key = WorkloadKey(shortfall.workload.kind, shortfall.workload.namespace or "", shortfall.workload.name)
        workloads = [ShortWorkload(key, shortfall.count, shortfall.ready, shortfall.desired)]
        problem = _shortfall_problem(report, shortfall)
        state = shortfall_state(report, shortfall)
    else:
        problem, state = _pod_problem(report)
    location = f" on node {report.selected_node}" if shortfall and report.selected_node else ""
    for workload in workloads or [ShortWorkload(workload_of(report), report.pod.count)]:
        ready = f"{workload.ready}/{workload.desired}" if workload.desired else ""
        yield replace(
            problem,
            subject=str(workload.key),
            name=str(workload.key),
            pods=workload.pods,
            cells={"ready": ready} if ready else {},
            state=f"{plural(workload.pods, 'pod')} {state}{location}" + f" ({ready} ready)" * bool(ready),
        )


def _shortfall_problem(report: Explanation, shortfall: ShortfallReport) -> Problem:
    """Messages about existing pods name each pod, and those of a quota differ in their amounts."""
    reason = shortfall.blocked_by
    key = None
    if reason.stage != "create" and report.records and not reason.rule:
        key = report.records[0].reason
    elif reason.code in CONSEQUENCES:
        key = reason.code
    elif reason.kind == "ResourceQuota":
        key = f"{reason.namespace}/{reason.name} {bool(reason.unset_fields)}"
    is_consequence = reason.code in CONSEQUENCES
    return Problem(
        shortfall_facts(shortfall),
        key=key or reason.message,
        kind=reason.code,
        is_background=is_consequence,
        steps=[] if is_consequence else shortfall_steps(report, shortfall, max_fixes=1),
    )


def _pod_problem(report: Explanation) -> tuple[Problem, str]:
    """Return the problem, and how far its pods got."""
    if blocker := next((caveat for caveat in report.cluster.caveats if caveat.blocks), None):
        problem = Problem([blocker.message], key=blocker.summary, kind=blocker.code, hint=blocker.next_step)
        return problem, "not created" if blocker.stage == "create" else "blocked"
    if report.not_started is not None:
        return Problem([f"bound to {report.not_started.node}, but not started"], key="not started"), "not started"
    if report.kueue is not None and not report.kueue.admitted:
        return Problem([report.kueue.cause], kind="kueue", hint=kueue_next_step(report.kueue.code or "")), "held"
    if report.scheduled:
        return Problem(["a node fits now"], kind=SCHEDULABLE, is_background=True), SCHEDULABLE
    return _unscheduled_problem(report), _STATES.get(report.outcome, "not created")


def _unscheduled_problem(report: Explanation) -> Problem:
    facts = sentences.cause_lines(report, with_detail=True)
    cause = None if report.group else report.cause
    key = cause and (cause.key or cause.summary, report.needs_preemption)
    if report.preemption is not None and report.needs_preemption:
        facts.append(f"it fits {sentences.preempting_text(report.preemption)}")
    if cause is None or cause.code != "Provisioning":
        facts += [text for _, text in record_rows(report.records[:1])]
    problem = Problem(
        facts or [report.message or sentences.verdict(report)],
        key=key,
        kind=cause.code if cause else report.outcome,
    )
    if report.needs_preemption:  # the simulation of a fix counts that as a success
        return replace(problem, steps=pod_steps(report)[:1], outlasts_fix=True)
    return replace(problem, hint=specific_hint(report), cause=cause, fixes=report.fixes_for_workload[:1])
