"""Topology-aware group scheduling: try each placement and select the best feasible one."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np
from msgspec.structs import replace

from kschedctl.errors import UnsupportedError
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cycle.options import Sampling
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.placement import Placement, PlacementTrial
from kschedctl.scheduler.framework.status import Code, Status
from kschedctl.scheduler.gangs.context import GroupContext
from kschedctl.scheduler.gangs.group import QueuedGroup
from kschedctl.scheduler.gangs.result import GroupResult, MemberAttempt, PlacementResult
from kschedctl.scheduler.gangs.status import GroupStatus, error_status, unschedulable_status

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
    results: list[GroupResult] = []
    tried: list[PlacementResult] = []
    feasible: list[int] = []
    nominated, target = (
        _nominated_placement(context, group, placements),
        _num_feasible_placements_to_find(context, placements),
    )
    for placement in sorted(placements, key=lambda placement: placement is not nominated):
        with context.trial():
            result = try_placement(placement)
        result.chosen_placement = placement if result.feasible else None
        results.append(result)
        tried.append(PlacementResult(placement, result.feasible, result.status.message))
        if result.status.code is Code.ERROR:
            result.placements = tried
            return result
        if result.feasible and (placement is not nominated or result.any_placed):
            feasible.append(len(results) - 1)
            if placement is nominated or len(feasible) >= target:
                break
    if not feasible:
        first = results[0]
        if not first.feasible:
            first.status = _no_placement_status(context, len(placements), first.status)
        elif not group.is_composite and not (
            group.api_object and group.api_object.spec.parent_composite_pod_group_name
        ):
            first.status = _no_placement_status(
                context, len(placements), unschedulable_status(_NOMINATED_UNUSED)
            )
        first.placements = tried
        return first
    best = feasible[0]
    if len(feasible) > 1:
        trials = [_placement_trial(context, group, results[index], get_assigned) for index in feasible]
        scored = placement_scores(context, trials)
        if isinstance(scored, Status):
            return GroupResult(group, error_status(scored.message), placements=tried)
        totals = np.sum(list(scored.values()), axis=0) if scored else np.zeros(len(feasible), np.int64)
        for position, index in enumerate(feasible):
            plugin_scores = {plugin: int(scores[position]) for plugin, scores in scored.items()}
            tried[index] = replace(tried[index], scores=plugin_scores, total=int(totals[position]))
        best = feasible[int(np.argmax(totals))]
    results[best].placements = tried
    return results[best]


def _nominated_placement(
    context: GroupContext, group: QueuedGroup, placements: Sequence[Placement]
) -> Placement | None:
    """Return the only placement that contains all nominated nodes of the members, in versions that prefer it."""
    cluster = context.cluster
    rows = {cluster.row_of(node) for node in map(cluster.node_to_try_first, group.pods()) if node}
    if not rows or not context.facts.groups.stops_placement_search:
        return None
    matching = [placement for placement in placements if rows.issubset(placement.rows.tolist())]
    return matching[0] if len(matching) == 1 else None


def _num_feasible_placements_to_find(context: GroupContext, placements: Sequence[Placement]) -> int:
    """Return how many feasible placements end the search (upstream `numFeasiblePlacementsToFind`)."""
    if not context.facts.groups.stops_placement_search or context.scheduler.options.sampling is Sampling.OFF:
        return len(placements)
    if not context.framework.plugins_at(ExtensionPoint.PLACEMENT_SCORE):
        return 1
    profile_percentage = context.framework.profile.percentage_of_placements_to_score
    percentage = (
        context.scheduler.configuration.percentage_of_placements_to_score
        if profile_percentage is None
        else profile_percentage
    )
    adaptive = max(5, 100 - sum(len(placement.rows) for placement in placements) * 9 // 500)
    return max(1, len(placements) * (percentage or adaptive) // 100)


def _no_placement_status(context: GroupContext, count: int, first_status: GroupStatus) -> GroupStatus:
    text = f"0/{count} placements are available, first placement status: {first_status.cause}"
    return unschedulable_status(text, error=context.failure_prefix if context.checks_feasibility else "")


def _generate_placements(
    context: GroupContext, group: QueuedGroup, rows: Ints
) -> tuple[Placement, ...] | Status:
    generators = context.framework.plugins_at(ExtensionPoint.PLACEMENT_GENERATE)
    if not generators:
        return (Placement("", rows),)
    if group.api_object is None:
        return Status(Code.ERROR, (GROUP_NOT_FOUND_TEMPLATE.format(group.key[1]),))
    if len(generators) > 1:
        raise UnsupportedError(
            "cannot simulate more than one placementGenerate plugin",
            hint="Disable all but one in the profile.",
        )
    placements = generators[0].generate_placements(context.pod_group_info(group), context.cluster, rows)
    return placements or Status(Code.UNSCHEDULABLE, (NO_PLACEMENTS,))


def _placement_trial(
    context: GroupContext,
    group: QueuedGroup,
    result: GroupResult,
    get_assigned: Callable[[GroupResult], Sequence[MemberAttempt]],
) -> PlacementTrial:
    assert result.chosen_placement is not None
    scheduled = sum(context.scheduled_count(leaf.key) for leaf in group.leaves())
    return PlacementTrial(
        result.chosen_placement, scheduled, [attempt.pod for attempt in get_assigned(result)]
    )


def placement_scores(context: GroupContext, trials: Sequence[PlacementTrial]) -> dict[str, Ints] | Status:
    """Return each plugin's weighted placement scores, int64 (P,), or the first error."""
    by_plugin: dict[str, Ints] = {}
    weights = context.framework.profile.placement_weights
    for plugin in context.framework.plugins_at(ExtensionPoint.PLACEMENT_SCORE):
        raw = np.array([plugin.score_placement(trial, context.cluster) for trial in trials], np.int64)
        scores = plugin.normalize_placements(raw)
        if isinstance(scores, Status):
            text = f'plugin "{plugin.name}" failed with: {scores.message}'
            return Status(Code.ERROR, (f"running NormalizePlacementScore on PlacementScore plugins: {text}",))
        by_plugin[plugin.name] = scores * weights[plugin.name]
    return by_plugin
