"""Scale workloads, creating and deleting pods as their controllers would."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads import Expansion, Workload, replica_count, workload_key
from kschedctl.control_plane.workloads.daemon_set import expand_daemon_set, pinned_node
from kschedctl.control_plane.workloads.deletion_order import job_deletion_order
from kschedctl.control_plane.workloads.job import concurrent_pods, expand_job, idle_reason, replaces_only_failed_pods
from kschedctl.control_plane.workloads.paused_deployments import is_paused, with_effective_template
from kschedctl.control_plane.workloads.replica_sets import expand_deployment, expand_replicas, is_owned_by_deployment
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals, expand_missing_replicas, pod_ordinal
from kschedctl.control_plane.workloads.workload import ReplicatedWorkload
from kschedctl.errors import Place, UsageError
from kschedctl.objects.apps import DaemonSet, Deployment, Job, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.pod import Pod
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.nodes.lifecycle import shutdown_mode
from kschedctl.simulation.state.api_state import ApiState, ShutdownMode
from kschedctl.simulation.state.run_state import AppliedWorkload
from kschedctl.simulation.store import Store
from kschedctl.simulation.workloads.replica_sets import get_pods_to_delete, scale_proportionally
from kschedctl.simulation.workloads.stateful_set_pods import StatefulSetPods
from kschedctl.sources.operators.embedded_template import embedded_template_path


def scale(
    api_state: ApiState, workload: Workload, replicas: int, place: Place | None = None, sender: str = ""
) -> None:
    """Set a workload's replica count, even if admission objects. The remaining pods stay on their nodes.

    Raises:
        UsageError: The kind cannot be scaled.
    """
    key = workload_key(workload)
    if not isinstance(workload, Job | ReplicatedWorkload):
        raise UsageError(f"cannot scale {key}: a {key.kind} has no replica count")
    replica_field = "parallelism" if isinstance(workload, Job) else "replicas"
    scaled_workload = replace(workload, spec=replace(workload.spec, **{replica_field: replicas}))
    subresource = "" if isinstance(workload, Job) else "scale"
    if embedded_template_path(workload) is None:  # otherwise it only stands for a custom resource
        api_state.submit(
            AdmissionRequest.write(scaled_workload, workload, subresource=subresource, place=place, sender=sender)
        )
    api_state.put(scaled_workload)
    if (applied_workload := api_state.deployed.get(key)) is not None:
        api_state.deployed[key] = replace(applied_workload, scaled=True)
        return
    if not scale_proportionally(api_state, scaled_workload, workload):
        delete_surplus_pods(api_state, scaled_workload)
    api_state.scaled_workloads.setdefault(key)


def is_in_rollout(store: Store, workload: Workload) -> bool:
    """Return whether a workload has pods of an earlier revision that its controller has yet to replace."""
    return bool(outdated_pods(workload, store.replica_sets_of(workload), store.pods_of))


def resume_controller(api_state: ApiState, workload: Workload) -> None:
    """Let a workload's controller go on from where it is, as applying its current template would."""
    api_state.deployed.setdefault(workload_key(workload), AppliedWorkload(RolloutMode.ROLLING, workload))


def delete_surplus_pods(api_state: ApiState, workload: Workload, *, is_graceful: bool = False) -> None:
    """Delete a workload's surplus pods in the order that its controller uses."""
    if isinstance(workload, StatefulSet):
        while sync_scaled_stateful_set(api_state, workload, is_graceful=is_graceful):
            pass
    else:
        _remove_pods(api_state, _surplus_pods(api_state, workload), is_graceful=is_graceful)


def sync_scaled_stateful_set(api_state: ApiState, stateful_set: StatefulSet, *, is_graceful: bool) -> bool:
    """Delete the pods that one sync does if no update is due, and return whether there were any."""
    pods = StatefulSetPods(api_state, stateful_set)
    if not (pods.condemned or pods.ended):
        return False
    sync = pods.next_sync()
    withdrawn_pods = [pod for pod in pods.condemned if not pods.exists(pod)]
    surplus_pods = [*withdrawn_pods, *pods.with_ordinals(sync.condemned)]
    for pod in (*pods.with_ordinals(sync.ended), *(pod for pod in surplus_pods if pod.is_terminal)):
        api_state.finish_pod(pod)
    _remove_pods(api_state, [pod for pod in surplus_pods if not pod.is_terminal], is_graceful=is_graceful)
    return bool(surplus_pods or sync.ended)


def _remove_pods(api_state: ApiState, pods: Sequence[Pod], *, is_graceful: bool) -> None:
    api_state.submit_deletions(pods)
    for pod in pods:
        api_state.remove(pod, shutdown_mode(api_state, pod) if is_graceful else ShutdownMode.IMMEDIATE)


