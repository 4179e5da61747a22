"""Incremental tracking of the best nodes, so that equivalent pods are placed without scanning all nodes.

While the feasible set is unchanged, each node keeps its search position and therefore its tie-break rank. The
top-scoring nodes form a queue that is consumed as pods are placed. Other nodes are considered only when the
queue is empty or one of their scores rises.
"""

from __future__ import annotations

from array import array
from bisect import insort
from collections.abc import Sequence
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.bounded_cache import MIB, BoundedCache
from kschedctl.control_plane.scheduler.cycle.row_results import MAX_CHANGED_ROWS, RowResults
from kschedctl.control_plane.scheduler.cycle.tie_break import preorder_rank
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin

_MAX_QUEUE_LENGTH: Final = 256
"""The maximum number of nodes queued by one scan."""
_MAX_CACHE_BYTES: Final = 4 * MIB
_NO_RANK: Final = np.iinfo(np.int64).max


class BestNodes:
    """The feasible nodes with the highest total score.

    Args:
        feasible_rows: int64 (F,), F > 0, the feasible rows in search order.
        row_results: The part of the score that changes as pods are placed.
        static_scores: int64 (N,), the constant part of the score.
    """

    def __init__(self, feasible_rows: Ints, row_results: RowResults, static_scores: Ints) -> None:
        self.feasible = feasible_rows
        self._row_results = row_results
        feasible_scores = static_scores[feasible_rows]
        self._static_scores = None if int(feasible_scores.min()) == int(feasible_scores.max()) else static_scores
        """The constant part of the score, or None if it is equal on all feasible nodes."""
        self._tie_break_ranks = np.full(len(static_scores), -1, np.int64)
        tie_break_ranks = preorder_rank(len(feasible_rows).bit_length())
        self._tie_break_ranks[feasible_rows] = tie_break_ranks[: len(feasible_rows)]
        rows_by_rank = np.zeros(len(tie_break_ranks), np.int64)
        rows_by_rank[self._tie_break_ranks[feasible_rows]] = feasible_rows
        self._row_by_rank = array("q", rows_by_rank.tobytes())
        """The row for each rank in use."""
        self._rank_by_row = array("q", self._tie_break_ranks.tobytes())
        self._static_score_by_row = None if self._static_scores is None else array("q", static_scores.tobytes())
        """A copy of `_static_scores` for fast access to single rows."""
        self._changed_rows_cursor = row_results.changed_rows.cursor()
        self._top_score = 0
        self._last_queued_rank = _NO_RANK
        """The highest rank that the queue covers."""
        self._queue: list[int] = []
        """The queue, as negated ranks so that the best is last. It may contain stale entries."""
        self._queued_rows: set[int] = set()
        """The queued rows that are not stale."""
        self._rescan()

    @property
    def nbytes(self) -> int:
        """An upper bound on the size of its arrays."""
        return 4 * self._tie_break_ranks.nbytes + 3 * self.feasible.nbytes

    def best_row(self) -> int:
        """Return the top-scoring row that kube-scheduler would select."""
        changed_rows = self._changed_rows_cursor.read_new()
        if changed_rows is None or len(changed_rows) > MAX_CHANGED_ROWS:
            self._rescan()
        else:
            self._apply_changed_rows(changed_rows)
        queue = self._queue
        queued_rows = self._queued_rows
        row_by_rank = self._row_by_rank
        while (row := row_by_rank[-queue[-1]]) not in queued_rows:
            queue.pop()
        return row

    @property
    def tied(self) -> Ints:
        """int64 (T,), T > 0: the rows currently tied for the highest total score."""
        total_scores = self._total_scores()
        tied_rows: Ints = self.feasible[total_scores == total_scores.max()]
        return tied_rows

    def _total_scores(self) -> Ints:
        total_scores: Ints = self._row_results.total[self.feasible]
        return total_scores if self._static_scores is None else total_scores + self._static_scores[self.feasible]

    def _rescan(self) -> None:
        total_scores = self._total_scores()
        self._top_score = int(total_scores.max())
        tied_rows = self.feasible[total_scores == self._top_score]
        tie_break_ranks = self._tie_break_ranks[tied_rows]
        self._last_queued_rank = _NO_RANK
        if len(tied_rows) > _MAX_QUEUE_LENGTH:
            lowest_rank_indexes = np.argpartition(tie_break_ranks, _MAX_QUEUE_LENGTH)[:_MAX_QUEUE_LENGTH]
            tied_rows = tied_rows[lowest_rank_indexes]
            tie_break_ranks = tie_break_ranks[lowest_rank_indexes]
            self._last_queued_rank = int(tie_break_ranks.max())
        self._queue = np.sort(-tie_break_ranks).tolist()
        self._queued_rows = set(tied_rows.tolist())

    def _apply_changed_rows(self, changed_rows: Sequence[int]) -> None:
        """Update the queue after some rows' totals changed."""
        total_scores = self._row_results.total_by_row
        static_scores = self._static_score_by_row
        tie_break_ranks = self._rank_by_row
        top_score = self._top_score
        queued_rows = self._queued_rows
        for row in changed_rows:
            total_score = total_scores[row] if static_scores is None else total_scores[row] + static_scores[row]
            if total_score < top_score:
                queued_rows.discard(row)
            elif (tie_break_rank := tie_break_ranks[row]) < 0:
                continue
            elif total_score > top_score:
                self._top_score = total_score
                self._last_queued_rank = _NO_RANK
                self._queue = [-tie_break_rank]
                top_score = total_score
                queued_rows.clear()
                queued_rows.add(row)
            elif tie_break_rank <= self._last_queued_rank and row not in queued_rows:
                insort(self._queue, -tie_break_rank)
                queued_rows.add(row)
        if not self._queued_rows:
            self._rescan()


