"""Cached results of the plugins that read only Node objects."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.row_results import has_error, passing_rows
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.scoring import score_without_error


class StaticNodeResults(Struct):
    """The combined verdicts and scores of some plugins. A scalar applies to every node.

    Attributes:
        states: The filter states by plugin name.
        passes: bool (N,), the nodes that pass.
        total: int64 (N,), the weighted scores that do not depend on which nodes are feasible.
        raw_scores: The other plugins, with their weights and raw scores, int64 (N,).
        needs_full_evaluation: Whether a filter error or an out-of-range score requires a full evaluation.
    """

    states: dict[str, Any] = field(default_factory=dict)
    passes: Mask | bool = True
    total: Ints | int = 0
    raw_scores: list[tuple[AnyPlugin, int, Ints]] = field(default_factory=list)
    needs_full_evaluation: bool = False

    @classmethod
    def from_taint_plugins(cls, framework: Framework, pod: PodRecord, cluster: ClusterState) -> StaticNodeResults:
        """Run the plugins that compare tolerations with taints."""
        scorers = (plugin for plugin in framework.plugins_at(ExtensionPoint.SCORE) if plugin.spec.reads_only_taints)
        static_results = cls.from_score_plugins(scorers, framework, pod, cluster)
        for plugin in framework.plugins_at(ExtensionPoint.FILTER):
            if plugin.spec.reads_only_taints:
                static_results.add_filter(plugin, plugin.pre_filter(pod, cluster).state, Rows(cluster))
        return static_results

    @classmethod
    def from_score_plugins(
        cls, plugins: Iterable[AnyPlugin], framework: Framework, pod: PodRecord, cluster: ClusterState
    ) -> StaticNodeResults:
        """Run Score plugins whose PreScore never skips or fails."""
        static_results = cls()
        rows = Rows(cluster)
        for plugin in plugins:
            plugin_state = plugin.pre_score(pod, cluster, rows.index).state
            static_results.add_score(plugin, framework.profile.weight(plugin.name), plugin_state, rows)
        return static_results

    @property
    def nbytes(self) -> int:
        """The size of its arrays."""
        arrays = (self.passes, self.total, *(plugin_raw_scores for _, _, plugin_raw_scores in self.raw_scores))
        return sum(getattr(array, "nbytes", 0) for array in arrays)

    def add_filter(self, plugin: AnyPlugin, plugin_state: Any, rows: Rows) -> None:
        """Run a Filter plugin on all rows."""
        self.states[plugin.name] = plugin_state
        verdicts = plugin.filter(plugin_state, rows)
        if verdicts.codes is not None:
            self.passes = self.passes & passing_rows(verdicts)
            self.needs_full_evaluation |= has_error(verdicts)

    def add_score(self, plugin: AnyPlugin, weight: int, plugin_state: Any, rows: Rows) -> None:
        """Run a Score plugin on all rows."""
        plugin_raw_scores = score_without_error(plugin, plugin_state, rows)
        if not np.count_nonzero(plugin_raw_scores):  # uniform scores stay uniform when they are normalized
            self.total = self.total + weight * int(plugin.normalize(None, plugin_raw_scores, rows.index)[0])
        elif plugin.spec.keeps_scores:
            self.total = self.total + weight * plugin.normalize(None, plugin_raw_scores, rows.index)
        else:
            self.needs_full_evaluation |= int(plugin_raw_scores.min()) < 0
            self.raw_scores.append((plugin, weight, plugin_raw_scores))
