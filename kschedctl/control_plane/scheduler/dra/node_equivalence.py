"""Node equivalence keys, so that equivalent nodes are searched for devices only once.

Two nodes have the same key if their pools look the same to the claims and the same device positions are in
use.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.dra.compatibility_groups import groups_in_use
from kschedctl.control_plane.scheduler.dra.counters import available_counters
from kschedctl.control_plane.scheduler.dra.devices import Interner, PoolId
from kschedctl.control_plane.scheduler.dra.errors import AllocationError
from kschedctl.control_plane.scheduler.dra.node_match import NodeSelectionError
from kschedctl.control_plane.scheduler.dra.node_operations import declares_optional_operations
from kschedctl.control_plane.scheduler.dra.pools import PoolView, SliceIndex
from kschedctl.control_plane.scheduler.dra.selector_cache import SelectorCache
from kschedctl.control_plane.scheduler.dra.usage import EMPTY_USAGE, DeviceUsage, PoolUsage
from kschedctl.objects.node import Node, changed_rows


class NodeKeys:
    """Node keys, cached until the usage of one of the node's pools changes."""

    def __init__(self, slices: SliceIndex, usage: DeviceUsage, selector_cache: SelectorCache) -> None:
        self._slices = slices
        self._selector_cache = selector_cache
        self._usage = usage
        self._change_cursor = usage.changes.cursor()
        self._key_by_node: dict[str, tuple[Node, int | None]] = {}
        self._nodes_by_pool: dict[PoolId, set[str]] = defaultdict(set)
        self._interner = Interner()
        self._pool_keys: dict[tuple[PoolView, PoolUsage], Hashable] = {}
        self._layout_keys: dict[PoolView, int] = {}

    def key(self, node: Node) -> int | None:
        """Return the key of a node, or None if it must be searched by itself.

        Raises:
            AllocationError: A node selector is invalid.
        """
        self._drop_stale_keys()
        cached_node_key = self._key_by_node.get(node.name)
        if cached_node_key is None or cached_node_key[0] is not node:
            pools = self._slices.pools_for_node(node)
            for pool_view in pools:
                self._nodes_by_pool[pool_view.id].add(node.name)
            node_signature = self._node_signature(node, pools)
            cached_node_key = (node, None if node_signature is None else self._interner.intern(node_signature))
            self._key_by_node[node.name] = cached_node_key
        return cached_node_key[1]

    def affected_nodes(self, changed_pools: Sequence[PoolId] | None) -> Iterable[str]:
        """Return the nodes that use a changed pool. None means that any pool may have changed."""
        pools = self._nodes_by_pool if changed_pools is None else dict.fromkeys(changed_pools)
        return {name for pool in pools for name in self._nodes_by_pool.get(pool, ())}

    def _drop_stale_keys(self) -> None:
        for name in self.affected_nodes(self._change_cursor.read_new()):
            self._key_by_node.pop(name, None)

    def _node_signature(self, node: Node, pools: Sequence[PoolView]) -> Hashable | None:
        pool_aliases: dict[str, int] = {}
        signature_parts: list[Hashable] = []
        if self._slices.features.optional_node_operations:
            signature_parts.append(declares_optional_operations(node))
        for pool in pools:
            if pool.counter_pools and self._slices.counters_are_ambiguous(pool.id):
                return None
            device_matches = _per_device_matches(pool, node)
            if device_matches is None:
                return None
            pool_alias = pool_aliases.setdefault(pool.id.name, len(pool_aliases))
            pool_key = self._pool_key(pool, self._usage.pool_usage(pool.id))
            signature_parts.append((pool_alias, pool_key, device_matches))
        return tuple(signature_parts)

    def _pool_key(self, pool: PoolView, usage: PoolUsage) -> Hashable:
        pool_key = self._pool_keys.get((pool, usage))
        if pool_key is None:
            pool_key = self._interner.intern((self._layout_key(pool), self._usage_key(pool, usage)))
            self._pool_keys[pool, usage] = pool_key
        return pool_key

    def _layout_key(self, pool: PoolView) -> int:
        """Return a key for a pool's devices as they appear to the claims."""
        layout_key = self._layout_keys.get(pool)
        if layout_key is None:
            devices = tuple(
                (parsed_slice.layout_id, self._selector_cache.equivalence_id(device))
                for parsed_slice, device in pool.devices
            )
            layout_signature = (pool.id.driver, bool(pool.incomplete_reason), bool(pool.invalid_reason), devices)
            layout_key = self._layout_keys[pool] = self._interner.intern(layout_signature)
        return layout_key

    def _usage_key(self, pool: PoolView, usage: PoolUsage) -> Hashable:
        """Return a key for the positions in use and the remaining shared capacity and counters."""
        if usage is EMPTY_USAGE and not pool.counter_pools:
            return ()
        names = [device.name for _, device in pool.devices]
        allocated_devices = tuple((i, name in usage.exclusive) for i, name in enumerate(names) if usage.is_used(name))
        consumed_capacity = tuple(
            (i, tuple(sorted(usage.consumed[name].items()))) for i, name in enumerate(names) if name in usage.consumed
        )
        rules = self._slices.features.allocator_rules
        remaining_counters = tuple(
            (name, tuple(counter_amounts.items()))
            for counter_pool in pool.distinct_counter_pools
            for name, counter_amounts in available_counters(counter_pool, usage, rules).items()
        )
        if not self._slices.features.compatibility_groups:
            return (allocated_devices, consumed_capacity, remaining_counters)
        groups = tuple(tuple(groups_in_use(counters, usage).items()) for counters in pool.distinct_counter_pools)
        return (allocated_devices, consumed_capacity, remaining_counters, groups)


class RowKeys:
    """The keys of all nodes in a table, updated incrementally."""

    def __init__(self, nodes: Sequence[Node], node_keys: NodeKeys, usage: DeviceUsage) -> None:
        self.nodes = nodes
        self._node_keys = node_keys
        self._row_by_name = {node.name: row for row, node in enumerate(nodes)}
        self._key_by_row = np.fromiter(map(self._key, range(len(nodes))), np.int64, len(nodes))
        self._change_cursor = usage.changes.cursor()

    def update_nodes(self, nodes: Sequence[Node]) -> bool:
        """Switch to updated Node objects. Return False if the node names differ."""
        rows = changed_rows(self.nodes, nodes)
        if rows is None:
            return False
        self.nodes = nodes
        for row in rows:
            self._key_by_row[row] = self._key(row)
        return True

    def current_keys(self) -> Ints:
        """Return the keys, int64 (N,). A node that must be searched individually has a unique negative key."""
        for name in self._node_keys.affected_nodes(self._change_cursor.read_new()):
            row = self._row_by_name[name]
            self._key_by_row[row] = self._key(row)
        return self._key_by_row

    def _key(self, row: int) -> int:
        try:
            node_key = self._node_keys.key(self.nodes[row])
        except AllocationError:  # the search on this node reports it
            node_key = None
        return -1 - row if node_key is None else node_key


def _per_device_matches(pool_view: PoolView, node: Node) -> Hashable | None:
    """Return which per-device selections match the node, or None if a selector is invalid."""
    try:
        return tuple(
            device.node_matcher.matches(node)
            for parsed_slice, device in pool_view.devices
            if parsed_slice.per_device_node_selection
        )
    except NodeSelectionError:
        return None
