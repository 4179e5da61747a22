"""The top of a report on many pods: why pods do not run, and what would fix that."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence, Set
from functools import partial
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.document import Block, FactList, MediaSpecificBlock, ReasonsForPods, ReasonsTable
from kschedctl.reports.explain.cause_summary import cause_text
from kschedctl.reports.explain.rejection_reasons import eligible_first
from kschedctl.reports.kueue.document import kueue_next_step
from kschedctl.reports.next_steps import caveat_steps
from kschedctl.reports.output_media import DEFAULT_MEDIA, NON_DEFAULT_MEDIA
from kschedctl.reports.quota_increases import QuotaIncrease, quota_advice
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate import sentences
from kschedctl.reports.simulate.model import NotCreatedGroup, PendingGroup, RefusedGroup, Rollout, Simulation
from kschedctl.reports.simulate.other_schedulers import pending_message
from kschedctl.reports.simulate.pod_groups import group_fixes
from kschedctl.reports.suggest.general_advice import ADVICE_BY_OUTCOME, fallback_clause, is_alternative, next_steps
from kschedctl.reports.suggest.sentences import fix_rows, with_leading_clause

_MAX_GROUPS_WITH_FIXES: Final = 5
_MAX_CAUSES: Final = 3
_BLOCKED_BY_OLD_PODS_TEXT: Final = " until an old pod is removed, but the update strategy waits for the new pod first"
_NODE_COUNTS_NOTE: Final = (
    "Each node count is for that workload alone, so plan for their sum. To search for the cheapest total, run "
    "kschedctl plan with the same inputs and --catalogue FILE"
)


def stuck_rollouts(report: Simulation, workloads: Collection[str] | None = None) -> Iterator[tuple[str, str]]:
    """Yield how far each stuck rollout got, and why. A gate passes the `workloads` that its findings are about."""
    for rollout in report.rollouts:
        if rollout.stuck and (workloads is None or rollout.workload in workloads):
            progress_text = f"{rollout.updated} updated, {rollout.old} old"
            yield (
                "rollout",
                (
                    f"{rollout.workload} is {sentences.rollout_state(report)} "
                    f"({progress_text}): {_stuck_reason(rollout, report)}"
                ),
            )


def blocker_rows(report: Simulation) -> Iterator[tuple[str, str]]:
    """Yield the causes outside the scheduler: stuck rollouts, uncreated or rejected pods, stranded victims."""
    yield from stuck_rollouts(report)
    yield from sentences.not_created_rows(report.not_created)
    yield from sentences.kubelet_rejection_rows(report.refused)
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
        yield "preempted", f"{pods_text} would be evicted by higher-priority pods and then stay pending"


def _stuck_reason(rollout: Rollout, report: Simulation) -> str:
    """Name the new pod that blocks a rollout. The pod's own reasons follow, so its event is not repeated."""
    for pod in report.pods:
        if pod.workload == rollout.workload and pod.origin == "new":
            if pod.outcome == "Unschedulable":
                workload_fixes = (
                    fix
                    for pod_group in report.pending
                    if pod_group.workload == pod.workload
                    for fix in pod_group.suggestions
                )
                by_old_pods = any([change.kind for change in fix.changes] == ["rollout"] for fix in workload_fixes)
                return f"new pod {pod.name} is unschedulable{_BLOCKED_BY_OLD_PODS_TEXT if by_old_pods else ''}"
            if pod.outcome == "NotCreated":
                return f"new pod {pod.name} cannot be created"
    return rollout.stuck


def pending_reasons(pending_groups: Sequence[PendingGroup], explained_pods: Set[str] = frozenset()) -> Iterator[Block]:
    """Yield the causes, except for the pods that are already `explained_pods`, and then the reasons tables.

    Pods that were pending before any change get their own table.
    """
    yield FactList.from_pairs(
        _cause_rows([group for group in pending_groups if not explained_pods >= set(group.pods)])
    )
    for already_pending, title in ((False, "pending pods and reasons"), (True, "already pending pods and reasons")):
        if groups := [group for group in pending_groups if group.already_pending == already_pending]:
            yield MediaSpecificBlock(DEFAULT_MEDIA, partial(_reasons_table, title, groups, brief=True))
            yield MediaSpecificBlock(NON_DEFAULT_MEDIA, partial(_reasons_table, title, groups, brief=False))


