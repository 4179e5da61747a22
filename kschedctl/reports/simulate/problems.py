"""What is wrong in a report on many pods, for the summary."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kschedctl.causes.filter_wording import STEP_BY_OUTCOME, kueue_next_step
from kschedctl.causes.reasons import main_reason
from kschedctl.objects.phrases import plural
from kschedctl.reports.cause.build import cause_of_reasons
from kschedctl.reports.cause.chains import changed_by, rooted, title_of
from kschedctl.reports.document import CAUSE_LABEL, NEXT_STEP_LABEL
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.reports.next_steps import SHARED_VOLUME_ROLLOUT, caveat_steps
from kschedctl.reports.quota_increases import QuotaIncrease
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate import sentences
from kschedctl.reports.simulate.model import NotCreatedGroup, PendingGroup, RefusedGroup, Simulation
from kschedctl.reports.simulate.other_schedulers import pending_message
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.reports.summary import Problem, step_rows
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.stages import BlockCode

if TYPE_CHECKING:
    from kschedctl.reports.drain.model import Drain

_NEW_POD_STATES: Final = {"Unschedulable": "is unschedulable", "NotCreated": "cannot be created"}


def pending_problems(groups: Iterable[PendingGroup]) -> Iterator[Problem]:
    """Yield a problem for each workload with pending pods."""
    for group in groups:
        problem = _pending_problem(group)
        names = [group.workload, *group.other_workloads]
        for name, count in zip(names, group.workload_pods or [group.count], strict=False):
            subject = name + " (already pending)" * group.already_pending
            yield replace(problem, subject=subject, name=name, pods=count)


def _pending_problem(group: PendingGroup) -> Problem:
    """Return the problem that the workloads of a group share."""
    cause = group.cause or cause_of_reasons(group.reasons)
    queue_step = group.held_by and (group.held_by.next_step or kueue_next_step(group.held_by.code))
    hint = queue_step or ("" if cause else STEP_BY_OUTCOME.get(group.outcome, ""))
    is_advised = not group.already_pending or (cause is not None and cause.decisive)
    return Problem(
        cause.lines() if cause else [pending_message(group)],
        key=cause and (cause.key or cause.summary),
        kind=cause.code if cause else "",
        request=_unmet_request(group),
        is_background=group.already_pending,
        hint=hint if is_advised else "",
        cause=cause if is_advised else None,
        fixes=group.fixes_for_workload,
    )


def _unmet_request(group: PendingGroup) -> tuple[str, int] | None:
    """Return the resource and each pod's request for it, if a shortage is the main reason."""
    reason = main_reason(group.reasons) if group.reasons else None
    if reason is None or reason.cause.code != CauseCode.INSUFFICIENT_RESOURCE:
        return None
    return reason.cause.key, reason.needs or 0


def uncreated_problems(
    groups: Iterable[NotCreatedGroup], increases: Sequence[QuotaIncrease] = (), rolling: Container[str] = ()
) -> Iterator[Problem]:
    """Yield a problem for each workload whose pods are not created. `rolling` are those in a rollout."""
    for group in groups:
        reason = group.blocked_by
        yield Problem(
            [sentences.waiting_text(group)],
            group.workload,
            key=(reason.code, reason.kind, reason.namespace, reason.name)
            if reason and reason.name
            else group.waits_for,
            kind=reason.code if reason else "",
            name=group.workload,
            pods=group.count,
            hint=reason.advice(increases, in_rollout=group.workload in rolling) if reason else "",
        )


def without_reported(groups: Iterable[NotCreatedGroup], caveats: Iterable[Caveat]) -> list[NotCreatedGroup]:
    """Leave out the pods whose refusal a blocker already states, with its step."""
    reported = {(caveat.code, workload) for caveat in caveats if caveat.blocks for workload in caveat.workloads}
    return [
        group for group in groups if not group.blocked_by or (group.blocked_by.code, group.workload) not in reported
    ]


def rejected_problems(groups: Iterable[RefusedGroup]) -> Iterator[Problem]:
    """Yield a problem for each workload whose pods a kubelet rejects."""
    for group in groups:
        from kschedctl.causes.stages.start import KubeletRejects  # only a failure needs it

        facts = sentences.kubelet_rejection_facts(group)
        name = group.workload
        yield Problem(facts, name, group.reason, "kubelet", name, group.count, hint=KubeletRejects.usual_hint)


def split_waiting_replicas(
    not_created: Sequence[NotCreatedGroup], others: Iterable[PendingGroup | RefusedGroup]
) -> tuple[list[NotCreatedGroup], list[tuple[str, str]]]:
    """Return the groups with a cause of their own, and rows for replicas that wait for an earlier one that has one."""

    def is_waiting(group: NotCreatedGroup) -> bool:
        return group.blocked_by is not None and group.blocked_by.code == BlockCode.EARLIER_REPLICA

    explained = {other.workload for other in others} | {
        refused.workload for refused in not_created if not is_waiting(refused)
    }
    followers = [refused for refused in not_created if is_waiting(refused) and refused.workload in explained]
    return [refused for refused in not_created if refused not in followers], sentences.not_created_rows(followers)


