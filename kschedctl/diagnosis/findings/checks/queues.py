"""Checks for pods in Kueue's queues whose admission is not, or not fully, simulated."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from kschedctl.control_plane.admission.defaults import NAMESPACE_NAME_LABEL
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.scheduler.queue.timed_changes import to_api_pod
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.job import idle_reason
from kschedctl.control_plane.workloads.queued_jobs import UNMANAGED_NAMESPACES, QueuedJob, queued_job
from kschedctl.control_plane.workloads.workload import setting_of
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.refusal_words import uses_missing
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, ClusterInput, CreatedPods, SettledCluster
from kschedctl.diagnosis.findings.wording import agreeing, title_of, titles_of
from kschedctl.objects.apps import Deployment, Job
from kschedctl.objects.core import Namespace
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE, kind_of
from kschedctl.objects.kueue import QUEUE_LABEL, ClusterQueue, Cohort, KueueWorkload, LocalQueue, is_queued
from kschedctl.objects.reporting.mismatch import Mismatch, mismatch_settings, missing_object
from kschedctl.objects.text.phrases import as_sentence, format_names, join_with_or, plural
from kschedctl.products.add_on_versions import KUEUE, KUEUE_MANIFEST_DEFAULTS
from kschedctl.products.config_map_settings import KUEUE_CONFIGURATION
from kschedctl.simulation.controllers.kueue import QUEUE_KINDS, KueueController, admission_of
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.simulation.stages import BlockReason, Stage

if TYPE_CHECKING:
    from kschedctl.control_plane.apiserver.state import AdmissionInputs
    from kschedctl.control_plane.kueue.unmodeled import UnmodeledFeatures
    from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
    from kschedctl.simulation.session import Session
    from kschedctl.simulation.workloads.queue_admission import QueueAdmission

QUEUE_NOT_EVALUATED = register(
    "queue-not-evaluated",
    Stage.HOLD,
    Weight.UNKNOWN,
    "A workload is in a Kueue queue, but the input lacks some of Kueue's objects. The answer is no if a snapshot "
    "shows that the cluster has ClusterQueues but no LocalQueue.",
    "Kueue may not admit {}",
    "Take a new snapshot with the role that kschedctl snapshot rbac prints, which can read Kueue's objects",
    excuse=Excuse.SHARED,
)
QUEUE_FEATURE = register(
    "queue-feature-ignored",
    Stage.HOLD,
    Weight.UNKNOWN,
    "A feature of Kueue that is not simulated applies: fair sharing, topology-aware scheduling, admission checks, "
    "MultiKueue, resource transformations, `waitForPodsReady`, elastic jobs, or a default of a version after 0.17.",
    "Kueue may decide otherwise for {}",
    "Read Kueue's decision in the status of the Workload, once that exists",
    excuse=Excuse.SHARED,
)
QUEUE_DIFFERS = register(
    "queue-differs",
    Stage.HOLD,
    Weight.UNKNOWN,
    "A Workload waits in the cluster, although the simulation of Kueue admits it.",
    "Kueue has not admitted {}",
    "Check that Kueue's controller runs, and read its reason in the status of the Workload",
    excuse=Excuse.SHARED,
)
QUEUE_ENDLESS = register(
    "queue-endless-preemption",
    Stage.HOLD,
    Weight.UNKNOWN,
    "Depending on timing, Kueue can preempt and admit the same Workload without end, while the preemptor waits.",
    "Kueue may preempt {} endlessly",
    "Change the priorities, or the preemption policies of the ClusterQueues",
    excuse=Excuse.SHARED,
)
QUEUE_WAITING = register(
    "queue-waiting",
    Stage.HOLD,
    Weight.NOTE,
    "A workload that waited in a queue before still waits, and so has no pods. Reported if nothing changes, or if "
    "the change concerns queues and creates no pod.",
    "{} still waits in a queue",
)
QUEUE_STUCK = register(
    "queue-stuck",
    Stage.HOLD,
    Weight.BLOCKER,
    "A simulation without changes finds a workload that Kueue never admits, however long it waits.",
    "Kueue never admits {}",
    "Search for a fix",
    excuse=Excuse.SHARED,
)
QUEUE_PREEMPTS = register("queue-preempts", Stage.HOLD, Weight.NOTE, "Kueue preempts admitted Workloads.")


@runs_on(CreatedPods)
def queued_workloads(created: CreatedPods) -> Iterator[Finding]:
    """Report what the input or the model lacks for the workloads that Kueue admits."""
    objects = created.session.cluster.objects
    pods = list({record.pod_class.index: record.pod for record in created.pods}.values())
    if not KueueController.is_needed(objects):
        jobs = (queued_job(pod.metadata, objects.find) for pod in pods)
        yield from _missing_kinds(created, [job for job in jobs if job is not None and not _is_running(job)])
        return
    # Most clusters have no Kueue.
    from kschedctl.simulation.workloads.queue_admission import try_admission

    if created.simulator is not None:
        admission = admission_of(created.simulator.controllers)
    else:
        queued_pods = [to_api_pod(pod) for pod in pods if KueueController.selects_in(pod.metadata, objects)]
        admission = try_admission(created.session, queued_pods) if queued_pods else None
    if admission is not None:
        yield from _decision_findings(created, admission)


def _configuration(inputs: AdmissionInputs) -> Field:
    """Return Kueue's configuration from the manifests, or else from an export. Otherwise, it is unset."""
    raw_input = inputs.release.raw_input
    documents = (document.data for document in (raw_input.documents if raw_input else ()))
    if not (text := inputs.cluster.exported.setting(KUEUE_CONFIGURATION, documents)):
        return Field("", None)
    from kschedctl.control_plane.kueue.configuration import parse_configuration

    return parse_configuration(text)


