"""The ReplicaSet controller, for Deployments that have pods of several revisions."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice

from kschedctl.control_plane.workloads import Workload, generated_names, replica_count
from kschedctl.control_plane.workloads.deletion_order import replica_deletion_order
from kschedctl.control_plane.workloads.deployment import ReplicaSetSize, is_rolling_update, is_scaling_event, scale
from kschedctl.control_plane.workloads.limits import split_pod_count
from kschedctl.control_plane.workloads.replacement_pods import template_node_name
from kschedctl.control_plane.workloads.replica_sets import expand_replicas, is_same_template
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.simulation.pods.replacement import replacement_pod
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import pod_key

_SIMULATED = "9999"
"""Sorts after every creation timestamp."""


def pods_by_replica_set(api_state: ApiState, pods: Iterable[Pod]) -> list[list[Pod]]:
    """Group a Deployment's pods by ReplicaSet, oldest first."""
    pods_by_owner = group_pairs((_owner_name(pod), pod) for pod in pods)
    return sorted(pods_by_owner.values(), key=lambda owned_pods: replica_set_age_key(api_state, owned_pods))


def replica_set_age_key(api_state: ApiState, pods: Sequence[Pod]) -> tuple[str, str]:
    """Sort as upstream ReplicaSetsByCreationTimestamp does. The pods stand in for a ReplicaSet that is not known."""
    if not pods:
        return _SIMULATED, ""
    replica_set = api_state.find(ReplicaSet, name := _owner_name(pods[0]), pods[0].namespace)
    created_at = replica_set and replica_set.metadata.creation_timestamp
    return created_at or min(pod.metadata.creation_timestamp or _SIMULATED for pod in pods), name


def get_pods_to_delete(api_state: ApiState, pods: Sequence[Pod], size: int, related_pods: Iterable[Pod]) -> list[Pod]:
    """Return the pods that a ReplicaSet deletes to reach a size. `related_pods` are those of all its revisions."""
    if size >= len(pods):
        return []
    ranked_pods = replica_deletion_order(pods, related_pods, now=api_state.snapshot_time, rank=api_state.order.rank)
    return ranked_pods[: len(pods) - size]


def add_replicas(api_state: ApiState, pods: Sequence[Pod], size: int) -> list[TrackedPod]:
    """Grow the ReplicaSet that owns `pods`. If it is not in the input, copy one of them."""
    if size <= len(pods):
        return []
    pod = pods[0]
    used_names = api_state.pod_names_in(pods[0].namespace)
    count = split_pod_count(size - len(pods), api_state.max_equivalent_pods, pod)[0]
    if (replica_set := api_state.find(ReplicaSet, _owner_name(pod), pod.namespace)) is not None:
        return [api_state.create_pod(new_pod) for new_pod in expand_replicas(replica_set, count, used_names).pods]
    node = template_node_name(pod, api_state.find)
    is_admitted = api_state.uncreated_pods.get(pod_key(pod), True)
    return [
        api_state.create_pod(replacement_pod(pod, name, node), is_admitted=is_admitted)
        for name in islice(generated_names(f"{_owner_name(pod) or pod.name}-", used_names), count)
    ]


def scale_proportionally(
    api_state: ApiState, workload: Workload, previous: Workload | None, template: PodTemplateSpec | None = None
) -> bool:
    """Resize the ReplicaSets of a Deployment in the middle of a rollout. Return False for any other workload.

    `template` is the applied one, if `workload` is paused and has another.
    """
    if not (isinstance(workload, Deployment) and isinstance(previous, Deployment) and is_rolling_update(workload)):
        return False
    active_pods = list(filter(api_state.is_active, api_state.pods_of(workload)))
    replica_sets = pods_by_replica_set(api_state, filter(_owner_name, active_pods))
    if len(replica_sets) < 2:
        return False
    sizes = [ReplicaSetSize(len(pods), 0) for pods in replica_sets]
    template = template or workload.spec.template
    saturated_pods = next((pods for pods in replica_sets if _is_saturated(api_state, workload, template, pods)), None)
    if saturated_pods is None or is_scaling_event(workload, previous):
        scale(workload, previous, sizes)
    else:
        sizes = [ReplicaSetSize(len(pods) if pods is saturated_pods else 0, 0) for pods in replica_sets]
    for pods, size in zip(replica_sets, sizes, strict=True):
        for pod in get_pods_to_delete(api_state, pods, size.replicas, active_pods):
            api_state.remove(pod)
        add_replicas(api_state, pods, size.replicas)
    return True


def _is_saturated(api_state: ApiState, deployment: Deployment, template: PodTemplateSpec, pods: Sequence[Pod]) -> bool:
    """Return whether the pods are of the new ReplicaSet, and all of the Deployment's replicas, and available."""
    replica_set = api_state.find(ReplicaSet, _owner_name(pods[0]), deployment.namespace)
    return (
        len(pods) == replica_count(deployment)
        and all(map(api_state.is_available, pods))
        and replica_set is not None
        and is_same_template(template, replica_set.spec.template)
        # Revisions that differ only in fields which a snapshot drops are indistinguishable.
        and sum(is_same_template(template, other.spec.template) for other in api_state.replica_sets_of(deployment))
        == 1
    )


def _owner_name(pod: Pod) -> str:
    owner = pod.metadata.controller
    return "" if owner is None else owner.name
