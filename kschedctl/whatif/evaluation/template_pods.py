"""Build the pod that `explain` evaluates for a workload, as its controller would create it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.errors import Place
from kschedctl.objects.apps import (
    DaemonSet,
    Deployment,
    Job,
    JobStatus,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
)
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.store import Store
from kschedctl.workloads import Expansion, Workload, expand
from kschedctl.workloads.daemon_set import pinned_node
from kschedctl.workloads.replica_sets import expand_deployment, expand_replicas
from kschedctl.workloads.stateful_set import desired_ordinals, expand_stateful_set


def other_gang_members(pod: Pod, workload: Workload, objects: Sequence[TopLevel]) -> tuple[Pod, ...]:
    """Return the workload's other pods if the pod belongs to a pod group."""
    if not pod.spec.pod_group:
        return ()
    used_names = _used_pod_names(workload, objects)
    replica_sets = (o for o in objects if isinstance(o, ReplicaSet))
    workload_pods = expand(workload, replica_sets=replica_sets, taken=used_names).pods
    return tuple(member for member in workload_pods if member.name != pod.name)


def _used_pod_names(workload: Workload, objects: Sequence[TopLevel]) -> set[str]:
    return {o.name for o in objects if isinstance(o, Pod) and o.namespace == workload.namespace}


def template_pod(workload: Workload, objects: Sequence[TopLevel], location: Place | None = None) -> Expansion:
    """Return a workload's first pod, even at 0 replicas, and the objects that it needs.

    A DaemonSet gets one pod per eligible node. A matching ReplicaSet in `objects` is reused, and generated
    names avoid those of existing pods.
    """
    used_names = _used_pod_names(workload, objects)
    match workload:
        case Deployment():
            replica_sets = (o for o in objects if isinstance(o, ReplicaSet))
            return expand_deployment(workload, replica_sets, count=1, used_names=used_names)
        case ReplicaSet() | ReplicationController():
            return expand_replicas(workload, count=1, used_names=used_names)
        case StatefulSet():
            return expand_stateful_set(workload, ordinals=[desired_ordinals(workload).start])
        case DaemonSet():
            return Expansion(tuple(_daemon_set_pods(workload, objects, used_names)))
        case Job():
            spec = replace(workload.spec, parallelism=1, suspend=False)
            expansion = expand(replace(workload, spec=spec, status=JobStatus()), taken=used_names)
        case _:
            expansion = expand(workload, taken=used_names)
    return Expansion(expansion.pods[:1], expansion.others)


def _daemon_set_pods(workload: DaemonSet, objects: Sequence[TopLevel], used_names: set[str]) -> Iterator[Pod]:
    """Yield a pod for each eligible node. It takes the name, and so the place, of the pod that runs there."""
    store = Store(objects)
    running = {pinned_node(pod): pod.name for pod in store.pods_of(workload)}
    for pod in expand(workload, nodes=store.nodes, taken=used_names).pods:
        yield replace(pod, metadata=replace(pod.metadata, name=running.get(pinned_node(pod), pod.name)))
