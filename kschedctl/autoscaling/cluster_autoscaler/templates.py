"""Build the nodes that a group would add, from its members or from `--node-groups`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.cluster_autoscaler.files import GroupEntry, GroupTemplate
from kschedctl.autoscaling.cluster_autoscaler.groups import allocatable_of, is_unready, zone_of
from kschedctl.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.autoscaling.results import AutoscalerName, NewNode
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node, NodeSpec, NodeStatus, Taint
from kschedctl.objects.node_group_members import NODE_GROUP, POOL_LABELS
from kschedctl.objects.well_known import HOSTNAME

_CONDITIONS: Final = (
    *("not-ready", "unreachable", "unschedulable", "network-unavailable"),
    *("memory-pressure", "disk-pressure", "pid-pressure"),
)
_TRANSIENT_TAINTS: Final = (
    "ToBeDeletedByClusterAutoscaler",
    "DeletionCandidateOfClusterAutoscaler",
    *(f"node.kubernetes.io/{name}" for name in _CONDITIONS),
    "node.cloudprovider.kubernetes.io/uninitialized",
    "node.cloudprovider.kubernetes.io/shutdown",
    "cloud.google.com/impending-node-termination",
    "NodeWithImpairedVolumes",
)
_TRANSIENT_PREFIXES: Final = tuple(
    f"{name}-taint.cluster-autoscaler.kubernetes.io/" for name in ("ignore", "startup", "status")
)
_CAPACITY_TYPES: Final = {
    ("eks.amazonaws.com/capacityType", "ON_DEMAND"): "on-demand",
    ("eks.amazonaws.com/capacityType", "SPOT"): "spot",
    ("cloud.google.com/gke-spot", "true"): "spot",
    ("kubernetes.azure.com/scalesetpriority", "spot"): "spot",
}
_BLANK: Final = Node(
    metadata=ObjectMeta(labels={"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}),
    status=NodeStatus(allocatable={"pods": "110"}),
)
_MAX_NAME_LENGTH: Final = 50


def group_templates(
    entry: GroupEntry, models: Sequence[Node], flags: AutoscalerFlags, labels: ClusterLabels
) -> tuple[NewNode, ...]:
    """Return a new node for each zone of a group, or none if there are no `models` to copy and no resources."""
    if not models and not {"cpu", "memory"} <= {*entry.template.allocatable, *entry.template.capacity}:
        return ()
    by_zone: dict[str, Node] = {}
    for node in sorted([n for n in models if not is_unready(n)] or models or [_BLANK], key=_preference):
        by_zone.setdefault(zone_of(node), node)
    templates = {}
    for zone in entry.zones or sorted(by_zone):
        model = by_zone.get(zone) or next(iter(by_zone.values()))
        own = model.metadata.labels if zone in by_zone else labels.in_zone(model.metadata.labels, zone)
        node = _new_node(entry, model, own | entry.template.labels, flags)
        pairs = node.metadata.labels.items()
        templates[zone_of(node)] = NewNode(
            autoscaler=AutoscalerName.CLUSTER_AUTOSCALER,
            pool=entry.name,
            node=node,
            pods=(),
            instance_type=node.metadata.labels.get("node.kubernetes.io/instance-type", ""),
            zone=zone_of(node),
            capacity_type=next((name for label, name in _CAPACITY_TYPES.items() if label in pairs), ""),
            price=entry.price_per_hour,
            like=model.name,
        )
    return tuple(templates.values())


def _preference(node: Node) -> tuple[int, int, int, int, int, str]:
    """Upstream copies an arbitrary member. Prefer a small one without manually added taints or labels."""
    allocatable, spec = allocatable_of(node), node.spec
    size = allocatable.get("cpu", 0), round(allocatable.get("memory", 0) / 2**30)
    return spec.unschedulable, len(spec.taints), *size, len(node.metadata.labels), node.name


def _new_node(entry: GroupEntry, model: Node, labels: dict[str, str], flags: AutoscalerFlags) -> Node:
    pool = next((labels[key] for key in POOL_LABELS if key in labels and not entry.like), entry.name)
    name = re.sub("[^a-z0-9]+", "-", pool.rpartition("/")[2].lower())[:_MAX_NAME_LENGTH].strip("-") or "node"
    taints = model.spec.taints if entry.template.taints is None else entry.template.taints
    return Node(
        api_version="v1",
        kind="Node",
        metadata=ObjectMeta(
            name=name, labels=labels | {HOSTNAME: name}, annotations={NODE_GROUP: entry.name}
        ),
        spec=NodeSpec(taints=tuple(taint for taint in taints if not _is_transient(taint, flags))),
        status=_status(model.status, entry.template),
    )


def _status(model: NodeStatus, template: GroupTemplate) -> NodeStatus:
    allocatable = (model.allocatable or model.capacity) | template.capacity | template.allocatable
    capacity = model.allocatable | model.capacity | template.allocatable | template.capacity
    return replace(model, allocatable=allocatable, capacity=capacity, images=(), conditions=())


def _is_transient(taint: Taint, flags: AutoscalerFlags) -> bool:
    keys = _TRANSIENT_TAINTS + flags.startup_taint + flags.status_taint + flags.ignore_taint
    return taint.key in keys or taint.key.startswith(_TRANSIENT_PREFIXES + flags.startup_taint_prefix)
