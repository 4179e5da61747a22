"""The new pods that a result is about, whichever way they were asked for."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Sequence
from typing import NamedTuple

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.paused_deployments import is_paused
from kschedctl.control_plane.workloads.release import ignored_hooks
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.pod import Pod
from kschedctl.whatif.evaluation.candidates import template_pod


class RequestedPod(NamedTuple):
    """One of some equivalent pods.

    Attributes:
        pod: It, before admission.
        workload: The top of its chain of owners.
        violations: What admission has found.
        is_needed: False for the next pod of an applied workload that creates none now.
    """

    pod: Pod
    workload: WorkloadKey
    violations: Sequence[RuleViolation]
    is_needed: bool = True


def requested_pods(created: CreatedPods) -> list[RequestedPod]:
    """Return the admitted and the refused pods, and one for each applied workload that has sent none."""
    objects = created.session.cluster.objects
    pods = [
        (pod.source or Pod(metadata=pod.metadata, spec=pod.spec), pod.violations)
        for pod in (record.pod for record in created.pods)
        if pod.violations
        or not pod.metadata.creation_timestamp
        or isinstance(pod.source and pod.source.spec, ManifestPodSpec)
    ]
    samples: dict[Hashable, RequestedPod] = {}
    for pod, violations in (*pods, *created.refused):
        manifest_id = id(pod.spec.written.get("spec")) if isinstance(pod.spec, ManifestPodSpec) else 0
        key = pod.namespace, pod.metadata.owner_references or pod.name, manifest_id, violations
        if key not in samples:
            samples[key] = RequestedPod(pod, root_owner(pod, objects), violations)
    sent = {sample.workload for sample in samples.values()}
    return [*samples.values(), *_next_pods(created, sent)]


def _next_pods(created: CreatedPods, sent: Collection[WorkloadKey]) -> Iterator[RequestedPod]:
    """Ask for a pod of each applied workload that is unchanged, or that waits for an earlier step of the release."""
    workloads = [
        obj for obj in created.manifests if isinstance(obj, WORKLOAD_TYPES) and user_facing_key(obj) not in sent
    ]
    if created.simulator is None or not workloads:
        return
    api_state = created.simulator.api_state
    ignored_ids = ignored_hooks(created.manifests, created.cluster.objects)
    waiting = {task.workload for task in created.simulator.tasks if not task.was_pending}
    for manifest in workloads:
        workload = api_state.ownership.workload(workload_key(manifest))
        if workload is None or id(manifest) in ignored_ids:
            continue
        key = user_facing_key(manifest)
        nearby = api_state.nodes if isinstance(workload, DaemonSet) else api_state.replica_sets_of(workload)
        for pod in template_pod(manifest if is_paused(workload) else workload, nearby).pods[:1]:
            violations = created.session.admit(pod).violations
            if key in waiting:  # a later step may bring its classes
                yield RequestedPod(pod, key, [violation for violation in violations if not violation.is_invalid])
            else:
                proven = [violation for violation in violations if violation.is_certain]
                yield RequestedPod(pod, key, proven if replica_count(workload) != 0 else (), is_needed=False)
