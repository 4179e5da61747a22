"""Cached plugin results that different workloads share."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Any
from weakref import WeakValueDictionary

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.bounded_cache import MIB, BoundedCache
from kschedctl.cluster.nodes import NodeTable
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.plugin import AnyPlugin
from kschedctl.framework.runtime import Framework
from kschedctl.scheduling.leaders import KnownLeaders
from kschedctl.scheduling.node_results import NodeResults
from kschedctl.scheduling.row_answers import RowAnswers

Ints = npt.NDArray[np.int64]

_MAX_BYTES = 64 * MIB


class SharedResults:
    """Results that are equal for pods of different templates."""

    def __init__(self) -> None:
        self._rows: BoundedCache[Hashable, RowAnswers] = BoundedCache(_MAX_BYTES)
        self._leaders: BoundedCache[Hashable, KnownLeaders] = BoundedCache(_MAX_BYTES)
        self._live_leaders: WeakValueDictionary[Hashable, KnownLeaders] = WeakValueDictionary()
        """Also those that `_leaders` has dropped but a template still uses. Sharing them costs no memory."""
        self._taints: BoundedCache[Hashable, tuple[NodeTable, NodeResults]] = BoundedCache(_MAX_BYTES)

    def taints(self, framework: Framework, pod: PodRecord, cluster: ClusterState) -> NodeResults:
        """Return the results of the taint plugins for a pod's tolerations."""
        known = self._taints.get(key := (framework, pod.pod.spec.tolerations))
        if known is None or known[0] is not cluster.nodes:
            known = cluster.nodes, NodeResults.of_taints(framework, pod, cluster)
            self._taints.put(key, known, known[1].nbytes)
        return known[1]

    def rows(
        self,
        cluster: ClusterState,
        filters: Sequence[tuple[AnyPlugin, Any]],
        scorers: Sequence[tuple[AnyPlugin, int, Any]],
    ) -> RowAnswers:
        """Return the row results for these plugin states, shared between classes if the states are hashable."""
        key = (tuple(filters), tuple(scorers))
        try:
            known = self._rows.get(key)
        except TypeError:  # unhashable state
            return RowAnswers.of(cluster, filters, scorers)
        if known is not None and known.fits(cluster):
            known.advance(cluster)
            return known
        made = RowAnswers.of(cluster, filters, scorers)
        self._rows.put(key, made, made.nbytes)
        return made

    def leaders(
        self, rows: RowAnswers, total: Ints | int, raw_scores: Sequence[tuple[AnyPlugin, int, Ints]]
    ) -> KnownLeaders:
        """Return the leaders for these scores."""
        fixed = np.zeros_like(rows.total) + total
        key = (
            rows,
            fixed.tobytes(),
            *((plugin, weight, raw.tobytes()) for plugin, weight, raw in raw_scores),
        )
        known = self._leaders.get(key) or self._live_leaders.get(key)
        if known is None:
            known = self._live_leaders[key] = KnownLeaders(rows, fixed, raw_scores)
            self._leaders.put(key, known, known.nbytes)
        return known
