"""Charts for a `compare` report."""

from __future__ import annotations

from kschedctl.objects.grouping import group_pairs
from kschedctl.reports.compare.model import SideBySide
from kschedctl.reports.layout.charts import Chart, NodeGrid, NodeGroup, StackedBars
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.layout.tone import Tone


def build_charts(report: SideBySide) -> list[Chart]:
    """Chart the scheduled pods per side, and the nodes that gain or lose pods."""
    bars = [(side.label, [side.placed, side.wanted - side.placed]) for side in report.sides]
    charts: list[Chart] = [StackedBars("Pods by side", ["scheduled", "not scheduled"], bars, [Tone.YES, Tone.NO])]
    gains = _changes_by_node(report, 1, "gains")
    losses = _changes_by_node(report, 0, "loses")
    change_groups = [
        ("gains pods", True, {node: text for node, text in gains.items() if node not in losses}),
        ("gains and loses", True, {node: f"{text}; {losses[node]}" for node, text in gains.items() if node in losses}),
        ("loses pods", False, {node: text for node, text in losses.items() if node not in gains}),
    ]
    node_groups = [
        NodeGroup(label, is_desirable, [(node, texts[node]) for node in sorted(texts, key=natural_key)])
        for label, is_desirable, texts in change_groups
        if texts
    ]
    if node_groups:
        first_label, second_label = (side.label for side in report.sides)
        charts.append(NodeGrid(f"Placement changes from {first_label} to {second_label}", node_groups))
    return charts


def _changes_by_node(report: SideBySide, side: int, verb: str) -> dict[str, str]:
    """Name the pods that each node runs only on this side."""
    moved_pods = (pod for pod in report.moved if pod.nodes[0] != pod.nodes[1])
    pods_by_node = group_pairs((node, pod.pod) for pod in moved_pods if (node := pod.nodes[side]) is not None)
    return {node: f"{verb} {', '.join(pods)}" for node, pods in pods_by_node.items()}
