"""The pod table: one row per pod, stored in columns."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cache.class_weights import ClassWeights
from kschedctl.scheduler.cache.pod_class import PodClass
from kschedctl.scheduler.cache.pod_classes import PodClasses, is_equivalent
from kschedctl.scheduler.cache.pods_by_template import PodsByTemplate

_MAX_LOOP = 64
"""Up to this many pods, a Python loop is faster than array operations."""


class PodRecord(Struct, frozen=True):
    """A pod as plugins see it.

    Attributes:
        id: Row in the pod table; stable for the life of the cluster.
        pod: The pod after admission.
        pod_class: Its equivalence class.
    """

    id: int
    pod: AdmittedPod
    pod_class: PodClass

    @property
    def name(self) -> str:
        """`metadata.name`."""
        return self.pod.metadata.name

    @property
    def namespace(self) -> str:
        """Namespace."""
        return self.pod.namespace

    @property
    def full_name(self) -> str:
        """`namespace/name`."""
        return self.pod.full_name

    @property
    def priority(self) -> int:
        """The pod's priority, or 0 if unset."""
        return self.pod_class.priority


class PodTableCursor:
    """A cursor over a pod table, for per-pod caches. Rows are added and removed only at the end."""

    def __init__(self, table: PodTable) -> None:
        self._table = table
        self._seen_records: list[PodRecord] = []

    def read_changes(self) -> tuple[Sequence[PodRecord], Sequence[PodRecord]]:
        """Return the records removed since the last call (newest first) and those added (oldest first)."""
        records, seen_records = self._table.records, self._seen_records
        removed = []
        while seen_records and (
            len(seen_records) > len(records) or records[len(seen_records) - 1] is not seen_records[-1]
        ):
            removed.append(seen_records.pop())
        added = records[len(seen_records) :]
        seen_records += added
        return removed, added