@runs_on(CreatedPods)
def jobs_without_queue(created: CreatedPods) -> Iterator[Finding]:
    """Doubt the new Jobs that name no queue, in the namespaces in which Kueue manages even those."""
    objects = created.session.cluster.objects
    new_pods = (record.pod for record in created.pods if not record.pod.metadata.creation_timestamp)
    job_pods = [pod for pod in new_pods if (owner := pod.metadata.controller) and owner.kind == "Job"]
    for namespace, pods in group_pairs((pod.metadata.namespace, pod) for pod in job_pods).items():
        if not (evidence := _manages_all_jobs(created, namespace)):
            continue
        if keys := sorted({created.workload_of(pod) for pod in pods if not queued_job(pod.metadata, objects.find)}):
            yield QUEUE_FEATURE.finding(
                f"Kueue may suspend {titles_of(keys)}, which {agreeing(keys, 'names', 'name')} no queue",
                keys,
                evidence=[evidence],
                next_step=f"Add the label {QUEUE_LABEL}",
                can_change="yes",
            )


def _manages_all_jobs(created: CreatedPods, namespace: str) -> str:
    """Return the evidence that `manageJobsWithoutQueueName` applies in a namespace, or an empty string."""
    objects = created.session.cluster.objects
    configuration = created.session.admission_inputs.cached(_configuration)
    if configuration.is_set:
        if not configuration["manageJobsWithoutQueueName"].is_true or namespace in UNMANAGED_NAMESPACES:
            return ""
        from kschedctl.control_plane.kueue.configuration import manages_namespace

        labels = (objects.find(Namespace, namespace) or Namespace()).metadata.labels
        is_managed = manages_namespace(configuration, labels | {NAMESPACE_NAME_LABEL: namespace})
        return "Its configuration has manageJobsWithoutQueueName." if is_managed else ""
    for workload in objects.all(KueueWorkload).values():
        owner = workload.metadata.controller
        if workload.namespace == namespace and not workload.spec.queue_name and owner and owner.kind == "Job":
            job = objects.find(Job, owner.name, namespace)
            if job and job.spec.suspend and workload.is_waiting and not is_queued(job):
                return f"It holds Job {job.full_name}, as it does with manageJobsWithoutQueueName."
    return ""


