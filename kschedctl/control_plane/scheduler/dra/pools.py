"""The device pools visible to each node, and their validity (upstream `GatherPools`)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from itertools import chain

from msgspec import Struct

from kschedctl.control_plane.scheduler.dra.devices import ParsedDevice, ParsedSlice, PoolId
from kschedctl.control_plane.scheduler.dra.errors import AllocationError
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.node_match import NodeSelectionError
from kschedctl.control_plane.scheduler.dra.version_rules import CounterScope
from kschedctl.objects.dra import ResourceSliceSpec
from kschedctl.objects.node import Node


class CounterPool(Struct, frozen=True, eq=False):
    """Shared counters and all devices that consume them."""

    key: Hashable
    """Books with equal keys are accounted together. See `CounterScope`."""
    counter_sets: Mapping[str, Mapping[str, int]]
    """Counter set -> counter -> total in nano units."""
    devices: tuple[ParsedDevice, ...]
    """The devices visible to the node, followed by those of the same generation that belong to other nodes."""


class PoolView(Struct, frozen=True, eq=False):
    """One node's view of a pool: the slices of the newest generation that apply to the node."""

    id: PoolId
    incomplete_reason: str
    """Why the pool is incomplete, or an empty string."""
    invalid_reason: str
    """Why the pool is invalid, or an empty string."""
    devices: tuple[tuple[ParsedSlice, ParsedDevice], ...]
    """The devices, in the order in which they are tried."""
    counter_pools: Mapping[str, CounterPool]
    """The counter book for each slice's devices, by slice name."""
    has_binding_conditions: bool
    """Whether any device has binding conditions. Such pools are tried last."""

    @property
    def is_usable(self) -> bool:
        """Whether the pool is complete and valid."""
        return not (self.incomplete_reason or self.invalid_reason)

    @property
    def distinct_counter_pools(self) -> Iterable[CounterPool]:
        """The distinct counter books."""
        return dict.fromkeys(self.counter_pools.values())


