"""Select the pods that `explain` and `preempt` evaluate, each with its cluster."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext
from typing import TYPE_CHECKING, BinaryIO

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import find_workload, root_owner
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.recorded_message import recorded_scheduler_message
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.replica_bounds import Autoscaler, scale_target_key
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import replicas_among
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.findings.checks.admission import write_findings
from kschedctl.diagnosis.findings.checks.cluster_input import missing_pod_findings, unexplained_deployments
from kschedctl.diagnosis.findings.checks.daemon_sets import skipped_nodes
from kschedctl.diagnosis.findings.checks.failed_lists import failed_list_findings
from kschedctl.diagnosis.findings.checks.handwritten import supplied_pods, workloads_without_pods
from kschedctl.diagnosis.findings.checks.quotas import exceeded_quotas
from kschedctl.diagnosis.findings.finding import Weight
from kschedctl.diagnosis.findings.kind_roles import Activity
from kschedctl.diagnosis.findings.subjects import AppliedObjects, AppliedWorkloads, SinglePod
from kschedctl.errors import Place, UsageError
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.manifests import read_manifests
from kschedctl.reports.explain.model import EventComparison
from kschedctl.reports.explain.node_reports import node_reports
from kschedctl.reports.explain.pending_overview import (
    PendingOverview,
    PodOutcome,
    summarize_decision,
    summarize_invalid_pod,
)
from kschedctl.reports.explain.recorded_event import compare_with_recorded
from kschedctl.reports.kueue.model import KueueDecision
from kschedctl.reports.model import Caveat, ClusterSummary, PodSummary, WorkloadProgress, WorkloadSummary
from kschedctl.reports.summaries import caveat_of, pod_summary, with_caveats, workload_summary
from kschedctl.simulation.controllers.kueue import KueueController
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.pods.replacement import replacement_pod
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.scheduler.pod_groups import waits_for_group
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.store import Store
from kschedctl.whatif.evaluation.candidates import (
    build_candidates,
    candidates_from_manifests,
    one_per_daemon_set,
)
from kschedctl.whatif.evaluation.equivalent_pods import group_equivalent_pods
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from kschedctl.whatif.evaluation.references import find_candidate, resolve_reference

if TYPE_CHECKING:
    from kschedctl.diagnosis.advice.definitions import Definitions
    from kschedctl.operations.shared.inputs.scale_up import PodScaleUp


class PendingList:
    """Which pending pods are listed together, and how many workloads they belong to."""

    def __init__(self, requests: Sequence[PodEvaluationRequest], selects: Callable[[PodRecord], bool]) -> None:
        self.selects = selects
        self.workload_count = len({request.owner for request in requests})
        self.definitions: Definitions | None = None  # the searches for all its pods share their caches


class PodEvaluationRequest(Struct, frozen=True):
    """A pod to evaluate.

    Attributes:
        cluster: The cluster to evaluate it in.
        pod: A pod from a manifest, or one in the cluster.
        source_location: Its source location.
        workload: The requested workload that it is a replica of.
        equivalent_pods: Equivalent pending pods, which share its result.
        caveats: Caveats in addition to the cluster's.
        gang_candidates: Requested pods that may be scheduled in a group with it, including itself.
        release: The manifests that it is from.
        is_update: Whether its manifest updates a workload that is in the cluster.
        base_cluster: For a workload in the cluster, `cluster` without the objects that the pod needs.
        origin: For a pod from a manifest, `cluster` without the other manifests.
        statuses: How many pods the workloads of these pods have, if the question is about workloads.
        pending_workloads: If it stands for all pending pods of its workload, the workloads with such a request.
        listed_in: The list of pending pods that it is from.
        is_spare: Whether it is one more pod than its workload needs, so that a lack of room is no failure.
    """

    cluster: Cluster
    pod: Pod | PodRecord
    source_location: Place | None = None
    workload: WorkloadSummary | None = None
    equivalent_pods: Sequence[PodRecord] = ()
    caveats: tuple[Caveat, ...] = ()
    gang_candidates: tuple[Pod, ...] = ()
    release: ManifestSet = ManifestSet()
    is_update: bool = False
    base_cluster: Cluster | None = None
    origin: Cluster | None = None
    statuses: Sequence[WorkloadProgress] = ()
    pending_workloads: frozenset[WorkloadKey] = frozenset()
    listed_in: PendingList | None = None
    is_spare: bool = False

    @property
    def owner(self) -> WorkloadKey:
        """The top of the pod's chain of owners."""
        return root_owner(
            self.pod if isinstance(self.pod, Pod) else self.pod.pod, self.cluster.session.cluster.objects
        )

    @property
    def may_keep_pods_on_dead_nodes(self) -> bool:
        """Whether the pod comes from a manifest whose live workload has a pod on a node that is down."""
        workload = self.workload
        if workload is None or workload.from_cluster:
            return False
        cluster = self.loaded_cluster
        if not (down := [node.name for node in cluster.session.cluster.nodes.objects if node.is_down]):
            return False
        store = cluster.records.store
        return WorkloadKey(workload.kind, workload.namespace, workload.name) in map(
            store.workload_of, store.pods_on(down)
        )

    @property
    def may_have_more_replicas(self) -> bool:
        """Whether the pod comes from a manifest that may create further pods."""
        workload = self.workload
        if workload is None or workload.from_cluster:
            return False
        if (workload.pods or 0) > 1 or workload.role or workload.kind in ("CronJob", "DaemonSet"):
            return True
        # The count may also come from the live workload, or from an autoscaler.
        key = WorkloadKey(workload.kind, workload.namespace, workload.name)
        live = find_workload(key, self.loaded_cluster.session.cluster.objects)
        if live is not None and (replica_count(live) or 0) > 1:
            return True
        objects = self.cluster.session.cluster.objects
        autoscalers: list[Autoscaler] = [
            *objects.all(HorizontalPodAutoscaler).values(),
            *objects.all(ScaledObject).values(),
        ]
        return key in map(scale_target_key, autoscalers)

    @property
    def loaded_cluster(self) -> Cluster:
        """The cluster without the objects that come with the pod."""
        return self.origin or self.base_cluster or self.cluster

    @property
    def cluster_summary(self) -> ClusterSummary:
        """The report's cluster summary. Read it before the pod is added to the cluster."""
        return with_caveats(self.cluster.summary, *self.caveats)

    def subject(
        self,
        result: Decision | AdmissionRejection,
        victims: Sequence[PodRecord] | None = None,
        *,
        is_resize: bool = False,
    ) -> SinglePod:
        """Describe the pod's result for the checks. See `SinglePod` for the arguments."""
        is_running = isinstance(self.pod, PodRecord) and bool(self.pod.pod.node_name)
        with_groups = not is_running and waits_for_group(self.cluster.session, self.pod)
        return SinglePod(
            self.cluster.input, self.pod, result, node_reports, victims, with_groups, is_resize, self.is_update
        )

    @property
    def is_from_cluster(self) -> bool:
        """Whether the pod or its workload was taken from the cluster."""
        return isinstance(self.pod, PodRecord) or (self.workload is not None and self.workload.from_cluster)

    def pod_summary(self, *, priority: int | None = None, running_on: str | None = None) -> PodSummary:
        """Build the report's pod summary."""
        pod = self.pod if isinstance(self.pod, Pod) else self.pod.pod
        owner = root_owner(pod, self.cluster.session.cluster.objects) if pod.metadata.controller else None
        summary = pod_summary(
            self.pod.namespace,
            self.pod.name,
            priority=priority,
            location=self.source_location,
            running_on=running_on,
            workload=self.workload,
            equal_pods=[pod_record.name for pod_record in self.equivalent_pods],
        )
        return replace(
            summary,
            owner=owner and named(owner),
            exists=isinstance(self.pod, PodRecord),
            statuses=list(self.statuses),
        )

    def compare_with_recorded(self, decision: Decision) -> EventComparison | None:
        """Compare the decision with the message that kube-scheduler recorded, if there is one."""
        message = _recorded_message(decision.pod)
        if message is None:
            return None
        differing_pods = [pod.name for pod in self.equivalent_pods if _recorded_message(pod) not in (None, message)]
        return compare_with_recorded(message, decision.event, differing_pods)

    def kueue_decision(self) -> KueueDecision | None:
        """Return Kueue's decision for the pod's workload, or None if it is in no queue."""
        metadata = self.pod.metadata if isinstance(self.pod, Pod) else self.pod.pod.metadata
        if not KueueController.selects_in(metadata, self.cluster.session.cluster.objects):
            return None
        from kschedctl.operations.shared.inputs.queue_decisions import decision_for_pod  # most clusters have no Kueue

        return decision_for_pod(self.cluster, self.pod)

    def simulate_scale_up(self) -> PodScaleUp | None:
        """Run the node autoscalers for the pod. Return None if there are none and none were requested."""
        session = self.cluster.session
        if not session.autoscaling.enabled and not session.has_autoscaler:
            return None
        from kschedctl.operations.shared.inputs.scale_up import PodScaleUp

        _ = self.cluster.summary  # cache it before any node is added
        return PodScaleUp(self.cluster, self.pod, self.gang_candidates, self.equivalent_pods)

    def evaluate_outcome(self) -> PodOutcome:
        """Evaluate the pod and return only its outcome and main reason."""
        scale_up = self.simulate_scale_up() if self.cluster.autoscales else None
        with (
            scale_up.new_nodes_applied() if scale_up else nullcontext(),
            evaluate_pod(self.cluster.session, self.pod, self.gang_candidates) as decision,
        ):
            name = self.pod.full_name
            pod_count = 1 + len(self.equivalent_pods)
            if isinstance(decision, AdmissionRejection):
                return summarize_invalid_pod(name, pod_count)
            return summarize_decision(decision, name, pod_count)


