"""Compute a tighter lower bound, with whole pods but fractional node counts.

A pattern is a set of pods that fits on one node. The cheapest mix of patterns costs no more than any real mix
of nodes. Patterns come from column generation (Gilmore and Gomory). At any iteration, the best pattern's
value per price gives a valid bound (Farley).
"""

from __future__ import annotations

from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints
from kschedctl.whatif.node_planning.lower_bound import (
    CostBound,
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


def pattern_lower_bound(packing_problem: PackingProblem) -> CostBound | None:
    """Return the pattern bound and node counts near it, or None if the method does not apply.

    Inter-pod constraints are ignored, and the free capacity of existing nodes is pooled.

    Raises:
        UsageError: HiGHS is not installed.
    """
    problem = packing_problem
    if problem.evictable or not len(problem.count) or not len(problem.price) or (problem.price <= 0).any():
        return None
    class_requests, node_capacity, free_capacity = normalized_amounts(problem)
    columns = problem.undominated_columns(np.arange(len(problem.price))).tolist()
    if len(columns) > _MAX_COLUMNS or len(problem.count) > _MAX_CLASSES:
        return None
    master_problem = _MasterProblem(problem, class_requests, free_capacity)
    knapsacks = {
        column: _Knapsack(class_requests, node_capacity[column], np.minimum(problem.most[:, column], problem.count))
        for column in columns
    }
    for column, knapsack in knapsacks.items():
        for pod_class in np.flatnonzero(knapsack.max_pods).tolist():
            master_problem.add_pattern(column, knapsack.max_pods * (np.arange(len(problem.count)) == pod_class))
    best_bound = 0.0
    for _ in range(_MAX_ROUNDS):
        master_solution = master_problem.solve()
        if master_solution is None:
            return None
        relaxed_cost, dual_values, limit_prices = master_solution
        max_ratio = 1.0
        improving_patterns = dict[int, Ints]()
        for column, knapsack in knapsacks.items():
            price = float(problem.price[column])
            pattern_value, value_bound, pods_per_class = knapsack.best_pattern(dual_values)
            limit_price = limit_prices.get(int(problem.shape[column]), 0.0)
            max_ratio = max(max_ratio, (value_bound - limit_price) / price)
            if pattern_value - limit_price > price * (1 + _CONVERGENCE_GAP):
                improving_patterns[column] = pods_per_class
        best_bound = max(best_bound, relaxed_cost / max_ratio)
        if not improving_patterns or relaxed_cost / max_ratio > relaxed_cost * (1 - _CONVERGENCE_GAP):
            break
        for column, pods_per_class in improving_patterns.items():
            master_problem.add_pattern(column, pods_per_class)
    return CostBound(master_problem.node_counts(), max(best_bound - _TOLERANCE, 0.0))


class _MasterProblem:
    """The master problem: the cheapest mix of the patterns generated so far."""

    def __init__(self, packing_problem: PackingProblem, class_requests: Floats, free_capacity: Floats) -> None:
        self._problem = packing_problem
        self._column_by_pattern: list[int] = []  # of each pattern
        self._solver = solver = new_solver()
        class_count, resource_count = class_requests.shape
        for class_pod_count in packing_problem.count.tolist():
            add_row(solver, float(class_pod_count), solver.inf)
        for resource_capacity in free_capacity.tolist():
            add_row(solver, -solver.inf, resource_capacity)
        self._limited_types = [
            node_type for node_type, node_limit in enumerate(packing_problem.limit) if node_limit is not None
        ]
        for node_type in self._limited_types:
            add_row(solver, -solver.inf, float(packing_problem.limit[node_type] or 0))
        self._first_limit_row = class_count + resource_count
        self._classes_on_existing = np.flatnonzero(packing_problem.at_home).tolist()
        for pod_class in self._classes_on_existing:
            resources_used = np.flatnonzero(class_requests[pod_class])
            constraint_rows = [pod_class, *(class_count + resources_used).tolist()]
            coefficients = [1.0, *class_requests[pod_class, resources_used].tolist()]
            add_column(solver, 0.0, constraint_rows, coefficients, float(packing_problem.at_home[pod_class]))

    def add_pattern(self, column: int, pods_per_class: Ints) -> None:
        pod_classes = np.flatnonzero(pods_per_class)
        constraint_rows = pod_classes.tolist()
        coefficients = pods_per_class[pod_classes].astype(np.float64).tolist()
        node_type = int(self._problem.shape[column])
        if node_type in self._limited_types:
            constraint_rows.append(self._first_limit_row + self._limited_types.index(node_type))
            coefficients.append(1.0)
        add_column(self._solver, float(self._problem.price[column]), constraint_rows, coefficients)
        self._column_by_pattern.append(column)

    def solve(self) -> tuple[float, Floats, dict[int, float]] | None:
        """Return the cost, the dual value of each pod class, and the shadow price of each node type's limit."""
        self._solver.run()
        if self._solver.getModelStatus() != import_highspy().HighsModelStatus.kOptimal:
            return None
        row_duals = self._solver.getSolution().row_dual
        dual_values = np.maximum(np.array(row_duals[: len(self._problem.count)]), 0)
        limit_prices = {
            node_type: -row_duals[self._first_limit_row + offset]
            for offset, node_type in enumerate(self._limited_types)
        }
        return float(self._solver.getInfo().objective_function_value), dual_values, limit_prices

    def node_counts(self) -> Ints:
        """Return near-optimal integer node counts, int64 (S,)."""
        first_index = len(self._classes_on_existing)
        pattern_count = len(self._column_by_pattern)
        indexes = np.arange(first_index, first_index + pattern_count, dtype=np.int32)
        integrality_flags = np.array([import_highspy().HighsVarType.kInteger] * pattern_count)
        self._solver.changeColsIntegrality(pattern_count, indexes, integrality_flags)
        self._solver.run()
        use_counts = np.rint(self._solver.getSolution().col_value[first_index:])
        columns = np.array(self._column_by_pattern, np.int64)
        return np.bincount(columns, use_counts, len(self._problem.price)).astype(np.int64)


class _Knapsack:
    """The pricing problem: the most valuable set of pods that fits on one node.

    Attributes:
        max_pods: The maximum number of pods of each class, int64 (C,).
    """

    def __init__(self, class_requests: Floats, node_capacity: Floats, max_pods: Ints) -> None:
        self.max_pods = max_pods
        self._pod_classes = np.flatnonzero(max_pods)
        self._solver = solver = new_solver()
        for resource_capacity in node_capacity.tolist():
            add_row(solver, -solver.inf, resource_capacity)
        for pod_class in self._pod_classes.tolist():
            rows = np.flatnonzero(class_requests[pod_class])
            requests = class_requests[pod_class, rows].tolist()
            add_column(solver, 0.0, rows.tolist(), requests, float(max_pods[pod_class]), is_integer=True)

    def best_pattern(self, dual_values: Floats) -> tuple[float, float, Ints]:
        """Return the best value found, an upper bound on that value, and the pattern."""
        pods_per_class = np.zeros(len(self.max_pods), np.int64)
        if not len(self._pod_classes):
            return 0.0, 0.0, pods_per_class
        variable_indexes = np.arange(len(self._pod_classes), dtype=np.int32)
        self._solver.changeColsCost(len(variable_indexes), variable_indexes, -dual_values[self._pod_classes])
        self._solver.run()
        pods_per_class[self._pod_classes] = np.rint(np.array(self._solver.getSolution().col_value)).astype(np.int64)
        return (float(dual_values @ pods_per_class), -float(self._solver.getInfo().mip_dual_bound), pods_per_class)
