"""Select the resources that capacity charts show."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.reports.free_capacity.model import NodeRoom

_ALWAYS_SHOWN: Final = ("cpu", "memory")
_MAX_RESOURCES: Final = 6


def charted_resources(node_capacities: Sequence[NodeRoom]) -> list[str]:
    """Return cpu, memory, any other requested resources, and then `pods`."""
    resource_names = dict.fromkeys(
        resource_name for node_capacity in node_capacities for resource_name in node_capacity.allocatable
    )
    requested_resources = {
        resource_name
        for node_capacity in node_capacities
        for resource_name, amount in (node_capacity.after or {}).items()
        if amount
    }
    shown_resources = [
        resource_name
        for resource_name in resource_names
        if resource_name in _ALWAYS_SHOWN or (resource_name in requested_resources and resource_name != "pods")
    ]
    return [*shown_resources[:_MAX_RESOURCES], *(["pods"] if "pods" in resource_names else [])]
