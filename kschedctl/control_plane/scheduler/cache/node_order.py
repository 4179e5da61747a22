"""The order in which kube-scheduler visits nodes: round robin over zones (upstream `nodeTree.list`)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import count
from typing import TypeVar

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.well_known import BETA_REGION, BETA_ZONE, REGION, ZONE

T = TypeVar("T")
ZoneKey = tuple[str, str] | None

_ZONE_LABELS = (BETA_ZONE, ZONE)
_REGION_LABELS = (BETA_REGION, REGION)


def zone_key(labels: Mapping[str, str]) -> ZoneKey:
    """Return a node's `(region, zone)`, or None if it has neither. Beta labels take precedence."""
    zone = _first_label_value(labels, _ZONE_LABELS)
    region = _first_label_value(labels, _REGION_LABELS)
    return (region, zone) if zone or region else None


def _first_label_value(labels: Mapping[str, str], label_keys: Sequence[str]) -> str:
    for label_key in label_keys:
        if label_key in labels:
            return labels[label_key]
    return ""


def order_by_zone(zones: Iterable[ZoneKey]) -> list[int]:
    """Return node indices in snapshot order, given the nodes' zones in the order they were added.

    The first node of each zone, zones in order of first appearance, then the second of each, and so on.
    """
    return _round_robin(group_pairs(zip(zones, count())).values())


def _round_robin(zones: Collection[Sequence[T]]) -> list[T]:
    max_zone_size = max(map(len, zones), default=0)
    return [nodes[position] for position in range(max_zone_size) for nodes in zones if position < len(nodes)]


class NodeTree:
    """Nodes grouped by zone, and the snapshot order derived from them (upstream `nodeTree`).

    A node that changes zone moves to the end of its new zone. The order is rebuilt only when a node is added
    or removed.
    """

    def __init__(self, nodes: Iterable[tuple[str, Mapping[str, str]]] = ()) -> None:
        """Start with `(name, labels)` pairs in the order the nodes were added."""
        self._nodes_by_zone: dict[ZoneKey, list[str]] = {}
        self._zone_by_node: dict[str, ZoneKey] = {}
        self._node_order: list[str] = []
        for node_name, labels in nodes:
            self._add_to_zone(node_name, zone_key(labels))
        self._rebuild_order()

    @property
    def order(self) -> Sequence[str]:
        """Node names in the order of the scheduler's snapshot."""
        return self._node_order

    def add(self, node_name: str, labels: Mapping[str, str]) -> None:
        """Add a node and rebuild the order."""
        self._add_to_zone(node_name, zone_key(labels))
        self._rebuild_order()

    def update(self, node_name: str, labels: Mapping[str, str], *, rebuild_order: bool = False) -> bool:
        """Update a node's zone from its labels, and return whether the order was rebuilt.

        Set `rebuild_order` if the scheduler has taken no snapshot since a node was last added or removed. The pending
        rebuild then picks up the zone change too.
        """
        zone = zone_key(labels)
        if zone == self._zone_by_node[node_name]:
            return False
        self._remove_from_zone(node_name)
        self._add_to_zone(node_name, zone)
        if rebuild_order:
            self._rebuild_order()
        return rebuild_order

    def remove(self, node_name: str) -> None:
        """Remove a node and rebuild the order."""
        self._remove_from_zone(node_name)
        self._rebuild_order()

    def _add_to_zone(self, node_name: str, zone: ZoneKey) -> None:
        self._nodes_by_zone.setdefault(zone, []).append(node_name)
        self._zone_by_node[node_name] = zone

    def _remove_from_zone(self, node_name: str) -> None:
        zone = self._zone_by_node.pop(node_name)
        self._nodes_by_zone[zone].remove(node_name)
        if not self._nodes_by_zone[zone]:
            del self._nodes_by_zone[zone]

    def _rebuild_order(self) -> None:
        self._node_order = _round_robin(self._nodes_by_zone.values())
