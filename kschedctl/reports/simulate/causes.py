"""The top of a report on many pods: why pods do not run, and what would fix that."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence, Set
from functools import partial
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.document import Block, FactList, MediaSpecificBlock, ReasonsForPods, ReasonsTable
from kschedctl.reports.explain.cause_summary import cause_text
from kschedctl.reports.explain.rejection_reasons import eligible_first
from kschedctl.reports.next_steps import caveat_steps
from kschedctl.reports.output_media import DEFAULT_MEDIA, NON_DEFAULT_MEDIA
from kschedctl.reports.quota_increases import QuotaIncrease, quota_advice
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate import sentences
from kschedctl.reports.simulate.model import NotCreatedGroup, PendingGroup, RefusedGroup, Rollout, Simulation
from kschedctl.reports.simulate.other_schedulers import pending_message
from kschedctl.reports.simulate.pod_groups import group_fixes
from kschedctl.reports.suggest.general_advice import (
    ADVICE_BY_OUTCOME,
    fallback_clause,
    is_alternative,
    next_steps,
)
from kschedctl.reports.suggest.sentences import fix_rows, with_leading_clause

_MAX_GROUPS_WITH_FIXES: Final = 5
_MAX_CAUSES: Final = 3
_BLOCKED_BY_OLD_PODS_TEXT: Final = (
    " until an old pod is removed, but the update strategy waits for the new pod first"
)
_NODE_COUNTS_NOTE: Final = (
    "Each node count is for that workload alone, so plan for their sum. To search for the cheapest total, run "
    "kschedctl plan with the same inputs and --catalogue FILE"
)


def stuck_rollouts(report: Simulation, workloads: Collection[str] | None = None) -> Iterator[tuple[str, str]]:
    """Yield how far each stuck rollout got, and why. A gate passes the `workloads` that its findings are about."""
    for rollout in report.rollouts:
        if rollout.stuck and (workloads is None or rollout.workload in workloads):
            progress = f"{rollout.updated} updated, {rollout.old} old"
            yield (
                "rollout",
                (
                    f"{rollout.workload} is {sentences.rollout_state(report)} "
                    f"({progress}): {_stuck_reason(rollout, report)}"
                ),
            )


def blocker_rows(report: Simulation) -> Iterator[tuple[str, str]]:
    """Yield the causes outside the scheduler: stuck rollouts, uncreated or rejected pods, stranded victims."""
    yield from stuck_rollouts(report)
    yield from sentences.not_created_rows(report.not_created)
    yield from sentences.kubelet_rejection_rows(report.refused)
    pending = {group.workload for group in report.pending if group.outcome == "Unschedulable"}
    victims = [
        v.workload for v in report.evictions if v.recreated and not v.placed_on and v.workload in pending
    ]
    if victims:
        pods_text = f"{plural(len(victims), 'running pod')} of {join_names(list(dict.fromkeys(victims)), 2)}"
        yield "preempted", f"{pods_text} would be evicted by higher-priority pods and then stay pending"


def _stuck_reason(rollout: Rollout, report: Simulation) -> str:
    """Name the new pod that blocks a rollout. The pod's own reasons follow, so its event is not repeated."""
    for pod in report.pods:
        if pod.workload == rollout.workload and pod.origin == "new":
            if pod.outcome == "Unschedulable":
                workload_fixes = (
                    fix for g in report.pending if g.workload == pod.workload for fix in g.suggestions
                )
                by_old_pods = any(
                    [change.kind for change in fix.changes] == ["rollout"] for fix in workload_fixes
                )
                return (
                    f"new pod {pod.name} is unschedulable{_BLOCKED_BY_OLD_PODS_TEXT if by_old_pods else ''}"
                )
            if pod.outcome == "NotCreated":
                return f"new pod {pod.name} cannot be created"
    return rollout.stuck


def pending_reasons(pending: Sequence[PendingGroup], explained: Set[str] = frozenset()) -> Iterator[Block]:
    """Yield the causes, except for the pods that are already `explained`, and then the reasons tables.

    Pods that were pending before any change get their own table.
    """
    yield FactList.from_pairs(_cause_rows([group for group in pending if not explained >= set(group.pods)]))
    for already_pending, title in (
        (False, "pending pods and reasons"),
        (True, "already pending pods and reasons"),
    ):
        if groups := [group for group in pending if group.already_pending == already_pending]:
            yield MediaSpecificBlock(DEFAULT_MEDIA, partial(_reasons_table, title, groups, brief=True))
            yield MediaSpecificBlock(NON_DEFAULT_MEDIA, partial(_reasons_table, title, groups, brief=False))


def _cause_rows(pending: Sequence[PendingGroup]) -> Iterator[tuple[str, str]]:
    """Sum up the most common causes, unless each group has only one reason in the table."""
    groups = [group for group in pending if not group.already_pending] or pending
    if any(len(group.reasons) > 1 for group in groups):
        yield from common_causes(groups)


