"""The pod group cycle since 1.37, which stops once minCount is unreachable and preempts for the whole group."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.gangs.composite import HierarchyResult, try_place_hierarchy
from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.decision import GroupDecision, GroupVerdict, MemberDecision
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.group_conditions import (
    condition_to_write,
    outcome_from_status,
    validation_failure,
)
from kschedctl.control_plane.scheduler.gangs.placements import NO_PLACEMENTS
from kschedctl.control_plane.scheduler.gangs.preemption import (
    GroupPreemption,
    preempt_for_assignments,
    with_node_ranks,
)
from kschedctl.control_plane.scheduler.gangs.result import GroupResult, MemberAttempt
from kschedctl.control_plane.scheduler.gangs.status import (
    GROUP_UNSCHEDULABLE_MESSAGE,
    GroupStatus,
    error_status,
    unschedulable_status,
)
from kschedctl.control_plane.scheduler.gangs.validation import validate_pod_group
from kschedctl.control_plane.scheduler.plugins.default_preemption import DefaultPreemption


def schedule_pod_group(context: GroupContext, root: QueuedGroup) -> GroupDecision:
    """Run the cycle. Only the cluster's search start index changes."""
    if context.facts.groups.children_by_age:
        root = root.sorted_by_age()
    if (error_text := validate_pod_group(context, root)) is not None:
        return validation_failure(context, root, error_text, write_conditions=True)
    with context.in_flight(root.pods()):
        return _run_cycle(context, root)


def _run_cycle(context: GroupContext, root: QueuedGroup) -> GroupDecision:
    hierarchy = try_place_hierarchy(context, root)
    root_status = hierarchy.results[root].status
    root_code = root_status.code
    if context.facts.groups.failure_messages_name_parent:
        hierarchy.propagate_ancestor_failure(root)
    else:
        hierarchy.propagate_statuses()
    original_statuses = {group: group_result.status.copy() for group, group_result in hierarchy.results.items()}
    runs_post_filter = root_code is Code.UNSCHEDULABLE and context.may_preempt
    preemption = _run_group_post_filter_plugins(context, root, hierarchy) if runs_post_filter else None
    if preemption is not None and (preemption.status.message or context.failure_prefix):
        _append_preemption_message(hierarchy, preemption.status)
    successful_preemption = preemption if preemption is not None and preemption.status.succeeded else None
    verdicts = tuple(
        _group_verdict(context, hierarchy.results[group], original_statuses[group], successful_preemption)
        for group in root.in_verdict_order()
    )
    if context.facts.groups.failures_clear_nominations:
        verdicts = tuple(_with_nominations(verdict, root_failed=root_code is not Code.SUCCESS) for verdict in verdicts)
    return GroupDecision(
        root,
        context.cluster,
        context.framework,
        verdicts,
        None if preemption is None else preemption.status.message,
        () if preemption is None else preemption.victims,
        None if preemption is None else preemption.apply_side_effects,
    )


def _with_nominations(verdict: GroupVerdict, *, root_failed: bool) -> GroupVerdict:
    """Clear the nominations that preemption did not renew if the root group failed, and keep all otherwise."""
    members = (
        replace(member, nomination=(member.nomination or "") if root_failed else None) for member in verdict.members
    )
    return replace(verdict, members=tuple(members))


def _append_preemption_message(hierarchy: HierarchyResult, preemption_status: GroupStatus) -> None:
    """Append the preemption message to every group's status. A shared status gets it once per group."""
    for group_result in hierarchy.results.values():
        if preemption_status.code is Code.ERROR:
            group_result.status = preemption_status
        else:
            group_result.status.reasons.append(preemption_status.message)


def _run_group_post_filter_plugins(
    context: GroupContext, root: QueuedGroup, hierarchy: HierarchyResult
) -> GroupPreemption:
    """Run the PodGroupPostFilter plugins in order."""
    reasons: list[str] = []
    side_effects: list[Callable[[], None]] = []
    for plugin_name in context.framework.profile.plugins(ExtensionPoint.POD_GROUP_POST_FILTER):
        if plugin_name == DefaultPreemption.spec.name:
            retry_placement = partial(_retry_placement, with_node_ranks(context, root), root)
            plugin_result = preempt_for_assignments(context, root, retry_placement)
        else:
            plugin_result = _run_post_filter_plugin(context, root, hierarchy, plugin_name)
        if plugin_result.apply_side_effects is not None:
            side_effects.append(plugin_result.apply_side_effects)
        if plugin_result.status.code in (Code.SUCCESS, Code.UNRESOLVABLE):
            return replace(plugin_result, apply_side_effects=_chain_callbacks(side_effects))
        if plugin_result.status.code is Code.ERROR:
            error_text = f'error in "{plugin_name}" PodGroupPostFilter plugins: {plugin_result.status.message}'
            return GroupPreemption(error_status(error_text))
        reasons += plugin_result.status.reasons
    return GroupPreemption(unschedulable_status(*reasons), apply_side_effects=_chain_callbacks(side_effects))


