"""Match catalogue node types with the nodes of a cluster."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.autoscaling.instance_types.from_nodes import TYPE_KEYS
from kschedctl.objects.node import Node
from kschedctl.objects.quantity import Quantity, parse
from kschedctl.simulation.world import World
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import PODS, ZONE_KEYS
from kschedctl.whatif.fleet.catalogue import Shape


class ShapesOfNodes:
    """Finds the catalogue type of an existing node.

    Among the types offered in the node's zone, take the first whose name or instance-type label equals the
    node's instance type. Otherwise, take the first with the same allocatable resources.
    """

    def __init__(self, shapes: Sequence[Shape], world: World) -> None:
        models = (
            (shape, find_nodes(world, shape.like)[0] if shape.like else shape.template) for shape in shapes
        )
        self._known = [
            (shape, {shape.name, model.metadata.first_label(TYPE_KEYS)} - {None}, _resources(model))
            for shape, model in models
            if model is not None
        ]

    def of(self, node: Node) -> Shape | None:
        """Return a node's type, or None if no type matches."""
        kind, zone = node.metadata.first_label(TYPE_KEYS), node.metadata.first_label(ZONE_KEYS)
        resources = _resources(node)
        sold = [entry for entry in self._known if not entry[0].zones or zone in entry[0].zones]
        matches = [shape for shape, types, _ in sold if kind in types]
        matches += [shape for shape, _, offered in sold if offered == resources]
        return matches[0] if matches else None


def _resources(node: Node) -> dict[str, Quantity]:
    """Return the allocatable resources except `pods`, which is a kubelet setting and does not affect the price."""
    offered = node.status.allocatable or node.status.capacity
    return {name: parse(raw) for name, raw in offered.items() if name != PODS and parse(raw).nano}