class BestNodesCache:
    """A cache of `BestNodes` for feasible sets that have recently occurred more than once.

    Args:
        row_results: The part of the score that changes as pods are placed.
        static_scores: int64 (N,), the constant part of the score.
        normalizing_plugins: Node-only plugins that normalize, with their weights and raw scores, int64 (N,). Their
            contribution is constant for a given feasible set.
    """

    def __init__(
        self,
        row_results: RowResults,
        static_scores: Ints,
        normalizing_plugins: Sequence[tuple[AnyPlugin, int, Ints]] = (),
    ) -> None:
        self._row_results = row_results
        self._static_scores = static_scores
        self._normalizing_plugins = tuple(normalizing_plugins)
        self._search_order: Ints | None = None
        self._search_start = 0
        self._by_feasible_set: BoundedCache[bytes, BestNodes | None] = BoundedCache(_MAX_CACHE_BYTES)

    @property
    def nbytes(self) -> int:
        """An upper bound on the size of its arrays."""
        return self._static_scores.nbytes * (1 + len(self._normalizing_plugins)) + _MAX_CACHE_BYTES

    def for_feasible_set(
        self, feasible_mask: Mask, order: Ints, start: int, feasible_set_key: bytes
    ) -> BestNodes | None:
        """Return the leaders for a feasible set, or None the first time that the set occurs.

        Args:
            feasible_mask: bool (N,), the feasible nodes. At least one must be set.
            order: int64 (n,), rows in snapshot order.
            start: The index in `order` at which the search starts.
            feasible_set_key: `feasible_mask` as bytes.
        """
        if self._search_order is not order or self._search_start != start:
            self._search_order = order
            self._search_start = start
            self._by_feasible_set.clear()
        best_nodes = self._by_feasible_set.get(feasible_set_key)
        if best_nodes is None and feasible_set_key not in self._by_feasible_set:
            self._by_feasible_set.put(feasible_set_key, None, len(feasible_set_key))
        elif best_nodes is None:
            best_nodes = self._build(np.roll(order, -start), feasible_mask)
            self._by_feasible_set.put(feasible_set_key, best_nodes, len(feasible_set_key) + best_nodes.nbytes)
        return best_nodes

    def _build(self, search_order: Ints, feasible_mask: Mask) -> BestNodes:
        feasible_rows = search_order[feasible_mask[search_order]]
        static_scores = self._static_scores.copy()
        for plugin, weight, raw_scores in self._normalizing_plugins:
            static_scores[feasible_rows] += weight * plugin.normalize(None, raw_scores[feasible_rows], feasible_rows)
        return BestNodes(feasible_rows, self._row_results, static_scores)
