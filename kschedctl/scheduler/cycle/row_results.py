"""Cached per-node results of plugins that read only a node and its own pods.

Pods with equal plugin states share an entry, for example different workloads with the same requests. The usual
resource plugins are evaluated through `ResourceFormula`. If other plugins read only allocatable and requested
totals, their results are shared between nodes with equal totals (see `UsageClasses`).
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, MutableSequence, Sequence
from typing import Any, Final

import numpy as np
from msgspec import Struct

from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.bounded_cache import MIB, BoundedCache
from kschedctl.scheduler.cache.change_log import ChangeLog, LogCursor, PodMove
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.node_table import NodeTable
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cache.usage_classes import UsageClasses
from kschedctl.scheduler.framework.int64_arithmetic import min_and_max
from kschedctl.scheduler.framework.plugin import AnyPlugin
from kschedctl.scheduler.framework.plugin_spec import Reads
from kschedctl.scheduler.framework.scoring import MAX_NODE_SCORE, score_without_error
from kschedctl.scheduler.framework.status import Code
from kschedctl.scheduler.framework.verdicts import Verdicts
from kschedctl.scheduler.plugins.resource_fast_path import (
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
        objects: The object store that the results are valid for.
        cursor: The cursor into the log of pod moves.
        changed_rows: A log of reevaluated rows, for dependent caches.
        passes: bool (N,), the rows that pass.
        total: int64 (N,), weighted scores.
        total_by_row: A view of `total` for fast access to single rows.
        passes_version: A counter that increases whenever `passes` may have changed.
        needs_full_evaluation: Whether a filter error or an out-of-range score requires a full evaluation.
    """

    filters: tuple[tuple[AnyPlugin, Any], ...]
    scorers: tuple[tuple[AnyPlugin, int, Any], ...]
    nodes: NodeTable
    objects: object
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
        """Evaluate every row."""
        count = cluster.nodes.count
        totals = array("q", bytes(8 * count))
        plugins = (*(plugin for plugin, _ in filters), *(plugin for plugin, _, _ in scorers))
        results = cls(
            tuple(filters),
            tuple(scorers),
            cluster.nodes,
            cluster.objects,
            cluster.changes.cursor(),
            ChangeLog(MAX_CHANGED_ROWS),
            passes=np.zeros(count, bool),
            total=np.frombuffer(totals, np.int64),
            total_by_row=totals,
            _reads_only_usage=all(plugin.spec.reads is Reads.USAGE for plugin in plugins),
            _formula=ResourceFormula.for_plugins(filters, scorers),
        )
        results._evaluate_all(cluster)
        return results

    @property
    def nbytes(self) -> int:
        """The size of its arrays."""
        return self.passes.nbytes + self.total.nbytes

    def is_reusable_for(self, cluster: ClusterState) -> bool:
        """Return whether the answers can be brought up to date for a cluster."""
        return (
            self.cursor.log is cluster.changes
            and self.objects is cluster.objects
            and not self.needs_full_evaluation
        )

    def catch_up(self, cluster: ClusterState) -> None:
        """Reevaluate the rows whose pods or Node object changed since the last call."""
        cursor, old_nodes, self.nodes = self.cursor, self.nodes, cluster.nodes
        is_stale = (
            cursor.log.end - cursor.position
            > _MAX_SCALAR_UPDATES + len(self.passes) // _NODES_PER_MOVE_FOR_FULL_SCAN
        )
        moves = None if is_stale else cursor.read_new()
        if moves is None:
            self._evaluate_all(cluster)
            return
        rows = list({move.row: None for move in moves})
        if old_nodes is not self.nodes:
            rows = list(dict.fromkeys([*rows, *self.nodes.rows_differing_from(old_nodes).tolist()]))
        if rows:
            self._reevaluate_rows(cluster, rows)
            self.changed_rows.extend(rows)

    def _evaluate_all(self, cluster: ClusterState) -> None:
        if self._formula is not None and (table := ResourceTable.for_cluster(cluster)) is not None:
            self.passes[:], self.total[:] = self._formula.evaluate(table.columns, ARRAY_OPS)
        else:
            self.passes[:], self.total[:] = self._run_plugins(Rows(cluster))
        self.cursor.position = self.cursor.log.end
        self.passes_version += 1
        self.changed_rows.invalidate()

    def _reevaluate_rows(self, cluster: ClusterState, changed: list[int]) -> None:
        """Reevaluate one or more rows."""
        formula = self._formula
        table = None if formula is None else ResourceTable.for_cluster(cluster)
        if formula is not None and table is not None and len(changed) <= _MAX_SCALAR_UPDATES:
            for row in changed:
                fits, self.total_by_row[row] = formula.evaluate(table.terms[:, row].tolist(), SCALAR_OPS)
                if fits != self.passes.item(row):
                    self.passes[row] = fits
                    self.passes_version += 1
            return
        rows, by_usage = (
            np.array(changed, np.int64),
            cluster.extension(_ResultsByUsageClass, _ResultsByUsageClass),
        )
        if formula is not None and table is not None:
            passes, totals = formula.evaluate(table.terms.take(rows, axis=1), ARRAY_OPS)
        elif self.needs_full_evaluation or not self._reads_only_usage or not by_usage.is_worth_trying():
            passes, totals = self._run_plugins(Rows(cluster, rows))
        else:
            passes, totals = by_usage.lookup(self._run_plugins, cluster, rows)
        self.total[rows] = totals
        if self.passes[rows].tobytes() != passes.tobytes():
            self.passes[rows] = passes
            self.passes_version += 1

    def _run_plugins(self, rows: Rows) -> tuple[Mask, Ints]:
        """Return whether rows pass, bool (R,), and their totals, int64 (R,)."""
        passes = np.ones(len(rows), bool)
        for plugin, state in self.filters:
            verdicts = plugin.filter(state, rows)
            if verdicts.codes is not None:
                passes &= passing_rows(verdicts)
                self.needs_full_evaluation |= has_error(verdicts)
        total = np.zeros(len(rows), np.int64)
        for plugin, weight, state in self.scorers:
            raw = score_without_error(plugin, state, rows)
            lowest, highest = min_and_max(raw) if len(raw) else (0, 0)
            self.needs_full_evaluation |= lowest < 0 or highest > MAX_NODE_SCORE
            total += raw if weight == 1 else weight * raw
        return passes, total


