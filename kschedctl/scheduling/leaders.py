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
import numpy.typing as npt

from kschedctl.cluster.bounded_cache import MIB, BoundedCache
from kschedctl.framework.plugin import AnyPlugin
from kschedctl.scheduling.row_answers import MAX_CHANGED_ROWS, RowAnswers
from kschedctl.scheduling.tie_break import preorder_rank

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]

_LINE: Final = 256
"""The maximum number of nodes queued by one scan."""
_MOST: Final = 4 * MIB
_NO_RANK: Final = np.iinfo(np.int64).max


class Leaders:
    """The feasible nodes with the highest total score.

    Args:
        feasible: int64 (F,), F > 0, the feasible rows in search order.
        answers: The part of the score that changes as pods are placed.
        fixed: int64 (N,), the constant part of the score.
    """

    def __init__(self, feasible: Ints, answers: RowAnswers, fixed: Ints) -> None:
        self.feasible = feasible
        self._answers = answers
        own = fixed[feasible]
        self._fixed = None if int(own.min()) == int(own.max()) else fixed
        """The constant part of the score, or None if it is equal on all feasible nodes."""
        self._rank = np.full(len(fixed), -1, np.int64)
        ranks = preorder_rank(len(feasible).bit_length())
        self._rank[feasible] = ranks[: len(feasible)]
        by_rank = np.zeros(len(ranks), np.int64)
        by_rank[self._rank[feasible]] = feasible
        self._row_of = array("q", by_rank.tobytes())
        """The row for each rank in use."""
        self._rank_of = array("q", self._rank.tobytes())
        self._fixed_of = None if self._fixed is None else array("q", fixed.tobytes())
        """A copy of `_fixed` for fast access to single rows."""
        self._follower = answers.changed.follow()
        self._top = 0
        self._last = _NO_RANK
        """The highest rank that the queue covers."""
        self._line: list[int] = []
        """The queue, as negated ranks so that the best is last. It may contain stale entries."""
        self._waiting: set[int] = set()
        """The queued rows that are not stale."""
        self._look_at_all()

    @property
    def nbytes(self) -> int:
        """An upper bound on the size of its arrays."""
        return 4 * self._rank.nbytes + 3 * self.feasible.nbytes

    def best(self) -> int:
        """Return the top-scoring row that kube-scheduler would select."""
        changed = self._follower.news()
        if changed is None or len(changed) > MAX_CHANGED_ROWS:
            self._look_at_all()
        else:
            self._take_in(changed)
        line, waiting, row_of = self._line, self._waiting, self._row_of
        while (row := row_of[-line[-1]]) not in waiting:
            line.pop()
        return row

    @property
    def tied(self) -> Ints:
        """int64 (T,), T > 0: the rows currently tied for the highest total score."""
        totals = self._totals()
        tied: Ints = self.feasible[totals == totals.max()]
        return tied

    def _totals(self) -> Ints:
        totals: Ints = self._answers.total[self.feasible]
        return totals if self._fixed is None else totals + self._fixed[self.feasible]

    def _look_at_all(self) -> None:
        totals = self._totals()
        self._top = int(totals.max())
        tied = self.feasible[totals == self._top]
        ranks = self._rank[tied]
        self._last = _NO_RANK
        if len(tied) > _LINE:
            first = np.argpartition(ranks, _LINE)[:_LINE]
            tied, ranks = tied[first], ranks[first]
            self._last = int(ranks.max())
        self._line = np.sort(-ranks).tolist()
        self._waiting = set(tied.tolist())

    def _take_in(self, changed: Sequence[int]) -> None:
        """Update the queue after some rows' totals changed."""
        totals, fixed, ranks = self._answers.totals, self._fixed_of, self._rank_of
        top, waiting = self._top, self._waiting
        for row in changed:
            total = totals[row] if fixed is None else totals[row] + fixed[row]
            if total < top:
                waiting.discard(row)
            elif (rank := ranks[row]) < 0:
                continue
            elif total > top:
                self._top, self._last, self._line = total, _NO_RANK, [-rank]
                top = total
                waiting.clear()
                waiting.add(row)
            elif rank <= self._last and row not in waiting:
                insort(self._line, -rank)
                waiting.add(row)
        if not self._waiting:
            self._look_at_all()


class KnownLeaders:
    """A cache of `Leaders` for feasible sets that have recently occurred more than once.

    Args:
        answers: The part of the score that changes as pods are placed.
        fixed: int64 (N,), the constant part of the score.
        by_nodes: Node-only plugins that normalize, with their weights and raw scores, int64 (N,). Their
            contribution is constant for a given feasible set.
    """

    def __init__(
        self, answers: RowAnswers, fixed: Ints, by_nodes: Sequence[tuple[AnyPlugin, int, Ints]] = ()
    ) -> None:
        self._answers, self._fixed, self._by_nodes = answers, fixed, tuple(by_nodes)
        self._order: Ints | None = None
        self._start = 0
        self._known: BoundedCache[bytes, Leaders | None] = BoundedCache(_MOST)

    @property
    def nbytes(self) -> int:
        """An upper bound on the size of its arrays."""
        return self._fixed.nbytes * (1 + len(self._by_nodes)) + _MOST

    def among(self, passes: Mask, order: Ints, start: int, key: bytes) -> Leaders | None:
        """Return the leaders for a feasible set, or None the first time that the set occurs.

        Args:
            passes: bool (N,), the feasible nodes. At least one must be set.
            order: int64 (n,), rows in snapshot order.
            start: The index in `order` at which the search starts.
            key: `passes` as bytes.
        """
        if self._order is not order or self._start != start:
            self._order, self._start = order, start
            self._known.clear()
        found = self._known.get(key)
        if found is None and key not in self._known:
            self._known.put(key, None, len(key))
        elif found is None:
            found = self._leaders(np.roll(order, -start), passes)
            self._known.put(key, found, len(key) + found.nbytes)
        return found

    def _leaders(self, walked: Ints, passes: Mask) -> Leaders:
        feasible, fixed = walked[passes[walked]], self._fixed.copy()
        for plugin, weight, raw in self._by_nodes:
            fixed[feasible] += weight * plugin.normalize(None, raw[feasible], feasible)
        return Leaders(feasible, self._answers, fixed)
