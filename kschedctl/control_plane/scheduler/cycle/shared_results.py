"""Cached plugin results that different workloads share."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Any
from weakref import WeakValueDictionary

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.bounded_cache import MIB, BoundedCache
from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.best_nodes import BestNodesCache
from kschedctl.control_plane.scheduler.cycle.row_results import RowResults
from kschedctl.control_plane.scheduler.cycle.static_node_results import StaticNodeResults
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.runtime import Framework

_MAX_CACHE_BYTES = 64 * MIB


class SharedResults:
    """Results that are equal for pods of different templates."""

    def __init__(self) -> None:
        self._row_results: BoundedCache[Hashable, RowResults] = BoundedCache(_MAX_CACHE_BYTES)
        self._best_nodes: BoundedCache[Hashable, BestNodesCache] = BoundedCache(_MAX_CACHE_BYTES)
        self._live_best_nodes: WeakValueDictionary[Hashable, BestNodesCache] = WeakValueDictionary()
        """Also those that `_best_nodes` has dropped but a template still uses. Sharing them costs no memory."""
        self._taint_results = BoundedCache[Hashable, tuple[NodeTable, StaticNodeResults]](_MAX_CACHE_BYTES)

    def taint_results(self, framework: Framework, pod: PodRecord, cluster: ClusterState) -> StaticNodeResults:
        """Return the results of the taint plugins for a pod's tolerations."""
        cached_taint_results = self._taint_results.get(cache_key := (framework, pod.pod.spec.tolerations))
        if cached_taint_results is None or cached_taint_results[0] is not cluster.nodes:
            cached_taint_results = (cluster.nodes, StaticNodeResults.from_taint_plugins(framework, pod, cluster))
            self._taint_results.put(cache_key, cached_taint_results, cached_taint_results[1].nbytes)
        return cached_taint_results[1]

    def row_results(
        self,
        cluster: ClusterState,
        filters: Sequence[tuple[AnyPlugin, Any]],
        scorers: Sequence[tuple[AnyPlugin, int, Any]],
    ) -> RowResults:
        """Return the row results for these plugin states, shared between classes if the states are hashable."""
        cache_key = (tuple(filters), tuple(scorers))
        try:
            cached_row_results = self._row_results.get(cache_key)
        except TypeError:  # unhashable state
            return RowResults.build(cluster, filters, scorers)
        if cached_row_results is not None and cached_row_results.is_reusable_for(cluster):
            return cached_row_results
        new_row_results = RowResults.build(cluster, filters, scorers)
        self._row_results.put(cache_key, new_row_results, new_row_results.nbytes)
        return new_row_results

    def best_nodes_cache(
        self, row_results: RowResults, static_total: Ints | int, raw_scores: Sequence[tuple[AnyPlugin, int, Ints]]
    ) -> BestNodesCache:
        """Return the leaders for these scores."""
        static_scores = np.zeros_like(row_results.total) + static_total
        raw_score_keys = [(plugin, weight, scores.tobytes()) for plugin, weight, scores in raw_scores]
        cache_key = (row_results, static_scores.tobytes(), *raw_score_keys)
        best_nodes = self._best_nodes.get(cache_key) or self._live_best_nodes.get(cache_key)
        if best_nodes is None:
            best_nodes = self._live_best_nodes[cache_key] = BestNodesCache(row_results, static_scores, raw_scores)
            self._best_nodes.put(cache_key, best_nodes, best_nodes.nbytes)
        return best_nodes
