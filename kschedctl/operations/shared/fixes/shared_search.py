"""Keep the search for the fixes of a list of pending pods linear.

A trial for one pod also schedules the other pending pods, which may take what the fix frees. So the workloads with one
cause share a search, and those that still need their own share a budget.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import best_effort, candidate_errors
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.search_limits import SearchLimits
from kschedctl.diagnosis.causes.steps.candidate_fix import placed_on
from kschedctl.diagnosis.causes.steps.context import as_unbound_pod
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.operations.shared.fixes.pod_questions import candidates_for, fixes_for_all
from kschedctl.operations.shared.inputs.apply_changes import with_changes_applied
from kschedctl.operations.shared.inputs.pod_selection import PendingList, PodEvaluationRequest
from kschedctl.reports.diagnostic.causes import cause_key
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.grouping import grouped

Explain = Callable[[PodEvaluationRequest], Explanation]
"""Explains a pod without searching for fixes."""

_MIN_WORKLOADS: Final = 4
"""Fewer can afford their own searches, which also find the alternatives that suit only one of them."""
_BUDGETS_PER_LIST: Final = 10
_SHARED_KINDS: Final = frozenset({FixKind.NEW_NODE, FixKind.UNCORDON, FixKind.NODE_REPAIR})
"""These change only nodes. The report on one workload must not tell its owner to edit all the others."""


def limits_within(pending: PendingList, limits: SearchLimits) -> SearchLimits:
    """Return one pod's part of the list's budget. If that allows no trial, its fixes are tested for one pod."""
    share = limits.max_scheduled_pods * _BUDGETS_PER_LIST // pending.workload_count
    return replace(limits, max_scheduled_pods=min(limits.max_scheduled_pods, share))


@best_effort
def shared_fixes(pending: PendingList, pod_name: str, explain: Explain) -> list[Fix]:
    """Return the fix that was found for all pods with the cause of this one, if this one then passes."""
    if pending.workload_count < _MIN_WORKLOADS:
        return []
    if pending.fix_by_pod is None:
        pending.fix_by_pod = {}
        for requests in _with_equal_causes(pending.requests, explain):
            with candidate_errors():
                pending.fix_by_pod.update(_search(requests, explain))
    return [pending.fix_by_pod[pod_name]] if pod_name in pending.fix_by_pod else []


def _with_equal_causes(requests: Sequence[PodEvaluationRequest], explain: Explain) -> list[list[PodEvaluationRequest]]:
    causes = {
        report.pod.full_name: cause_key(report.blocked_workloads[0])
        for report in map(explain, requests)
        if _lacks_only_a_node(report)
    }
    sharing = (request for request in requests if request.pod.full_name in causes)
    groups = grouped(sharing, lambda request: causes[request.pod.full_name])
    return [group for group in groups if len({request.owner for request in group}) >= _MIN_WORKLOADS]


def _lacks_only_a_node(report: Explanation) -> bool:
    """Pod groups, preemptors and pods that wait for an autoscaler or another workload have their own steps."""
    if (
        report.evaluated_outcome != "Unschedulable"
        or report.group
        or report.needs_preemption
        or report.cluster.scale_up
    ):
        return False
    return [(entry.stage, entry.root) for entry in report.blocked_workloads] == [("schedule", None)]


def _search(requests: Sequence[PodEvaluationRequest], explain: Explain) -> Iterator[tuple[str, Fix]]:
    """Search for all pods together, and then ask about each alone, as its report does."""
    cluster = requests[0].cluster
    fix = next(iter(fixes_for_all(cluster, requests)), None)
    if fix is None or not fix.is_complete or not _SHARED_KINDS.issuperset(fix.kinds):
        return
    fixed_cluster = with_changes_applied(cluster, fix.changes)
    pods = {pod.full_name: pod for pod in fixed_cluster.session.pending()}
    for request in requests:
        if (pod := pods.get(request.pod.full_name)) is None:
            continue
        report = explain(PodEvaluationRequest(fixed_cluster, pod))
        if report.scheduled and report.verdict != "no":
            yield pod.full_name, _with_placement(fix, request, report)


def _with_placement(fix: Fix, request: PodEvaluationRequest, fixed: Explanation) -> Fix:
    """Add where the pod goes, if the fix has one step and so can stand for a fix for that pod alone."""
    if len(fix.steps) > 1:
        return fix
    ownership = request.cluster.session.cluster.objects.ownership
    target = candidates_for(request).target([as_unbound_pod(request.pod)], ownership)
    placement = placed_on((node.name for node in fixed.nodes if node.feasible), 0)
    placement = replace(placement, node=fixed.selected_node)
    return replace(fix, scope="workload", target=target, verification=placement, helps=frozenset([request.owner]))
