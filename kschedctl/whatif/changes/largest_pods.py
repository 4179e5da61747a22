"""Find the pods with the largest requests on each node."""

from __future__ import annotations

import numpy as np

from kschedctl.scheduler.cache.state import ClusterState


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
    node = pod_table.node[bound_pods]
    requested = pod_table.classes.requests[pod_table.pod_class[bound_pods]]
    allocatable = cluster.nodes.allocatable[node]
    share = np.divide(requested, allocatable, out=np.zeros(requested.shape), where=allocatable > 0).max(
        axis=1
    )
    order = np.lexsort((bound_pods, -share, node))
    sorted_nodes = node[order]
    rank = np.arange(len(order)) - np.searchsorted(sorted_nodes, sorted_nodes)
    selected = order[(rank < max_pods) & (share[order] > 0)]
    for row, pod in zip(node[selected].tolist(), bound_pods[selected].tolist(), strict=True):
        pods_by_row[row].append(pod_table.records[pod].full_name)
    return pods_by_row
