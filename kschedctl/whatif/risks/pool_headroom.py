"""What each node pool has free now, and after the loss of its most valuable node."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
from msgspec import Struct

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node_pools import pool_or_instance_type
from kschedctl.objects.well_known import HOSTNAME, OS
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.nodes import lasting_taints
from kschedctl.whatif.changes.utilization import (
    PODS,
    ResourceUsage,
    Utilization,
    is_tainted_control_plane,
    unschedulable_reason,
)
from kschedctl.workloads.controllers import is_daemon_set_pod, is_recreated, is_static_pod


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


def pool_rows(cluster: ClusterState) -> list[tuple[str, list[int]]]:
    """Return each set of nodes that the same ordinary pods can use, with its name. Both are sorted by name."""
    nodes = sorted(enumerate(cluster.nodes.objects), key=lambda item: item[1].name)
    rows_by_pool = group_pairs(
        (pool_or_instance_type(node) or "", row)
        for row, node in nodes
        if cluster.present.mask[row] and unschedulable_reason(node) is None and not is_tainted_control_plane(node)
    )
    return sorted(part for whole in rows_by_pool.items() for part in _parts(cluster, *whole))


def _parts(cluster: ClusterState, pool: str, rows: list[int]) -> Iterator[tuple[str, list[int]]]:
    """Split a pool by what keeps its pods from some of its nodes: taints, the OS, and the labels that all select."""
    records = (cluster.pods.records[pod] for row in rows for pod in cluster.usage.pods[row])
    selectors = [set(record.pod.spec.node_selector or ()) for record in records if is_recreated(record.pod)]
    keys = (set.intersection(*selectors) if selectors else set()) - {HOSTNAME} | {OS}
    traits = {}
    for row in rows:
        node = cluster.nodes.objects[row]
        labels = (f"{key}={value}" for key, value in node.metadata.labels.items() if key in keys)
        traits[row] = {*labels, *(str(taint) for taint in lasting_taints(node) if taint.is_hard)}
    common = set.intersection(*traits.values())
    for own, part in group_pairs((", ".join(sorted(traits[row] - common)), row) for row in rows).items():
        yield f"{pool} ({own})" if pool and own else pool or own, part


def _requests_of_node_pods(cluster: ClusterState) -> np.typing.NDArray[np.int64]:
    """Sum the requests of the DaemonSet pods and static pods on each node, and count them, int64 (N, R + 1)."""
    pods = cluster.pods
    sums = np.zeros_like(cluster.nodes.allocatable)
    bound = (pods.records[index] for index in np.flatnonzero(pods.node >= 0).tolist())
    ids = [record.id for record in bound if is_daemon_set_pod(record.pod) or is_static_pod(record.pod)]
    np.add.at(sums, pods.node[ids], pods.classes.requests[pods.pod_class[ids]])
    return np.column_stack([sums, np.bincount(pods.node[ids], minlength=len(sums))])
