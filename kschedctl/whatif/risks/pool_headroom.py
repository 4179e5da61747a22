"""What each node pool has free now, and after the loss of its most valuable node."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.whatif.changes.pool_names import pool_rows
from kschedctl.whatif.changes.utilization import (
    PODS,
    ResourceUsage,
    Utilization,
)


class PoolResource(Struct, frozen=True):
    """One resource of one pool.

    Attributes:
        pool: The pool or instance type, if any, and what sets these nodes apart from its others.
        nodes: The number of its schedulable nodes.
        resource: The resource.
        now: Its usage.
        worst_node: The node whose loss leaves the least.
        after: The usage if all pods of that node stay in the pool, other than those that every node has.
    """

    pool: str
    nodes: int
    resource: str
    now: ResourceUsage
    worst_node: str
    after: ResourceUsage


def pool_usages(cluster: ClusterState) -> Iterator[PoolResource]:
    """Yield cpu, memory, pod slots and the extended resources of each pool that takes ordinary pods."""
    usage = Utilization.from_cluster(cluster)
    own_requests = _requests_of_node_pods(cluster)
    for pool, rows in pool_rows(cluster):
        for resource, now in usage.total({usage.nodes[row].name for row in rows}).items():
            if now.allocatable and (resource in ("cpu", "memory", PODS) or ("/" in resource and now.requested)):
                sizes = usage.allocatable[rows, usage.resources.index(resource)]
                own = own_requests[rows, -1 if resource == PODS else cluster.resources.names.index(resource)]
                worst = int(np.argmax(sizes - own))
                after = ResourceUsage(now.requested - int(own[worst]), now.allocatable - int(sizes[worst]))
                yield PoolResource(pool, len(rows), resource, now, usage.nodes[rows[worst]].name, after)


def _requests_of_node_pods(cluster: ClusterState) -> np.typing.NDArray[np.int64]:
    """Sum the requests of the DaemonSet pods and static pods on each node, and count them, int64 (N, R + 1)."""
    pods = cluster.pods
    sums = np.zeros_like(cluster.nodes.allocatable)
    bound = (pods.records[index] for index in np.flatnonzero(pods.node >= 0).tolist())
    ids = [record.id for record in bound if is_daemon_set_pod(record.pod) or is_static_pod(record.pod)]
    np.add.at(sums, pods.node[ids], pods.classes.requests[pods.pod_class[ids]])
    return np.column_stack([sums, np.bincount(pods.node[ids], minlength=len(sums))])
