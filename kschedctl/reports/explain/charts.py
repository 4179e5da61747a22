"""Charts for an `explain` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.explain.model import Explanation, NodeReport
from kschedctl.reports.explain.pod_group_charts import group_panels
from kschedctl.reports.explain.pod_group_report import GroupReport
from kschedctl.reports.explain.resource_shortage import node_scope
from kschedctl.reports.explain.screen_tables import nodes_by_reasons
from kschedctl.reports.explain.sentences import ranked_nodes
from kschedctl.reports.free_capacity.eligible_nodes import eligible_nodes
from kschedctl.reports.free_capacity.node_grid import capacity_grid
from kschedctl.reports.layout.charts import (
    Bar,
    BarChart,
    Chart,
    Curve,
    CurveChart,
    NodeColoring,
    NodeGroup,
    StackedBars,
)
from kschedctl.reports.layout.tone import Tone

_MAX_SCORED_NODES: Final = 12
_MAX_DOMAINS: Final = 40
_MIN_NODES: Final = 2
"""The fewest nodes for which a curve is worth drawing."""


def build_charts(report: Explanation, registry: Registry, group: GroupReport | None) -> list[Chart]:
    """Build the charts. Pass `group` only if the pod's group is shown with this report."""
    charts: list[Chart] = [*_free_capacity_curves(report)]
    if report.nodes:
        node_grid = capacity_grid("Nodes by filter result", list(_node_groups(report)), "main reason", report.rooms)
        charts.append(replace(node_grid, colorings=[_color_by_verdict(report), _color_by_first_reason(report)]))
    if report.scored:
        charts += _score_charts(ranked_nodes(report)[:_MAX_SCORED_NODES], registry)
    if (comparison := report.comparison) is not None and len(comparison.gaps) > 1:  # the evidence states the first
        gap_bars = [
            Bar(registry.score_title(gap.plugin), gap.points, gap.why, Tone.YES if gap.points > 0 else Tone.NO)
            for gap in comparison.gaps
        ]
        charts.append(BarChart(f"Score of {comparison.selected} minus score of {comparison.runner_up}", gap_bars))
    panels = [] if group is None else group_panels(group)
    return [*charts, *_spread_domain_charts(report), *panels]


def _score_charts(nodes: Sequence[NodeReport], registry: Registry) -> Iterator[StackedBars]:
    """Chart the plugins that decide. One that gives every node the same score would only dwarf them."""
    plugins = [plugin for plugin in nodes[0].scores if len({node.scores[plugin].weighted for node in nodes}) > 1]
    if plugins:
        bars = [(node.name, [node.scores[plugin].weighted for plugin in plugins]) for node in nodes]
        titles = [registry.score_title(plugin) for plugin in plugins]
        yield StackedBars("Score by plugin, without those that score these nodes equally", titles, bars)


def _free_capacity_curves(report: Explanation) -> Iterator[CurveChart]:
    """Chart each scarce resource's free amount against the request, on the nodes that the pod could use."""
    eligible_node_names = eligible_nodes(report.reasons) | {node.name for node in report.nodes if node.feasible}
    node_capacities = [node for node in report.rooms if node.name in eligible_node_names]
    for shortage in report.room:
        free_amounts = sorted((node.free(shortage.resource) for node in node_capacities), reverse=True)
        if len(free_amounts) < _MIN_NODES or free_amounts[-1] >= shortage.needs:
            continue
        curve_points = [
            (float(index), float(amount))
            for index, amount in enumerate(free_amounts)
            if not index or free_amounts[index - 1] != amount
        ]
        curves = [Curve("free", curve_points), Curve("pod request", [(0.0, float(shortage.needs))])]
        title = f"Free {shortage.resource} on the {len(free_amounts)} nodes{node_scope(shortage)}"
        yield CurveChart(title, "nodes, most free first", len(free_amounts), curves, resource=shortage.resource)


