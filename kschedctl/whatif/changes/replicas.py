"""Create copies of a pod, or additional replicas of a workload."""

from __future__ import annotations

from itertools import count, islice

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import Expansion, Workload, WorkloadKey, generated_names, workload_key
from kschedctl.control_plane.workloads.daemon_set import pin_to_node
from kschedctl.control_plane.workloads.job import expand_cron_job, expand_job
from kschedctl.control_plane.workloads.replica_sets import expand_deployment, expand_replicas
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals, expand_stateful_set
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.errors import UsageError
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.pod import Pod
from kschedctl.simulation.pods.replacement import replacement_pod
from kschedctl.simulation.state.api_state import ApiState


class ReplicaSource(Struct, frozen=True):
    """A pod or workload whose additional pods are counted.

    Attributes:
        source: The pod or workload.
        pods_per_set: The number of its pods per set.
        is_admitted: Whether it is a pod from the cluster, and so has already passed admission.
    """

    source: Pod | Workload
    pods_per_set: int = 1
    is_admitted: bool = False

    @property
    def key(self) -> WorkloadKey:
        """The source's key. An unnamed pod uses its `generateName`."""
        source_key = user_facing_key(self.source)
        return source_key if source_key.name else source_key._replace(name=self.source.metadata.generate_name)


def create_extra_replicas(api_state: ApiState, replica_source: ReplicaSource, replica_count: int) -> list[Pod]:
    """Return additional pods, and create the ReplicaSet, Job or claims that they need.

    Raises:
        UsageError: The source is a DaemonSet.
    """
    expansion = _expand_source(api_state, replica_source.source, replica_count)
    for generated_object in expansion.others:
        api_state.create(generated_object)
    return [api_state.create_generated_claims(_node_name_to_affinity(pod)) for pod in expansion.pods]


def _node_name_to_affinity(pod: Pod) -> Pod:
    """Turn a template's `nodeName` into node affinity, because copies are placed by the scheduler."""
    node = pod.spec.node_name
    return replace(pod, spec=pin_to_node(replace(pod.spec, node_name=""), node)) if node else pod


def needs_own_claims(pod: Pod, replica_source: ReplicaSource) -> bool:
    """Return whether each copy needs its own PVC or ResourceClaim."""
    if isinstance(replica_source.source, StatefulSet) and replica_source.source.spec.volume_claim_templates:
        return True
    has_claim_templates = any(claim.resource_claim_template_name for claim in pod.spec.resource_claims)
    return has_claim_templates or any(volume.ephemeral is not None for volume in pod.spec.volumes)


def _expand_source(api_state: ApiState, pod_or_workload: Pod | Workload, replica_count: int) -> Expansion:
    used_names = api_state.pod_names_in(pod_or_workload.namespace)
    match pod_or_workload:
        case Pod():
            new_pod_names = islice(
                generated_names(f"{pod_or_workload.name or pod_or_workload.metadata.generate_name}-", used_names),
                replica_count,
            )
            return Expansion(tuple(replacement_pod(pod_or_workload, pod_name) for pod_name in new_pod_names))
        case Deployment():
            return expand_deployment(pod_or_workload, api_state.all(ReplicaSet), replica_count, used_names)
        case ReplicaSet() | ReplicationController():
            return expand_replicas(pod_or_workload, replica_count, used_names)
        case StatefulSet():
            name = pod_or_workload.name
            ordinals = desired_ordinals(pod_or_workload)
            next_ordinal = ordinals.stop if f"{name}-{ordinals.start}" in used_names else 0
            free_ordinals = (i for i in count(next_ordinal or ordinals.start) if f"{name}-{i}" not in used_names)
            return expand_stateful_set(pod_or_workload, islice(free_ordinals, replica_count))
        case Job():
            return expand_job(_with_parallelism(pod_or_workload, replica_count), used_names)
        case CronJob():
            job_template = pod_or_workload.spec.job_template
            job = _with_parallelism(Job(metadata=pod_or_workload.metadata, spec=job_template.spec), replica_count)
            spec = replace(pod_or_workload.spec, suspend=False, job_template=replace(job_template, spec=job.spec))
            return expand_cron_job(replace(pod_or_workload, spec=spec), None, used_names)
        case DaemonSet():
            raise UsageError(f"cannot count replicas of {workload_key(pod_or_workload)}: it runs one pod per node")


def _with_parallelism(job: Job, replica_count: int) -> Job:
    spec = replace(job.spec, parallelism=replica_count, completions=replica_count, suspend=False)
    return replace(job, spec=spec, status=type(job.status)())
