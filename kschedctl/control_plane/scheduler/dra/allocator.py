"""The device allocator, which finds devices for a pod's claims. Equivalent nodes are searched once."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from itertools import chain

import msgspec
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.dra.allocation_result import build_allocation_result
from kschedctl.control_plane.scheduler.dra.cel import DeviceSelectors
from kschedctl.control_plane.scheduler.dra.class_counts import ClassCounts
from kschedctl.control_plane.scheduler.dra.devices import DeviceId
from kschedctl.control_plane.scheduler.dra.errors import AllocationError, NodeAllocationError
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.node_equivalence import NodeKeys, RowKeys
from kschedctl.control_plane.scheduler.dra.pools import SliceIndex
from kschedctl.control_plane.scheduler.dra.requests import ClassLookup, compile_claims
from kschedctl.control_plane.scheduler.dra.search import CycleContext, DeviceSearch
from kschedctl.control_plane.scheduler.dra.search_state import DevicePlacement
from kschedctl.control_plane.scheduler.dra.selector_cache import SelectorCache
from kschedctl.control_plane.scheduler.dra.trace import RequestTrace, SearchTrace, device_at
from kschedctl.control_plane.scheduler.dra.usage import DeviceUsage
from kschedctl.objects.dra import AllocationResult, DeviceClass, ResourceClaim
from kschedctl.objects.node import Node


class DeviceSolution(Struct, frozen=True):
    """Devices for every claim, stored as positions so that they apply to every equivalent node."""

    placements: tuple[tuple[DevicePlacement, ...], ...]


class NoSolution(Struct, frozen=True):
    """The node lacks the requested devices."""

    invalid_pools: bool
    """Whether any pool visible to the node is invalid."""


class AllocatorFailure(Struct, frozen=True):
    """An allocator error, as opposed to a shortage of devices. Unless `node_only`, it fails the whole cycle."""

    message: str
    node_only: bool = False


AllocationOutcome = DeviceSolution | NoSolution | AllocatorFailure


class _ClaimSpecCache(Struct):
    """Cached results for claims that differ only in name."""

    selection: SelectorCache
    node_keys: NodeKeys
    row_keys: RowKeys | None = None
    outcomes: dict[int, AllocationOutcome] = field(default_factory=dict)
    """Keyed by node key."""


class Allocator:
    """Finds devices in a cluster's ResourceSlices. Valid until ResourceSlices or DeviceClasses change."""

    def __init__(self, features: Features, slices: SliceIndex, usage: DeviceUsage, find_class: ClassLookup) -> None:
        self.features = features
        self.slices = slices
        self.usage = usage
        self._find_class = find_class
        list_attributes = features.list_attributes or features.allocator_rules.selectors_see_lists
        self._selectors = DeviceSelectors(lists=list_attributes)
        self._spec_caches: dict[Hashable, _ClaimSpecCache] = {}
        self._class_counts: dict[str, ClassCounts] = {}

    def start_cycle(self, claims: Sequence[ResourceClaim]) -> AllocationCycle:
        """Start allocating one pod's claims against the current device usage."""
        parsed_claims = compile_claims(claims, self._find_class, self.features)
        claim_specs_key = tuple(msgspec.json.encode(claim.spec) for claim in claims)
        spec_cache = self._spec_caches.get(claim_specs_key)
        if spec_cache is None:
            selector_cache = SelectorCache(parsed_claims, self._selectors)
            node_keys = NodeKeys(self.slices, self.usage, selector_cache)
            spec_cache = self._spec_caches[claim_specs_key] = _ClaimSpecCache(selector_cache, node_keys)
        return AllocationCycle(self, CycleContext(self.features, parsed_claims, spec_cache.selection), spec_cache)

    def class_counts(self, device_class: DeviceClass, nodes: Sequence[Node]) -> ClassCounts:
        """Return per-node device counts for a DeviceClass.

        Raises:
            UnsupportedError: A selector uses an unsupported CEL feature.
        """
        device_counts = self._class_counts.get(device_class.name)
        if device_counts is None or not (device_counts.nodes is nodes or device_counts.update_nodes(nodes)):
            device_counts = ClassCounts(device_class, nodes, self.slices.usable_slices, self.usage, self._selectors)
            self._class_counts[device_class.name] = device_counts
        return device_counts


