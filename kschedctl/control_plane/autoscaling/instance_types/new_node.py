"""Build the objects of a new node from its instance type."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE, InstanceType, Offering
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node, NodeSpec, Taint
from kschedctl.objects.storage import CsiNode, CsiNodeDriver, CsiNodeSpec, VolumeNodeResources
from kschedctl.objects.well_known import HOSTNAME


def node_name(type_name: str, zone: str) -> str:
    """Return a valid node name for an instance type in a zone."""
    return (f"{type_name}-{zone}" if zone else type_name).lower().replace("_", "-")


def build_node(
    instance_type: InstanceType,
    offering: Offering,
    cluster_labels: ClusterLabels,
    name: str = "",
    labels: Mapping[str, str] | None = None,
    taints: Sequence[Taint] = (),
) -> Node:
    """Return a node of an instance type, with the labels of its kubelet and of the offering's zone.

    Args:
        instance_type: The machine.
        offering: Where it is launched.
        cluster_labels: The labels of the existing nodes.
        name: The node's name. Defaults to the type and zone.
        labels: The labels of its node pool, including any for the capacity type. If None, the node keeps the
            labels and taints of the type's template.
        taints: The taints of its node pool. Requires `labels`.
    """
    template = instance_type.template or Node(api_version="v1", kind="Node")
    if labels is not None:
        template = replace(template, metadata=ObjectMeta(labels=dict(labels)), spec=NodeSpec(taints=tuple(taints)))
    name = name or node_name(instance_type.name, offering.zone)
    choices = (
        requirement
        for requirement in instance_type.requirements
        if requirement.operator == "In" and requirement.values
    )
    node_labels = {INSTANCE_TYPE: instance_type.name} | {
        requirement.key: requirement.values[0] for requirement in choices
    }
    node_labels |= instance_type.labels | template.metadata.labels | {HOSTNAME: name}
    node_labels = cluster_labels.labels_in_zone(cluster_labels.with_kubelet_labels(node_labels), offering.zone)
    return replace(
        template,
        metadata=replace(template.metadata, name=name, labels=node_labels),
        status=replace(template.status, capacity=instance_type.capacity, allocatable=instance_type.allocatable()),
    )


def build_csi_node(instance_type: InstanceType, name: str) -> CsiNode | None:
    """Return the CSINode of a new node, or None if its type states no volume limits."""
    drivers = tuple(
        CsiNodeDriver(name=driver, node_id=name, allocatable=VolumeNodeResources(count=max_volumes))
        for driver, max_volumes in instance_type.volume_limits.items()
    )
    if not drivers:
        return None
    spec = CsiNodeSpec(drivers=drivers)
    return CsiNode(api_version="storage.k8s.io/v1", kind="CSINode", metadata=ObjectMeta(name=name), spec=spec)
