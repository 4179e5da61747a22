"""Views of real or hypothetical nodes, which Filter and Score plugins evaluate."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

import numpy as np
import numpy.typing as npt

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.host_ports import HostPort, UsedPorts
from kschedctl.control_plane.scheduler.cache.pod_classes import saturated_sum

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.state import ClusterState
    from kschedctl.objects.node import Node

Column = TypeVar("Column", bound=npt.NDArray[np.generic])


class _LazyColumn:
    """`functools.cached_property` without its lock, which in Python 3.11 costs more than selecting a column."""

    def __init__(self, compute_column: Callable[[Rows], Ints]) -> None:
        self._compute_column = compute_column
        self.__doc__ = compute_column.__doc__

    def __get__(self, rows: Rows | None, owner: type | None = None) -> Ints:
        if rows is None:
            return self  # type: ignore[return-value]
        column = self._compute_column(rows)
        setattr(rows, self._compute_column.__name__, column)
        return column


class Rows:
    """A view of R nodes of a cluster.

    A view of all nodes exposes the cluster's own columns and reflects later changes. A view of a subset
    copies each column on first access.

    Attributes:
        cluster: The cluster that the nodes belong to.
        index: int64 (R,), their rows in the node table.
        wanted: bool (R,), the rows whose verdict the caller will read, or None for all.
        undecided: bool (R,), the rows that no earlier filter rejected, or None for all.
        row_states: Per-row state by plugin name. Empty unless the rows are hypothetical.
        emptied: Whether only the Node objects are known, without pods or images.
    """

    hypothetical = False
    emptied = False

    def __init__(self, cluster: ClusterState, index: Ints | None = None) -> None:
        self.cluster = cluster
        self._is_all_nodes = index is None
        self.index: Ints = cluster.nodes.rows if index is None else index
        self.wanted: Mask | None = None
        self.undecided: Mask | None = None
        self.row_states: dict[str, Any] = {}

    def __len__(self) -> int:
        return len(self.index)

    def column(self, values: Column) -> Column:
        """Select these rows from a per-node array, (N, ...) -> (R, ...). A view of all nodes makes no copy."""
        return values if self._is_all_nodes else values.take(self.index, axis=0)  # type: ignore[return-value]

    @_LazyColumn
    def present(self) -> Ints:
        """int64 (k,): positions of the rows whose nodes have not been removed from the cluster."""
        return np.flatnonzero(self.cluster.present.mask[self.index])

    @_LazyColumn
    def allocatable(self) -> Ints:
        """int64 (R, resources): allocatable resources, in millicores for cpu and whole units otherwise."""
        return self.column(self.cluster.nodes.allocatable)

    @_LazyColumn
    def allowed_pods(self) -> Ints:
        """int64 (R,): allocatable `pods`."""
        return self.column(self.cluster.nodes.allowed_pods)

    @_LazyColumn
    def requested(self) -> Ints:
        """int64 (R, resources): the total requests of each node's pods."""
        return self.column(self.cluster.usage.requested)

    @_LazyColumn
    def non_zero(self) -> Ints:
        """int64 (R, 2): requested cpu in millicores and memory in bytes, with the non-zero defaults applied."""
        return self.column(self.cluster.usage.non_zero)

    @_LazyColumn
    def pod_count(self) -> Ints:
        """int64 (R,): the number of pods on each node."""
        return self.column(self.cluster.usage.pod_count)

    def port_conflicts(self, port: HostPort) -> Mask:
        """Return the rows on which a host port is taken, bool (R,)."""
        return self.column(self.cluster.usage.ports.conflicts(port))

    def node(self, row: int) -> Node:
        """Return the node of one row."""
        return self.cluster.nodes.objects[int(self.index[row])]

    def pods(self, row: int) -> list[int]:
        """Return the ids of the pods on one row, in list order."""
        return list(self.cluster.usage.pods[self.index[row]])


class EmptiedRows(Rows):
    """R nodes without pods or images, as kube-scheduler sees Node objects returned by an extender."""

    emptied = True

    def __init__(self, cluster: ClusterState, index: Ints) -> None:
        super().__init__(cluster, index)
        self.requested = np.zeros((len(index), cluster.usage.requested.shape[1]), np.int64)
        self.non_zero = np.zeros((len(index), 2), np.int64)
        self.pod_count = np.zeros(len(index), np.int64)

    def pods(self, row: int) -> list[int]:
        """Return an empty list."""
        return []


