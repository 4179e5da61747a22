"""Which pods of a workload are from an earlier revision, if the cluster is in the middle of a rollout."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads.daemon_set import GENERATION_ANNOTATION, GENERATION_LABEL, pinned_node
from kschedctl.control_plane.workloads.paused_deployments import is_paused
from kschedctl.control_plane.workloads.replica_sets import (
    CHANGED_DIGEST,
    is_owned_by_deployment,
    is_same_template,
    replica_set_error,
)
from kschedctl.control_plane.workloads.stateful_set import REVISION_LABEL, desired_ordinals, pod_ordinal
from kschedctl.control_plane.workloads.stateful_set_update import is_deleted_by_update
from kschedctl.control_plane.workloads.workload import Workload, WorkloadKey, uses_on_delete_strategy
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.pod import Pod, PodSpec


def outdated_pods(
    workload: Workload, replica_sets: Sequence[ReplicaSet], get_pods: Callable[[Workload], Sequence[Pod]]
) -> list[Pod]:
    """Return the pods that a live workload's controller has yet to replace, as far as the input shows."""
    pods: list[Pod] = []
    match workload:
        case Deployment() if not is_paused(workload) and (old_sets := _old_replica_sets(workload, replica_sets)):
            pods = [pod for pod in get_pods(workload) if (owner := pod.metadata.controller) and owner.name in old_sets]
        case StatefulSet() if latest_revision := workload.status.update_revision:
            pods = [
                pod
                for pod in _pods_not_at_revision(get_pods(workload), latest_revision)
                if (ordinal := pod_ordinal(pod.name)) in desired_ordinals(workload)
                and is_deleted_by_update(workload, ordinal)
            ]
        case DaemonSet() if not uses_on_delete_strategy(workload):
            pods = _outdated_daemon_pods(workload, get_pods(workload))
    return [pod for pod in pods if not pod.is_terminating]


def _outdated_daemon_pods(daemon_set: DaemonSet, pods: Sequence[Pod]) -> list[Pod]:
    # The revision label of a simulated pod is unlike any real one, so all others would seem outdated.
    real_pods = [pod for pod in pods if pod.metadata.creation_timestamp]
    newest_pod = max(real_pods, key=_generation, default=None)
    if newest_pod is None or not _generation(newest_pod):
        return []
    # A rollback raises the generation too, so only a deletion shows that the first new pod is still to come.
    generation = parse_int(daemon_set.metadata.annotations.get(GENERATION_ANNOTATION, ""), 64) or 0
    is_one_revision = len({pod.metadata.labels.get(REVISION_LABEL) for pod in real_pods}) == 1
    if generation > _generation(newest_pod) and is_one_revision and any(pod.is_terminating for pod in real_pods):
        return real_pods
    return _pods_not_at_revision(real_pods, newest_pod.metadata.labels.get(REVISION_LABEL, ""))


def superseding_deployment(pod: Pod, find_workload: Callable[[WorkloadKey], Workload | None]) -> Deployment | None:
    """Return a pod's Deployment if that is rolling out another template than the pod's."""
    replica_set = _controller_of(pod, find_workload)
    if not isinstance(replica_set, ReplicaSet):
        return None
    deployment = _controller_of(replica_set, find_workload)
    if not isinstance(deployment, Deployment) or is_paused(deployment):
        return None
    return None if is_same_template(deployment.spec.template, replica_set.spec.template) else deployment


def superseding_cron_job(pod: Pod, find_workload: Callable[[WorkloadKey], Workload | None]) -> CronJob | None:
    """Return a pod's CronJob if its next Job would have another pod spec than the pod's Job."""
    job = _controller_of(pod, find_workload)
    if not isinstance(job, Job):
        return None
    cron_job = _controller_of(job, find_workload)
    if isinstance(cron_job, CronJob) and cron_job.spec.job_template.spec.template.spec != job.spec.template.spec:
        return cron_job
    return None