class SliceIndex:
    """All ResourceSlices in the cluster, and the pools visible to each node."""

    def __init__(self, features: Features, slices: Iterable[ParsedSlice]) -> None:
        self.features = features
        self._rules = features.allocator_rules
        self._slices_by_node: dict[str, list[ParsedSlice]] = defaultdict(list)
        self._multi_node_slices: list[ParsedSlice] = []
        self._slices_by_pool: dict[PoolId, list[ParsedSlice]] = defaultdict(list)
        self._pools_by_node: dict[str, tuple[Node, tuple[PoolView, ...]]] = {}
        self._broken_pools_cache: tuple[PoolView, ...] | None = None
        self._counter_slices: dict[PoolId, list[ParsedSlice]] = defaultdict(list)
        self._input_order: dict[ParsedSlice, int] = {}
        for parsed_slice in slices:
            self._add_slice(parsed_slice)
        self._counter_pools_by_name: dict[str, set[PoolId]] = defaultdict(set)
        for pool, parsed_slices in self._slices_by_pool.items():
            if any(parsed_slice.counter_sets for parsed_slice in parsed_slices):
                self._counter_pools_by_name[pool.name].add(pool)

    def _add_slice(self, parsed_slice: ParsedSlice) -> None:
        spec = parsed_slice.spec.spec
        self._slices_by_pool[parsed_slice.pool].append(parsed_slice)
        if not self.features.partitionable_devices and self._is_partitioned(spec):
            return  # It still counts toward a complete pool.
        self._input_order[parsed_slice] = len(self._input_order)
        if self._is_ignored(parsed_slice):
            return
        if spec.shared_counters and self._rules.counters_reach_every_node:
            self._counter_slices[parsed_slice.pool].append(parsed_slice)
        elif spec.node_name:
            self._slices_by_node[spec.node_name].append(parsed_slice)
        else:
            self._multi_node_slices.append(parsed_slice)

    def _is_ignored(self, parsed_slice: ParsedSlice) -> bool:
        """Return whether a slice is ignored because it uses compatibility groups while they are disabled."""
        groups_disabled = self.features.rules.alpha_fields_exist and not self.features.compatibility_groups
        return groups_disabled and parsed_slice.has_compatibility_groups

    def _is_partitioned(self, spec: ResourceSliceSpec) -> bool:
        if spec.per_device_node_selection is not None:
            return True
        return bool(spec.shared_counters) and self._rules.counter_scope is not CounterScope.SLICE

    @property
    def usable_slices(self) -> Iterable[ParsedSlice]:
        """All slices that are usable with the enabled features, in input order."""
        return self._input_order.keys()

    def pools_for_node(self, node: Node) -> tuple[PoolView, ...]:
        """Return a node's pools, in the order in which they are tried.

        Valid pools with no device for the node are omitted, because they cannot affect the result.

        Raises:
            AllocationError: A node selector is invalid.
        """
        cached_pools = self._pools_by_node.get(node.name)
        if cached_pools is None or cached_pools[0] is not node:
            cached_pools = self._pools_by_node[node.name] = (node, self._gather_pools(node))
        return cached_pools[1]

    def counters_are_ambiguous(self, pool: PoolId) -> bool:
        """Return whether same-named pools share a counter book without all belonging to one node."""
        if self._rules.counter_scope is not CounterScope.POOL_NAME:
            return False
        same_name_pools = self._counter_pools_by_name.get(pool.name, ())
        if len(same_name_pools) < 2:
            return False
        nodes = {entry.spec.spec.node_name for pool_id in same_name_pools for entry in self._slices_by_pool[pool_id]}
        return len(nodes) > 1 or None in nodes

    def _gather_pools(self, node: Node) -> tuple[PoolView, ...]:
        relevant_slices: dict[PoolId, list[ParsedSlice]] = defaultdict(list)
        for parsed_slice in chain(self._slices_by_node.get(node.name, ()), self._multi_node_slices):
            if _slice_matches_node(parsed_slice, node):
                relevant_slices[parsed_slice.pool].append(parsed_slice)
        for pool, parsed_slices in relevant_slices.items():
            parsed_slices += self._counter_slices.get(pool, ())
        views = [view for pool, slices in relevant_slices.items() if (view := self._build_pool(pool, slices))]
        views += [view for view in self._broken_counter_pools() if view.id not in relevant_slices]
        views = [view for view in views if view.devices or not view.is_usable]
        return tuple(sorted(views, key=lambda view: (view.has_binding_conditions, view.id)))

    def _broken_counter_pools(self) -> tuple[PoolView, ...]:
        """Return the unusable pools as seen from nodes that see only their counter slices."""
        if self._broken_pools_cache is None:
            views = (self._build_pool(pool, slices) for pool, slices in self._counter_slices.items())
            self._broken_pools_cache = tuple(view for view in views if view and not view.is_usable)
        return self._broken_pools_cache

    def _build_pool(self, pool: PoolId, relevant_slices: Sequence[ParsedSlice]) -> PoolView | None:
        """Return the view of a pool, or None if newer slices elsewhere make it obsolete."""
        generation = max(entry.generation for entry in relevant_slices)
        node_slices = self._in_search_order(entry for entry in relevant_slices if entry.generation == generation)
        other_slices: list[ParsedSlice] = []
        actual_count = len(node_slices)
        expected_count = node_slices[0].count
        if actual_count != expected_count and self._rules.counts_other_nodes_slices:
            pool_slices = self._slices_by_pool[pool]
            if any(entry.generation > generation for entry in pool_slices):
                return None
            current_slices = [
                entry for entry in pool_slices if entry.generation == generation and not self._is_ignored(entry)
            ]
            other_slices = [
                entry for entry in current_slices if entry not in node_slices and entry in self._input_order
            ]
            actual_count = len(current_slices)
        incomplete_reason = ""
        invalid_reason = ""
        if actual_count != expected_count:
            incomplete_reason = f"{actual_count} of {expected_count} slices of generation {generation}"
        elif self._rules.sorts_slices_by_name:
            node_slices.sort(key=lambda entry: entry.name)
        if not incomplete_reason or self._rules.uses_incomplete_pools:
            invalid_reason = self._invalid_reason(node_slices, other_slices)
        devices = tuple((entry, device) for entry in node_slices for device in entry.devices)
        is_searched = self._rules.uses_incomplete_pools or not (incomplete_reason or invalid_reason)
        return PoolView(
            id=pool,
            incomplete_reason=incomplete_reason,
            invalid_reason=invalid_reason,
            devices=devices,
            counter_pools=self._build_counter_pools(pool, node_slices, other_slices),
            has_binding_conditions=is_searched and any(device.spec.binding_conditions for _, device in devices),
        )

    def _in_search_order(self, parsed_slices: Iterable[ParsedSlice]) -> list[ParsedSlice]:
        """Return the slices in the order in which they are looked at."""
        ordered_slices = sorted(parsed_slices, key=self._input_order.__getitem__)
        if self._rules.conditional_slices_last:
            ordered_slices.sort(key=lambda entry: any(device.spec.binding_conditions for device in entry.devices))
        return ordered_slices

    def _build_counter_pools(
        self, pool: PoolId, node_slices: Sequence[ParsedSlice], other_slices: Sequence[ParsedSlice]
    ) -> dict[str, CounterPool]:
        counter_scope = self._rules.counter_scope
        if counter_scope is CounterScope.SLICE:
            return {entry.name: _new_counter_pool(entry.name, (entry,)) for entry in node_slices if entry.counter_sets}
        if not any(entry.counter_sets for entry in chain(node_slices, other_slices)):
            return {}
        key = pool if counter_scope is CounterScope.POOL else pool.name
        counter_pool = _new_counter_pool(key, (*node_slices, *other_slices))
        return {entry.name: counter_pool for entry in node_slices}

    def _invalid_reason(self, node_slices: Sequence[ParsedSlice], other_slices: Iterable[ParsedSlice]) -> str:
        """Return why a pool cannot be used, or an empty string if it can."""
        seen_device_names: set[str] = set()
        for parsed_slice in node_slices:
            for device in parsed_slice.devices:
                if device.name in seen_device_names:
                    return f"duplicate device name {device.name}"
                seen_device_names.add(device.name)
        if self._rules.counter_scope is CounterScope.SLICE or not self.features.partitionable_devices:
            return ""
        parsed_slices = (*node_slices, *other_slices)
        return _counter_problem(parsed_slices) or (
            _negative_counter_problem(parsed_slices) if self._rules.rejects_negative_amounts else ""
        )


