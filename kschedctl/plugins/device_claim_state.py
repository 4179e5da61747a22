"""The DynamicResources cycle state. Equivalent nodes are evaluated once."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property

import numpy as np
import numpy.typing as npt
from msgspec import Struct, field

from kschedctl.cluster.rows import Rows
from kschedctl.dra.assume import Deallocation
from kschedctl.dra.devices import DeviceId
from kschedctl.dra.explain import Holders, claims_by_device, holders
from kschedctl.dra.ledger import ClaimLedger
from kschedctl.dra.node_allocatable import NodeAllocatable
from kschedctl.dra.node_operations import declares_optional_operations
from kschedctl.dra.pod_claims import NodeAnswer, NodeMisfit, PodClaims, allocation_cycle, filter_node
from kschedctl.framework.cause import HeldDevice
from kschedctl.objects.node import Node
from kschedctl.objects.resource import ResourceClaim
from kschedctl.plugins.device_reach import ReachIndex
from kschedctl.plugins.node_offers import OfferIndex, offer_of

Ints = npt.NDArray[np.int64]


class DeviceClaimState(Struct, dict=True):
    """The DynamicResources state for one pod, created in PreFilter.

    Attributes:
        claims: The pod's ResourceClaims.
        ledger: The cluster's claims and allocated devices.
        offers: Each node's own allocatable amounts of device-backed resources.
        reach: The nodes that can use each allocated claim.
        now: The snapshot time in nanoseconds, or None if unknown.
        binding_timeout: How long devices may take to become ready, in nanoseconds.
        unavailable: Indices of the claims that some node cannot reach.
        decided: The PostFilter result. It stays fixed even if preemption dry runs add to `unavailable`.
    """

    claims: PodClaims
    ledger: ClaimLedger
    offers: OfferIndex
    reach: ReachIndex
    now: int | None
    binding_timeout: int
    unavailable: set[int] = field(default_factory=set)
    decided: Deallocation | None = None
    _holders: Holders | None = None

    @cached_property
    def account(self) -> NodeAllocatable:
        """The accounting of node resources consumed through devices."""
        return NodeAllocatable(tuple(self.ledger.allocator.slices.entries), self.ledger.features.rules)

    @property
    def holders(self) -> Holders:
        """The holders of each allocated device."""
        if self._holders is None:
            self._holders = holders(self.ledger.claims.values())
        return self._holders

    @cached_property
    def _claims_by_device(self) -> Mapping[DeviceId, Sequence[ResourceClaim]]:
        return claims_by_device(self.ledger.claims.values())

    def held(self, devices: Sequence[DeviceId]) -> tuple[HeldDevice, ...]:
        """Look up the ResourceClaims and pods that hold these devices."""
        return tuple(
            HeldDevice(
                f"{device.pool}/{device.device}",
                claim.namespace,
                claim.name,
                tuple(user.name for user in claim.status.reserved_for if user.resource == "pods"),
            )
            for device in devices
            for claim in self._claims_by_device.get(device, ())
        )

    def answer(self, node: Node) -> NodeAnswer:
        """Evaluate the claims on one node."""
        offer = offer_of(node, self._resources)
        return filter_node(
            self.claims, node, offer, self.ledger, now=self.now, binding_timeout=self.binding_timeout
        )

    def answers(self, rows: Rows, among: Ints) -> Iterator[tuple[Ints, NodeAnswer]]:
        """Yield each group of equivalent rows in `among`, int64 (k,), with its result."""
        for group in self._groups(rows, among):
            yield group, self.answer(rows.node(int(group[0])))

    def refusal(self, node: Node) -> str:
        """Return why a node is rejected, or an empty string."""
        answer = self.answer(node)
        return answer.problem.text if isinstance(answer, NodeMisfit) else ""

    def _groups(self, rows: Rows, among: Ints) -> list[Ints]:
        """Group equivalent rows, keeping their order within each group."""
        index = rows.index[among]
        keys = self._device_keys(rows, index)
        for _, claim in (*self.claims.allocated, *self.claims.in_flight):
            if claim.terms is not None:
                reachable = self.reach.of(rows.cluster.nodes.objects, claim.terms)
                keys = _combined(keys, reachable[index].astype(np.int64))
            if claim.needs_optional_operations:
                keys = _combined(keys, np.array([declares_optional_operations(rows.node(r)) for r in among]))
        order = np.argsort(keys, kind="stable")
        starts = np.flatnonzero(np.diff(keys[order])) + 1
        return [group for group in np.split(among[order], starts) if len(group)]

    @property
    def _resources(self) -> Sequence[str]:
        """The resources for which a node's own allocatable matters."""
        return tuple(self.claims.special.requests) if self.claims.special is not None else ()

    def _device_keys(self, rows: Rows, index: Ints) -> Ints:
        """Key rows by their devices and their own allocatable, int64 (k,)."""
        nodes = rows.cluster.nodes.objects
        if self.claims.special is None:
            return self._keys(nodes, {})[index]
        offers = self.offers.of(nodes, self._resources)
        number, keys = offers.number[index], np.zeros(len(index), np.int64)
        for i in np.unique(number).tolist():
            at = number == i
            keys[at] = self._keys(nodes, offers.distinct[i])[index[at]]
        return _combined(keys, number)

    def _keys(self, nodes: Sequence[Node], offer: Mapping[str, int]) -> Ints:
        """Return all nodes' device keys, int64 (N,), assuming that they have the allocatable `offer`."""
        cycle = allocation_cycle(self.claims, offer, self.ledger)
        return np.zeros(len(nodes), np.int64) if cycle is None else cycle.row_keys(nodes)


def _combined(keys: Ints, others: Ints) -> Ints:
    """Combine two keys into one, int64 (k,)."""
    _, first = np.unique(keys, return_inverse=True)
    _, second = np.unique(others, return_inverse=True)
    return (first * (len(others) + 1) + second).astype(np.int64)
