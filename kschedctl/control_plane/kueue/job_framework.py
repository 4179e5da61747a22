"""The Workload that Kueue creates for a job, and what admission adds to its pods (upstream `jobframework`)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.kueue.manager import ObjectLister
from kschedctl.control_plane.kueue.waiting import WaitCode, Waiting
from kschedctl.objects.apps import Job
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.kueue import (
    DEFAULT_QUEUE,
    KUEUE_GROUP,
    MIN_PARALLELISM,
    PRIORITY_CLASS_LABEL,
    QUEUE_LABEL,
    KueuePodSet,
    KueueWorkload,
    KueueWorkloadSpec,
    ResourceFlavor,
    WorkloadPriorityClass,
)
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import PodSpec

_SYSTEM_PRIORITIES = {"system-cluster-critical": 2_000_000_000, "system-node-critical": 2_000_001_000}


def job_pod_set(job: Job) -> KueuePodSet:
    """Return the one pod set of a Job."""
    count = 1 if job.spec.parallelism is None else job.spec.parallelism
    return KueuePodSet(
        template=job.spec.template,
        count=count if job.spec.completions is None else min(count, job.spec.completions),
        min_count=parse_int(job.metadata.annotations.get(MIN_PARALLELISM, "")),
    )


def construct_workload(
    metadata: ObjectMeta, job_labels: Mapping[str, str], pod_sets: Sequence[KueuePodSet], objects: ObjectLister
) -> KueueWorkload | Waiting:
    """Return the Workload for a job, or why Kueue cannot create it."""
    priority = _extract_priority(job_labels, pod_sets, objects)
    if isinstance(priority, Waiting):
        return priority
    if name := job_labels.get(PRIORITY_CLASS_LABEL):  # stands in for priorityClassRef
        metadata = replace(metadata, labels={**metadata.labels, PRIORITY_CLASS_LABEL: name})
    spec = KueueWorkloadSpec(tuple(pod_sets), job_labels.get(QUEUE_LABEL) or DEFAULT_QUEUE, priority)
    return KueueWorkload(api_version=f"{KUEUE_GROUP}/v1beta2", kind="Workload", metadata=metadata, spec=spec)


def _extract_priority(
    job_labels: Mapping[str, str], pod_sets: Sequence[KueuePodSet], objects: ObjectLister
) -> int | Waiting:
    if name := job_labels.get(PRIORITY_CLASS_LABEL):
        if workload_class := objects.find(WorkloadPriorityClass, name):
            return workload_class.value
        return Waiting(WaitCode.NO_WORKLOAD, missing_class=("WorkloadPriorityClass", name))
    if name := next(filter(None, (pod_set.template.spec.priority_class_name for pod_set in pod_sets)), None):
        if pod_class := objects.find(PriorityClass, name):
            return pod_class.value
        return _SYSTEM_PRIORITIES.get(name) or Waiting(WaitCode.NO_WORKLOAD, missing_class=("PriorityClass", name))
    return min((pod_class.value for pod_class in objects.all(PriorityClass) if pod_class.global_default), default=0)


def with_flavors(spec: PodSpec, flavors: Iterable[ResourceFlavor]) -> PodSpec:
    """Add the flavors' node labels to the node selector, and their tolerations."""
    selector = dict(spec.node_selector or {})
    tolerations = list(spec.tolerations)
    for flavor in flavors:
        selector |= flavor.spec.node_labels
        tolerations += (toleration for toleration in flavor.spec.tolerations if toleration not in tolerations)
    return replace(spec, node_selector=selector or spec.node_selector, tolerations=tuple(tolerations))
