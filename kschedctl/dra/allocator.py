"""The device allocator, which finds devices for a pod's claims. Equivalent nodes are searched once."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from itertools import chain

import msgspec
import numpy as np
import numpy.typing as npt
from msgspec import Struct, field

from kschedctl.dra.attempt import DevicePlacement
from kschedctl.dra.cel import DeviceSelectors
from kschedctl.dra.class_counts import ClassCounts
from kschedctl.dra.devices import DeviceId
from kschedctl.dra.errors import AllocationError, NodeAllocationError
from kschedctl.dra.features import Features
from kschedctl.dra.node_keys import NodeKeys, RowKeys
from kschedctl.dra.pools import SliceIndex
from kschedctl.dra.requests import ClassLookup, compile_claims
from kschedctl.dra.results import allocation
from kschedctl.dra.search import Cycle, DeviceSearch
from kschedctl.dra.selection import Selection
from kschedctl.dra.trace import RequestTrace, SearchTrace, device_at
from kschedctl.dra.usage import DeviceUsage
from kschedctl.objects.node import Node
from kschedctl.objects.resource import AllocationResult, DeviceClass, ResourceClaim


class Solution(Struct, frozen=True):
    """Devices for every claim, stored as positions so that they apply to every equivalent node."""

    placements: tuple[tuple[DevicePlacement, ...], ...]


class NoSolution(Struct, frozen=True):
    """The node lacks the requested devices."""

    invalid_pools: bool
    """Whether any pool visible to the node is invalid."""


class AllocatorFailure(Struct, frozen=True):
    """An allocator error, as opposed to a shortage of devices. Unless `node_only`, it fails the whole cycle."""

    text: str
    node_only: bool = False


Outcome = Solution | NoSolution | AllocatorFailure


class _Kind(Struct):
    """Cached results for claims that differ only in name."""

    selection: Selection
    keys: NodeKeys
    rows: RowKeys | None = None
    outcomes: dict[int, Outcome] = field(default_factory=dict)
    """Keyed by node key."""


class Allocator:
    """Finds devices in a cluster's ResourceSlices. Valid until ResourceSlices or DeviceClasses change."""

    def __init__(
        self, features: Features, slices: SliceIndex, usage: DeviceUsage, find_class: ClassLookup
    ) -> None:
        self.features = features
        self.slices = slices
        self.usage = usage
        self._find_class = find_class
        lists = features.list_attributes or features.allocator.selectors_see_lists
        self._selectors = DeviceSelectors(lists=lists)
        self._kinds: dict[Hashable, _Kind] = {}
        self._counts: dict[str, ClassCounts] = {}

    def cycle(self, claims: Sequence[ResourceClaim]) -> AllocationCycle:
        """Start allocating one pod's claims against the current device usage."""
        asks = compile_claims(claims, self._find_class, self.features)
        key = tuple(msgspec.json.encode(claim.spec) for claim in claims)
        kind = self._kinds.get(key)
        if kind is None:
            selection = Selection(asks, self._selectors)
            kind = self._kinds[key] = _Kind(selection, NodeKeys(self.slices, self.usage, selection))
        return AllocationCycle(self, Cycle(self.features, asks, kind.selection), kind)

    def counts(self, device_class: DeviceClass, nodes: Sequence[Node]) -> ClassCounts:
        """Return per-node device counts for a DeviceClass.

        Raises:
            UnsupportedError: A selector uses an unsupported CEL feature.
        """
        known = self._counts.get(device_class.name)
        if known is None or not (known.nodes is nodes or known.follow(nodes)):
            known = ClassCounts(device_class, nodes, self.slices.entries, self.usage, self._selectors)
            self._counts[device_class.name] = known
        return known


class AllocationCycle:
    """The allocation of one pod's claims during one scheduling cycle."""

    def __init__(self, allocator: Allocator, cycle: Cycle, kind: _Kind) -> None:
        self._allocator = allocator
        self._cycle = cycle
        self._kind = kind
        self._traces: dict[int, SearchTrace] = {}

    @property
    def claims(self) -> tuple[ResourceClaim, ...]:
        """The claims to be allocated, in order."""
        return tuple(ask.claim for ask in self._cycle.claims)

    def allocate(self, node: Node) -> Outcome:
        """Search a node for devices that satisfy the claims.

        Raises:
            UnsupportedError: A selector is unsupported, or the search is too large.
        """
        try:
            key = self._kind.keys.key(node)
            known = self._kind.outcomes.get(key) if key is not None else None
            if known is None:
                known = self._search(node)
                if key is not None:
                    self._kind.outcomes[key] = known
        except AllocationError as error:
            return AllocatorFailure(error.text, isinstance(error, NodeAllocationError))
        return known

    def row_keys(self, nodes: Sequence[Node]) -> npt.NDArray[np.int64]:
        """Return keys that are equal for equivalent nodes, int64 (N,). See `RowKeys`.

        Raises:
            UnsupportedError: A selector uses an unsupported CEL feature.
        """
        rows = self._kind.rows
        if rows is None or not (rows.nodes is nodes or rows.follow(nodes)):
            rows = self._kind.rows = RowKeys(nodes, self._kind.keys, self._allocator.usage)
        return rows.current()

    def results(self, solution: Solution, node: Node) -> tuple[AllocationResult, ...]:
        """Convert a solution from an equivalent node into one allocation per claim on this node.

        Raises:
            AllocationError: A slice has a node selector that cannot be merged.
        """
        pools = self._allocator.slices.pools(node)
        return tuple(
            allocation(claim, placements, pools, node, self._allocator.features.allocator)
            for claim, placements in zip(self.claims, solution.placements, strict=True)
        )

    def devices(self, solution: Solution, node: Node) -> Iterator[tuple[DevicePlacement, DeviceId]]:
        """Yield the devices on this node that correspond to a solution from an equivalent node."""
        pools = self._allocator.slices.pools(node)
        for placement in chain.from_iterable(solution.placements):
            yield placement, device_at(pools, placement.place)

    def explain(self, node: Node) -> Iterator[RequestTrace]:
        """Yield each request's candidate devices and why they were rejected. Equivalent nodes share a trace."""
        try:
            key = self._kind.keys.key(node)
            pools = self._allocator.slices.pools(node)
        except AllocationError:  # the search never started
            return
        trace = self._traces.get(key) if key is not None else None
        if trace is None:
            trace = self._trace(node)
            if key is not None:
                self._traces[key] = trace
        yield from trace.on(pools)

    def _trace(self, node: Node) -> SearchTrace:
        trace = SearchTrace()
        try:
            self._search(node, trace)
        except AllocationError:
            return trace
        return trace

    def _search(self, node: Node, trace: SearchTrace | None = None) -> Outcome:
        pools = self._allocator.slices.pools(node)
        usages = [self._allocator.usage.pool(view.id) for view in pools]
        placements = DeviceSearch(self._cycle, node, pools, usages, trace).run()
        if placements is None:
            tells = not self._allocator.features.allocator.invalid_pools_are_fatal
            return NoSolution(tells and any(view.invalid for view in pools))
        solution = Solution(placements)
        self.results(solution, node)
        return solution
