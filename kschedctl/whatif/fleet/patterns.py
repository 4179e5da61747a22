"""Compute a tighter lower bound, with whole pods but fractional node counts.

A pattern is a set of pods that fits on one node. The cheapest mix of patterns costs no more than any real mix
of nodes. Patterns come from column generation (Gilmore and Gomory). At any iteration, the best pattern's
value per price gives a valid bound (Farley).
"""

from __future__ import annotations

from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.whatif.fleet.lower_bound import (
    Floats,
    Ints,
    Problem,
    add_column,
    add_row,
    highspy,
    new_solver,
    scaled,
)

_MAX_ROUNDS: Final = 80
_MAX_COLUMNS: Final = 16
_MAX_CLASSES: Final = 100
"""Each round solves a knapsack problem per column, which is too slow beyond these sizes."""
_CLOSE: Final = 1e-4
_ROUNDING: Final = 1e-6


class Patterns(Struct, frozen=True):
    """The result of column generation.

    Attributes:
        nodes: Near-optimal integer node counts, int64 (S,).
        cost: A lower bound on the cost of any mix.
        worth: The value per price of each column's best pattern, float64 (S,). About 1 for columns in use.
    """

    nodes: Ints
    cost: float
    worth: Floats


def least_by_patterns(problem: Problem) -> Patterns | None:
    """Return the pattern bound and node counts near it, or None if the method does not apply.

    Inter-pod constraints are ignored, and the free capacity of existing nodes is pooled.

    Raises:
        UsageError: HiGHS is not installed.
    """
    if problem.evictable or not len(problem.count) or not len(problem.price) or (problem.price <= 0).any():
        return None
    request, room, free = scaled(problem)
    columns = problem.undominated(np.arange(len(problem.price))).tolist()
    if len(columns) > _MAX_COLUMNS or len(problem.count) > _MAX_CLASSES:
        return None
    master = _Master(problem, request, free)
    knapsacks = [
        _Knapsack(request, room[at], np.minimum(problem.most[:, at], problem.count)) for at in columns
    ]
    for at, knapsack in zip(columns, knapsacks, strict=True):
        for kind in np.flatnonzero(knapsack.most).tolist():
            master.add(at, knapsack.most * (np.arange(len(problem.count)) == kind))
    best, ratio = 0.0, np.zeros(len(problem.price))
    for _ in range(_MAX_ROUNDS):
        solution = master.solve()
        if solution is None:
            return None
        cost, worth, limit_prices = solution
        most, improving = 1.0, dict[int, Ints]()
        for at, knapsack in zip(columns, knapsacks, strict=True):
            price = float(problem.price[at])
            value, at_most, pods = knapsack.best(worth)
            extra = limit_prices.get(int(problem.shape[at]), 0.0)
            ratio[at] = value / price
            most = max(most, (at_most - extra) / price)
            if value - extra > price * (1 + _CLOSE):
                improving[at] = pods
        best = max(best, cost / most)
        if not improving or cost / most > cost * (1 - _CLOSE):
            break
        for column, pods in improving.items():
            master.add(column, pods)
    return Patterns(master.node_counts(), max(best - _ROUNDING, 0.0), ratio)


class _Master:
    """The master problem: the cheapest mix of the patterns generated so far."""

    def __init__(self, problem: Problem, request: Floats, free: Floats) -> None:
        self._problem = problem
        self._columns: list[int] = []  # of each pattern
        self._solver = solver = new_solver()
        classes, resources = request.shape
        for count in problem.count.tolist():
            add_row(solver, float(count), solver.inf)
        for amount in free.tolist():
            add_row(solver, -solver.inf, amount)
        self._limited = [shape for shape, limit in enumerate(problem.limit) if limit is not None]
        for shape in self._limited:
            add_row(solver, -solver.inf, float(problem.limit[shape] or 0))
        self._limits = classes + resources
        self._at_home = np.flatnonzero(problem.at_home).tolist()
        for kind in self._at_home:
            resources_used = np.flatnonzero(request[kind])
            rows, values = (
                [kind, *(classes + resources_used).tolist()],
                [1.0, *request[kind, resources_used].tolist()],
            )
            add_column(solver, 0.0, rows, values, float(problem.at_home[kind]))

    def add(self, column: int, pods: Ints) -> None:
        kinds = np.flatnonzero(pods)
        rows, values = kinds.tolist(), pods[kinds].astype(np.float64).tolist()
        shape = int(self._problem.shape[column])
        if shape in self._limited:
            rows.append(self._limits + self._limited.index(shape))
            values.append(1.0)
        add_column(self._solver, float(self._problem.price[column]), rows, values)
        self._columns.append(column)

    def solve(self) -> tuple[float, Floats, dict[int, float]] | None:
        """Return the cost, the dual value of each pod class, and the shadow price of each node type's limit."""
        self._solver.run()
        if self._solver.getModelStatus() != highspy().HighsModelStatus.kOptimal:
            return None
        duals = self._solver.getSolution().row_dual
        worth = np.maximum(np.array(duals[: len(self._problem.count)]), 0)
        limit_prices = {shape: -duals[self._limits + at] for at, shape in enumerate(self._limited)}
        return float(self._solver.getInfo().objective_function_value), worth, limit_prices

    def node_counts(self) -> Ints:
        """Return near-optimal integer node counts, int64 (S,)."""
        first, count = len(self._at_home), len(self._columns)
        integers = np.array([highspy().HighsVarType.kInteger] * count)
        self._solver.changeColsIntegrality(count, np.arange(first, first + count, dtype=np.int32), integers)
        self._solver.run()
        uses = np.rint(self._solver.getSolution().col_value[first:])
        return np.bincount(np.array(self._columns, np.int64), uses, len(self._problem.price)).astype(np.int64)


class _Knapsack:
    """The pricing problem: the most valuable set of pods that fits on one node.

    Attributes:
        most: The maximum number of pods of each class, int64 (C,).
    """

    def __init__(self, request: Floats, room: Floats, most: Ints) -> None:
        self.most = most
        self._kinds = np.flatnonzero(most)
        self._solver = solver = new_solver()
        for amount in room.tolist():
            add_row(solver, -solver.inf, amount)
        for kind in self._kinds.tolist():
            resources_used = np.flatnonzero(request[kind])
            add_column(
                solver,
                0.0,
                resources_used.tolist(),
                request[kind, resources_used].tolist(),
                float(most[kind]),
                whole=True,
            )

    def best(self, worth: Floats) -> tuple[float, float, Ints]:
        """Return the best value found, an upper bound on that value, and the pattern."""
        pods = np.zeros(len(self.most), np.int64)
        if not len(self._kinds):
            return 0.0, 0.0, pods
        places = np.arange(len(self._kinds), dtype=np.int32)
        self._solver.changeColsCost(len(places), places, -worth[self._kinds])
        self._solver.run()
        pods[self._kinds] = np.rint(np.array(self._solver.getSolution().col_value)).astype(np.int64)
        return float(worth @ pods), -float(self._solver.getInfo().mip_dual_bound), pods