def _controller_of(obj: Pod | Workload, find_workload: Callable[[WorkloadKey], Workload | None]) -> Workload | None:
    owner = obj.metadata.controller
    return find_workload(WorkloadKey(owner.kind, obj.namespace, owner.name)) if owner else None


def rolled_back_pods(daemon_set: DaemonSet, live: DaemonSet, pods: Sequence[Pod]) -> list[Pod]:
    """Return the outdated pods of an unfinished rollout whose revision the new template seems to return to.

    The input has no ControllerRevisions, so only images and requests can be compared.
    """
    template = daemon_set.spec.template
    if template.kschedctl_digest == CHANGED_DIGEST or _looks_like(live.spec.template.spec, template.spec):
        return []
    return [pod for pod in outdated_pods(live, (), lambda _: pods) if _looks_like(pod.spec, template.spec)]


def _looks_like(spec: PodSpec, template: PodSpec) -> bool:
    containers = {container.name: container for container in spec.containers}
    return all(
        (other := containers.get(container.name)) is not None
        and other.image == container.image
        and other.resources.requests == container.resources.limits | container.resources.requests
        for container in template.containers
    )


def remaining_rollout(
    workload: Workload, pods: Sequence[Pod], old_revision_pods: Sequence[Pod], desired_pods: Sequence[Pod]
) -> tuple[Sequence[Pod], Sequence[Pod]]:
    """Return the `desired_pods` that a rollout may yet create, and the existing `pods` that are up to date."""
    outdated_names = {pod.name for pod in old_revision_pods}
    updated_pods = [pod for pod in pods if pod.name not in outdated_names and not pod.is_terminating]
    if not updated_pods or isinstance(workload, Deployment):
        return desired_pods, updated_pods
    slot_key: Callable[[Pod], str] = pinned_node if isinstance(workload, DaemonSet) else lambda pod: pod.name
    filled_slots = set(map(slot_key, updated_pods)) & set(map(slot_key, desired_pods))
    revision = updated_pods[0].metadata.labels.get(REVISION_LABEL)
    return (
        [_with_revision(pod, revision) for pod in desired_pods if slot_key(pod) not in filled_slots],
        [pod for pod in updated_pods if slot_key(pod) in filled_slots],
    )


def _with_revision(pod: Pod, revision: str | None) -> Pod:
    """Replace the simulated revision label with the real one."""
    labels = {**pod.metadata.labels, REVISION_LABEL: revision} if revision else pod.metadata.labels
    return replace(pod, metadata=replace(pod.metadata, labels=labels))


def _old_replica_sets(deployment: Deployment, replica_sets: Sequence[ReplicaSet]) -> set[str]:
    """Name the ReplicaSets that are being scaled down. Among equivalent templates, the newest is current."""
    owned = [replica_set for replica_set in replica_sets if is_owned_by_deployment(replica_set, deployment)]
    active_names = {replica_set.name for replica_set in owned if replica_set.spec.replicas != 0}
    if replica_set_error(deployment) and all(replica_set.metadata.creation_timestamp for replica_set in owned):
        return active_names  # neither the cluster nor a simulation has created the current one
    owned.sort(
        key=lambda replica_set: (replica_set.name in active_names, replica_set.metadata.creation_timestamp or ""),
        reverse=True,
    )
    for replica_set in owned if len(owned) > 1 else ():
        if is_same_template(deployment.spec.template, replica_set.spec.template):
            return active_names - {replica_set.name}
    return set()


def _pods_not_at_revision(pods: Sequence[Pod], latest_revision: str) -> list[Pod]:
    """Skip simulated pods, which have no creation time. Their revision labels differ from the real ones."""
    return [
        pod
        for pod in pods
        if pod.metadata.creation_timestamp
        and pod.metadata.labels.get(REVISION_LABEL, latest_revision) != latest_revision
    ]


def _generation(pod: Pod) -> int:
    return parse_int(pod.metadata.labels.get(GENERATION_LABEL, ""), 64) or 0
