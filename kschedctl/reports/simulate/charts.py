"""Charts for a `simulate` report."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.layout.charts import Chart, StackedBars
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.simulate.allocation import allocation_charts
from kschedctl.reports.simulate.failures import eligible_for_any_pod
from kschedctl.reports.simulate.model import Simulation, WorkloadPlacement
from kschedctl.reports.simulate.pool_chart import pool_charts, pool_loads
from kschedctl.reports.simulate.timeline_charts import queue_length_charts, timeline_charts

_MAX_BARS: Final = 30


def build_charts(report: Simulation) -> list[Chart]:
    """Build the charts."""
    unscheduled_count = report.wanted - report.placed
    uncounted_pods = f"{plural(unscheduled_count, 'pod')} without a node" if unscheduled_count > 0 else ""
    charts: list[Chart] = [*pool_charts(pool_loads(report.load), uncounted_pods)]
    charts += [_workloads_chart(report.workloads)] if report.workloads else []
    if report.queue is not None:
        charts += queue_length_charts(report.queue)
    elif report.timeline is not None:
        charts += timeline_charts(report.timeline, report.seconds)
    charts += allocation_charts(report.allocation, total_allocatable(report))
    placements = ((pod.node, f"{pod.namespace}/{pod.name}") for pod in report.pods if pod.node is not None)
    pods_by_node = group_pairs(placements)
    node_groups = [("receives pods", {node: f"receives {', '.join(pods)}" for node, pods in pods_by_node.items()})]
    eligible = eligible_for_any_pod(report.pending)
    return [*charts, *capacity_charts("Nodes by result", node_groups, report.rooms, eligible=eligible)]


def _workloads_chart(workloads: Sequence[WorkloadPlacement]) -> StackedBars:
    """Chart pod outcomes per workload. If there are too many, keep those with the most unscheduled pods."""
    title = "Pods by workload"
    if (omitted_count := len(workloads) - _MAX_BARS) > 0:
        workloads = sorted(workloads, key=lambda workload: (workload.placed - workload.wanted, -workload.wanted))[
            :_MAX_BARS
        ]
        title += f"; {plural(omitted_count, 'more workload')} not shown"
    return StackedBars(
        title,
        ["scheduled", "pending", "rejected", "not created"],
        [
            (workload.title, [workload.placed, workload.pending, workload.refused, workload.not_created])
            for workload in workloads
        ],
        [Tone.YES, Tone.NO, Tone.NO, Tone.MIXED],
    )


def total_allocatable(report: Simulation) -> dict[str, int]:
    """Return the total allocatable by resource."""
    return {load.resource: load.after.allocatable for load in report.load if load.after is not None}
