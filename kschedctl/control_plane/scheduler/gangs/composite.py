"""Placement of a group hierarchy. Leaf groups place their members, and composite groups their children."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.framework.placement import Placement
from kschedctl.control_plane.scheduler.framework.runtime import state_or_missing
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.feasibility import check_feasibility
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.member_placement import place_members_while_feasible
from kschedctl.control_plane.scheduler.gangs.placements import find_best_placement
from kschedctl.control_plane.scheduler.gangs.result import GroupResult, MemberAttempt
from kschedctl.control_plane.scheduler.gangs.status import (
    GROUP_UNSCHEDULABLE_MESSAGE,
    GroupStatus,
    error_status,
    unschedulable_status,
)


class HierarchyResult(Struct, eq=False):
    """The placement results for a group hierarchy.

    Attributes:
        root: The top-level group.
        results: The result of each group. Groups that were never reached have none until `propagate_statuses` is
            called.
    """

    root: QueuedGroup
    results: dict[QueuedGroup, GroupResult] = field(default_factory=dict)

    def placed_members(self, group: QueuedGroup | None = None) -> list[MemberAttempt]:
        """Return the placed members of groups that succeeded along with all their ancestors."""
        group = group or self.root
        result = self.results.get(group)
        if result is None or not result.status.succeeded:
            return []
        return result.assigned + [attempt for child in group.children or () for attempt in self.placed_members(child)]

    def assigned_members(self) -> list[MemberAttempt]:
        """Return all members that were assigned a node, even if their group then failed."""
        group_results = (self.results.get(group) for group in self.root.in_verdict_order())
        return [attempt for result in group_results if result is not None for attempt in result.assigned]

    def plugin_states(self, plugin: str) -> list[tuple[PodRecord, Any]]:
        """Return the members that were evaluated, with the state of a plugin."""
        attempts = [attempt for group_result in self.results.values() for attempt in group_result.attempts]
        phases_by_pod = [(attempt.pod, attempt.decision.pre_filter_phase) for attempt in attempts]
        return [(pod, state_or_missing(phase, plugin)) for pod, phase in phases_by_pod if phase is not None]

    def propagate_statuses(self) -> None:
        """Give a parent's status to children that were not tried, or that succeeded while the parent failed."""
        self._propagate_status(self.root, None)

    def _propagate_status(self, group: QueuedGroup, parent_result: GroupResult | None) -> None:
        result = self.results.get(group)
        parent_failed = parent_result is not None and not parent_result.status.succeeded
        if result is None or (parent_failed and result.status.succeeded):
            result = self.results[group] = GroupResult(group, parent_result.status if parent_result else GroupStatus())
        for child in group.children or ():
            self._propagate_status(child, result)

    def propagate_ancestor_failure(self, group: QueuedGroup, failed_ancestor: GroupResult | None = None) -> None:
        """Complete the results below `group` like `propagate_statuses`, but name the failed ancestor."""
        result = self.results.setdefault(group, GroupResult(group, GroupStatus()))
        ancestor_has_error = failed_ancestor is not None and failed_ancestor.status.code is Code.ERROR
        ancestor = "" if failed_ancestor is None else f'ancestor composite pod group "{failed_ancestor.group.key[1]}"'
        if ancestor_has_error and result.status.code is not Code.ERROR:
            result.status = error_status(f"{ancestor} encountered an error")
        elif not result.status.succeeded:
            failed_ancestor = result
        elif failed_ancestor is not None:
            result.status = unschedulable_status(f"{ancestor} is unschedulable")
        for child in group.children or ():
            self.propagate_ancestor_failure(child, failed_ancestor)


def try_place_hierarchy(context: GroupContext, root: QueuedGroup) -> HierarchyResult:
    """Try to place a root group, undo the changes, and return the results."""
    with context.trial():
        hierarchy_result = _place_group(context, root, None)
    root_result = hierarchy_result.results[root]
    if root_result.status.succeeded and not root_result.any_placed:
        # kube-scheduler reports success only if at least one pod was placed.
        root_result.status = unschedulable_status(error=context.failure_prefix or "no pods were schedulable")
    return hierarchy_result


def _place_group(context: GroupContext, group: QueuedGroup, scope: Ints | None) -> HierarchyResult:
    """Place a group within `scope`. Its members stay assumed if more groups follow."""
    if not context.is_topology_aware:
        return HierarchyResult(group, {group: place_members_while_feasible(context, group, scope)})
    hierarchy_by_result: dict[int, HierarchyResult] = {}

    def try_placement(placement: Placement) -> GroupResult:
        hierarchy_result = _place_within(context, group, placement)
        group_result = hierarchy_result.results[group]
        hierarchy_by_result[id(group_result)] = hierarchy_result
        return group_result

    def get_placed_members(placement_result: GroupResult) -> Sequence[MemberAttempt]:
        return hierarchy_by_result[id(placement_result)].placed_members()

    rows = context.cluster.present.order if scope is None else scope
    best_result = find_best_placement(context, group, rows, try_placement, get_placed_members)
    hierarchy_result = hierarchy_by_result.get(id(best_result)) or HierarchyResult(group, {group: best_result})
    if best_result.status.code is Code.ERROR and not context.facts.groups.failure_messages_name_parent:
        hierarchy_result = HierarchyResult(group, {group: best_result})
    if context.is_gate_enabled("CompositePodGroup") and best_result.status.succeeded:
        for attempt in hierarchy_result.placed_members():
            place_pod(attempt.decision)
    return hierarchy_result


def _place_within(context: GroupContext, group: QueuedGroup, placement: Placement) -> HierarchyResult:
    """Place a group on the nodes of one placement."""
    if not group.is_composite:
        return HierarchyResult(group, {group: place_members_while_feasible(context, group, placement.rows)})
    return _place_children(context, group, placement.rows)


def _place_children(context: GroupContext, group: QueuedGroup, rows: Ints) -> HierarchyResult:
    hierarchy_result = HierarchyResult(group)
    assert group.children is not None
    scheduled_count = 0
    remaining_count = len(group.children)
    status, can_succeed = check_feasibility(context, group, scheduled_count, remaining_count)
    result = GroupResult(group, status)
    hierarchy_result.results[group] = result
    if not can_succeed:
        return hierarchy_result
    undo_mark = context.cluster.mark()
    for child in group.children:
        subtree = _place_group(context, child, rows)
        child_result = subtree.results[child]
        hierarchy_result.results |= subtree.results
        if child_result.status.code is Code.ERROR:
            error_text = f"composite pod group evaluation failed due to child error: {child_result.status.cause}"
            if context.facts.groups.failure_messages_name_parent:
                cause = f'child "{child.key[1]}" error: {child_result.status.cause}'
                error_text = f'composite pod group "{group.key[1]}" evaluation failed due to {cause}'
            result.status = error_status(error_text)
            return hierarchy_result
        result.any_placed = result.any_placed or child_result.any_placed
        remaining_count -= 1
        scheduled_count += child_result.status.succeeded
        rejected_count = len(group.children) - scheduled_count - remaining_count
        result.status, can_succeed = check_feasibility(
            context, group, scheduled_count, remaining_count, rejected_count
        )
        if not can_succeed:
            break
    if can_succeed and not result.status.succeeded:
        result.status = unschedulable_status(*result.status.reasons, error=GROUP_UNSCHEDULABLE_MESSAGE)
    if not result.status.succeeded:
        result.any_placed = False
        context.undo_keeping_search_start(undo_mark)
    return hierarchy_result
