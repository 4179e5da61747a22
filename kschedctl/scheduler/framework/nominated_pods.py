"""Rivals: nominated pods of equal or higher priority, which Filter treats as already on their nodes."""

from __future__ import annotations

import numpy as np
from msgspec import Struct

from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState


class NominatedPods(Struct, frozen=True):
    """A pod's rivals, for the rows that have any.

    Attributes:
        positions: int64 (k,), the positions of those rows.
        pods: int64 (depth, k), the rivals' ids in nominator order, padded with -1.
        in_flight_counts: int64 (k,), the number of in-flight nominated pods. They are seen as having no requests and
            priority 0, so they affect only the pod count.
    """

    positions: Ints
    pods: Ints
    in_flight_counts: Ints

    def __len__(self) -> int:
        return len(self.positions)


def find_nominated_pods(pod: PodRecord, rows: Rows, row_mask: Mask | None = None) -> NominatedPods:
    """Find a pod's rivals on `rows`, optionally restricted to `row_mask`, bool (R,)."""
    cluster = rows.cluster
    nodes, pods = cluster.nominations.by_row(cluster.nodes)
    # A dry run or a check of the nominated node asks about a few rows, among hundreds of nominations.
    is_asked = np.zeros(cluster.nodes.count, bool)
    is_asked[rows.index if row_mask is None else rows.index[row_mask]] = True
    pods = pods[is_asked[nodes]]
    nodes = nodes[is_asked[nodes]]
    counts_in_full, counts_as_empty = _classify_nominated(pod, pods, cluster)
    is_relevant = counts_in_full | counts_as_empty
    if not is_relevant.any():
        return NominatedPods(nodes[:0], np.zeros((0, 0), np.int64), nodes[:0])
    nodes = nodes[is_relevant]
    pods = pods[is_relevant]
    counts_in_full = counts_in_full[is_relevant]
    counts_as_empty = counts_as_empty[is_relevant]
    starts_node = nodes.searchsorted(nodes) == np.arange(len(nodes))
    nominated_nodes = nodes[starts_node]
    node_position = np.cumsum(starts_node) - 1
    column_by_node = np.full(cluster.nodes.count, -1, np.int64)
    column_by_node[nominated_nodes] = np.arange(len(nominated_nodes))
    row_columns = column_by_node[rows.index]
    positions = np.flatnonzero(row_columns >= 0 if row_mask is None else (row_columns >= 0) & row_mask)
    selected_columns = row_columns[positions]
    stacked_pod_ids = _stack_by_column(node_position[counts_in_full], pods[counts_in_full], len(nominated_nodes))
    empty_counts = np.bincount(node_position[counts_as_empty], minlength=len(nominated_nodes))
    return NominatedPods(positions, stacked_pod_ids[:, selected_columns], empty_counts[selected_columns])


def _classify_nominated(pod: PodRecord, nominated_pod_ids: Ints, cluster: ClusterState) -> tuple[Mask, Mask]:
    """Return which nominated pods count in full and which count only toward the pod limit, bool (K,)."""
    pod_table = cluster.pods
    counts_in_full = pod_table.classes.priority[pod_table.pod_class[nominated_pod_ids]] >= pod.priority
    if cluster.nominations.nodes_for_uid(pod.pod.uid):
        counts_in_full &= ~_is_same_pod(pod, nominated_pod_ids, cluster)
    if not cluster.in_flight:
        return counts_in_full, np.zeros(len(nominated_pod_ids), bool)
    is_in_flight = np.isin(nominated_pod_ids, list(cluster.in_flight))
    counts_as_empty = is_in_flight & ~_is_same_pod(pod, nominated_pod_ids, cluster) & (pod.priority <= 0)
    return counts_in_full & ~is_in_flight, counts_as_empty


def _is_same_pod(pod: PodRecord, nominated_pod_ids: Ints, cluster: ClusterState) -> Mask:
    """Return which of the nominated pods are the candidate, perhaps as another record: bool (K,)."""
    records = cluster.pods.records
    is_same = [other == pod.id or records[other].pod.uid == pod.pod.uid for other in nominated_pod_ids.tolist()]
    return np.array(is_same, bool)


def _stack_by_column(columns: Ints, pods: Ints, column_count: int) -> Ints:
    """Stack pods into their columns, int64 (depth, count). `columns`, int64 (K,), must be ascending."""
    depth_in_column = np.arange(len(columns)) - columns.searchsorted(columns)
    stacked_pod_ids = np.full((int(depth_in_column.max(initial=-1)) + 1, column_count), -1, np.int64)
    stacked_pod_ids[depth_in_column, columns] = pods
    return stacked_pod_ids
