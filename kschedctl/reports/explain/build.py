"""Build an `Explanation` from a scheduling decision."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.objects.upstream_bug import UpstreamBug
from kschedctl.reports.blocked_by import blocked_by
from kschedctl.reports.explain.closest_node import closest_node, nearest_nodes
from kschedctl.reports.explain.events import scheduler_event
from kschedctl.reports.explain.implicit_behavior import implicit_behavior_notes
from kschedctl.reports.explain.model import Comparison, Explanation, FaultReport, NotStarted, ScoreGap, Ties
from kschedctl.reports.explain.node_reports import node_reports
from kschedctl.reports.explain.plugin_context import background_report
from kschedctl.reports.explain.pod_group_report import group_report
from kschedctl.reports.explain.pod_spec_fields import with_field_paths
from kschedctl.reports.explain.preemption import preemption_report
from kschedctl.reports.explain.rejection_reasons import group_reasons, natural_key
from kschedctl.reports.explain.request_breakdown import request_breakdowns
from kschedctl.reports.explain.resource_consumers import (
    device_consumers,
    resource_consumers,
    unrequested_devices,
)
from kschedctl.reports.explain.resource_shortage import resource_shortages
from kschedctl.reports.model import ClusterSummary, PodSummary, SchedulerSummary
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.cycle.options import TieBreak
from kschedctl.simulation.tracked_pod import decision_reason

_MAX_NODES_WITH_CONSUMERS: Final = 8
"""How many of the closest nodes have their pods listed."""


def compare_with_runner_up(decision: Decision) -> Comparison | None:
    """Compare the selected node with the best node that scores lower, if there is one."""
    score_phase, selected, framework = decision.scores, decision.selected, decision.framework
    if (
        score_phase is None
        or framework is None
        or selected is None
        or len(score_phase.feasible) < 2
        or decision.unknown_nodes  # plugins never saw the nodes that an extender introduced
    ):
        return None
    names = decision.cluster.nodes.names
    rows, totals = score_phase.feasible.tolist(), score_phase.totals.tolist()
    best = rows.index(selected)
    lower_positions = [
        position for position in range(len(rows)) if position != best and totals[position] < totals[best]
    ]
    if not lower_positions:
        return None
    next_best = min(
        lower_positions, key=lambda position: (-totals[position], natural_key(names[rows[position]]))
    )
    gaps = []
    for column in score_phase.columns:
        score_gap = int(column.weighted[best] - column.weighted[next_best])
        if score_gap:
            reason = ""  # extenders do not explain their scores
            if framework.has_plugin(column.plugin):
                plugin = framework.plugin(column.plugin)
                reason = plugin.score_gap(
                    decision.pod, decision.cluster, score_phase.feasible, selected, rows[next_best]
                )
            gaps.append(ScoreGap(plugin=column.plugin, points=score_gap, why=reason))
    gaps.sort(key=lambda gap: -gap.points)
    return Comparison(selected=names[selected], runner_up=names[rows[next_best]], gaps=gaps)


class ReportHeader(Struct, frozen=True):
    """The summaries shared by reports on the same cluster and scheduler."""

    scheduler: SchedulerSummary
    cluster: ClusterSummary


def build_explanation(decision: Decision, header: ReportHeader, pod: PodSummary) -> Explanation:
    """Build the report for a decision. Call this before the cluster changes."""
    nodes = node_reports(decision)
    rejected = [node for node in nodes if not node.feasible]
    is_unschedulable = decision.outcome is Outcome.UNSCHEDULABLE
    return Explanation(
        scheduler=header.scheduler,
        cluster=header.cluster,
        pod=pod,
        outcome=decision.outcome.value,
        message=decision.message if not is_unschedulable else "",
        fault=_known_bug_report(decision.fault),
        group=group_report(decision.group),
        problems=[],
        selected_node=decision.selected_node,
        ties=_tie_report(decision, header.scheduler),
        comparison=compare_with_runner_up(decision),
        feasible=len(nodes) - len(rejected),
        scored=decision.scores is not None,
        nodes=nodes,
        reasons=with_field_paths(group_reasons(rejected), decision.pod.pod),
        background=[background_report(background) for background in decision.plugin_tables()],
        requests=request_breakdowns(decision.pod.pod, rejected),
        closest=closest_node(rejected) if is_unschedulable else None,
        holders=resource_consumers(decision, nearest_nodes(rejected, _MAX_NODES_WITH_CONSUMERS))
        if is_unschedulable
        else [],
        device_holders=device_consumers(decision, rejected) if is_unschedulable else [],
        unrequested_devices=unrequested_devices(decision) if is_unschedulable else [],
        room=resource_shortages(decision, rejected) if is_unschedulable else [],
        surprises=implicit_behavior_notes(decision),
        advice=decision.advice(),
        event=scheduler_event(decision),
        blocked_by=blocked_by(decision_reason(decision)),
        preemption=preemption_report(decision),
        suggestions=[],
        searched=None,
        stories=[],
    )


def invalid_pod_explanation(
    invalid: AdmissionRejection, header: ReportHeader, pod: PodSummary
) -> Explanation:
    """Build the report for a pod that the API server would reject."""
    problems = [str(problem) for problem in invalid.errors]
    report = _explanation_without_nodes(Outcome.INVALID, header, pod)
    return replace(report, message=str(invalid), problems=problems, advice=invalid.hint)


def bound_explanation(state: NotStarted, header: ReportHeader, pod: PodSummary) -> Explanation:
    """Build the report for a pod that is bound but has not started."""
    return replace(
        _explanation_without_nodes(Outcome.SCHEDULED, header, pod),
        selected_node=state.node,
        not_started=state,
    )


def _explanation_without_nodes(outcome: Outcome, header: ReportHeader, pod: PodSummary) -> Explanation:
    return Explanation(
        scheduler=header.scheduler,
        cluster=header.cluster,
        pod=pod,
        outcome=outcome.value,
        message="",
        fault=None,
        group=None,
        problems=[],
        selected_node=None,
        ties=None,
        comparison=None,
        feasible=0,
        scored=False,
        nodes=[],
        reasons=[],
        background=[],
        requests=[],
        closest=None,
        holders=[],
        room=[],
        surprises=[],
        advice=None,
        event=None,
        preemption=None,
        suggestions=[],
        searched=None,
        stories=[],
    )


def _known_bug_report(fault: UpstreamBug | None) -> FaultReport | None:
    if fault is None:
        return None
    return FaultReport(issue=fault.issue, text=fault.description, mended=fault.fixed_in)


def _tie_report(decision: Decision, scheduler: SchedulerSummary) -> Ties | None:
    if len(decision.ties) < 2 or decision.framework is None:
        return None
    names = [decision.node_names[row] for row in decision.ties]
    version_facts = decision.framework.version.facts
    columns = () if decision.scores is None else decision.scores.columns
    # With extender scores, every version breaks ties at random.
    is_random = version_facts.ties_are_random or any(
        c.scored is not None and bool(c.scored.all()) for c in columns
    )
    return Ties(
        nodes=names,
        random=is_random or version_facts.node_order_is_random,
        chance=1 / len(names) if is_random else None,
        rule=str(scheduler.options.get("tieBreak", TieBreak.UPSTREAM)),
    )
