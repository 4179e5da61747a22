"""Rivals: nominated pods of equal or higher priority, which Filter treats as already on their nodes."""

from __future__ import annotations

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState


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
    counts_in_full, counts_as_empty = _classify_nominated(pod, pods, nodes, cluster)
    full_counts = np.bincount(nodes[counts_in_full], minlength=cluster.nodes.count)
    empty_counts = np.bincount(nodes[counts_as_empty], minlength=cluster.nodes.count)
    has_rivals = (full_counts + empty_counts)[rows.index] > 0
    (positions,) = (has_rivals if row_mask is None else has_rivals & row_mask).nonzero()
    rival_nodes = rows.index[positions]
    rival_counts = full_counts[rival_nodes]
    first_rivals = full_counts.cumsum()[rival_nodes] - rival_counts
    depths = np.arange(rival_counts.max(initial=0))[:, None]
    stacked_pod_ids = pods[counts_in_full].take(first_rivals + depths, mode="clip")
    stacked_pod_ids[depths >= rival_counts] = -1
    return NominatedPods(positions, stacked_pod_ids, empty_counts[rival_nodes])


def _classify_nominated(
    pod: PodRecord, nominated_pod_ids: Ints, nodes: Ints, cluster: ClusterState
) -> tuple[Mask, Mask]:
    """Return which nominated pods count in full and which count only toward the pod limit, bool (K,)."""
    pod_table = cluster.pods
    is_other_pod = _is_other_pod(pod, nominated_pod_ids, nodes, cluster)
    priorities = pod_table.classes.priority[pod_table.pod_class[nominated_pod_ids]]
    counts_in_full = is_other_pod & (priorities >= pod.priority)
    if not cluster.in_flight:
        return counts_in_full, np.zeros(len(nominated_pod_ids), bool)
    is_in_flight = np.isin(nominated_pod_ids, list(cluster.in_flight))
    counts_as_empty = is_in_flight & is_other_pod & (pod.priority <= 0)
    return counts_in_full & ~is_in_flight, counts_as_empty


def _is_other_pod(pod: PodRecord, nominated_pod_ids: Ints, nodes: Ints, cluster: ClusterState) -> Mask:
    """Return which pods, nominated to the rows `nodes`, are not `pod` or another record of it: bool (K,)."""
    uid = pod.pod.uid
    is_other_pod = np.ones(len(nominated_pod_ids), bool)
    for node in set(cluster.nominations.nodes_for_uid(uid)):
        for position in np.flatnonzero(nodes == cluster.nodes.row_of.get(node, -1)).tolist():
            is_other_pod[position] = cluster.pods.records[nominated_pod_ids[position]].pod.uid != uid
    return is_other_pod
