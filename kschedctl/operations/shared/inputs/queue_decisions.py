"""Kueue's decisions for `explain` and `preempt`: for the workload of one pod, and for all that wait."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.kueue.diagnosis import owner_key, recorded_status
from kschedctl.control_plane.kueue.unmodeled import UnmodeledFeatures
from kschedctl.control_plane.kueue.wording import recorded_wait_wording
from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.queue.timed_changes import to_api_pod
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.job import concurrent_pods, expand_job
from kschedctl.control_plane.workloads.queued_jobs import queued_job
from kschedctl.diagnosis.findings.checks.queues import admission_findings, unmodeled_features
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.objects.apps import Job
from kschedctl.objects.kueue import KueueWorkload, is_queued
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.kueue.build import cause_text, kueue_decision, without_workload
from kschedctl.reports.kueue.model import KueueDecision
from kschedctl.simulation.controllers.kueue import KueueController
from kschedctl.simulation.stages import BlockReason, Stage
from kschedctl.simulation.workloads.queue_admission import RECORDED_WAIT, QueueAdmission, try_admission


class WaitingWorkload(Struct, frozen=True):
    """A workload that waits in a queue now.

    Attributes:
        key: Its Job or custom resource.
        pods: The number of pods that it lacks.
        reason: Why it waits.
        decision: The details. None if the input lacks the queues.
        findings: What limits the simulation.
        is_certain: False if the cluster does not show that it waits for a reason.
    """

    key: WorkloadKey
    pods: int
    reason: BlockReason
    decision: KueueDecision | None = None
    findings: tuple[Finding, ...] = ()
    is_certain: bool = True


def decision_for_pod(cluster: Cluster, pod: Pod | PodRecord) -> KueueDecision | None:
    """Return Kueue's decision for the workload of a pod, or None if it has none."""
    session = cluster.session
    admitted_pod = session.admit_for_evaluation(pod) if isinstance(pod, Pod) else pod.pod
    if isinstance(admitted_pod, AdmissionRejection):
        return None
    admission = try_admission(session, [api_pod := to_api_pod(admitted_pod)])
    return _decision(cluster, admission, api_pod)


def _decision(cluster: Cluster, admission: QueueAdmission, pod: Pod) -> KueueDecision | None:
    admission.manager.evicted = {}  # as if the victims had terminated
    result = admission.admit_pod(pod)
    reason = result if isinstance(result, BlockReason) else None
    if (workload := admission.workload_of(pod)) is not None:
        is_undecided = workload.assigned is None and reason is None
        return None if is_undecided else _workload_decision(admission, workload, reason)
    job = queued_job(pod.metadata, cluster.session.cluster.objects.find)
    return without_workload(job.display_key, job.queue_name, reason) if job and reason else None


def _workload_decision(admission: QueueAdmission, workload: WorkloadInfo, reason: BlockReason | None) -> KueueDecision:
    decision = kueue_decision(admission.manager, workload, reason)
    is_job = decision.workload.kind == "Job"
    return replace(decision, pods_that_fit=admission.manager.pods_that_fit(workload) or None) if is_job else decision


def waiting_workloads(cluster: Cluster, namespace: str | None, only: WorkloadKey | None) -> Iterator[WaitingWorkload]:
    """Yield the Workloads that wait and have no pods yet, and the suspended Jobs in queues that have no Workload."""
    session = cluster.session
    objects = cluster.session.cluster.objects

    def is_selected(key: WorkloadKey) -> bool:
        return namespace in (None, key.namespace) and only in (None, key)

    owners = {owner_key(source): source for source in objects.all(KueueWorkload).values()}
    sources = [source for key, source in owners.items() if is_selected(key) and _waits_without_pods(cluster, source)]
    pods = _pods_of_jobs_without_workload(cluster, owners, is_selected)
    if not KueueController.is_needed(objects):
        yield from _without_queues(cluster, sources, list(pods))
        return
    if not sources and not pods:
        return
    admission = try_admission(session, list(pods.values()))
    features = unmodeled_features(session, admission)
    workloads = [admission.manager.workloads.get((source.namespace, source.name)) for source in sources]
    for key, pod in pods.items():
        workloads.append(workload := admission.workload_of(pod))
        if workload is None and isinstance(reason := admission.admit_pod(pod), BlockReason):
            text_reason = replace(reason, text=cause_text(reason))
            yield WaitingWorkload(key, _job_size(cluster, key), text_reason, _decision(cluster, admission, pod))
    for workload in filter(None, workloads):
        yield _waiting_workload(admission, features, workload)


