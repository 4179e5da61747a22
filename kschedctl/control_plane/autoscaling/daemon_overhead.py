"""Describe the DaemonSet pods that keep a pod off a node that is otherwise large enough."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import node_allocatable
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.units import format_resource_amount


def overhead_shortage(cluster: ClusterState, node: str, requests: Mapping[str, int]) -> str:
    """Describe a node's DaemonSet pods if some requests fit its allocatable resources, but not beside them."""
    row = cluster.nodes.row_of[node]
    allocatable = node_allocatable(cluster.nodes.objects[row])
    pods = [cluster.pods.records[pod] for pod in cluster.usage.pods[row]]
    for resource, amount in requests.items():
        if amount + sum(pod.pod_class.requests.get(resource, 0) for pod in pods) <= allocatable.get(resource, 0):
            continue
        taken = {
            f"{pod.namespace}/{owner.name}": pod.pod_class.requests.get(resource, 0)
            for pod in pods
            if is_daemon_set_pod(pod.pod) and (owner := pod.pod.metadata.controller)
        }
        if amount and amount <= allocatable.get(resource, 0) < amount + sum(taken.values()):
            return overhead_text(resource, allocatable[resource], taken)
    return ""


def overhead_text(resource: str, allocatable: int, requests_by_daemon_set: Mapping[str, int]) -> str:
    """Return the total and the largest DaemonSets. Amounts are in the scheduler's units."""
    largest = sorted(requests_by_daemon_set.items(), key=lambda item: (-item[1], item[0]))
    names = [f"{name} {format_resource_amount(resource, amount)}" for name, amount in largest if amount]
    taken = sum(requests_by_daemon_set.values())
    # "1 of the 5920m" would read as one millicore.
    total = f"{taken}m" if resource == "cpu" and allocatable % 1000 else format_resource_amount(resource, taken)
    return (
        f"DaemonSet pods take {total} of the {format_resource_amount(resource, allocatable)} allocatable {resource} "
        f"({format_names(names, 2)})"
    )
