"""What a capacity overview adds to its diagnostic: how much growth fits, and what stops more."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from kschedctl.causes.reasons import SHORTAGES
from kschedctl.objects.phrases import as_sentence, lower_first, plural
from kschedctl.reports.diagnostic.findings import untested_step
from kschedctl.reports.diagnostic.model import NextStep
from kschedctl.reports.diagnostic.subject import ScreenSubject, predicted_state, short_name
from kschedctl.reports.follow_up import follow_up_command
from kschedctl.reports.model import Blocked
from kschedctl.reports.overview.model import CapacityOverview, CapacityTrend
from kschedctl.whatif.changes.utilization import PODS
from kschedctl.whatif.growth.pools import ATTACHMENTS

MAIN_RESOURCES: Final = ("cpu", "memory")


def overview_subject(report: CapacityOverview) -> ScreenSubject:
    """Return the growth that fits, with its limit."""
    result = _result(report)
    warnings = list(_node_loss_warnings(report))
    if report.since and report.verdict == "no":
        warnings.insert(0, f"Since {report.since.source}, {_trend_clause(report.since)}.")
    elif report.since:
        result += f", and {_trend_clause(report.since)} since {report.since.source}"

    def state(entry: Blocked) -> str:
        if report.changes_fit and report.simulated_answer() == "no":
            return f"No growth fits for {short_name(entry.workload)}"
        return f"After the changes, {predicted_state(entry)}"

    return ScreenSubject(
        result=result,
        question="how much growth fits",
        failure=result if report.simulated_answer() == "no" else "",
        state=state,
        evidence=[] if report.verdict == "no" else list(_limit_evidence(report)),
        warnings=warnings,
        steps=[] if report.fixes else list(_steps(report)),
    )


def resource_title(resource: str) -> str:
    """Name a resource of a pool."""
    return "pod slots" if resource == PODS else "attachments" if resource.startswith(ATTACHMENTS) else resource


def _result(report: CapacityOverview) -> str:
    growth = report.growth
    if growth is None or not report.pools:
        loads = [(load.share, name) for pool in report.pools for name, load in pool.resources.items()]
        if not loads:
            return "No node takes ordinary pods: each is cordoned, not ready or in the control plane"
        share, resource = max(loads)
        return f"The fullest pool has {share:.0%} of its {resource_title(resource)} requested"
    subject = "growth"
    if report.namespace:
        subject += f" of namespace {report.namespace}"
    elif growth.percent and report.growing_share < 1 / 2:  # the figure says little about the whole cluster
        subject += f" of {plural(report.growing_workloads, 'workload')}"
    if growth.limit is None:
        return f"At least {growth.percent}% {subject} fits"
    if growth.limit.first.cause.code == "not-judged":
        first = short_name(growth.limit.first.workload)
        return f"More than {growth.percent}% {subject} cannot be evaluated for {first}"
    if not report.changes_fit:
        return "The changes do not fit"
    return f"{f'{growth.percent}%' if growth.percent else 'No'} {subject} fits"


def _limit_evidence(report: CapacityOverview) -> Iterator[str]:
    if report.growth is None:
        yield "No workload grows: single replicas and system components do so only with an HPA."
        return
    if limit := report.growth.limit:
        reason = limit.first.cause.reason or limit.fact
        verb = "may be" if limit.depends_on_order else "is"
        yield as_sentence(f"at {limit.percent}%, {short_name(limit.first.workload)} {verb} blocked first: {reason}")
    count = plural(report.growing_workloads, "workload")
    yield f"Growth means more replicas of {count} with {report.growing_share:.0%} of the requested cpu."


def _node_loss_warnings(report: CapacityOverview) -> Iterator[str]:
    """Name the first node whose loss leaves pods pending without any growth. The table marks every such pool."""
    for pool in report.pools:
        limit = pool.growth_after_node_loss.limit if pool.growth_after_node_loss else None
        if limit and limit.lost_node and not limit.percent:
            verb = "may leave" if limit.depends_on_order else "leaves"
            yield f"Even without growth, losing {limit.lost_node} {verb} {short_name(limit.first.workload)} pending."
            return


def _steps(report: CapacityOverview) -> Iterator[NextStep]:
    command = partial(follow_up_command, cluster=report.cluster, has_changes=bool(report.changes))
    limit = report.growth.limit if report.growth else None
    if not report.changes_fit:
        yield NextStep.untested("List the pods that do not fit", command(["simulate"]))
    elif limit and limit.first.cause.type in SHORTAGES:
        selection = f"namespace/{report.namespace}=" if report.namespace else ""
        growth = ["--grow", f"{selection}{limit.percent}%"]
        yield NextStep.untested("If you need more growth, find the nodes", command(["plan"], further_changes=growth))
    elif limit and limit.next_step and report.verdict != "no":
        instruction = f"For more growth, {lower_first(limit.next_step)}"
        yield from filter(None, [untested_step(instruction, limit.first.cause.commands, report.cluster)])


def _trend_clause(trend: CapacityTrend) -> str:
    """State the larger relative change of cpu and memory requests, over all pools."""
    relative_changes = {}
    for resource in MAIN_RESOURCES:
        before = sum(pool.before[resource].requested for pool in trend.pools if resource in pool.before)
        after = sum(pool.after[resource].requested for pool in trend.pools if resource in pool.after)
        if after and not before:
            return f"{resource} requests rose from 0"
        relative_changes[resource] = after / before - 1 if before else 0.0
    resource, change = max(relative_changes.items(), key=lambda pair: abs(pair[1]))
    if not change:
        return "cpu and memory requests are unchanged in total"
    extent = f"{abs(change):.0%}" if abs(change) >= 0.01 else "less than 1%"
    return f"{resource} requests {'rose' if change > 0 else 'fell'} {extent}"
