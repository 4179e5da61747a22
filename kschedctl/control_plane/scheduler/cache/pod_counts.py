"""Incrementally maintained per-node pod counts, which avoid repeated scans of all pods."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Final, Protocol

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.bounded_cache import MIB, BoundedCache
from kschedctl.control_plane.scheduler.cache.change_log import ChangeLog, LogCursor, PodMove
from kschedctl.control_plane.scheduler.cache.class_weights import ClassWeights
from kschedctl.control_plane.scheduler.cache.node_labels import LabelColumn
from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cache.pod_table import PodTable
from kschedctl.control_plane.scheduler.cache.topology_domains import domain_sums, domain_values_by_node

_MAX_CACHE_BYTES: Final = 224 * MIB
"""Enough for 2,500 counts on 5,000 nodes. Actual use is lower, because few counts keep a sum by hostname."""
_BYTES_PER_WEIGHT: Final = 64
_MAX_TRACKED_CLASSES: Final = 16
"""The maximum number of pod classes that a count tracks through per-class logs."""
_RETAINED_MOVES_PER_CLASS: Final = 128
_MAX_DOMAIN_SUMS: Final = 3
"""The number of (label, mask) domain sums cached per count."""


class _DomainSum(Struct, eq=False):
    """Sums per topology domain, int64 (D,), optionally restricted to the nodes in the mask `node_mask`."""

    column: LabelColumn
    node_mask: Mask | None
    total: Ints
    in_nonempty_domain: Mask | None = None
    """Bool (N,): nodes whose domain has a positive sum. Computed on first use."""

    def add(self, row: int, count_delta: int) -> None:
        domain = self.column.codes.item(row)
        if domain < 0 or not (self.node_mask is None or self.node_mask[row]):
            return
        old_total = self.total.item(domain)
        self.total[domain] = new_total = old_total + count_delta
        if self.in_nonempty_domain is not None and (new_total > 0) != (old_total > 0):
            self.in_nonempty_domain[self.column.codes == domain] = new_total > 0


class PodCount(Struct):
    """A weighted pod count per node.

    Attributes:
        weights: The weight of one pod of each class.
        by_node: int64 (N,), the sums. Callers must not modify it.
    """

    weights: ClassWeights
    by_node: Ints
    cursor: LogCursor[PodMove]
    """The cursor into the log of all pod moves."""
    revision: object = field(default_factory=object)
    """Replaced whenever a sum changes."""
    _domain_sums: list[_DomainSum] = field(default_factory=list)
    _moves_by_class: MovesByClass | None = None
    _class_cursors: list[LogCursor[PodMove]] | None = None
    """Cursors into `_moves_by_class` for the classes with a nonzero weight, or None if there are too many."""

    def read_new_moves(self, moves: MovesByClass) -> Sequence[PodMove] | None:
        """Return new moves, including at least those of weighted pods, or None if some were discarded."""
        if self._moves_by_class is moves and self._class_cursors is not None:
            new_moves: list[PodMove] = []
            for class_cursor in self._class_cursors:
                class_moves = class_cursor.read_new() if class_cursor.position < class_cursor.log.end else ()
                if class_moves is None:
                    self._moves_by_class = None
                    break
                new_moves += class_moves
            else:
                self.cursor.position = self.cursor.log.end
                return new_moves
        if self._moves_by_class is not moves:
            self.follow_weighted_classes(moves)
        return self.cursor.read_new()

    def follow_weighted_classes(self, moves: MovesByClass) -> None:
        """Follow only the classes with a nonzero weight, if there are few enough."""
        class_weights = self.weights.amounts
        has_few_classes = len(class_weights) <= _MAX_TRACKED_CLASSES
        self._moves_by_class = moves
        self._class_cursors = (
            [moves.log_for_class(class_index).cursor() for class_index in class_weights] if has_few_classes else None
        )

    def extend(self, new_weights: Mapping[int, int], class_count: int) -> None:
        """Add the nonzero weights of new classes. The next `read_new_moves` call includes their earlier moves."""
        self.weights.size = class_count
        if not new_weights:
            return
        self.weights.amounts.update(new_weights)
        if (
            self._moves_by_class is None
            or self._class_cursors is None
            or len(self._class_cursors) + len(new_weights) > _MAX_TRACKED_CLASSES
        ):
            self._moves_by_class = None
        else:
            self._class_cursors += [LogCursor(self._moves_by_class.log_for_class(index), 0) for index in new_weights]

    @property
    def nbytes(self) -> int:
        """Its approximate size, including one sum by hostname."""
        return 2 * self.by_node.nbytes + _BYTES_PER_WEIGHT * len(self.weights.amounts)

    def by_domain(self, column: LabelColumn, node_mask: Mask | None = None) -> Ints:
        """Return the sum for each topology domain, int64 (D,).

        Args:
            column: The topology label.
            node_mask: bool (N,), the nodes to count, or None for all. The result is cached by this array's
                identity.
        """
        return self._get_domain_sum(column, node_mask).total.copy()

    def domain_sum_by_node(self, column: LabelColumn) -> Ints:
        """Return the sum over each node's domain, or 0 without the label, int64 (N,). Do not keep or modify it."""
        if column.is_unique:
            return self.by_node
        return domain_values_by_node(column, self._get_domain_sum(column, None).total)

    def met(self, column: LabelColumn) -> Mask:
        """Return the nodes whose topology domain has a positive sum, bool (N,)."""
        domain_sum = self._get_domain_sum(column, None)
        if domain_sum.in_nonempty_domain is None:
            is_positive = np.append(domain_sum.total > 0, False)  # nodes without the label belong to no domain
            domain_sum.in_nonempty_domain = is_positive[column.codes]
        return domain_sum.in_nonempty_domain.copy()

    def _get_domain_sum(self, column: LabelColumn, node_mask: Mask | None) -> _DomainSum:
        for cached_sum in self._domain_sums:
            if cached_sum.column is column and cached_sum.node_mask is node_mask:
                return cached_sum
        domain_sum = _DomainSum(column, node_mask, domain_sums(column, self.by_node, node_mask))
        self._domain_sums = [*self._domain_sums[-_MAX_DOMAIN_SUMS + 1 :], domain_sum]
        return domain_sum

    def add(self, row: int, count_delta: int) -> None:
        """Add `count_delta` to a node and to its cached domain sums."""
        self.by_node[row] += count_delta
        self.revision = object()
        for domain_sum in self._domain_sums:
            domain_sum.add(row, count_delta)


