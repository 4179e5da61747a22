"""Charts for a `compare` report."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kschedctl.reports.charts import Chart, NodeGrid, NodeGroup, StackedBars
from kschedctl.reports.compare.model import SideBySide
from kschedctl.reports.explain.rejection_reasons import natural_key
from kschedctl.reports.tone import Tone


def build_charts(report: SideBySide) -> list[Chart]:
    """Chart the scheduled pods per side, and the nodes that gain or lose pods."""
    bars = [(side.label, [side.placed, side.wanted - side.placed]) for side in report.sides]
    charts: list[Chart] = [
        StackedBars("Pods by side", ["scheduled", "not scheduled"], bars, [Tone.YES, Tone.NO])
    ]
    gains, losses = (_exclusive_pods_by_node(report, side) for side in (1, 0))
    gain_and_lose = [name for name in gains if name in losses]
    groups = [
        ("gains pods", True, {name: _gains_text(gains[name]) for name in gains if name not in losses}),
        (
            "gains and loses",
            True,
            {name: f"{_gains_text(gains[name])}; {_losses_text(losses[name])}" for name in gain_and_lose},
        ),
        ("loses pods", False, {name: _losses_text(losses[name]) for name in losses if name not in gains}),
    ]
    node_groups = [
        NodeGroup(label, good, [(name, descriptions[name]) for name in sorted(descriptions, key=natural_key)])
        for label, good, descriptions in groups
        if descriptions
    ]
    if node_groups:
        first, second = (side.label for side in report.sides)
        charts.append(NodeGrid(f"Placement changes from {first} to {second}", node_groups))
    return charts


def _exclusive_pods_by_node(report: SideBySide, side: int) -> Mapping[str, Sequence[str]]:
    """Map each node to the pods that it runs only on this side."""
    pods_by_node: dict[str, list[str]] = {}
    for pod in report.moved:
        node = pod.nodes[side]
        if node is not None and node != pod.nodes[1 - side]:
            pods_by_node.setdefault(node, []).append(pod.pod)
    return pods_by_node


def _gains_text(pods: Sequence[str]) -> str:
    return f"gains {', '.join(pods)}"


def _losses_text(pods: Sequence[str]) -> str:
    return f"loses {', '.join(pods)}"
