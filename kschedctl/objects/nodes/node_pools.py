"""The pool that a node belongs to."""

from __future__ import annotations

from typing import Final

from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_group_members import CLOUD_GROUP_LABELS
from kschedctl.objects.well_known import INSTANCE_TYPE

_POOL_LABELS: Final = (NODE_POOL, *CLOUD_GROUP_LABELS, "pool", "nodepool", "node-pool")
"""In order of precedence."""


def node_pool(node: Node) -> str | None:
    """Return the name of a node's pool, if a label gives it."""
    return node.metadata.first_label(_POOL_LABELS)


def pool_label(node: Node) -> tuple[str, str] | None:
    """Return the key and the value of the label that gives a node's pool."""
    labels = node.metadata.labels
    return next(((key, labels[key]) for key in _POOL_LABELS if key in labels), None)


def pool_or_instance_type(node: Node) -> str | None:
    """Return the name under which a table groups a node."""
    return node_pool(node) or node.metadata.labels.get(INSTANCE_TYPE)


def is_in_cloud_pool(node: Node) -> bool:
    """Return whether a cloud provider's node group or Karpenter manages a node."""
    return node.metadata.first_label((NODE_POOL, *CLOUD_GROUP_LABELS)) is not None
