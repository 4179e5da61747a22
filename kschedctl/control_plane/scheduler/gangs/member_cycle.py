"""The 1.36 pod group cycle. Members preempt individually, or as a group with WorkloadAwarePreemption."""

from __future__ import annotations

from functools import partial

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.post_filter import SKIP_POST_FILTER, PostFilterMode
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.placement import Placement
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.decision import GroupDecision, GroupVerdict, MemberDecision
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.group_conditions import (
    condition_to_write,
    outcome_from_status,
    validation_failure,
)
from kschedctl.control_plane.scheduler.gangs.member_placement import place_all_members
from kschedctl.control_plane.scheduler.gangs.placements import GROUP_NOT_FOUND_TEMPLATE, find_best_placement
from kschedctl.control_plane.scheduler.gangs.preemption import GroupPreemption, preempt_by_rescheduling
from kschedctl.control_plane.scheduler.gangs.result import GroupResult, MemberAttempt
from kschedctl.control_plane.scheduler.gangs.status import (
    GROUP_UNSCHEDULABLE_MESSAGE,
    error_status,
    unschedulable_status,
)
from kschedctl.control_plane.scheduler.gangs.validation import scheduler_name_mismatch
from kschedctl.control_plane.scheduler.plugins.default_preemption import DefaultPreemption

PLACEMENT_LIMITATION = "not eligible due to placement-based pod group scheduling limitation"
GROUP_NOT_FOUND = "pod group for pod not found"
REASON_WORKLOAD_AWARE_PREEMPTION = "not eligible due to workload aware preemption enabled"
REASON_CONSTRAINTS_UNSUPPORTED = (
    "workload aware preemption is not supported for pod groups with scheduling constraints"
)
REASON_PREEMPTION_NOT_REGISTERED = "default preemption plugin is not registered, workload aware preemption is disabled"


def schedule_pod_group(context: GroupContext, root: QueuedGroup) -> GroupDecision:
    """Run the cycle. Only the cluster's search start index changes."""
    if (error_text := scheduler_name_mismatch(root)) is not None:
        return validation_failure(context, root, error_text, write_conditions=False)
    context.capture_affinity_rows()
    with context.in_flight(root.members):
        return _run_cycle(context, root)


def _run_cycle(context: GroupContext, root: QueuedGroup) -> GroupDecision:
    post_filter = PostFilterMode(skip_preemption_message=_member_preemption_blocker(context, root))
    result = _pod_group_scheduling_algorithm(context, root, post_filter)
    preemption: GroupPreemption | None = None
    may_preempt = context.is_gate_enabled("WorkloadAwarePreemption") and context.may_preempt
    if may_preempt and result.status.code is Code.UNSCHEDULABLE:
        preemption = _run_workload_aware_preemption(context, root)
        if preemption.status.succeeded:
            result.waits_for_preemption = True
        elif preemption.status.code is Code.ERROR:
            result.status = preemption.status
        else:
            result.status.reasons.append(preemption.status.message)
    members = tuple(_member_decision(context, result, pod, result.attempt_at(i)) for i, pod in enumerate(root.members))
    verdict = GroupVerdict(
        group=root,
        outcome=outcome_from_status(result.status, waits_for_preemption=result.waits_for_preemption),
        message=result.status.message,
        condition=condition_to_write(context, root, result.status),
        placement=result.chosen_placement.name if result.chosen_placement is not None and result.feasible else "",
        placements=[tried for tried in result.placements if tried.placement.name],
        members=members,
    )
    victims = list(preemption.victims) if preemption is not None else []
    victims += (pod for attempt in result.attempts if attempt.preempts for pod in _member_victims(attempt))
    preemption_message = None if preemption is None else preemption.status.message
    unique_victims = tuple(dict.fromkeys(victims))
    return GroupDecision(root, context.cluster, context.framework, (verdict,), preemption_message, unique_victims)


def _pod_group_scheduling_algorithm(
    context: GroupContext, root: QueuedGroup, post_filter: PostFilterMode
) -> GroupResult:
    """Try to place the group, undo the changes, and return the result."""
    place_members = partial(place_all_members, context, root, post_filter=post_filter)
    if not context.is_topology_aware:
        with context.trial():
            return place_members(None)

    def try_placement(placement: Placement) -> GroupResult:
        return place_members(placement.rows)

    rows = context.cluster.present.order
    return find_best_placement(context, root, rows, try_placement, lambda group_result: group_result.assigned)


def _member_preemption_blocker(context: GroupContext, root: QueuedGroup) -> str:
    """Return why individual members may not preempt, or an empty string if they may."""
    if context.is_topology_aware:
        if root.api_object is None:
            return GROUP_NOT_FOUND
        if root.api_object.spec.scheduling_constraints is not None:
            return PLACEMENT_LIMITATION
    return REASON_WORKLOAD_AWARE_PREEMPTION if context.is_gate_enabled("WorkloadAwarePreemption") else ""


def _run_workload_aware_preemption(context: GroupContext, root: QueuedGroup) -> GroupPreemption:
    if not context.framework.runs_plugin_at(DefaultPreemption.spec.name, ExtensionPoint.POST_FILTER):
        return GroupPreemption(unschedulable_status(REASON_PREEMPTION_NOT_REGISTERED))
    if root.api_object is None:
        error_text = f"failed to get pod group object: {GROUP_NOT_FOUND_TEMPLATE.format(root.key[1])}"
        return GroupPreemption(error_status(error_text))
    if root.topology_key is not None:
        return GroupPreemption(unschedulable_status(REASON_CONSTRAINTS_UNSUPPORTED))
    try_place_group = partial(_pod_group_scheduling_algorithm, context, root, SKIP_POST_FILTER)
    return preempt_by_rescheduling(context, root, try_place_group)


def _member_victims(attempt: MemberAttempt) -> tuple[int, ...]:
    preemption = attempt.decision.preemption
    assert preemption is not None
    assert preemption.nominated is not None
    return preemption.candidates[preemption.nominated].victims


def _member_decision(
    context: GroupContext, group_result: GroupResult, pod: PodRecord, attempt: MemberAttempt | None
) -> MemberDecision:
    status = group_result.status
    if status.code is Code.ERROR:
        is_own_error = attempt is not None and attempt.code is Code.ERROR
        error_text = attempt.message if attempt is not None and is_own_error else status.message
        return MemberDecision(pod, attempt, message=error_text, is_own_failure=is_own_error, error=True, nomination="")
    if attempt is None:
        return MemberDecision(pod, None, message=status.message)
    if attempt.fits:
        if status.succeeded:
            return MemberDecision(pod, attempt, selected_row=attempt.placed_row)
        if group_result.waits_for_preemption:
            assert attempt.placed_row is not None
            node = context.cluster.nodes.names[attempt.placed_row]
            return MemberDecision(pod, attempt, message=status.message, nomination=node)
    elif not attempt.preempts or group_result.waits_for_preemption:
        nomination = _own_nomination(attempt)
        return MemberDecision(pod, attempt, message=attempt.message, is_own_failure=True, nomination=nomination)
    message = f"{GROUP_UNSCHEDULABLE_MESSAGE}, {attempt.permit_wait_reason}"
    return MemberDecision(pod, attempt, message=message, nomination="")


def _own_nomination(attempt: MemberAttempt) -> str | None:
    """Return the nomination from the member's own PostFilter, in the form of `MemberDecision.nomination`."""
    if attempt.preempts:
        return attempt.decision.selected_node
    clears_nomination = attempt.reserve_rejection is not None or not attempt.decision.keeps_nomination
    return "" if clears_nomination else None
