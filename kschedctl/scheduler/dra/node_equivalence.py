"""Node equivalence keys, so that equivalent nodes are searched for devices only once.

Two nodes have the same key if their pools look the same to the claims and the same device positions are in
use.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Sequence

import numpy as np
import numpy.typing as npt

from kschedctl.objects.node import Node, changed_rows
from kschedctl.scheduler.dra.compatibility_groups import groups_in_use
from kschedctl.scheduler.dra.counters import available_counters
from kschedctl.scheduler.dra.devices import Interner, PoolId
from kschedctl.scheduler.dra.errors import AllocationError
from kschedctl.scheduler.dra.node_match import NodeSelectionError
from kschedctl.scheduler.dra.node_operations import declares_optional_operations
from kschedctl.scheduler.dra.pools import PoolView, SliceIndex
from kschedctl.scheduler.dra.selector_cache import SelectorCache
from kschedctl.scheduler.dra.usage import EMPTY_USAGE, DeviceUsage, PoolUsage


class NodeKeys:
    """Node keys, cached until the usage of one of the node's pools changes."""

    def __init__(self, slices: SliceIndex, usage: DeviceUsage, selection: SelectorCache) -> None:
        self._slices = slices
        self._selection = selection
        self._usage = usage
        self._change_cursor = usage.changes.cursor()
        self._keys: dict[str, tuple[Node, int | None]] = {}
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
        cached = self._keys.get(node.name)
        if cached is None or cached[0] is not node:
            pools = self._slices.pools_for_node(node)
            for pool_view in pools:
                self._nodes_by_pool[pool_view.id].add(node.name)
            signature = self._node_signature(node, pools)
            cached = (node, None if signature is None else self._interner.intern(signature))
            self._keys[node.name] = cached
        return cached[1]

    def affected_nodes(self, changed_pools: Sequence[PoolId] | None) -> Iterable[str]:
        """Return the nodes that use a changed pool. None means that any pool may have changed."""
        pools = self._nodes_by_pool if changed_pools is None else dict.fromkeys(changed_pools)
        return {name for pool in pools for name in self._nodes_by_pool.get(pool, ())}

    def _drop_stale_keys(self) -> None:
        for name in self.affected_nodes(self._change_cursor.read_new()):
            self._keys.pop(name, None)

    def _node_signature(self, node: Node, pools: Sequence[PoolView]) -> Hashable | None:
        pool_aliases: dict[str, int] = {}
        parts: list[Hashable] = []
        if self._slices.features.optional_node_operations:
            parts.append(declares_optional_operations(node))
        for pool_view in pools:
            if pool_view.counter_pools and self._slices.counters_are_ambiguous(pool_view.id):
                return None
            device_matches = _per_device_matches(pool_view, node)
            if device_matches is None:
                return None
            alias = pool_aliases.setdefault(pool_view.id.name, len(pool_aliases))
            parts.append(
                (alias, self._pool_key(pool_view, self._usage.pool_usage(pool_view.id)), device_matches)
            )
        return tuple(parts)

    def _pool_key(self, pool_view: PoolView, usage: PoolUsage) -> Hashable:
        key = self._pool_keys.get((pool_view, usage))
        if key is None:
            key = self._interner.intern((self._layout_key(pool_view), self._usage_key(pool_view, usage)))
            self._pool_keys[pool_view, usage] = key
        return key

    def _layout_key(self, pool_view: PoolView) -> int:
        """Return a key for a pool's devices as they appear to the claims."""
        key = self._layout_keys.get(pool_view)
        if key is None:
            devices = tuple(
                (entry.layout_id, self._selection.equivalence_id(device))
                for entry, device in pool_view.devices
            )
            content = (
                pool_view.id.driver,
                bool(pool_view.incomplete_reason),
                bool(pool_view.invalid_reason),
                devices,
            )
            key = self._layout_keys[pool_view] = self._interner.intern(content)
        return key

    def _usage_key(self, pool_view: PoolView, usage: PoolUsage) -> Hashable:
        """Return a key for the positions in use and the remaining shared capacity and counters."""
        if usage is EMPTY_USAGE and not pool_view.counter_pools:
            return ()
        names = [device.name for _, device in pool_view.devices]
        allocated = tuple((i, name in usage.exclusive) for i, name in enumerate(names) if usage.is_used(name))
        consumed = tuple(
            (i, tuple(sorted(usage.consumed[name].items())))
            for i, name in enumerate(names)
            if name in usage.consumed
        )
        rules = self._slices.features.allocator_rules
        remaining_counters = tuple(
            (name, tuple(values.items()))
            for counter_pool in pool_view.distinct_counter_pools
            for name, values in available_counters(counter_pool, usage, rules).items()
        )
        if not self._slices.features.compatibility_groups:
            return (allocated, consumed, remaining_counters)
        return (
            allocated,
            consumed,
            remaining_counters,
            tuple(
                tuple(groups_in_use(counter_pool, usage).items())
                for counter_pool in pool_view.distinct_counter_pools
            ),
        )


class RowKeys:
    """The keys of all nodes in a table, updated incrementally."""

    def __init__(self, nodes: Sequence[Node], keys: NodeKeys, usage: DeviceUsage) -> None:
        self.nodes = nodes
        self._node_keys = keys
        self._usage = usage
        self._row_by_name = {node.name: row for row, node in enumerate(nodes)}
        self._keys = np.fromiter(map(self._key, range(len(nodes))), np.int64, len(nodes))
        self._change_cursor = usage.changes.cursor()

    def update_nodes(self, nodes: Sequence[Node]) -> bool:
        """Switch to updated Node objects. Return False if the node names differ."""
        rows = changed_rows(self.nodes, nodes)
        if rows is None:
            return False
        self.nodes = nodes
        for row in rows:
            self._keys[row] = self._key(row)
        return True

    def current_keys(self) -> npt.NDArray[np.int64]:
        """Return the keys, int64 (N,). A node that must be searched individually has a unique negative key."""
        for name in self._node_keys.affected_nodes(self._change_cursor.read_new()):
            row = self._row_by_name[name]
            self._keys[row] = self._key(row)
        return self._keys

    def _key(self, row: int) -> int:
        try:
            key = self._node_keys.key(self.nodes[row])
        except AllocationError:  # the search on this node reports it
            key = None
        return -1 - row if key is None else key


def _per_device_matches(pool_view: PoolView, node: Node) -> Hashable | None:
    """Return which per-device selections match the node, or None if a selector is invalid."""
    try:
        return tuple(
            device.node_matcher.matches(node)
            for entry, device in pool_view.devices
            if entry.per_device_node_selection
        )
    except NodeSelectionError:
        return None
