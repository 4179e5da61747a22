"""Charts of node utilization before and after a change."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from kschedctl.objects.phrases import plural
from kschedctl.objects.units import format_distinct_amounts
from kschedctl.reports.charts import UtilizationStrip, UtilizationStrips
from kschedctl.reports.free_capacity.charted_resources import charted_resources
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.free_capacity.stranded import stranded_capacity


def utilization_strips(
    node_capacities: Sequence[NodeRoom], eligible: Collection[str] | None = None
) -> list[UtilizationStrips]:
    """Chart utilization per resource on the schedulable nodes, or only on the `eligible` ones if given."""
    title = "Requested share of each schedulable node, fullest first"
    if eligible is not None:
        node_capacities = [node_capacity for node_capacity in node_capacities if node_capacity.name in eligible]
        title = "Requested share of each otherwise eligible node, fullest first"
    strips = [
        strip
        for resource in charted_resources(node_capacities)
        if (strip := _resource_strip(resource, node_capacities)).after
    ]
    return [UtilizationStrips(title, strips)] if strips else []


def _resource_strip(resource: str, node_capacities: Sequence[NodeRoom]) -> UtilizationStrip:
    fractions_after = [
        requested_fraction
        for node_capacity in node_capacities
        if node_capacity.is_open and (requested_fraction := node_capacity.share(resource)) is not None
    ]
    fractions_before = [
        requested_fraction
        for node_capacity in node_capacities
        if (requested_fraction := node_capacity.share_before(resource)) is not None
    ]
    return UtilizationStrip(
        resource,
        sorted(fractions_before, reverse=True),
        sorted(fractions_after, reverse=True),
        free_capacity_summary(resource, node_capacities),
    )


def free_capacity_summary(resource: str, node_capacities: Sequence[NodeRoom]) -> str:
    """Summarize the total, largest and stranded free capacity on schedulable nodes."""
    schedulable_nodes = [
        node_capacity
        for node_capacity in node_capacities
        if node_capacity.is_open and resource in node_capacity.allocatable
    ]
    free_amounts = [node_capacity.free(resource) for node_capacity in schedulable_nodes]
    stranded_amount, stranded_nodes = stranded_capacity(resource, node_capacities)
    amount_texts = format_distinct_amounts(
        resource, (sum(free_amounts), max(free_amounts, default=0), stranded_amount)
    )
    summary_text = f"{amount_texts[0]} free on {plural(len(schedulable_nodes), 'node')}"
    if len(schedulable_nodes) > 1 and any(free_amounts):
        summary_text += f", at most {amount_texts[1]} on one node"
    if stranded_amount:
        summary_text += (
            f"; {amount_texts[2]} stranded on {plural(stranded_nodes, 'node')} by another exhausted resource"
        )
    return summary_text
