"""The Python API of `capacity`: how many more pods fit, and how many nodes a target needs.

    from kschedctl import CapacityQuestion, Cluster, capacity

    answer = capacity(Cluster.load("prod.json.gz"), CapacityQuestion(manifests=["release/"], target=20))
    print(answer.sets, answer.target.missing)

The result is a `kschedctl.reports.capacity.model.Capacity`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, BinaryIO

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.apiserver.request import Refused
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.findings.required_kinds import Effects
from kschedctl.diagnosis.findings.subjects import (
    AppliedObjects,
    AppliedRelease,
    ChangesBeforeCount,
    CreatedPods,
    NodeAutoscaling,
    RepeatedQuestion,
    SettledCluster,
    adds_nodes,
    prepared_for_release,
)
from kschedctl.errors import UsageError
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.capacity.counted import (
    common_pod_group,
    counted_sources,
    existing_pod_groups,
    is_nested,
    with_changed_manifests,
    without_finished_hooks,
)
from kschedctl.operations.capacity.next_pod import (
    NextPodExplainer,
    spec_with_sets,
    unevaluated_workloads,
    workloads_at_limit,
)
from kschedctl.operations.capacity.question import CapacityQuestion, check_survival
from kschedctl.operations.capacity.target import autoscaler_reaches, reach_target, required_sets
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.answer import DiagnosedQuestion, SimulatedQuestion, answer
from kschedctl.operations.shared.fixes.counted_nodes import node_fixes
from kschedctl.operations.shared.inputs.failure_options import FailureOptions
from kschedctl.operations.shared.inputs.options import SimulationOptions
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation, checked_scale_up
from kschedctl.operations.shared.open_question import OpenQuestion
from kschedctl.operations.shared.orders import with_unreachable_nodes
from kschedctl.reports.capacity.build import capacity_report
from kschedctl.reports.capacity.model import Capacity
from kschedctl.reports.cause.build import cause_report
from kschedctl.reports.model import Caveat, ClusterSummary
from kschedctl.reports.simulate.pending_inspection import Inspector
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.bulk.fill_cluster import FillResult
from kschedctl.simulation.scheduler.pod_groups import schedules_groups
from kschedctl.simulation.store import Store
from kschedctl.sources.node_templates import warn_without_pod_limit
from kschedctl.whatif.capacity.fill_cluster import CapacityCounter, FillRequest
from kschedctl.whatif.capacity.fill_cluster import CapacityResult as Filled
from kschedctl.whatif.capacity.headroom import check_resources
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.object_changes import AddObject, cluster_changes
from kschedctl.whatif.changes.replicas import ReplicaSource
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult

if TYPE_CHECKING:
    from kschedctl.operations.capacity.survival import SurvivingCount


def capacity(
    cluster: Cluster, question: CapacityQuestion, *, stdin: BinaryIO | None = None, observer: Observer = SILENT
) -> Capacity:
    """Count how many more pods fit after the pending ones, what limits each node, and the nodes that a target needs.

    Raises:
        UsageError: No pod is given, a reference is not found, no node has a headroom resource, the target
            is below 1, or the failures to survive conflict with another option.
        InputError: The manifests are invalid.
    """
    target_sets = question.target
    if target_sets is not None and target_sets < 1:
        raise UsageError(f"the target must be at least 1, got {target_sets}")
    check_survival(question)
    cluster = cluster.for_sizing() if question.shapes else cluster
    prepared = PreparedSimulation.read(cluster, SimulationOptions.of(question), stdin, observer)
    asked = OpenQuestion(lambda at_rest, progress: _count(at_rest, question, progress), references=question.references)
    report: Capacity = answer(prepared, asked, observer)
    return report


def _count(
    prepared: PreparedSimulation, question: CapacityQuestion, observer: Observer = SILENT
) -> DiagnosedQuestion[Capacity]:
    cluster = prepared.cluster
    header = prepared.head
    requested = prepared
    prepared = with_changed_manifests(requested)
    long_running = without_finished_hooks(prepared.release, cluster)
    sources = counted_sources(prepared, long_running, question)
    applied = _applied_release(requested, prepared.release)
    request = _fill_request(prepared, question, sources, long_running, applied)
    change_caveats = list[Caveat]()
    explainer = NextPodExplainer(header)

    def check_changes(result: SimulationResult) -> None:
        if result.stuck_rollouts or result.api_state.pool_moves:
            _inspect_pending_pods(result)
        settled = SettledCluster(cluster.input, result, is_preparation=True)
        change_caveats.extend(
            cluster.caveats(settled, ChangesBeforeCount(settled, [source.key for source in sources]))
        )

    counter = CapacityCounter(cluster.session, prepared.scheduling, lambda session: explainer)
    filled = counter.count_capacity(request, check_changes)
    next_pod = explainer.last
    reaches = list(autoscaler_reaches(sources, filled))  # an autoscaler keeps no node spare
    surviving = _surviving_count(prepared, question, sources, filled, observer)
    if surviving and surviving.limit:
        filled = _with_fewer_sets(counter, request, filled, surviving.sets)
    node_additions = [node_type for _, node_type in question.shapes]
    node_templates = [node_type.template for node_type in node_additions if node_type.template is not None]
    warn_without_pod_limit(node_templates, observer)
    check_resources(question.headroom, [*filled.session.cluster.nodes.objects, *node_templates])
    target_sets = required_sets(question, sources, reaches)
    target_result = None
    additions = list[AddNode]()
    if target_sets is not None:
        target_result, additions = reach_target(counter, request, filled, target_sets, question.shapes, observer)
    pod_groups = existing_pod_groups(sources, cluster, prepared.release)
    created_pods = CreatedPods(
        cluster.input,
        filled.session,
        filled.session.added_pods,
        Effects(new_nodes=adds_nodes([*prepared.options.changes, *node_additions])),
        unevaluated=unevaluated_workloads(cluster, request, filled),
        manifests=long_running.objects,
        refused=filled.refused_pods,
        with_groups=schedules_groups(cluster.session) and not any(map(is_nested, pod_groups.values())),
        is_filled=True,
    )
    summary = cluster.checked(with_caveats(header.cluster, *change_caveats), applied, created_pods)
    summary = _with_autoscaling(summary, cluster, filled, target_sets)
    report = capacity_report(
        request,
        filled,
        replace(header, cluster=summary),
        changes=prepared.change_texts,
        target=target_result,
        group=common_pod_group(sources, list(pod_groups)),
    )
    fixes = node_fixes(additions, (source.key for source in sources), summary.caveats, Store(()))
    report = replace(report, autoscalers=reaches, fixes=fixes)
    if surviving:
        report = surviving.added_to(report)
    if report.verdict != "no" and (doubts := _doubts_about_fail_mode(requested, question)):
        report = replace(report, cluster=with_caveats(report.cluster, *doubts))
    # Every count ends at a pod that does not fit. That pod is blocked only if too few fit, whatever else fails.
    falls_short = report.verdict == "no" and report.simulated_answer() != "yes"
    if surviving and surviving.limit:
        return DiagnosedQuestion(requested, surviving.failed_question(falls_short=falls_short), lambda _: report)
    blocked = list(workloads_at_limit(report, sources, filled, next_pod)) if falls_short else []
    if blocked and blocked[0].reasons:
        report = replace(report, cause=cause_report(blocked[0].cause))
    simulated = SimulatedQuestion(
        spec=spec_with_sets(prepared, sources, filled, target_sets or 1),
        find_blocked=lambda: blocked,
        final_session=filled.session,
        ask_again=lambda changed: _count(changed, question).report,
        supplies_nodes=bool(question.shapes),
        wants_fixes=False if fixes else None,
    )
    return DiagnosedQuestion(requested, simulated, lambda _: report)


def _surviving_count(
    prepared: PreparedSimulation,
    question: CapacityQuestion,
    sources: Sequence[ReplicaSource],
    filled: Filled,
    observer: Observer,
) -> SurvivingCount | None:
    if not (question.keeps_spare_capacity and filled.fill_result.sets):
        return None
    from kschedctl.operations.capacity.survival import SurvivingCount  # it loads the trials of failures

    failures = FailureOptions(fail_mode=question.fail_mode)
    tolerance = failures.tolerance(
        question.survive_nodes, question.survive_zones, except_pinned=question.except_pinned
    )
    return SurvivingCount(prepared, sources, filled, tolerance, observer)


def _with_fewer_sets(counter: CapacityCounter, request: FillRequest, filled: Filled, sets: int) -> Filled:
    if sets:
        return counter.count_capacity(replace(request, max_sets=sets))
    return replace(filled, fill_result=FillResult(), utilization_after=filled.utilization_before)


def _doubts_about_fail_mode(prepared: PreparedSimulation, question: CapacityQuestion) -> list[Caveat]:
    """Count again with the failed nodes still in the cluster, if the user has left that open."""
    cluster = prepared.cluster
    if (changes := with_unreachable_nodes(prepared.options.changes, cluster.session)) is None:
        return []
    options = replace(prepared.options, changes=changes)
    report = _count(PreparedSimulation(cluster.without_fixes(), options, prepared.release), question).report
    if report.verdict != "no":
        return []
    problem = next((blocker.message for blocker in report.cluster.blockers), "too few further pods fit")
    return cluster.caveats(RepeatedQuestion(problem_if_unreachable=problem))


def _fill_request(
    prepared: PreparedSimulation,
    question: CapacityQuestion,
    sources: Sequence[ReplicaSource],
    long_running: ManifestSet,
    applied: AppliedRelease,
) -> FillRequest:
    counted_ids = {id(replica_source.source) for replica_source in sources}
    return FillRequest(
        wanted=sources,
        max_sets=question.limit,
        past_room=question.target is not None,
        headroom=question.headroom,
        changes=cluster_changes(prepared.release.objects, prepared.options.changes),
        other_objects=[obj for obj in long_running.objects if id(obj) not in counted_ids],
        target_sets=question.target,
        release=prepared.release,
        refused=_refused_workloads(applied),
    )


def _with_autoscaling(
    summary: ClusterSummary, cluster: Cluster, filled: Filled, target_sets: int | None
) -> ClusterSummary:
    """Add what the node autoscalers did, or a caveat that they were not simulated."""
    if cluster.autoscales and filled.api_state is not None:
        meets_target = filled.fill_result.sets >= (1 if target_sets is None else target_sets)
        outcome = ScaleUpOutcome(
            filled.api_state.scale_up, unscheduled=filled.pods_without_new_node, succeeds=meets_target
        )
        return checked_scale_up(cluster, summary, outcome, counts_new_nodes=True, session=filled.session)
    if filled.session.has_autoscaler:
        skip_reason = "the cluster has a node autoscaler; use --autoscale to count the nodes that it can add"
        return cluster.checked(summary, NodeAutoscaling(filled.session, skipped=skip_reason))
    return summary


def _inspect_pending_pods(result: SimulationResult) -> None:
    """Inspect the first pending pod of each workload, so that a finding about it can give the cause."""
    inspector = Inspector(keep_node_results=False)
    session = result.session
    for pod in {pod.workload: pod for pod in reversed(result.pending)}.values():
        if pod.record is not None and pod.outcome is Outcome.UNSCHEDULABLE:
            pod.inspected = inspector.inspect(session.scheduler.decide(pod.record, session.cluster))


def _applied_release(requested: PreparedSimulation, release: ManifestSet) -> AppliedRelease:
    """Describe the manifests for the checks, with the objects that the changes create ahead of them."""
    applied = AppliedRelease(requested.cluster.input, release)
    if not (release.objects and any(isinstance(change, AddObject) for change in requested.options.changes)):
        return applied
    return replace(applied, prepared=prepared_for_release(requested.changed))


def _refused_workloads(applied: AppliedRelease) -> dict[WorkloadKey, AdmissionRejection]:
    responses = AppliedObjects(applied.cluster, applied.release, prepared=applied.prepared).objections
    return {
        response.request.key: AdmissionRejection(response.reasons)
        for response in responses
        if isinstance(response, Refused) and not response.request.creates_pod
    }