def _chain_callbacks(callbacks: Sequence[Callable[[], None]]) -> Callable[[], None]:
    def run_all() -> None:
        for callback in callbacks:
            callback()

    return run_all


def _run_post_filter_plugin(
    context: GroupContext, root: QueuedGroup, hierarchy: HierarchyResult, plugin_name: str
) -> GroupPreemption:
    plugin = context.framework.plugin(plugin_name)
    members = hierarchy.plugin_states(plugin_name)
    result = plugin.group_post_filter(context.pod_group_info(root), members, context.cluster)
    if result is None:
        return GroupPreemption(unschedulable_status())
    status = GroupStatus(result.status.code, list(result.status.reasons))
    return GroupPreemption(status, apply_side_effects=result.apply)


def _retry_placement(context: GroupContext, root: QueuedGroup) -> tuple[GroupStatus, Sequence[MemberAttempt]]:
    hierarchy = try_place_hierarchy(context, root)
    members = hierarchy.assigned_members() if context.node_ranks is None else hierarchy.placed_members()
    return hierarchy.results[root].status, members


def _group_verdict(
    context: GroupContext, group_result: GroupResult, original_status: GroupStatus, preemption: GroupPreemption | None
) -> GroupVerdict:
    group = group_result.group
    status = group_result.status
    placement = group_result.chosen_placement
    members = tuple(
        _member_decision(context, group_result, original_status, preemption, pod, group_result.attempt_at(index))
        for index, pod in enumerate(group.members)
    )
    return GroupVerdict(
        group=group,
        outcome=outcome_from_status(status, waits_for_preemption=preemption is not None),
        message=status.message,
        condition=condition_to_write(context, group, status),
        placement=placement.name if placement is not None and status.succeeded else "",
        placements=[result for result in group_result.placements if result.placement.name],
        members=members,
    )


def _member_decision(
    context: GroupContext,
    group_result: GroupResult,
    original_status: GroupStatus,
    preemption: GroupPreemption | None,
    pod: PodRecord,
    attempt: MemberAttempt | None,
) -> MemberDecision:
    status = group_result.status
    parent_text = f'parent pod group "{group_result.group.key[1]}"'
    names_parent = context.facts.groups.failure_messages_name_parent
    if status.code is Code.ERROR:
        group_message = f"{parent_text} encountered an error" if names_parent else status.message
        is_own_error = attempt is not None and attempt.code is Code.ERROR
        error_text = attempt.message if attempt is not None and is_own_error else group_message
        return MemberDecision(pod, attempt, message=error_text, is_own_failure=is_own_error, error=True, nomination="")
    nomination = _nominated_node(context, preemption, pod)
    fits_alone = attempt.fits if attempt is not None else original_status.message != NO_PLACEMENTS
    if names_parent and fits_alone and not status.succeeded:
        return MemberDecision(pod, attempt, message=f"{parent_text} is unschedulable", nomination=nomination)
    if attempt is None:
        return MemberDecision(pod, None, message=original_status.message, nomination=nomination)
    if not attempt.fits:
        keeps_nomination = attempt.reserve_rejection is None and attempt.decision.keeps_nomination
        new_nomination = nomination if nomination is not None or keeps_nomination else ""
        return MemberDecision(pod, attempt, message=attempt.message, is_own_failure=True, nomination=new_nomination)
    if status.succeeded:
        return MemberDecision(pod, attempt, selected_row=attempt.placed_row)
    if preemption is not None:
        return MemberDecision(pod, attempt, message=status.message, nomination=nomination)
    return MemberDecision(pod, attempt, message=f"{GROUP_UNSCHEDULABLE_MESSAGE}, {status.message}", nomination="")


def _nominated_node(context: GroupContext, preemption: GroupPreemption | None, pod: PodRecord) -> str | None:
    """Return the node that group preemption nominates for a member, or None to leave it unchanged."""
    if preemption is None:
        return None
    if preemption.keeps_nominations:
        return context.cluster.node_to_try_first(pod) or None
    return context.node_name(preemption.nodes[pod.id]) if pod.id in preemption.nodes else None
