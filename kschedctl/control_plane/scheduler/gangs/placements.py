"""Topology-aware group scheduling: try each placement and select the best feasible one."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cycle.options import Sampling
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.placement import Placement, PlacementTrial
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.result import GroupResult, MemberAttempt, PlacementResult
from kschedctl.control_plane.scheduler.gangs.status import GroupStatus, error_status, unschedulable_status
from kschedctl.errors import UnsupportedError

GROUP_NOT_FOUND_TEMPLATE = 'podgroup.scheduling.k8s.io "{}" not found'
NO_PLACEMENTS = "no feasible placements found"
_NOMINATED_UNUSED = "nominated placement is feasible but no pending pod was scheduled"


def find_best_placement(
    context: GroupContext,
    group: QueuedGroup,
    rows: Ints,
    try_placement: Callable[[Placement], GroupResult],
    get_assigned: Callable[[GroupResult], Sequence[MemberAttempt]],
) -> GroupResult:
    """Try every placement for a group and return the best result. All changes are undone.

    Args:
        context: The cycle.
        group: A leaf or composite group.
        rows: int64 (n,), the nodes available to the group.
        try_placement: Places the group within one placement.
        get_assigned: Returns the members that a trial placed, for scoring.
    """
    placements = _generate_placements(context, group, rows)
    if isinstance(placements, Status):
        return GroupResult(group, GroupStatus(placements.code, list(placements.reasons)))
    group_results: list[GroupResult] = []
    tried_placements: list[PlacementResult] = []
    feasible_indexes: list[int] = []
    nominated_placement = _nominated_placement(context, group, placements)
    target_count = _num_feasible_placements_to_find(context, placements)
    for placement in sorted(placements, key=lambda placement: placement is not nominated_placement):
        with context.trial():
            group_result = try_placement(placement)
        group_result.chosen_placement = placement if group_result.feasible else None
        group_results.append(group_result)
        tried_placements.append(PlacementResult(placement, group_result.feasible, group_result.status.message))
        if group_result.status.code is Code.ERROR:
            group_result.placements = tried_placements
            return group_result
        if group_result.feasible and (placement is not nominated_placement or group_result.any_placed):
            feasible_indexes.append(len(group_results) - 1)
            if placement is nominated_placement or len(feasible_indexes) >= target_count:
                break
    if not feasible_indexes:
        first_result = group_results[0]
        has_parent = group.api_object and group.api_object.spec.parent_composite_pod_group_name
        if not first_result.feasible:
            first_result.status = _no_placement_status(context, len(placements), first_result.status)
        elif not group.is_composite and not has_parent:
            unused_status = unschedulable_status(_NOMINATED_UNUSED)
            first_result.status = _no_placement_status(context, len(placements), unused_status)
        first_result.placements = tried_placements
        return first_result
    best_index = feasible_indexes[0]
    if len(feasible_indexes) > 1:
        trials = [_placement_trial(context, group, group_results[index], get_assigned) for index in feasible_indexes]
        scores_by_plugin = placement_scores(context, trials)
        if isinstance(scores_by_plugin, Status):
            return GroupResult(group, error_status(scores_by_plugin.message), placements=tried_placements)
        total_scores = sum(scores_by_plugin.values(), np.zeros(len(trials), np.int64))
        for position, index in enumerate(feasible_indexes):
            plugin_scores = {plugin: int(scores[position]) for plugin, scores in scores_by_plugin.items()}
            total = int(total_scores[position])
            tried_placements[index] = replace(tried_placements[index], scores=plugin_scores, total=total)
        best_index = feasible_indexes[int(np.argmax(total_scores))]
    group_results[best_index].placements = tried_placements
    return group_results[best_index]


def _nominated_placement(
    context: GroupContext, group: QueuedGroup, placements: Sequence[Placement]
) -> Placement | None:
    """Return the only placement that contains all nominated nodes of the members, in versions that prefer it."""
    cluster = context.cluster
    rows = {cluster.row_of(node) for node in map(cluster.node_to_try_first, group.pods()) if node}
    if not rows or not context.facts.groups.stops_placement_search:
        return None
    matching_placements = [placement for placement in placements if rows.issubset(placement.rows.tolist())]
    return matching_placements[0] if len(matching_placements) == 1 else None


def _num_feasible_placements_to_find(context: GroupContext, placements: Sequence[Placement]) -> int:
    """Return how many feasible placements end the search (upstream `numFeasiblePlacementsToFind`)."""
    if not context.facts.groups.stops_placement_search or context.scheduler.options.sampling is Sampling.OFF:
        return len(placements)
    if not context.framework.plugins_at(ExtensionPoint.PLACEMENT_SCORE):
        return 1
    percentage = context.framework.profile.percentage_of_placements_to_score
    if percentage is None:
        percentage = context.scheduler.configuration.percentage_of_placements_to_score
    adaptive_percentage = max(5, 100 - sum(len(placement.rows) for placement in placements) * 9 // 500)
    return max(1, len(placements) * (percentage or adaptive_percentage) // 100)


def _no_placement_status(context: GroupContext, placement_count: int, first_status: GroupStatus) -> GroupStatus:
    failure_text = f"0/{placement_count} placements are available, first placement status: {first_status.cause}"
    return unschedulable_status(failure_text, error=context.failure_prefix if context.checks_feasibility else "")


def _generate_placements(context: GroupContext, group: QueuedGroup, rows: Ints) -> tuple[Placement, ...] | Status:
    generator_plugins = context.framework.plugins_at(ExtensionPoint.PLACEMENT_GENERATE)
    if not generator_plugins:
        return (Placement("", rows),)
    if group.api_object is None:
        return Status(Code.ERROR, (GROUP_NOT_FOUND_TEMPLATE.format(group.key[1]),))
    if len(generator_plugins) > 1:
        raise UnsupportedError(
            "cannot simulate more than one placementGenerate plugin", hint="Disable all but one in the profile."
        )
    placements = generator_plugins[0].generate_placements(context.pod_group_info(group), context.cluster, rows)
    return placements or Status(Code.UNSCHEDULABLE, (NO_PLACEMENTS,))


def _placement_trial(
    context: GroupContext,
    group: QueuedGroup,
    group_result: GroupResult,
    get_assigned: Callable[[GroupResult], Sequence[MemberAttempt]],
) -> PlacementTrial:
    assert group_result.chosen_placement is not None
    scheduled_count = sum(context.scheduled_count(leaf.key) for leaf in group.leaves())
    pods = [attempt.pod for attempt in get_assigned(group_result)]
    return PlacementTrial(group_result.chosen_placement, scheduled_count, pods)


def placement_scores(context: GroupContext, placement_trials: Sequence[PlacementTrial]) -> dict[str, Ints] | Status:
    """Return each plugin's weighted placement scores, int64 (P,), or the first error."""
    scores_by_plugin: dict[str, Ints] = {}
    plugin_weights = context.framework.profile.placement_weights
    for plugin in context.framework.plugins_at(ExtensionPoint.PLACEMENT_SCORE):
        raw_scores = np.array([plugin.score_placement(trial, context.cluster) for trial in placement_trials], np.int64)
        scores = plugin.normalize_placements(raw_scores)
        if isinstance(scores, Status):
            failure_text = f'plugin "{plugin.name}" failed with: {scores.message}'
            return Status(Code.ERROR, (f"running NormalizePlacementScore on PlacementScore plugins: {failure_text}",))
        scores_by_plugin[plugin.name] = scores * plugin_weights[plugin.name]
    return scores_by_plugin