def _configured_charges(configuration: Field, workloads: Sequence[WorkloadInfo]) -> Iterator[Finding]:
    from kschedctl.control_plane.kueue.configuration import further_charges
    from kschedctl.control_plane.kueue.diagnosis import owner_key

    charges = ((name, owner_key(each.source)) for each in workloads for name in further_charges(configuration, each))
    for name, keys in group_pairs(charges).items():
        yield QUEUE_FEATURE.finding(
            f"{name} in Kueue's configuration is not simulated",
            dict.fromkeys(keys),
            evidence=[f"Kueue may therefore decide differently for {titles_of(list(dict.fromkeys(keys)))}."],
        )


def _decision_findings(created: CreatedPods, admission: QueueAdmission) -> Iterator[Finding]:
    """Report what makes Kueue's simulated decisions uncertain, and which Workloads it preempts."""
    from kschedctl.control_plane.kueue.diagnosis import owner_key

    workloads = list(admission.decided)
    configuration = created.session.admission_inputs.cached(_configuration)
    yield from admission_findings(admission, unmodeled_features(created.session, admission), workloads)
    new_workloads = [workload for workload in workloads if workload.source.status.admission is None]
    if configuration.is_set:
        yield from _configured_charges(configuration, new_workloads)
    if new_workloads and (gap := _unknown_usage(created.cluster, new_workloads)):
        yield QUEUE_NOT_EVALUATED.finding(gap, [owner_key(workload.source) for workload in new_workloads])
    for victim in admission.manager.endless_with_other_timing():
        key = owner_key(victim.source)
        yield QUEUE_ENDLESS.finding(
            f"Kueue may preempt {title_of(key)} again and again",
            [key],
            evidence=["It can win back its quota after each preemption, while the preemptor waits."],
        )
    victims = [owner_key(workload.source) for workload in admission.manager.workloads.values() if workload.preemptions]
    if victims and created.simulator is not None:  # a report on one pod lists them itself
        yield QUEUE_PREEMPTS.finding(f"Kueue preempts {titles_of(victims)}", victims)


@runs_on(AppliedObjects)
def manifests_under_later_kueue(applied: AppliedObjects) -> Iterator[Finding]:
    """Report the manifests that the cluster's version of Kueue treats otherwise than the simulated one."""
    release = applied.release
    if release.raw_input is None:
        return
    live = applied.cluster.session.admission_inputs.cluster.store
    deployments = (obj for obj in release.objects if isinstance(obj, Deployment))
    version = KUEUE.version(deployments) or KUEUE.version(live.all(Deployment).values())
    if not (rows := [row for row in KUEUE_MANIFEST_DEFAULTS if row.holds_in(version)]):
        return
    from kschedctl.control_plane.kueue.unmodeled import manifest_traits

    for document in release.raw_input.documents:
        manifest = Field("", document.data)
        namespace = manifest.at("metadata.namespace").text or release.namespace
        traits = set(manifest_traits(manifest, namespace, live))
        for row in (row for row in rows if traits.intersection(row.traits)):
            key = WorkloadKey(manifest["kind"].text, namespace, manifest.at("metadata.name").text)
            if (kind := kind_of(manifest["apiVersion"].text, key.kind)) and not kind.namespaced:
                key = key._replace(namespace="")
            yield QUEUE_FEATURE.finding(
                f"the cluster's Kueue treats {title_of(key)} differently from the simulated version",
                [key],
                evidence=[f"Kueue {'.'.join(map(str, version))} {row.effect}."],
                place=document.place,
                next_step=row.next_step,
            )


