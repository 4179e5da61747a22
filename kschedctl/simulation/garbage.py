"""Free what finished simulations leave behind. They are full of reference cycles, and the CLI defers collection."""

from __future__ import annotations

import gc
from typing import Final

_FORKS_PER_COLLECTION: Final = 128
_NODES_OF_FULL_FORK: Final = 60
"""A fork of a smaller cluster leaves less garbage, and counts for less."""
_MIN_FORK_SHARE: Final = 0.25
_SIMULATIONS_PER_COLLECTION: Final = 5
_PODS_OF_FULL_CLUSTER: Final = 8000
_PODS_OF_FULL_RUN: Final = 2000


class Garbage:
    """Estimates the garbage of this process, and collects it before the next simulation adds more.

    A fork mostly dies young. A whole simulation often outlives a collection, such as the best one of a search so far,
    so only a scan of all objects finds it. That takes about as long as a start, and is therefore rarer.
    """

    def __init__(self) -> None:
        self._forks = 0.0
        self._simulations = 0.0

    def add_fork(self, node_count: int) -> None:
        """Count a fork that is about to open."""
        if self._forks >= _FORKS_PER_COLLECTION:
            self._forks = 0
            gc.collect(0)
        self._forks += min(max(node_count / _NODES_OF_FULL_FORK, _MIN_FORK_SHARE), 1)

    def add_cluster(self, pod_count: int) -> None:
        """Count a cluster that is about to be built."""
        if self._simulations >= _SIMULATIONS_PER_COLLECTION:
            self._forks = self._simulations = 0
            gc.collect()
        self._simulations += min(pod_count / _PODS_OF_FULL_CLUSTER, 1)

    def add_run(self, pod_count: int) -> None:
        """Count the pods that a simulation or fork schedules. Those of a zone weigh more than the cluster itself."""
        share = min(pod_count / _PODS_OF_FULL_RUN, 1)
        self._simulations += share
        self._forks += share * _FORKS_PER_COLLECTION / 2


GARBAGE: Final = Garbage()
