"""Word what happens if all workloads of the manifests are scheduled at once, for `explain` and `preempt`."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import named
from kschedctl.objects.text.phrases import count_of_total, format_names
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject
from kschedctl.reports.explain.figures import PodReport, total_figures
from kschedctl.reports.explain.pod_states import pod_title
from kschedctl.reports.explain.present_model import ReplicaFit
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.model import PodSummary
from kschedctl.reports.wording.sentences import simulate_command


def shortage_state(pod: PodSummary, fit: ReplicaFit, *, is_joint: bool) -> str:
    """Say how many pods fit, although the evaluated one does. `is_joint` is whether other workloads take part."""
    name = workload_of_pod(pod).full_name
    verb = "fits" if fit.fitting == 1 else "fit"
    if pod.is_from_manifest and is_joint:
        pending = count_of_total(fit.wanted - fit.fitting, fit.wanted, "pod")
        return f"with the other workloads, {name} would lack {pending}"
    if not is_joint:
        return f"only {fit.fitting:,} of {fit.wanted:,} pods of {name} {verb}"
    if not fit.fitting:
        return f"{pod_title(pod) if pod.exists else name} would not fit beside the other missing pods"
    if pod.owner is None or len(pod.statuses) > 1:
        return f"only {fit.fitting:,} of {fit.wanted:,} pods like {pod.full_name} {verb}"
    return f"only {fit.fitting:,} of {fit.wanted:,} missing pods of {name} {verb}"


def contention_text(pod: PodSummary, fit: ReplicaFit) -> str:
    """Say what happens to pods that fit alone."""
    if fit.cause is not None:
        return f"{shortage_state(pod, fit, is_joint=True)}: {fit.cause.reason}"
    others = "workloads" if pod.is_from_manifest else "missing pods"
    victims = format_names(fit.preempted_pods, 2)
    return f"with the other {others}, {workload_of_pod(pod).full_name} fits only by preempting {victims}"


def joint_text(figures: AnswerSummary) -> str:
    """Count the pods that fit together, and name their victims."""
    wanted, scheduled = figures.wanted or 0, figures.scheduled or 0
    if figures.pending or wanted < 2:
        text = f"Together, {count_of_total(scheduled, wanted, 'pod')} can be scheduled"
    else:
        text = f"{'Both' if wanted == 2 else f'All {wanted:,}'} pods can be scheduled together"
    return f"{text} after preempting {format_names(figures.victims, 2)}" if figures.victims else text


def were_tried_together(reports: Sequence[PodReport]) -> bool:
    """Return whether one attempt covers all reports."""
    return all(report.together for report in reports)


def with_joint_result(reports: Sequence[PodReport], answer: Answer) -> tuple[ScreenSubject, Answer]:
    """Lead a pass with the total of the attempt, and with the cause of the first workload that lacks pods."""
    assert answer.cluster is not None
    figures = total_figures(reports)
    fits = [(workload_of_pod(each.pod), fit) for each in reports for fit in (each.together, each.replicas) if fit]
    result = joint_text(figures)
    if any(fit.new_nodes for _, fit in fits):
        result += " with autoscaling"
    subject = ScreenSubject(
        result=result,
        question="whether the pods can be scheduled",
        is_qualified=bool(figures.victims or figures.pending),
    )
    causes = {key.full_name: fit.cause for key, fit in fits if fit.cause}
    if causes:
        (name, cause), *others = causes.items()
        command = simulate_command([report.pod for report in reports], answer.cluster)
        subject = replace(
            subject,
            result=f"{result}; for {name}, {cause.reason}",
            evidence=[sentence for sentence in cause.evidence if sentence not in cause.asides],
            warnings=[f"{format_names([name for name, _ in others])} would lack pods too."] if others else [],
            steps=[Advice("Simulate the manifests to get a fix for all of them", [command])],
        )
    stated = {fit.finding for _, fit in fits}
    return subject, replace(answer, caveats=[caveat for caveat in answer.caveats if caveat.code not in stated])


def with_all_pending_pods(reports: Sequence[PodReport], answer: Answer) -> Answer:
    """Let a failure of manifests count all their pods, and not the one that was evaluated for each workload."""
    if not all(report.pod.is_from_manifest for report in reports):
        return answer
    pending = {named(workload_of_pod(report.pod)): report.figures().pending for report in reports}
    blocked = [replace(entry, pods=pending.get(entry.workload, entry.pods) or None) for entry in answer.blocked]
    return replace(answer, blocked=blocked, figures=total_figures(reports))
