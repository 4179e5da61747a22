"""The check that a group can still reach its minimum count."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.status import GroupStatus, unschedulable_status


def check_feasibility(
    context: GroupContext, group: QueuedGroup, scheduled_count: int, remaining_count: int, rejected_count: int = 0
) -> tuple[GroupStatus, bool]:
    """Return a group's status so far, and whether it can still succeed.

    `scheduled_count` counts the members or child groups already placed, `remaining_count` those still to be tried, and
    `rejected_count` those that did not fit.
    """
    if not context.enforces_min_count:
        return GroupStatus(), True
    min_count = group.min_count or 1
    if scheduled_count >= min_count:
        return GroupStatus(), True
    failure_text = (
        f"minCount ({min_count}) cannot be satisfied: {scheduled_count} scheduled, {remaining_count} remaining"
    )
    if context.facts.groups.failure_messages_name_parent:
        counts_text = f"{scheduled_count} scheduled, {rejected_count} unschedulable, {remaining_count} not-evaluated"
        failure_text = f"scheduling policy's minimum threshold ({min_count}) cannot be satisfied: {counts_text}"
    return unschedulable_status(failure_text), scheduled_count + remaining_count >= min_count
