"""The DynamicResources cycle state. Equivalent nodes are evaluated once."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker
from kschedctl.control_plane.scheduler.dra.devices import DeviceId
from kschedctl.control_plane.scheduler.dra.explain import ClaimsByDevice, claims_by_device, describe_holders
from kschedctl.control_plane.scheduler.dra.node_allocatable import NodeAllocatable
from kschedctl.control_plane.scheduler.dra.node_operations import declares_optional_operations
from kschedctl.control_plane.scheduler.dra.pod_claims import (
    NodeFilterResult,
    NodeRejection,
    PodClaims,
    allocation_cycle,
    filter_node,
)
from kschedctl.control_plane.scheduler.dra.reserve_and_bind import Deallocation
from kschedctl.control_plane.scheduler.framework.rejection_cause import HeldDevice
from kschedctl.control_plane.scheduler.plugins.allocatable_groups import AllocatableGroupCache, allocatable_amounts
from kschedctl.control_plane.scheduler.plugins.dra_node_selectors import NodeSelectorCache
from kschedctl.objects.dra import ResourceClaim
from kschedctl.objects.node import Node


class DeviceClaimState(Struct, dict=True):
    """The DynamicResources state for one pod, created in PreFilter.

    Attributes:
        claims: The pod's ResourceClaims.
        ledger: The cluster's claims and allocated devices.
        allocatable_cache: Each node's own allocatable amounts of device-backed resources.
        selector_cache: The nodes that can use each allocated claim.
        now: The snapshot time in nanoseconds, or None if unknown.
        binding_timeout: How long devices may take to become ready, in nanoseconds.
        unavailable_claims: Indices of the claims that some node cannot reach.
        post_filter_result: The PostFilter result. It stays fixed even if preemption dry runs add to
            `unavailable_claims`.
    """

    claims: PodClaims
    ledger: ClaimTracker
    allocatable_cache: AllocatableGroupCache
    selector_cache: NodeSelectorCache
    now: int | None
    binding_timeout: int
    unavailable_claims: set[int] = field(default_factory=set)
    post_filter_result: Deallocation | None = None

    @cached_property
    def node_resource_accounting(self) -> NodeAllocatable:
        """The accounting of node resources consumed through devices."""
        return NodeAllocatable(tuple(self.ledger.allocator.slices.usable_slices), self.ledger.features.rules)

    @cached_property
    def holders(self) -> ClaimsByDevice:
        """The holders of each allocated device."""
        return describe_holders(self.ledger.claims.values())

    @cached_property
    def _claims_by_device(self) -> Mapping[DeviceId, Sequence[ResourceClaim]]:
        return claims_by_device(self.ledger.claims.values())

    def held_devices(self, devices: Sequence[DeviceId]) -> tuple[HeldDevice, ...]:
        """Look up the ResourceClaims and pods that hold these devices."""
        return tuple(
            HeldDevice(
                f"{device.pool}/{device.device}",
                claim.namespace,
                claim.name,
                tuple(consumer.name for consumer in claim.status.reserved_for if consumer.resource == "pods"),
            )
            for device in devices
            for claim in self._claims_by_device.get(device, ())
        )

    def evaluate_node(self, node: Node) -> NodeFilterResult:
        """Evaluate the claims on one node."""
        allocatable = allocatable_amounts(node, self._extended_resource_names)
        return filter_node(
            self.claims, node, allocatable, self.ledger, now=self.now, binding_timeout=self.binding_timeout
        )

    def evaluate_rows(self, rows: Rows, positions: Ints) -> Iterator[tuple[Ints, NodeFilterResult]]:
        """Yield each group of equivalent rows in `positions`, int64 (k,), with its result."""
        for row_group in self._equivalent_row_groups(rows, positions):
            yield row_group, self.evaluate_node(rows.node(int(row_group[0])))

    def rejection_reason(self, node: Node) -> str:
        """Return why a node is rejected, or an empty string."""
        node_result = self.evaluate_node(node)
        return node_result.problem.message if isinstance(node_result, NodeRejection) else ""

    def _equivalent_row_groups(self, rows: Rows, positions: Ints) -> list[Ints]:
        """Group equivalent rows, keeping their order within each group."""
        node_rows = rows.index[positions]
        equivalence_keys = self._device_keys(rows, node_rows)
        for _, claim in (*self.claims.allocated, *self.claims.in_flight):
            if claim.node_terms is not None:
                reachable_nodes = self.selector_cache.matching_nodes(rows.cluster.nodes.objects, claim.node_terms)
                equivalence_keys = _combine_keys(equivalence_keys, reachable_nodes[node_rows].astype(np.int64))
            if claim.needs_optional_operations:
                has_feature = np.array([declares_optional_operations(rows.node(position)) for position in positions])
                equivalence_keys = _combine_keys(equivalence_keys, has_feature)
        sort_order = np.argsort(equivalence_keys, kind="stable")
        group_starts = np.flatnonzero(np.diff(equivalence_keys[sort_order])) + 1
        return [row_group for row_group in np.split(positions[sort_order], group_starts) if len(row_group)]

    @property
    def _extended_resource_names(self) -> Sequence[str]:
        """The resources for which a node's own allocatable matters."""
        return tuple(self.claims.extended_claim.requests) if self.claims.extended_claim is not None else ()

    def _device_keys(self, rows: Rows, node_rows: Ints) -> Ints:
        """Key rows by their devices and their own allocatable, int64 (k,)."""
        nodes = rows.cluster.nodes.objects
        if self.claims.extended_claim is None:
            return self._device_keys_for_allocatable(nodes, {})[node_rows]
        allocatable_groups = self.allocatable_cache.groups_for(nodes, self._extended_resource_names)
        group_ids = allocatable_groups.group_by_row[node_rows]
        equivalence_keys = np.zeros(len(node_rows), np.int64)
        for i in np.unique(group_ids).tolist():
            in_group = group_ids == i
            keys = self._device_keys_for_allocatable(nodes, allocatable_groups.allocatable_by_group[i])
            equivalence_keys[in_group] = keys[node_rows[in_group]]
        return _combine_keys(equivalence_keys, group_ids)

    def _device_keys_for_allocatable(self, nodes: Sequence[Node], allocatable: Mapping[str, int]) -> Ints:
        """Return all nodes' device keys, int64 (N,), assuming that they have the allocatable `allocatable`."""
        cycle = allocation_cycle(self.claims, allocatable, self.ledger)
        return np.zeros(len(nodes), np.int64) if cycle is None else cycle.row_keys(nodes)


def _combine_keys(equivalence_keys: Ints, other_keys: Ints) -> Ints:
    """Combine two keys into one, int64 (k,)."""
    _, key_ranks = np.unique(equivalence_keys, return_inverse=True)
    _, other_key_ranks = np.unique(other_keys, return_inverse=True)
    return (key_ranks * (len(other_keys) + 1) + other_key_ranks).astype(np.int64)
