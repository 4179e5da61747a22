"""Cached per-node results of plugins that read only a node and its own pods.

Pods with equal plugin states share an entry, for example different workloads with the same requests. The usual
resource plugins are evaluated through `ResourceFormula`. If other plugins read only allocatable and requested
totals, their results are shared between nodes with equal totals (see `RowKinds`).
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, MutableSequence, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.cluster.bounded_cache import MIB, BoundedCache
from kschedctl.cluster.change_log import ChangeLog, Follower, PodMove
from kschedctl.cluster.nodes import NodeTable
from kschedctl.cluster.row_kinds import RowKinds
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.arithmetic import extremes
from kschedctl.framework.plugin import AnyPlugin
from kschedctl.framework.plugin_spec import Reads
from kschedctl.framework.scoring import MAX_SCORE, sure_scores
from kschedctl.framework.status import Code
from kschedctl.framework.verdicts import Verdicts
from kschedctl.plugins.resource_table import ARRAYS, NUMBERS, ResourceFormula, ResourceTable

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]

MAX_CHANGED_ROWS: Final = 128
"""Above this many entries in `RowAnswers.changed`, a full scan is cheaper for its readers."""
_STALE_SHARE: Final = 16
"""With more than one pod move for this many nodes, reevaluating all rows is cheaper."""
_FEW_MOVES: Final = 8
_ERROR: Final = int(Code.ERROR)


class RowAnswers(Struct, eq=False):
    """Per-node results of one profile for pods with equal plugin states.

    Attributes:
        filters: Filter plugins and their states.
        scorers: Score plugins with their weights and states.
        nodes: The node table that the results are valid for.
        objects: The object store that the results are valid for.
        follower: The cursor into the log of pod moves.
        changed: A log of reevaluated rows, for dependent caches.
        own: bool (N,), the rows that pass.
        total: int64 (N,), weighted scores.
        totals: A view of `total` for fast access to single rows.
        turns: A counter that increases whenever `own` may have changed.
        odd: Whether a filter error or an out-of-range score requires a full evaluation.
    """

    filters: tuple[tuple[AnyPlugin, Any], ...]
    scorers: tuple[tuple[AnyPlugin, int, Any], ...]
    nodes: NodeTable
    objects: object
    follower: Follower[PodMove]
    changed: ChangeLog[int]
    own: Mask
    total: Ints
    totals: MutableSequence[int]
    turns: int = 0
    odd: bool = False
    _read_usage_alone: bool = False
    """Whether all the plugins declare `Reads.USAGE`."""
    _formula: ResourceFormula | None = None

    @classmethod
    def of(
        cls,
        cluster: ClusterState,
        filters: Sequence[tuple[AnyPlugin, Any]],
        scorers: Sequence[tuple[AnyPlugin, int, Any]],
    ) -> RowAnswers:
        """Evaluate every row."""
        count = cluster.nodes.count
        totals = array("q", bytes(8 * count))
        plugins = (*(plugin for plugin, _ in filters), *(plugin for plugin, _, _ in scorers))
        answers = cls(
            tuple(filters),
            tuple(scorers),
            cluster.nodes,
            cluster.objects,
            cluster.changes.follow(),
            ChangeLog(MAX_CHANGED_ROWS),
            own=np.zeros(count, bool),
            total=np.frombuffer(totals, np.int64),
            totals=totals,
            _read_usage_alone=all(plugin.spec.reads is Reads.USAGE for plugin in plugins),
            _formula=ResourceFormula.of(filters, scorers),
        )
        answers._ask_all(cluster)
        return answers

    @property
    def nbytes(self) -> int:
        """The size of its arrays."""
        return self.own.nbytes + self.total.nbytes

    def fits(self, cluster: ClusterState) -> bool:
        """Return whether the answers can be brought up to date for a cluster."""
        return self.follower.log is cluster.changes and self.objects is cluster.objects and not self.odd

    def advance(self, cluster: ClusterState) -> None:
        """Reevaluate the rows whose pods or Node object changed since the last call."""
        follower, before, self.nodes = self.follower, self.nodes, cluster.nodes
        is_stale = follower.log.end - follower.seen > _FEW_MOVES + len(self.own) // _STALE_SHARE
        moves = None if is_stale else follower.news()
        if moves is None:
            self._ask_all(cluster)
            return
        rows = list({move.row: None for move in moves})
        if before is not self.nodes:
            rows = list(dict.fromkeys([*rows, *self.nodes.rows_unlike(before).tolist()]))
        if rows:
            self._ask(cluster, rows)
            self.changed.extend(rows)

    def _ask_all(self, cluster: ClusterState) -> None:
        if self._formula is not None and (table := ResourceTable.of(cluster)) is not None:
            self.own[:], self.total[:] = self._formula.evaluate(table.columns, ARRAYS)
        else:
            self.own[:], self.total[:] = self._answers(Rows(cluster))
        self.follower.seen = self.follower.log.end
        self.turns += 1
        self.changed.invalidate()

    def _ask(self, cluster: ClusterState, changed: list[int]) -> None:
        """Reevaluate one or more rows."""
        formula = self._formula
        table = None if formula is None else ResourceTable.of(cluster)
        if formula is not None and table is not None and len(changed) <= _FEW_MOVES:
            for row in changed:
                fits, self.totals[row] = formula.evaluate(table.terms[:, row].tolist(), NUMBERS)
                if fits != self.own.item(row):
                    self.own[row] = fits
                    self.turns += 1
            return
        rows, by_kind = np.array(changed, np.int64), cluster.extension(_ResultsByKind, _ResultsByKind)
        if formula is not None and table is not None:
            passes, totals = formula.evaluate(table.terms.take(rows, axis=1), ARRAYS)
        elif self.odd or not self._read_usage_alone or not by_kind.is_worth_trying():
            passes, totals = self._answers(Rows(cluster, rows))
        else:
            passes, totals = by_kind.lookup(self._answers, cluster, rows)
        self.total[rows] = totals
        if self.own[rows].tobytes() != passes.tobytes():
            self.own[rows] = passes
            self.turns += 1

    def _answers(self, rows: Rows) -> tuple[Mask, Ints]:
        """Return whether rows pass, bool (R,), and their totals, int64 (R,)."""
        passes = np.ones(len(rows), bool)
        for plugin, state in self.filters:
            verdicts = plugin.filter(state, rows)
            if verdicts.codes is not None:
                passes &= passing(verdicts)
                self.odd |= has_error(verdicts)
        total = np.zeros(len(rows), np.int64)
        for plugin, weight, state in self.scorers:
            raw = sure_scores(plugin, state, rows)
            lowest, highest = extremes(raw) if len(raw) else (0, 0)
            self.odd |= lowest < 0 or highest > MAX_SCORE
            total += raw if weight == 1 else weight * raw
        return passes, total


class _ResultsByKind:
    """Results for each kind of row. They help only if many nodes are equally full, so misses suspend them."""

    _MAX_MISSES: Final = 64
    _MISSES_PER_HIT: Final = 2
    _PAUSE: Final = 1024

    def __init__(self, cluster: ClusterState) -> None:
        self._known: BoundedCache[object, tuple[Mask, Ints]] = BoundedCache(64 * MIB)
        self._generation: object = None
        self._misses = self._paused = 0

    def is_worth_trying(self) -> bool:
        if self._misses > self._MAX_MISSES:
            self._misses, self._paused = 0, self._PAUSE
        self._paused -= 1
        return self._paused < 0

    def lookup(
        self, evaluate: Callable[[Rows], tuple[Mask, Ints]], cluster: ClusterState, rows: Ints
    ) -> tuple[Mask, Ints]:
        """Return the results of `evaluate` for `rows`, int64 (R,), calling it only for new kinds."""
        kinds = RowKinds.of(cluster)
        numbers = kinds.numbers(rows)
        if self._generation is not kinds.generation:
            self._generation = kinds.generation
            self._known.clear()
        passes, totals = self._known.get(evaluate) or (np.zeros(0, bool), np.zeros(0, np.int64))
        if numbers[numbers.argmax()] >= len(passes):
            more = evaluate(kinds.rows(len(passes)))
            passes, totals = np.append(passes, more[0]), np.append(totals, more[1])
            self._known.put(
                evaluate, (passes, totals), passes.nbytes + totals.nbytes + cluster.nodes.rows.nbytes
            )
            self._misses += 1
        else:
            self._misses = max(self._misses - self._MISSES_PER_HIT, -self._PAUSE)
        return passes[numbers], totals[numbers]


def passing(verdicts: Verdicts) -> Mask | bool:
    """Return the rows that pass a filter, bool (R,), or True if all do."""
    return True if verdicts.codes is None else np.logical_not(verdicts.codes)


def has_error(verdicts: Verdicts) -> bool:
    """Return whether a filter ended in an error on some row."""
    return verdicts.codes is not None and _ERROR in verdicts.codes.tobytes()
