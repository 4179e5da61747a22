"""Add what node autoscalers do, or would do with `--autoscale`, to a report on many pods."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final, TypeVar

from msgspec.structs import replace

from kschedctl.diagnosis.findings.subjects import NodeAutoscaling
from kschedctl.errors import KschedError
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.inspectors import add_causes
from kschedctl.operations.shared.inputs.prepared import checked_scale_up
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.simulate.build import group_cause
from kschedctl.simulation.pods.tracked_pod import pod_count
from kschedctl.simulation.session import Session
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult

if TYPE_CHECKING:
    from kschedctl.reports.drain.model import Drain
    from kschedctl.reports.simulate.model import PendingGroup, Simulation

ReportT = TypeVar("ReportT", "Simulation", "Drain")

_MAX_PODS: Final = 10_000
"""With more unscheduled pods, the simulation is not repeated for a preview."""


def with_autoscaler_preview(
    report: ReportT,
    simulation_result: SimulationResult,
    cluster: Cluster,
    simulate: Callable[[Session], SimulationResult],
) -> tuple[ReportT, ScaleUpOutcome | None]:
    """Return what the autoscalers do, and add it to the report as a preview unless new nodes already count.

    `simulate` repeats the simulation that turned the cluster's session into `simulation_result`.
    """
    session = cluster.session
    is_too_large = pod_count(simulation_result.unscheduled) > _MAX_PODS
    if session.autoscaling.enabled:
        return report, None if is_too_large else ScaleUpOutcome.from_simulation(simulation_result)
    if is_too_large:
        summary = _with_no_preview_caveat(cluster, report.cluster, f"more than {_MAX_PODS:,} pods are pending")
        return replace(report, cluster=summary), None
    try:
        autoscaled = simulate(session.with_autoscaling(replace(session.autoscaling, enabled=True)))
    except KschedError as error:  # the answer for the current nodes still stands
        return replace(report, cluster=_with_no_preview_caveat(cluster, report.cluster, error.message)), None
    outcome = ScaleUpOutcome.from_simulation(autoscaled)
    pods = {pod.name: pod for pod in simulation_result.pending}
    if any(pod.no_scale_up_reasons for pod in outcome.unscheduled):
        add_causes(simulation_result, cluster, outcome.unscheduled)

    def with_refusals(group: PendingGroup) -> PendingGroup:
        return replace(group, cause=group_cause(pods[group.pods[0]], group.reasons)) if group.cause else group

    summary = checked_scale_up(
        cluster, report.cluster, outcome, counts_new_nodes=False, session=simulation_result.session
    )
    return replace(report, cluster=summary, pending=list(map(with_refusals, report.pending))), outcome


def _with_no_preview_caveat(cluster: Cluster, cluster_summary: ClusterSummary, reason: str) -> ClusterSummary:
    skip_reason = f"the node autoscaler was not simulated: {reason}"
    return cluster.checked(cluster_summary, NodeAutoscaling(cluster.session, skipped=skip_reason))