def _waits_without_pods(cluster: Cluster, source: KueueWorkload) -> bool:
    key = owner_key(source)
    is_for_gated_pods = key.kind == "Pod" or (key.kind == "Workload" and source.metadata.owner_references)
    return source.is_waiting and not is_for_gated_pods and not cluster.records.store.descendant_pods(key)


def _pods_of_jobs_without_workload(
    cluster: Cluster, owners: Container[WorkloadKey], is_selected: Callable[[WorkloadKey], bool]
) -> dict[WorkloadKey, Pod]:
    """Return one pod of each suspended Job in a queue, unless it or its owner is among the `owners` of Workloads."""
    return {
        key: expansion.pods[0]
        for job in cluster.session.cluster.objects.all(Job).values()
        if job.spec.suspend and is_queued(job) and (key := workload_key(job)) not in owners and is_selected(key)
        if not any(
            WorkloadKey(owner.kind, job.namespace, owner.name) in owners for owner in job.metadata.owner_references
        )
        if (expansion := expand_job(job, max_pods=1)).pods
    }


def _waiting_workload(
    admission: QueueAdmission, features: UnmodeledFeatures, workload: WorkloadInfo
) -> WaitingWorkload:
    key = owner_key(workload.source)
    pod_count = sum(pod_set.count for pod_set in workload.pod_sets)
    findings = tuple(admission_findings(admission, features, [workload]))
    if (hold_reason := admission.hold_reason(workload)) is None:
        text = f"it is still suspended, although it fits the quota of ClusterQueue {workload.cluster_queue}"
        reason = BlockReason(Stage.HOLD, "kueue-not-admitted-yet", None, text)
        return WaitingWorkload(key, pod_count, reason, None, findings, is_certain=False)
    decision = _workload_decision(admission, workload, hold_reason)
    return WaitingWorkload(key, pod_count, replace(hold_reason, text=decision.cause), decision, findings)


def _job_size(cluster: Cluster, key: WorkloadKey) -> int:
    job = cluster.session.cluster.objects.find(Job, key.name, key.namespace)
    return concurrent_pods(job) if job else 1


def _without_queues(
    cluster: Cluster, sources: list[KueueWorkload], jobs: list[WorkloadKey]
) -> Iterator[WaitingWorkload]:
    """Quote the Workloads' statuses, because the input lacks what a simulation needs."""
    unknown_text = "it waits for Kueue, and the input lacks its queues"
    for source in sources:
        status = recorded_status(source)
        queue = WorkloadKey("LocalQueue", source.namespace, source.spec.queue_name)
        text = f"{queue}: {status}" if status else unknown_text
        wording = recorded_wait_wording(source.namespace, status) if status else None
        reason = BlockReason(Stage.HOLD, RECORDED_WAIT, queue, text, wording=wording)
        pod_count = sum(pod_set.count for pod_set in source.spec.pod_sets)
        yield WaitingWorkload(owner_key(source), pod_count, reason, is_certain=bool(status))
    for key in jobs:
        reason = BlockReason(Stage.HOLD, "kueue-not-evaluated", None, unknown_text)
        yield WaitingWorkload(key, _job_size(cluster, key), reason, is_certain=False)
