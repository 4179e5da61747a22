"""Incrementally maintained per-node pod counts, which avoid repeated scans of all pods."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import TYPE_CHECKING, Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct, field

from kschedctl.cluster.bounded_cache import MIB, BoundedCache
from kschedctl.cluster.change_log import ChangeLog, Follower, PodMove
from kschedctl.cluster.class_weights import ClassWeights
from kschedctl.cluster.domains import domain_sums, spread_over
from kschedctl.cluster.labels import LabelColumn

if TYPE_CHECKING:
    from kschedctl.cluster.state import ClusterState

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]

_MOST: Final = 224 * MIB
"""Enough for 2,500 counts on 5,000 nodes. Actual use is lower, because few counts keep a sum by hostname."""
_AMOUNT_BYTES: Final = 64
_FEW: Final = 16
"""The maximum number of pod classes that a count tracks through per-class logs."""
_KEPT_OF_CLASS: Final = 128
_DOMAIN_SUMS: Final = 3
"""The number of (label, mask) domain sums cached per count."""


class _DomainSum(Struct, eq=False):
    """Sums per topology domain, int64 (D,), optionally restricted to the nodes in the mask `among`."""

    column: LabelColumn
    among: Mask | None
    total: Ints
    met: Mask | None = None
    """Bool (N,): nodes whose domain has a positive sum. Computed on first use."""

    def add(self, row: int, amount: int) -> None:
        code = self.column.codes.item(row)
        if code < 0 or not (self.among is None or self.among[row]):
            return
        before = self.total.item(code)
        self.total[code] = now = before + amount
        if self.met is not None and (now > 0) != (before > 0):
            self.met[self.column.codes == code] = now > 0


class PodCount(Struct):
    """A weighted pod count per node.

    Attributes:
        weights: The weight of one pod of each class.
        by_node: int64 (N,), the sums. Callers must not modify it.
    """

    weights: ClassWeights
    by_node: Ints
    follower: Follower[PodMove]
    """The cursor into the log of all pod moves."""
    _by_domain: list[_DomainSum] = field(default_factory=list)
    _moves: MovesByClass | None = None
    _of_classes: list[Follower[PodMove]] | None = None
    """Cursors into `_moves` for the classes with a nonzero weight, or None if there are too many."""

    def news(self, moves: MovesByClass) -> Sequence[PodMove] | None:
        """Return new moves, including at least those of weighted pods, or None if some were discarded."""
        if self._moves is moves and self._of_classes is not None:
            found: list[PodMove] = []
            for of_class in self._of_classes:
                fresh = of_class.news() if of_class.seen < of_class.log.end else ()
                if fresh is None:
                    self._moves = None
                    break
                found += fresh
            else:
                self.follower.seen = self.follower.log.end
                return found
        if self._moves is not moves:
            self.listen(moves)
        return self.follower.news()

    def listen(self, moves: MovesByClass) -> None:
        """Follow only the classes with a nonzero weight, if there are few enough."""
        counted = self.weights.amounts
        few = len(counted) <= _FEW
        self._moves, self._of_classes = moves, [moves.of(i).follow() for i in counted] if few else None

    def weigh(self, weights: Ints) -> None:
        """Like `extend`, but take the weights of all classes, int64 (C,)."""
        self.extend(_sparse(weights, self.weights.size), len(weights))

    def extend(self, fresh: Mapping[int, int], classes: int) -> None:
        """Add the nonzero weights of new classes. The next `news` call includes their earlier moves."""
        self.weights.size = classes
        if not fresh:
            return
        self.weights.amounts.update(fresh)
        if self._moves is None or self._of_classes is None or len(self._of_classes) + len(fresh) > _FEW:
            self._moves = None
        else:
            self._of_classes += [Follower(self._moves.of(i), 0) for i in fresh]

    def amounts(self) -> dict[int, int]:
        """Return the nonzero weights by class index."""
        return self.weights.amounts

    @property
    def nbytes(self) -> int:
        """Its approximate size, including one sum by hostname."""
        return 2 * self.by_node.nbytes + _AMOUNT_BYTES * len(self.weights.amounts)

    def by_domain(self, column: LabelColumn, among: Mask | None = None) -> Ints:
        """Return the sum for each topology domain, int64 (D,).

        Args:
            column: The topology label.
            among: bool (N,), the nodes to count, or None for all. The result is cached by this array's
                identity.
        """
        return self._domains(column, among).total.copy()

    def in_domain(self, column: LabelColumn) -> Ints:
        """Return the sum over each node's domain, or 0 without the label, int64 (N,). Do not keep or modify it."""
        if column.is_unique:
            return self.by_node
        return spread_over(column, self._domains(column, None).total)

    def met(self, column: LabelColumn) -> Mask:
        """Return the nodes whose topology domain has a positive sum, bool (N,)."""
        kept = self._domains(column, None)
        if kept.met is None:
            above = np.append(kept.total > 0, False)  # nodes without the label belong to no domain
            kept.met = above[column.codes]
        return kept.met.copy()

    def _domains(self, column: LabelColumn, among: Mask | None) -> _DomainSum:
        for kept in self._by_domain:
            if kept.column is column and kept.among is among:
                return kept
        counted = self.by_node if among is None else self.by_node * among
        made = _DomainSum(column, among, domain_sums(column, counted))
        self._by_domain = [*self._by_domain[-_DOMAIN_SUMS + 1 :], made]
        return made

    def add(self, row: int, amount: int) -> None:
        """Add `amount` to a node and to its cached domain sums."""
        self.by_node[row] += amount
        for kept in self._by_domain:
            kept.add(row, amount)


