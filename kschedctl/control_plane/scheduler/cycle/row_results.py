"""Cached per-node results of plugins that read only a node and its own pods.

Pods with equal plugin states share an entry, for example different workloads with the same requests. The usual
resource plugins are evaluated through `ResourceFormula`. If other plugins read only allocatable and requested
totals, their results are shared between nodes with equal totals (see `UsageClasses`).
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, MutableSequence, Sequence
from typing import Any, Final
from weakref import ref

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.bounded_cache import MIB, BoundedCache
from kschedctl.control_plane.scheduler.cache.change_log import ChangeLog, LogCursor, PodMove
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cache.usage_classes import UsageClasses
from kschedctl.control_plane.scheduler.framework.int64_arithmetic import min_and_max
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.scoring import MAX_NODE_SCORE, score_without_error
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import (
    ARRAY_OPS,
    SCALAR_OPS,
    ResourceFormula,
    ResourceTable,
)

MAX_CHANGED_ROWS: Final = 128
"""Above this many entries in `RowResults.changed_rows`, a full scan is cheaper for its readers."""
_NODES_PER_MOVE_FOR_FULL_SCAN: Final = 16
"""With more than one pod move for this many nodes, reevaluating all rows is cheaper."""
_MAX_SCALAR_UPDATES: Final = 8
_ERROR: Final = int(Code.ERROR)


class RowResults(Struct, eq=False):
    """Per-node results of one profile for pods with equal plugin states.

    Attributes:
        filters: Filter plugins and their states.
        scorers: Score plugins with their weights and states.
        nodes: The node table that the results are valid for.
        objects: The object store that the results are valid for, which outdated ones must not keep in memory.
        cursor: The cursor into the log of pod moves.
        changed_rows: A log of reevaluated rows, for dependent caches.
        passes: bool (N,), the rows that pass.
        total: int64 (N,), weighted scores.
        total_by_row: A view of `total` for fast access to single rows.
        passes_version: A counter that increases whenever `passes` may have changed. 0 until it is evaluated.
        needs_full_evaluation: Whether a filter error or an out-of-range score requires a full evaluation.
    """

    filters: tuple[tuple[AnyPlugin, Any], ...]
    scorers: tuple[tuple[AnyPlugin, int, Any], ...]
    nodes: NodeTable
    objects: ref[ObjectStore]
    cursor: LogCursor[PodMove]
    changed_rows: ChangeLog[int]
    passes: Mask
    total: Ints
    total_by_row: MutableSequence[int]
    passes_version: int = 0
    needs_full_evaluation: bool = False
    _reads_only_usage: bool = False
    """Whether all the plugins declare `Reads.USAGE`."""
    _formula: ResourceFormula | None = None

    @classmethod
    def build(
        cls,
        cluster: ClusterState,
        filters: Sequence[tuple[AnyPlugin, Any]],
        scorers: Sequence[tuple[AnyPlugin, int, Any]],
    ) -> RowResults:
        """Return results that evaluate every row at the first `catch_up`."""
        node_count = cluster.nodes.count
        total_scores = array("q", bytes(8 * node_count))
        plugins = (*(plugin for plugin, _ in filters), *(plugin for plugin, _, _ in scorers))
        return cls(
            tuple(filters),
            tuple(scorers),
            cluster.nodes,
            ref(cluster.objects),
            cluster.changes.cursor(),
            ChangeLog(MAX_CHANGED_ROWS),
            passes=np.zeros(node_count, bool),
            total=np.frombuffer(total_scores, np.int64),
            total_by_row=total_scores,
            _reads_only_usage=all(plugin.spec.reads is Reads.USAGE for plugin in plugins),
            _formula=ResourceFormula.for_plugins(filters, scorers),
        )

    @property
    def nbytes(self) -> int:
        """The size of its arrays."""
        return self.passes.nbytes + self.total.nbytes

    def is_reusable_for(self, cluster: ClusterState) -> bool:
        """Return whether the answers can be brought up to date for a cluster."""
        is_current = self.cursor.log is cluster.changes and self.objects() is cluster.objects
        return is_current and not self.needs_full_evaluation

    def catch_up(self, cluster: ClusterState) -> None:
        """Reevaluate the rows whose pods or Node object changed since the last call."""
        cursor = self.cursor
        old_nodes = self.nodes
        self.nodes = cluster.nodes
        max_moves = _MAX_SCALAR_UPDATES + len(self.passes) // _NODES_PER_MOVE_FOR_FULL_SCAN
        is_stale = not self.passes_version or cursor.log.end - cursor.position > max_moves
        pod_moves = None if is_stale else cursor.read_new()
        if pod_moves is None:
            self._evaluate_all(cluster)
            return
        rows = list({move.row: None for move in pod_moves})
        if old_nodes is not self.nodes:
            rows = list(dict.fromkeys([*rows, *self.nodes.rows_differing_from(old_nodes).tolist()]))
        if rows:
            self._reevaluate_rows(cluster, rows)
            self.changed_rows.extend(rows)

    def _evaluate_all(self, cluster: ClusterState) -> None:
        """Evaluate every row from scratch, and make the caches that build on these results do the same."""
        if self._formula is not None and (resource_table := ResourceTable.for_cluster(cluster)) is not None:
            passing_mask, total_scores = self._formula.evaluate(resource_table.columns, ARRAY_OPS)
        else:
            passing_mask, total_scores = self._run_plugins(Rows(cluster))
        self.passes[:] = passing_mask
        self.total[:] = total_scores  # in place, because `total_by_row` shares this memory

        # The results now include every pod move so far, so the next `catch_up` reads only later ones.
        self.cursor.position = self.cursor.log.end

        # Dependent caches watch these two to learn what to recompute, and any row may have changed.
        self.passes_version += 1
        self.changed_rows.invalidate()

    def _reevaluate_rows(self, cluster: ClusterState, changed_rows: list[int]) -> None:
        """Reevaluate one or more rows."""
        formula = self._formula
        resource_table = None if formula is None else ResourceTable.for_cluster(cluster)
        if formula is not None and resource_table is not None and len(changed_rows) <= _MAX_SCALAR_UPDATES:
            for row in changed_rows:
                terms = resource_table.terms[:, row].tolist()
                row_passes, self.total_by_row[row] = formula.evaluate(terms, SCALAR_OPS)
                if row_passes != self.passes.item(row):
                    self.passes[row] = row_passes
                    self.passes_version += 1
            return
        rows = np.array(changed_rows, np.int64)
        usage_class_results = cluster.extension(_ResultsByUsageClass, _ResultsByUsageClass)
        if formula is not None and resource_table is not None:
            passing_mask, total_scores = formula.evaluate(resource_table.terms.take(rows, axis=1), ARRAY_OPS)
        elif self.needs_full_evaluation or not self._reads_only_usage or not usage_class_results.is_worth_trying():
            passing_mask, total_scores = self._run_plugins(Rows(cluster, rows))
        else:
            passing_mask, total_scores = usage_class_results.lookup(self._run_plugins, cluster, rows)
        self.total[rows] = total_scores
        if self.passes[rows].tobytes() != passing_mask.tobytes():
            self.passes[rows] = passing_mask
            self.passes_version += 1

    def _run_plugins(self, rows: Rows) -> tuple[Mask, Ints]:
        """Return whether rows pass, bool (R,), and their totals, int64 (R,)."""
        passing_mask = np.ones(len(rows), bool)
        for plugin, plugin_state in self.filters:
            verdicts = plugin.filter(plugin_state, rows)
            if verdicts.codes is not None:
                passing_mask &= passing_rows(verdicts)
                self.needs_full_evaluation |= has_error(verdicts)
        total_scores = np.zeros(len(rows), np.int64)
        for plugin, weight, plugin_state in self.scorers:
            raw_scores = score_without_error(plugin, plugin_state, rows)
            min_score, max_score = min_and_max(raw_scores) if len(raw_scores) else (0, 0)
            self.needs_full_evaluation |= min_score < 0 or max_score > MAX_NODE_SCORE
            total_scores += raw_scores if weight == 1 else weight * raw_scores
        return passing_mask, total_scores


class _ResultsByUsageClass:
    """Results for each kind of row. They help only if many nodes are equally full, so misses suspend them."""

    _MAX_MISSES: Final = 64
    _MISSES_PER_HIT: Final = 2
    _PAUSE_LOOKUPS: Final = 1024

    def __init__(self, cluster: ClusterState) -> None:
        self._results: BoundedCache[object, tuple[Mask, Ints]] = BoundedCache(64 * MIB)
        self._generation: object = None
        self._miss_count = self._paused_lookups = 0

    def is_worth_trying(self) -> bool:
        if self._miss_count > self._MAX_MISSES:
            self._miss_count = 0
            self._paused_lookups = self._PAUSE_LOOKUPS
        self._paused_lookups -= 1
        return self._paused_lookups < 0

    def lookup(
        self, evaluate_rows: Callable[[Rows], tuple[Mask, Ints]], cluster: ClusterState, rows: Ints
    ) -> tuple[Mask, Ints]:
        """Return the results of `evaluate_rows` for `rows`, int64 (R,), calling it only for new kinds."""
        usage_classes = UsageClasses.for_cluster(cluster)
        class_ids = usage_classes.class_ids(rows)
        if self._generation is not usage_classes.generation:
            self._generation = usage_classes.generation
            self._results.clear()
        passing_mask, total_scores = self._results.get(evaluate_rows) or (np.zeros(0, bool), np.zeros(0, np.int64))
        if class_ids[class_ids.argmax()] >= len(passing_mask):
            new_results = evaluate_rows(usage_classes.synthetic_rows(len(passing_mask)))
            passing_mask = np.append(passing_mask, new_results[0])
            total_scores = np.append(total_scores, new_results[1])
            size = passing_mask.nbytes + total_scores.nbytes + cluster.nodes.rows.nbytes
            self._results.put(evaluate_rows, (passing_mask, total_scores), size)
            self._miss_count += 1
        else:
            self._miss_count = max(self._miss_count - self._MISSES_PER_HIT, -self._PAUSE_LOOKUPS)
        return passing_mask[class_ids], total_scores[class_ids]


def passing_rows(verdicts: Verdicts) -> Mask | bool:
    """Return the rows that pass a filter, bool (R,), or True if all do."""
    return True if verdicts.codes is None else np.logical_not(verdicts.codes)


def has_error(verdicts: Verdicts) -> bool:
    """Return whether a filter ended in an error on some row."""
    return verdicts.codes is not None and _ERROR in verdicts.codes.tobytes()
