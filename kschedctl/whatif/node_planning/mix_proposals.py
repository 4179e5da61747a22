"""Choose which node mixes are worth a simulation, using only the relaxed packing problem."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, combinations
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints
from kschedctl.whatif.node_planning.lower_bound import PackingProblem, meets_requirements

_EPSILON: Final = 1e-9
_UNLIMITED: Final = 2**31
_MAX_PAIRS: Final = 100
_MAX_PROPOSALS: Final = 300
_CROWDING_NORM: Final = 16
"""The scarcest resource dominates this norm, and the others break ties."""
_CHANGE_RISK: Final = 0.3
"""The weight of differences from the mix that works, relative to crowding."""


def remaining_node_allowance(problem: PackingProblem, node_mix: Ints) -> Ints:
    """Return how many more nodes of each column the limits allow."""
    limits = np.array([_UNLIMITED if limit is None else limit for limit in problem.limit])
    return np.asarray((limits - np.bincount(problem.shape, node_mix, len(limits)))[problem.shape], np.int64)


def with_fragmentation_waste(problem: PackingProblem) -> PackingProblem:
    """Assume that each node wastes half of the largest pod that fits it, which favors large nodes.

    The scheduler spreads pods, so a node that barely fits a large pod is usually spoiled by a small one first.
    """
    wasted_capacity = np.zeros_like(problem.room)
    for request, max_pods in zip(problem.request, problem.most, strict=True):
        wasted_capacity = np.maximum(wasted_capacity, np.outer(max_pods > 0, request / 2))
    return replace(problem, room=problem.room - wasted_capacity)


def add_covering_nodes(
    problem: PackingProblem, node_mix: Ints, zone_by_column: Ints, avoided_zones: Sequence[int] = ()
) -> Ints:
    """Add the nodes that cover the most of a problem for their price, until it is covered or the limits are reached.

    Among equal nodes, prefer zones that are not `avoided_zones`, and then the zone with the fewest new nodes.
    """
    coverage_shares = problem.coverage() * problem.most.any(axis=0)  # a node that no pod can use has cpu too
    node_mix = node_mix.copy()
    missing_coverage = np.ones((len(coverage_shares), 1))
    while True:
        coverage_gain = np.minimum(coverage_shares, missing_coverage).sum(axis=0) * (
            remaining_node_allowance(problem, node_mix) > 0
        )
        if coverage_gain.max(initial=0) < _EPSILON:
            return node_mix
        cost_by_zone = np.bincount(zone_by_column, node_mix * problem.price)[zone_by_column]
        gain_per_price = coverage_gain / np.maximum(problem.price, _EPSILON)
        column = np.lexsort(
            (cost_by_zone, -gain_per_price, np.isin(zone_by_column, avoided_zones), coverage_gain < _EPSILON)
        )[0]
        node_mix[column] += 1
        missing_coverage = np.maximum(missing_coverage - coverage_shares[:, [column]], 0)


def spread_over_zones(problem: PackingProblem, node_mix: Ints, zone_by_column: Ints, lost_zones: int) -> Ints:
    """Spread each type's nodes over the zones that suit the same pods, with spares for zone failures."""
    zone_spread_mix = np.zeros_like(node_mix)
    for column in sorted(np.flatnonzero(node_mix), key=lambda column: -problem.price[column]):
        same_type_columns = np.flatnonzero(problem.shape == problem.shape[column])
        node_count = int(node_mix[column])
        if lost_zones < len(same_type_columns):
            node_count = -(-node_count * len(same_type_columns) // (len(same_type_columns) - lost_zones))
        for _ in range(min(node_count, remaining_node_allowance(problem, zone_spread_mix)[column])):
            zone_costs = np.bincount(zone_by_column, zone_spread_mix * problem.price)
            cost_by_zone = zone_costs[zone_by_column[same_type_columns]]
            zone_spread_mix[same_type_columns[np.lexsort((same_type_columns != column, cost_by_zone))[0]]] += 1
    return zone_spread_mix


def single_type_mixes(problem: PackingProblem) -> Iterator[Ints]:
    """Yield the mixes of one column that cover a problem, cheapest first."""
    columns = problem.undominated_columns(np.arange(len(problem.price)))
    min_coverage_share = problem.coverage()[:, columns].min(axis=0, initial=1)
    columns = columns[min_coverage_share > 0]
    node_counts = np.ceil(1 / min_coverage_share[min_coverage_share > 0] - _EPSILON)
    for index in np.argsort(node_counts * problem.price[columns], kind="stable"):
        node_mix = np.zeros(len(problem.price), np.int64)
        node_mix[columns[index]] = node_counts[index]
        if (remaining_node_allowance(problem, node_mix) >= 0).all():
            yield node_mix


def cheaper_mixes(
    problem: PackingProblem,
    required_coverage: Floats,
    base_mixes: Sequence[Ints],
    zone_by_column: Ints,
    max_cost: float,
) -> Iterator[Ints]:
    """Yield mixes that remove or replace some nodes of a base mix, the least crowded first.

    Args:
        problem: The problem of the pods that run on the nodes of the first base.
        required_coverage: The coverage that every mix must meet.
        base_mixes: A mix that works, and any that almost do.
        zone_by_column: The zone number of each column.
        max_cost: The highest cost to propose.
    """
    in_zone = zone_by_column == np.unique(zone_by_column)[:, None]
    columns = np.concatenate([problem.undominated_columns(np.flatnonzero(mask)) for mask in in_zone])
    coverage_shares = with_fragmentation_waste(problem).coverage()
    price = np.maximum(problem.price[columns], _EPSILON)
    # The relaxation knows no topology spread, so count it as a risk to take capacity out of a zone.
    zone_shares = in_zone * problem.price / max(float(problem.price @ base_mixes[0]), _EPSILON)
    ranked_proposals = []
    for reduced_mix in chain.from_iterable(map(_mixes_with_fewer_nodes, base_mixes)):
        if problem.price @ reduced_mix > max_cost:
            continue
        affordable_counts = (max_cost - problem.price @ reduced_mix) // price
        node_counts = np.minimum(affordable_counts, remaining_node_allowance(problem, reduced_mix)[columns])
        node_counts = np.minimum(node_counts, problem.count.sum())
        coverage, supply, cost_share_by_zone = (
            (rows @ reduced_mix)[:, None] + rows[:, columns] * node_counts
            for rows in (required_coverage, coverage_shares, zone_shares)
        )
        crowding = np.linalg.norm(1 / np.maximum(supply, 0.1), _CROWDING_NORM, axis=0)
        zone_capacity_lost = np.maximum((zone_shares @ base_mixes[0])[:, None] - cost_share_by_zone, 0).sum(axis=0)
        untested_cost = node_counts * price + problem.price @ np.maximum(reduced_mix - base_mixes[0], 0)
        proposal_risk = crowding + _CHANGE_RISK * (zone_capacity_lost + untested_cost / max(max_cost, _EPSILON))
        ranked_proposals += [
            (proposal_risk[i], reduced_mix, columns[i], int(node_counts[i]))
            for i in np.flatnonzero(meets_requirements(coverage))
        ]
    ranked_proposals.sort(key=lambda proposal: proposal[0])
    for _, reduced_mix, column, node_count in ranked_proposals[:_MAX_PROPOSALS]:
        node_mix = reduced_mix.copy()
        node_mix[column] += node_count
        yield node_mix if reduced_mix.any() else spread_over_zones(problem, node_mix, zone_by_column, 0)


def zone_shifted_mixes(problem: PackingProblem, node_mix: Ints, zone_by_column: Ints) -> Iterator[Ints]:
    """Yield a mix with one node moved to another zone, then with each zone emptied into the others.

    Uneven zones often help: pods that spread over zones then leave some nodes free for large pods.
    """
    used_columns = sorted(np.flatnonzero(node_mix), key=lambda column: -node_mix[column])
    whole_zones = [
        np.repeat(np.arange(len(node_mix)), node_mix * (zone_by_column == zone))
        for zone in np.unique(zone_by_column[used_columns])
    ]
    for source_columns in (np.array(used_columns[:1]), *whole_zones):
        shifted_mix = node_mix.copy()
        for source_column in source_columns:
            is_same_type = problem.shape == problem.shape[source_column]
            target_columns = np.flatnonzero(is_same_type & (zone_by_column != zone_by_column[source_column]))
            shifted_mix[source_column] -= 1
            shifted_mix[min(target_columns, key=lambda column: int(shifted_mix[column]), default=source_column)] += 1
        yield shifted_mix


def _mixes_with_fewer_nodes(node_mix: Ints) -> Iterator[Ints]:
    """Yield a mix without some nodes of one column, one node each of two columns, or a share of all nodes."""
    used_columns = np.flatnonzero(node_mix).tolist()
    removal_options = [
        [column] * count
        for column in used_columns
        for count in sorted({1, 2, 3, 4, node_mix[column] // 4, node_mix[column] // 2, node_mix[column]})
        if 0 < count <= node_mix[column]
    ]
    for removed_columns in (*removal_options, *list(combinations(used_columns, 2))[:_MAX_PAIRS]):
        yield node_mix - np.bincount(removed_columns, minlength=len(node_mix))
    yield from (node_mix - node_mix // divisor for divisor in (1, 2, 3, 4, 6, 12))
