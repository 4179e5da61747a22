"""Measure node pools: what runs on them, how full they are, and the largest pod that they can take."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.csi_nodes import NO_LIMIT
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import parse_quantities, to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.products.accelerators import names_accelerator
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.pool_names import pool_roles, pool_rows, worst_first
from kschedctl.whatif.changes.utilization import PODS, ResourceUsage, Utilization

ATTACHMENTS: Final = "attachments:"
"""With the name of a CSI driver, the resource that stands for its attach limit."""
PER_NODE_KINDS: Final = ("DaemonSet", "Node")
"""DaemonSet pods and static pods grow with the nodes, and not with the load."""
HIGH_SHARE: Final = 0.9
"""A node or pool counts as full if this much of a resource is requested."""
MAX_ROOM_PERCENT: Final = 200
"""A higher figure says more about the few requests that a pool has than about its room."""
MIN_GROWING_SHARE: Final = 0.5
"""If the workloads that grow have less of a pool's requests, their growth says little about the pool."""


class MeasuredPool(Struct, frozen=True):
    """Schedulable nodes that the same pods can use.

    Attributes:
        name: The pool or instance type, if any, and what sets these nodes apart from its others.
        nodes: The nodes. The one whose loss is likely to be the worst comes first.
        workloads: The total requests and the pod count of each workload on them.
        usage: See `pool_usage`.
        placeholders: The workloads whose pods only reserve capacity.
        role: The node role that stands for the name, if the nodes have no pool label.
    """

    name: str
    nodes: tuple[str, ...]
    workloads: Mapping[WorkloadKey, Counter[str]]
    usage: Mapping[str, ResourceUsage] = {}
    placeholders: frozenset[WorkloadKey] = frozenset()
    role: str = ""

    @property
    def load(self) -> dict[WorkloadKey, Counter[str]]:
        """The `workloads` without the placeholders."""
        return {key: requests for key, requests in self.workloads.items() if key not in self.placeholders}

    def share_of(self, keys: Container[WorkloadKey]) -> float:
        """Return the fraction that some workloads have of the requests for the pool's fullest resource."""
        resources = [name for name in self.usage if not name.startswith(ATTACHMENTS)]
        resource = max(resources, key=lambda name: self.usage[name].requested_fraction, default=PODS)
        total = sum(requests[resource] for requests in self.load.values())
        return sum(requests[resource] for key, requests in self.workloads.items() if key in keys) / max(total, 1)


def pools_of(cluster: ClusterState, store: Store) -> list[MeasuredPool]:
    """Return the pools, with the same nodes as in `check`."""
    pools = []
    requests_by_class = [
        {PODS: 1, **dict(zip(cluster.resources.names, amounts, strict=True))}
        for amounts in cluster.pods.classes.requests.tolist()
    ]
    rows_by_pool = pool_rows(cluster)
    roles = pool_roles({name: [cluster.nodes.objects[row] for row in rows] for name, rows in rows_by_pool})
    for name, rows in rows_by_pool:
        workloads: dict[WorkloadKey, Counter[str]] = {}
        placeholders = set()
        for record in (cluster.pods.records[pod] for row in rows for pod in cluster.usage.pods[row]):
            key = store.workload_of(record.pod.source or Pod(metadata=record.pod.metadata))
            workloads.setdefault(key, Counter()).update(requests_by_class[record.pod_class.index])
            if is_placeholder(record.pod.spec):
                placeholders.add(key)
        nodes = tuple(cluster.nodes.names[row] for row in worst_first(cluster, rows))
        usage = pool_usage(cluster, nodes)
        pools.append(MeasuredPool(name, nodes, workloads, usage, frozenset(placeholders), roles.get(name, "")))
    return pools


def grown_share(
    pools: Sequence[MeasuredPool], grown: Container[WorkloadKey], scope: Container[WorkloadKey] | None = None
) -> float:
    """Return the fraction that some workloads have of the cpu requests of a `scope`, by default of all workloads."""
    cpu = [(key, own["cpu"]) for pool in pools for key, own in pool.load.items() if scope is None or key in scope]
    return round(sum(amount for key, amount in cpu if key in grown) / max(sum(amount for _, amount in cpu), 1), 4)


def share_text(share: float) -> str:
    """Word the result of `grown_share`."""
    amount = "less than 1%" if 0 < share < 0.01 else f"{'only ' * (share < MIN_GROWING_SHARE)}{share:.0%}"
    return f"{amount} of the requested cpu"


def pods_on(cluster: ClusterState, nodes: Collection[str]) -> Iterator[PodRecord]:
    """Yield the pods of some nodes."""
    for name in nodes:
        yield from (cluster.pods.records[pod] for pod in cluster.usage.pods[cluster.nodes.row_of[name]])


