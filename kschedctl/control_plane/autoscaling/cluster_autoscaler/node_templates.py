"""Build the nodes that a group would add, from its members or from `--node-groups`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import (
    is_startup_taint,
    is_unready,
    node_allocatable,
    node_zone,
)
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups_file import GroupEntry, GroupTemplate
from kschedctl.control_plane.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.control_plane.autoscaling.results import AutoscalerName, NewNode
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node, NodeSpec, NodeStatus, Taint
from kschedctl.objects.nodes.node_group_members import CLOUD_GROUP_LABELS, NODE_GROUP_ANNOTATION
from kschedctl.objects.well_known import HOSTNAME

_CONDITION_TAINT_NAMES: Final = (
    *("not-ready", "unreachable", "unschedulable", "network-unavailable"),
    *("memory-pressure", "disk-pressure", "pid-pressure"),
)
_TRANSIENT_TAINTS: Final = (
    "ToBeDeletedByClusterAutoscaler",
    "DeletionCandidateOfClusterAutoscaler",
    *(f"node.kubernetes.io/{name}" for name in _CONDITION_TAINT_NAMES),
    "node.cloudprovider.kubernetes.io/uninitialized",
    "node.cloudprovider.kubernetes.io/shutdown",
    "cloud.google.com/impending-node-termination",
    "NodeWithImpairedVolumes",
)
_STATUS_PREFIX: Final = "status-taint.cluster-autoscaler.kubernetes.io/"
_CAPACITY_TYPES: Final = {
    ("eks.amazonaws.com/capacityType", "ON_DEMAND"): "on-demand",
    ("eks.amazonaws.com/capacityType", "SPOT"): "spot",
    ("cloud.google.com/gke-spot", "true"): "spot",
    ("kubernetes.azure.com/scalesetpriority", "spot"): "spot",
}
_DEFAULT_NODE: Final = Node(
    metadata=ObjectMeta(labels={"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}),
    status=NodeStatus(allocatable={"pods": "110"}),
)
_MAX_NAME_LENGTH: Final = 50


def group_templates(
    group_entry: GroupEntry, sample_nodes: Sequence[Node], flags: AutoscalerFlags, labels: ClusterLabels
) -> tuple[NewNode, ...]:
    """Return a new node for each zone of a group, or none if there are no `sample_nodes` to copy and no resources."""
    template = group_entry.template
    if not sample_nodes and not {"cpu", "memory"} <= {*template.allocatable, *template.capacity}:
        return ()
    ready_nodes = [node for node in sample_nodes if not is_unready(node, flags)]
    sample_by_zone: dict[str, Node] = {}
    for node in sorted(ready_nodes or sample_nodes or [_DEFAULT_NODE], key=_sample_sort_key):
        sample_by_zone.setdefault(node_zone(node), node)
    template_by_zone = {}
    for zone in group_entry.zones or sorted(sample_by_zone):
        sample_node = sample_by_zone.get(zone) or next(iter(sample_by_zone.values()))
        sample_labels = sample_node.metadata.labels
        zone_labels = sample_labels if zone in sample_by_zone else labels.labels_in_zone(sample_labels, zone)
        node = _new_node(group_entry, sample_node, zone_labels | template.labels, flags)
        label_items = node.metadata.labels.items()
        template_by_zone[node_zone(node)] = NewNode(
            autoscaler=AutoscalerName.CLUSTER_AUTOSCALER,
            pool=group_entry.name,
            node=node,
            pods=(),
            instance_type=node.metadata.labels.get("node.kubernetes.io/instance-type", ""),
            zone=node_zone(node),
            capacity_type=next((name for label, name in _CAPACITY_TYPES.items() if label in label_items), ""),
            price=group_entry.price_per_hour,
            like_node=sample_node.name,
        )
    return tuple(template_by_zone.values())


def _sample_sort_key(node: Node) -> tuple[int, int, int, int, int, str]:
    """Upstream copies an arbitrary member. Prefer a small one without manually added taints or labels."""
    allocatable = node_allocatable(node)
    spec = node.spec
    cpu_and_memory = allocatable.get("cpu", 0), round(allocatable.get("memory", 0) / 2**30)
    return spec.unschedulable, len(spec.taints), *cpu_and_memory, len(node.metadata.labels), node.name


def _new_node(entry: GroupEntry, sample_node: Node, labels: dict[str, str], flags: AutoscalerFlags) -> Node:
    pool = next((labels[key] for key in CLOUD_GROUP_LABELS if key in labels and not entry.like), entry.name)
    name = re.sub("[^a-z0-9]+", "-", pool.rpartition("/")[2].lower())[:_MAX_NAME_LENGTH].strip("-") or "node"
    taints = sample_node.spec.taints if entry.template.taints is None else entry.template.taints
    return Node(
        api_version="v1",
        kind="Node",
        metadata=ObjectMeta(
            name=name, labels=labels | {HOSTNAME: name}, annotations={NODE_GROUP_ANNOTATION: entry.name}
        ),
        spec=NodeSpec(taints=tuple(taint for taint in taints if not is_transient(taint, flags))),
        status=_template_status(sample_node.status, entry.template),
    )


def _template_status(sample_status: NodeStatus, template: GroupTemplate) -> NodeStatus:
    allocatable = (sample_status.allocatable or sample_status.capacity) | template.capacity | template.allocatable
    capacity = sample_status.allocatable | sample_status.capacity | template.allocatable | template.capacity
    return replace(sample_status, allocatable=allocatable, capacity=capacity, images=(), conditions=())


def is_transient(taint: Taint, flags: AutoscalerFlags) -> bool:
    """Return whether the autoscaler removes a taint when it copies a node."""
    is_status_taint = taint.key in _TRANSIENT_TAINTS + flags.status_taint or taint.key.startswith(_STATUS_PREFIX)
    return is_status_taint or is_startup_taint(taint, flags)
