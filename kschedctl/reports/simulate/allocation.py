"""Track requested and allocated resources as pods arrive."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from operator import mul
from typing import Annotated, Final

from kschedctl.objects.go.semantics import INT64_MAX
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.layout.charts import Curve, CurveChart
from kschedctl.reports.layout.output_media import UNLIMITED
from kschedctl.reports.layout.table import CellKind, Column, Row, Table
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.whatif.changes.utilization import PODS, Utilization

_MAX_SAMPLES: Final = 200
_TABLE_STEPS: Final = 10
_MIN_PODS: Final = 20
"""With fewer pods, a chart adds nothing to the tables."""


class AllocationSample(ReportObject, frozen=True):
    """Cumulative requests after some pods have arrived: cpu in millicores, memory in bytes."""

    pods: Annotated[int, doc("Pods that have arrived.")]
    asked: Annotated[dict[str, int], doc("Total requests by resource, including pods that were already running.")]
    allocated: Annotated[dict[str, int], doc("Total requests by resource, excluding pods that stay unscheduled.")]


def allocation_samples(tracked_pods: Sequence[TrackedPod], final_utilization: Utilization) -> list[AllocationSample]:
    """Sample the allocation evenly over the arrivals. The last sample equals the final utilization."""
    if len(tracked_pods) < _MIN_PODS:
        return []
    requests = [{} if pod.record is None else {**pod.record.pod_class.requests, PODS: 1} for pod in tracked_pods]
    is_placed_by_pod = [pod.placed for pod in tracked_pods]
    final_usage = final_utilization.total()
    stride = -(-len(tracked_pods) // _MAX_SAMPLES)
    arrival_counts = (*range(0, len(tracked_pods), stride), len(tracked_pods))
    samples = [AllocationSample(arrived, {}, {}) for arrived in arrival_counts]
    for resource_name in final_utilization.resources:
        if not any(requested_amounts := [request.get(resource_name, 0) for request in requests]):
            continue
        scheduled_amounts = list(map(mul, requested_amounts, is_placed_by_pod))
        initial_requested = max(0, final_usage[resource_name].requested - sum(scheduled_amounts))
        cumulative_requested = list(accumulate(requested_amounts, initial=initial_requested))
        cumulative_allocated = list(accumulate(scheduled_amounts, initial=initial_requested))
        for sample in samples:
            sample.asked[resource_name] = min(cumulative_requested[sample.pods], INT64_MAX)
            sample.allocated[resource_name] = min(cumulative_allocated[sample.pods], INT64_MAX)
    return samples


def allocation_charts(samples: Sequence[AllocationSample], allocatable: dict[str, int]) -> list[CurveChart]:
    """Chart each resource over the arrivals. `allocatable` is the total allocatable by resource."""
    charts = []
    for resource_name in _requested_resources(samples, allocatable):
        total = allocatable[resource_name]
        curves = [
            Curve("requested", [(sample.pods, sample.asked[resource_name] / total) for sample in samples]),
            Curve("allocated", [(sample.pods, sample.allocated[resource_name] / total) for sample in samples]),
        ]
        title = f"{resource_name} allocated as pods arrive, in % of the whole cluster"
        charts.append(CurveChart(title, "pods", samples[-1].pods, curves, percent=True))
    return charts


def allocation_table(samples: Sequence[AllocationSample], allocatable: dict[str, int]) -> Table | None:
    """Tabulate the allocation in ten steps, if any. `allocatable` is the total allocatable by resource."""
    resource_names = _requested_resources(samples, allocatable)
    if not resource_names:
        return None
    total_pod_count = samples[-1].pods
    step_samples = [
        next(sample for sample in samples if sample.pods * _TABLE_STEPS >= total_pod_count * step)
        for step in range(1, _TABLE_STEPS + 1)
    ]
    columns = [Column("arrived", CellKind.NUMBER), *(Column(name, CellKind.NAME) for name in resource_names)]

    def allocation_cell(sample: AllocationSample, resource_name: str) -> str:
        allocated_percent = sample.allocated[resource_name] / allocatable[resource_name] * 100
        requested_percent = sample.asked[resource_name] / allocatable[resource_name] * 100
        return f"{allocated_percent:.1f}%/{requested_percent:.1f}%"

    rows = [Row([sample.pods, *(allocation_cell(sample, name) for name in resource_names)]) for sample in step_samples]
    table_note = "Allocated/requested, as percentages of allocatable."
    return Table(columns, rows, row_noun="step", limits=UNLIMITED, notes=[table_note])


def _requested_resources(samples: Sequence[AllocationSample], allocatable: dict[str, int]) -> list[str]:
    """Return the resources that the arriving pods request."""
    if not samples:
        return []
    first = samples[0].asked
    last = samples[-1].asked
    return [name for name in last if allocatable.get(name) and last[name] > first[name] and name != PODS]
