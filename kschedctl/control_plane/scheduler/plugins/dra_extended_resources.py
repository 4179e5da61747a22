"""Extended resources that DRA devices provide if a node's allocatable does not."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import TYPE_CHECKING

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.pod_demand import PodDemand
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.plugin import PluginContext
from kschedctl.control_plane.scheduler.plugins.allocatable_groups import AllocatableGroupCache
from kschedctl.control_plane.scheduler.plugins.resource_scoring import ScoredResource
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.pods.pod_requests import is_extended_resource, is_scalar_resource

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.dra.class_counts import ClassCounts
    from kschedctl.control_plane.scheduler.plugins.dra_claims import DeviceClaims


class DeviceBackedResources:
    """Determines which resources DeviceClasses back, subject to the feature gates."""

    def __init__(self, context: PluginContext) -> None:
        self._context = context
        self._is_gate_enabled = context.gates.enabled("DRAExtendedResource")
        self._extended_rules = context.facts.devices.extended
        self._allocatable_cache = AllocatableGroupCache()
        has_node_costs = context.facts.devices.node_costs_by_container
        self._scores_node_costs = has_node_costs and context.gates.enabled("DRANodeAllocatableResources")

    @cached_property
    def _device_claims(self) -> DeviceClaims:
        from kschedctl.control_plane.scheduler.plugins.dra_claims import DeviceClaims

        return DeviceClaims("DynamicResources", PluginContext(self._context.facts, self._context.gates, None))

    def with_node_costs(
        self,
        state: tuple[ScoredResource, ...],
        pod: PodRecord,
        cluster: ClusterState,
        feasible: Ints,
        requests: Callable[[PodDemand], Mapping[str, int]],
    ) -> tuple[ScoredResource, ...]:
        """Add the node resources that the pod's devices consume on each feasible node, if they consume any."""
        demand_by_row = self._device_claims.demands_by_row(pod, cluster, feasible) if self._scores_node_costs else None
        if not demand_by_row:
            return state
        resource_names = [cluster.resources.names[resource.column] for resource in state]
        pod_requests = np.array([resource.pod_request for resource in state], np.int64)
        added_by_node = np.tile(pod_requests, (cluster.nodes.count, 1))
        for row, demand in demand_by_row.items():
            request_amounts = requests(demand)
            added_by_node[row] = [request_amounts.get(resource_name, 0) for resource_name in resource_names]
        return tuple(replace(resource, pod_request_by_node=added_by_node[:, i]) for i, resource in enumerate(state))

    def delegated_to_dra(self, requests: Mapping[str, int], cluster: ClusterState) -> frozenset[str]:
        """Return the requests that NodeResourcesFit leaves to DRA on nodes that do not provide them."""
        if not self._is_gate_enabled:
            return frozenset()
        scalar_names = [name for name, amount in requests.items() if amount and is_scalar_resource(name)]
        if self._extended_rules.ignores_unlisted_scalars and not any(map(is_extended_resource, scalar_names)):
            return frozenset(scalar_names)
        return frozenset(name for name in scalar_names if self._is_device_backed(name, cluster))

    def nodes_providing(self, resource: str, allocatable_totals: Ints, cluster: ClusterState, nodes: Ints) -> Mask:
        """Return the nodes that provide a resource through their own allocatable, bool (R,).

        `nodes` are their rows and `allocatable_totals` their allocatable amounts, both int64 (R,).
        """
        if not self._extended_rules.zero_allocatable_counts:
            return np.asarray(allocatable_totals != 0)
        groups = self._allocatable_cache.groups_for(cluster.nodes.objects, (resource,))
        lists_resource = np.array([resource in allocatable for allocatable in groups.allocatable_by_group], bool)
        provides_resource: Mask = lists_resource[groups.group_by_row[nodes]]
        return provides_resource

    def is_provided_by_node(self, resource: str, allocatable: Mapping[str, int]) -> bool:
        """Return whether a node with the allocatable `allocatable` provides the resource itself."""
        if self._extended_rules.zero_allocatable_counts:
            return resource in allocatable
        return bool(allocatable.get(resource))

    def _is_device_backed(self, resource: str, cluster: ClusterState) -> bool:
        if not cluster.objects.all(DeviceClass):
            return False
        from kschedctl.control_plane.scheduler.dra.cluster_devices import ClusterDevices  # imported lazily

        classes = ClusterDevices.for_cluster(cluster).class_index(self._extended_rules)
        return classes.class_for_resource(resource) is not None

    def device_counts(self, resource: str, cluster: ClusterState) -> ClassCounts | None:
        """Return the per-node device counts that scoring uses for a resource, if devices back it.

        Raises:
            UnsupportedError: A feature gate or a selector needs something that is not modeled.
        """
        counts_devices = self._is_gate_enabled and self._extended_rules.scores_count_devices
        if not counts_devices or not cluster.objects.all(DeviceClass):
            return None
        from kschedctl.control_plane.scheduler.dra import device_classes
        from kschedctl.control_plane.scheduler.dra.cluster_devices import ClusterDevices
        from kschedctl.control_plane.scheduler.dra.features import features_from_gates

        # A class can back any resource name, but scoring considers only valid extended resource names.
        if not device_classes.may_be_device_backed(resource):
            return None
        cluster_devices = ClusterDevices.for_cluster(cluster)
        device_class = cluster_devices.class_index(self._extended_rules).class_for_resource(resource)
        if device_class is None:
            return None
        features = features_from_gates(self._context.gates.enabled, self._context.facts.devices)
        return cluster_devices.ledger(features).allocator.class_counts(device_class, cluster.nodes.objects)