class SyntheticRows(Rows):
    """R synthetic rows with given allocatable and requested amounts, for `Reads.USAGE` plugins only.

    `index` gives a representative real row for each. The other arrays replace the `Rows` properties of the
    same name.
    """

    hypothetical = True

    def __init__(
        self,
        cluster: ClusterState,
        index: Ints,
        *,
        allowed_pods: Ints,
        allocatable: Ints,
        requested: Ints,
        non_zero: Ints,
        pod_count: Ints,
    ) -> None:
        super().__init__(cluster, index)
        self.allowed_pods = allowed_pods
        self.allocatable = allocatable
        self.requested = requested
        self.non_zero = non_zero
        self.pod_count = pod_count


class HypotheticalRows(Rows):
    """R independent what-if copies of nodes. Adding or removing a pod affects only that row.

    A node may appear in several rows. Only the data that filters read is updated, because nominated and
    removed pods never affect scores. Columns are copied once, and each change touches at most one pod per
    row.
    """

    hypothetical = True

    def __init__(self, cluster: ClusterState, index: Ints) -> None:
        super().__init__(cluster, index)
        self.requested = cluster.usage.requested[index]
        self.pod_count = cluster.usage.pod_count[index]
        self._used_ports: UsedPorts | None = None
        self._pod_changes: list[tuple[int, Ints]] = []

    def take(self, positions: Ints) -> HypotheticalRows:
        """Return an independent copy of the rows at positions `positions`, int64 (k,)."""
        selected_rows = HypotheticalRows.__new__(HypotheticalRows)
        Rows.__init__(selected_rows, self.cluster, self.index[positions])
        selected_rows.requested = self.requested[positions]
        selected_rows.pod_count = self.pod_count[positions]
        selected_rows._used_ports = self._used_ports and self._used_ports.take(positions)
        selected_rows._pod_changes = [(sign, pods[positions]) for sign, pods in self._pod_changes]
        selected_rows.row_states = {name: state.take(positions) for name, state in self.row_states.items()}
        return selected_rows

    def port_conflicts(self, port: HostPort) -> Mask:
        """Return the rows on which a host port is taken after the hypothetical changes, bool (R,)."""
        if self._used_ports is None:
            return super().port_conflicts(port)
        return self._used_ports.conflicts(port)

    def change(self, pods: Ints, sign: int) -> None:
        """Add (+1) or remove (-1) one pod per row: ids int64 (R,), -1 where nothing changes.

        A `sign` above 1 adds that many copies of the pod.
        """
        rows = np.flatnonzero(pods >= 0)
        pod_table = self.cluster.pods
        pod_class = pod_table.pod_class[pods[rows]]
        self.requested[rows] += sign * pod_table.classes.requests[pod_class]
        self.pod_count[rows] += sign
        self._pod_changes.append((sign, pods))
        for row in rows.tolist() if pod_table.classes.resources.may_saturate else ():
            self.requested[row] = saturated_sum(pod_table.classes.requests[pod_table.pod_class[self.pods(row)]])
        has_ports = pod_table.classes.has_ports[pod_class]
        for class_index in set(pod_class[has_ports].tolist()):
            for port in pod_table.classes[class_index].ports:
                if self._used_ports is None:
                    self._used_ports = self.cluster.usage.ports.take(self.index)
                self._used_ports.column(port)[rows[pod_class == class_index]] = sign > 0

    def remove_pods(self, pods: Ints) -> None:
        """Remove up to k pods per row, as k calls of `change` would: ids int64 (k, R), padded with -1."""
        classes = self.cluster.pods.classes
        is_pod = pods >= 0
        pod_class = self.cluster.pods.pod_class[pods]
        if classes.resources.may_saturate or classes.has_ports[pod_class[is_pod]].any():
            for one_per_row in pods:
                self.change(one_per_row, -1)
            return
        self.requested -= classes.requests.take(pod_class, axis=0).sum(axis=0, where=is_pod[:, :, None])
        self.pod_count -= is_pod.sum(axis=0)
        self._pod_changes += ((-1, one_per_row) for one_per_row in pods)

    def pods(self, row: int) -> list[int]:
        """Return the ids of a row's pods after the hypothetical changes, in list order."""
        pod_ids = super().pods(row)
        for sign, pods in self._pod_changes:
            pod = int(pods[row])
            if pod < 0:
                continue
            if sign > 0:
                pod_ids += [pod] * sign
            else:
                position = pod_ids.index(pod)
                last_pod_id = pod_ids.pop()
                if position < len(pod_ids):
                    pod_ids[position] = last_pod_id
        return pod_ids
