"""What one `explain` report contributes to its diagnostic."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.findings.finding import Prominence
from kschedctl.objects.text.phrases import as_sentence, lower_first
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject, predicted_state, short_name
from kschedctl.reports.explain import sentences
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.not_started import not_started_subject
from kschedctl.reports.explain.pod_group_sentences import group_headline
from kschedctl.reports.explain.pod_states import (
    new_pod_predicate,
    pod_state,
    pod_title,
    ready_text,
    stuck_rollout_state,
)
from kschedctl.reports.explain.shortfalls import shortfall_subject
from kschedctl.reports.explain.single_pod import unevaluated_failures
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.kueue.document import with_kueue_subject
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.model import Blocked
from kschedctl.reports.scale_up.document import with_new_nodes_subject

_EVICTING_FIX_KINDS: Final = (FixKind.MOVE, FixKind.EVICT, FixKind.SCALE_DOWN, FixKind.AUTOSCALE)
"""Kinds of fix that do not avoid an eviction. kube-scheduler preempts without waiting for an autoscaler."""


def explain_subject(report: Explanation) -> ScreenSubject:
    """Return the question and the result of a report."""
    subject = _pod_subject(report)
    if report.recent_evictions:
        subject = replace(subject, warnings=[*subject.warnings, f"Earlier, {report.recent_evictions}."])
    if report.own_failure:
        return subject
    if not leads_with_present(report):
        if report.running is not None and any(entry.cause.names_workload for entry in report.blocked_workloads):
            # Such a cause is a whole headline, which leaves no room for the ready pods.
            ready = [f"{text} now." for text in map(ready_text, report.pod.statuses[:1]) if text]
            subject = replace(subject, warnings=[*ready, *subject.warnings])
        if report.running is not None and (pod := report.running.irreplaceable):
            subject = replace(subject, warnings=[f"{pod} could not be replaced either.", *subject.warnings])
        return (
            subject if report.verdict == "no" and report.scheduled else _with_admission_and_new_nodes(subject, report)
        )
    from kschedctl.reports.explain.present import present_subject  # a plain pod does not need it

    return with_kueue_subject(present_subject(subject, report), report.kueue)


def _with_admission_and_new_nodes(subject: ScreenSubject, report: Explanation) -> ScreenSubject:
    return with_new_nodes_subject(with_kueue_subject(subject, report.kueue), report.cluster)


def leads_with_present(report: Explanation) -> bool:
    """Return whether a screen starts with the pods that exist or with all replicas, and not with the evaluated pod."""
    if report.shortage is not None:
        return False
    if report.eviction is not None or report.replicas is not None or report.has_no_headroom:
        return True
    if report.state is not None:
        return report.verdict != "no" and (report.scheduled or report.has_only_state or report.lacks_nodes)
    if report.running is None or report.not_started is not None:
        return False
    if report.lacks_nodes:
        return True
    if report.running.lacks_only_headroom:
        # In such a stored report, one more pod has made the verdict no. --suggest and --since have asked about it.
        is_compared = any(caveat.prominence is Prominence.REQUESTED for caveat in report.cluster.caveats)
        return report.searched != "fully" and not is_compared
    return report.scheduled and report.verdict != "no"


def without_stated_finding(answer: Answer, report: Explanation) -> Answer:
    """Leave out the finding that the subject of a report already states."""
    part = report.eviction or report.replicas or (report.running.uneven if report.running else None)
    if part is None or report.state is not None or not leads_with_present(report):
        return answer
    stated = {caveat.message for caveat in report.cluster.caveats if caveat.code == part.finding}
    return replace(answer, caveats=[caveat for caveat in answer.caveats if caveat.message not in stated])


def _pod_subject(report: Explanation) -> ScreenSubject:
    if report.shortfall is not None:
        subject = shortfall_subject(report.shortfall)
    elif report.not_started is not None:
        subject = not_started_subject(report, report.not_started)
    elif report.state is not None and (report.own_failure or report.has_only_state):
        subject = ScreenSubject(
            result=report.state.text, question="whether anything is stuck", state=partial(_state, report)
        )
    else:
        subject = ScreenSubject(
            result=_joint_result(report) or sentences.verdict(report),
            question=f"whether {pod_title(report.pod)} can be scheduled",
            state=partial(_state, report),
            evidence=list(
                map(as_sentence, _placement_facts(report) if report.scheduled else _rejection_facts(report))
            ),
            warnings=list(map(as_sentence, _warnings(report))),
            failures=unevaluated_failures(report, report.advice),
        )
        if report.scheduled and report.verdict != "no" and _is_untried(report):
            step = Advice("If it stays pending, check that its scheduler runs")
            subject = replace(subject, steps=[step])
        if report.shortage is not None:
            return replace(subject, evidence=[])
        if report.verdict == "no" and report.scheduled:
            # Another stage stops the pod, so the reasons for the scheduler's choice would read as a pass.
            is_refused = any(entry.stage in ("apply", "create") for entry in report.blocked_workloads)
            placement = f"Once that is resolved, the pod would go to {report.selected_node}."
            return replace(subject, evidence=[placement] if is_refused else [])
    if (state := report.not_started) is not None and state.node_cordoned and not state.starting:
        # A node is often cordoned because it is broken.
        subject = replace(subject, evidence=[*subject.evidence, f"Node {state.node} is cordoned."])
    return subject


def _joint_result(report: Explanation) -> str:
    """Say that the several pods of a report fit together, if they do."""
    fit = report.together
    if fit is None or fit.wanted < 2 or fit.finding or not (report.pod.exists and report.scheduled):
        return ""
    subject = pod_title(report.pod)
    if fit.wanted > report.pod.count:
        subject = f"All {fit.wanted:,} missing pods of {workload_of_pod(report.pod).full_name}"
    return f"{subject} can be scheduled together"


def _is_untried(report: Explanation) -> bool:
    """Return whether a pod fits as the cluster is, but has had no attempt, and no finding says why."""
    is_explained = any(caveat.code == "control-plane-stalled" for caveat in report.cluster.caveats)
    is_queued = report.queue is not None and report.queue.queue == "Active"
    return is_queued and not (is_explained or report.cluster.changes or report.cluster.scale_up)


def explain_answer(report: Explanation) -> Answer:
    """Return the causes, fixes and findings of a report."""
    answer = replace(Answer.of(report, _shown_fixes(report)), lists_all_fixes=report.searched == "fully")
    # The subject has the recent evictions as a warning.
    answer = replace(answer, caveats=[note for note in answer.caveats if note.message != report.recent_evictions])
    if report.eviction is not None:
        return replace(answer, blocked=())  # the subject tells the whole story
    if report.running is not None and leads_with_present(report):
        if report.lacks_nodes:  # the subject says what is unknown, and why
            return replace(answer, simulated="yes", caveats=())
        asks_for_headroom = report.has_no_headroom and report.searched == "fully"
        return replace(_answer_for_running_pods(answer), fixes=answer.fixes if asks_for_headroom else ())
    if answer.simulated != "no" or report.own_failure:
        return answer
    entries = answer.blocked
    # Equivalent pods share a report even if their workloads differ.
    sharing = [
        replace(entry, workload=status.workload, pods=status.lacking)
        for entry in entries[:1]
        for status in report.pod.statuses
        if report.pod.statuses[0].lacking
    ]
    return replace(answer, blocked=sharing or entries)


def _answer_for_running_pods(answer: Answer) -> Answer:
    """Ask for nothing on behalf of a hypothetical pod, or because of a minor note."""
    caveats = [
        caveat if caveat.is_open or caveat.summary else replace(caveat, next_step="")
        for caveat in answer.caveats
        if not caveat.blocks
    ]
    return replace(answer, simulated="yes", blocked=(), caveats=caveats)


def _shown_fixes(report: Explanation) -> list[FixReport]:
    fixes = [fix for fix in report.pod_fixes or report.fixes if not fix.is_workaround]
    if report.needs_preemption and report.searched != "fully":
        fixes = [
            fix.reworded(f"To avoid the eviction, {lower_first(fix.steps[0].text)}") if len(fix.steps) == 1 else fix
            for fix in fixes
            if fix.placement and not fix.placement.preempts and set(fix.kinds).isdisjoint(_EVICTING_FIX_KINDS)
        ]
    return [*fixes, *(fix for fix in report.fixes if fix.is_workaround)]


def _state(report: Explanation, entry: Blocked) -> str:
    if (fit := report.shortage) is not None:
        from kschedctl.reports.explain.together import shortage_state  # one pod does not need it

        is_only_entry = len(report.blocked_workloads) == 1
        return (
            shortage_state(report.pod, fit, is_joint=fit is report.together)
            if is_only_entry
            else predicted_state(entry)
        )
    if (state := report.state) is not None:
        if state.blocked_by is None:
            return f"{state.text}, and a new pod {new_pod_predicate(entry)}"
        is_own = entry.cause == report.blocked_workloads[0].cause
        return state.text if is_own else f"a new pod in its place {new_pod_predicate(entry)}"
    if entry.stage == "schedule" and report.preemption is not None and report.needs_preemption:
        # The diagnostic names the pods of other workloads itself.
        pod = replace(report.pod, equal_pods=[]) if len(report.pod.statuses) > 1 else report.pod
        verb = "each fit" if pod.equal_pods else "fits"
        return f"{pod_title(pod)} {verb} only by preempting {sentences.victims_phrase(report.preemption)}"
    if entry.stage == "schedule" and report.group is not None and report.group.outcome == "WaitingForPreemption":
        return f"{pod_title(report.pod)} has to wait"
    if (
        report.running is not None
        and report.running.desired == 0
        and entry.stage == "schedule"
        and report.pod.workload
    ):
        return f"{short_name(entry.workload)} is scaled to 0, and a new pod would not fit"
    old_pods = report.predecessors
    if old_pods and not old_pods.terminating and report.pod.exists and report.pod.statuses:
        return stuck_rollout_state(short_name(entry.workload))
    return pod_state(report.pod, report.cluster, entry)


def _placement_facts(report: Explanation) -> Iterator[str]:
    pod = report.pod
    if report.group is not None:
        yield group_headline(report.group)
    if pod.running_on and report.running is None:
        yield f"It runs on {pod.running_on} now, and was evaluated as if it were recreated"
    if report.running is None:
        yield from filter(None, map(ready_text, pod.statuses[:1]))
    if report.queue is not None:
        yield "kube-scheduler has not tried it yet" if report.queue.queue == "Active" else report.queue.text
    if report.written is not None and not report.written.same:
        yield f"kube-scheduler last reported: {report.written.written}"
    yield sentences.selection_text(report)


def _rejection_facts(report: Explanation) -> Iterator[str]:
    if (preemption := report.preemption) is not None and not report.needs_preemption and report.group is None:
        yield from sentences.preemption_obstacles(preemption, report.cause)


def _warnings(report: Explanation) -> Iterator[str]:
    if report.scheduled and report.verdict != "no" and report.group is None and report.replicas is None:
        yield from sentences.unevaluated_replicas(report.pod)
    if report.fault is not None:
        yield sentences.known_bug_text(report.fault)
    if report.preemption is not None and report.needs_preemption:
        yield from sentences.eviction_warnings(report.preemption)
