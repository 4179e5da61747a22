"""Charts of node utilization before and after a change."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from kschedctl.objects.text.phrases import plural
from kschedctl.objects.text.units import format_sums
from kschedctl.reports.free_capacity.charted_resources import charted_resources
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.free_capacity.stranded import stranded_capacity
from kschedctl.reports.layout.charts import UtilizationStrip, UtilizationStrips


def utilization_strips(
    node_capacities: Sequence[NodeRoom], eligible: Collection[str] | None = None
) -> list[UtilizationStrips]:
    """Chart utilization per resource on the schedulable nodes, or only on the `eligible` ones if given."""
    title = "Requested share of each schedulable node, fullest first"
    if eligible is not None:
        node_capacities = [node for node in node_capacities if node.name in eligible]
        title = "Requested share of each node that the pods may use, fullest first"
    all_strips = (_resource_strip(resource, node_capacities) for resource in charted_resources(node_capacities))
    strips = [strip for strip in all_strips if strip.after]
    return [UtilizationStrips(title, strips)] if strips else []


def _resource_strip(resource: str, nodes: Sequence[NodeRoom]) -> UtilizationStrip:
    after = [share for node in nodes if node.is_open and (share := node.share(resource)) is not None]
    before = [share for node in nodes if (share := node.share_before(resource)) is not None]
    if all(node.share(resource) == node.share_before(resource) for node in nodes):
        before = after  # an unschedulable node is only in `before`, which would look like a change
    summary = free_capacity_summary(resource, nodes)
    return UtilizationStrip(resource, sorted(before, reverse=True), sorted(after, reverse=True), summary)


def free_capacity_summary(resource: str, node_capacities: Sequence[NodeRoom]) -> str:
    """Summarize the total, largest and stranded free capacity on schedulable nodes."""
    schedulable_nodes = [node for node in node_capacities if node.is_open and resource in node.allocatable]
    free_amounts = [node.free(resource) for node in schedulable_nodes]
    stranded_amount, stranded_nodes = stranded_capacity(resource, node_capacities)
    amounts = (sum(free_amounts), max(free_amounts, default=0), stranded_amount)
    total, largest, stranded = format_sums(resource, amounts)
    summary_text = f"{total} free on {plural(len(schedulable_nodes), 'node')}"
    if len(schedulable_nodes) > 1 and any(free_amounts):
        summary_text += f", at most {largest} on one node"
    if stranded_amount:
        summary_text += f"; {stranded} stranded on {plural(stranded_nodes, 'node')} by another exhausted resource"
    return summary_text
