"""Sequential placement of one group's members on one set of nodes.

Placed members stay assumed so that later members see them. The caller undoes the changes.
"""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.post_filter import SKIP_POST_FILTER, PostFilterMode
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.feasibility import check_feasibility
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.result import GroupResult, MemberAttempt
from kschedctl.control_plane.scheduler.gangs.status import (
    GROUP_UNSCHEDULABLE_MESSAGE,
    GroupStatus,
    error_status,
    unschedulable_status,
)

REASON_WAITING_FOR_PREEMPTION = "pod group is waiting for preemption to complete"
REASON_NO_QUORUM = "waiting for minCount pods from a gang to be scheduled"
_WAITS_ON_PERMIT = "one or more plugins asked to wait and no plugin rejected pod"


def place_members_while_feasible(context: GroupContext, leaf_group: QueuedGroup, scope: Ints | None) -> GroupResult:
    """Evaluate members until minCount is unreachable (1.37). `scope` restricts the rows, unless None."""
    scheduled_count = context.scheduled_count(leaf_group.key)
    remaining_count = len(leaf_group.members)
    status, can_succeed = check_feasibility(context, leaf_group, scheduled_count, remaining_count)
    if not can_succeed:
        return GroupResult(leaf_group, GroupStatus(Code.UNSCHEDULABLE, status.reasons, context.failure_prefix))
    result = GroupResult(leaf_group, status)
    rejected_count = 0
    for pod in leaf_group.members:
        attempt = _attempt_member(context, pod, scope, SKIP_POST_FILTER)
        result.attempts.append(attempt)
        if attempt.code is Code.ERROR:
            result.status = _member_error_status(attempt)
            break
        remaining_count -= 1
        scheduled_count += attempt.fits
        rejected_count += not attempt.fits
        result.status, can_succeed = check_feasibility(
            context, leaf_group, scheduled_count, remaining_count, rejected_count
        )
        if not can_succeed:
            break
        result.any_placed = result.any_placed or attempt.fits
    if not result.status.succeeded:
        result.any_placed = False
    return result


def place_all_members(
    context: GroupContext, leaf_group: QueuedGroup, scope: Ints | None, post_filter: PostFilterMode
) -> GroupResult:
    """Evaluate every member, letting each preempt on its own. Permit enforces minCount (1.36).

    Args:
        context: The cycle.
        leaf_group: The group.
        scope: int64 (n,), the only rows to consider, or None for all.
        post_filter: How to run PostFilter for unschedulable members.
    """
    result = GroupResult(leaf_group, unschedulable_status(error=GROUP_UNSCHEDULABLE_MESSAGE))
    any_member_preempts = False
    for pod in leaf_group.members:
        attempt = _attempt_member(context, pod, scope, post_filter)
        if attempt.placed_row is not None:
            context.hide_affinity_terms(pod)
        waits_on_permit = attempt.placed_row is not None and not _is_permitted(context, leaf_group)
        wait_reason = f"{REASON_NO_QUORUM}, {_WAITS_ON_PERMIT}" if waits_on_permit else ""
        attempt = replace(attempt, permit_wait_reason=wait_reason)
        result.attempts.append(attempt)
        if attempt.placed_row is None:
            if attempt.code is Code.ERROR:
                result.status = _member_error_status(attempt)
                result.waits_for_preemption = False
                break
            continue
        result.any_placed = True
        any_member_preempts = any_member_preempts or attempt.preempts
        if not waits_on_permit:
            waiting_status = unschedulable_status(REASON_WAITING_FOR_PREEMPTION, error=GROUP_UNSCHEDULABLE_MESSAGE)
            result.status = waiting_status if any_member_preempts else GroupStatus()
            result.waits_for_preemption = any_member_preempts
    return result


def _is_permitted(context: GroupContext, leaf_group: QueuedGroup) -> bool:
    """Return whether Permit allows the member that was just placed."""
    min_count = leaf_group.min_count if context.enforces_min_count else None
    return min_count is None or context.scheduled_count(leaf_group.key) >= min_count


def _member_error_status(attempt: MemberAttempt) -> GroupStatus:
    return error_status(f"failed to schedule other pod from a pod group: {attempt.message}")


def _attempt_member(
    context: GroupContext, pod: PodRecord, scope: Ints | None, post_filter: PostFilterMode
) -> MemberAttempt:
    """Decide for one member, and assume it on its selected or nominated node."""
    node_ranks = None if context.node_ranks is None else context.node_ranks()
    decision = context.scheduler.schedule_group_member(
        pod, context.cluster, scope=scope, post_filter=post_filter, ranks=node_ranks
    )
    if decision.outcome is Outcome.SCHEDULED:
        return _assume_member(decision, preempts=False)
    inspection_result = None if context.inspect is None else context.inspect(decision)
    nominated_row = decision.preemption.nominated if decision.preemption is not None else None
    if nominated_row is None:
        return MemberAttempt(decision, inspected=inspection_result)
    attempt = _assume_member(decision.updated(selected=nominated_row), preempts=True)
    return replace(attempt, inspected=inspection_result)


def _assume_member(decision: Decision, *, preempts: bool) -> MemberAttempt:
    if rejection := place_pod(decision):
        return MemberAttempt(decision, reserve_rejection=rejection)
    return MemberAttempt(decision, decision.selected, preempts)