@runs_on(SettledCluster)
def workloads_left_waiting(settled: SettledCluster) -> Iterator[Finding]:
    """Report the Workloads that wait without pods, which no list of pending pods shows."""
    result = settled.result
    spec = settled.result.spec
    admission = admission_of(result.simulator.controllers)
    is_unchanged = not (spec.manifests or spec.changes or spec.pruned)
    if settled.is_preparation or spec.spares_others or not KueueController.is_needed(result.api_state):
        return
    if not is_unchanged and (admission is None or not admission.has_changed_queues()):
        return
    if any(task.origin is PodOrigin.NEW for task in result.tasks) and not spec.changes:
        return  # the question is about those pods
    from kschedctl.simulation.workloads.queue_admission import try_admission

    stuck_reasons, waiting_reasons = _hold_reasons(settled, admission or try_admission(result.session))
    yield from _hold_findings(stuck_reasons, is_blocker=is_unchanged)
    yield from _hold_findings(waiting_reasons, is_blocker=False)


def _hold_reasons(
    settled: SettledCluster, admission: QueueAdmission
) -> tuple[dict[WorkloadKey, BlockReason], dict[WorkloadKey, BlockReason]]:
    """Return why Kueue holds workloads without pods: first those that it never admits, then the others."""
    from kschedctl.control_plane.kueue.diagnosis import owner_key

    api_state = settled.result.api_state
    stuck_reasons = {}
    waiting_reasons = {}
    for workload in admission.manager.workloads.values():
        key = owner_key(workload.source)
        code = workload.waiting.code
        if key.kind in ("Pod", "Workload") or api_state.descendant_pods(key) or not workload.source.spec.active:
            continue
        if reason := admission.hold_reason(workload):
            if workload.assigned is None and not code.is_temporary and not code.is_paused:
                stuck_reasons[key] = reason
            else:
                waiting_reasons[key] = reason
    return stuck_reasons, waiting_reasons


def _hold_findings(reasons: Mapping[WorkloadKey, BlockReason], *, is_blocker: bool) -> Iterator[Finding]:
    """Report held workloads in one finding, with the reason of the first."""
    if not reasons:
        return
    key, reason = next(iter(reasons.items()))
    queue = title_of(reason.blocker) if reason.blocker else "Kueue"
    others = list(reasons)[1:]
    evidence = [
        as_sentence(reason.text),
        f"{titles_of(others)} {agreeing(others, 'waits', 'wait')} too." if others else "",
    ]
    if is_blocker:
        yield QUEUE_STUCK.finding(
            f"{queue} can never admit {title_of(key)}", reasons, evidence=evidence, blocks=reasons, command=["explain"]
        )
    else:
        yield QUEUE_WAITING.finding(f"{title_of(key)} still waits for {queue}", reasons, evidence=evidence)


def _is_running(job: QueuedJob) -> bool:
    """Return whether a Job was admitted before, so that its replacement pods need no admission."""
    return isinstance(job.controller, Job) and bool(job.controller.metadata.uid) and not job.controller.spec.suspend


def _missing_kinds(created: CreatedPods, jobs: Sequence[QueuedJob]) -> Iterator[Finding]:
    if not jobs:
        return
    cluster = created.cluster
    objects = created.session.cluster.objects
    missing = [kind for kind in QUEUE_KINDS if not objects.has_any(kind)]
    keys = list(dict.fromkeys(job.display_key for job in jobs))
    is_unknown = any(LocalQueue in kinds for kinds in (cluster.absent, cluster.gaps, cluster.unstored))
    is_proven = missing == [LocalQueue] and not is_unknown
    label = setting_of(keys[0], "metadata", "labels", QUEUE_LABEL)
    queue = missing_object(LocalQueue, jobs[0].queue_name, jobs[0].namespace)
    queue_key = WorkloadKey("LocalQueue", jobs[0].namespace, jobs[0].queue_name)
    if is_proven:
        yield QUEUE_NOT_EVALUATED.finding(
            uses_missing(keys, queue_key),
            keys,
            evidence=["The cluster has no LocalQueue at all, so Kueue never admits it."],
            weight=Weight.BLOCKER,
            blocks=keys,
            settings=mismatch_settings([Mismatch(label, queue)]),
            next_step=f"Create {title_of(queue_key)}, and set its spec.clusterQueue to one of the ClusterQueues",
            commands=["kubectl get clusterqueues"],
        )
    else:
        yield QUEUE_NOT_EVALUATED.finding(
            f"Kueue must admit {titles_of(keys)}, but the input has no "
            f"{join_with_or([kind.__name__ for kind in missing])}",
            keys,
            evidence=[f"The pods use LocalQueue {queue_key.name}, and are counted as if Kueue admitted them."],
        )


