"""Find the pods with the largest requests on each node."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.state import ClusterState


def largest_pods(cluster: ClusterState, max_pods: int) -> list[list[str]]:
    """Return up to `max_pods` pods per node row, as `namespace/name`, largest first.

    A pod's size is the largest fraction of any node resource that it requests. Pods without requests are
    omitted, and ties are in order of arrival.
    """
    pods_by_row: list[list[str]] = [[] for _ in range(cluster.nodes.count)]
    pod_table = cluster.pods
    bound_pods = np.flatnonzero(pod_table.node >= 0)
    if not len(bound_pods) or not len(cluster.resources.names):
        return pods_by_row
    node_rows = pod_table.node[bound_pods]
    pod_requests = pod_table.classes.requests[pod_table.pod_class[bound_pods]]
    allocatable = cluster.nodes.allocatable[node_rows]
    shares = np.divide(pod_requests, allocatable, out=np.zeros(pod_requests.shape), where=allocatable > 0)
    dominant_share = shares.max(axis=1)
    sort_order = np.lexsort((bound_pods, -dominant_share, node_rows))
    sorted_nodes = node_rows[sort_order]
    rank_on_node = np.arange(len(sort_order)) - np.searchsorted(sorted_nodes, sorted_nodes)
    largest = sort_order[(rank_on_node < max_pods) & (dominant_share[sort_order] > 0)]
    for node_row, pod in zip(node_rows[largest].tolist(), bound_pods[largest].tolist(), strict=True):
        pods_by_row[node_row].append(pod_table.records[pod].full_name)
    return pods_by_row