class MovesByClass:
    """Pod move logs split by class, so that a count over a few classes can skip unrelated moves."""

    def __init__(self, changes: ChangeLog[PodMove]) -> None:
        self._cursor = changes.cursor()
        self._log_by_class: dict[int, ChangeLog[PodMove]] = {}

    def catch_up(self, changes: ChangeLog[PodMove]) -> bool:
        """Distribute new moves to the per-class logs. Return False if moves were missed."""
        if self._cursor.log is changes and self._cursor.position == changes.end:
            return True
        moves = self._cursor.read_new() if self._cursor.log is changes else None
        for move in moves or ():
            self.log_for_class(move.pod.pod_class.index).append(move)
        return moves is not None

    def log_for_class(self, pod_class: int) -> ChangeLog[PodMove]:
        """Return the log of a class, creating it on first use."""
        class_log = self._log_by_class.get(pod_class)
        if class_log is None:
            class_log = self._log_by_class[pod_class] = ChangeLog(_RETAINED_MOVES_PER_CLASS)
        return class_log


class _CountedCluster(Protocol):
    """The parts of a cluster that counts read. Node updates replace `nodes` and `changes`, so do not keep them."""

    nodes: NodeTable
    pods: PodTable
    changes: ChangeLog[PodMove]


class PodCountCache:
    """A cache of pod counts. Each count catches up with the change log when it is requested."""

    def __init__(self, cluster: _CountedCluster) -> None:
        self._cluster = cluster
        self._pod_counts: BoundedCache[Hashable, PodCount] = BoundedCache(_MAX_CACHE_BYTES)
        self._moves_by_class = MovesByClass(cluster.changes)

    def clear(self) -> None:
        """Drop all counts."""
        self._pod_counts.clear()

    def get(self, cache_key: Hashable, weights: Callable[[], Ints], *, live_only: bool = False) -> PodCount:
        """Like `count`, but `weights` returns the weights of all classes, int64 (C,)."""
        return self.count(cache_key, lambda first_class: _sparse_weights(weights(), first_class), live_only=live_only)

    def count(
        self, cache_key: Hashable, weights_from: Callable[[int], Mapping[int, int]], *, live_only: bool = False
    ) -> PodCount:
        """Return the up-to-date count for `cache_key`.

        Args:
            cache_key: Equal keys must imply equal weights and the same `live_only`.
            weights_from: Returns the nonzero weights of the classes from a given index on.
            live_only: Exclude terminating pods.
        """
        cluster = self._cluster
        if not self._moves_by_class.catch_up(cluster.changes):
            self._moves_by_class = MovesByClass(cluster.changes)
        pod_count = self._pod_counts.get(cache_key)
        class_count = len(cluster.pods.classes)
        if pod_count is not None and pod_count.weights.size < class_count:
            pod_count.extend(new_weights := weights_from(pod_count.weights.size), class_count)
            if new_weights:
                self._pod_counts.put(cache_key, pod_count, pod_count.nbytes)
        if pod_count is not None and pod_count.cursor.log is cluster.changes:
            changes = pod_count.read_new_moves(self._moves_by_class)
            if changes:
                self._apply_moves(pod_count, changes, live_only)
            if changes is not None:
                return pod_count
        weights = ClassWeights(weights_from(0), class_count) if pod_count is None else pod_count.weights
        by_node = cluster.pods.sum_by_node(weights, cluster.nodes.count, live_only=live_only)
        pod_count = PodCount(weights, by_node, cluster.changes.cursor())
        pod_count.follow_weighted_classes(self._moves_by_class)
        self._pod_counts.put(cache_key, pod_count, pod_count.nbytes)
        return pod_count

    def _apply_moves(self, pod_count: PodCount, changes: Sequence[PodMove], live_only: bool) -> None:
        # Sum by node first: the moves of a fork and those that undo it cancel out.
        weight_by_class = pod_count.weights.amounts
        delta_by_row: dict[int, int] = {}
        for pod_move in changes:
            weight = weight_by_class.get(pod_move.pod.pod_class.index, 0)
            if weight and not (live_only and pod_move.pod.pod.metadata.deletion_timestamp is not None):
                delta_by_row[pod_move.row] = delta_by_row.get(pod_move.row, 0) + pod_move.sign * weight
        for row, count_delta in delta_by_row.items():
            if count_delta:
                pod_count.add(row, count_delta)


def _sparse_weights(weights: Ints, first_class: int) -> dict[int, int]:
    new_weights = ClassWeights.from_dense(weights[first_class:]).amounts
    return {first_class + offset: weight for offset, weight in new_weights.items()}
