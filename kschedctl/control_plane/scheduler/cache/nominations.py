"""Nominated pods: pending pods that hold capacity freed by preemption against pods of no higher priority."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.change_log import ChangeLog
from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.undo_journal import Journal


class Nominations(Mapping[str, list[int]]):
    """The ids of nominated pods by node name, in nominator order. Nodes without nominations are omitted.

    Args:
        journal: Records how to undo changes.
        min_retained_changes: The number of entries to retain in `changes`.

    Attributes:
        changes: A log of the nodes whose nominations changed, including by undo.
    """

    def __init__(self, journal: Journal, min_retained_changes: int) -> None:
        self.changes = ChangeLog[str](min_retained_changes)
        self._journal = journal
        self._pods_by_node: dict[str, list[int]] = {}
        self._node_by_pod: dict[int, str] = {}
        self._nodes_by_uid: dict[str, list[str]] = {}
        """Nominated nodes by pod UID. There is only one, unless the pod was added again as a new record."""
        self._cleared_pod_ids: set[int] = set()
        self._row_of: Mapping[str, int] | None = None
        """The row mapping that `_rows_and_pod_ids` was built for, or None if it must be rebuilt."""
        self._changed_node: str | None = None
        """The one node that changed since then. A cycle usually changes only one."""
        self._rows_and_pod_ids: tuple[Ints, Ints] = np.zeros(0, np.int64), np.zeros(0, np.int64)

    def __getitem__(self, node: str) -> list[int]:
        return self._pods_by_node[node]

    def __iter__(self) -> Iterator[str]:
        return iter(self._pods_by_node)

    def __len__(self) -> int:
        return len(self._pods_by_node)

    def nominated_node(self, pod: int) -> str:
        """Return the node that a pod is nominated to, or an empty string."""
        return self._node_by_pod.get(pod, "")

    def nodes_for_uid(self, uid: str) -> Sequence[str]:
        """Return the nodes to which pods with this uid are nominated."""
        return self._nodes_by_uid.get(uid, ())

    def was_cleared(self, pod: int) -> bool:
        """Return whether the pod's nomination was cleared, regardless of its `status.nominatedNodeName`."""
        return pod in self._cleared_pod_ids

    def by_row(self, nodes: NodeTable) -> tuple[Ints, Ints]:
        """Return all nominations as parallel arrays of node rows (ascending) and pod ids, int64 (K,).

        Pods of one row are in nominator order.
        """
        if self._row_of is not nodes.row_of:
            row_of = self._row_of = nodes.row_of
            pods_by_row = sorted((row_of[node], pods) for node, pods in self._pods_by_node.items() if node in row_of)
            rows = np.array([row for row, pods in pods_by_row for _ in pods], np.int64)
            self._rows_and_pod_ids = (rows, np.array([pod for _, pods in pods_by_row for pod in pods], np.int64))
        elif self._changed_node is not None and self._changed_node in nodes.row_of:
            self._replace_row(nodes.row_of[self._changed_node], self._pods_by_node.get(self._changed_node, []))
        self._changed_node = None
        return self._rows_and_pod_ids

    def _replace_row(self, row: int, pod_ids: list[int]) -> None:
        rows, pods = self._rows_and_pod_ids
        start, end = rows.searchsorted([row, row + 1])
        self._rows_and_pod_ids = (
            np.concatenate([rows[:start], np.full(len(pod_ids), row, np.int64), rows[end:]]),
            np.concatenate([pods[:start], np.array(pod_ids, np.int64), pods[end:]]),
        )

    def add_nominated_pod(self, pod: PodRecord, node: str) -> None:
        """Append a pod to a node's nominations."""
        self._insert_nomination(pod, node, len(self._pods_by_node.get(node, ())))

        def undo() -> None:
            self._remove_nomination(pod, node)

        self._journal.record(undo)

    def delete_nominated_pod_if_exists(self, pod: PodRecord) -> None:
        """Clear a pod's nomination, if it has one."""
        node = self._node_by_pod.get(pod.id)
        if not node:
            return
        position = self._remove_nomination(pod, node)
        self._cleared_pod_ids.add(pod.id)

        def undo() -> None:
            self._insert_nomination(pod, node, position)
            self._cleared_pod_ids.discard(pod.id)

        self._journal.record(undo)

    def _insert_nomination(self, pod: PodRecord, node: str, position: int) -> None:
        self._pods_by_node.setdefault(node, []).insert(position, pod.id)
        self._node_by_pod[pod.id] = node
        self._nodes_by_uid.setdefault(pod.pod.uid, []).append(node)
        self._record_change(node)

    def _remove_nomination(self, pod: PodRecord, node: str) -> int:
        """Remove a pod from a node's list and return its former index."""
        node_pods = self._pods_by_node[node]
        uid_nodes = self._nodes_by_uid[pod.pod.uid]
        position = node_pods.index(pod.id)
        del node_pods[position], self._node_by_pod[pod.id]
        uid_nodes.remove(node)
        if not node_pods:
            del self._pods_by_node[node]
        if not uid_nodes:
            del self._nodes_by_uid[pod.pod.uid]
        self._record_change(node)
        return position

    def _record_change(self, node: str) -> None:
        self.changes.append(node)
        if self._changed_node not in (None, node):
            self._row_of = None
        self._changed_node = node
