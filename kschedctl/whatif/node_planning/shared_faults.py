"""Faults that lie in how nodes are set up, so that a new node would have them too."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES

_SHUTTING_DOWN = "node is shutting down"
"""The kubelet's message for a graceful shutdown, such as of reclaimed spot instances. A new node would work."""


def shared_faults(nodes: Sequence[Node]) -> dict[str, str]:
    """Map each node whose copy would be NotReady too to the reason that its kubelet reports.

    That takes a pool without a working node, and a second node with the same reason unless the cluster has only one.
    """
    faults = {node.name: fault for node in nodes if (fault := _kubelet_fault(node))}
    if not faults:
        return {}
    working_groups = {_group(node) for node in nodes if node.name not in faults and not node.is_down}
    # Messages differ in their times and addresses.
    patterns = {name: re.sub(r"[0-9]+", "", fault) for name, fault in faults.items()}
    counts = Counter(patterns.values())
    return {
        node.name: faults[node.name]
        for node in nodes
        if node.name in faults and _group(node) not in working_groups
        if counts[patterns[node.name]] >= min(2, len(nodes))
    }


def _group(node: Node) -> tuple[str | None, bool]:
    return node_pool(node), CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)


def _kubelet_fault(node: Node) -> str:
    """Return why a node is NotReady. The status Unknown says only that its kubelet is silent."""
    for condition in node.status.conditions:
        if (condition.type, condition.status) == ("Ready", "False") and _SHUTTING_DOWN not in condition.message:
            return condition.message or condition.reason
    return ""
