"""Conversion of a group's status to its outcome and its PodGroup condition."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.framework.status import Code
from kschedctl.gangs.context import GroupContext
from kschedctl.gangs.decision import GroupCondition, GroupDecision, GroupOutcome, GroupVerdict, MemberDecision
from kschedctl.gangs.group import Group
from kschedctl.gangs.status import GroupStatus, failed
from kschedctl.objects.groups import PodGroup


def outcome_of(status: GroupStatus, *, waits: bool) -> GroupOutcome:
    """Map a group's final status to an outcome."""
    if status.code is Code.ERROR:
        return GroupOutcome.ERROR
    if status.succeeded:
        return GroupOutcome.SCHEDULED
    return GroupOutcome.WAITING if waits else GroupOutcome.UNSCHEDULABLE


def condition_of(
    context: GroupContext, group: Group, status: GroupStatus, reason: str = ""
) -> GroupCondition | None:
    """Return the condition to write, or None if it is unchanged or would revert a True condition."""
    if not isinstance(group.spec_of, PodGroup):
        return None
    found = replace(_condition(status), reason=reason) if reason else _condition(status)
    known = context.condition(group.spec_of)
    if known is not None and (known == found or (known.status == "True" and found.status != "True")):
        return None
    return found


def _condition(status: GroupStatus) -> GroupCondition:
    if status.succeeded:
        return GroupCondition("True", "Scheduled", status.message)
    reason = "SchedulerError" if status.code is Code.ERROR else "Unschedulable"
    return GroupCondition("False", reason, status.message)


def rejected_before(context: GroupContext, root: Group, text: str, *, told: bool) -> GroupDecision:
    """End the cycle with an error before any member is evaluated. Write group conditions only if `told`."""
    status, reason = failed(text), "PodGroupError" if context.facts.groups.validates_hierarchy else ""
    verdicts = tuple(
        GroupVerdict(
            group,
            GroupOutcome.ERROR,
            text,
            condition_of(context, group, status, reason) if told else None,
            members=tuple(
                MemberDecision(p, None, text=text, error=True, nomination="") for p in group.members
            ),
        )
        for group in root.listed()
    )
    return GroupDecision(root, context.cluster, None, verdicts)
