"""Extended resources that DRA devices provide if a node's allocatable does not."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import TYPE_CHECKING

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from kschedctl.cluster.demand import Demand
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.plugin import PluginContext
from kschedctl.objects.pod_requests import is_extended_resource, is_scalar_resource
from kschedctl.objects.resource import DeviceClass
from kschedctl.plugins.node_offers import OfferIndex
from kschedctl.plugins.packing import Packing

if TYPE_CHECKING:
    from kschedctl.dra.class_counts import ClassCounts
    from kschedctl.plugins.device_claims import DeviceClaims


Ints = npt.NDArray[np.int64]


class DeviceBackedResources:
    """Determines which resources DeviceClasses back, subject to the feature gates."""

    def __init__(self, context: PluginContext) -> None:
        self._context = context
        self._enabled = context.gates.enabled("DRAExtendedResource")
        self._rules = context.facts.devices.extended
        self._offers = OfferIndex()
        self._scores_node_costs = context.facts.devices.node_costs_by_container and context.gates.enabled(
            "DRANodeAllocatableResources"
        )

    @cached_property
    def _claims(self) -> DeviceClaims:
        from kschedctl.plugins.device_claims import DeviceClaims

        return DeviceClaims("DynamicResources", PluginContext(self._context.facts, self._context.gates, None))

    def with_node_costs(
        self,
        state: tuple[Packing, ...],
        pod: PodRecord,
        cluster: ClusterState,
        feasible: Ints,
        requests: Callable[[Demand], Mapping[str, int]],
    ) -> tuple[Packing, ...]:
        """Add the node resources that the pod's devices consume on each feasible node, if they consume any."""
        demands = self._claims.demands(pod, cluster, feasible) if self._scores_node_costs else None
        if not demands:
            return state
        names = [cluster.resources.names[packing.column] for packing in state]
        table = np.tile(np.array([packing.added for packing in state], np.int64), (cluster.nodes.count, 1))
        for row, demand in demands.items():
            amounts = requests(demand)
            table[row] = [amounts.get(name, 0) for name in names]
        return tuple(replace(packing, added_by_node=table[:, at]) for at, packing in enumerate(state))

    def left_to_devices(self, requests: Mapping[str, int], cluster: ClusterState) -> frozenset[str]:
        """Return the requests that NodeResourcesFit leaves to DRA on nodes that do not provide them."""
        if not self._enabled:
            return frozenset()
        wanted = [name for name, amount in requests.items() if amount and is_scalar_resource(name)]
        if self._rules.scalars_pass_where_none_is_extended and not any(map(is_extended_resource, wanted)):
            return frozenset(wanted)
        return frozenset(name for name in wanted if self._is_backed(name, cluster))

    def offered(
        self, resource: str, total: Ints, cluster: ClusterState, nodes: Ints
    ) -> npt.NDArray[np.bool_]:
        """Return the nodes that provide a resource through their own allocatable, bool (R,).

        `nodes` are their rows and `total` their allocatable amounts, both int64 (R,).
        """
        if not self._rules.an_entry_is_an_offer:
            return np.asarray(total != 0)
        offers = self._offers.of(cluster.nodes.objects, (resource,))
        listed = np.array([resource in offer for offer in offers.distinct], bool)
        found: npt.NDArray[np.bool_] = listed[offers.number[nodes]]
        return found

    def is_offered(self, resource: str, offer: Mapping[str, int]) -> bool:
        """Return whether a node with the allocatable `offer` provides the resource itself."""
        return resource in offer if self._rules.an_entry_is_an_offer else bool(offer.get(resource))

    def _is_backed(self, resource: str, cluster: ClusterState) -> bool:
        if not cluster.objects.all(DeviceClass):
            return False
        from kschedctl.dra.cluster_devices import ClusterDevices  # imported lazily

        return ClusterDevices.of(cluster).classes(self._rules).backing(resource) is not None

    def counts(self, resource: str, cluster: ClusterState) -> ClassCounts | None:
        """Return the per-node device counts that scoring uses for a resource, if devices back it.

        Raises:
            UnsupportedError: A feature gate or a selector needs something that is not modeled.
        """
        if not (self._enabled and self._rules.scores_count_devices and cluster.objects.all(DeviceClass)):
            return None
        from kschedctl.dra import classes
        from kschedctl.dra.cluster_devices import ClusterDevices
        from kschedctl.dra.features import from_gates

        # A class can back any resource name, but scoring considers only valid extended resource names.
        if not classes.may_be_backed(resource):
            return None
        devices = ClusterDevices.of(cluster)
        device_class = devices.classes(self._rules).backing(resource)
        if device_class is None:
            return None
        features = from_gates(self._context.gates.enabled, self._context.facts.devices)
        return devices.ledger(features).allocator.counts(device_class, cluster.nodes.objects)
