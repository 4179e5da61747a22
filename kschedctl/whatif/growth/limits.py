"""How far a node autoscaler may grow a pool. Such a pool is kept full on purpose, and runs out only at its limit."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Annotated, Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.detection import has_cluster_autoscaler
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import node_capacity
from kschedctl.control_plane.autoscaling.results import AutoscalerName
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.pods.pod_requests import parse_quantities, to_resource_units
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.simulation.recorded.launch_failures import group_failure, node_pool_failures
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.state.api_state import ApiState

NODES: Final = "nodes"


class AutoscalerLimit(ReportObject, frozen=True, kw_only=True):
    """The closest limit of an autoscaled pool."""

    autoscaler: Annotated[str, doc("The autoscaler that adds its nodes.")]
    resource: Annotated[str, doc("What is limited: `nodes`, or a resource of their capacity.")] = NODES
    size: Annotated[int, doc("How much of it counts against the limit now.")]
    maximum: Annotated[int | None, doc("The limit. Null if there is none.")] = None
    step: Annotated[int, doc("How much of it the pool's smallest node has.")] = 1
    failing: Annotated[bool, doc("Whether the input shows that the autoscaler fails to add such nodes.")] = False

    @property
    def factor(self) -> float:
        """The multiple of its size that the pool can reach with whole nodes."""
        if self.failing:
            return 1
        if self.maximum is None:
            return inf
        return 1 + max(self.maximum - self.size, 0) // self.step * self.step / self.size


def autoscaler_limit(api_state: ApiState, node_names: Sequence[str]) -> AutoscalerLimit | None:
    """Return the limit of a pool's nodes, or None if no autoscaler is known to add any."""
    nodes = [node for name in node_names if (node := api_state.find(Node, name))]
    if node_pool := api_state.find(NodePool, nodes[0].metadata.labels.get(NODE_POOL, "")):
        return _node_pool_limit(api_state, node_pool) if node_pool.spec.replicas is None else None
    return _node_group_limit(api_state, nodes) if has_cluster_autoscaler(api_state.autoscaling) else None


def _node_pool_limit(api_state: ApiState, node_pool: NodePool) -> AutoscalerLimit:
    members = (node for node in api_state.nodes if node.metadata.labels.get(NODE_POOL) == node_pool.name)
    capacities = [node_capacity(node) | {NODES: 1} for node in members]
    unlimited = AutoscalerLimit(autoscaler=AutoscalerName.KARPENTER.value, size=len(capacities))
    limits = [unlimited]
    for resource, quantity in parse_quantities(node_pool.spec.limits).items():
        if sizes := [capacity[resource] for capacity in capacities if capacity.get(resource)]:
            maximum = to_resource_units(resource, quantity)
            limits.append(replace(unlimited, resource=resource, size=sum(sizes), maximum=maximum, step=min(sizes)))
    failures = node_pool_failures(loaded_records(api_state.autoscaling.loaded))
    closest = min(limits, key=lambda limit: limit.factor)
    return replace(closest, failing=not node_pool.is_ready or node_pool.name in failures)


def _node_group_limit(api_state: ApiState, nodes: Sequence[Node]) -> AutoscalerLimit | None:
    """Add up the pool's node groups, as far as the limits of the whole cluster allow."""
    from kschedctl.control_plane.autoscaling.cluster_autoscaler.limits import cluster_limits
    from kschedctl.simulation.controllers.cluster_autoscaler import discover_autoscaler

    autoscaler = discover_autoscaler(api_state)
    names = [autoscaler.membership.group_for_node(node) for node in nodes]
    if not (groups := [group for name, group in autoscaler.groups.items() if name in names]):
        return None
    members = autoscaler.membership.nodes_by_group(api_state.nodes)
    size = names.count(None) + sum(len(members[group.name]) for group in groups)
    configured = names.count(None) + sum(group.max_size for group in groups)
    further_nodes = sum(max(group.max_size - len(members[group.name]), 0) for group in groups)
    for limit in cluster_limits(autoscaler.flags, api_state.all(Node)):
        further_nodes = limit.cap_node_count(further_nodes, nodes[0])
    records = loaded_records(api_state.autoscaling.loaded)
    return AutoscalerLimit(
        autoscaler=AutoscalerName.CLUSTER_AUTOSCALER.value,
        size=size,
        maximum=size + further_nodes if further_nodes else min(size, configured),
        failing=any(group.unavailable_reason or group_failure(records, group.name) for group in groups),
    )
