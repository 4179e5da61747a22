"""Total and allocated device counts per node for a DeviceClass, used in resource scoring."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.change_log import LogCursor
from kschedctl.control_plane.scheduler.dra.cel import DeviceSelectors
from kschedctl.control_plane.scheduler.dra.devices import ParsedDevice, ParsedSlice, PoolId
from kschedctl.control_plane.scheduler.dra.node_match import NodeMatcher, NodeSelectionError
from kschedctl.control_plane.scheduler.dra.usage import DeviceUsage, PoolUsage
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.node import Node, changed_rows


class _DeviceGroup(Struct, eq=False):
    """The class's devices that are in one pool and serve the same nodes."""

    rows: Ints
    devices: tuple[str, ...]
    allocated_count: int = 0

    def count_allocated(self, usage: PoolUsage) -> int:
        return sum(usage.is_used(device) for device in self.devices)


class ClassCounts:
    """Per-node device counts, which scoring uses for an extended resource that the class backs.

    As upstream, pool generations, pool completeness and device taints are ignored.

    Args:
        device_class: The DeviceClass.
        nodes: All nodes, by row.
        slices: The ResourceSlices.
        usage: The devices in use.
        selectors: Evaluates the class's selectors.

    Attributes:
        total: int64 (N,), the number of devices available to each node, or 0 if it cannot be determined.
    """

    def __init__(
        self,
        device_class: DeviceClass,
        nodes: Sequence[Node],
        slices: Iterable[ParsedSlice],
        usage: DeviceUsage,
        selectors: DeviceSelectors,
    ) -> None:
        self.nodes = nodes
        self.total: Ints = np.zeros(len(nodes), np.int64)
        class_selectors = device_class.spec.selectors
        self._expressions = [selector.cel.expression if selector.cel else "" for selector in class_selectors]
        self._selectors = selectors
        self._usage = usage
        self._allocated: Ints = np.zeros(len(nodes), np.int64)
        self._change_cursor = LogCursor(usage.changes, 0)
        self._row_by_name = {node.name: row for row, node in enumerate(nodes)}
        self._groups_by_pool: dict[PoolId, list[_DeviceGroup]] = defaultdict(list)
        unknown_nodes = np.zeros(len(nodes), bool)
        for slice_entry in slices:
            for node_matcher, devices in _devices_by_matcher(slice_entry):
                self._add_devices(slice_entry.pool, node_matcher, devices, unknown_nodes)
        self.total[unknown_nodes] = 0

    def update_nodes(self, nodes: Sequence[Node]) -> bool:
        """Switch to updated Node objects. Return False if the counts may no longer be valid."""
        rows = changed_rows(self.nodes, nodes)
        if rows is None or any(nodes[row].metadata.labels != self.nodes[row].metadata.labels for row in rows):
            return False
        self.nodes = nodes
        return True

    def allocated_counts(self) -> Ints:
        """Return the number of fully or partly allocated devices on each node, int64 (N,)."""
        changed_pools = self._change_cursor.read_new()
        for pool in self._groups_by_pool if changed_pools is None else set(changed_pools):
            usage = self._usage.pool_usage(pool)
            for device_group in self._groups_by_pool.get(pool, ()):
                previous_count = device_group.allocated_count
                device_group.allocated_count = device_group.count_allocated(usage)
                self._allocated[device_group.rows] += device_group.allocated_count - previous_count
        return self._allocated

    def _add_devices(
        self,
        pool: PoolId,
        node_matcher: NodeMatcher,
        devices: Sequence[ParsedDevice],
        unknown_nodes: Mask,
    ) -> None:
        """Add devices to the nodes that they serve. On error, mark those nodes in `unknown_nodes`, bool (N,)."""
        try:
            rows = self._matching_rows(node_matcher)
        except NodeSelectionError:
            unknown_nodes[:] = True
            return
        if not len(rows):
            return
        match_results = [self._matches_class(device) for device in devices]
        if None in match_results:
            unknown_nodes[rows] = True
        matching_names = tuple(
            device.name for device, is_match in zip(devices, match_results, strict=True) if is_match
        )
        if matching_names:
            self.total[rows] += len(matching_names)
            self._groups_by_pool[pool].append(_DeviceGroup(rows, matching_names))

    def _matching_rows(self, node_matcher: NodeMatcher) -> Ints:
        """Return the rows of the nodes that a matcher matches, int64.

        Raises:
            NodeSelectionError: The selector is invalid.
        """
        if node_matcher.node_name:
            row = self._row_by_name.get(node_matcher.node_name)
            return np.array([] if row is None else [row], np.int64)
        return np.flatnonzero([node_matcher.matches(node) for node in self.nodes]).astype(np.int64)

    def _matches_class(self, device: ParsedDevice) -> bool | None:
        """Return whether all of the class's selectors match a device, or None if one fails."""
        for expression in self._expressions:
            match_result = self._selectors.matches(expression, device.selector_input)
            if match_result is not True:
                return None if match_result else False
        return True


def _devices_by_matcher(slice_entry: ParsedSlice) -> Iterable[tuple[NodeMatcher, Sequence[ParsedDevice]]]:
    """Return the devices of a slice by the nodes that they serve."""
    if slice_entry.per_device_node_selection:
        return [(device.node_matcher, (device,)) for device in slice_entry.devices]
    return [(slice_entry.node_matcher, slice_entry.devices)] if slice_entry.devices else []
