"""The search for feasible nodes: its order and when it stops (upstream `findNodesThatPassFilters`)."""

from __future__ import annotations

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.runtime import PreFilterPhase

_MIN_FEASIBLE_NODES_TO_FIND = 100
_MIN_FEASIBLE_NODES_PERCENTAGE = 5


class NodeSearch(Struct, frozen=True):
    """The nodes that a search examined.

    Attributes:
        examined: int64 (E,), rows in order, up to and including the one that ended the search.
        feasible: int64 (F,), the rows that passed.
    """

    examined: Ints
    feasible: Ints

    def including(self, row: int) -> NodeSearch:
        """Return a copy that includes a feasible node, even one that the search did not reach."""
        if row in self.feasible:
            return self
        return NodeSearch(np.append(self.examined, row), np.append(self.feasible, row))

    def without(self, rows: Ints) -> NodeSearch:
        """Return a copy without `rows`, int64 (k,), as if they had not been examined."""
        if not len(rows):
            return self
        return NodeSearch(self.examined[~np.isin(self.examined, rows)], self.feasible[~np.isin(self.feasible, rows)])


def num_feasible_nodes_to_find(node_count: int, percentage: int) -> int:
    """Return how many feasible nodes end the search; a percentage of 0 adapts to the number of nodes."""
    if node_count < _MIN_FEASIBLE_NODES_TO_FIND:
        return node_count
    if percentage == 0:
        percentage = max(50 - node_count // 125, _MIN_FEASIBLE_NODES_PERCENTAGE)
    return max(node_count * percentage // 100, _MIN_FEASIBLE_NODES_TO_FIND)


def rows_allowed_by_pre_filter(phase: PreFilterPhase, cluster: ClusterState) -> Ints:
    """Return the rows that PreFilter allows, in snapshot order, int64 (n,)."""
    if phase.nodes is None:
        return cluster.present.order
    rows = [row for node_name in phase.nodes if (row := cluster.row_of(node_name)) is not None]
    if len(rows) < 2:
        return np.array(rows, np.int64)
    search_order = cluster.present.order
    return search_order[np.isin(search_order, rows)]


def find_nodes_that_pass_filters(
    search_order: Ints,
    feasible_mask: Mask,
    start_index: int,
    target_count: int | None,
    *,
    stops_at_target: bool = False,
    node_ranks: Ints | None = None,
) -> NodeSearch:
    """Visit nodes in order from `start_index`, wrapping around at the end.

    Args:
        search_order: int64 (n,), the rows to search, in snapshot order.
        feasible_mask: bool (N,), the rows that pass all filters.
        start_index: The index in `search_order` at which to start.
        target_count: Stop on finding one more feasible node than this. None visits all nodes.
        stops_at_target: Stop on finding exactly `target_count` feasible nodes instead.
        node_ranks: int64 (N,). If given, visit lower ranks first, and stop after the first rank with a feasible node.
    """
    offset = start_index % len(search_order) if len(search_order) else 0
    visited_rows = np.concatenate((search_order[offset:], search_order[:offset])) if offset else search_order
    if node_ranks is not None and feasible_mask[visited_rows].any():
        best_rank = node_ranks[visited_rows[feasible_mask[visited_rows]]].min()
        visited_rows = visited_rows[node_ranks[visited_rows] <= best_rank]
        visited_rows = visited_rows[np.argsort(node_ranks[visited_rows], kind="stable")]
    is_feasible = feasible_mask[visited_rows]
    if target_count is not None:
        feasible_counts = np.cumsum(is_feasible)
        if stops_at_target:
            stop_positions = np.flatnonzero(feasible_counts >= target_count) + 1
        else:
            stop_positions = np.flatnonzero(feasible_counts > target_count)
        if len(stop_positions):
            # Upstream drops a surplus node without a status and does not count it as examined.
            visited_rows = visited_rows[: stop_positions[0]]
            is_feasible = is_feasible[: stop_positions[0]]
    return NodeSearch(visited_rows, visited_rows.compress(is_feasible))