class AllocationCycle:
    """The allocation of one pod's claims during one scheduling cycle."""

    def __init__(self, allocator: Allocator, cycle: CycleContext, spec_cache: _ClaimSpecCache) -> None:
        self._allocator = allocator
        self._cycle = cycle
        self._spec_cache = spec_cache
        self._traces_by_node_key: dict[int, SearchTrace] = {}

    @property
    def claims(self) -> tuple[ResourceClaim, ...]:
        """The claims to be allocated, in order."""
        return tuple(parsed_claim.claim for parsed_claim in self._cycle.claims)

    def allocate(self, node: Node) -> AllocationOutcome:
        """Search a node for devices that satisfy the claims.

        Raises:
            UnsupportedError: A selector is unsupported, or the search is too large.
        """
        try:
            node_key = self._spec_cache.node_keys.key(node)
            allocation_outcome = self._spec_cache.outcomes.get(node_key) if node_key is not None else None
            if allocation_outcome is None:
                allocation_outcome = self._search(node)
                if node_key is not None:
                    self._spec_cache.outcomes[node_key] = allocation_outcome
        except AllocationError as error:
            return AllocatorFailure(error.text, isinstance(error, NodeAllocationError))
        return allocation_outcome

    def row_keys(self, nodes: Sequence[Node]) -> Ints:
        """Return keys that are equal for equivalent nodes, int64 (N,). See `RowKeys`.

        Raises:
            UnsupportedError: A selector uses an unsupported CEL feature.
        """
        cached_row_keys = self._spec_cache.row_keys
        if cached_row_keys is None or not (cached_row_keys.nodes is nodes or cached_row_keys.update_nodes(nodes)):
            cached_row_keys = RowKeys(nodes, self._spec_cache.node_keys, self._allocator.usage)
            self._spec_cache.row_keys = cached_row_keys
        return cached_row_keys.current_keys()

    def allocation_results(self, solution: DeviceSolution, node: Node) -> tuple[AllocationResult, ...]:
        """Convert a solution from an equivalent node into one allocation per claim on this node.

        Raises:
            AllocationError: A slice has a node selector that cannot be merged.
        """
        pools = self._allocator.slices.pools_for_node(node)
        return tuple(
            build_allocation_result(claim, placements, pools, node, self._allocator.features.allocator_rules)
            for claim, placements in zip(self.claims, solution.placements, strict=True)
        )

    def placed_devices(self, solution: DeviceSolution, node: Node) -> Iterator[tuple[DevicePlacement, DeviceId]]:
        """Yield the devices on this node that correspond to a solution from an equivalent node."""
        pools = self._allocator.slices.pools_for_node(node)
        for placement in chain.from_iterable(solution.placements):
            yield placement, device_at(pools, placement.location)

    def explain(self, node: Node) -> Iterator[RequestTrace]:
        """Yield each request's candidate devices and why they were rejected. Equivalent nodes share a trace."""
        try:
            node_key = self._spec_cache.node_keys.key(node)
            pools = self._allocator.slices.pools_for_node(node)
        except AllocationError:  # the search never started
            return
        search_trace = self._traces_by_node_key.get(node_key) if node_key is not None else None
        if search_trace is None:
            search_trace = self._trace_search(node)
            if node_key is not None:
                self._traces_by_node_key[node_key] = search_trace
        yield from search_trace.resolve(pools)

    def _trace_search(self, node: Node) -> SearchTrace:
        search_trace = SearchTrace()
        try:
            self._search(node, search_trace)
        except AllocationError:
            return search_trace
        return search_trace

    def _search(self, node: Node, search_trace: SearchTrace | None = None) -> AllocationOutcome:
        pools = self._allocator.slices.pools_for_node(node)
        pool_usages = [self._allocator.usage.pool_usage(pool.id) for pool in pools]
        placements = DeviceSearch(self._cycle, node, pools, pool_usages, search_trace).run()
        if placements is None:
            reports_invalid_pools = not self._allocator.features.allocator_rules.invalid_pools_are_fatal
            return NoSolution(reports_invalid_pools and any(pool.invalid_reason for pool in pools))
        solution = DeviceSolution(placements)
        self.allocation_results(solution, node)
        return solution
