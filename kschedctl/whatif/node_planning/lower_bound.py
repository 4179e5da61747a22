"""Compute a lower bound on the cost of new nodes by solving a relaxed packing problem with HiGHS.

Pods may be split, inter-pod constraints are ignored, and nodes pool their capacity. What remains is a small
covering problem over integer node counts, which also rules out most mixes without a simulation.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.errors import UsageError

_MAX_BRANCHES: Final = 200
"""Limit the search by branch count, not by time, so that every machine gets the same result."""
_TOLERANCE: Final = 1e-6
_MIN_COEFFICIENT: Final = 1e-8


class PackingProblem(Struct, frozen=True):
    """A packing problem with C pod classes, S columns (node type and zone) and R resources, including pods.

    Attributes:
        price: The price of one node, float64 (S,).
        shape: The node type of each column, int64 (S,).
        limit: The maximum number of nodes of each type, or None for no limit.
        room: The free capacity of a new node after its DaemonSet pods, float64 (S, R).
        count: The number of pods in each class, int64 (C,).
        request: The requests of one pod, float64 (C, R).
        most: How many pods of a class fit on one otherwise empty node, int64 (C, S).
        free: The free capacity of existing nodes that the pods can use, float64 (R,).
        at_home: How many pods of a class fit on the existing nodes, ignoring other classes, int64 (C,).
        evictable: Whether running pods may be preempted, and then need capacity elsewhere.
    """

    price: Floats
    shape: Ints
    limit: Sequence[int | None]
    room: Floats
    count: Ints
    request: Floats
    most: Ints
    free: Floats
    at_home: Ints
    evictable: bool

    def restrict_to(self, class_mask: Mask) -> PackingProblem:
        """Restrict the problem to some classes, bool (C,)."""
        return replace(
            self,
            count=self.count[class_mask],
            request=self.request[class_mask],
            most=self.most[class_mask],
            at_home=self.at_home[class_mask],
        )

    def coverage(self) -> Floats:
        """Return the share of each of K requirements that one node meets, float64 (K, S).

        The pods fit a mix only if `coverage @ mix >= 1` in every row. There is a row for each pod class, and one
        for each resource of the classes that are confined to the same columns.
        """
        max_pods_per_node = np.minimum(self.most, self.count[:, None])
        fits_on_existing = np.minimum(self.at_home, self.count)
        supply_rows = [self.most, self.room.T]
        demand_rows = [self.count - fits_on_existing, self.count @ self.request - self.free]
        class_fits_column = max_pods_per_node > 0
        for columns in {row.tobytes(): row for row in (*class_fits_column, class_fits_column.any(axis=0))}.values():
            confined_classes = ~class_fits_column[:, ~columns].any(axis=1)
            class_requests = self.request[confined_classes]
            on_existing = fits_on_existing[confined_classes] @ class_requests
            on_existing = on_existing if self.evictable else np.minimum(on_existing, self.free)
            demand_rows.append(self.count[confined_classes] @ class_requests - on_existing)
            usable_capacity = np.minimum(self.room, max_pods_per_node[confined_classes].T @ class_requests)
            # Once a resource that every pod needs is used up, the rest of the others is stranded.
            for scarce_resource in np.flatnonzero(class_requests.all(axis=0)):
                max_ratio = (class_requests / class_requests[:, [scarce_resource]]).max(axis=0, initial=0)
                usable_capacity = np.minimum(usable_capacity, usable_capacity[:, [scarce_resource]] * max_ratio)
            supply_rows.append(usable_capacity.T)
        required_amounts = np.concatenate(demand_rows)
        return np.asarray(np.vstack(supply_rows)[required_amounts > 0] / required_amounts[required_amounts > 0, None])

    def undominated_columns(self, columns: Ints) -> Ints:
        """Drop each of some columns that another without a limit matches in price and capacity."""
        capacities = np.vstack([self.room.T[self.request.any(axis=0)], self.most]).T
        remaining_columns = columns[np.lexsort((-capacities[columns].sum(axis=1), self.price[columns]))]
        kept_columns = []
        while len(remaining_columns):
            cheapest_column = remaining_columns[0]
            remaining_columns = remaining_columns[1:]
            kept_columns.append(cheapest_column)
            if self.limit[self.shape[cheapest_column]] is None:
                is_larger = (capacities[remaining_columns] > capacities[cheapest_column]).any(axis=1)
                remaining_columns = remaining_columns[is_larger]
        return np.array(sorted(kept_columns), np.int64)


def meets_requirements(coverage_shares: Floats) -> Mask:
    """Return whether summed shares of `PackingProblem.coverage` meet all requirements, along the first axis."""
    return np.asarray((coverage_shares >= 1 - _TOLERANCE).all(axis=0))


class CostBound(Struct, frozen=True):
    """The solution of the relaxation.

    Attributes:
        nodes: The number of nodes in each column, int64 (S,).
        cost: A lower bound on the cost of any mix.
    """

    nodes: Ints
    cost: float


def cost_lower_bound(problem: PackingProblem) -> CostBound | None:
    """Solve the relaxation, or return None if it is infeasible.

    Raises:
        UsageError: HiGHS is not installed.
    """
    solver = new_solver()
    node_counts = np.zeros(len(problem.price), np.int64)
    columns = problem.undominated_columns(np.arange(len(node_counts)))
    coverage_shares = problem.coverage()[:, columns]
    if not len(coverage_shares):
        return CostBound(node_counts, 0.0)
    # HiGHS drops tiny coefficients. Rounding them up keeps the result a lower bound.
    coverage_shares = np.where(coverage_shares > 0, np.clip(coverage_shares, _MIN_COEFFICIENT, 1), 0)
    for _ in coverage_shares:
        add_row(solver, 1, solver.inf)
    for node_limit in problem.limit:
        add_row(solver, 0, solver.inf if node_limit is None else node_limit)
    for column, column_coverage in zip(columns, coverage_shares.T, strict=True):
        constraint_rows = [*range(len(coverage_shares)), len(coverage_shares) + int(problem.shape[column])]
        add_column(solver, float(problem.price[column]), constraint_rows, [*column_coverage, 1], is_integer=True)
    solver.run()
    if not len(columns) or solver.getModelStatus() == import_highspy().HighsModelStatus.kInfeasible:
        return None
    node_counts[columns] = np.rint(solver.getSolution().col_value)
    return CostBound(node_counts, max(float(solver.getInfo().mip_dual_bound) - _TOLERANCE, 0.0))


def normalized_amounts(problem: PackingProblem) -> tuple[Floats, Floats, Floats]:
    """Return the three arguments as fractions of the largest amount of each resource."""
    largest = np.maximum(problem.room.max(axis=0, initial=0), problem.request.max(axis=0, initial=0))
    resource_scale = np.maximum(largest, 1)
    class_requests = problem.request / resource_scale
    free_capacity = problem.free / resource_scale
    # HiGHS rejects tiny coefficients. Round requests down and capacity up, so the result stays a lower bound.
    class_requests = np.where(class_requests < _MIN_COEFFICIENT, 0, class_requests)
    node_capacity = np.where(problem.room > 0, np.maximum(problem.room / resource_scale, _MIN_COEFFICIENT), 0)
    return class_requests, node_capacity, free_capacity


def import_highspy() -> Any:
    """Import HiGHS on first use.

    Raises:
        UsageError: HiGHS is not installed.
    """
    try:
        import highspy as library
    except ImportError:
        raise UsageError(
            "node planning requires HiGHS, which is not installed", hint="pip install 'highspy>=1.9,<1.16'"
        ) from None
    return library


def new_solver() -> Any:
    """Return a silent, deterministic HiGHS instance."""
    solver = import_highspy().Highs()
    solver.setOptionValue("output_flag", False)
    solver.setOptionValue("threads", 1)
    solver.setOptionValue("mip_max_nodes", _MAX_BRANCHES)
    # This heuristic takes longer than solving such small problems. Older versions ignore the option.
    solver.setOptionValue("mip_heuristic_run_feasibility_jump", False)
    return solver


def add_row(solver: Any, lower_limit: float, upper_limit: float) -> None:
    """Add a constraint, which later columns fill in."""
    solver.addRow(lower_limit, upper_limit, 0, np.array([], np.int32), np.array([], np.float64))


def add_column(
    solver: Any,
    cost: float,
    constraint_rows: Sequence[int],
    coefficients: Sequence[float],
    max_value: float | None = None,
    *,
    is_integer: bool = False,
) -> None:
    """Add a variable from 0 to `max_value`, with its coefficients in some rows."""
    upper_limit = solver.inf if max_value is None else max_value
    rows = np.array(constraint_rows, np.int32)
    solver.addCol(cost, 0.0, upper_limit, len(rows), rows, np.array(coefficients, np.float64))
    if is_integer:
        new_column_index = solver.getNumCol() - 1
        solver.changeColIntegrality(new_column_index, import_highspy().HighsVarType.kInteger)
