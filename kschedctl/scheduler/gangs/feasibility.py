"""The check that a group can still reach its minimum count."""

from __future__ import annotations

from kschedctl.scheduler.gangs.context import GroupContext
from kschedctl.scheduler.gangs.group import QueuedGroup
from kschedctl.scheduler.gangs.status import GroupStatus, unschedulable_status


def check_feasibility(
    context: GroupContext, group: QueuedGroup, scheduled: int, remaining: int, rejected: int = 0
) -> tuple[GroupStatus, bool]:
    """Return a group's status so far, and whether it can still succeed.

    `scheduled` counts the members or child groups already placed, `remaining` those still to be tried, and
    `rejected` those that did not fit.
    """
    if not context.enforces_min_count:
        return GroupStatus(), True
    minimum = group.min_count or 1
    if scheduled >= minimum:
        return GroupStatus(), True
    text = f"minCount ({minimum}) cannot be satisfied: {scheduled} scheduled, {remaining} remaining"
    if context.facts.groups.failure_messages_name_parent:
        counts = f"{scheduled} scheduled, {rejected} unschedulable, {remaining} not-evaluated"
        text = f"scheduling policy's minimum threshold ({minimum}) cannot be satisfied: {counts}"
    return unschedulable_status(text), scheduled + remaining >= minimum
