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
        node.free(resource)
        for node in node_capacities
        if node.is_open and _is_other_resource_exhausted(node, resource)
    ]
    return sum(stranded_amounts), sum(amount > 0 for amount in stranded_amounts)


def nearly_full_nodes(node_capacities: Sequence[NodeRoom]) -> list[NodeRoom]:
    """Return the nodes that can have stranded capacity."""
    return [node for node in node_capacities if _is_other_resource_exhausted(node, "")]


def _is_other_resource_exhausted(node: NodeRoom, resource: str) -> bool:
    """Check whether the node has nearly run out of another essential resource."""
    requested = node.after or {}
    allocatable = node.allocatable
    for name in _ESSENTIAL_RESOURCES:
        total = allocatable.get(name, 0)
        if name != resource and total > 0 and requested.get(name, 0) / total >= _EXHAUSTED_FRACTION:
            return True
    return False
