"""Count a node's unhealthy devices. The kubelet includes them in its capacity, but not in what is allocatable."""

from __future__ import annotations

from kschedctl.objects.node import Node
from kschedctl.objects.quantity import parse_quantity


def unhealthy_devices(node: Node) -> dict[str, int]:
    """Return the number of unhealthy devices for each extended resource that has any."""
    counts = {
        resource: parse_quantity(capacity).value() - parse_quantity(node.status.allocatable[resource]).value()
        for resource, capacity in node.status.capacity.items()
        if "/" in resource and resource in node.status.allocatable
    }
    return {resource: count for resource, count in counts.items() if count > 0}
