"""Find the old pods whose capacity a rollout needs, so that one order can delete them as late as possible.

A ReplicaSet first deletes the pods that share their node with the most pods of its Deployment. So the order must also
send new pods to the nodes of the other old pods when scores tie. A random order rarely does both.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.options import TiePreference
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import pod_requests, to_resource_units
from kschedctl.simulation.order import LateDeletion
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.simulation.store import pod_key
from kschedctl.whatif.simulate import SimulationResult


def late_deletions(result: SimulationResult) -> tuple[LateDeletion, ...]:
    """Return one for each finished rollout that has taken the capacity of some of its old pods, but not of all."""
    finished = [rollout.workload for rollout in result.rollouts if not rollout.stuck]
    placed = group_pairs((task.node, task) for task in result.tasks if task.placed) if finished else {}
    return tuple(filter(None, (_late_deletion(result, key, placed) for key in finished)))


def _late_deletion(
    result: SimulationResult, key: WorkloadKey, tasks_by_node: dict[str | None, list[TrackedPod]]
) -> LateDeletion | None:
    api_state = result.api_state
    cluster = result.session.cluster
    new_pods = [task for task in result.tasks if task.workload == key and task.placed and task.origin is PodOrigin.NEW]
    owner = new_pods[0].pod.metadata.controller if new_pods else None
    if owner is None or owner.kind != "ReplicaSet":
        return None
    old_pods_by_node = group_pairs(
        (pod.spec.node_name, pod)
        for pod in api_state.loaded.descendant_pods(key)
        if not pod.is_terminating and api_state.pod(pod_key(pod)) is None
    )
    request = _requests(cluster, new_pods[:1])
    nodes_of_new_pods = {task.node for task in new_pods}
    used_nodes = set()
    useful_nodes = set()
    for node, old_pods in old_pods_by_node.items():
        if (row := cluster.row_of(node)) is None or not matches_node(new_pods[0].pod.spec, cluster.nodes.objects[row]):
            continue
        free = cluster.nodes.allocatable[row] - cluster.usage.requested[row]
        held = _held_by(cluster, old_pods)
        if node in nodes_of_new_pods and (held > np.maximum(free, 0)).any():
            used_nodes.add(node)
        # The other simulated pods may go elsewhere in another order, so they do not count.
        emptied = free + _requests(cluster, tasks_by_node.get(node, ()))
        if _fitting_count(emptied, request) > _fitting_count(emptied - held, request):
            useful_nodes.add(node)
    late_nodes = useful_nodes if 0 < len(useful_nodes) < len(old_pods_by_node) else used_nodes
    early_nodes = frozenset(old_pods_by_node.keys() - late_nodes - {""})
    if not (used_nodes and early_nodes):
        return None
    late_pods = frozenset(pod.name for node in late_nodes for pod in old_pods_by_node[node])
    return LateDeletion(key, late_pods, TiePreference(key.namespace, owner.name, early_nodes))


def _requests(cluster: ClusterState, tasks: Sequence[TrackedPod]) -> Ints:
    classes = [task.record.pod_class.index for task in tasks if task.record]
    total: Ints = cluster.pods.classes.requests[classes].sum(axis=0)
    return total


def _held_by(cluster: ClusterState, pods: Sequence[Pod]) -> Ints:
    """Add up the requests of pods that are no longer in the scheduler's cache."""
    total = np.zeros(cluster.nodes.allocatable.shape[1], np.int64)
    for pod in pods:
        for resource, quantity in pod_requests(pod.spec).items():
            if (column := cluster.resources.column(resource)) is not None:
                total[column] += to_resource_units(resource, quantity)
    return total


def _fitting_count(free: Ints, request: Ints) -> int:
    is_requested = request > 0
    return int((np.maximum(free[is_requested], 0) // request[is_requested]).min(initial=2**31))
