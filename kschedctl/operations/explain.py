"""The Python API of `explain`: where a pod would be scheduled, or why it is unschedulable.

    from kschedctl import Cluster, explain, explain_existing

    cluster = Cluster.load("prod.json.gz")
    for answer in explain(cluster, "trainer.yaml"):
        print(answer.pod.full_name, answer.outcome, answer.selected_node)
        for group in answer.reasons:
            print(group.text, group.nodes)
    answer = explain_existing(cluster, "web-7", namespace="shop")

Each result is a `kschedctl.reports.explain.model.Explanation`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import BinaryIO

import msgspec

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.best_effort import best_effort
from kschedctl.advice.costs import COSTS
from kschedctl.advice.search_limits import DEFAULT_LIMITS, FULL_LIMITS, SearchLimits
from kschedctl.errors import Place
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.feature_gate_effects import feature_gate_notes
from kschedctl.operations.node_details import NodeDetailSelection, selected_node_details
from kschedctl.operations.pod_selection import (
    PodEvaluationRequest,
    request_for_existing,
    requests_for_pending_pods,
    requests_from_manifests,
)
from kschedctl.operations.spread_policies import spread_policy_notes
from kschedctl.reports.explain.blocked_rollout import predecessors_report
from kschedctl.reports.explain.build import (
    ReportHeader,
    bound_explanation,
    build_explanation,
    invalid_pod_explanation,
)
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.not_started import is_not_started, not_started_report
from kschedctl.reports.explain.queue_state import queue_state, under_other_configuration
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.cycle.node_search import num_feasible_nodes_to_find
from kschedctl.scheduler.framework.configuration import Profile, SchedulerConfiguration
from kschedctl.scheduler.volumes.multi_attach import ClaimUsers
from kschedctl.whatif.evaluation.evaluate_pod import current_node_name, evaluate_pod


def explain(
    cluster: Cluster,
    *paths: str,
    namespace: str | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> list[Explanation]:
    """Explain each pod in the manifests, and one replica of each workload, separately.

    The manifests' other objects are applied first, along with the PVCs and ResourceClaims that controllers
    would create.

    Raises:
        InputError: The manifests are invalid or contain no pod.
        InputErrors: There are several such problems.
        UnsupportedError: The result depends on an unsupported feature.
    """
    requests = requests_from_manifests(cluster, paths, namespace=namespace, stdin=stdin, observer=observer)
    return [explain_request(request) for request in requests]


def explain_existing(
    cluster: Cluster, name: str, namespace: str = "default", kind: str = "pod"
) -> Explanation:
    """Explain a pod in the cluster, or one more replica of a workload.

    A running pod is evaluated as if it were recreated.

    Raises:
        UsageError: The object was not found, or would create no pod.
    """
    return explain_request(request_for_existing(cluster, name, namespace, kind))


def explain_pending(cluster: Cluster, namespace: str | None = None) -> Iterator[Explanation]:
    """Explain each unscheduled pod separately, in one namespace or in all.

    Equivalent pods share one report and are listed in `pod.equal_pods`. Reports are built lazily to limit
    memory use.
    """
    return (
        explain_request(request, with_node_capacities=False)
        for request in requests_for_pending_pods(cluster, namespace)
    )


def explain_not_started(cluster: Cluster, namespace: str | None = None) -> list[Explanation]:
    """Explain the pods that are bound to a node but still Pending, in one namespace or in all."""
    records = cluster.session.cluster.pods.records
    bound = [r for r in records if is_not_started(r.pod) and namespace in (None, r.namespace)]
    return _explain_bound(cluster, bound) if bound else []


def _explain_bound(cluster: Cluster, records: Sequence[PodRecord]) -> list[Explanation]:
    state = cluster.session.cluster
    header, claim_users = ReportHeader(cluster.scheduler_summary(None), cluster.summary), ClaimUsers(state)
    return [
        bound_explanation(
            not_started_report(record, state, claim_users),
            header,
            PodEvaluationRequest(cluster, record, cluster.place).pod_summary(
                priority=record.priority, running_on=record.pod.node_name
            ),
        )
        for record in records
    ]


def explain_pod(cluster: Cluster, pod: Pod, place: Place | None = None) -> Explanation:
    """Explain a pod that does not exist yet. `place` is its source location."""
    return explain_request(PodEvaluationRequest(cluster, pod, place))


def explain_request(
    request: PodEvaluationRequest,
    search_limits: SearchLimits | None = DEFAULT_LIMITS,
    fix_costs: Mapping[str, float] = COSTS,
    detail_nodes: NodeDetailSelection | None = None,
    *,
    with_node_capacities: bool = True,
) -> Explanation:
    """Explain one pod.

    Args:
        request: The pod and its cluster.
        search_limits: Limits of the search for fixes, or None to skip it.
        fix_costs: The cost of each kind of fix.
        detail_nodes: Nodes to report in detail.
        with_node_capacities: Whether to include every node's capacity.

    Raises:
        UsageError: A requested node was not found.
    """
    if detail_nodes is None and isinstance(request.pod, PodRecord) and is_not_started(request.pod.pod):
        return _explain_bound(request.cluster, [request.pod])[0]
    if (scale_up := request.simulate_scale_up()) is None:
        return _explain(
            request, search_limits, fix_costs, detail_nodes, with_node_capacities=with_node_capacities
        )
    with scale_up.new_nodes_applied():
        report = _explain(
            request,
            search_limits,
            fix_costs,
            detail_nodes,
            with_node_capacities=with_node_capacities,
            has_new_nodes=scale_up.adds_nodes,
        )
    fixes = report.suggestions if search_limits is None else scale_up.merge_fixes(report.suggestions)
    return msgspec.structs.replace(report, cluster=scale_up.summarize(report.cluster), suggestions=fixes)


def _explain(
    request: PodEvaluationRequest,
    search_limits: SearchLimits | None,
    fix_costs: Mapping[str, float],
    detail_nodes: NodeDetailSelection | None,
    *,
    with_node_capacities: bool,
    has_new_nodes: bool = False,
) -> Explanation:
    cluster, summary = request.cluster, request.cluster_summary  # before the pod is added
    current_node = current_node_name(cluster.session, request.pod)
    with evaluate_pod(cluster.session, request.pod, request.gang_candidates) as decision:
        summary = cluster.checked(summary, request.subject(decision))
        if isinstance(decision, AdmissionRejection):
            header = ReportHeader(cluster.scheduler_summary(None), summary)
            invalid_report = invalid_pod_explanation(
                decision, header, request.pod_summary(running_on=current_node)
            )
            fixes = (
                [] if search_limits is None else _suggest_fixes(request, decision, search_limits, fix_costs)
            )
            return msgspec.structs.replace(
                invalid_report, suggestions=fixes, surprises=feature_gate_notes(request, decision)
            )
        profile = decision.framework.profile if decision.framework else None
        header = ReportHeader(cluster.scheduler_summary(profile), summary)
        report = build_explanation(
            decision, header, request.pod_summary(priority=decision.pod.priority, running_on=current_node)
        )
        # These notes compare with copies of the cluster, which lack the new nodes.
        notes = (
            []
            if has_new_nodes
            else [*spread_policy_notes(request, decision), *feature_gate_notes(request, decision)]
        )
        if profile is not None and report.scored:
            percentage = _percentage_to_score(cluster.scheduler, profile)
            notes += filter(None, [unsampled_note(decision.cluster.nodes.count, percentage)])
        if notes:
            report = msgspec.structs.replace(report, surprises=[*report.surprises, *notes])
        if search_limits is not None and decision.outcome in (Outcome.UNSCHEDULABLE, Outcome.GATED):
            report = msgspec.structs.replace(
                report,
                suggestions=_suggest_fixes(request, decision, search_limits, fix_costs),
                searched="fully" if search_limits is FULL_LIMITS else "briefly",
            )
        if with_node_capacities and report.nodes:
            from kschedctl.reports.free_capacity.build import current_node_capacities

            report = msgspec.structs.replace(report, rooms=current_node_capacities(decision.cluster))
        if detail_nodes is not None:
            report = msgspec.structs.replace(
                report, stories=selected_node_details(request, decision, detail_nodes, fix_costs)
            )
        if current_node is None and isinstance(request.pod, PodRecord):
            queue = queue_state(decision)
            if report.scheduled and any(caveat.code == "scheduler-differs" for caveat in summary.caveats):
                queue = under_other_configuration(queue)
            report = msgspec.structs.replace(report, queue=queue)
        if current_node is None and (comparison := request.compare_with_recorded(decision)) is not None:
            report = msgspec.structs.replace(report, written=comparison)
    if current_node is None and report.outcome == "Unschedulable":
        from kschedctl.advice.rollout_surge import BlockedPod, blocking_old_pods

        blocked = BlockedPod(cluster.session, request.pod, request.gang_candidates, request.is_from_cluster)
        if (old_pods := blocking_old_pods(blocked)) is not None:
            report = msgspec.structs.replace(report, predecessors=predecessors_report(old_pods))
    if search_limits is not None and report.group is not None and _is_first_of_group(request):
        report = msgspec.structs.replace(
            report, suggestions=_suggest_group_fixes(request, search_limits, fix_costs)
        )
    return report


@best_effort
def _suggest_fixes(
    request: PodEvaluationRequest,
    decision: Decision | AdmissionRejection,
    limits: SearchLimits,
    fix_costs: Mapping[str, float],
) -> list[SuggestionReport]:
    """Search for fixes for a single pod. Pod groups are searched separately."""
    from kschedctl.advice.search import suggest_fixes, suggestions_for_rejected
    from kschedctl.advice.workload_verifier import WorkloadProgress
    from kschedctl.operations.patch_target import patch_target_for_request
    from kschedctl.reports.suggest.build import suggestion_reports

    session = request.cluster.session
    is_extra_replica = request.is_from_cluster and isinstance(request.pod, Pod)
    progress = WorkloadProgress(is_rolling_out=False if is_extra_replica else None)
    if isinstance(decision, AdmissionRejection):
        fixes = (
            suggestions_for_rejected(session, request.pod, progress) if isinstance(request.pod, Pod) else []
        )
    elif decision.group or not decision.pod.pod.source:
        fixes = []
    else:
        fixes = suggest_fixes(
            session,
            request.pod,
            decision,
            limits=limits,
            costs=fix_costs,
            closed_nodes=request.cluster.closed,
            progress=progress,
        )
    return suggestion_reports(fixes, patch_target_for_request(request)) if fixes else []


def _is_first_of_group(request: PodEvaluationRequest) -> bool:
    """Check whether this is the first requested pod of its group, whose report carries the group's fixes."""
    pod = request.pod
    if isinstance(pod, PodRecord):
        return True
    group_members = (other for other in request.gang_candidates if other.spec.pod_group == pod.spec.pod_group)
    return next(group_members, pod) == pod


