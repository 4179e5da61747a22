"""Choose which node mixes are worth a simulation, using only the relaxed packing problem."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.scheduler.cache.arrays import Floats, Ints
from kschedctl.whatif.node_planning.lower_bound import PackingProblem, meets_requirements

_EPSILON: Final = 1e-9
_UNLIMITED: Final = 2**31
_MAX_PAIRS: Final = 100
_MAX_PROPOSALS: Final = 300
_CROWDING_NORM: Final = 16
"""The scarcest resource dominates this norm, and the others break ties."""
_CHANGE_RISK: Final = 0.3
"""The weight of differences from the mix that works, relative to crowding."""


def remaining_node_allowance(problem: PackingProblem, mix: Ints) -> Ints:
    """Return how many more nodes of each column the limits allow."""
    limits = np.array([_UNLIMITED if limit is None else limit for limit in problem.limit])
    return np.asarray((limits - np.bincount(problem.shape, mix, len(limits)))[problem.shape], np.int64)


def with_fragmentation_waste(problem: PackingProblem) -> PackingProblem:
    """Assume that each node wastes half of the largest pod that fits it, which favors large nodes.

    The scheduler spreads pods, so a node that barely fits a large pod is usually spoiled by a small one first.
    """
    waste = np.zeros_like(problem.room)
    for request, max_pods in zip(problem.request, problem.most, strict=True):
        waste = np.maximum(waste, np.outer(max_pods > 0, request / 2))
    return replace(problem, room=problem.room - waste)


def add_covering_nodes(
    problem: PackingProblem, mix: Ints, zones: Ints, avoided_zones: Sequence[int] = ()
) -> Ints:
    """Add the nodes that cover the most of a problem for their price, until it is covered or the limits are reached.

    Among equal nodes, prefer zones that are not `avoided_zones`, and then the zone with the fewest new nodes.
    """
    shares, mix = problem.coverage(), mix.copy()
    missing = np.ones((len(shares), 1))
    while True:
        gain = np.minimum(shares, missing).sum(axis=0) * (remaining_node_allowance(problem, mix) > 0)
        if gain.max(initial=0) < _EPSILON:
            return mix
        cost_by_zone = np.bincount(zones, mix * problem.price)[zones]
        value = gain / np.maximum(problem.price, _EPSILON)
        column = np.lexsort((cost_by_zone, -value, np.isin(zones, avoided_zones), gain < _EPSILON))[0]
        mix[column] += 1
        missing = np.maximum(missing - shares[:, [column]], 0)


def spread_over_zones(problem: PackingProblem, mix: Ints, zones: Ints, lost_zones: int) -> Ints:
    """Spread each type's nodes over the zones that suit the same pods, with spares for zone failures."""
    spread = np.zeros_like(mix)
    for column in sorted(np.flatnonzero(mix), key=lambda column: -problem.price[column]):
        choices = np.flatnonzero(problem.shape == problem.shape[column])
        count = int(mix[column])
        if lost_zones < len(choices):
            count = -(-count * len(choices) // (len(choices) - lost_zones))
        for _ in range(min(count, remaining_node_allowance(problem, spread)[column])):
            cost_by_zone = np.bincount(zones, spread * problem.price)[zones[choices]]
            spread[choices[np.lexsort((choices != column, cost_by_zone))[0]]] += 1
    return spread


def single_type_mixes(problem: PackingProblem) -> Iterator[Ints]:
    """Yield the mixes of one column that cover a problem, cheapest first."""
    columns = problem.undominated_columns(np.arange(len(problem.price)))
    share = problem.coverage()[:, columns].min(axis=0, initial=1)
    columns, counts = columns[share > 0], np.ceil(1 / share[share > 0] - _EPSILON)
    for index in np.argsort(counts * problem.price[columns], kind="stable"):
        mix = np.zeros(len(problem.price), np.int64)
        mix[columns[index]] = counts[index]
        if (remaining_node_allowance(problem, mix) >= 0).all():
            yield mix


def cheaper_mixes(
    problem: PackingProblem,
    required_coverage: Floats,
    base_mixes: Sequence[Ints],
    zones: Ints,
    max_cost: float,
) -> Iterator[Ints]:
    """Yield mixes that remove or replace some nodes of a base mix, the least crowded first.

    Args:
        problem: The problem of the pods that run on the nodes of the first base.
        required_coverage: The coverage that every mix must meet.
        base_mixes: A mix that works, and any that almost do.
        zones: The zone number of each column.
        max_cost: The highest cost to propose.
    """
    in_zone = zones == np.unique(zones)[:, None]
    columns = np.concatenate([problem.undominated_columns(np.flatnonzero(mask)) for mask in in_zone])
    shares, price = with_fragmentation_waste(problem).coverage(), np.maximum(problem.price[columns], _EPSILON)
    # The relaxation knows no topology spread, so count it as a risk to take capacity out of a zone.
    zone_shares = in_zone * problem.price / max(float(problem.price @ base_mixes[0]), _EPSILON)
    ranked = []
    for reduced_mix in (
        reduced_mix
        for base in base_mixes
        for reduced_mix in _mixes_with_fewer_nodes(base)
        if problem.price @ reduced_mix <= max_cost
    ):
        counts = np.minimum(
            (max_cost - problem.price @ reduced_mix) // price,
            remaining_node_allowance(problem, reduced_mix)[columns],
        )
        counts = np.minimum(counts, problem.count.sum())
        coverage, supply, by_zone = (
            (rows @ reduced_mix)[:, None] + rows[:, columns] * counts
            for rows in (required_coverage, shares, zone_shares)
        )
        crowding = np.linalg.norm(1 / np.maximum(supply, 0.1), _CROWDING_NORM, axis=0)
        zone_capacity_lost = np.maximum((zone_shares @ base_mixes[0])[:, None] - by_zone, 0).sum(axis=0)
        untested_fraction = (
            counts * price + problem.price @ np.maximum(reduced_mix - base_mixes[0], 0)
        ) / max(max_cost, _EPSILON)
        risk = crowding + _CHANGE_RISK * (zone_capacity_lost + untested_fraction)
        ranked += [
            (risk[i], reduced_mix, columns[i], int(counts[i]))
            for i in np.flatnonzero(meets_requirements(coverage))
        ]
    for _, reduced_mix, column, count in sorted(ranked, key=lambda entry: entry[0])[:_MAX_PROPOSALS]:
        mix = reduced_mix.copy()
        mix[column] += count
        yield mix if reduced_mix.any() else spread_over_zones(problem, mix, zones, 0)


def zone_shifted_mixes(problem: PackingProblem, mix: Ints, zones: Ints) -> Iterator[Ints]:
    """Yield a mix with one node moved to another zone, then with each zone emptied into the others.

    Uneven zones often help: pods that spread over zones then leave some nodes free for large pods.
    """
    used_columns = sorted(np.flatnonzero(mix), key=lambda column: -mix[column])
    whole_zones = [
        np.repeat(np.arange(len(mix)), mix * (zones == zone)) for zone in np.unique(zones[used_columns])
    ]
    for source_columns in (np.array(used_columns[:1]), *whole_zones):
        moved = mix.copy()
        for source in source_columns:
            targets = np.flatnonzero((problem.shape == problem.shape[source]) & (zones != zones[source]))
            moved[source] -= 1
            moved[min(targets, key=lambda column: int(moved[column]), default=source)] += 1
        yield moved


def _mixes_with_fewer_nodes(mix: Ints) -> Iterator[Ints]:
    """Yield a mix without some nodes of one column, one node each of two columns, or a share of all nodes."""
    used = np.flatnonzero(mix).tolist()
    removals = [
        [c] * n
        for c in used
        for n in sorted({1, 2, 3, 4, mix[c] // 4, mix[c] // 2, mix[c]})
        if 0 < n <= mix[c]
    ]
    for removed in (*removals, *list(combinations(used, 2))[:_MAX_PAIRS]):
        yield mix - np.bincount(removed, minlength=len(mix))
    yield from (mix - mix // divisor for divisor in (1, 2, 3, 4, 6, 12))
