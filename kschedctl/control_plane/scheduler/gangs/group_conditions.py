"""Conversion of a group's status to its outcome and its PodGroup condition."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.decision import (
    GroupCondition,
    GroupDecision,
    GroupOutcome,
    GroupVerdict,
    MemberDecision,
)
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.status import GroupStatus, error_status
from kschedctl.objects.pod_groups import PodGroup


def outcome_from_status(status: GroupStatus, *, waits_for_preemption: bool) -> GroupOutcome:
    """Map a group's final status to an outcome."""
    if status.code is Code.ERROR:
        return GroupOutcome.ERROR
    if status.succeeded:
        return GroupOutcome.SCHEDULED
    return GroupOutcome.WAITING if waits_for_preemption else GroupOutcome.UNSCHEDULABLE


def condition_to_write(
    context: GroupContext, group: QueuedGroup, status: GroupStatus, reason: str = ""
) -> GroupCondition | None:
    """Return the condition to write, or None if it is unchanged or would revert a True condition."""
    if not isinstance(group.api_object, PodGroup):
        return None
    condition = replace(_condition_from_status(status), reason=reason) if reason else _condition_from_status(status)
    current = context.condition(group.api_object)
    would_revert = current is not None and current.status == "True" and condition.status != "True"
    return None if current == condition or would_revert else condition


def _condition_from_status(status: GroupStatus) -> GroupCondition:
    if status.succeeded:
        return GroupCondition("True", "Scheduled", status.message)
    reason = "SchedulerError" if status.code is Code.ERROR else "Unschedulable"
    return GroupCondition("False", reason, status.message)


def validation_failure(
    context: GroupContext, root: QueuedGroup, error_text: str, *, write_conditions: bool
) -> GroupDecision:
    """End the cycle with an error before any member is evaluated.

    Write group conditions only if `write_conditions`.
    """
    status = error_status(error_text)
    reason = "PodGroupError" if context.facts.groups.validates_hierarchy else ""
    verdicts = []
    for group in root.in_verdict_order():
        condition = condition_to_write(context, group, status, reason) if write_conditions else None
        members = (MemberDecision(pod, None, message=error_text, error=True, nomination="") for pod in group.members)
        verdicts.append(GroupVerdict(group, GroupOutcome.ERROR, error_text, condition, members=tuple(members)))
    return GroupDecision(root, context.cluster, None, tuple(verdicts))