def _surplus_pods(api_state: ApiState, workload: Workload) -> list[Pod]:
    if replica_count(workload) is None:
        return []
    pods = list(filter(api_state.is_active, api_state.pods_of(workload)))
    size = _desired_count(workload, len(pods))
    if isinstance(workload, Job):
        return job_deletion_order(pods, api_state.order.rank)[: max(len(pods) - size, 0)]
    return get_pods_to_delete(api_state, pods, size, pods)


def create_missing_pods(api_state: ApiState, workload: Workload, max_pods: int | None) -> None:
    """Create a workload's missing pods. Equivalent pods beyond `max_pods` are only counted."""
    if isinstance(workload, StatefulSet):
        _create_missing_replicas(api_state, workload, max_pods)
        return
    all_pods = api_state.pods_of(workload)
    pods = [pod for pod in all_pods if not pod.is_terminating]
    if isinstance(workload, DaemonSet):
        nodes_with_pod = {pod.spec.node_name or pinned_node(pod) for pod in pods}
        nodes = [node for node in api_state.nodes if node.name not in nodes_with_pod]
        used_names = api_state.pod_names_in(workload.namespace)
        create_expansion(api_state, workload, expand_daemon_set(workload, nodes, used_names))
        return
    desired_count = _desired_count(workload, len(pods))
    missing_count = desired_count - len(pods)
    if isinstance(workload, Job) and replaces_only_failed_pods(workload):
        missing_count = desired_count - len(all_pods)
    if missing_count > 0 and (all_pods or not is_paused_before_first_rollout(api_state, workload)):
        create_expansion(api_state, workload, _expand_additional_pods(api_state, workload, missing_count, max_pods))


def _create_missing_replicas(api_state: ApiState, stateful_set: StatefulSet, max_pods: int | None) -> None:
    pods = StatefulSetPods(api_state, stateful_set)
    kept_pods = pods.ended if pods.defers_ended else []
    for pod in () if kept_pods else pods.ended:
        api_state.finish_pod(pod)
    # A terminating pod is recreated once it is gone, unless it was deleted by a scale-down.
    loaded_stateful_set = api_state.loaded.find(StatefulSet, stateful_set.name, stateful_set.namespace) or stateful_set
    existing_ordinals = [
        pod_ordinal(pod.name)
        for pod in (*api_state.pods_of(stateful_set), *kept_pods, *pods.held)
        if not pod.is_terminating or pod_ordinal(pod.name) in desired_ordinals(loaded_stateful_set)
    ]
    create_expansion(api_state, stateful_set, expand_missing_replicas(stateful_set, existing_ordinals, max_pods))


def is_paused_before_first_rollout(api_state: ApiState, workload: Workload) -> bool:
    """Return whether a Deployment is paused before its first ReplicaSet, and so creates no pods."""
    if not isinstance(workload, Deployment) or not is_paused(workload):
        return False
    replica_sets = api_state.replica_sets_of(workload)
    return not any(is_owned_by_deployment(replica_set, workload) for replica_set in replica_sets)


def _desired_count(workload: Workload, active_count: int) -> int:
    """Return the desired number of pods. For a Job, that is at most its remaining completions."""
    if not isinstance(workload, Job):
        return replica_count(workload) or 0
    if idle_reason(workload):
        return 0
    if workload.spec.completions is None and workload.status.succeeded:
        return active_count  # after one success, the remaining pods finish and no new ones start
    return concurrent_pods(workload)


def _expand_additional_pods(
    api_state: ApiState, workload: Workload, additional_count: int, max_pods: int | None
) -> Expansion:
    used_names = api_state.pod_names_in(workload.namespace)
    match workload:
        case Deployment():
            replica_sets = api_state.replica_sets_of(workload)
            deployment = with_effective_template(workload, replica_sets)
            return expand_deployment(deployment, replica_sets, additional_count, used_names, max_pods)
        case ReplicaSet() | ReplicationController():
            return expand_replicas(workload, additional_count, used_names, max_pods)
        case Job():
            existing_count = concurrent_pods(workload) - additional_count
            expansion = expand_job(workload, used_names, None if max_pods is None else existing_count + max_pods)
            return Expansion(expansion.pods[max(existing_count, 0) :], counted=expansion.counted)
        case _:
            return Expansion()


def create_expansion(api_state: ApiState, workload: Workload, expansion: Expansion) -> None:
    """Create the pods of a workload, and the ReplicaSet, Job or PVCs that they need."""
    for obj in expansion.others:
        api_state.create(obj)
    for pod in expansion.pods:
        api_state.create_pod(pod)
    if expansion.counted:
        api_state.extra_copies[workload_key(workload)] = expansion.counted
