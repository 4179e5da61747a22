"""Per-node resource and host port usage, updated whenever a pod is assumed or removed."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain, pairwise
from typing import Final

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.pod_classes import saturated_sum
from kschedctl.cluster.pods import PodTable
from kschedctl.cluster.ports import UsedPorts
from kschedctl.cluster.resources import widened

_FEW: Final = 16
"""`listed` reads the per-node lists directly for fewer than 1/_FEW of the rows."""


class Usage:
    """Totals over the pods on each of N nodes, like upstream `NodeInfo`.

    Attributes:
        non_zero: int64 (N, 2), millicores and memory bytes, with scoring defaults for missing requests.
        pod_count: int64 (N,).
        pods: Each node's pod ids in kube-scheduler's list order. New pods are appended, and the last pod
            fills the slot of a removed one.
        ports: Host ports in use.
    """

    def __init__(self, nodes: int, pods: PodTable) -> None:
        """Compute usage from the pods that are currently assigned to nodes, in pod id order."""
        self._table = pods
        on_node = np.flatnonzero(pods.node >= 0)
        row, pod_class = pods.node[on_node], pods.pod_class[on_node]
        self._requested = np.zeros((nodes, pods.classes.requests.shape[1]), np.int64)
        np.add.at(self._requested, row, pods.classes.requests[pod_class])
        self.non_zero = np.zeros((nodes, 2), np.int64)
        np.add.at(self.non_zero, row, pods.classes.non_zero[pod_class])
        self.pod_count = np.bincount(row, minlength=nodes).astype(np.int64)
        by_node, ends = on_node[np.argsort(row, kind="stable")], np.cumsum(self.pod_count)
        pods.place[by_node] = np.arange(len(by_node)) - np.repeat(ends - self.pod_count, self.pod_count)
        self.pods: list[list[int]] = [
            by_node[start:end].tolist() for start, end in pairwise([0, *ends.tolist()])
        ]
        self._all: npt.NDArray[np.int64] | None = None
        for node in range(nodes) if pods.classes.resources.may_saturate else ():
            self._recount(node)
        self.ports = UsedPorts(nodes)
        holding = pods.classes.has_ports[pod_class]
        for index, node in zip(pod_class[holding].tolist(), row[holding].tolist(), strict=True):
            for port in pods.classes[index].ports:
                self.ports.column(port)[node] = True

    def rearranged(self, rows: npt.NDArray[np.int64]) -> Usage:
        """Return a copy reindexed by `rows`, int64 (M,). An index of -1 gives an empty node."""
        twin = Usage.__new__(Usage)
        twin._table = self._table
        twin._all = None
        twin._requested = np.pad(self._requested, ((0, 1), (0, 0)))[rows]
        twin.non_zero = np.pad(self.non_zero, ((0, 1), (0, 0)))[rows]
        twin.pod_count = np.append(self.pod_count, 0)[rows]
        twin.pods = [list(self.pods[row]) if row >= 0 else [] for row in rows.tolist()]
        twin.ports = self.ports.rearranged(rows)
        return twin

    @property
    def requested(self) -> npt.NDArray[np.int64]:
        """int64 (N, resources): sums of the pods' requests."""
        columns = self._table.classes.resource_count
        if self._requested.shape[1] < columns:
            self._requested = widened(self._requested, columns)
        return self._requested

    def listed(self, rows: npt.NDArray[np.int64]) -> tuple[npt.NDArray[np.int64], npt.NDArray[np.int64]]:
        """Return the concatenated pod ids of `rows`, int64 (k,), and the count per row, int64 (R,).

        The list for all rows is cached until a pod is added or removed, to speed up repeated large queries.
        """
        counts = self.pod_count[rows]
        if self._all is None and len(rows) * _FEW < len(self.pods):
            pods = chain.from_iterable([self.pods[row] for row in rows.tolist()])
            return np.fromiter(pods, np.int64, int(counts.sum())), counts
        if self._all is None:
            self._all = np.fromiter(chain.from_iterable(self.pods), np.int64, int(self.pod_count.sum()))
        begins = (np.cumsum(self.pod_count) - self.pod_count)[rows]
        within = np.arange(counts.sum()) - np.repeat(np.cumsum(counts) - counts, counts)
        return self._all[np.repeat(begins, counts) + within], counts

    def add(self, pod: int, row: int) -> None:
        """Append a pod to a node's pod list."""
        self._table.place[pod] = len(self.pods[row])
        self.pods[row].append(pod)
        self._sum(pod, row, 1)
        for port in self._table.records[pod].pod_class.demand.ports:
            self.ports.column(port)[row] = True

    def add_equal(self, pods: Sequence[int], rounds: int, row: int, first: int) -> None:
        """Append copies of pods that are already on the node.

        Args:
            pods: Ids of the originals, whose host ports are already marked as used.
            rounds: The number of copies of each.
            row: The node.
            first: The id of the first copy. The others follow consecutively.
        """
        listed, count = self.pods[row], rounds * len(pods)
        self._table.place[first : first + count] = np.arange(len(listed), len(listed) + count)
        listed.extend(range(first, first + count))
        for pod in pods:
            self._sum(pod, row, rounds)

    def take_off_equal(self, pods: Sequence[int], rounds: int, row: int) -> None:
        """Undo `add_equal`."""
        del self.pods[row][-rounds * len(pods) :]
        for pod in pods:
            self._sum(pod, row, -rounds)

    def remove(self, pod: int, row: int) -> int:
        """Remove a pod, move the node's last pod into its slot, and return that slot."""
        listed = self.pods[row]
        place = int(self._table.place[pod])
        last = listed.pop()
        if place < len(listed):
            listed[place] = last
            self._table.place[last] = place
        self._sum(pod, row, -1)
        for port in self._table.records[pod].pod_class.demand.ports:
            self.ports.column(port)[row] = False
        return place

    def put_back(self, pod: int, row: int, place: int) -> None:
        """Undo `remove`."""
        listed = self.pods[row]
        self._table.place[pod] = place
        if place < len(listed):
            self._table.place[listed[place]] = len(listed)
            listed.append(listed[place])
            listed[place] = pod
        else:
            listed.append(pod)
        self._sum(pod, row, 1)

    def take_off(self, pod: int, row: int) -> None:
        """Undo `add`."""
        self.pods[row].pop()
        self._sum(pod, row, -1)

    def _sum(self, pod: int, row: int, times: int) -> None:
        """Update a node's totals after its pod list has changed."""
        self._all = None
        pod_class, classes = self._table.records[pod].pod_class.index, self._table.classes
        amounts, defaulted = classes.amounts(pod_class)
        if len(amounts) > self._requested.shape[1]:
            self._requested = widened(self._requested, len(amounts))
        requested, non_zero = self._requested[row], self.non_zero[row]  # views, updated in place
        if times == -1:
            requested -= amounts
            non_zero -= defaulted
        else:
            requested += amounts if times == 1 else times * amounts
            non_zero += defaulted if times == 1 else times * defaulted
        self.pod_count[row] = len(self.pods[row])
        if classes.resources.may_saturate:
            self._recount(row)

    def _recount(self, row: int) -> None:
        """Sum a node's pods again, because subtracting from a saturated total gives a wrong result."""
        classes, listed = self._table.classes, self._table.pod_class[self.pods[row]]
        self.requested[row] = saturated_sum(classes.requests[listed])
        self.non_zero[row] = saturated_sum(classes.non_zero[listed])