class _ResultsByUsageClass:
    """Results for each kind of row. They help only if many nodes are equally full, so misses suspend them."""

    _MAX_MISSES: Final = 64
    _MISSES_PER_HIT: Final = 2
    _PAUSE_LOOKUPS: Final = 1024

    def __init__(self, cluster: ClusterState) -> None:
        self._results: BoundedCache[object, tuple[Mask, Ints]] = BoundedCache(64 * MIB)
        self._generation: object = None
        self._misses = self._paused_lookups = 0

    def is_worth_trying(self) -> bool:
        if self._misses > self._MAX_MISSES:
            self._misses, self._paused_lookups = 0, self._PAUSE_LOOKUPS
        self._paused_lookups -= 1
        return self._paused_lookups < 0

    def lookup(
        self, evaluate: Callable[[Rows], tuple[Mask, Ints]], cluster: ClusterState, rows: Ints
    ) -> tuple[Mask, Ints]:
        """Return the results of `evaluate` for `rows`, int64 (R,), calling it only for new kinds."""
        usage_classes = UsageClasses.for_cluster(cluster)
        class_ids = usage_classes.class_ids(rows)
        if self._generation is not usage_classes.generation:
            self._generation = usage_classes.generation
            self._results.clear()
        passes, totals = self._results.get(evaluate) or (np.zeros(0, bool), np.zeros(0, np.int64))
        if class_ids[class_ids.argmax()] >= len(passes):
            new_results = evaluate(usage_classes.synthetic_rows(len(passes)))
            passes, totals = np.append(passes, new_results[0]), np.append(totals, new_results[1])
            self._results.put(
                evaluate, (passes, totals), passes.nbytes + totals.nbytes + cluster.nodes.rows.nbytes
            )
            self._misses += 1
        else:
            self._misses = max(self._misses - self._MISSES_PER_HIT, -self._PAUSE_LOOKUPS)
        return passes[class_ids], totals[class_ids]


def passing_rows(verdicts: Verdicts) -> Mask | bool:
    """Return the rows that pass a filter, bool (R,), or True if all do."""
    return True if verdicts.codes is None else np.logical_not(verdicts.codes)


def has_error(verdicts: Verdicts) -> bool:
    """Return whether a filter ended in an error on some row."""
    return verdicts.codes is not None and _ERROR in verdicts.codes.tobytes()
