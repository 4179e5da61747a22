"""Compare running pods with the free capacity of the nodes that they can use, which a pool's average hides."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import filterfalse
from typing import Final

import numpy as np
from msgspec import Struct
from numpy.typing import NDArray

from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.beyond_help import is_pinned
from kschedctl.whatif.changes.utilization import PODS, ResourceUsage, is_tainted_control_plane
from kschedctl.whatif.growth.limits import autoscaler_limit
from kschedctl.whatif.growth.pools import HIGH_SHARE, PER_NODE_KINDS, MeasuredPool, pods_on
from kschedctl.whatif.own_nodes import node_demands

_NODE_RESOURCES: Final = ("cpu", "memory", PODS)
"""A node whose accelerators are all in use is working as intended."""
_MAX_FACTOR: Final = 1000
"""The growth of a pool without a limit."""
_ROUNDING: Final = 1e-9


class CrowdedNode(Struct, frozen=True):
    """A full node with `workloads` that can use only full nodes. `resource` is its fullest."""

    name: str
    resource: str
    usage: ResourceUsage
    workloads: Sequence[WorkloadKey]


class MissingRoom(Struct, frozen=True):
    """The `workloads` of a pool that lack the `resource` to grow."""

    pool: str
    resource: str
    workloads: Sequence[WorkloadKey]


class UsableNodes:
    """The nodes of all pools in a settled cluster. Each array has a row for each node."""

    def __init__(self, simulator: Simulator, pools: Sequence[MeasuredPool]) -> None:
        cluster = self._cluster = simulator.session.cluster
        self._api_state = simulator.api_state
        self._pools = pools
        self._resources = [*cluster.resources.names, PODS]
        rows = [cluster.nodes.row_of[name] for pool in pools for name in pool.nodes]
        self._nodes = [cluster.nodes.objects[row] for row in rows]
        self._allocatable = np.column_stack([cluster.nodes.allocatable, cluster.nodes.allowed_pods])[rows]
        self._requested = np.column_stack([cluster.usage.requested, cluster.usage.pod_count])[rows]
        pool_names = np.array([pool.name for pool in pools for _ in pool.nodes])
        self._masks: dict[str, Mask] = {pool.name: pool_names == pool.name for pool in pools}

    def crowded(self, pool: MeasuredPool) -> list[CrowdedNode]:
        """Return the full nodes that workloads depend on, the fullest first, unless their whole pool is as full."""
        is_counted = np.isin(self._resources, _NODE_RESOURCES) & (self._allocatable > 0)
        shares = is_counted * self._requested / np.maximum(self._allocatable, 1)
        is_full = shares.max(axis=1) >= HIGH_SHARE
        crowded = []
        for row in np.flatnonzero(is_full & self._masks[pool.name]):
            name = self._nodes[row].name
            column = int(shares[row].argmax())
            resource = self._resources[column]
            if pool.usage[resource].requested_fraction >= HIGH_SHARE:
                continue
            keys = {
                key
                for key, pod, _ in self._load_on(name)
                if (mask_key := self._mask_key(pod, name)) is None or is_full[self._masks[mask_key]].all()
            }
            if keys:
                usage = ResourceUsage(int(self._requested[row, column]), int(self._allocatable[row, column]))
                crowded.append(CrowdedNode(name, resource, usage, sorted(keys)))
        return sorted(crowded, key=lambda node: (-node.usage.requested_fraction, node.name))

    def missing_room(self, percents: Mapping[WorkloadKey, float]) -> MissingRoom | None:
        """Return the first workloads whose requests cannot rise by their percentage, if there are any.

        The input does not show whether they would get larger pods or more pods, so the added requests may be split
        between nodes. A pinned pod counts against its pool, because its neighbors can make room.
        """
        groups = group_pairs(self._added_requests(percents))
        free = np.maximum(self._allocatable - self._requested, 0) + self._capacity_of_new_nodes()
        for group in sorted(groups, key=lambda group: (self._masks[group[0]].sum(), group)):  # least choice first
            mask_key, added, pool_name = group
            mask = self._masks[mask_key]
            needed = np.array(added) * len(groups[group])
            columns = np.flatnonzero(needed)
            fractions = free[mask][:, columns] / needed[columns]
            by_node = fractions.min(axis=1)
            if by_node.sum() < 1 - _ROUNDING:
                resource = self._resources[columns[fractions.sum(axis=0).argmin()]]
                return MissingRoom(pool_name, resource, sorted(set(groups[group])))
            free[mask] -= np.outer(by_node / by_node.sum(), needed)
        return None

    def _added_requests(
        self, percents: Mapping[WorkloadKey, float]
    ) -> Iterator[tuple[tuple[str, tuple[float, ...], str], WorkloadKey]]:
        """Yield the mask key, added requests and pool of each pod. One on a cordoned node grows where it can move."""
        pool_by_node = {node: pool for pool in self._pools for node in pool.nodes}
        for node in filterfalse(is_tainted_control_plane, self._api_state.nodes):
            pool = pool_by_node.get(node.name)
            for key, pod, requests in self._load_on(node.name):
                if not (percent := percents.get(key)):
                    continue
                if (mask_key := self._mask_key(pod, node.name) or (pool.name if pool else None)) is not None:
                    added = tuple(requests.get(name, 0) * percent / 100 for name in self._resources)
                    yield (mask_key, added, (pool.role or pool.name) if pool else ""), key

    def _capacity_of_new_nodes(self) -> NDArray[np.float64]:
        """Spread what autoscalers may still add over the present nodes, if new nodes count."""
        capacity = np.zeros(self._allocatable.shape)
        for pool in self._pools if self._api_state.autoscaling.enabled else ():
            if limit := autoscaler_limit(self._api_state, pool.nodes):
                overhead = sum((own for key, own in pool.load.items() if key.kind in PER_NODE_KINDS), Counter[str]())
                mask = self._masks[pool.name]
                usable = self._allocatable[mask] - [overhead[name] / len(pool.nodes) for name in self._resources]
                capacity[mask] = (min(limit.factor, _MAX_FACTOR) - 1) * np.maximum(usable, 0)
        return capacity

    def _load_on(self, node: str) -> Iterator[tuple[WorkloadKey, Pod, Mapping[str, int]]]:
        for record in pods_on(self._cluster, [node]):
            pod = self._api_state.pod((record.namespace, record.name))
            if pod and not is_placeholder(record.pod.spec):
                key = self._api_state.workload_of(pod)
                if key.kind not in PER_NODE_KINDS:
                    yield key, pod, {**record.pod_class.requests, PODS: 1}

    def _mask_key(self, pod: Pod, host: str) -> str | None:
        """Return the key of a pod's own nodes in `_masks`, or None if it can only stay on its `host`."""
        demands = node_demands(pod, self._api_state.find)
        selection = (pod.spec.node_selector, demands.pinned_node, demands.affinities)
        key = repr((selection, pod.spec.tolerations, demands.extended_resources))
        if key not in self._masks:
            if is_pinned(pod, host, self._api_state):
                return None
            self._masks[key] = np.array([demands.is_own(node) for node in self._nodes])
        return key if self._masks[key].any() else None
