"""Build the report on a node from the scheduler's cache and from the report on its drain."""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.causes.nodes.node_state import node_fault
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import is_being_removed
from kschedctl.objects.pods.pod_requests import is_extended_resource, to_saturated_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.reporting.wording import Wording
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.drain.sentences import leading_nodes
from kschedctl.reports.facts.records import quoted_records
from kschedctl.reports.free_capacity.build import current_node_capacities
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.model import Caveat, ClusterSummary, failure
from kschedctl.reports.node.model import ListedNode, NodeExplanation, NodeStateName, WorkloadOnNode
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.recorded.records import Records
from kschedctl.simulation.recorded.young_symptoms import is_starting
from kschedctl.simulation.volumes.attachments import local_volumes_by_node
from kschedctl.whatif.down_nodes import shared_outage


def node_explanation(
    node: Node, cluster: ClusterState, records: Records, summary: ClusterSummary, drain: Drain
) -> NodeExplanation:
    """Build the report. What the drain finds affects the verdict only if the node's pods are meant to leave."""
    capacity = next(capacity for capacity in current_node_capacities(cluster) if capacity.name == node.name)
    listed = _listed_node(node, capacity, records)
    report = NodeExplanation(
        scheduler=drain.scheduler,
        cluster=summary,
        node=capacity,
        state=listed.state,
        departing=capacity.closed == "cordoned" or is_being_removed(node),
        taints=[str(taint) for taint in node.spec.taints if taint.is_hard],
        exhausted=listed.exhausted,
        fault=listed.fault,
        workloads=_workloads(capacity, cluster),
        unused_local_volumes=local_volumes_by_node(records.store).get(node.name, []),
        drain=drain.brief(),
        recorded=list(quoted_records(key_of(node), records)),
        unhealthy_devices=_unhealthy_devices(node, capacity),
    )
    if report.has_stuck_drain:
        return replace(report, cluster=drain.cluster, blocked_workloads=drain.blocked_workloads)
    if report.departing:
        doubts = [caveat for caveat in drain.cluster.caveats if caveat.is_open and caveat not in summary.caveats]
        return replace(report, cluster=with_caveats(summary, *doubts))
    return report


def _unhealthy_devices(node: Node, capacity: NodeRoom) -> dict[str, int]:
    """The kubelet counts all devices of a plugin in the capacity, and only the healthy ones as allocatable."""
    missing = {
        resource: to_saturated_units(resource, parse_quantity(amount)) - capacity.allocatable.get(resource, 0)
        for resource, amount in node.status.capacity.items()
        if is_extended_resource(resource)
    }
    return {resource: count for resource, count in missing.items() if count > 0}


def listed_nodes(cluster: ClusterState, records: Records) -> list[ListedNode]:
    """Return every node. Those that take no pods come first, since a screen may cut the list."""
    capacities = {capacity.name: capacity for capacity in current_node_capacities(cluster)}
    entries = (_listed_node(node, capacities[node.name], records) for node in records.store.nodes)
    return sorted(entries, key=lambda entry: (entry.fault is None, entry.state in ("schedulable", "tainted")))


def _listed_node(node: Node, capacity: NodeRoom, records: Records) -> ListedNode:
    exhausted = [resource for resource in capacity.allocatable if capacity.free(resource) == 0]
    if (fault := node_fault(node, records)) is None:
        state = _healthy_state(node, capacity, exhausted)
    else:
        state = "starting" if is_starting(node, records) else "unhealthy"
    finding = replace(_fault_report(node, fault), summary=shared_outage(records, node.name)) if fault else None
    return ListedNode(node=capacity, state=state, exhausted=exhausted, fault=finding)


def _healthy_state(node: Node, capacity: NodeRoom, exhausted: list[str]) -> NodeStateName:
    if is_being_removed(node):
        return "removing"
    if capacity.closed == "cordoned":
        return "cordoned"
    if any(resource in exhausted for resource in ("pods", "cpu", "memory")):
        return "full"
    return "tainted" if any(taint.is_hard for taint in node.spec.taints) else "schedulable"


def _fault_report(node: Node, fault: Wording) -> Caveat:
    finding = failure(
        "node-unhealthy", f"{leading_nodes([node.name])} is unhealthy: {fault.reason}", objects=[named(node)]
    )
    return replace(
        finding,
        reason=fault.reason,
        evidence=list(fault.evidence),
        next_step=fault.advice,
        commands=list(fault.commands),
    )


def _workloads(capacity: NodeRoom, cluster: ClusterState) -> list[WorkloadOnNode]:
    """Add up the node's pods by workload. The workload with the largest share of any resource comes first."""
    row = cluster.nodes.row_of[capacity.name]
    pods = [cluster.pods.records[index] for index in cluster.usage.pods[row]]
    pods_by_workload = group_pairs((root_owner(pod.pod, cluster.objects), pod) for pod in pods)
    workloads = []
    for key, own_pods in sorted(pods_by_workload.items()):
        requests = Counter({"pods": len(own_pods)})
        for pod in own_pods:
            requests.update(pod.pod_class.requests)
        pod_names = sorted(pod.name for pod in own_pods)
        workloads.append(WorkloadOnNode(workload=named(key), pods=pod_names, requests=dict(requests)))

    def shares(workload: WorkloadOnNode) -> list[float]:
        fractions = (workload.requests.get(resource, 0) / total for resource, total in capacity.allocatable.items())
        return sorted(fractions, reverse=True)

    return sorted(workloads, key=shares, reverse=True)
