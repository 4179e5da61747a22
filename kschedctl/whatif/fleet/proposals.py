"""Choose which node mixes are worth a simulation, using only the relaxed packing problem."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.whatif.fleet.lower_bound import Floats, Ints, Problem, covers

_TINY: Final = 1e-9
_UNLIMITED: Final = 2**31
_MAX_PAIRS: Final = 100
_MAX_PROPOSALS: Final = 300
_CROWDING_NORM: Final = 16
"""The scarcest resource dominates this norm, and the others break ties."""
_CHANGE_RISK: Final = 0.3
"""The weight of differences from the mix that works, relative to crowding."""


def available(problem: Problem, mix: Ints) -> Ints:
    """Return how many more nodes of each column the limits allow."""
    limits = np.array([_UNLIMITED if limit is None else limit for limit in problem.limit])
    return np.asarray((limits - np.bincount(problem.shape, mix, len(limits)))[problem.shape], np.int64)


def fragmented(problem: Problem) -> Problem:
    """Assume that each node wastes half of the largest pod that fits it, which favors large nodes.

    The scheduler spreads pods, so a node that barely fits a large pod is usually spoiled by a small one first.
    """
    waste = np.zeros_like(problem.room)
    for request, most in zip(problem.request, problem.most, strict=True):
        waste = np.maximum(waste, np.outer(most > 0, request / 2))
    return replace(problem, room=problem.room - waste)


def with_nodes_for(problem: Problem, mix: Ints, zones: Ints, avoided: Sequence[int] = ()) -> Ints:
    """Add the nodes that cover the most of a problem for their price, until it is covered or the limits are reached.

    Among equal nodes, prefer zones that are not `avoided`, and then the zone with the fewest new nodes.
    """
    shares, mix = problem.coverage(), mix.copy()
    missing = np.ones((len(shares), 1))
    while True:
        gain = np.minimum(shares, missing).sum(axis=0) * (available(problem, mix) > 0)
        if gain.max(initial=0) < _TINY:
            return mix
        spent = np.bincount(zones, mix * problem.price)[zones]
        value = gain / np.maximum(problem.price, _TINY)
        column = np.lexsort((spent, -value, np.isin(zones, avoided), gain < _TINY))[0]
        mix[column] += 1
        missing = np.maximum(missing - shares[:, [column]], 0)


def spread_over_zones(problem: Problem, mix: Ints, zones: Ints, lost_zones: int) -> Ints:
    """Spread each type's nodes over the zones that suit the same pods, with spares for zone failures."""
    spread = np.zeros_like(mix)
    for column in sorted(np.flatnonzero(mix), key=lambda column: -problem.price[column]):
        choices = np.flatnonzero(problem.shape == problem.shape[column])
        count = int(mix[column])
        if lost_zones < len(choices):
            count = -(-count * len(choices) // (len(choices) - lost_zones))
        for _ in range(min(count, available(problem, spread)[column])):
            spent = np.bincount(zones, spread * problem.price)[zones[choices]]
            spread[choices[np.lexsort((choices != column, spent))[0]]] += 1
    return spread


def single_type_mixes(problem: Problem) -> Iterator[Ints]:
    """Yield the mixes of one column that cover a problem, cheapest first."""
    columns = problem.undominated(np.arange(len(problem.price)))
    share = problem.coverage()[:, columns].min(axis=0, initial=1)
    columns, counts = columns[share > 0], np.ceil(1 / share[share > 0] - _TINY)
    for index in np.argsort(counts * problem.price[columns], kind="stable"):
        mix = np.zeros(len(problem.price), np.int64)
        mix[columns[index]] = counts[index]
        if (available(problem, mix) >= 0).all():
            yield mix


def cheaper_mixes(
    load: Problem, required: Floats, bases: Sequence[Ints], zones: Ints, max_cost: float
) -> Iterator[Ints]:
    """Yield mixes that remove or replace some nodes of a base mix, the least crowded first.

    Args:
        load: The problem of the pods that run on the nodes of the first base.
        required: The coverage that every mix must meet.
        bases: A mix that works, and any that almost do.
        zones: The zone number of each column.
        max_cost: The highest cost to propose.
    """
    in_zone = zones == np.unique(zones)[:, None]
    columns = np.concatenate([load.undominated(np.flatnonzero(mask)) for mask in in_zone])
    shares, price = fragmented(load).coverage(), np.maximum(load.price[columns], _TINY)
    # The relaxation knows no topology spread, so count it as a risk to take capacity out of a zone.
    zone_shares = in_zone * load.price / max(float(load.price @ bases[0]), _TINY)
    ranked = []
    for rest in (rest for base in bases for rest in _reduced(base) if load.price @ rest <= max_cost):
        counts = np.minimum((max_cost - load.price @ rest) // price, available(load, rest)[columns])
        counts = np.minimum(counts, load.count.sum())
        met, supply, by_zone = (
            (rows @ rest)[:, None] + rows[:, columns] * counts for rows in (required, shares, zone_shares)
        )
        crowding = np.linalg.norm(1 / np.maximum(supply, 0.1), _CROWDING_NORM, axis=0)
        lost = np.maximum((zone_shares @ bases[0])[:, None] - by_zone, 0).sum(axis=0)
        untested = (counts * price + load.price @ np.maximum(rest - bases[0], 0)) / max(max_cost, _TINY)
        risk = crowding + _CHANGE_RISK * (lost + untested)
        ranked += [(risk[i], rest, columns[i], int(counts[i])) for i in np.flatnonzero(covers(met))]
    for _, rest, column, count in sorted(ranked, key=lambda entry: entry[0])[:_MAX_PROPOSALS]:
        mix = rest.copy()
        mix[column] += count
        yield mix if rest.any() else spread_over_zones(load, mix, zones, 0)


def moved_between_zones(problem: Problem, mix: Ints, zones: Ints) -> Iterator[Ints]:
    """Yield a mix with one node moved to another zone, then with each zone emptied into the others.

    Uneven zones often help: pods that spread over zones then leave some nodes free for large pods.
    """
    used = sorted(np.flatnonzero(mix), key=lambda column: -mix[column])
    whole_zones = [np.repeat(np.arange(len(mix)), mix * (zones == zone)) for zone in np.unique(zones[used])]
    for leaving in (np.array(used[:1]), *whole_zones):
        moved = mix.copy()
        for source in leaving:
            targets = np.flatnonzero((problem.shape == problem.shape[source]) & (zones != zones[source]))
            moved[source] -= 1
            moved[min(targets, key=lambda column: int(moved[column]), default=source)] += 1
        yield moved


def _reduced(mix: Ints) -> Iterator[Ints]:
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