def free_by_node(cluster: ClusterState, nodes: Sequence[str], resource: str) -> Ints:
    """Return how much of a resource of `pool_usage` each node has free."""
    rows = [cluster.nodes.row_of[name] for name in nodes]
    if resource == PODS:
        free = cluster.nodes.allowed_pods - cluster.usage.pod_count
    elif resource.startswith(ATTACHMENTS):
        driver = resource.removeprefix(ATTACHMENTS)
        storage = ClusterStorage.of(cluster)
        limits = storage.csi_nodes.attach_limits(driver)
        attached = storage.attached_volumes(portworx_by_annotation=False).attached_counts(driver)
        free = np.where(limits == NO_LIMIT, np.iinfo(np.int32).max, limits - attached)
    else:
        column = cluster.resources.names.index(resource)
        free = cluster.nodes.allocatable[:, column] - cluster.usage.requested[:, column]
    return np.asarray(np.maximum(free[rows], 0), np.int64)


def pool_usage(cluster: ClusterState, nodes: Collection[str]) -> dict[str, ResourceUsage]:
    """Return cpu, memory, pod slots and accelerators, and the other resources and attach limits that are in use."""
    totals = {**Utilization.from_cluster(cluster).total(set(nodes)), **dict(_attachments(cluster, nodes))}
    return {
        resource: usage
        for resource, usage in totals.items()
        if usage.allocatable
        and (usage.requested or resource in ("cpu", "memory", PODS) or names_accelerator(resource))
    }


def _attachments(cluster: ClusterState, nodes: Collection[str]) -> Iterator[tuple[str, ResourceUsage]]:
    storage = ClusterStorage.of(cluster)
    rows = [cluster.nodes.row_of[name] for name in nodes]
    for driver in storage.csi_nodes.limited_drivers:
        limits = storage.csi_nodes.attach_limits(driver)[rows]
        attached = storage.attached_volumes(portworx_by_annotation=False).attached_counts(driver)[rows]
        is_limited = limits != NO_LIMIT
        yield ATTACHMENTS + driver, ResourceUsage(int(attached[is_limited].sum()), int(limits[is_limited].sum()))


def largest_node_share(cluster: ClusterState, nodes: Collection[str], resource: str) -> float:
    """Return the largest fraction that one of some nodes has of a resource. Attach limits count as equal."""
    usage = Utilization.from_cluster(cluster)
    if resource not in usage.resources:
        return 1 / len(nodes)
    sizes = usage.allocatable[[cluster.nodes.row_of[name] for name in nodes], usage.resources.index(resource)]
    return float(sizes.max() / max(sizes.sum(), 1))


def largest_fitting_pod(cluster: ClusterState, nodes: Collection[str]) -> tuple[str, dict[str, int]] | None:
    """Return the node that has the most of its scarcest resource free, and what it has free. It needs a pod slot."""
    usage = Utilization.from_cluster(cluster)
    rows = [cluster.nodes.row_of[name] for name in sorted(nodes)]
    sizes = dict(zip(usage.resources, usage.allocatable[rows].max(axis=0).tolist(), strict=True))
    resources = [
        name for name, size in sizes.items() if size and (name in ("cpu", "memory") or names_accelerator(name))
    ]
    candidates = {}
    for row in rows:
        free = dict(zip(usage.resources, (usage.allocatable[row] - usage.requested[row]).tolist(), strict=True))
        if free.get(PODS, 0) > 0:
            candidates[usage.nodes[row].name] = {name: max(free[name], 0) for name in resources}
    return max(
        candidates.items(), key=lambda item: sorted(item[1][name] / sizes[name] for name in resources), default=None
    )


def copies_within_limits(cluster: ClusterState, node: str) -> int | None:
    """Return how many more nodes like one its Karpenter NodePool allows, or None if no limit applies."""
    if node not in cluster.nodes.row_of:
        return None
    capacity = cluster.nodes.objects[cluster.nodes.row_of[node]].status.capacity
    counts = []
    for resource, limit in node_pool_limits(cluster, [node]).items():
        if size := to_resource_units(resource, parse_quantity(capacity.get(resource, 0))):
            counts.append(max(limit.allocatable - limit.requested, 0) // size)
    return min(counts, default=None)


def node_pool_limits(cluster: ClusterState, nodes: Sequence[str]) -> dict[str, ResourceUsage]:
    """Return the limits of the Karpenter NodePool of some nodes, each with the capacity that counts against it."""
    name = cluster.nodes.objects[cluster.nodes.row_of[nodes[0]]].metadata.labels.get(NODE_POOL)
    node_pool = cluster.objects.find(NodePool, name) if name else None
    if node_pool is None:
        return {}
    present = (node for row, node in enumerate(cluster.nodes.objects) if cluster.present.mask[row])
    sizes = [node.status.capacity for node in present if node.metadata.labels.get(NODE_POOL) == name]
    limits = {}
    for resource, limit in parse_quantities(node_pool.spec.limits).items():
        if used := sum(to_resource_units(resource, parse_quantity(size.get(resource, 0))) for size in sizes):
            limits[resource] = ResourceUsage(used, to_resource_units(resource, limit))
    return limits
