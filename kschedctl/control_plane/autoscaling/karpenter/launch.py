"""Turn a NodeClaim into a node, choosing among its options as the AWS provider does."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import count
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE, InstanceType, Offering
from kschedctl.control_plane.autoscaling.instance_types.new_node import build_csi_node, build_node
from kschedctl.control_plane.autoscaling.karpenter.hosts import PlannedClaim
from kschedctl.control_plane.autoscaling.karpenter.node_classes import NodeClassTypes, node_from_claim
from kschedctl.control_plane.autoscaling.karpenter.requirements import ANY_VALUE, Requirements, intersect, single_value
from kschedctl.control_plane.autoscaling.results import AutoscalerName, NewNode
from kschedctl.objects.karpenter import NodeClaim
from kschedctl.objects.nodes.karpenter_labels import (
    CAPACITY_TYPE,
    CAPACITY_TYPES,
    INITIALIZED,
    NODE_POOL,
    REGISTERED,
    is_well_known,
)
from kschedctl.objects.well_known import ZONE

_ACCELERATORS: Final = ("nvidia.com/gpu", "amd.com/gpu", "habana.ai/gaudi", "aws.amazon.com/neuron")
_EBS_ZONE: Final = "topology.ebs.csi.aws.com/zone"


def launch_claim(
    claim: PlannedClaim, class_types: NodeClassTypes, rank: Callable[[str], int] | None = None
) -> NewNode:
    """Return the node of a new NodeClaim, after its startup taints are removed. `pods` is left empty.

    Of the zones that the claim allows at the same price, the one with the lowest `rank` is used.
    """
    pool = claim.template.pool
    requirements = claim.labels.requirements
    instance_type, offering = _choose_offering(claim)
    if rank is not None:
        equal_offerings = (
            other
            for other in instance_type.offerings
            if replace(other, zone=offering.zone) == offering
            and claim.template.table.cheapest_offerings(
                claim.options, intersect(requirements, [(ZONE, single_value(other.zone))])
            )
        )
        offering = min([offering, *equal_offerings], key=lambda other: rank(other.zone))
    labels = {
        **dict(_chosen_labels(requirements, instance_type)),
        **class_types.table.offering_labels(offering.zone, offering.capacity_type),
        NODE_POOL: pool.name,
    }
    if offering.zone and pool.spec.template.spec.node_class_ref.is_ec2:
        labels[_EBS_ZONE] = offering.zone  # set by the CSI driver that any pod with an EBS volume relies on
    csi_node = None if instance_type.like else build_csi_node(instance_type, pool.name)
    return NewNode(
        autoscaler=AutoscalerName.KARPENTER,
        pool=pool.name,
        node=build_node(instance_type, offering, class_types.cluster, pool.name, labels, claim.taints),
        pods=(),
        instance_type=instance_type.name,
        zone=offering.zone,
        capacity_type=offering.capacity_type,
        price=offering.price,
        like_node=instance_type.like,
        objects=(csi_node,) if csi_node else (),
    )


def node_from_launched_claim(claim: NodeClaim, class_types: NodeClassTypes) -> NewNode:
    """Return the node of a NodeClaim that was launched before the input was taken."""
    node = node_from_claim(claim)
    zone = claim.metadata.labels.get(ZONE, "")
    labels = class_types.cluster.labels_in_zone(class_types.cluster.with_kubelet_labels(claim.metadata.labels), zone)
    labels |= {REGISTERED: "true", INITIALIZED: "true"}
    instance_type = class_types.table.by_name.get(labels.get(INSTANCE_TYPE, ""))
    return NewNode(
        autoscaler=AutoscalerName.KARPENTER,
        pool=labels.get(NODE_POOL, ""),
        node=replace(node, metadata=replace(node.metadata, labels=labels)),
        pods=(),
        instance_type=labels.get(INSTANCE_TYPE, ""),
        zone=zone,
        capacity_type=labels.get(CAPACITY_TYPE, ""),
        like_node=instance_type.like if instance_type else "",
    )


def _choose_offering(claim: PlannedClaim) -> tuple[InstanceType, Offering]:
    """Take the cheapest offering of the preferred capacity type.

    Unless the NodePool has `minValues`, the provider first drops metal and accelerated types if others remain, and
    spot offerings that cost more than on-demand.
    """
    type_table = claim.template.table
    type_options = claim.options
    is_filtered = not claim.template.min_values_keys
    if is_filtered:
        non_exotic_types = type_options & ~_metal_type_mask(type_table.types)
        for resource in _ACCELERATORS:
            non_exotic_types &= ~type_table.capacity(resource).at_least(1)
        type_options = non_exotic_types or type_options
    candidate_offerings = []
    for capacity_type in CAPACITY_TYPES:
        requirements = intersect(claim.labels.requirements, [(CAPACITY_TYPE, single_value(capacity_type))])
        candidate_offerings += type_table.cheapest_offerings(type_options, requirements)[:1]
    if is_filtered:
        candidate_offerings.sort(key=lambda indexed_offering: indexed_offering[1].price or 0)
    type_index, offering = candidate_offerings[0]
    return type_table.types[type_index], offering


def _metal_type_mask(instance_types: Sequence[InstanceType]) -> int:
    return sum(1 << index for index, instance_type in enumerate(instance_types) if ".metal" in instance_type.name)


def _chosen_labels(requirements: Requirements, instance_type: InstanceType) -> Iterator[tuple[str, str]]:
    """Pick a value for each label that has several. For an open set, Karpenter picks a number."""
    for requirement in instance_type.requirements:
        if requirement.operator == "In":
            allowed_values = requirements.get(requirement.key, ANY_VALUE)
            yield requirement.key, next((value for value in requirement.values if value in allowed_values), "")
    for label_key, allowed_values in requirements.items():
        if is_well_known(label_key):
            continue
        if allowed_values.is_complement:
            numbers = map(str, count(allowed_values.gte or 0))
            yield label_key, next(number for number in numbers if number not in allowed_values.values)
        elif allowed_values.values:
            yield label_key, min(allowed_values.values)
