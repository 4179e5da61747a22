"""The Python API of `preempt`: which pods a pod would preempt, on which node, and what happens to them.

    from kschedctl import Cluster, preempt

    for answer in preempt(Cluster.load("prod.json.gz"), "trainer.yaml"):
        print(answer.pod.full_name, answer.outcome, answer.nominated_node)
        for victim in answer.victims:
            print(victim.full_name, victim.priority, victim.owner)

Each result is a `kschedctl.reports.preempt.model.Preemption`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, BinaryIO

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.diagnosis.advice.search_limits import SearchLimits
from kschedctl.errors import Place
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.joint_trials import JointTrials
from kschedctl.operations.shared.inputs.pod_selection import (
    PodEvaluationRequest,
    request_for_existing,
    requests_for_pending_pods,
    requests_from_manifests,
)
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.free_capacity.build import current_node_capacities
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.preempt.build import build_preemption_report, invalid_pod_report
from kschedctl.reports.preempt.model import Preemption
from kschedctl.reports.summaries import with_caveats
from kschedctl.whatif.evaluation.evaluate_pod import current_node_name, evaluate_pod, evaluate_resize
from kschedctl.whatif.evaluation.preemption import PreemptionAnalysis, analyze_preemption

if TYPE_CHECKING:
    from kschedctl.operations.explain.pod_decision import DecidedPod
    from kschedctl.operations.explain.present.replicas import ReplicaTrial
    from kschedctl.operations.explain.present.together import JointAttempt


class _Decided(Struct, frozen=True):
    """The `answer` for a request, without fixes. `explained` is that of `explain`, if preemption does not help."""

    request: PodEvaluationRequest
    answer: Preemption
    explained: DecidedPod | None = None
    joint: JointAttempt | None = None


def preempt(
    cluster: Cluster,
    *paths: str,
    namespace: str | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> list[Preemption]:
    """Evaluate preemption for each pod and workload in the manifests.

    The manifests' other objects are applied first. `replicas` has the result for all pods of a workload, and
    `together` the same if all workloads are scheduled at once. `outcome` and `victims` cover both.

    Raises:
        InputError: The manifests are invalid or contain no pod.
        InputErrors: There are several such problems.
        UnsupportedError: The result depends on an unsupported feature.
    """
    evaluation_requests = requests_from_manifests(cluster, paths, namespace=namespace, stdin=stdin, observer=observer)
    return list(preempt_requests(evaluation_requests, are_named=True))


def preempt_requests(
    requests: Sequence[PodEvaluationRequest],
    limits: SearchLimits | None = None,
    *,
    are_named: bool,
    rooms: bool = True,
    observer: Observer = SILENT,
) -> Iterator[Preemption]:
    """Decide about some pods, search for fixes within `limits`, and yield the reports.

    The manifests of pods that `are_named` are also applied all at once. `rooms` includes every node's capacity.
    """
    decisions: Iterable[_Decided] = (_decide(request, rooms=rooms) for request in requests)
    if are_named:
        decisions = _together(list(decisions))
    explained = []
    verdicts = []
    if limits is not None:  # otherwise, the list may be too long to keep
        decisions = list(decisions)
        explained = [decided.explained for decided in decisions if decided.explained]
        verdicts = [decided.answer.verdict for decided in decisions]
    search = None
    for decided in decisions:
        if decided.explained is not None and search is None:
            from kschedctl.operations.explain.single_pod import PodSearch  # only a failure needs it

            search = PodSearch(limits, observer=observer).for_list(explained).for_manifests(requests, verdicts)
        if search is not None and decided.explained is not None:
            explanation = search.report(decided.explained)
            entries = explanation.blocked_workloads or decided.answer.blocked_workloads
            yield replace(decided.answer, fixes=explanation.fixes, blocked_workloads=entries)
        elif limits is not None and (fixes := _fixes_for_replicas(decided, requests, verdicts)):
            yield replace(decided.answer, fixes=fixes)
        else:
            yield decided.answer


def _fixes_for_replicas(
    decided: _Decided, requests: Sequence[PodEvaluationRequest], verdicts: Sequence[str]
) -> list[FixReport]:
    """Search for fixes if the evaluated pod gets a node, and others stay pending."""
    if decided.joint is not None and decided.answer.verdict == "no":
        return decided.joint.fixes_for(decided.answer)
    replicas = decided.answer.replicas
    if replicas is None or replicas.cause is None or decided.request.is_from_cluster:
        return []
    from kschedctl.operations.explain.present.replicas import fixes_for_replicas  # slow to import

    manifests = [request for request in requests if not request.is_from_cluster]
    return fixes_for_replicas(manifests if verdicts.count("no") == 1 else [decided.request])


def _together(decisions: Sequence[_Decided]) -> list[_Decided]:
    """Decide with what happens if all manifests are applied at once."""
    manifests = [decided.request for decided in decisions if not decided.request.is_from_cluster]
    joint = JointTrials(manifests, may_preempt=True)
    completed = []
    for decided, trial in zip(decisions, joint.for_manifests([decided.answer for decided in decisions]), strict=True):
        if trial is not None:
            answer = _with_joint_trial(decided.answer, decided.request, trial)
            decided = replace(decided, answer=answer, joint=joint.attempt if trial.blocked else None)
        completed.append(decided)
    return completed


def _with_joint_trial(report: Preemption, request: PodEvaluationRequest, trial: ReplicaTrial) -> Preemption:
    from kschedctl.operations.preempt.replicas import replica_preemptions  # one pod needs no simulation

    summary = trial.summary
    if trial.fit is not None and trial.fit.preempted and not (report.kueue and report.kueue.victims):
        # A limit on the victims may be exceeded only by all workloads, but the verdict no is for one alone.
        findings = (caveat for caveat in _checked_victims(request, trial).caveats if caveat not in summary.caveats)
        summary = with_caveats(summary, *(replace(new, weight="unknown") if new.blocks else new for new in findings))
    together = replica_preemptions(trial, request, workload_of_pod(report.pod))
    entries = [*report.blocked_workloads, *trial.blocked]
    return _with_all_victims(replace(report, cluster=summary, together=together, blocked_workloads=entries), request)


def preempt_existing(cluster: Cluster, name: str, namespace: str = "default", kind: str = "pod") -> Preemption:
    """Evaluate preemption for a pod in the cluster, or one more replica of a workload.

    A running pod is evaluated as if it were recreated, unless kube-scheduler would evaluate its deferred resize.
    If the pods that a workload already lacks preempt others or stay pending, `replicas` has their result.

    Raises:
        UsageError: The object was not found, or would create no pod.
    """
    return next(preempt_requests([request_for_existing(cluster, name, namespace, kind)], are_named=False))


def preempt_pending(cluster: Cluster, namespace: str | None = None) -> Iterator[Preemption]:
    """Evaluate preemption for each pending pod separately, in one namespace or in all.

    Equivalent pods share one report and are listed in `pod.equal_pods`. Reports are built lazily.
    """
    from kschedctl.operations.preempt.replicas import with_pending_replicas  # one pod needs no simulation

    requests = with_pending_replicas(requests_for_pending_pods(cluster, namespace))
    return preempt_requests(requests, are_named=False, rooms=False)


def preempt_pod(cluster: Cluster, pod: Pod | PodRecord, place: Place | None = None) -> Preemption:
    """Evaluate preemption for a new or existing pod. `place` is its source location."""
    return next(preempt_requests([PodEvaluationRequest(cluster, pod, place)], are_named=False))


def _decide(request: PodEvaluationRequest, *, rooms: bool) -> _Decided:
    """Evaluate preemption for one pod, and for the other replicas that it stands for."""
    answer = _with_new_nodes(request, rooms=rooms)
    if _stands_for_replicas(answer, request):
        answer = _with_replicas(answer, request)
    if answer.pod.exists and answer.pod.running_on:
        answer = replace(answer, past_victims=_past_victims(request))
    outcome = answer.evaluated_outcome
    is_rejected = outcome == "Unschedulable" or (answer.verdict == "no" and outcome != "Preempts")
    explained = None
    if is_rejected and not answer.resize and answer.shortage is None:
        from kschedctl.operations.explain.pod_decision import decide_pod  # only a failure needs it

        explained = decide_pod(request)
        answer = replace(answer, cause=explained.answer.cause, blocked_workloads=explained.answer.blocked_workloads)
    if answer.verdict == "no" and not answer.blocked_workloads:
        from kschedctl.operations.shared.diagnosis import blocked
        from kschedctl.reports.preempt.refused_resize import resize_cause

        settled = blocked.blocked_cluster(request.cluster, release=request.release)
        answer = blocked.with_blocked_pod(answer, settled, request.pod, resize_cause(answer))
    return _Decided(request, _with_all_victims(answer, request), explained)


def _with_all_victims(report: Preemption, request: PodEvaluationRequest) -> Preemption:
    """Let `victims` cover all replicas. A pod that never reaches the scheduler has none."""
    own = report.evaluated_victims
    fit = report.together or report.replicas
    if report.shortage is None and any(
        entry.stage in ("apply", "create", "hold") for entry in report.blocked_workloads
    ):
        victims = []
    elif fit is not None and fit.victims:
        from kschedctl.operations.preempt.replicas import victim_reports  # one pod needs no simulation

        victims = victim_reports(fit.victims, own, request.loaded_cluster)
    else:
        return report
    return replace(report, victims=victims, pod_victims=None if victims == own else own)


def _stands_for_replicas(report: Preemption, request: PodEvaluationRequest) -> bool:
    """Return whether a pod gets a node, but other pods of its workload may fare differently."""
    workload = request.workload
    if report.evaluated_outcome not in ("Scheduled", "Preempts") or report.verdict == "no":
        return False
    if report.group is not None and report.group.places(workload.pods if workload else report.pod.count):
        return False
    if workload is None:
        return bool(request.pending_workloads)
    return workload.from_cluster or request.may_have_more_replicas


def _with_replicas(report: Preemption, request: PodEvaluationRequest) -> Preemption:
    from kschedctl.operations.explain.present.replicas import try_replicas  # slow to import
    from kschedctl.operations.preempt.replicas import replica_preemptions

    key = request.owner if request.is_from_cluster else workload_of_pod(report.pod)
    trial = try_replicas(request, key, report.cluster, may_preempt=True)
    summary = trial.summary
    if trial.fit is not None and trial.fit.preempted_pods:
        own_caveats = [caveat for caveat in summary.caveats if caveat not in report.cluster.caveats]
        summary = with_caveats(_checked_victims(request, trial), *own_caveats)
    return replace(
        report,
        cluster=summary,
        replicas=replica_preemptions(trial, request),
        blocked_workloads=[*report.blocked_workloads, *trial.blocked],
    )


def _checked_victims(request: PodEvaluationRequest, trial: ReplicaTrial) -> ClusterSummary:
    """Repeat the checks on victims, such as a Job's backoffLimit, with those of a whole simulation."""
    evictions = trial.result.evictions if trial.result else ()
    victims = [eviction.record for eviction in evictions if not eviction.was_scheduled_in_simulation]
    return _with_new_nodes(request, rooms=False, replica_victims=victims).cluster


