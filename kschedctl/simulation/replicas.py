"""Scale workloads, creating and deleting pods as their controllers would."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.objects.apps import DaemonSet, Deployment, Job, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.simulation.world import World
from kschedctl.workloads import Expansion, Workload, key_of, replicas_of
from kschedctl.workloads.daemon_set import expand_daemon_set, pinned_node
from kschedctl.workloads.deletion_order import job_deletion_order, replica_deletion_order
from kschedctl.workloads.job import concurrent_pods, expand_job, replaces_ended_only, why_idle
from kschedctl.workloads.paused import as_it_runs, is_paused
from kschedctl.workloads.replicated import expand_deployment, expand_replicas, is_owned
from kschedctl.workloads.stateful_set import missing_members, ordinal_of, ordinals_of
from kschedctl.workloads.workload import Replicated


def scale(world: World, workload: Workload, replicas: int) -> None:
    """Set a workload's replica count. The remaining pods stay on their nodes.

    Raises:
        UsageError: The kind cannot be scaled.
    """
    key = key_of(workload)
    if not isinstance(workload, Job | Replicated):
        raise UsageError(f"cannot scale {key}: a {key.kind} has no replica count")
    field = "parallelism" if isinstance(workload, Job) else "replicas"
    resized = replace(workload, spec=replace(workload.spec, **{field: replicas}))
    world.put(resized)
    if (applied := world.deployed.get(key)) is not None:
        world.deployed[key] = replace(applied, scaled=True)
        return
    take_superfluous(world, resized)
    world.resized.setdefault(key)


def take_superfluous(world: World, workload: Workload) -> None:
    """Delete a workload's surplus pods in the order that its controller uses."""
    if isinstance(workload, StatefulSet):
        ordinals = ordinals_of(workload)
        for pod in world.pods_of(workload):
            if ordinal_of(pod.name) not in ordinals and world.is_active(pod):
                world.remove(pod)
        return
    if isinstance(workload, DaemonSet):
        return
    pods = list(filter(world.is_active, world.pods_of(workload)))
    in_order = job_deletion_order if isinstance(workload, Job) else replica_deletion_order
    for pod in in_order(pods)[: max(len(pods) - _desired_count(workload, len(pods)), 0)]:
        world.remove(pod)


def add_missing(world: World, workload: Workload, most: int | None) -> None:
    """Create a workload's missing pods. Equivalent pods beyond `most` are only counted."""
    if isinstance(workload, StatefulSet):
        # A terminating pod is recreated once it is gone, unless it was deleted by a scale-down.
        loaded = world.loaded.find(StatefulSet, workload.name, workload.namespace) or workload
        existing = [
            ordinal_of(pod.name)
            for pod in world.pods_of(workload)
            if not pod.is_terminating or ordinal_of(pod.name) in ordinals_of(loaded)
        ]
        create(world, workload, missing_members(workload, existing, most))
        return
    present = world.pods_of(workload)
    pods = [p for p in present if not p.is_terminating]
    if isinstance(workload, DaemonSet):
        served = {pod.spec.node_name or pinned_node(pod) for pod in pods}
        nodes = [node for node in world.nodes if node.name not in served]
        create(world, workload, expand_daemon_set(workload, nodes, world.names_in(workload.namespace)))
        return
    wanted = _desired_count(workload, len(pods))
    missing = wanted - len(pods)
    if isinstance(workload, Job) and replaces_ended_only(workload):
        missing = wanted - len(present)
    if missing > 0 and (present or not waits_for_its_first_rollout(world, workload)):
        create(world, workload, _more(world, workload, missing, most))


def waits_for_its_first_rollout(world: World, workload: Workload) -> bool:
    """Return whether a Deployment is paused before its first ReplicaSet, and so creates no pods."""
    if not isinstance(workload, Deployment) or not is_paused(workload):
        return False
    return not any(is_owned(replica_set, workload) for replica_set in world.replica_sets_of(workload))


def _desired_count(workload: Workload, active: int) -> int:
    """Return the desired number of pods. For a Job, that is at most its remaining completions."""
    if not isinstance(workload, Job):
        return replicas_of(workload) or 0
    job = workload
    if why_idle(job):
        return 0
    if job.spec.completions is None and job.status.succeeded:
        return active  # after one success, the remaining pods finish and no new ones start
    return concurrent_pods(job)


def _more(world: World, workload: Workload, count: int, most: int | None) -> Expansion:
    taken = world.names_in(workload.namespace)
    match workload:
        case Deployment():
            replica_sets = world.replica_sets_of(workload)
            return expand_deployment(as_it_runs(workload, replica_sets), replica_sets, count, taken, most)
        case ReplicaSet() | ReplicationController():
            return expand_replicas(workload, count, taken, most)
        case Job():
            existing = concurrent_pods(workload) - count
            expansion = expand_job(workload, taken, None if most is None else existing + most)
            return Expansion(expansion.pods[max(existing, 0) :], counted=expansion.counted)
        case _:
            return Expansion()


def create(world: World, workload: Workload, expansion: Expansion) -> None:
    """Create the pods of a workload, and the ReplicaSet, Job or PVCs that they need."""
    for obj in expansion.others:
        world.create(obj)
    for pod in expansion.pods:
        world.create_pod(pod)
    if expansion.counted:
        world.counted[key_of(workload)] = expansion.counted