@best_effort
def _suggest_group_fixes(
    request: PodEvaluationRequest, limits: SearchLimits, fix_costs: Mapping[str, float]
) -> list[SuggestionReport]:
    from kschedctl.advice.group_search import group_suggestions
    from kschedctl.operations.patch_target import patch_target_for_members
    from kschedctl.reports.suggest.build import suggestion_reports

    cluster = request.cluster
    group_fixes = group_suggestions(
        cluster.session,
        request.pod,
        request.gang_candidates,
        limits=limits,
        costs=fix_costs,
        closed_nodes=cluster.closed,
    )
    return (
        suggestion_reports(group_fixes.fixes, patch_target_for_members(request, group_fixes.equivalent_pods))
        if group_fixes.fixes
        else []
    )


def _percentage_to_score(scheduler: SchedulerConfiguration, profile: Profile) -> int:
    profile_percentage = profile.percentage_of_nodes_to_score
    return scheduler.percentage_of_nodes_to_score if profile_percentage is None else profile_percentage


def unsampled_note(nodes: int, percentage: int) -> str:
    """Return a note if percentageOfNodesToScore has no effect at this cluster size, or an empty string."""
    if not percentage or num_feasible_nodes_to_find(nodes, 1) < nodes:
        return ""
    return f"percentageOfNodesToScore: {percentage} has no effect on clusters with fewer than 100 nodes"