class PodTable:
    """Pods in order of arrival.

    Attributes:
        records: The pods by id.
        classes: The pod classes by index.
        status_update_log: An append-only log of the ids passed to `update_status`, from which per-pod caches catch up.
    """

    def __init__(self, classes: PodClasses, pods: Iterable[AdmittedPod | PodRecord] = ()) -> None:
        """Add unassigned pods. A record from another table that shares `classes` keeps its class."""
        self.records = [
            PodRecord(i, pod.pod, pod.pod_class)
            if isinstance(pod, PodRecord)
            else PodRecord(i, pod, classes.classify(pod))
            for i, pod in enumerate(pods)
        ]
        self.classes = classes
        self.status_update_log: list[int] = []
        self._by_template = PodsByTemplate()
        capacity = max(len(self.records), 64)
        self._node = np.full(capacity, -1, np.int64)
        self._place = np.full(capacity, -1, np.int64)
        self._class_index = np.zeros(capacity, np.int64)
        self._class_index[: len(self.records)] = [record.pod_class.index for record in self.records]
        self._terminating = np.zeros(capacity, bool)
        self._terminating[: len(self.records)] = [record.pod.is_terminating for record in self.records]

    def __len__(self) -> int:
        return len(self.records)

    def add(self, pod: AdmittedPod, previous: PodRecord | None = None) -> PodRecord:
        """Add an unassigned pod. Pass its `previous` version to avoid classifying it again."""
        same_class = previous.pod_class if previous is not None and is_equivalent(pod, previous.pod) else None
        record = PodRecord(len(self.records), pod, same_class or self.classes.classify(pod))
        self._ensure_capacity(record.id + 1)
        self._node[record.id] = -1
        self._place[record.id] = -1
        self._class_index[record.id] = record.pod_class.index
        self._terminating[record.id] = pod.is_terminating
        self.records.append(record)
        return record

    def add_all(self, pods: Sequence[AdmittedPod], classes: Sequence[PodClass]) -> Sequence[PodRecord]:
        """Add unassigned pods whose classes are already known."""
        first_id = len(self.records)
        records = [
            PodRecord(first_id + i, pod, pod_class)
            for i, (pod, pod_class) in enumerate(zip(pods, classes, strict=True))
        ]
        self._ensure_capacity(first_id + len(records))
        self.records += records
        self.node[first_id:] = self.place[first_id:] = -1
        self.pod_class[first_id:] = [pod_class.index for pod_class in classes]
        self.terminating[first_id:] = [pod.is_terminating for pod in pods]
        return records

    def _ensure_capacity(self, pod_count: int) -> None:
        """Grow the columns to hold at least `pod_count` rows."""
        if pod_count > len(self._node):
            capacity = max(pod_count, 2 * len(self._node))
            self._node = np.resize(self._node, capacity)
            self._class_index = np.resize(self._class_index, capacity)
            self._terminating = np.resize(self._terminating, capacity)
            self._place = np.resize(self._place, capacity)

    def drop_last(self, count: int = 1) -> None:
        """Undo `add` for the last `count` pods, which must be unassigned. Only `ClusterState` may call this."""
        assert max(self.node[-count:].tolist()) < 0, "cannot drop a pod that is assigned to a node"
        del self.records[-count:]
        self._by_template.truncate(len(self.records))

    def update_status(self, pod_id: int, updated_pod: AdmittedPod) -> PodRecord:
        """Replace a pod with a version that differs only in status fields that affect no column."""
        old_record = self.records[pod_id]
        is_same_class = (
            updated_pod.spec is old_record.pod.spec and updated_pod.labels == old_record.pod.labels
        )
        assert is_same_class or old_record.pod_class is self.classes.classify(updated_pod), (
            "the pod's class has changed"
        )
        record = self.records[pod_id] = PodRecord(pod_id, updated_pod, old_record.pod_class)
        self.status_update_log.append(pod_id)
        return record

    def replace_record(self, record: PodRecord) -> None:
        """Replace a record with one that differs only in labels or status. Only `ClusterState` may call this."""
        if self.records[record.id].pod_class.template != record.pod_class.template:
            self._by_template.mark_changed(record.id)
        self.records[record.id] = record
        self._class_index[record.id] = record.pod_class.index

    @property
    def node(self) -> Ints:
        """int64 (P,): the row of each pod's node, or -1 if unassigned. Only `ClusterState` may write to it."""
        return self._node[: len(self.records)]

    @property
    def place(self) -> Ints:
        """int64 (P,): each pod's index in its node's pod list. Maintained by `NodeUsage`."""
        return self._place[: len(self.records)]

    @property
    def pod_class(self) -> Ints:
        """int64 (P,): class index."""
        return self._class_index[: len(self.records)]

    @property
    def terminating(self) -> npt.NDArray[np.bool_]:
        """Whether each pod is being deleted, bool (P,)."""
        return self._terminating[: len(self.records)]

    def sum_by_node(self, weights: Ints | ClassWeights, node_count: int, *, live_only: bool = False) -> Ints:
        """Return the sum of class weights over the pods of each node.

        Args:
            weights: int64 (C,), what a pod of each class adds.
            node_count: Number of nodes N.
            live_only: Leave out pods whose deletion has begun.

        Returns:
            int64 (N,).
        """
        sparse_weights = weights if isinstance(weights, ClassWeights) else ClassWeights.from_dense(weights)
        templates = list({self.classes[index].template for index in sparse_weights.amounts})
        pods = self._by_template.candidate_pods(templates, self.classes.template, self.pod_class)
        total = np.zeros(node_count, np.int64)
        if len(pods) <= _MAX_LOOP:
            for pod, row in zip(pods.tolist(), self._node[pods].tolist(), strict=True):
                if row >= 0 and not (live_only and self._terminating[pod]):
                    total[row] += sparse_weights.amounts.get(self.records[pod].pod_class.index, 0)
            return total
        is_assigned = self._node[pods] >= 0
        pods = pods[is_assigned & ~self._terminating[pods] if live_only else is_assigned]
        np.add.at(total, self._node[pods], weights[self._class_index[pods]])
        return total
