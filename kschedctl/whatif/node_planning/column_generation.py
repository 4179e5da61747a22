"""Compute a tighter lower bound, with whole pods but fractional node counts.

A pattern is a set of pods that fits on one node. The cheapest mix of patterns costs no more than any real mix
of nodes. Patterns come from column generation (Gilmore and Gomory). At any iteration, the best pattern's
value per price gives a valid bound (Farley).
"""

from __future__ import annotations

from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.scheduler.cache.arrays import Floats, Ints
from kschedctl.whatif.node_planning.lower_bound import (
    PackingProblem,
    add_column,
    add_row,
    import_highspy,
    new_solver,
    normalized_amounts,
)

_MAX_ROUNDS: Final = 80
_MAX_COLUMNS: Final = 16
_MAX_CLASSES: Final = 100
"""Each round solves a knapsack problem per column, which is too slow beyond these sizes."""
_CONVERGENCE_GAP: Final = 1e-4
_TOLERANCE: Final = 1e-6


class PatternBound(Struct, frozen=True):
    """The result of column generation.

    Attributes:
        nodes: Near-optimal integer node counts, int64 (S,).
        cost: A lower bound on the cost of any mix.
        value_per_price: The value per price of each column's best pattern, float64 (S,). About 1 for columns in use.
    """

    nodes: Ints
    cost: float
    value_per_price: Floats


def pattern_lower_bound(problem: PackingProblem) -> PatternBound | None:
    """Return the pattern bound and node counts near it, or None if the method does not apply.

    Inter-pod constraints are ignored, and the free capacity of existing nodes is pooled.

    Raises:
        UsageError: HiGHS is not installed.
    """
    if problem.evictable or not len(problem.count) or not len(problem.price) or (problem.price <= 0).any():
        return None
    request, node_capacity, free = normalized_amounts(problem)
    columns = problem.undominated_columns(np.arange(len(problem.price))).tolist()
    if len(columns) > _MAX_COLUMNS or len(problem.count) > _MAX_CLASSES:
        return None
    master = _MasterProblem(problem, request, free)
    knapsacks = [
        _Knapsack(
            request, node_capacity[column_index], np.minimum(problem.most[:, column_index], problem.count)
        )
        for column_index in columns
    ]
    for column_index, knapsack in zip(columns, knapsacks, strict=True):
        for pod_class in np.flatnonzero(knapsack.max_pods).tolist():
            master.add_pattern(column_index, knapsack.max_pods * (np.arange(len(problem.count)) == pod_class))
    best_bound, ratio = 0.0, np.zeros(len(problem.price))
    for _ in range(_MAX_ROUNDS):
        solution = master.solve()
        if solution is None:
            return None
        cost, dual_values, limit_prices = solution
        max_ratio, improving_patterns = 1.0, dict[int, Ints]()
        for column_index, knapsack in zip(columns, knapsacks, strict=True):
            price = float(problem.price[column_index])
            value, value_bound, pods = knapsack.best_pattern(dual_values)
            limit_price = limit_prices.get(int(problem.shape[column_index]), 0.0)
            ratio[column_index] = value / price
            max_ratio = max(max_ratio, (value_bound - limit_price) / price)
            if value - limit_price > price * (1 + _CONVERGENCE_GAP):
                improving_patterns[column_index] = pods
        best_bound = max(best_bound, cost / max_ratio)
        if not improving_patterns or cost / max_ratio > cost * (1 - _CONVERGENCE_GAP):
            break
        for column, pods in improving_patterns.items():
            master.add_pattern(column, pods)
    return PatternBound(master.node_counts(), max(best_bound - _TOLERANCE, 0.0), ratio)


