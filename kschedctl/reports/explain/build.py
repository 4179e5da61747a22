"""Build an `Explanation` from a scheduling decision."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import TieBreak
from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.objects.reporting.upstream_bug import UpstreamBug
from kschedctl.reports.blocked_by import blocked_by
from kschedctl.reports.cause.build import cause_report
from kschedctl.reports.explain.closest_node import closest_node, nearest_nodes
from kschedctl.reports.explain.events import failure_event, scheduler_event
from kschedctl.reports.explain.implicit_behavior import implicit_behavior_notes
from kschedctl.reports.explain.model import (
    Comparison,
    Explanation,
    FaultReport,
    NotStarted,
    OutcomeName,
    ScoreGap,
    ShortfallReport,
    Ties,
)
from kschedctl.reports.explain.node_reports import node_reports
from kschedctl.reports.explain.plugin_context import background_report
from kschedctl.reports.explain.pod_group_report import group_report
from kschedctl.reports.explain.pod_spec_fields import with_field_paths
from kschedctl.reports.explain.preemption import preemption_report
from kschedctl.reports.explain.present_model import PastEvictionReport
from kschedctl.reports.explain.rejection_reasons import group_reasons
from kschedctl.reports.explain.request_breakdown import request_breakdowns
from kschedctl.reports.explain.resource_consumers import device_consumers, resource_consumers, unrequested_devices
from kschedctl.reports.explain.resource_shortage import resource_shortages
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.model import ClusterSummary, PodSummary, SchedulerSummary
from kschedctl.simulation.pods.tracked_pod import decision_reason

_MAX_NODES_WITH_CONSUMERS: Final = 8
"""How many of the closest nodes have their pods listed."""


def compare_with_runner_up(decision: Decision) -> Comparison | None:
    """Compare the selected node with the best node that scores lower, if there is one."""
    score_phase = decision.scores
    selected_row = decision.selected
    framework = decision.framework
    if (
        score_phase is None
        or framework is None
        or selected_row is None
        or len(score_phase.feasible) < 2
        or decision.unknown_nodes  # plugins never saw the nodes that an extender introduced
    ):
        return None
    node_names = decision.cluster.nodes.names
    feasible_rows = score_phase.feasible.tolist()
    total_scores = score_phase.totals.tolist()
    selected_position = feasible_rows.index(selected_row)
    lower_positions = [
        position for position, total in enumerate(total_scores) if total < total_scores[selected_position]
    ]
    if not lower_positions:
        return None
    runner_up_position = min(
        lower_positions,
        key=lambda position: (-total_scores[position], natural_key(node_names[feasible_rows[position]])),
    )
    runner_up_row = feasible_rows[runner_up_position]
    score_gaps = []
    for column in score_phase.columns:
        score_gap = int(column.weighted[selected_position] - column.weighted[runner_up_position])
        if score_gap:
            reason = ""  # extenders do not explain their scores
            if framework.has_plugin(column.plugin):
                plugin = framework.plugin(column.plugin)
                reason = plugin.score_gap(
                    decision.pod, decision.cluster, score_phase.feasible, selected_row, runner_up_row
                )
            score_gaps.append(ScoreGap(plugin=column.plugin, points=score_gap, why=reason))
    score_gaps.sort(key=lambda gap: -gap.points)
    return Comparison(selected=node_names[selected_row], runner_up=node_names[runner_up_row], gaps=score_gaps)


class ReportHeader(Struct, frozen=True):
    """The summaries shared by reports on the same cluster and scheduler."""

    scheduler: SchedulerSummary
    cluster: ClusterSummary


def _symptom(decision: Decision, reasons: list[ReasonGroup], pod: PodSummary) -> BlockCause:
    from kschedctl.diagnosis.causes.diagnosis.diagnose import find_symptom, trace_origins  # only a failure needs it

    origins = trace_origins(reasons, decision.pod.pod, decision.cluster.objects)
    if pod.exists and not (pod.workload or pod.statuses or pod.equal_pods):  # the question names this one pod
        origins = replace(origins, stands_for_replicas=False)
    return find_symptom(decision, reasons, origins)


def build_explanation(decision: Decision, header: ReportHeader, pod: PodSummary) -> Explanation:
    """Build the report for a decision. Call this before the cluster changes."""
    return explanation_and_symptom(decision, header, pod)[0]


def explanation_and_symptom(
    decision: Decision, header: ReportHeader, pod: PodSummary
) -> tuple[Explanation, BlockCause | None]:
    """Like `build_explanation`, with what the attempt shows if every node rejects the pod."""
    nodes = node_reports(decision)
    rejected_nodes = [node for node in nodes if not node.feasible]
    is_unschedulable = decision.outcome is Outcome.UNSCHEDULABLE
    reasons = with_field_paths(group_reasons(rejected_nodes), decision.pod.pod)
    has_cause = is_unschedulable and reasons and len(nodes) == len(rejected_nodes)
    symptom = _symptom(decision, reasons, pod) if has_cause else None
    explanation = Explanation(
        scheduler=header.scheduler,
        cluster=header.cluster,
        pod=pod,
        pod_outcome=decision.outcome.value,
        message=decision.message if not is_unschedulable else "",
        fault=_known_bug_report(decision.fault),
        group=group_report(decision.group),
        problems=[],
        selected_node=decision.selected_node,
        ties=_tie_report(decision, header.scheduler),
        comparison=compare_with_runner_up(decision),
        feasible=len(nodes) - len(rejected_nodes),
        scored=decision.scores is not None,
        nodes=nodes,
        reasons=reasons,
        cause=cause_report(symptom) if symptom else None,
        background=[background_report(plugin_table) for plugin_table in decision.plugin_tables()],
        requests=request_breakdowns(decision.pod.pod, rejected_nodes),
        closest=closest_node(rejected_nodes) if is_unschedulable else None,
        holders=resource_consumers(decision, nearest_nodes(rejected_nodes, _MAX_NODES_WITH_CONSUMERS))
        if is_unschedulable
        else [],
        device_holders=device_consumers(decision, rejected_nodes) if is_unschedulable else [],
        unrequested_devices=unrequested_devices(decision) if is_unschedulable else [],
        room=resource_shortages(decision, rejected_nodes) if is_unschedulable else [],
        surprises=implicit_behavior_notes(decision),
        advice=decision.advice(),
        event=scheduler_event(decision),
        blocked_by=blocked_by(decision_reason(decision)),
        preemption=preemption_report(decision),
    )
    return explanation, symptom


def invalid_pod_explanation(
    admission_rejection: AdmissionRejection, header: ReportHeader, pod: PodSummary
) -> Explanation:
    """Build the report for a pod that the API server would reject."""
    validation_errors = [str(problem) for problem in admission_rejection.errors]
    report = unevaluated_explanation("Invalid", header, pod)
    return replace(
        report, message=admission_rejection.explained, problems=validation_errors, advice=admission_rejection.hint
    )


def bound_explanation(not_started_state: NotStarted, header: ReportHeader, pod: PodSummary) -> Explanation:
    """Build the report for a pod that is bound but has not started."""
    return replace(
        unevaluated_explanation("Scheduled", header, pod),
        selected_node=not_started_state.node,
        not_started=not_started_state,
    )


def recorded_explanation(message: str, scheduler_name: str, header: ReportHeader, pod: PodSummary) -> Explanation:
    """Build the report for a pending pod from the message that its scheduler recorded."""
    report = unevaluated_explanation("Unschedulable", header, pod)
    return replace(report, event=failure_event(message, scheduler_name), from_record=True)


def shortfall_explanation(shortfall: ShortfallReport, header: ReportHeader, pod: PodSummary) -> Explanation:
    """Build the report for pods that a workload lacks. They are bound if `pod` has a node."""
    return replace(
        unevaluated_explanation("Scheduled" if pod.running_on else "NotCreated", header, pod),
        message=shortfall.blocked_by.message,
        selected_node=pod.running_on,
        blocked_by=None if pod.running_on else shortfall.blocked_by,
        shortfall=shortfall,
    )


def eviction_explanation(eviction: PastEvictionReport, header: ReportHeader, pod: PodSummary) -> Explanation:
    """Build the report for a pod that no longer runs."""
    report = unevaluated_explanation("Evicted", header, pod)
    return replace(report, message=eviction.message, eviction=eviction)


def unevaluated_explanation(outcome: OutcomeName, header: ReportHeader, pod: PodSummary) -> Explanation:
    """Build a report for which no node is evaluated."""
    return Explanation(
        scheduler=header.scheduler,
        cluster=header.cluster,
        pod=pod,
        pod_outcome=outcome,
        message="",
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
        advice=None,
        event=None,
        preemption=None,
    )


def _known_bug_report(fault: UpstreamBug | None) -> FaultReport | None:
    if fault is None:
        return None
    return FaultReport(issue=fault.issue, text=fault.description, mended=fault.fixed_in)


def _tie_report(decision: Decision, scheduler: SchedulerSummary) -> Ties | None:
    if len(decision.ties) < 2 or decision.framework is None:
        return None
    tied_node_names = [decision.node_names[row] for row in decision.ties]
    version_facts = decision.framework.version.facts
    score_columns = () if decision.scores is None else decision.scores.columns
    # With extender scores, every version breaks ties at random.
    is_random = version_facts.ties_are_random or any(
        column.scored is not None and bool(column.scored.all()) for column in score_columns
    )
    return Ties(
        nodes=tied_node_names,
        random=is_random or version_facts.node_order_is_random,
        chance=1 / len(tied_node_names) if is_random else None,
        rule=str(scheduler.options.get("tieBreak", TieBreak.UPSTREAM)),
    )
