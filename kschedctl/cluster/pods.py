"""The pod table: one row per pod, stored in columns."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.class_weights import ClassWeights
from kschedctl.cluster.pod_class import PodClass
from kschedctl.cluster.pod_classes import PodClasses, is_equivalent
from kschedctl.cluster.pods_by_template import PodsByTemplate

Ints = npt.NDArray[np.int64]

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


class PodReader:
    """A cursor over a pod table, for per-pod caches. Rows are added and removed only at the end."""

    def __init__(self, table: PodTable) -> None:
        self._table = table
        self._read: list[PodRecord] = []

    def news(self) -> tuple[Sequence[PodRecord], Sequence[PodRecord]]:
        """Return the records removed since the last call (newest first) and those added (oldest first)."""
        records, read = self._table.records, self._read
        gone = []
        while read and (len(read) > len(records) or records[len(read) - 1] is not read[-1]):
            gone.append(read.pop())
        came = records[len(read) :]
        read += came
        return gone, came


class PodTable:
    """Pods in order of arrival.

    Attributes:
        records: The pods by id.
        classes: The pod classes by index.
        restated: An append-only log of the ids passed to `restate`, from which per-pod caches catch up.
    """

    def __init__(self, classes: PodClasses, pods: Iterable[AdmittedPod | PodRecord] = ()) -> None:
        """Add unassigned pods. A record from another table that shares `classes` keeps its class."""
        self.records = [
            PodRecord(i, pod.pod, pod.pod_class)
            if isinstance(pod, PodRecord)
            else PodRecord(i, pod, classes.of(pod))
            for i, pod in enumerate(pods)
        ]
        self.classes = classes
        self.restated: list[int] = []
        self._by_template = PodsByTemplate()
        room = max(len(self.records), 64)
        self._node = np.full(room, -1, np.int64)
        self._place = np.full(room, -1, np.int64)
        self._klass = np.zeros(room, np.int64)
        self._klass[: len(self.records)] = [record.pod_class.index for record in self.records]
        self._terminating = np.zeros(room, bool)
        self._terminating[: len(self.records)] = [record.pod.is_terminating for record in self.records]

    def __len__(self) -> int:
        return len(self.records)

    def add(self, pod: AdmittedPod, previous: PodRecord | None = None) -> PodRecord:
        """Add an unassigned pod. Pass its `previous` version to avoid classifying it again."""
        same = previous.pod_class if previous is not None and is_equivalent(pod, previous.pod) else None
        record = PodRecord(len(self.records), pod, same or self.classes.of(pod))
        self._make_room(record.id + 1)
        self._node[record.id] = -1
        self._place[record.id] = -1
        self._klass[record.id] = record.pod_class.index
        self._terminating[record.id] = pod.is_terminating
        self.records.append(record)
        return record

    def add_all(self, pods: Sequence[AdmittedPod], classes: Sequence[PodClass]) -> Sequence[PodRecord]:
        """Add unassigned pods whose classes are already known."""
        first = len(self.records)
        made = [
            PodRecord(first + i, pod, klass) for i, (pod, klass) in enumerate(zip(pods, classes, strict=True))
        ]
        self._make_room(first + len(made))
        self.records += made
        self.node[first:] = self.place[first:] = -1
        self.pod_class[first:] = [klass.index for klass in classes]
        self.terminating[first:] = [pod.is_terminating for pod in pods]
        return made

    def _make_room(self, pods: int) -> None:
        """Grow the columns to hold at least `pods` rows."""
        if pods > len(self._node):
            grown = max(pods, 2 * len(self._node))
            self._node = np.resize(self._node, grown)
            self._klass = np.resize(self._klass, grown)
            self._terminating = np.resize(self._terminating, grown)
            self._place = np.resize(self._place, grown)

    def drop_last(self, count: int = 1) -> None:
        """Undo `add` for the last `count` pods, which must be unassigned. Only `ClusterState` may call this."""
        assert max(self.node[-count:].tolist()) < 0, "cannot drop a pod that is assigned to a node"
        del self.records[-count:]
        self._by_template.keep(len(self.records))

    def restate(self, pod: int, version: AdmittedPod) -> PodRecord:
        """Replace a pod with a version that differs only in status fields that affect no column."""
        before = self.records[pod]
        alike = version.spec is before.pod.spec and version.labels == before.pod.labels
        assert alike or before.pod_class is self.classes.of(version), "the pod's class has changed"
        record = self.records[pod] = PodRecord(pod, version, before.pod_class)
        self.restated.append(pod)
        return record

    def exchange(self, record: PodRecord) -> None:
        """Replace a record with one that differs only in labels or status. Only `ClusterState` may call this."""
        if self.records[record.id].pod_class.template != record.pod_class.template:
            self._by_template.change(record.id)
        self.records[record.id] = record
        self._klass[record.id] = record.pod_class.index

    @property
    def node(self) -> Ints:
        """int64 (P,): the row of each pod's node, or -1 if unassigned. Only `ClusterState` may write to it."""
        return self._node[: len(self.records)]

    @property
    def place(self) -> Ints:
        """int64 (P,): each pod's index in its node's pod list. Maintained by `Usage`."""
        return self._place[: len(self.records)]

    @property
    def pod_class(self) -> Ints:
        """int64 (P,): class index."""
        return self._klass[: len(self.records)]

    @property
    def terminating(self) -> npt.NDArray[np.bool_]:
        """Whether each pod is being deleted, bool (P,)."""
        return self._terminating[: len(self.records)]

    def sum_by_node(self, weights: Ints | ClassWeights, nodes: int, *, live_only: bool = False) -> Ints:
        """Return the sum of class weights over the pods of each node.

        Args:
            weights: int64 (C,), what a pod of each class adds.
            nodes: Number of nodes N.
            live_only: Leave out pods whose deletion has begun.

        Returns:
            int64 (N,).
        """
        sparse = weights if isinstance(weights, ClassWeights) else ClassWeights.of(weights)
        wanted = list({self.classes[index].template for index in sparse.amounts})
        pods = self._by_template.of(wanted, self.classes.template, self.pod_class)
        total = np.zeros(nodes, np.int64)
        if len(pods) <= _MAX_LOOP:
            for pod, row in zip(pods.tolist(), self._node[pods].tolist(), strict=True):
                if row >= 0 and not (live_only and self._terminating[pod]):
                    total[row] += sparse.amounts.get(self.records[pod].pod_class.index, 0)
            return total
        chosen = self._node[pods] >= 0
        pods = pods[chosen & ~self._terminating[pods] if live_only else chosen]
        np.add.at(total, self._node[pods], weights[self._klass[pods]])
        return total
