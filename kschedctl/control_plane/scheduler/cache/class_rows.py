"""The nodes that the pods of each class run on. For a small workload, listing them is cheaper than keeping counts."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from kschedctl.control_plane.scheduler.cache.lasting_extension import LastingExtension
from kschedctl.control_plane.scheduler.cache.state import ClusterState


class ClassRows(LastingExtension):
    """One row for each assigned pod, by pod class. It follows the cluster's log of pod moves."""

    def __init__(self, cluster: ClusterState) -> None:
        self._rebuild(cluster)

    @classmethod
    def for_cluster(cls, cluster: ClusterState) -> ClassRows:
        """Return the cluster's instance, up to date."""
        class_rows = cluster.extension(cls, cls)
        moves = class_rows._cursor.read_new() if class_rows._cursor.log is cluster.changes else None
        if moves is None:
            class_rows._rebuild(cluster)
        for move in moves or ():
            key = 2 * move.pod.pod_class.index + (move.pod.pod.metadata.deletion_timestamp is not None)
            rows = class_rows._rows_by_key.get(key) or class_rows._list(key)
            if move.sign > 0:
                rows.append(move.row)
            else:
                rows.remove(move.row)
        return class_rows

    def _rebuild(self, cluster: ClusterState) -> None:
        pods = cluster.pods
        is_assigned = pods.node >= 0
        keys = (2 * pods.pod_class + pods.terminating)[is_assigned]
        self._sorted_rows = pods.node[is_assigned][np.argsort(keys, kind="stable")]
        self._offsets: list[int] = [0, *np.cumsum(np.bincount(keys)).tolist()]
        self._rows_by_key: dict[int, list[int]] = {}
        """Each class has two keys: an even one for its live pods, and the next for those that are terminating."""
        self._cursor = cluster.changes.cursor()

    def _list(self, key: int) -> list[int]:
        if (rows := self._rows_by_key.get(key)) is None:
            start, end = self._offsets[key : key + 2] if key + 1 < len(self._offsets) else (0, 0)
            rows = self._rows_by_key[key] = self._sorted_rows[start:end].tolist() if end > start else []
        return rows

    def rows(self, classes: Iterable[int], *, with_terminating: bool) -> list[int]:
        """Return the row of every assigned pod of some classes."""
        rows = list[int]()
        rows_by_key = self._rows_by_key
        for class_index in classes:
            for key in (2 * class_index, 2 * class_index + 1) if with_terminating else (2 * class_index,):
                rows += rows_by_key[key] if key in rows_by_key else self._list(key)
        return rows
