"""Grouping of nodes by allocatable and requested resources, which most nodes share with many others."""

from __future__ import annotations

from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import SyntheticRows
from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.cache.state import ClusterState

_MIN_CLASS_LIMIT: Final = 4096
_MAX_PRECOMPUTED_DEMANDS: Final = 32
"""Stop precomputing likely row kinds once there are more distinct pod demands than this."""
_ALLOWED_PODS = 0
_POD_COUNT = 1
_NON_ZERO = slice(2, 4)
_ALLOCATABLE_START = 4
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
        self._nodes = cluster.nodes
        self._move_cursor = cluster.changes.cursor()
        self._requested_start = _ALLOCATABLE_START + self._resource_count
        self._demand_vectors: dict[bytes, Ints] = {}
        self._clear_classes()

    def _clear_classes(self) -> None:
        self.generation = object()
        self.count = 0
        self._class_by_row = np.full(self._cluster.nodes.count, -1)
        self._last_added_by_row: dict[int, PodClass] = {}
        """For each unnumbered row whose last change was an added pod, that pod's class."""
        self._class_by_usage: dict[bytes, int] = {}
        vector_width = self._requested_start + self._resource_count
        self._usage_vectors = np.zeros((64, vector_width), np.int64)
        self._example_rows = np.zeros(64, np.int64)

    def _catch_up(self) -> None:
        cluster = self._cluster
        pod_moves = self._move_cursor.read_new() if self._move_cursor.log is cluster.changes else None
        if pod_moves is None or self._requested_start != _ALLOCATABLE_START + self._resource_count:
            self._restart()
            return
        if self.count > self.max_classes(cluster.nodes.count):
            self._clear_classes()
        for pod_move in pod_moves:
            self._class_by_row[pod_move.row] = -1
            if pod_move.sign > 0:
                self._last_added_by_row[pod_move.row] = pod_move.pod.pod_class
            else:
                self._last_added_by_row.pop(pod_move.row, None)
        if self._nodes is not cluster.nodes:
            self._class_by_row[cluster.nodes.rows_differing_from(self._nodes)] = -1
            self._nodes = cluster.nodes

    def class_ids(self, rows: Ints) -> Ints:
        """Return the kind numbers of `rows`, int64 (R,), which must not be empty."""
        class_ids = self._class_by_row[rows]
        if class_ids[class_ids.argmin()] < 0:
            nodes = self._cluster.nodes
            usage = self._cluster.usage
            allocatable = nodes.allocatable
            requested = usage.requested
            for position in np.flatnonzero(class_ids < 0).tolist():
                row = int(rows[position])
                usage_vector = np.empty(self._usage_vectors.shape[1], np.int64)
                usage_vector[_ALLOWED_PODS] = nodes.allowed_pods[row]
                usage_vector[_POD_COUNT] = usage.pod_count[row]
                usage_vector[_NON_ZERO] = usage.non_zero[row]
                usage_vector[_ALLOCATABLE_START : self._requested_start] = allocatable[row]
                usage_vector[self._requested_start :] = requested[row]
                class_ids[position] = self._class_by_row[row] = self._classify(row, usage_vector)
        return class_ids

    def synthetic_rows(self, first_class: int) -> SyntheticRows:
        """Return one synthetic row for each kind numbered `first_class` or higher."""
        usage_vectors = self._usage_vectors[first_class : self.count]
        return SyntheticRows(
            self._cluster,
            self._example_rows[first_class : self.count],
            allowed_pods=usage_vectors[:, _ALLOWED_PODS],
            allocatable=usage_vectors[:, _ALLOCATABLE_START : self._requested_start],
            requested=usage_vectors[:, self._requested_start :],
            non_zero=usage_vectors[:, _NON_ZERO],
            pod_count=usage_vectors[:, _POD_COUNT],
        )

    def _classify(self, row: int, usage_vector: Ints) -> int:
        added_pod_class = self._last_added_by_row.pop(row, None)
        class_id = self._class_by_usage.get(usage_vector.tobytes())
        if class_id is None:
            class_id = self._add_class(row, usage_vector)
            if added_pod_class is not None:
                self._precompute_likely_classes(row, usage_vector, added_pod_class)
        return class_id

    def _precompute_likely_classes(self, row: int, usage_vector: Ints, added_pod_class: PodClass) -> None:
        """Add the kinds that would result if a recently seen pod had been placed instead of `added_pod_class`."""
        classes = self._cluster.pods.classes
        added_demand = np.zeros_like(usage_vector)
        added_demand[_POD_COUNT] = 1
        added_demand[_NON_ZERO] = classes.non_zero[added_pod_class.index]
        added_demand[self._requested_start :] = classes.requests[added_pod_class.index]
        if len(self._demand_vectors) <= _MAX_PRECOMPUTED_DEMANDS:
            self._demand_vectors.setdefault(added_demand.tobytes(), added_demand)
        if len(self._demand_vectors) <= _MAX_PRECOMPUTED_DEMANDS:
            for likely_usage in usage_vector - added_demand + np.array(list(self._demand_vectors.values())):
                if likely_usage.tobytes() not in self._class_by_usage:
                    self._add_class(row, likely_usage)

    def _add_class(self, row: int, usage_vector: Ints) -> int:
        class_id = self.count
        if class_id == len(self._usage_vectors):
            self._usage_vectors = np.concatenate((self._usage_vectors, np.zeros_like(self._usage_vectors)))
            self._example_rows = np.concatenate((self._example_rows, np.zeros_like(self._example_rows)))
        self._class_by_usage[usage_vector.tobytes()] = class_id
        self._usage_vectors[class_id] = usage_vector
        self._example_rows[class_id] = row
        self.count += 1
        return class_id