def _spread_domain_charts(report: Explanation) -> Iterator[BarChart]:
    """Chart the pods per domain of each topology spread constraint."""
    for table in report.background:
        if table.asked != "Filter" or not {"pods", "fits", "skew"} <= set(table.columns):
            continue
        bars = [
            Bar(
                str(row[table.columns[0]]),
                int(row["pods"] or 0),
                f"{'fits' if row['fits'] else 'does not fit'}: skew would be {row['skew']}",
                Tone.YES if row["fits"] else Tone.NO,
            )
            for row in table.rows[:_MAX_DOMAINS]
        ]
        title = table.title
        if omitted_count := len(table.rows) - len(bars):
            title += f"; {plural(omitted_count, 'more domain')} not shown"
        yield BarChart(title, bars)


def _color_by_verdict(report: Explanation) -> NodeColoring:
    color_categories = [("selected", True), ("feasible", True), ("rejected", False), ("not evaluated", False)]

    def category_index(node: NodeReport) -> int:
        if node.feasible:
            return 0 if node.name == report.selected_node else 1
        return 2 if node.examined else 3

    return NodeColoring("verdict", color_categories, {node.name: category_index(node) for node in report.nodes})


def _color_by_first_reason(report: Explanation) -> NodeColoring:
    """Color nodes by the reason that kube-scheduler reports."""
    reason_by_node = {node.name: ", ".join(node.status.reasons) for node in report.nodes if node.status is not None}
    color_categories = [reason for reason, _ in Counter(reason_by_node.values()).most_common()]
    index_by_reason = {reason: index for index, reason in enumerate(color_categories)}
    return NodeColoring(
        "first reason",
        [(reason or "no reason", False) for reason in color_categories],
        {node_name: index_by_reason[reason] for node_name, reason in reason_by_node.items()},
    )


def _node_groups(report: Explanation) -> Iterator[NodeGroup]:
    """Put each node in one group: selected, feasible, or its main reason."""
    yield from _feasible_groups(report)
    yield from _rejected_groups(report)


def _feasible_groups(report: Explanation) -> Iterator[NodeGroup]:
    feasible_nodes = [node for node in report.nodes if node.feasible]
    selected_nodes = [node for node in feasible_nodes if node.name == report.selected_node]
    other_feasible_nodes = [node for node in feasible_nodes if node.name != report.selected_node]
    for label, nodes in (("selected", selected_nodes), ("feasible", other_feasible_nodes)):
        if nodes:
            scores = [(node.name, "" if node.total is None else f"score {node.total}") for node in nodes]
            yield NodeGroup(label, True, scores)


def _rejected_groups(report: Explanation) -> Iterator[NodeGroup]:
    """Group the nodes that are not feasible by their main reason.

    As in the table, a node that is reserved for other pods has its taint. Insufficient resources come last, since
    freeing them does not help on a node that fails another filter.
    """
    ungrouped_nodes = {node.name: node for node in report.nodes if not node.feasible}
    reserved = {name for row in nodes_by_reasons(report) if row.standing == "reserved" for name in row.nodes}
    for reason in sorted(report.reasons, key=lambda reason: reason.plugin == NodeResourcesFit.spec.name):
        names = (name for name in reason.nodes if reason.is_lasting_taint or name not in reserved)
        nodes = [ungrouped_nodes.pop(name) for name in names if name in ungrouped_nodes]
        if nodes:
            # The amounts in the full text may come from nodes that are now in another group.
            is_partial = reason.needs is not None and len(nodes) < len(reason.nodes)
            label = reason.reason if is_partial else reason.text
            yield NodeGroup(label, False, [(node.name, _failures_text(node)) for node in nodes])
    if ungrouped_nodes:
        yield NodeGroup("not evaluated", False, [(node_name, "") for node_name in ungrouped_nodes], is_neutral=True)


def _failures_text(node: NodeReport) -> str:
    texts = ([detail.text for detail in failure.details] or failure.reasons for failure in node.all_failures)
    return "; ".join(text for failure_texts in texts for text in failure_texts)
