"""Add what node autoscalers do, or would do with `--autoscale`, to reports."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.best_effort import best_effort, candidate_errors
from kschedctl.autoscaling.results import NoScaleUpReason, ScaleUp
from kschedctl.autoscaling.settings import AutoscalingSettings
from kschedctl.errors import KschedError
from kschedctl.findings.subjects import NodeAutoscaling
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.prepared import checked_scale_up
from kschedctl.reports.cause.evidence import with_pool_reasons, without_workarounds
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.scale_up.build import pool_reason_report, with_scale_up
from kschedctl.reports.scale_up.fixes import AutoscalerFixes, without_new_nodes
from kschedctl.reports.suggest.build import mark_verified_for_one_pod
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.nodes import start_nodes
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.tracked_pod import pod_count
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from kschedctl.whatif.scale_up.outcome import Rerun, ScaleUpOutcome
from kschedctl.whatif.scale_up.pool_limits import RaisedLimit, raise_limits
from kschedctl.whatif.scale_up.single_pod import scale_up_for_pod
from kschedctl.whatif.simulate import SimulationResult

if TYPE_CHECKING:
    from kschedctl.reports.drain.model import Drain
    from kschedctl.reports.simulate.model import PendingGroup, Simulation

ReportT = TypeVar("ReportT", "Simulation", "Drain")

_MAX_PODS: Final = 10_000
"""With more unscheduled pods, the simulation is not repeated for a preview or a fix."""


def with_autoscaler_advice(
    report: ReportT,
    simulation_result: SimulationResult,
    cluster: Cluster,
    simulate: Callable[[Session], SimulationResult],
) -> ReportT:
    """Add fixes for the pending pods and, unless new nodes already count, a preview of the scale-up.

    `simulate` repeats the simulation that turned the cluster's session into `simulation_result`.
    """
    base_session = cluster.session

    def rerun(autoscaling_settings: AutoscalingSettings) -> ScaleUpOutcome:
        return ScaleUpOutcome.from_simulation(simulate(base_session.with_autoscaling(autoscaling_settings)))

    counts_new_nodes, autoscaling_settings = (
        base_session.autoscaling.enabled,
        replace(base_session.autoscaling, enabled=True),
    )
    if pod_count(simulation_result.unscheduled) > _MAX_PODS:
        return (
            report
            if counts_new_nodes
            else replace(
                report,
                cluster=_with_no_preview_caveat(cluster, report.cluster, f"more than {_MAX_PODS:,} pods are pending"),
            )
        )
    try:
        outcome = (
            ScaleUpOutcome.from_simulation(simulation_result) if counts_new_nodes else rerun(autoscaling_settings)
        )
    except KschedError as error:  # the answer for the current nodes still stands
        return replace(report, cluster=_with_no_preview_caveat(cluster, report.cluster, error.message))
    raised_limits = _raised_limits(autoscaling_settings, outcome, rerun) if cluster.options.fixes else []
    autoscaler_fixes = AutoscalerFixes(None if counts_new_nodes else outcome, *raised_limits)
    workload_by_pod = {tracked_pod.name: tracked_pod.workload for tracked_pod in simulation_result.tasks}

    refusals: dict[object, tuple[NoScaleUpReason, ...]] = {
        each.workload: each.no_scale_up_reasons for each in outcome.unscheduled if not counts_new_nodes
    }

    def with_fixes(group: PendingGroup) -> PendingGroup:
        workloads = {workload_by_pod.get(pod_name) for pod_name in group.pods}
        fixes = autoscaler_fixes.merge(group.suggestions, lambda tracked_pod: tracked_pod.workload in workloads)
        reasons = refusals.get(workload_by_pod.get(group.pods[0]), ()) if group.pods else ()
        cause = group.cause and with_pool_reasons(group.cause, list(map(pool_reason_report, reasons)))
        return replace(group, suggestions=without_workarounds(fixes, cause), cause=cause)

    if outcome.succeeds:
        pod_groups = [replace(group, suggestions=without_new_nodes(group.suggestions)) for group in report.groups]
        report = replace(report, groups=pod_groups)
    cluster_summary = (
        report.cluster
        if counts_new_nodes
        else checked_scale_up(
            cluster, report.cluster, outcome, counts_new_nodes=False, session=simulation_result.session
        )
    )
    return replace(report, cluster=cluster_summary, pending=[with_fixes(group) for group in report.pending])


@best_effort
def _raised_limits(
    autoscaling_settings: AutoscalingSettings, outcome: ScaleUpOutcome, rerun: Rerun
) -> list[tuple[list[RaisedLimit], ScaleUpOutcome]]:
    """Return one set of higher limits with its result, or nothing."""
    with candidate_errors():  # without limits, a rollout may exceed what can be simulated
        if raised_limits := raise_limits(autoscaling_settings, outcome, rerun):
            return [raised_limits]
    return []


def _with_no_preview_caveat(cluster: Cluster, cluster_summary: ClusterSummary, reason: str) -> ClusterSummary:
    skip_reason = f"the node autoscaler was not simulated: {reason}"
    return cluster.checked(cluster_summary, NodeAutoscaling(cluster.session, skipped=skip_reason))


class PodScaleUp:
    """What autoscalers do for a single pod. See `evaluate_pod` for the arguments."""

    def __init__(self, cluster: Cluster, pod: Pod | PodRecord, gang_candidates: Sequence[Pod]) -> None:
        session = cluster.session
        self._cluster, self._session, self._pod_name = cluster, session, pod.full_name
        self._counts_new_nodes, self._autoscaling_settings = (
            session.autoscaling.enabled,
            replace(session.autoscaling, enabled=True),
        )
        self._rerun_scale_up = partial(scale_up_for_pod, session, pod, gang_candidates)
        with evaluate_pod(session, pod, gang_candidates) as decision:
            outcome = Outcome.INVALID if isinstance(decision, AdmissionRejection) else decision.outcome
            # kube-scheduler nominates a node before an autoscaler acts, so only the victims can get new nodes.
            self._pod_preempts = not isinstance(decision, AdmissionRejection) and decision.nominated_by_preemption
        self._scale_up_outcome = ScaleUpOutcome(ScaleUp(), succeeds=outcome is Outcome.SCHEDULED)
        self._has_simulated = outcome is Outcome.UNSCHEDULABLE
        if self._has_simulated:
            self._scale_up_outcome = self._rerun_scale_up(self._autoscaling_settings)

    @property
    def adds_nodes(self) -> bool:
        """Whether the pod is evaluated in a cluster with new nodes."""
        return self._counts_new_nodes and bool(self._scale_up_outcome.scale_up.nodes) and not self._pod_preempts

    @contextmanager
    def new_nodes_applied(self) -> Iterator[None]:
        """Add the new nodes and their DaemonSet pods for the duration of the block, if they count."""
        if not self.adds_nodes:
            yield
            return
        with Simulator.attach(self._session.with_autoscaling(None)).fork() as forked_simulator:
            start_nodes(forked_simulator.api_state, self._scale_up_outcome.scale_up.nodes)
            forked_simulator.settle()
            yield

    def summarize(self, cluster_summary: ClusterSummary, *, with_victims: bool = False) -> ClusterSummary:
        """Add the scale-up to a report's summary. `with_victims` includes nodes for the replacements of victims."""
        if not self._counts_new_nodes and not self._has_simulated:
            return cluster_summary
        if self._session.has_autoscaler and self._pod_preempts and not with_victims:
            cluster_summary = with_scale_up(
                cluster_summary, ScaleUpOutcome(ScaleUp(), succeeds=False), counts_new_nodes=self._counts_new_nodes
            )
            assert cluster_summary.scale_up is not None
            note = "none for this pod: kube-scheduler preempts other pods before an autoscaler acts"
            return replace(cluster_summary, scale_up=replace(cluster_summary.scale_up, notes=[note]))
        node_count = cluster_summary.nodes + (len(self._scale_up_outcome.scale_up.nodes) if self.adds_nodes else 0)
        return checked_scale_up(
            self._cluster,
            replace(cluster_summary, nodes=node_count),
            self._scale_up_outcome,
            counts_new_nodes=self._counts_new_nodes,
        )

    def merge_fixes(self, other_fixes: Sequence[SuggestionReport]) -> list[SuggestionReport]:
        """Merge the autoscaler's fix, if there is one, with the other fixes for the pod."""
        if self._pod_preempts:
            return list(other_fixes)
        raised_limits = _raised_limits(self._autoscaling_settings, self._scale_up_outcome, self._rerun_scale_up)
        autoscaler_fixes = AutoscalerFixes(None if self._counts_new_nodes else self._scale_up_outcome, *raised_limits)
        return [
            fix if fix in other_fixes else mark_verified_for_one_pod(fix)
            for fix in autoscaler_fixes.merge(other_fixes, lambda tracked_pod: tracked_pod.name == self._pod_name)
        ]
