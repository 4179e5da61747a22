"""The top of a report on many pods: why pods do not run, and what would fix that."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.cause.of_pods import group_cause
from kschedctl.reports.cause.wording import STEP_BY_OUTCOME
from kschedctl.reports.document import CAUSE_LABEL
from kschedctl.reports.kueue.document import kueue_next_step
from kschedctl.reports.model import Caveat
from kschedctl.reports.next_steps import SHARED_VOLUME_ROLLOUT, TOLERATION_ADVICE, caveat_steps
from kschedctl.reports.quota_increases import QuotaIncrease, quota_advice, unset_fields_advice
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate import sentences
from kschedctl.reports.simulate.model import NotCreatedGroup, PendingGroup, RefusedGroup, Simulation
from kschedctl.reports.simulate.pod_groups import group_fixes
from kschedctl.reports.suggest.fixes import not_verified
from kschedctl.reports.suggest.remedies import RemedyReport, is_complete, is_fixed, remedy_rows
from kschedctl.reports.suggest.sentences import action_rows

_MAX_GROUPS_WITH_FIXES: Final = 5
_BLOCKED_BY_OLD_PODS_TEXT: Final = " until an old pod is removed, but the update strategy waits for the new pod first"
_PLAN_STEP: Final = "To find how many nodes these workloads need together, run kschedctl plan with the same inputs"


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
    new_pods = {
        pod.workload: pod
        for pod in reversed(report.pods)
        if pod.origin == "new" and pod.outcome in ("Unschedulable", "NotCreated")
    }
    blocked_by_old_pods = {
        group.workload
        for group in report.pending
        if any([change.kind for change in fix.changes] == ["rollout"] for fix in group.suggestions)
    }
    invalid_workloads = {group.workload for group in report.pending if group.outcome == "Invalid"}
    has_named_strategy = False
    blocked_by_volume = {workload for blocker in volume_conflicts(report) for workload in blocker.workloads}
    for rollout in report.rollouts:
        if rollout.stuck and (workloads is None or rollout.workload in workloads):
            progress_text = f"{rollout.updated} updated, {rollout.old} old"
            state = f"{rollout.workload} is {sentences.rollout_state(report)} ({progress_text})"
            if rollout.workload in invalid_workloads:
                yield "rollout", f"{state}: the API server rejects its new pods"
            elif rollout.workload in blocked_by_volume:
                yield "rollout", f"{state}. {SHARED_VOLUME_ROLLOUT}"
            elif (pod := new_pods.get(rollout.workload)) is None:
                yield CAUSE_LABEL, f"{state}: {rollout.stuck}" if with_reasons else state
            elif pod.outcome == "NotCreated":
                yield "rollout", f"{state}: new pod {pod.name} cannot be created"
            elif rollout.workload in blocked_by_old_pods and not has_named_strategy:
                has_named_strategy = True
                yield CAUSE_LABEL, f"{state}: new pod {pod.name} is unschedulable{_BLOCKED_BY_OLD_PODS_TEXT}"
            elif rollout.workload in blocked_by_old_pods:
                yield "rollout", f"{state} for the same reason"
            else:
                yield "rollout", f"{state}: new pod {pod.name} is unschedulable"


def stranded_victims(report: Simulation) -> Iterator[tuple[str, str]]:
    """Say that preemption is why pods that run now are pending afterward."""
    pending_workloads = {group.workload for group in report.pending if group.outcome == "Unschedulable"}
    victim_workloads = [
        victim.workload
        for victim in report.evictions
        if victim.recreated and not victim.placed_on and victim.workload in pending_workloads
    ]
    if victim_workloads:
        pods_text = (
            f"{plural(len(victim_workloads), 'running pod')} of {join_names(list(dict.fromkeys(victim_workloads)), 2)}"
        )
        yield CAUSE_LABEL, f"{pods_text} would be evicted by higher-priority pods and then stay pending"


def pending_fixes(pending_groups: Sequence[PendingGroup]) -> Iterator[tuple[str, str]]:
    """Yield the verified fixes of the first groups, and then the steps of the causes that have none."""
    lack_nodes = [g for g in pending_groups if g.suggestions and g.suggestions[0].changes[0].kind == "new-node"]
    if len({group.workload for group in lack_nodes}) > 1:  # each count is for one workload, and they overlap
        yield "next step", f"Add nodes for {join_names([group.workload for group in lack_nodes], 2)}. {_PLAN_STEP}"
        covered = {cause.summary for cause in map(group_cause, lack_nodes) if cause}
        pending_groups = [
            group
            for group in pending_groups
            if group not in lack_nodes and (group.suggestions or not group.cause or group.cause.summary not in covered)
        ]
    workloads_by_rows: dict[tuple[tuple[str, str], ...], dict[str, None]] = {}
    advised_causes: set[str] = set()
    for group in sorted(pending_groups, key=lambda group: (not group.suggestions, group.already_pending)):
        cause = group_cause(group)
        if step := (group.held_by and kueue_next_step(group.held_by.code)) or STEP_BY_OUTCOME.get(group.outcome):
            cause = RootCause(code=group.outcome, summary=step, text="", next_step=step)
        is_own = not group.already_pending or (cause is not None and cause.decisive)
        rows = tuple(action_rows(cause if is_own else None, group.suggestions))
        # The figures in a step differ by workload, so the first of each cause stands for the others.
        if rows and (
            group.suggestions or rows in workloads_by_rows or not cause or cause.summary not in advised_causes
        ):
            workloads_by_rows.setdefault(rows, {})[group.workload] = None
            advised_causes.update([cause.summary] if cause else [])
    for ((label, text), *other_rows), workloads in list(workloads_by_rows.items())[:_MAX_GROUPS_WITH_FIXES]:
        yield label, f"{join_names(list(workloads), 2)}: {text}"
        yield from other_rows


def quota_fixes(
    groups: Sequence[NotCreatedGroup], increases: Sequence[QuotaIncrease] = (), *, in_rollout: bool = False
) -> Iterator[tuple[str, str]]:
    """Yield the next step if a ResourceQuota or another admission plugin blocks any of the pods."""
    incomplete = {g.workload: g.blocked_by.unset_fields for g in groups if g.blocked_by and g.blocked_by.unset_fields}
    if incomplete:
        step_text = unset_fields_advice(field for fields in incomplete.values() for field in fields)
        yield "next step", not_verified(f"{join_names(list(incomplete), 2)}: {step_text}")
    if any(group.blocked_by_quota and group.workload not in incomplete for group in groups):
        yield "next step", not_verified(quota_advice(increases, in_rollout=in_rollout))
    if stranded := [g.workload for g in groups if g.blocked_by and g.blocked_by.code == "never-evicted"]:
        yield "next step", not_verified(f"{join_names(list(dict.fromkeys(stranded)), 2)}: {TOLERATION_ADVICE}")
    yield from admission_fixes(groups)


def admission_fixes(groups: Sequence[NotCreatedGroup]) -> Iterator[tuple[str, str]]:
    """Yield the next step if a LimitRange or a deleted PriorityClass blocks any of the pods."""
    if workloads := list(dict.fromkeys(group.workload for group in groups if group.blocked_by_admission)):
        step_text = "to satisfy the current LimitRanges and PriorityClasses, or change those first"
        yield "next step", not_verified(f"Update the template of {join_names(workloads)} {step_text}")


def rejection_fixes(groups: Sequence[RefusedGroup]) -> Iterator[tuple[str, str]]:
    """Yield the next step if a kubelet rejects pods that bypass the scheduler."""
    if workloads := list(dict.fromkeys(group.workload for group in groups)):
        step_text = (
            "Unless the pods need that node's data or hardware, remove spec.nodeName to let the scheduler choose"
        )
        yield "next step", not_verified(f"{join_names(workloads)}: {step_text}")


def simulation_fix_rows(
    report: Simulation, workloads: Collection[str] | None = None, remedies: Sequence[RemedyReport] = ()
) -> Iterator[tuple[str, str]]:
    """Yield a simulation's fixes and notes.

    A gate passes the `workloads` that its findings are about, and its own `remedies`.
    """
    remedies = remedies or report.remedies
    pending = [group for group in report.pending if _includes_any_workload(group, workloads, report)]
    rows = list(remedy_rows(remedies, (group.cause for group in pending)))
    if rows and volume_conflicts(report) and [each.kind for each in remedies[0].changes] == ["rollout"]:
        rows[0] = "next step", f"or {rows[0][1][0].lower()}{rows[0][1][1:]}"  # it follows the blocker's step
    yield from rows
    not_created = [
        group
        for group in report.not_created
        if (workloads is None or group.workload in workloads) and not is_fixed(remedies, group.workload)
    ]
    in_rollout = not {rollout.workload for rollout in report.rollouts}.isdisjoint(
        group.workload for group in not_created
    )
    yield from quota_fixes(not_created, report.quota_increases, in_rollout=in_rollout)
    yield from rejection_fixes(
        [pod_group for pod_group in report.refused if workloads is None or pod_group.workload in workloads]
    )
    yield from () if is_complete(remedies) else group_fixes(report.groups)
    yield from (("next step", step_text) for step_text in caveat_steps(report.cluster.caveats) if report.fits)
    advised = {  # the finding has their step
        workload
        for caveat in report.cluster.caveats
        if caveat.code == "limit-range-rejected"
        for workload in caveat.workloads
    }
    pending = [group for group in pending if not (group.outcome == "Invalid" and group.workload in advised)]
    yield from pending_fixes([group for group in pending if not is_fixed(remedies, group.workload)])
    yield from (("note", note) for note in report.notes if note not in (*report.next_steps, *report.background_notes))


def _includes_any_workload(group: PendingGroup, workloads: Collection[str] | None, report: Simulation) -> bool:
    if workloads is None or group.workload in workloads:
        return True
    group_pod_names = set(group.pods)
    return any(pod.workload in workloads and f"{pod.namespace}/{pod.name}" in group_pod_names for pod in report.pods)
