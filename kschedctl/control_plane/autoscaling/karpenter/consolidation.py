"""The prices and costs by which Karpenter decides to delete or replace one node."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE, SPOT, Offering
from kschedctl.control_plane.autoscaling.karpenter.hosts import PlannedClaim
from kschedctl.control_plane.autoscaling.karpenter.instance_type_table import InstanceTypeTable
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import is_owned_by_kind
from kschedctl.control_plane.autoscaling.karpenter.requirements import ANY_VALUE, single_value
from kschedctl.control_plane.workloads.deletion_order import DELETION_COST
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.karpenter import DISRUPTION_COST
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import CAPACITY_TYPE
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import ZONE

MIN_SPOT_OPTIONS: Final = 15
"""Replacing a spot node with another takes this many cheaper instance types."""
MIN_BALANCED_SCORE: Final = 0.5
EMPTY_NODE_COST: Final = 1.0
_MAX_POD_COST: Final = 10.0


def disruption_cost(pods: Iterable[Pod]) -> float:
    """Return the cost of moving a node's pods (upstream `RescheduleDisruptionCost`)."""
    return EMPTY_NODE_COST + sum(map(_eviction_cost, filter(is_moved, pods)))


def is_moved(pod: Pod) -> bool:
    """Return whether a pod needs another node when its own is removed."""
    is_recreated = not pod.is_terminating or is_owned_by_kind(pod, "StatefulSet")
    return is_recreated and not is_owned_by_kind(pod, "DaemonSet", "Node")


def _eviction_cost(pod: Pod) -> float:
    annotations = pod.metadata.annotations
    annotated_cost = parse_int(annotations.get(DISRUPTION_COST, annotations.get(DELETION_COST, "0")), 32) or 0
    return min(max(1 + annotated_cost / 2**27 + pod.priority / 2**25, 0), _MAX_POD_COST)


def node_price(labels: Mapping[str, str], table: InstanceTypeTable) -> float | None:
    """Return the price of the offering that a node's labels name, if it is known."""
    instance_type = table.by_name.get(labels.get(INSTANCE_TYPE, ""))
    location = labels.get(ZONE), labels.get(CAPACITY_TYPE)
    offerings = instance_type.offerings if instance_type else ()
    return next(
        (offering.price for offering in offerings if (offering.zone, offering.capacity_type) == location), None
    )


def is_spot_to_spot(node: Node, claim: PlannedClaim) -> bool:
    """Return whether a spot node's replacement could be a spot node too."""
    allowed_types = claim.labels.requirements.get(CAPACITY_TYPE, ANY_VALUE)
    return node.metadata.labels.get(CAPACITY_TYPE) == SPOT and SPOT in allowed_types


def cheaper_options(claim: PlannedClaim, max_price: float, *, spot_only: bool) -> list[tuple[int, Offering]]:
    """Return the options that cost less even in their most expensive zone, as in `cheapest_offerings`.

    Spot prices count if there are any. The result is empty if it would be too short for `minValues`.
    """
    table = claim.template.table
    requirements = claim.labels.requirements
    if spot_only:
        requirements = {**requirements, CAPACITY_TYPE: single_value(SPOT)}
    options = []
    for index, cheapest_offering in table.cheapest_offerings(claim.options, requirements):
        offerings = table.allowed_offerings(index, requirements)
        offerings = [offering for offering in offerings if offering.capacity_type == SPOT] or offerings
        if all(offering.price is not None and offering.price < max_price for offering in offerings):
            options.append((index, cheapest_offering))
    type_mask = sum(1 << index for index, _ in options)
    return [] if claim.template.unmet_min_values(claim.labels, type_mask) else options
