"""Find cheap mixes that the forecast expects to work, by varying the most promising ones at random."""

from __future__ import annotations

import random
from collections.abc import Iterable
from itertools import islice, zip_longest
from typing import Final

import numpy as np

from kschedctl.scheduler.cache.arrays import Floats, Ints
from kschedctl.whatif.node_planning.lower_bound import PackingProblem, meets_requirements
from kschedctl.whatif.node_planning.pending_forecast import PendingPodForecast

_NodeColumns = tuple[int, ...]
"""A mix as the sorted columns of its nodes."""

_NODES_PER_GENERATION: Final = 15_000
"""Over all its mixes. This keeps a generation near the cost of a simulation, whatever the size of the cluster."""
_MIN_MIXES: Final = 30
_MAX_MIXES: Final = 250
_GENERATIONS: Final = 6
_PARENT_COUNT: Final = 12
_PENDING_POD_PENALTIES: Final = (0.01, 0.04, 1.0)
"""What a pending pod adds to the cost of a mix, as a share. Each value selects its own parents."""
_RECHECK_COUNT: Final = 6
_RESTART_CHANCE: Final = 0.15
_SAME_TYPE_CHANCE: Final = 0.4
_EPSILON: Final = 1e-9


class EvolutionarySearch:
    """A population of mixes. Its random numbers have a fixed seed.

    Args:
        forecast: Evaluates mixes.
        problem: The pods, prices and limits.
        required_coverage: The coverage that every mix must meet.
    """

    def __init__(
        self, forecast: PendingPodForecast, problem: PackingProblem, required_coverage: Floats
    ) -> None:
        self._forecast, self._problem, self._required_coverage = forecast, problem, required_coverage
        self._rng, self._tie_break_rng = random.Random(0), np.random.RandomState(0)
        zones = forecast.zone[: len(problem.price)]
        self._zone: list[int] = zones.tolist()
        self._node_type: list[int] = problem.shape.tolist()
        self._price: list[float] = np.maximum(problem.price, _EPSILON).tolist()
        self._column_by_type_and_zone = {
            key: column for column, key in enumerate(zip(self._node_type, self._zone, strict=True))
        }
        fits_any_pod = problem.most.any(axis=0)
        columns = np.concatenate(
            [
                problem.undominated_columns(np.flatnonzero(fits_any_pod & (zones == z)))
                for z in np.unique(zones)
            ]
        )
        self._candidate_columns: list[int] = columns.tolist()
        # Draw types by their rank in capacity for the price.
        capacity_per_price = problem.coverage().clip(0, 1).sum(axis=0) / self._price
        ranks = np.searchsorted(
            np.sort(capacity_per_price[columns]), capacity_per_price[columns], side="right"
        )
        self._cumulative_weights: list[int] = np.cumsum(ranks + len(ranks) // 4).tolist()
        self._max_nodes = int(problem.count.sum())
        self._results: dict[_NodeColumns, tuple[float, float]] = {}

    def record_result(self, mix: Ints, pending: float) -> None:
        """Replace the forecast for a mix with the result of its simulation."""
        nodes = _mix_to_columns(mix)
        self._results[nodes] = self._cost(nodes), pending

    def forecast_pending(self, mix: Ints) -> float:
        """Return the forecast for a mix."""
        return float(
            self._forecast.estimate_pending(_pad_mixes([_mix_to_columns(mix)]), self._tie_break_rng)[0]
        )

    def generation_size(self, mix: Ints) -> int:
        """Return how many mixes like this one a generation has, or 0 if too few for a search."""
        size = _NODES_PER_GENERATION // (len(self._forecast.existing_nodes) + int(mix.sum()))
        return min(size, _MAX_MIXES) if size >= _MIN_MIXES and self._candidate_columns else 0

    def propose(self, best: Ints) -> list[Ints]:
        """Advance some generations, and return mixes that cost less than `best`, the largest expected saving first."""
        max_cost = self._cost(_mix_to_columns(best)) - _EPSILON
        size = self.generation_size(best)
        for _ in range(_GENERATIONS):
            self._breed(size)
        working_mixes = sorted(
            (cost, n) for n, (cost, pending) in self._results.items() if not pending and cost < max_cost
        )
        if not (finalists := [nodes for _, nodes in working_mixes[: size // _RECHECK_COUNT + 1]]):
            return []
        # Among thousands of mixes, some work only because ties fell their way.
        pending = self._forecast.estimate_pending(
            _pad_mixes(finalists * _RECHECK_COUNT), self._tie_break_rng
        ).reshape(_RECHECK_COUNT, -1)
        savings = {}
        for nodes, counts in zip(finalists, pending.T, strict=True):
            self._results[nodes] = self._cost(nodes), float(counts.mean())
            if not counts.all():
                savings[nodes] = (max_cost - self._cost(nodes)) * (counts == 0).mean()
        return [np.bincount(n, minlength=len(best)) for n in sorted(savings, key=lambda n: -savings[n])]

    def _breed(self, size: int) -> None:
        known_mixes = list(self._results)
        cost, pending = np.array(list(self._results.values())).T
        target_cost = float(cost[pending == 0].min())
        fittest = [
            np.argsort(cost + target_cost * p * pending, kind="stable")[:_PARENT_COUNT]
            for p in _PENDING_POD_PENALTIES
        ]
        parents = [known_mixes[index] for index in np.concatenate(fittest)]
        mutated = dict.fromkeys(self._mutate(self._rng.choice(parents), target_cost) for _ in range(2 * size))
        # All mixes are padded to the longest, so one with many tiny nodes would slow the rest.
        max_length = 2 * max(map(len, parents)) + 8
        children = [n for n in mutated if n not in self._results and 0 < len(n) <= max_length]
        allowed = (
            n for n in children if meets_requirements(self._required_coverage.take(n, axis=1).sum(axis=1))
        )
        if children := list(islice(allowed, size)):
            for nodes, count in zip(
                children,
                self._forecast.estimate_pending(_pad_mixes(children), self._tie_break_rng),
                strict=True,
            ):
                self._results[nodes] = self._cost(nodes), float(count)

    def _mutate(self, parent: _NodeColumns, target_cost: float) -> _NodeColumns:
        """Remove some nodes, and spend up to about `target_cost` on one or two types. Cubes favor small steps."""
        rng, nodes = self._rng, list(parent)
        for _ in range(rng.choice((1, 1, 2))):
            start = int(rng.random() * len(nodes))
            del nodes[start : start + 1 + int(len(nodes) * rng.random() ** 3)]
        if rng.random() < _RESTART_CHANCE:
            nodes = []
        budget = target_cost * (1.03 - 0.25 * rng.random() ** 3) - self._cost(nodes)
        for share in rng.choice(((1.0,), (rng.random(), 1.0))):
            candidate_columns = rng.choices(
                self._candidate_columns, cum_weights=self._cumulative_weights, k=4
            )
            if parent and rng.random() < _SAME_TYPE_CHANCE:
                candidate_columns.insert(0, rng.choice(parent))
            column = next(
                (c for c in candidate_columns if self._price[c] <= budget * share), candidate_columns[0]
            )
            zones = rng.choices(self._zone, k=rng.choice((1, 1, 2, 6)))
            count = min(int(budget * share / self._price[column]), self._max_nodes)
            if (limit := self._problem.limit[self._node_type[column]]) is not None:
                count = min(count, limit - sum(self._node_type[c] == self._node_type[column] for c in nodes))
            for index in range(count):
                nodes.append(
                    self._column_by_type_and_zone.get(
                        (self._node_type[column], zones[index % len(zones)]), column
                    )
                )
                budget -= self._price[column]
        return tuple(sorted(nodes))

    def _cost(self, nodes: Iterable[int]) -> float:
        return sum(map(self._price.__getitem__, nodes))


def _mix_to_columns(mix: Ints) -> _NodeColumns:
    return tuple(np.repeat(np.arange(len(mix)), mix).tolist())


def _pad_mixes(mixes: Iterable[_NodeColumns]) -> Ints:
    return np.array(list(zip_longest(*mixes, fillvalue=-1)), np.int64)
