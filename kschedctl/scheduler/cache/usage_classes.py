"""Grouping of nodes by allocatable and requested resources, which most nodes share with many others."""

from __future__ import annotations

from typing import Final

import numpy as np

from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cache.node_rows import SyntheticRows
from kschedctl.scheduler.cache.pod_class import PodClass
from kschedctl.scheduler.cache.state import ClusterState

_MIN_CLASS_LIMIT: Final = 4096
_MAX_PRECOMPUTED_DEMANDS: Final = 32
"""Stop precomputing likely row kinds once there are more distinct pod demands than this."""
_ALLOWED_PODS, _POD_COUNT, _NON_ZERO, _ALLOCATABLE_START = 0, 1, slice(2, 4), 4
"""Layout of a content vector: allowed pods, pod count, non-zero requests, then allocatable and requested."""


class UsageClasses:
    """Assigns each row a kind number. Rows of one kind have equal allocatable and requested resources.

    When a pod is added to a row, this also numbers the kinds that other recently seen pods would have
    produced there. They are likely to occur soon on similar rows, and plugins can evaluate them in one batch.

    Attributes:
        generation: A token that is replaced whenever the numbers are reassigned.
        count: The number of kinds. Numbers start at 0.
    """

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._restart()

    @classmethod
    def max_classes(cls, node_count: int) -> int:
        """Return the approximate limit on the number of kinds for this many nodes."""
        return max(_MIN_CLASS_LIMIT, node_count)

    @classmethod
    def for_cluster(cls, cluster: ClusterState) -> UsageClasses:
        """Return the cluster's instance, brought up to date."""
        usage_classes = cluster.extension(cls, cls)
        usage_classes._catch_up()
        return usage_classes

    @property
    def _resource_count(self) -> int:
        """The number of resource columns, including those of pod classes that are not yet tabulated."""
        return int(self._cluster.usage.requested.shape[1])

    def _restart(self) -> None:
        cluster = self._cluster
        self._nodes, self._cursor = cluster.nodes, cluster.changes.cursor()
        self._requested_start = _ALLOCATABLE_START + self._resource_count
        self._demands: dict[bytes, Ints] = {}
        self._clear_classes()

    def _clear_classes(self) -> None:
        self.generation, self.count = object(), 0
        self._class_by_row = np.full(self._cluster.nodes.count, -1)
        self._last_added_by_row: dict[int, PodClass] = {}
        """For each unnumbered row whose last change was an added pod, that pod's class."""
        self._class_by_content: dict[bytes, int] = {}
        width = self._requested_start + self._resource_count
        self._contents, self._example_rows = np.zeros((64, width), np.int64), np.zeros(64, np.int64)

    def _catch_up(self) -> None:
        cluster = self._cluster
        moves = self._cursor.read_new() if self._cursor.log is cluster.changes else None
        if moves is None or self._requested_start != _ALLOCATABLE_START + self._resource_count:
            self._restart()
            return
        if self.count > self.max_classes(cluster.nodes.count):
            self._clear_classes()
        for move in moves:
            self._class_by_row[move.row] = -1
            if move.sign > 0:
                self._last_added_by_row[move.row] = move.pod.pod_class
            else:
                self._last_added_by_row.pop(move.row, None)
        if self._nodes is not cluster.nodes:
            self._class_by_row[cluster.nodes.rows_differing_from(self._nodes)] = -1
            self._nodes = cluster.nodes

    def class_ids(self, rows: Ints) -> Ints:
        """Return the kind numbers of `rows`, int64 (R,), which must not be empty."""
        class_ids = self._class_by_row[rows]
        if class_ids[class_ids.argmin()] < 0:
            nodes, usage = self._cluster.nodes, self._cluster.usage
            allocatable, requested = nodes.allocatable, usage.requested
            for position in np.flatnonzero(class_ids < 0).tolist():
                row, content = int(rows[position]), np.empty(self._contents.shape[1], np.int64)
                content[_ALLOWED_PODS], content[_POD_COUNT] = nodes.allowed_pods[row], usage.pod_count[row]
                content[_NON_ZERO] = usage.non_zero[row]
                content[_ALLOCATABLE_START : self._requested_start] = allocatable[row]
                content[self._requested_start :] = requested[row]
                class_ids[position] = self._class_by_row[row] = self._classify(row, content)
        return class_ids

    def synthetic_rows(self, first_class: int) -> SyntheticRows:
        """Return one synthetic row for each kind numbered `first_class` or higher."""
        contents = self._contents[first_class : self.count]
        return SyntheticRows(
            self._cluster,
            self._example_rows[first_class : self.count],
            allowed_pods=contents[:, _ALLOWED_PODS],
            allocatable=contents[:, _ALLOCATABLE_START : self._requested_start],
            requested=contents[:, self._requested_start :],
            non_zero=contents[:, _NON_ZERO],
            pod_count=contents[:, _POD_COUNT],
        )

    def _classify(self, row: int, content: Ints) -> int:
        added_pod_class = self._last_added_by_row.pop(row, None)
        class_id = self._class_by_content.get(content.tobytes())
        if class_id is None:
            class_id = self._add_class(row, content)
            if added_pod_class is not None:
                self._precompute_likely_classes(row, content, added_pod_class)
        return class_id

    def _precompute_likely_classes(self, row: int, content: Ints, added_pod_class: PodClass) -> None:
        """Add the kinds that would result if a recently seen pod had been placed instead of `added_pod_class`."""
        classes, added_demand = self._cluster.pods.classes, np.zeros_like(content)
        added_demand[_POD_COUNT], added_demand[_NON_ZERO] = 1, classes.non_zero[added_pod_class.index]
        added_demand[self._requested_start :] = classes.requests[added_pod_class.index]
        if len(self._demands) <= _MAX_PRECOMPUTED_DEMANDS:
            self._demands.setdefault(added_demand.tobytes(), added_demand)
        if len(self._demands) <= _MAX_PRECOMPUTED_DEMANDS:
            for likely_content in content - added_demand + np.array(list(self._demands.values())):
                if likely_content.tobytes() not in self._class_by_content:
                    self._add_class(row, likely_content)

    def _add_class(self, row: int, content: Ints) -> int:
        class_id = self.count
        if class_id == len(self._contents):
            self._contents = np.concatenate((self._contents, np.zeros_like(self._contents)))
            self._example_rows = np.concatenate((self._example_rows, np.zeros_like(self._example_rows)))
        self._class_by_content[content.tobytes()] = class_id
        self._contents[class_id], self._example_rows[class_id] = content, row
        self.count += 1
        return class_id
