"""Charts for a `compare` report."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kschedctl.reports.charts import Chart, NodeGrid, NodeGroup, StackedBars
from kschedctl.reports.compare.model import SideBySide
from kschedctl.reports.explain.rejection_reasons import natural_key
from kschedctl.reports.tone import Tone


def build_charts(report: SideBySide) -> list[Chart]:
    """Chart the scheduled pods per side, and the nodes that gain or lose pods."""
    pod_count_bars = [(side.label, [side.placed, side.wanted - side.placed]) for side in report.sides]
    charts: list[Chart] = [
        StackedBars("Pods by side", ["scheduled", "not scheduled"], pod_count_bars, [Tone.YES, Tone.NO])
    ]
    gained_pods_by_node, lost_pods_by_node = (_exclusive_pods_by_node(report, side) for side in (1, 0))
    gain_and_lose = [node_name for node_name in gained_pods_by_node if node_name in lost_pods_by_node]
    change_groups = [
        (
            "gains pods",
            True,
            {
                node_name: _gains_text(gained_pods_by_node[node_name])
                for node_name in gained_pods_by_node
                if node_name not in lost_pods_by_node
            },
        ),
        (
            "gains and loses",
            True,
            {
                node_name: (
                    f"{_gains_text(gained_pods_by_node[node_name])}; {_losses_text(lost_pods_by_node[node_name])}"
                )
                for node_name in gain_and_lose
            },
        ),
        (
            "loses pods",
            False,
            {
                node_name: _losses_text(lost_pods_by_node[node_name])
                for node_name in lost_pods_by_node
                if node_name not in gained_pods_by_node
            },
        ),
    ]
    node_groups = [
        NodeGroup(
            label,
            is_desirable,
            [
                (node_name, description_by_node[node_name])
                for node_name in sorted(description_by_node, key=natural_key)
            ],
        )
        for label, is_desirable, description_by_node in change_groups
        if description_by_node
    ]
    if node_groups:
        first_label, second_label = (side.label for side in report.sides)
        charts.append(NodeGrid(f"Placement changes from {first_label} to {second_label}", node_groups))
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
