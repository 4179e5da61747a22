"""The wording of what node autoscalers do."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.control_plane.autoscaling.results import pool_title
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.reports.fixes.model import without_kind
from kschedctl.reports.layout.document import labeled_lines
from kschedctl.reports.model import ClusterSummary, NewNodeGroup, NoNodeGroup, ScaleUpReport
from kschedctl.reports.wording.prices import format_price
from kschedctl.simulation.stages import BlockCode

_MAX_LINES: Final = 6


def adds_nodes(report: ScaleUpReport, *, is_condition: bool = False) -> str:
    """Return a clause such as `Karpenter adds 2 nodes`. A condition follows "until" or "once", and has no "would"."""
    autoscalers = {group.autoscaler for group in report.new_nodes}
    autoscaler = min(autoscalers) if len(autoscalers) == 1 else "autoscaling"
    nodes = "{} to {} nodes".format(*report.count_range) if report.count_range else plural(report.count, "node")
    return f"{autoscaler} {'adds' if report.counted or is_condition else 'would add'} {nodes}"


def assumed_launch(report: ScaleUpReport) -> str:
    """Name the new nodes that a pass relies on."""
    nodes = format_names(list(_node_lines(report.new_nodes)), 2)
    price = "" if report.cost_per_hour is None else f", for {format_price(report.cost_per_hour)} per hour"
    return f"This assumes that the cloud has the quota and capacity to launch {nodes}{price}."


def unlikely_nodes(report: ScaleUpReport) -> str:
    """Say that new nodes would be enough, in a cluster whose autoscaler has recently failed to add them."""
    return f"Once scale-ups work again, {adds_nodes(report)}, which is enough."


def too_few_nodes(report: ScaleUpReport) -> str:
    """Say that the answer is not yes even with the new nodes."""
    clause = adds_nodes(report)
    if report.verdict == "unknown":
        clause += ", and possibly more"
    elif report.no_node or not report.counted:
        clause += _effect(report)
    return f"{clause[0].upper()}{clause[1:]}."


def _effect(report: ScaleUpReport) -> str:
    """Nodes are too few only for the workloads that they are for, or if a limit keeps further ones from starting."""
    is_limited = any(reason.limits for group in report.no_node for reason in group.reasons)
    lacks_nodes = any(cause.code == BlockCode.UNSCHEDULABLE for cause in report.trial.remaining)
    if lacks_nodes or is_limited or not report.trial.cleared:
        return ", which is not enough"
    served = dict.fromkeys(without_kind(cause.workload) for cause in report.trial.cleared)
    return f" for {format_names(list(served), 2)}"


def with_new_nodes(verdict: str, cluster: ClusterSummary) -> str:
    """Extend a headline with what autoscalers do."""
    report = cluster.scale_up
    return f"{verdict}; {scale_up_clause(report)}" if report and (report.new_nodes or report.no_node) else verdict


def scale_up_clause(report: ScaleUpReport) -> str:
    """Say in a few words how many nodes are added, and whether that is enough."""
    if not report.count:
        return _no_node_clause(report)
    if not report.counted and report.verdict == "fits-with-new-nodes":
        return f"fits after {adds_nodes(report, is_condition=True)}"
    clause = adds_nodes(report)
    if report.verdict == "unknown":
        return f"{clause}, and possibly more"
    return clause if report.counted else f"{clause}{_effect(report)}"


def _no_node_clause(report: ScaleUpReport) -> str:
    reasons = [reason for group in report.no_node for reason in group.reasons]
    autoscalers = {reason.autoscaler for reason in reasons}
    autoscaler = min(autoscalers) if len(autoscalers) == 1 else "autoscaling"
    if report.verdict == "unknown":
        return f"unknown whether {autoscaler} adds a node"
    if any(reason.unusable_node for reason in reasons):
        return f"{autoscaler} adds nodes that do not help"
    return f"{autoscaler} adds no node"


def scale_up_facts(cluster: ClusterSummary, *, name_pods: bool = True) -> Iterator[tuple[str, str]]:
    """Yield labeled rows: the new nodes, then why each pool adds none for the remaining pods."""
    if (report := cluster.scale_up) is None:
        return
    node_lines = _truncate_lines(list(_node_lines(report.new_nodes)))
    if report.cost_per_hour is not None:
        node_lines.append(f"{format_price(report.cost_per_hour)} per hour in total")
    if report.counted and report.verdict == "fits-with-new-nodes":
        node_lines.append("This assumes that the cloud has the quota and capacity to launch them")
    if report.count_range:
        node_lines.append("The count depends on random choices, and on how long new nodes take to boot")
    yield from labeled_lines("new nodes", [*node_lines, *(note[:1].upper() + note[1:] for note in report.notes)])
    for group in report.no_node[:_MAX_LINES]:
        is_uncertain = any(reason.code == "unknown" for reason in group.reasons)
        pod_lines = [f"{plural(len(group.pods), 'pod')} of {format_names(group.workloads, 3)}"] if name_pods else []
        label = "uncertain" if is_uncertain else "no scale-up"
        yield from labeled_lines(label, [*pod_lines, *_truncate_lines(list(_reason_lines(group)))])
    if omitted_pods := sum(len(group.pods) for group in report.no_node[_MAX_LINES:]):
        yield "no scale-up", f"{plural(omitted_pods, 'more pod')}; see -o json"


def _node_lines(groups: Sequence[NewNodeGroup]) -> Iterator[str]:
    groups_by_node_type: dict[tuple[str, str], list[NewNodeGroup]] = {}
    for group in groups:
        node_type_text = " ".join(filter(None, (group.capacity_type, group.instance_type, "node")))
        groups_by_node_type.setdefault((pool_title(group.autoscaler, group.pool), node_type_text), []).append(group)
    for (pool, node_type_text), zone_groups in groups_by_node_type.items():
        zones_text = ", ".join(
            f"{len(zone_group.nodes)} in {zone_group.zone}" if len(zone_groups) > 1 else zone_group.zone
            for zone_group in zone_groups
            if zone_group.zone
        )
        count_text = plural(sum(len(zone_group.nodes) for zone_group in zone_groups), node_type_text)
        yield f"{count_text} in {pool}" + (f" ({zones_text})" if zones_text not in pool else "")


def _reason_lines(group: NoNodeGroup) -> Iterator[str]:
    pools_by_reason = group_pairs(((reason.autoscaler, reason.message), reason.pool or "") for reason in group.reasons)
    for (autoscaler, message), pool_names in pools_by_reason.items():
        pools_title = pool_title(autoscaler, format_names(pool_names, 3), plural=len(pool_names) > 1)
        yield f"{pools_title[0].upper()}{pools_title[1:]}: {message}"


def _truncate_lines(lines: list[str]) -> list[str]:
    omitted_count = len(lines) - _MAX_LINES
    return [*lines[:_MAX_LINES], f"and {omitted_count} more; see -o json"] if omitted_count > 1 else lines