def overview_of(question: Sequence[PodEvaluationRequest]) -> PendingOverview:
    """Summarize the outcomes of all pods.

    Raises:
        KschedError: A pod cannot be evaluated.
    """
    return PendingOverview(tuple(request.evaluate_outcome() for request in question))


def requests_from_manifests(
    cluster: Cluster,
    paths: Sequence[str],
    *,
    namespace: str | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> list[PodEvaluationRequest]:
    """Select each pod in the manifests and one replica of each workload, and apply the other objects.

    Raises:
        InputError: The manifests are invalid or contain no pod.
        InputErrors: There are several such problems.
    """
    if not paths:
        return []
    manifest_set = read_manifests(cluster, paths, namespace=namespace, stdin=stdin, observer=observer)
    return requests_from_release(cluster, manifest_set, paths)


def requests_from_release(
    cluster: Cluster, manifest_set: ManifestSet, paths: Sequence[str]
) -> list[PodEvaluationRequest]:
    """Like `requests_from_manifests`, for manifests that were read from `paths`."""
    objects = cluster.objects
    pod_candidates = candidates_from_manifests(manifest_set, objects, paths)
    session = cluster.session  # first, so that the updated cluster reuses its pods
    updated_cluster = cluster.with_release(pod_candidates.apply_to_cluster(objects, lambda: session), manifest_set)
    pod_candidates = one_per_daemon_set(pod_candidates, updated_cluster.session)
    pods = [pod for candidate in pod_candidates.candidates for pod in (candidate.pod, *candidate.gang_members)]
    applied_objects = AppliedObjects(cluster.input, manifest_set, pod_candidates)
    shared_caveats = cluster.caveats(applied_objects)
    has_workload = any(candidate.workload for candidate in pod_candidates.candidates)
    existing_workloads = {workload_key(obj) for obj in objects if has_workload and isinstance(obj, WORKLOAD_TYPES)}
    requests = [
        PodEvaluationRequest(
            updated_cluster,
            candidate.pod,
            candidate.source_location,
            workload_summary(candidate.workload, from_cluster=False) if candidate.workload else None,
            caveats=(
                *cluster.caveats(
                    AppliedWorkloads(applied_objects, [candidate.workload or candidate.pod], candidate.unknown_fields)
                ),
                *shared_caveats,
            ),
            gang_candidates=_possible_gang_members(candidate.pod, pods),
            release=manifest_set,
            origin=cluster,
            is_update=candidate.workload is not None and workload_key(candidate.workload) in existing_workloads,
        )
        for candidate in pod_candidates.candidates
    ]
    return [
        _during_rollout(request, candidate.workload) if request.is_update and candidate.workload else request
        for request, candidate in zip(requests, pod_candidates.candidates, strict=True)
    ]


def _during_rollout(request: PodEvaluationRequest, workload: Workload) -> PodEvaluationRequest:
    """Evaluate a pod of a new revision without the old pods that its rollout deletes to make room for it."""
    cluster = request.cluster
    pod = request.pod
    assert isinstance(pod, Pod)
    is_recreated = cluster.question.rollout is RolloutMode.RECREATE
    if cluster.question.rollout is RolloutMode.ADD:
        return request
    blocking_stages = _blocking_stages(cluster, pod)
    if not (blocking_stages or is_recreated):
        return request
    from kschedctl.diagnosis.findings.checks.rollouts import old_pods_deleted  # most pods fit beside the old ones
    from kschedctl.whatif.old_pods import pods_deleted_by_rollout, without_pods

    best_request = request
    for old_pods in pods_deleted_by_rollout(
        request.loaded_cluster.session, request.release, workload, cluster.question.rollout
    ):
        emptied = cluster.with_objects(without_pods(cluster.session, old_pods))
        remaining_stages = set() if is_recreated else _blocking_stages(emptied, pod)
        # Freeing only the quota helps too, because an autoscaler may then add a node.
        if is_recreated or remaining_stages < blocking_stages:
            note = caveat_of(old_pods_deleted(workload_key(workload), len(old_pods)), cluster.allowed_caveats)
            best_request = replace(request, cluster=emptied, caveats=(*request.caveats, note))
            blocking_stages = remaining_stages
        if not remaining_stages:
            break
    return best_request


def _blocking_stages(cluster: Cluster, pod: Pod) -> set[Stage]:
    """Return the stages that a new pod does not pass without preemption. The scheduler's decision ignores quotas."""
    with evaluate_pod(cluster.session, pod) as decision:
        if isinstance(decision, AdmissionRejection):
            return {Stage.CREATE, Stage.SCHEDULE}
        stages = set() if decision.outcome is Outcome.SCHEDULED else {Stage.SCHEDULE}
        if any(exceeded_quotas([decision.pod], decision.cluster)):
            stages.add(Stage.CREATE)
        return stages


def _possible_gang_members(pod: Pod, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """Return the pods that may be scheduled in a group with `pod`, including itself."""
    if not pod.spec.pod_group:
        return ()
    return tuple(other for other in pods if other.namespace == pod.namespace and other.spec.pod_group)


def requests_for_pending_pods(
    cluster: Cluster, namespace: str | None = None, is_selected: Callable[[PodRecord], bool] | None = None
) -> list[PodEvaluationRequest]:
    """Select one pod from each set of equivalent unscheduled pods, in one namespace or in all.

    Prefers a pod for which kube-scheduler has recorded a message.
    """

    def selects(pod: PodRecord) -> bool:
        return namespace in (None, pod.namespace) and (is_selected is None or is_selected(pod))

    pending_pods = list(filter(selects, cluster.session.pending()))
    requests = []
    for group in group_equivalent_pods(cluster.session, pending_pods):
        first, *equivalent_pods = sorted(group, key=lambda pod: _recorded_message(pod) is None)
        requests.append(PodEvaluationRequest(cluster, first, cluster.place, equivalent_pods=equivalent_pods))
    pending_list = PendingList(requests, selects)
    return [replace(request, listed_in=pending_list) for request in requests]


def requests_for_resizes(cluster: Cluster, namespace: str | None = None) -> list[PodEvaluationRequest]:
    """Select the running pods whose deferred resize kube-scheduler would evaluate, in one namespace or in all."""
    resizing_pods = (pod for pod in cluster.session.deferred_resizes if namespace in (None, pod.namespace))
    return [PodEvaluationRequest(cluster, pod, cluster.place) for pod in resizing_pods]


def request_for_existing(
    cluster: Cluster, name: str, namespace: str = "default", kind: str = "pod"
) -> PodEvaluationRequest:
    """Select a pod in the cluster, or one more replica of a workload.

    If the changes let a workload create all the pods that were refused, the question is about those.

    Raises:
        UsageError: The object was not found, or would create no pod.
    """
    pod_or_workload = find_candidate(cluster.session, kind, name, namespace)
    if isinstance(pod_or_workload, PodRecord):
        return PodEvaluationRequest(cluster, pod_or_workload, cluster.place)
    if cluster.changes and (created := _pod_after_refusal(cluster, pod_or_workload)):
        pending = replacement_pod(created)
        cluster = cluster.with_objects([pending if obj is created else obj for obj in cluster.objects])
        return request_for_existing(cluster, created.name, created.namespace)
    pod_candidates = build_candidates([(pod_or_workload, cluster.place)], cluster.objects, is_additional=True)
    updated_cluster = cluster.with_release(pod_candidates.apply_to_cluster(cluster.objects), ManifestSet())
    pod_candidates = one_per_daemon_set(pod_candidates, updated_cluster.session)
    if not pod_candidates.candidates:
        hint = None
        if isinstance(pod_or_workload, DaemonSet):
            findings = skipped_nodes(pod_or_workload, cluster.session, is_asked=True)
            hint = next((as_sentence(finding.full_message) for finding in findings), None)
        raise UsageError(f"{workload_key(pod_or_workload)} would not create a pod on any node", hint=hint)
    workload = workload_summary(pod_or_workload, from_cluster=True)
    findings = write_findings(AppliedObjects(cluster.input, ManifestSet(), pod_candidates).objections)
    caveats = tuple(caveat_of(finding, cluster.allowed_caveats) for finding in findings)
    return PodEvaluationRequest(
        updated_cluster,
        pod_candidates.candidates[0].pod,
        cluster.place,
        workload,
        caveats=caveats,
        base_cluster=cluster,
    )


def _pod_after_refusal(cluster: Cluster, workload: Workload) -> Pod | None:
    """Return a pod that was refused in the input, if the changes have given the workload all its pods."""
    before = loaded_records(cluster.session.autoscaling.loaded)
    if not any(map(before.refusal, (workload, *before.store.replica_sets_of(workload)))):
        return None
    after = cluster.records.store
    if outdated_pods(workload, after.replica_sets_of(workload), after.pods_of):
        return None  # a stuck rollout can have all its replicas too
    pods = replicas_among(workload, after.pods_of(workload))
    new_pods = [pod for pod in pods if before.store.pod((pod.namespace, pod.name)) is None]
    if not new_pods or len(pods) < (replica_count(workload) or 0):
        return None
    return new_pods[0] if all(pod.spec.node_name and is_ready(pod) for pod in pods) else None


def request_for_reference(cluster: Cluster, reference: str, namespace: str | None) -> PodEvaluationRequest:
    """Select a pod or workload as the command line names it. If the changes replace a pod, select the new one.

    Raises:
        UsageError: The object was not found, or would create no pod.
    """
    try:
        obj = resolve_reference(cluster.objects, reference, namespace)
        return request_for_existing(cluster, obj.name, obj.namespace, obj.kind)
    except UsageError:
        if not cluster.changes or (replacement := _replacement(cluster, reference, namespace)) is None:
            raise
        return request_for_existing(cluster, replacement.name, replacement.namespace)


def is_new_in(release: ManifestSet, cluster: Cluster, reference: str, namespace: str | None) -> bool:
    """Return whether a name means a pod or workload that only the manifests have.

    Raises:
        UsageError: Neither they nor the cluster have it.
    """
    from kschedctl.whatif.changes.targets import object_exists

    resolved = str(resolve_reference([*cluster.objects, *release.pods_and_workloads], reference, namespace))
    return object_exists(Store(release.pods_and_workloads), resolved) and not object_exists(
        cluster.records.store, resolved
    )


def _replacement(cluster: Cluster, reference: str, namespace: str | None) -> Pod | None:
    """Return a new pod of the workload whose pod is gone after the changes, preferably a pending one."""
    loaded_objects = cluster.session.autoscaling.loaded.objects
    before = Store(loaded_objects)
    after = Store(cluster.objects)
    obj = resolve_reference(loaded_objects, reference, namespace)
    if obj.kind.lower() != "pod" or (old_pod := before.pod((obj.namespace, obj.name))) is None:
        return None
    pods = after.descendant_pods(before.workload_of(old_pod))
    new_pods = (pod for pod in pods if before.pod((pod.namespace, pod.name)) is None)
    return min(new_pods, key=lambda pod: bool(pod.spec.node_name), default=None)


def _recorded_message(pod_record: PodRecord) -> str | None:
    return None if pod_record.pod.source is None else recorded_scheduler_message(pod_record.pod.source)


def caveats_if_none(cluster: Cluster, namespace: str | None) -> list[Caveat]:
    """Return what limits the answer that no pod is pending, in one namespace or in all."""
    findings = [*missing_pod_findings(cluster.input, namespace), *unexplained_deployments(cluster.input, namespace)]
    failed_lists = failed_list_findings(cluster.headers, [Activity.LISTS_WORKLOADS])
    findings += (finding for finding in failed_lists if finding.weight is Weight.UNKNOWN)
    findings += (*workloads_without_pods(cluster.input, namespace), *supplied_pods(cluster.input))
    return [caveat_of(finding, cluster.allowed_caveats) for finding in findings]
