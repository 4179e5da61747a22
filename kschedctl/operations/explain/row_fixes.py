"""Search only for the fixes that an overview shows: those for the workloads of its first row."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import best_effort
from kschedctl.diagnosis.advice.search.proof import beside_other_failures
from kschedctl.diagnosis.causes.base import key_of_named, named
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.operations.explain.shortfalls import StuckWorkloads, fixes_for_selection, is_refusal
from kschedctl.operations.explain.single_pod import explain_request
from kschedctl.operations.shared.fixes.pod_questions import fixes_for_all
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.explain.subject import explain_answer
from kschedctl.reports.fixes.build import fix_report
from kschedctl.reports.fixes.model import FixReport


@best_effort
def fixes_for_workloads(
    workloads: Collection[NamedObject], requests: Sequence[PodEvaluationRequest], stuck: StuckWorkloads | None
) -> list[FixReport]:
    """Return the fixes for some of the workloads of a list. None claims to make the whole list pass."""
    own = [request for request in requests if not _workloads_of(request).isdisjoint(workloads)]
    if len(own) == 1 and len(_workloads_of(own[0])) == 1:
        report = explain_request(replace(own[0], listed_in=None))
        fixes = list(explain_answer(report).fixes)
    else:
        fixes = fixes_for_selection(own, None) if own else []
    for report in stuck.reports if stuck else ():
        if any(entry.workload in workloads for entry in report.blocked_workloads):
            fixes = joined_fixes(fixes, report.fixes)
    if stuck and len(workloads) > 1 and not (fixes and _helps_all(fixes[0], workloads)):
        fixes = joined_fixes(_fixes_with_refused(workloads, own, stuck), map(_for_row, fixes))
    return list(map(_for_row, fixes))


def _for_row(fix: FixReport) -> FixReport:
    # A lower proof would hide that the test assumes a repair.
    return fix if fix.proof == "assumed" else beside_other_failures(fix, fix.proof)


def _fixes_with_refused(
    workloads: Collection[NamedObject], pending: Sequence[PodEvaluationRequest], stuck: StuckWorkloads
) -> list[FixReport]:
    """Search for all `workloads` together if the pods of some are refused. Their reports have a search each."""
    shortfalls = (answer.shortfall for answer in stuck.answers if answer.shortfall and is_refusal(answer.shortfall))
    refused = dict.fromkeys(key_of_named(each.workload) for each in shortfalls if each.workload in workloads)
    fixes = map(fix_report, fixes_for_all(stuck.cluster, pending, list(refused)) if refused else ())
    return [fix for fix in fixes if _helps_all(fix, workloads)]


def _helps_all(fix: FixReport, workloads: Collection[NamedObject]) -> bool:
    return set(fix.helps).issuperset(workloads)


def _workloads_of(request: PodEvaluationRequest) -> set[NamedObject]:
    if request.statuses:
        return {status.workload for status in request.statuses}
    return {named(replace(request, pod=pod).owner) for pod in (request.pod, *request.equivalent_pods)}
