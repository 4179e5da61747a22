"""Find cheap mixes that the forecast expects to work, by varying the most promising ones at random."""

from __future__ import annotations

import random
from collections.abc import Iterable
from itertools import islice, zip_longest
from typing import Final

import numpy as np

from kschedctl.whatif.fleet.forecast import Forecast
from kschedctl.whatif.fleet.lower_bound import Floats, Ints, Problem, covers

_Nodes = tuple[int, ...]
"""A mix as the sorted columns of its nodes."""

_NODES_PER_GENERATION: Final = 15_000
"""Over all its mixes. This keeps a generation near the cost of a simulation, whatever the size of the cluster."""
_MIN_MIXES: Final = 30
_MAX_MIXES: Final = 250
_GENERATIONS: Final = 6
_PARENTS: Final = 12
_PENALTIES: Final = (0.01, 0.04, 1.0)
"""What a pending pod adds to the cost of a mix, as a share. Each value selects its own parents."""
_RECHECKS: Final = 6
_RESTART_CHANCE: Final = 0.15
_SAME_TYPE_CHANCE: Final = 0.4
_TINY: Final = 1e-9


class Evolution:
    """A population of mixes. Its random numbers have a fixed seed.

    Args:
        forecast: Evaluates mixes.
        problem: The pods, prices and limits.
        required: The coverage that every mix must meet.
    """

    def __init__(self, forecast: Forecast, problem: Problem, required: Floats) -> None:
        self._forecast, self._problem, self._required = forecast, problem, required
        self._rng, self._ties = random.Random(0), np.random.RandomState(0)
        zones = forecast.zone[: len(problem.price)]
        self._zone: list[int] = zones.tolist()
        self._shape: list[int] = problem.shape.tolist()
        self._price: list[float] = np.maximum(problem.price, _TINY).tolist()
        self._column = {key: column for column, key in enumerate(zip(self._shape, self._zone, strict=True))}
        useful = problem.most.any(axis=0)
        columns = np.concatenate(
            [problem.undominated(np.flatnonzero(useful & (zones == z))) for z in np.unique(zones)]
        )
        self._offers: list[int] = columns.tolist()
        # Draw types by their rank in capacity for the price.
        value = problem.coverage().clip(0, 1).sum(axis=0) / self._price
        ranks = np.searchsorted(np.sort(value[columns]), value[columns], side="right")
        self._odds: list[int] = np.cumsum(ranks + len(ranks) // 4).tolist()
        self._max_nodes = int(problem.count.sum())
        self._results: dict[_Nodes, tuple[float, float]] = {}

    def record(self, mix: Ints, pending: float) -> None:
        """Replace the forecast for a mix with the result of its simulation."""
        nodes = _nodes_of(mix)
        self._results[nodes] = self._cost(nodes), pending

    def pending(self, mix: Ints) -> float:
        """Return the forecast for a mix."""
        return float(self._forecast.pending(_padded([_nodes_of(mix)]), self._ties)[0])

    def size(self, mix: Ints) -> int:
        """Return how many mixes like this one a generation has, or 0 if too few for a search."""
        size = _NODES_PER_GENERATION // (len(self._forecast.existing) + int(mix.sum()))
        return min(size, _MAX_MIXES) if size >= _MIN_MIXES and self._offers else 0

    def propose(self, best: Ints) -> list[Ints]:
        """Advance some generations, and return mixes that cost less than `best`, the largest expected saving first."""
        max_cost = self._cost(_nodes_of(best)) - _TINY
        size = self.size(best)
        for _ in range(_GENERATIONS):
            self._breed(size)
        working = sorted(
            (cost, n) for n, (cost, pending) in self._results.items() if not pending and cost < max_cost
        )
        if not (finalists := [nodes for _, nodes in working[: size // _RECHECKS + 1]]):
            return []
        # Among thousands of mixes, some work only because ties fell their way.
        pending = self._forecast.pending(_padded(finalists * _RECHECKS), self._ties).reshape(_RECHECKS, -1)
        savings = {}
        for nodes, counts in zip(finalists, pending.T, strict=True):
            self._results[nodes] = self._cost(nodes), float(counts.mean())
            if not counts.all():
                savings[nodes] = (max_cost - self._cost(nodes)) * (counts == 0).mean()
        return [np.bincount(n, minlength=len(best)) for n in sorted(savings, key=lambda n: -savings[n])]

    def _breed(self, size: int) -> None:
        known = list(self._results)
        cost, pending = np.array(list(self._results.values())).T
        target = float(cost[pending == 0].min())
        fittest = [np.argsort(cost + target * p * pending, kind="stable")[:_PARENTS] for p in _PENALTIES]
        parents = [known[index] for index in np.concatenate(fittest)]
        varied = dict.fromkeys(self._vary(self._rng.choice(parents), target) for _ in range(2 * size))
        # All mixes are padded to the longest, so one with many tiny nodes would slow the rest.
        longest = 2 * max(map(len, parents)) + 8
        children = [n for n in varied if n not in self._results and 0 < len(n) <= longest]
        allowed = (n for n in children if covers(self._required.take(n, axis=1).sum(axis=1)))
        if children := list(islice(allowed, size)):
            for nodes, count in zip(
                children, self._forecast.pending(_padded(children), self._ties), strict=True
            ):
                self._results[nodes] = self._cost(nodes), float(count)

    def _vary(self, parent: _Nodes, target: float) -> _Nodes:
        """Remove some nodes, and spend up to about `target` on one or two types. Cubes favor small steps."""
        rng, nodes = self._rng, list(parent)
        for _ in range(rng.choice((1, 1, 2))):
            start = int(rng.random() * len(nodes))
            del nodes[start : start + 1 + int(len(nodes) * rng.random() ** 3)]
        if rng.random() < _RESTART_CHANCE:
            nodes = []
        budget = target * (1.03 - 0.25 * rng.random() ** 3) - self._cost(nodes)
        for share in rng.choice(((1.0,), (rng.random(), 1.0))):
            offers = rng.choices(self._offers, cum_weights=self._odds, k=4)
            if parent and rng.random() < _SAME_TYPE_CHANCE:
                offers.insert(0, rng.choice(parent))
            column = next((c for c in offers if self._price[c] <= budget * share), offers[0])
            zones = rng.choices(self._zone, k=rng.choice((1, 1, 2, 6)))
            count = min(int(budget * share / self._price[column]), self._max_nodes)
            if (limit := self._problem.limit[self._shape[column]]) is not None:
                count = min(count, limit - sum(self._shape[c] == self._shape[column] for c in nodes))
            for index in range(count):
                nodes.append(self._column.get((self._shape[column], zones[index % len(zones)]), column))
                budget -= self._price[column]
        return tuple(sorted(nodes))

    def _cost(self, nodes: Iterable[int]) -> float:
        return sum(map(self._price.__getitem__, nodes))


def _nodes_of(mix: Ints) -> _Nodes:
    return tuple(np.repeat(np.arange(len(mix)), mix).tolist())


def _padded(mixes: Iterable[_Nodes]) -> Ints:
    return np.array(list(zip_longest(*mixes, fillvalue=-1)), np.int64)