def pod_problems(
    report: Simulation | Drain, pending: Iterable[PendingGroup], names: Container[str] | None = None
) -> list[Problem]:
    """Return why pods are not created, are rejected by a kubelet, or stay pending. Gangs come before their pods."""
    not_created, _ = split_waiting_replicas(report.not_created, [*report.pending, *report.refused])
    not_created = without_reported(not_created, report.cluster.caveats)
    increases, rollouts = (report.quota_increases, report.rollouts) if isinstance(report, Simulation) else ((), ())
    gangs = [
        Problem(
            [f"PodGroup {group.name} needs {plural(group.min_count or 0, 'pod')} at once: {group.message}"],
            kind="gang",
            pods=group.wanted,
            fixes=[fix.reworded(f"{group.name}: {fix.steps[0].text}") for fix in group.fixes_for_workload[:1]]
            + group.fixes_for_workload[1:],
        )
        for group in report.groups
        if (group.min_count and not group.satisfied) or group.fixes_for_workload
    ]
    problems = [
        *uncreated_problems(not_created, increases, {rollout.workload for rollout in rollouts}),
        *rejected_problems(report.refused),
        *gangs,
        *pending_problems(pending),
        *(Problem([], name=title) for title in _waiting_rollouts(report)),
    ]
    selected = (problem for problem in problems if names is None or problem.name in names)
    return rooted(selected, report.blocked_workloads, changed_by(report.fixes))


def _waiting_rollouts(report: Simulation | Drain) -> list[str]:
    """Return the stuck rollouts whose cause is that of a root."""
    return [
        title_of(entry.workload)
        for entry in report.blocked_workloads
        if entry.root and entry.cause.code == BlockCode.ROLLOUT_STUCK and entry.stage != "evict"
    ]


def volume_conflicts(report: Simulation) -> list[Caveat]:
    """Return the blockers that are the cause of a stuck rollout, and that end if it completes."""
    stuck = {rollout.workload for rollout in report.rollouts if rollout.stuck}
    return [
        caveat
        for caveat in report.cluster.caveats
        if caveat.blocks and caveat.code == "multi-attach" and not stuck.isdisjoint(caveat.workloads)
    ]


def stuck_rollouts(
    report: Simulation, workloads: Collection[str] | None = None, *, with_reasons: bool = True
) -> Iterator[tuple[str, str]]:
    """Yield how far each stuck rollout got. A gate passes the `workloads` that its findings are about.

    It is a cause, unless it only follows from that of a new pod.
    """
    unscheduled = (pod for pod in reversed(report.pods) if pod.outcome in _NEW_POD_STATES and pod.origin == "new")
    clauses = {pod.workload: f": new pod {pod.name} {_NEW_POD_STATES[pod.outcome]}" for pod in unscheduled}
    clauses |= {
        name: f". {SHARED_VOLUME_ROLLOUT}" for blocker in volume_conflicts(report) for name in blocker.workloads
    }
    invalid = (group.workload for group in report.pending if group.outcome == "Invalid")
    clauses |= dict.fromkeys(invalid, ": the API server rejects its new pods")
    clauses |= dict.fromkeys(_waiting_rollouts(report), "")
    for rollout in report.rollouts:
        if rollout.stuck and (workloads is None or rollout.workload in workloads):
            progress_text = f"{rollout.updated} updated, {rollout.old} old"
            state = f"{rollout.workload} is {sentences.rollout_state(report)} ({progress_text})"
            if rollout.workload in clauses:
                yield "rollout", state + clauses[rollout.workload]
            else:
                yield CAUSE_LABEL, f"{state}: {rollout.stuck}" if with_reasons else state


def stranded_victims(report: Simulation, explained: Iterable[Blocked] = ()) -> Iterator[tuple[str, str]]:
    """Say that preemption is why pods that run now are pending afterward, unless an `explained` cause does."""
    pending_workloads = {group.workload for group in report.pending if group.outcome == "Unschedulable"}
    pending_workloads -= {title_of(entry.workload) for entry in explained if entry.cause.type == "Preempted"}
    workloads = [
        victim.workload
        for victim in report.evictions
        if victim.recreated and not victim.placed_on and victim.workload in pending_workloads
    ]
    if workloads:
        pods_text = f"{plural(len(workloads), 'running pod')} of {join_names(list(dict.fromkeys(workloads)), 2)}"
        yield CAUSE_LABEL, f"{pods_text} would be evicted by higher-priority pods and then stay pending"


def unexplained_groups(report: Simulation, codes: Container[str] = ("priority-class-missing",)) -> list[PendingGroup]:
    """Return the pending pods, except the invalid ones that a blocker with one of these codes explains."""
    blockers = (caveat for caveat in report.cluster.caveats if caveat.blocks and caveat.code in codes)
    explained = {name for blocker in blockers for name in blocker.workloads}
    return [group for group in report.pending if not (group.outcome == "Invalid" and group.workload in explained)]


def simulation_steps(
    report: Simulation, workloads: Collection[str] | None = None, fixes: Sequence[FixReport] = ()
) -> Iterator[tuple[str, str]]:
    """Yield a simulation's fixes. A gate passes the `workloads` of its findings, and its own `fixes`."""
    fixes = fixes or report.fixes_for_question
    pending = unexplained_groups(report, ("priority-class-missing", "limit-range-rejected"))  # these have a step
    pending = [group for group in pending if _includes_any_workload(group, workloads, report)]
    names = {name for group in pending for name in (group.workload, *group.other_workloads)}
    names |= {"", *(workloads or ())}
    problems = pod_problems(report, pending, None if workloads is None else names)
    yield from step_rows(problems, fixes)
    yield from ((NEXT_STEP_LABEL, step) for step in caveat_steps(report.cluster.caveats) if report.fits)


def note_rows(report: Simulation) -> list[tuple[str, str]]:
    """Return the notes that may need action."""
    return [("note", note) for note in report.notes if note not in (*report.next_steps, *report.background_notes)]


def _includes_any_workload(group: PendingGroup, workloads: Collection[str] | None, report: Simulation) -> bool:
    if workloads is None or group.workload in workloads:
        return True
    group_pod_names = set(group.pods)
    return any(pod.workload in workloads and f"{pod.namespace}/{pod.name}" in group_pod_names for pod in report.pods)