def _past_victims(request: PodEvaluationRequest) -> list[str]:
    """Name the pods that Events show a running pod to have preempted."""
    from kschedctl.simulation.recorded.evictions import past_evictions  # a new pod has no past

    assert isinstance(request.pod, PodRecord)
    metadata = request.pod.pod.metadata
    victims = []
    for eviction in past_evictions(request.cluster.session.autoscaling.loaded):
        if eviction.event is None or (preemptor := eviction.event.related) is None:
            continue
        if preemptor.uid and metadata.uid:
            is_preemptor = preemptor.uid == metadata.uid
        else:
            is_preemptor = f"{preemptor.namespace}/{preemptor.name}" == request.pod.full_name
        if is_preemptor:
            victims.append(eviction.pod.full_name)
    return victims


def _with_new_nodes(
    request: PodEvaluationRequest, *, rooms: bool, replica_victims: Sequence[PodRecord] = ()
) -> Preemption:
    kueue = request.kueue_decision()
    if not request.cluster.autoscales or (scale_up := request.simulate_scale_up()) is None:
        return replace(_preempt(request, replica_victims, with_node_capacities=rooms), kueue=kueue)
    with scale_up.new_nodes_applied():
        report = _preempt(request, replica_victims, with_node_capacities=rooms)
    return replace(report, cluster=scale_up.summarize(report.cluster, with_victims=True), kueue=kueue)


