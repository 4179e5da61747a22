"""Derive instance types from nodes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types import aws_labels
from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.autoscaling.instance_types.model import (
    CAPACITY_TYPE,
    INSTANCE_TYPE,
    ON_DEMAND,
    SPOT,
    InstanceType,
    InstanceTypes,
    Offering,
)
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.well_known import ARCH, OS, REGION

INSTANCE_TYPE_LABELS: Final = (INSTANCE_TYPE, "beta.kubernetes.io/instance-type")
_MACHINE_KEYS: Final = (OS, ARCH, REGION, "node.kubernetes.io/windows-build", aws_labels.NITRO_SANDBOX)
_MACHINE_PREFIXES: Final = (aws_labels.PREFIX, "eks.amazonaws.com/instance-", "karpenter.azure.com/sku-")
_SPOT_LABELS: Final = (
    (CAPACITY_TYPE, SPOT),
    ("eks.amazonaws.com/capacityType", "SPOT"),
    ("cloud.google.com/gke-spot", "true"),
    ("kubernetes.azure.com/scalesetpriority", "spot"),
)


def instance_types_from_nodes(nodes: Iterable[Node], csi_nodes: Iterable[CsiNode] = ()) -> InstanceTypes:
    """Return the instance types and offerings that some nodes reveal, one per name and node class.

    The first node of a type supplies its figures, unless a later one has more kinds of resources: a node
    reports its GPUs only after the device plugin starts.
    """
    csi_nodes_by_name = {csi_node.name: csi_node for csi_node in csi_nodes}
    sample_nodes: dict[tuple[str, str], Node] = {}
    offerings_by_type: dict[str, set[Offering]] = {}
    for node in nodes:
        if (type_name := node.metadata.first_label(INSTANCE_TYPE_LABELS)) and _resource_count(node):
            node_class = next((value for key, value in node.metadata.labels.items() if key.endswith("nodeclass")), "")
            type_and_class = (type_name, node_class)
            sample_nodes[type_and_class] = max(sample_nodes.get(type_and_class, node), node, key=_resource_count)
            offerings_by_type.setdefault(type_name, set()).add(_offering(node))
    instance_types = []
    for (type_name, node_class), node in sorted(sample_nodes.items()):
        instance_type = instance_type_from_node(type_name, node, csi_nodes_by_name.get(node.name))
        offerings = sorted(offerings_by_type[type_name], key=lambda offering: (offering.zone, offering.capacity_type))
        instance_types.append(
            replace(instance_type, offerings=tuple(offerings), node_class=node_class, like=node.name)
        )
    return InstanceTypes(tuple(instance_types), partial=True)


def instance_type_from_node(name: str, node: Node, csi_node: CsiNode | None = None) -> InstanceType:
    """Return the machine of one node, without the labels and taints of its pool."""
    node_labels = node.metadata.labels
    labels = {
        key: value for key, value in node_labels.items() if key in _MACHINE_KEYS or key.startswith(_MACHINE_PREFIXES)
    }
    capacity, overhead = _capacity_and_overhead(node)
    return InstanceType(
        name=name,
        labels=aws_labels.labels_from_name(node.metadata.first_label(INSTANCE_TYPE_LABELS) or name) | labels,
        # Only a node that Karpenter labeled shows which labels its type lacks.
        requirements=aws_labels.absent_label_requirements(labels) if f"{aws_labels.PREFIX}family" in labels else (),
        capacity=capacity,
        overhead=overhead,
        offerings=(_offering(node),),
        volume_limits={
            driver.name: driver.allocatable.count
            for driver in (csi_node.spec.drivers if csi_node else ())
            if driver.allocatable is not None and driver.allocatable.count is not None
        },
    )


def _capacity_and_overhead(node: Node) -> tuple[ResourceList, ResourceList]:
    """Return the figures for which `InstanceType.allocatable` equals the node's."""
    allocatable = allocatable_of(node)
    usable = {name: parse_quantity(quantity) for name, quantity in allocatable.items()}
    for name in usable:
        if name.startswith("hugepages-") and "memory" in usable:
            usable["memory"] += max(parse_quantity(node.status.capacity.get(name, 0)), usable[name])
    capacity = {name: max(parse_quantity(node.status.capacity.get(name, 0)), usable[name]) for name in usable}
    return (
        {name: str(amount) for name, amount in capacity.items()},
        {name: str(amount - usable[name]) for name, amount in capacity.items() if amount != usable[name]},
    )


def _offering(node: Node) -> Offering:
    labels = node.metadata.labels
    is_spot = any(labels.get(key) == value for key, value in _SPOT_LABELS)
    return Offering(zone_from_labels(labels), SPOT if is_spot else ON_DEMAND)


def _resource_count(node: Node) -> int:
    allocatable = allocatable_of(node)
    return sum(not parse_quantity(quantity).is_zero for quantity in allocatable.values())