def _cause_rows(pending_groups: Sequence[PendingGroup]) -> Iterator[tuple[str, str]]:
    """Sum up the most common causes, unless each group has only one reason in the table."""
    groups = [group for group in pending_groups if not group.already_pending] or pending_groups
    if any(len(group.reasons) > 1 for group in groups):
        yield from common_causes(groups)


def common_causes(groups: Sequence[PendingGroup], more_suffix: str = " below") -> Iterator[tuple[str, str]]:
    """Yield the most common causes with their workloads. `more_suffix` says where to find the others."""
    workloads_by_cause: dict[str, dict[str, None]] = {}
    for group in groups:
        if cause_summary := cause_text(group.reasons, with_cordons=False):  # usually the simulated drain's own
            workloads_by_cause.setdefault(cause_summary, {})[group.workload] = None
    for cause_summary, workloads in sorted(
        workloads_by_cause.items(), key=lambda cause_and_workloads: -len(cause_and_workloads[1])
    )[:_MAX_CAUSES]:
        yield "cause", f"{join_names(list(workloads), 2)}: {cause_summary}"
    if (omitted_count := len(workloads_by_cause) - _MAX_CAUSES) > 0:
        yield "cause", plural(omitted_count, "more cause") + more_suffix


def _reasons_table(title: str, groups: Sequence[PendingGroup], *, brief: bool) -> ReasonsTable:
    """Tabulate the reasons. A brief table of many groups shows one example for each set of reasons."""
    rows_by_main_reason: dict[object, list[tuple[PendingGroup, ReasonsForPods]]] = {}
    for index, group in enumerate(groups):
        reasons = eligible_first(group.reasons) if brief else group.reasons
        should_merge = brief and reasons and reasons[0].cause.code and len(groups) > _MAX_GROUPS_WITH_FIXES
        reasons_row = ReasonsForPods(
            sentences.pending_group_title(group),
            sentences.pending_group_title(group, 0),
            reasons,
            pending_message(group),
        )
        cause_signature = frozenset((reason.cause.code, reason.cause.key, reason.too_large) for reason in reasons)
        rows_by_main_reason.setdefault((reasons[0].cause.code, cause_signature) if should_merge else index, []).append(
            (group, reasons_row)
        )
    rows = []
    for (first_group, reasons_row), *similar_groups in rows_by_main_reason.values():
        pod_count_text = plural(first_group.count + sum(group.count for group, _ in similar_groups), "pod")
        pods_text = f"{pod_count_text} with the same main reason as {first_group.workload}"
        rows.append(ReasonsForPods(pods_text, pods_text, reasons_row.reasons) if similar_groups else reasons_row)
    return ReasonsTable(title, rows)


