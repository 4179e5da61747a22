"""Build a `Preemption` report from a scheduling decision."""

from __future__ import annotations

from collections.abc import Collection

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.reports.blocked_by import blocked_by
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.events import scheduler_event
from kschedctl.reports.explain.pod_group_report import group_report
from kschedctl.reports.model import PodSummary
from kschedctl.reports.preempt.candidates import candidate_nodes
from kschedctl.reports.preempt.model import Aftermath, EvictedPod, Preemption
from kschedctl.reports.preempt.non_candidates import group_non_candidates
from kschedctl.reports.preempt.victims import PodAgeAndOwnerLookup, cascade_victim_report, victim_report
from kschedctl.simulation.pods.tracked_pod import decision_reason
from kschedctl.whatif.evaluation.preemption import PreemptionAnalysis
from kschedctl.whatif.evaluation.preemption_cascade import PreemptionCascade


def build_preemption_report(
    analysis: PreemptionAnalysis, header: ReportHeader, pod: PodSummary, profile_names: Collection[str] = ()
) -> Preemption:
    """Build the report. Call this before the cluster changes."""
    decision = analysis.decision
    pod_lookup = PodAgeAndOwnerLookup(decision.cluster, header.cluster.taken_at)
    victims = _victim_reports(analysis, pod_lookup)
    event = scheduler_event(decision)
    return Preemption(
        scheduler=header.scheduler,
        cluster=header.cluster,
        pod=pod,
        pod_outcome="Preempts" if _nominated_node(decision) is not None else decision.outcome.value,
        eligible=decision.preemption is not None and decision.preemption.eligible,
        message=_status_message(decision),
        problems=[],
        selected_node=decision.selected_node,
        nominated_node=_nominated_node(decision),
        equal_nodes=_tied_nodes(decision),
        victims=victims,
        age_reference=pod_lookup.age_reference if victims else None,
        candidates=candidate_nodes(decision),
        no_candidates=group_non_candidates(analysis.non_candidates, decision.cluster.nodes.names),
        aftermath=None if analysis.cascade is None else _aftermath_report(analysis.cascade, pod_lookup, profile_names),
        event=None if event is None else event.message,
        group=group_report(decision.group),
        resize=decision.is_resize,
        blocked_by=blocked_by(decision_reason(decision)),
    )


def invalid_pod_report(admission_rejection: AdmissionRejection, header: ReportHeader, pod: PodSummary) -> Preemption:
    """Build the report for a pod that the API server would reject."""
    return Preemption(
        scheduler=header.scheduler,
        cluster=header.cluster,
        pod=pod,
        pod_outcome=Outcome.INVALID.value,
        eligible=False,
        message=str(admission_rejection),
        problems=[str(problem) for problem in admission_rejection.errors],
        selected_node=None,
        nominated_node=None,
        equal_nodes=[],
        victims=[],
        age_reference=None,
        candidates=[],
        no_candidates=[],
        aftermath=None,
        event=None,
    )


def _status_message(decision: Decision) -> str:
    if decision.outcome is not Outcome.UNSCHEDULABLE:
        return decision.message
    preemption = decision.preemption
    if decision.group is not None and preemption is None:
        return "" if _nominated_node(decision) is not None else decision.group.message
    if preemption is None:
        return "" if not decision.cluster.nodes.count else "DefaultPreemption is disabled in this profile"
    if preemption.nominated is not None or (preemption.eligible and not preemption.error and preemption.message):
        return ""
    return preemption.message or f"Preemption was not attempted: {decision.message}"


def _nominated_node(decision: Decision) -> str | None:
    preemption = decision.preemption
    pod_group = decision.group
    if pod_group is not None and pod_group.evicts:
        return pod_group.member_node(decision.pod.full_name)
    if preemption is None or preemption.nominated is None:
        return None
    return decision.cluster.nodes.names[preemption.nominated]


def _tied_nodes(decision: Decision) -> list[str]:
    preemption = decision.preemption
    if preemption is None or len(preemption.best_rows) < 2:
        return []
    return [decision.cluster.nodes.names[row] for row in preemption.best_rows]


def _victim_reports(analysis: PreemptionAnalysis, pod_lookup: PodAgeAndOwnerLookup) -> list[EvictedPod]:
    preemption = analysis.decision.preemption
    records = analysis.decision.cluster.pods.records
    if analysis.is_for_pod_group:
        return [
            victim_report(
                records[pod], pod_lookup, charges, breaks_budget=any(charge.violates_pdb for charge in charges)
            )
            for pod, charges in analysis.pdb_charges.items()
        ]
    if preemption is None or preemption.nominated is None:
        return []
    candidate = preemption.candidates[preemption.nominated]
    charges_by_pod = analysis.pdb_charges
    return [
        victim_report(
            records[pod], pod_lookup, charges_by_pod.get(pod, ()), breaks_budget=pod in candidate.violating_victims
        )
        for pod in candidate.victims
    ]


def _aftermath_report(
    cascade: PreemptionCascade, pod_lookup: PodAgeAndOwnerLookup, profile_names: Collection[str]
) -> Aftermath:
    return Aftermath(
        placed_on=cascade.placed_on,
        message=cascade.message,
        victims=[cascade_victim_report(victim, pod_lookup, profile_names) for victim in cascade.victims],
        dropped_nominations=[pod_record.full_name for pod_record in cascade.dropped],
        decided=cascade.decided,
        cut=False,
    )