def common_causes(groups: Sequence[PendingGroup], more_suffix: str = " below") -> Iterator[tuple[str, str]]:
    """Yield the most common causes with their workloads. `more_suffix` says where to find the others."""
    by_cause: dict[str, dict[str, None]] = {}
    for group in groups:
        if text := cause_text(group.reasons, with_cordons=False):  # usually the simulated drain's own
            by_cause.setdefault(text, {})[group.workload] = None
    for text, workloads in sorted(by_cause.items(), key=lambda item: -len(item[1]))[:_MAX_CAUSES]:
        yield "cause", f"{join_names(list(workloads), 2)}: {text}"
    if (count := len(by_cause) - _MAX_CAUSES) > 0:
        yield "cause", plural(count, "more cause") + more_suffix


def _reasons_table(title: str, groups: Sequence[PendingGroup], *, brief: bool) -> ReasonsTable:
    """Tabulate the reasons. A brief table of many groups shows one example for each set of reasons."""
    similar: dict[object, list[tuple[PendingGroup, ReasonsForPods]]] = {}
    for index, group in enumerate(groups):
        reasons = eligible_first(group.reasons) if brief else group.reasons
        should_merge = brief and reasons and reasons[0].cause.code and len(groups) > _MAX_GROUPS_WITH_FIXES
        row = ReasonsForPods(
            sentences.pending_group_title(group),
            sentences.pending_group_title(group, 0),
            reasons,
            pending_message(group),
        )
        own = frozenset((reason.cause.code, reason.cause.key, reason.too_large) for reason in reasons)
        similar.setdefault((reasons[0].cause.code, own) if should_merge else index, []).append((group, row))
    rows = []
    for (first, row), *others in similar.values():
        pods = plural(first.count + sum(group.count for group, _ in others), "pod")
        pods_text = f"{pods} with the same main reason as {first.workload}"
        rows.append(ReasonsForPods(pods_text, pods_text, row.reasons) if others else row)
    return ReasonsTable(title, rows)


def pending_fixes(pending: Sequence[PendingGroup]) -> Iterator[tuple[str, str]]:
    """Yield next steps for the groups that lack a good fix, then the fixes for the first groups."""
    steps: dict[str, dict[str, None]] = {}
    for group in (group for group in pending if not group.already_pending):
        by_outcome = ADVICE_BY_OUTCOME.get(group.outcome)
        for step in [by_outcome] if by_outcome else next_steps(group.reasons, group.suggestions):
            steps.setdefault(step, {})[group.workload] = None
    advised_workloads: set[str] = set()
    for step, workloads in list(steps.items())[:_MAX_GROUPS_WITH_FIXES]:
        advised_workloads.update(workloads)
        yield "next step", f"{join_names(list(workloads))}: {step}"
    groups = sorted(
        (group for group in pending if group.suggestions), key=lambda group: group.already_pending
    )
    groups_by_fixes: dict[object, list[PendingGroup]] = {}
    for index, group in enumerate(groups):
        should_merge = len(pending) > _MAX_GROUPS_WITH_FIXES
        key = tuple((fix.text, fix.risk, fix.remaining) for fix in group.suggestions)
        groups_by_fixes.setdefault(key if should_merge else index, []).append(group)
    for first, *others in list(groups_by_fixes.values())[:_MAX_GROUPS_WITH_FIXES]:
        is_fallback = first.workload in advised_workloads and is_alternative(first.reasons, first.suggestions)
        clause = fallback_clause(first.reasons) if len(steps) == 1 else "If its next step is not an option"
        for label, text in with_leading_clause(fix_rows(first.suggestions), clause if is_fallback else ""):
            yield label, f"{first.workload}: {text}" if label else text
        if others:
            yield "", f"The same fix was verified for {join_names([group.workload for group in others], 2)}"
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
        step = "to satisfy the current LimitRanges and PriorityClasses, or change those first"
        yield "next step", f"Update the template of {join_names(workloads)} {step}"


def rejection_fixes(groups: Sequence[RefusedGroup]) -> Iterator[tuple[str, str]]:
    """Yield the next step if a kubelet rejects pods that bypass the scheduler."""
    if workloads := list(dict.fromkeys(group.workload for group in groups)):
        step = "Unless the pods need that node's data or hardware, remove spec.nodeName to let the scheduler choose"
        yield "next step", f"{join_names(workloads)}: {step}"


def simulation_fix_rows(
    report: Simulation, workloads: Collection[str] | None = None
) -> Iterator[tuple[str, str]]:
    """Yield a simulation's fixes and notes. A gate passes the `workloads` that its findings are about."""
    not_created = [g for g in report.not_created if workloads is None or g.workload in workloads]
    in_rollout = not {r.workload for r in report.rollouts}.isdisjoint(group.workload for group in not_created)
    yield from quota_fixes(not_created, report.quota_increases, in_rollout=in_rollout)
    yield from rejection_fixes([g for g in report.refused if workloads is None or g.workload in workloads])
    yield from (("next step", step) for step in report.next_steps)
    yield from group_fixes(report.groups)
    yield from (("next step", step) for step in caveat_steps(report.cluster.caveats) if report.fits)
    yield from pending_fixes(
        [group for group in report.pending if _includes_any_workload(group, workloads, report)]
    )
    yield from (("note", note) for note in report.notes if note not in report.next_steps)


def _includes_any_workload(
    group: PendingGroup, workloads: Collection[str] | None, report: Simulation
) -> bool:
    if workloads is None or group.workload in workloads:
        return True
    names = set(group.pods)
    return any(pod.workload in workloads and f"{pod.namespace}/{pod.name}" in names for pod in report.pods)