def _preempt(
    request: PodEvaluationRequest, replica_victims: Sequence[PodRecord], *, with_node_capacities: bool
) -> Preemption:
    cluster = request.cluster
    cluster_summary = request.cluster_summary  # before the pod is added
    current_node = current_node_name(cluster.session, request.pod)
    resizing_pod = next((pod for pod in cluster.session.deferred_resizes if pod is request.pod), None)
    decision_context: AbstractContextManager[Decision | AdmissionRejection]
    if resizing_pod is None:
        decision_context = evaluate_pod(cluster.session, request.pod, request.gang_candidates)
    else:
        decision_context = evaluate_resize(cluster.session, resizing_pod)
    with decision_context as decision:
        if isinstance(decision, AdmissionRejection):
            cluster_summary = cluster.checked(cluster_summary, request.subject(decision))
            report_header = ReportHeader(cluster.scheduler_summary(None), cluster_summary)
            return invalid_pod_report(decision, report_header, request.pod_summary(running_on=current_node))
        analysis = analyze_preemption(cluster.session, decision)
        victims = replica_victims or list(_all_victims(analysis))
        caveat_subject = request.subject(decision, victims, is_resize=resizing_pod is not None)
        cluster_summary = cluster.checked(cluster_summary, caveat_subject)
        profile = decision.framework.profile if decision.framework else None
        report_header = ReportHeader(cluster.scheduler_summary(profile), cluster_summary)
        summary_of_pod = request.pod_summary(priority=decision.pod.priority, running_on=current_node)
        profile_names = [known_profile.scheduler_name for known_profile in cluster.scheduler.profiles]
        report = build_preemption_report(analysis, report_header, summary_of_pod, profile_names)
        return replace(report, rooms=current_node_capacities(decision.cluster)) if with_node_capacities else report


def _all_victims(analysis: PreemptionAnalysis) -> Iterator[PodRecord]:
    """Yield the victims, including those that the replacement pods preempt."""
    if analysis.is_for_pod_group:
        yield from (analysis.decision.cluster.pods.records[pod] for pod in analysis.pdb_charges)
    unvisited_victims = list(analysis.cascade.victims) if analysis.cascade else []
    while unvisited_victims:
        victim = unvisited_victims.pop()
        unvisited_victims += victim.victims
        yield victim.pod