def _new_counter_pool(key: Hashable, parsed_slices: Sequence[ParsedSlice]) -> CounterPool:
    return CounterPool(
        key=key,
        counter_sets={name: dict(counters) for entry in parsed_slices for name, counters in entry.counter_sets},
        devices=tuple(device for parsed_slice in parsed_slices for device in parsed_slice.devices),
    )


def _slice_matches_node(parsed_slice: ParsedSlice, node: Node) -> bool:
    try:
        return parsed_slice.matches_node(node)
    except NodeSelectionError as error:
        error_text = f"failed to perform node selection for slice {parsed_slice.name}: {error}"
        raise AllocationError(f"gather pool information: {error_text}") from error


def _negative_counter_problem(parsed_slices: Sequence[ParsedSlice]) -> str:
    for entry in parsed_slices:
        for set_name, amounts in chain(entry.counter_sets, *(device.consumes_counters for device in entry.devices)):
            for counter, amount in amounts:
                if amount < 0:
                    return f"counter {counter} in counter set {set_name} is negative"
    return ""


def _counter_problem(parsed_slices: Sequence[ParsedSlice]) -> str:
    """Return what is wrong with the counters of a pool, or an empty string if nothing is."""
    counters_by_set: dict[str, set[str]] = {}
    for set_name, amounts in chain.from_iterable(entry.counter_sets for entry in parsed_slices):
        if set_name in counters_by_set:
            return f"duplicate counter set name {set_name}"
        counters_by_set[set_name] = {counter for counter, _ in amounts}
    for device in chain.from_iterable(entry.devices for entry in parsed_slices):
        for set_name, amounts in device.consumes_counters:
            if set_name not in counters_by_set:
                return f"counter set {set_name} not found"
            for counter, _ in amounts:
                if counter not in counters_by_set[set_name]:
                    return f"counter {counter} not found in counter set {set_name}"
    return ""
