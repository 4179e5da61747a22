"""PreScore, Score, normalization, weights and totals."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.status import Status
from kschedctl.objects.reporting.upstream_bug import UpstreamBug

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.cache.state import ClusterState
    from kschedctl.control_plane.scheduler.framework.runtime import Framework


MAX_NODE_SCORE = 100


class ScoreColumn(Struct, frozen=True):
    """One plugin's scores of the F feasible nodes.

    Attributes:
        plugin: Its name.
        weight: Its weight in the profile.
        raw: int64 (F,), as the plugin gave them.
        normalized: int64 (F,), 0..100.
        scored: bool (F,), the nodes that have a score; None for all. An extender may leave some out.
    """

    plugin: str
    weight: int
    raw: Ints
    normalized: Ints
    scored: Mask | None = None

    @property
    def weighted(self) -> Ints:
        """The weighted scores that make up the total, int64 (F,)."""
        return self.normalized * self.weight


class ScorePhase(Struct, frozen=True):
    """The score table.

    Attributes:
        feasible: int64 (F,), node rows in search order.
        columns: One column per plugin that did not skip, in profile order.
        totals: int64 (F,).
        error: The error that fails the cycle, if any.
        fault: The known kube-scheduler bug that caused the error, if any.
    """

    feasible: Ints
    columns: tuple[ScoreColumn, ...]
    totals: Ints
    error: str | None = None
    fault: UpstreamBug | None = None

    @property
    def best_positions(self) -> Ints:
        """Positions of the nodes with the highest total, int64 (T,)."""
        is_best: Mask = self.totals == self.totals[self.totals.argmax()]
        return is_best.nonzero()[0]

    def with_columns(self, score_columns: Sequence[ScoreColumn]) -> ScorePhase:
        """Return the table with more columns, which count in the totals."""
        extra_totals = sum((column.weighted for column in score_columns), np.zeros(len(self.feasible), np.int64))
        return replace(self, columns=(*self.columns, *score_columns), totals=self.totals + extra_totals)


def run_score_plugins(
    framework: Framework,
    pod: PodRecord,
    cluster: ClusterState,
    feasible: Ints,
    *,
    cached_scores: Mapping[str, Ints] | None = None,
    make_rows: Callable[[ClusterState, Ints], Rows] = Rows,
) -> ScorePhase:
    """Score the feasible nodes.

    Args:
        framework: The pod's profile.
        pod: The pod being scheduled.
        cluster: The cluster.
        feasible: int64 (F,), the rows to score.
        cached_scores: Raw scores to reuse for all but the last node, int64 (F - 1,), by plugin. A missing plugin
            scores 0.
        make_rows: Builds the node view that plugins receive.
    """
    score_states: dict[str, Any] = {}
    skipped_plugins: set[str] = set()
    for plugin in framework.plugins_at(ExtensionPoint.PRE_SCORE):
        pre_score_result = plugin.pre_score(pod, cluster, feasible)
        if pre_score_result.status is not None:
            message = f'running PreScore plugin "{plugin.name}": {pre_score_result.status.message}'
            return _failed_phase(feasible, message)
        score_states[plugin.name] = pre_score_result.state
        if pre_score_result.skip:
            skipped_plugins.add(plugin.name)
    score_columns: list[ScoreColumn] = []
    total_scores = np.zeros(len(feasible), np.int64)
    rows = make_rows(cluster, feasible)
    for plugin in framework.plugins_at(ExtensionPoint.SCORE):
        if plugin.name in skipped_plugins:
            continue
        if plugin.name not in score_states:
            if plugin.score_state_missing is not None:
                error_message = f'plugin "{plugin.name}" failed with: {plugin.score_state_missing}'
                return _failed_phase(feasible, f"running Score plugins: {error_message}")
            score_states[plugin.name] = plugin.pre_score(pod, cluster, feasible).state
        state = score_states[plugin.name]
        raw_scores = plugin.score(state, rows)
        if isinstance(raw_scores, Status):
            error_message = f'plugin "{plugin.name}" failed with: {raw_scores.message}'
            return replace(_failed_phase(feasible, f"running Score plugins: {error_message}"), fault=raw_scores.fault)
        if cached_scores is not None:
            old_scores = cached_scores.get(plugin.name, np.zeros(len(raw_scores) - 1, np.int64))
            raw_scores = np.append(old_scores, raw_scores[-1:])
        weight = framework.profile.weight(plugin.name)
        score_column = ScoreColumn(plugin.name, weight, raw_scores, plugin.normalize(state, raw_scores, rows.index))
        if (range_error := _out_of_range_error(score_column)) is not None:
            return _failed_phase(feasible, range_error)
        score_columns.append(score_column)
        total_scores += score_column.weighted
    return ScorePhase(feasible, tuple(score_columns), total_scores)


def score_without_error(plugin: AnyPlugin, state: Any, rows: Rows) -> Ints:
    """Return the raw scores, int64 (R,), of a plugin that cannot fail for this pod."""
    raw_scores = plugin.score(state, rows)
    assert not isinstance(raw_scores, Status), f"{plugin.name} failed: {raw_scores}"
    return raw_scores


def _out_of_range_error(score_column: ScoreColumn) -> str | None:
    invalid_positions = np.flatnonzero((score_column.normalized < 0) | (score_column.normalized > MAX_NODE_SCORE))
    if not len(invalid_positions):
        return None
    return (
        f'applying score defaultWeights on Score plugins: plugin "{score_column.plugin}" returns an invalid score '
        f"{int(score_column.normalized[invalid_positions[0]])}, it should in the range of [0, 100] after normalizing"
    )


def _failed_phase(feasible: Ints, error_message: str) -> ScorePhase:
    return ScorePhase(feasible, (), np.zeros(len(feasible), np.int64), error_message)
