"""Build per-node capacity data from a cluster's utilization."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.whatif.changes.largest_pods import largest_pods
from kschedctl.whatif.changes.utilization import RACK_KEYS, ZONE_KEYS, Utilization, unschedulable_reason

_MAX_LARGEST_PODS: Final = 3


def current_node_capacities(cluster: ClusterState) -> list[NodeRoom]:
    """Return each node's capacity in an unchanged cluster."""
    return _build_node_capacities(None, Utilization.from_cluster(cluster), largest_pods(cluster, _MAX_LARGEST_PODS))


def node_capacities_before_after(
    utilization_before: Utilization, utilization_after: Utilization, cluster: ClusterState
) -> list[NodeRoom]:
    """Return each node's capacity before and after, removed nodes last. `cluster` is the final state."""
    return _build_node_capacities(utilization_before, utilization_after, largest_pods(cluster, _MAX_LARGEST_PODS))


def _build_node_capacities(
    utilization_before: Utilization | None, utilization_after: Utilization, largest_pod_names: Sequence[list[str]]
) -> list[NodeRoom]:
    earlier_nodes = utilization_before.nodes if utilization_before else ()
    earlier_usages = _usage_per_node(utilization_before) if utilization_before else []
    usage_before = {node.name: usage for node, usage in zip(earlier_nodes, earlier_usages, strict=True)}
    node_capacities = [
        _build_node_capacity(node, allocatable, usage_before.pop(node.name, (None, None))[1], requested, pods)
        for node, (allocatable, requested), pods in zip(
            utilization_after.nodes, _usage_per_node(utilization_after), largest_pod_names, strict=True
        )
    ]
    removed_nodes = [node for node in earlier_nodes if node.name in usage_before]
    return node_capacities + [_build_node_capacity(node, *usage_before[node.name], None, []) for node in removed_nodes]


def _usage_per_node(utilization: Utilization) -> list[tuple[dict[str, int], dict[str, int]]]:
    """Collect each node's allocatable and requests, for the resources that it has."""
    node_usages = []
    for allocatable, requested in zip(utilization.allocatable.tolist(), utilization.requested.tolist(), strict=True):
        columns = [(resource, i) for i, resource in enumerate(utilization.resources) if allocatable[i]]
        node_usages.append(
            ({name: allocatable[i] for name, i in columns}, {name: requested[i] for name, i in columns})
        )
    return node_usages


def _build_node_capacity(
    node: Node,
    allocatable: Mapping[str, int],
    requested_before: dict[str, int] | None,
    requested_after: dict[str, int] | None,
    largest_pod_names: list[str],
) -> NodeRoom:
    zone, rack = (node.metadata.first_label(label_keys) for label_keys in (ZONE_KEYS, RACK_KEYS))
    closed_reason = unschedulable_reason(node)
    return NodeRoom(
        name=node.name,
        zone=zone,
        pool=pool_or_instance_type(node),
        rack=rack,
        closed=None if closed_reason is None else closed_reason.value,
        allocatable=dict(allocatable),
        before=requested_before,
        after=requested_after,
        largest=largest_pod_names,
    )
