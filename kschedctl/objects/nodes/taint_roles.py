"""What a taint says about its node: that the node is out of service, is going away, or is kept for the system.

A taint that reports a state comes and goes. Every other taint is *lasting*, and says which pods the node is for.
"""

from __future__ import annotations

from typing import Final

from kschedctl.objects.node import Node
from kschedctl.objects.well_known import CORDON_TAINT

CONTROL_PLANE_ROLES: Final = frozenset(
    f"node-role.kubernetes.io/{role}" for role in ("control-plane", "master", "controlplane", "etcd")
)
"""The keys of the labels and taints that mark a control plane node."""
SYSTEM_POOL_TAINT: Final = "CriticalAddonsOnly"

_REMOVAL_PREFIXES: Final = (CORDON_TAINT, "ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupt")
_STATUS_PREFIXES: Final = (
    *_REMOVAL_PREFIXES,
    "node.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/",
    "node.cluster.x-k8s.io/",
    "node.cilium.io/",
    "karpenter.sh/",
)


def is_status_taint(key: str) -> bool:
    """Return whether a taint marks a faulty, starting or departing node. No pod should tolerate it to be scheduled."""
    return key.startswith(_STATUS_PREFIXES) or key.endswith("/agent-not-ready")


def is_removal_taint(key: str) -> bool:
    """Return whether a status taint was set on purpose, by a cordon or by an autoscaler that removes the node."""
    return key.startswith(_REMOVAL_PREFIXES)


def is_system_taint(key: str) -> bool:
    """Return whether a taint keeps a node for the control plane or for the cluster's add-ons."""
    return key in CONTROL_PLANE_ROLES or key == SYSTEM_POOL_TAINT


def is_control_plane(node: Node) -> bool:
    """Return whether a role label or a taint marks a node as part of the control plane."""
    if node.metadata.labels.get("kubernetes.io/role") == "master":  # kubectl still shows this older label as a role.
        return True
    return not CONTROL_PLANE_ROLES.isdisjoint([*node.metadata.labels, *(taint.key for taint in node.spec.taints)])


def is_being_removed(node: Node) -> bool:
    """Return whether a node is being deleted, or a controller has tainted it for removal. A cordon does not count."""
    keys = (taint.key for taint in node.spec.taints if taint.is_hard and taint.key != CORDON_TAINT)
    return node.metadata.deletion_timestamp is not None or any(map(is_removal_taint, keys))
