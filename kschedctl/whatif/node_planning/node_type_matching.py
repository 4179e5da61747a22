"""Match catalogue node types with the nodes of a cluster."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.autoscaling.instance_types.from_nodes import INSTANCE_TYPE_LABELS
from kschedctl.objects.node import Node
from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.simulation.api_state import ApiState
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import PODS, ZONE_KEYS
from kschedctl.whatif.node_planning.node_type_catalog import NodeType


class NodeTypeMatcher:
    """Finds the catalogue type of an existing node.

    Among the types offered in the node's zone, take the first whose name or instance-type label equals the
    node's instance type. Otherwise, take the first with the same allocatable resources.
    """

    def __init__(self, node_types: Sequence[NodeType], api_state: ApiState) -> None:
        templates = (
            (node_type, find_nodes(api_state, node_type.like)[0] if node_type.like else node_type.template)
            for node_type in node_types
        )
        self._known_types = [
            (
                node_type,
                {node_type.name, template.metadata.first_label(INSTANCE_TYPE_LABELS)} - {None},
                _priced_resources(template),
            )
            for node_type, template in templates
            if template is not None
        ]

    def match(self, node: Node) -> NodeType | None:
        """Return a node's type, or None if no type matches."""
        instance_type, zone = (
            node.metadata.first_label(INSTANCE_TYPE_LABELS),
            node.metadata.first_label(ZONE_KEYS),
        )
        resources = _priced_resources(node)
        offered_in_zone = [
            entry for entry in self._known_types if not entry[0].zones or zone in entry[0].zones
        ]
        matches = [node_type for node_type, types, _ in offered_in_zone if instance_type in types]
        matches += [node_type for node_type, _, offered in offered_in_zone if offered == resources]
        return matches[0] if matches else None


def _priced_resources(node: Node) -> dict[str, Quantity]:
    """Return the allocatable resources except `pods`, which is a kubelet setting and does not affect the price."""
    offered = node.status.allocatable or node.status.capacity
    return {
        name: parse_quantity(raw)
        for name, raw in offered.items()
        if name != PODS and parse_quantity(raw).nano
    }
