"""Summarize what node autoscalers did in a simulation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.autoscaling.results import NewNode, NoNodeReason
from kschedctl.reports.model import (
    ClusterSummary,
    NewNodeGroup,
    NoNodeGroup,
    PoolLimitReport,
    PoolReason,
    ScaleUpReport,
    ScaleUpVerdict,
)
from kschedctl.simulation.task import Task
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome


def with_scale_up(summary: ClusterSummary, outcome: ScaleUpOutcome, *, counted: bool) -> ClusterSummary:
    """Add the new nodes to a report. `counted` means that the command's verdict relies on them."""
    nodes, no_node = outcome.scale_up.nodes, list(_no_node_groups(outcome.unscheduled))
    prices = [new.price for new in nodes if new.price is not None]
    report = ScaleUpReport(
        verdict=_verdict(outcome),
        counted=counted,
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
    for new in nodes:
        groups.setdefault(
            (new.autoscaler, new.pool, new.instance_type, new.capacity_type, new.zone), []
        ).append(new)
    for key in sorted(groups):
        first = groups[key][0]
        yield NewNodeGroup(
            autoscaler=first.autoscaler.value,
            pool=first.pool,
            instance_type=first.instance_type or None,
            zone=first.zone or None,
            capacity_type=first.capacity_type or None,
            price_per_hour=first.price,
            nodes=[new.node.name for new in groups[key]],
        )


def _no_node_groups(tasks: Sequence[Task]) -> Iterator[NoNodeGroup]:
    groups: dict[tuple[NoNodeReason, ...], list[Task]] = {}
    for task in sorted(tasks, key=lambda task: task.was_pending):
        if task.no_node:
            groups.setdefault(task.no_node, []).append(task)
    for reasons, members in groups.items():
        yield NoNodeGroup(
            workloads=list(dict.fromkeys(str(task.workload) for task in members)),
            pods=[task.name for task in members],
            reasons=[_reason(reason) for reason in reasons],
            event=next((reason.event for reason in reasons if reason.event), None),
        )


def _reason(reason: NoNodeReason) -> PoolReason:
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
