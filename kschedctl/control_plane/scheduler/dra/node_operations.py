"""Devices whose ResourceSlice sets `skipNodeOperations`."""

from __future__ import annotations

from kschedctl.objects.dra import AllocationResult
from kschedctl.objects.node import Node

OPTIONAL_OPERATIONS_FEATURE = "DRAOptionalNodeOperations"
"""The feature that a node must declare to use such devices."""


def declares_optional_operations(node: Node) -> bool:
    """Return whether the node declares DRAOptionalNodeOperations."""
    return OPTIONAL_OPERATIONS_FEATURE in node.status.declared_features


def needs_optional_operations(allocation: AllocationResult | None) -> bool:
    """Return whether any allocated device skips node operations."""
    return allocation is not None and any(result.skip_node_operations for result in allocation.devices.results)
