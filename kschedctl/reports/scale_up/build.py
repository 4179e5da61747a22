"""Summarize what node autoscalers did in a simulation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.autoscaling.results import NewNode, NoScaleUpReason
from kschedctl.reports.model import (
    ClusterSummary,
    NewNodeGroup,
    NoNodeGroup,
    PoolLimitReport,
    PoolReason,
    ScaleUpReport,
    ScaleUpVerdict,
)
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome


def with_scale_up(
    summary: ClusterSummary, outcome: ScaleUpOutcome, *, counts_new_nodes: bool
) -> ClusterSummary:
    """Add the new nodes to a report. `counts_new_nodes` means that the command's verdict relies on them."""
    nodes, no_node = outcome.scale_up.nodes, list(_no_node_groups(outcome.unscheduled))
    prices = [new_node.price for new_node in nodes if new_node.price is not None]
    report = ScaleUpReport(
        verdict=_verdict(outcome),
        counted=counts_new_nodes,
        new_nodes=list(_node_groups(nodes)),
        cost_per_hour=round(sum(prices), 6) if nodes and len(prices) == len(nodes) else None,
        no_node=no_node,
        notes=list(outcome.scale_up.notes) if nodes else [],
    )
    return replace(summary, scale_up=report)


def _verdict(outcome: ScaleUpOutcome) -> ScaleUpVerdict:
    if outcome.succeeds:
        return "fits-with-new-nodes" if outcome.scale_up.nodes else "fits-now"
    return "unknown" if outcome.is_unknown else "does-not-fit"


def _node_groups(nodes: Sequence[NewNode]) -> Iterator[NewNodeGroup]:
    groups: dict[tuple[str, ...], list[NewNode]] = {}
    for new_node in nodes:
        groups.setdefault(
            (
                new_node.autoscaler,
                new_node.pool,
                new_node.instance_type,
                new_node.capacity_type,
                new_node.zone,
            ),
            [],
        ).append(new_node)
    for key in sorted(groups):
        first = groups[key][0]
        yield NewNodeGroup(
            autoscaler=first.autoscaler.value,
            pool=first.pool,
            instance_type=first.instance_type or None,
            zone=first.zone or None,
            capacity_type=first.capacity_type or None,
            price_per_hour=first.price,
            nodes=[new_node.node.name for new_node in groups[key]],
        )


def _no_node_groups(tracked_pods: Sequence[TrackedPod]) -> Iterator[NoNodeGroup]:
    groups: dict[tuple[NoScaleUpReason, ...], list[TrackedPod]] = {}
    for tracked_pod in sorted(tracked_pods, key=lambda tracked_pod: tracked_pod.was_pending):
        if tracked_pod.no_scale_up_reasons:
            groups.setdefault(tracked_pod.no_scale_up_reasons, []).append(tracked_pod)
    for reasons, members in groups.items():
        yield NoNodeGroup(
            workloads=list(dict.fromkeys(str(tracked_pod.workload) for tracked_pod in members)),
            pods=[tracked_pod.name for tracked_pod in members],
            reasons=[_pool_reason_report(reason) for reason in reasons],
            event=next((reason.event for reason in reasons if reason.event), None),
        )


def _pool_reason_report(reason: NoScaleUpReason) -> PoolReason:
    return PoolReason(
        autoscaler=reason.autoscaler.value,
        pool=reason.pool or None,
        code=reason.code.value,
        message=reason.message,
        limits=[
            PoolLimitReport(
                resource=limit.resource,
                maximum=limit.maximum,
                used=limit.used,
                cluster_wide=limit.cluster_wide,
            )
            for limit in reason.limits
        ],
    )
