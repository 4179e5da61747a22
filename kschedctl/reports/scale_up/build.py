"""Summarize what node autoscalers did in a simulation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from operator import attrgetter

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.results import NewNode, NoScaleUpReason, in_cores
from kschedctl.reports.grouping import grouped
from kschedctl.reports.model import (
    ClusterSummary,
    NewNodeGroup,
    NoNodeGroup,
    PoolLimitReport,
    PoolReason,
    ScaleUpReport,
    ScaleUpVerdict,
)
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.trial_record import TrialReport


def with_scale_up(
    summary: ClusterSummary, scale_up_outcome: ScaleUpOutcome, *, counts_new_nodes: bool
) -> ClusterSummary:
    """Add the new nodes to a report. `counts_new_nodes` means that the command's verdict relies on them."""
    nodes = scale_up_outcome.scale_up.nodes
    no_node_groups = list(_no_node_groups(scale_up_outcome.unscheduled))
    prices = [new_node.price for new_node in nodes if new_node.price is not None]
    counts = {len(nodes), *scale_up_outcome.scale_up.repeated_counts}
    report = ScaleUpReport(
        verdict=_verdict(scale_up_outcome),
        counted=counts_new_nodes,
        new_nodes=list(_node_groups(nodes)),
        cost_per_hour=round(sum(prices), 6) if nodes and len(prices) == len(nodes) else None,
        no_node=no_node_groups,
        notes=list(scale_up_outcome.scale_up.notes) if nodes else [],
        count_range=[min(counts), max(counts)] if nodes and len(counts) > 1 else [],
        trial=TrialReport.of(scale_up_outcome.record),
    )
    return replace(summary, scale_up=report)


def _verdict(scale_up_outcome: ScaleUpOutcome) -> ScaleUpVerdict:
    if scale_up_outcome.succeeds:
        return "fits-with-new-nodes" if scale_up_outcome.scale_up.nodes else "fits-now"
    return "unknown" if scale_up_outcome.is_unknown else "does-not-fit"


def _node_groups(nodes: Sequence[NewNode]) -> Iterator[NewNodeGroup]:
    group_key = attrgetter("autoscaler", "pool", "instance_type", "capacity_type", "zone")
    for group_nodes in grouped(sorted(nodes, key=group_key), group_key):
        first_node = group_nodes[0]
        yield NewNodeGroup(
            autoscaler=first_node.autoscaler.value,
            pool=first_node.pool,
            instance_type=first_node.instance_type or None,
            zone=first_node.zone or None,
            capacity_type=first_node.capacity_type or None,
            price_per_hour=first_node.price,
            nodes=[new_node.node.name for new_node in group_nodes],
        )


def _no_node_groups(tracked_pods: Sequence[TrackedPod]) -> Iterator[NoNodeGroup]:
    refused_pods = sorted((pod for pod in tracked_pods if pod.no_scale_up_reasons), key=lambda pod: pod.was_pending)
    for member_pods in grouped(refused_pods, lambda pod: pod.no_scale_up_reasons):
        reasons = member_pods[0].no_scale_up_reasons
        yield NoNodeGroup(
            workloads=list(dict.fromkeys(str(tracked_pod.workload) for tracked_pod in member_pods)),
            pods=[tracked_pod.name for tracked_pod in member_pods],
            reasons=[pool_reason_report(reason) for reason in reasons],
            event=next((reason.event for reason in reasons if reason.event), None),
        )


def pool_reason_report(reason: NoScaleUpReason) -> PoolReason:
    """Convert a reason."""
    return PoolReason(
        autoscaler=reason.autoscaler.value,
        pool=reason.pool or None,
        code=reason.code.value,
        message=reason.message,
        remedy=reason.fix,
        requirement=reason.requirement,
        unusable_node=reason.unusable_node.name if reason.unusable_node else None,
        too_small=reason.is_too_small,
        limits=[
            PoolLimitReport(
                resource=limit.resource,
                maximum=limit.plain_maximum if limit.cluster_wide else limit.maximum,
                used=in_cores(limit.resource, limit.used),
                cluster_wide=limit.cluster_wide,
            )
            for limit in reason.limits
        ],
    )
