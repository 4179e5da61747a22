"""Summarize what node autoscalers did in a simulation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.autoscaling.results import NewNode, NoNodeCode, NoNodeReason, ScaleUp
from kschedctl.reports.model import (
    Caveat,
    ClusterSummary,
    NewNodeGroup,
    NoNodeGroup,
    PoolLimitReport,
    PoolReason,
    ScaleUpReport,
    ScaleUpVerdict,
)
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.session import Session
from kschedctl.simulation.task import Task
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome

CLOUD_CAPACITY = Caveat(
    code="cloud-capacity-unknown",
    message="cloud quota and instance availability are unknown; assuming that new nodes launch",
    may_change_answer=False,
)
NEW_NODES_NOT_COUNTED = Caveat(
    code="scale-up-unknown",
    message="the cluster has a node autoscaler; use --autoscale to count the nodes that it can add",
    may_change_answer=False,
)


def with_scale_up(summary: ClusterSummary, outcome: ScaleUpOutcome, *, counted: bool) -> ClusterSummary:
    """Add the new nodes and their caveats to a report. `counted` means that the command's verdict relies on them."""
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
    return with_caveats(replace(summary, scale_up=report), *_caveats(outcome, report))


def with_counted_nodes(summary: ClusterSummary, outcome: ScaleUpOutcome, session: Session) -> ClusterSummary:
    """Like `with_scale_up` for a simulation with `--autoscale`, in a cluster that may have no autoscaler."""
    if session.has_autoscaler:
        return with_scale_up(summary, outcome, counted=True)
    text = (
        "no node autoscaler in the input, so no nodes were added; include karpenter.sh/v1 NodePools or the "
        "cluster-autoscaler-status ConfigMap, or pass --node-groups"
    )
    return with_caveats(
        summary, Caveat(code="no-autoscaler", message=text, may_change_answer=not outcome.succeeds)
    )


def _verdict(outcome: ScaleUpOutcome) -> ScaleUpVerdict:
    if outcome.succeeds:
        return "fits-with-new-nodes" if outcome.scale_up.nodes else "fits-now"
    unknown = [_is_unknown(task) for task in outcome.unscheduled if task.no_node]
    return "unknown" if unknown and all(unknown) else "does-not-fit"


def _is_unknown(task: Task) -> bool:
    return any(reason.code is NoNodeCode.UNKNOWN for reason in task.no_node)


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


def unmodeled_caveats(scale_up: ScaleUp, *, counted: bool = True) -> Iterator[Caveat]:
    """Yield a caveat for each autoscaler feature that is in use but not simulated."""
    for text in scale_up.unmodeled:
        yield Caveat(code="autoscaler-not-modeled", message=text, may_change_answer=counted)


def _caveats(outcome: ScaleUpOutcome, report: ScaleUpReport) -> Iterator[Caveat]:
    yield from unmodeled_caveats(outcome.scale_up, counted=report.counted)
    if report.counted and report.verdict == "unknown":
        text = "the pending pods count as unschedulable, although an autoscaler may add a node for them"
        yield Caveat(code="scale-up-unknown", message=text, may_change_answer=True)
    if report.new_nodes:
        yield CLOUD_CAPACITY