def pending_fixes(pending_groups: Sequence[PendingGroup]) -> Iterator[tuple[str, str]]:
    """Yield next steps for the groups that lack a good fix, then the fixes for the first groups."""
    workloads_by_step: dict[str, dict[str, None]] = {}
    for group in (group for group in pending_groups if not group.already_pending):
        outcome_advice = (group.held_by and kueue_next_step(group.held_by.code)) or ADVICE_BY_OUTCOME.get(
            group.outcome
        )
        for step_text in [outcome_advice] if outcome_advice else next_steps(group.reasons, group.suggestions):
            workloads_by_step.setdefault(step_text, {})[group.workload] = None
    advised_workloads: set[str] = set()
    for step_text, workloads in list(workloads_by_step.items())[:_MAX_GROUPS_WITH_FIXES]:
        advised_workloads.update(workloads)
        yield "next step", f"{join_names(list(workloads))}: {step_text}"
    groups = sorted((group for group in pending_groups if group.suggestions), key=lambda group: group.already_pending)
    groups_by_fixes: dict[object, list[PendingGroup]] = {}
    for index, group in enumerate(groups):
        should_merge = len(pending_groups) > _MAX_GROUPS_WITH_FIXES
        fix_signature = tuple((fix.text, fix.risk, fix.remaining) for fix in group.suggestions)
        groups_by_fixes.setdefault(fix_signature if should_merge else index, []).append(group)
    for first_group, *similar_groups in list(groups_by_fixes.values())[:_MAX_GROUPS_WITH_FIXES]:
        is_fallback = first_group.workload in advised_workloads and is_alternative(
            first_group.reasons, first_group.suggestions
        )
        leading_clause = (
            fallback_clause(first_group.reasons)
            if len(workloads_by_step) == 1
            else "If its next step is not an option"
        )
        for label, fix_text in with_leading_clause(
            fix_rows(first_group.suggestions), leading_clause if is_fallback else ""
        ):
            yield label, f"{first_group.workload}: {fix_text}" if label else fix_text
        if similar_groups:
            yield ("", f"The same fix was verified for {join_names([group.workload for group in similar_groups], 2)}")
    if sum(group.suggestions[0].changes[0].kind == "new-node" for group in groups) > 1:
        yield "", _NODE_COUNTS_NOTE


def quota_fixes(
    groups: Sequence[NotCreatedGroup], increases: Sequence[QuotaIncrease] = (), *, in_rollout: bool = False
) -> Iterator[tuple[str, str]]:
    """Yield the next step if a ResourceQuota or another admission plugin blocks any of the pods."""
    if any(group.blocked_by_quota for group in groups):
        yield "next step", quota_advice(increases, in_rollout=in_rollout)
    yield from admission_fixes(groups)


def admission_fixes(groups: Sequence[NotCreatedGroup]) -> Iterator[tuple[str, str]]:
    """Yield the next step if a LimitRange or a deleted PriorityClass blocks any of the pods."""
    if workloads := list(dict.fromkeys(group.workload for group in groups if group.blocked_by_admission)):
        step_text = "to satisfy the current LimitRanges and PriorityClasses, or change those first"
        yield "next step", f"Update the template of {join_names(workloads)} {step_text}"


def rejection_fixes(groups: Sequence[RefusedGroup]) -> Iterator[tuple[str, str]]:
    """Yield the next step if a kubelet rejects pods that bypass the scheduler."""
    if workloads := list(dict.fromkeys(group.workload for group in groups)):
        step_text = (
            "Unless the pods need that node's data or hardware, remove spec.nodeName to let the scheduler choose"
        )
        yield "next step", f"{join_names(workloads)}: {step_text}"


def simulation_fix_rows(report: Simulation, workloads: Collection[str] | None = None) -> Iterator[tuple[str, str]]:
    """Yield a simulation's fixes and notes. A gate passes the `workloads` that its findings are about."""
    not_created = [
        pod_group for pod_group in report.not_created if workloads is None or pod_group.workload in workloads
    ]
    in_rollout = not {rollout.workload for rollout in report.rollouts}.isdisjoint(
        group.workload for group in not_created
    )
    yield from quota_fixes(not_created, report.quota_increases, in_rollout=in_rollout)
    yield from rejection_fixes(
        [pod_group for pod_group in report.refused if workloads is None or pod_group.workload in workloads]
    )
    yield from (("next step", step_text) for step_text in report.next_steps)
    yield from group_fixes(report.groups)
    yield from (("next step", step_text) for step_text in caveat_steps(report.cluster.caveats) if report.fits)
    yield from pending_fixes([group for group in report.pending if _includes_any_workload(group, workloads, report)])
    yield from (("note", note) for note in report.notes if note not in report.next_steps)


def _includes_any_workload(group: PendingGroup, workloads: Collection[str] | None, report: Simulation) -> bool:
    if workloads is None or group.workload in workloads:
        return True
    group_pod_names = set(group.pods)
    return any(pod.workload in workloads and f"{pod.namespace}/{pod.name}" in group_pod_names for pod in report.pods)