class MovesByClass:
    """Pod move logs split by class, so that a count over a few classes can skip unrelated moves."""

    def __init__(self, changes: ChangeLog[PodMove]) -> None:
        self._follower = changes.follow()
        self._logs: dict[int, ChangeLog[PodMove]] = {}

    def catch_up(self, changes: ChangeLog[PodMove]) -> bool:
        """Distribute new moves to the per-class logs. Return False if moves were missed."""
        if self._follower.log is changes and self._follower.seen == changes.end:
            return True
        moves = self._follower.news() if self._follower.log is changes else None
        for move in moves or ():
            self.of(move.pod.pod_class.index).append(move)
        return moves is not None

    def of(self, pod_class: int) -> ChangeLog[PodMove]:
        """Return the log of a class, creating it on first use."""
        log = self._logs.get(pod_class)
        if log is None:
            log = self._logs[pod_class] = ChangeLog(_KEPT_OF_CLASS)
        return log


class PodSums:
    """A cache of pod counts. Each count catches up with the change log when it is requested."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._kept: BoundedCache[Hashable, PodCount] = BoundedCache(_MOST)
        self._by_class = MovesByClass(cluster.changes)

    def get(self, key: Hashable, weights: Callable[[], Ints], *, live_only: bool = False) -> PodCount:
        """Like `count`, but `weights` returns the weights of all classes, int64 (C,)."""
        return self.count(key, lambda start: _sparse(weights(), start), live_only=live_only)

    def count(
        self, key: Hashable, weigh: Callable[[int], Mapping[int, int]], *, live_only: bool = False
    ) -> PodCount:
        """Return the up-to-date count for `key`.

        Args:
            key: Equal keys must imply equal weights and the same `live_only`.
            weigh: Returns the nonzero weights of the classes from a given index on.
            live_only: Exclude terminating pods.
        """
        cluster = self._cluster
        if not self._by_class.catch_up(cluster.changes):
            self._by_class = MovesByClass(cluster.changes)
        kept, classes = self._kept.get(key), len(cluster.pods.classes)
        if kept is not None and kept.weights.size < classes:
            kept.extend(fresh := weigh(kept.weights.size), classes)
            if fresh:
                self._kept.put(key, kept, kept.nbytes)
        if kept is not None and kept.follower.log is cluster.changes:
            changes = kept.news(self._by_class)
            if changes:
                self._advance(kept, changes, live_only)
            if changes is not None:
                return kept
        weights = ClassWeights(weigh(0), classes) if kept is None else kept.weights
        by_node = cluster.pods.sum_by_node(weights, cluster.nodes.count, live_only=live_only)
        kept = PodCount(weights, by_node, cluster.changes.follow())
        kept.listen(self._by_class)
        self._kept.put(key, kept, kept.nbytes)
        return kept

    def _advance(self, kept: PodCount, changes: Sequence[PodMove], live_only: bool) -> None:
        # Sum by node first: the moves of a fork and those that undo it cancel out.
        amounts = kept.weights.amounts
        net: dict[int, int] = {}
        for change in changes:
            added = amounts.get(change.pod.pod_class.index, 0)
            if added and not (live_only and change.pod.pod.metadata.deletion_timestamp is not None):
                net[change.row] = net.get(change.row, 0) + change.sign * added
        for row, amount in net.items():
            if amount:
                kept.add(row, amount)


def _sparse(weights: Ints, start: int) -> dict[int, int]:
    return {start + index: weight for index, weight in ClassWeights.of(weights[start:]).amounts.items()}
