"""Total and allocated device counts per node for a DeviceClass, used in resource scoring."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.cluster.change_log import Follower
from kschedctl.dra.cel import DeviceSelectors
from kschedctl.dra.devices import DeviceEntry, PoolId, SliceEntry
from kschedctl.dra.node_match import NodeMatcher, NodeSelectionError
from kschedctl.dra.usage import DeviceUsage, PoolUsage
from kschedctl.objects.node import Node, changed_rows
from kschedctl.objects.resource import DeviceClass

Ints = npt.NDArray[np.int64]


class _Offer(Struct, eq=False):
    """The class's devices that are in one pool and serve the same nodes."""

    rows: Ints
    devices: tuple[str, ...]
    taken: int = 0

    def taken_in(self, usage: PoolUsage) -> int:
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
        slices: Iterable[SliceEntry],
        usage: DeviceUsage,
        selectors: DeviceSelectors,
    ) -> None:
        self.nodes = nodes
        self.total: Ints = np.zeros(len(nodes), np.int64)
        self._expressions = [s.cel.expression if s.cel else "" for s in device_class.spec.selectors]
        self._selectors = selectors
        self._usage = usage
        self._taken: Ints = np.zeros(len(nodes), np.int64)
        self._follower = Follower(usage.changes, 0)
        self._row_of = {node.name: row for row, node in enumerate(nodes)}
        self._offers: dict[PoolId, list[_Offer]] = defaultdict(list)
        unknown = np.zeros(len(nodes), bool)
        for entry in slices:
            for matcher, devices in _served(entry):
                self._offer(entry.pool, matcher, devices, unknown)
        self.total[unknown] = 0

    def follow(self, nodes: Sequence[Node]) -> bool:
        """Switch to updated Node objects. Return False if the counts may no longer be valid."""
        rows = changed_rows(self.nodes, nodes)
        if rows is None or any(nodes[r].metadata.labels != self.nodes[r].metadata.labels for r in rows):
            return False
        self.nodes = nodes
        return True

    def taken(self) -> Ints:
        """Return the number of fully or partly allocated devices on each node, int64 (N,)."""
        news = self._follower.news()
        for pool in self._offers if news is None else set(news):
            usage = self._usage.pool(pool)
            for offer in self._offers.get(pool, ()):
                before, offer.taken = offer.taken, offer.taken_in(usage)
                self._taken[offer.rows] += offer.taken - before
        return self._taken

    def _offer(
        self,
        pool: PoolId,
        matcher: NodeMatcher,
        devices: Sequence[DeviceEntry],
        unknown: npt.NDArray[np.bool_],
    ) -> None:
        """Add devices to the nodes that they serve. On error, mark those nodes in `unknown`, bool (N,)."""
        try:
            rows = self._rows(matcher)
        except NodeSelectionError:
            unknown[:] = True
            return
        if not len(rows):
            return
        verdicts = [self._is_of_class(device) for device in devices]
        if None in verdicts:
            unknown[rows] = True
        chosen = tuple(device.name for device, yes in zip(devices, verdicts, strict=True) if yes)
        if chosen:
            self.total[rows] += len(chosen)
            self._offers[pool].append(_Offer(rows, chosen))

    def _rows(self, matcher: NodeMatcher) -> Ints:
        """Return the rows of the nodes that a matcher matches, int64.

        Raises:
            NodeSelectionError: The selector is invalid.
        """
        if matcher.node_name:
            row = self._row_of.get(matcher.node_name)
            return np.array([] if row is None else [row], np.int64)
        return np.flatnonzero([matcher.matches(node) for node in self.nodes]).astype(np.int64)

    def _is_of_class(self, device: DeviceEntry) -> bool | None:
        """Return whether all of the class's selectors match a device, or None if one fails."""
        for expression in self._expressions:
            answer = self._selectors.matches(expression, device.facts)
            if answer is not True:
                return None if answer else False
        return True


def _served(entry: SliceEntry) -> Iterable[tuple[NodeMatcher, Sequence[DeviceEntry]]]:
    """Return the devices of a slice by the nodes that they serve."""
    if entry.per_device:
        return [(device.matcher, (device,)) for device in entry.devices]
    return [(entry.matcher, entry.devices)] if entry.devices else []