def unmodeled_features(session: Session, admission: QueueAdmission) -> UnmodeledFeatures:
    """Return what finds the features that apply to the Workloads of a cluster, and are not simulated."""
    from kschedctl.control_plane.kueue.unmodeled import UnmodeledFeatures

    configuration = session.admission_inputs.cached(_configuration)
    return UnmodeledFeatures(admission.manager, configuration, session.cluster.looked_at)


def admission_findings(
    admission: QueueAdmission, features: UnmodeledFeatures, workloads: Sequence[WorkloadInfo]
) -> Iterator[Finding]:
    """Yield the findings about Kueue's decisions for some Workloads."""
    from kschedctl.control_plane.kueue.diagnosis import owner_key, recorded_status

    keys_by_feature: dict[tuple[str, str], list[WorkloadKey]] = {}
    for workload in workloads:
        key = owner_key(workload.source)
        status = recorded_status(workload.source)
        recorded_status_text = as_sentence(f"Its Workload records: {status}") if status else ""
        for feature in (own_features := list(features.of(workload))):
            keys_by_feature.setdefault((feature, recorded_status_text), []).append(key)
        if workload.assigned is not None and not own_features and admission.contradicting_record(workload):
            yield QUEUE_DIFFERS.finding(
                f"Kueue has not admitted {title_of(key)}, although it fits the quota in the simulation",
                [key],
                evidence=[recorded_status_text],
                commands=[_describe_workloads(key)],
            )
    for (feature, recorded_status_text), keys in keys_by_feature.items():
        yield QUEUE_FEATURE.finding(
            f"{feature} is not simulated",
            keys,
            evidence=[f"Kueue may therefore decide differently for {titles_of(keys)}.", recorded_status_text],
            commands=[_describe_workloads(keys[0])],
        )


def _describe_workloads(owner: WorkloadKey) -> str:
    return shlex.join(["kubectl", "describe", "workloads.kueue.x-k8s.io", "-n", owner.namespace])


def _unknown_usage(cluster: ClusterInput, workloads: Sequence[WorkloadInfo]) -> str:
    """Return the evidence that the input does not show all quota or all of its use, or an empty string."""
    if unread := [KIND_BY_TYPE[kind].resource for kind in (KueueWorkload, Cohort) if kind in cluster.gaps]:
        return f"{format_names(unread)} could not be read, so the unused quota is unknown"
    loaded = cluster.session.autoscaling.loaded.objects
    queue_names = {workload.cluster_queue for workload in workloads}
    admissions = [obj.status.admission for obj in loaded if isinstance(obj, KueueWorkload)]
    for obj in loaded:
        if isinstance(obj, ClusterQueue) and obj.name in queue_names and (count := obj.status.reserving_workloads):
            present = sum(admission is not None and admission.cluster_queue == obj.name for admission in admissions)
            if present < count:
                return (
                    f"ClusterQueue {obj.name} reserves quota for {plural(count, 'Workload')}, but the input has "
                    f"{present}"
                )
        is_started = isinstance(obj, Job) and is_queued(obj) and not (obj.spec.suspend or idle_reason(obj))
        if is_started and not admissions:
            return f"Job {obj.full_name} runs, but the input has no Workloads, so the unused quota is unknown"
    return ""
