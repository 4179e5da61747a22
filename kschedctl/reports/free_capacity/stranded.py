"""Stranded capacity: free, but unusable because the node has run out of another resource."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.reports.free_capacity.model import NodeRoom

_ESSENTIAL_RESOURCES: Final = ("cpu", "memory", "pods")
"""The resources that nearly every pod needs."""
_EXHAUSTED_FRACTION: Final = 0.95


def stranded_capacity(resource: str, node_capacities: Sequence[NodeRoom]) -> tuple[int, int]:
    """Return the stranded amount on schedulable nodes, and the number of nodes affected."""
    stranded_amounts = [
        node_capacity.free(resource)
        for node_capacity in node_capacities
        if node_capacity.is_open and _is_other_resource_exhausted(node_capacity, resource)
    ]
    return sum(stranded_amounts), sum(amount > 0 for amount in stranded_amounts)


def nearly_full_nodes(node_capacities: Sequence[NodeRoom]) -> list[NodeRoom]:
    """Return the nodes that can have stranded capacity."""
    return [node_capacity for node_capacity in node_capacities if _is_other_resource_exhausted(node_capacity, "")]


def _is_other_resource_exhausted(node_capacity: NodeRoom, resource: str) -> bool:
    """Check whether the node has nearly run out of another essential resource."""
    requested_by_resource, allocatable = node_capacity.after or {}, node_capacity.allocatable
    for resource_name in _ESSENTIAL_RESOURCES:
        allocatable_amount = allocatable.get(resource_name, 0)
        if (
            resource_name != resource
            and allocatable_amount > 0
            and requested_by_resource.get(resource_name, 0) / allocatable_amount >= _EXHAUSTED_FRACTION
        ):
            return True
    return False