class _MasterProblem:
    """The master problem: the cheapest mix of the patterns generated so far."""

    def __init__(self, problem: PackingProblem, request: Floats, free: Floats) -> None:
        self._problem = problem
        self._columns: list[int] = []  # of each pattern
        self._solver = solver = new_solver()
        classes, resources = request.shape
        for count in problem.count.tolist():
            add_row(solver, float(count), solver.inf)
        for amount in free.tolist():
            add_row(solver, -solver.inf, amount)
        self._limited_types = [
            node_type for node_type, limit in enumerate(problem.limit) if limit is not None
        ]
        for node_type in self._limited_types:
            add_row(solver, -solver.inf, float(problem.limit[node_type] or 0))
        self._first_limit_row = classes + resources
        self._classes_on_existing = np.flatnonzero(problem.at_home).tolist()
        for pod_class in self._classes_on_existing:
            resources_used = np.flatnonzero(request[pod_class])
            rows, values = (
                [pod_class, *(classes + resources_used).tolist()],
                [1.0, *request[pod_class, resources_used].tolist()],
            )
            add_column(solver, 0.0, rows, values, float(problem.at_home[pod_class]))

    def add_pattern(self, column: int, pods: Ints) -> None:
        pod_classes = np.flatnonzero(pods)
        rows, values = pod_classes.tolist(), pods[pod_classes].astype(np.float64).tolist()
        node_type = int(self._problem.shape[column])
        if node_type in self._limited_types:
            rows.append(self._first_limit_row + self._limited_types.index(node_type))
            values.append(1.0)
        add_column(self._solver, float(self._problem.price[column]), rows, values)
        self._columns.append(column)

    def solve(self) -> tuple[float, Floats, dict[int, float]] | None:
        """Return the cost, the dual value of each pod class, and the shadow price of each node type's limit."""
        self._solver.run()
        if self._solver.getModelStatus() != import_highspy().HighsModelStatus.kOptimal:
            return None
        duals = self._solver.getSolution().row_dual
        dual_values = np.maximum(np.array(duals[: len(self._problem.count)]), 0)
        limit_prices = {
            node_type: -duals[self._first_limit_row + offset]
            for offset, node_type in enumerate(self._limited_types)
        }
        return float(self._solver.getInfo().objective_function_value), dual_values, limit_prices

    def node_counts(self) -> Ints:
        """Return near-optimal integer node counts, int64 (S,)."""
        first, count = len(self._classes_on_existing), len(self._columns)
        integers = np.array([import_highspy().HighsVarType.kInteger] * count)
        self._solver.changeColsIntegrality(count, np.arange(first, first + count, dtype=np.int32), integers)
        self._solver.run()
        uses = np.rint(self._solver.getSolution().col_value[first:])
        return np.bincount(np.array(self._columns, np.int64), uses, len(self._problem.price)).astype(np.int64)


class _Knapsack:
    """The pricing problem: the most valuable set of pods that fits on one node.

    Attributes:
        max_pods: The maximum number of pods of each class, int64 (C,).
    """

    def __init__(self, request: Floats, node_capacity: Floats, max_pods: Ints) -> None:
        self.max_pods = max_pods
        self._pod_classes = np.flatnonzero(max_pods)
        self._solver = solver = new_solver()
        for amount in node_capacity.tolist():
            add_row(solver, -solver.inf, amount)
        for pod_class in self._pod_classes.tolist():
            resources_used = np.flatnonzero(request[pod_class])
            add_column(
                solver,
                0.0,
                resources_used.tolist(),
                request[pod_class, resources_used].tolist(),
                float(max_pods[pod_class]),
                is_integer=True,
            )

    def best_pattern(self, dual_values: Floats) -> tuple[float, float, Ints]:
        """Return the best value found, an upper bound on that value, and the pattern."""
        pods = np.zeros(len(self.max_pods), np.int64)
        if not len(self._pod_classes):
            return 0.0, 0.0, pods
        variable_indexes = np.arange(len(self._pod_classes), dtype=np.int32)
        self._solver.changeColsCost(len(variable_indexes), variable_indexes, -dual_values[self._pod_classes])
        self._solver.run()
        pods[self._pod_classes] = np.rint(np.array(self._solver.getSolution().col_value)).astype(np.int64)
        return float(dual_values @ pods), -float(self._solver.getInfo().mip_dual_bound), pods
