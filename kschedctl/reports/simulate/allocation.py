"""Track requested and allocated resources as pods arrive."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from operator import mul
from typing import Annotated, Final

from kschedctl.objects.go_semantics import INT64_MAX
from kschedctl.reports.charts import Curve, CurveChart
from kschedctl.reports.model import ReportObject, doc
from kschedctl.reports.output_media import UNLIMITED
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.utilization import PODS, Utilization

_MAX_SAMPLES: Final = 200
_TABLE_STEPS: Final = 10
_MIN_PODS: Final = 20
"""With fewer pods, a chart adds nothing to the tables."""


class AllocationSample(ReportObject, frozen=True):
    """Cumulative requests after some pods have arrived: cpu in millicores, memory in bytes."""

    pods: Annotated[int, doc("Pods that have arrived.")]
    asked: Annotated[
        dict[str, int], doc("Total requests by resource, including pods that were already running.")
    ]
    allocated: Annotated[
        dict[str, int],
        doc("Total requests by resource, excluding pods that stay unscheduled."),
    ]


def allocation_samples(tracked_pods: Sequence[TrackedPod], after: Utilization) -> list[AllocationSample]:
    """Sample the allocation evenly over the arrivals. The last sample equals the final utilization."""
    if len(tracked_pods) < _MIN_PODS:
        return []
    requests = [
        {} if tracked_pod.record is None else {**tracked_pod.record.pod_class.requests, PODS: 1}
        for tracked_pod in tracked_pods
    ]
    placed, used, step = (
        [tracked_pod.placed for tracked_pod in tracked_pods],
        after.total(),
        -(-len(tracked_pods) // _MAX_SAMPLES),
    )
    samples = [
        AllocationSample(count, {}, {}) for count in (*range(0, len(tracked_pods), step), len(tracked_pods))
    ]
    for name in after.resources:
        if not any(amounts := [request.get(name, 0) for request in requests]):
            continue
        scheduled_amounts = list(map(mul, amounts, placed))
        before = max(0, used[name].requested - sum(scheduled_amounts))
        requested, allocated = (
            list(accumulate(column, initial=before)) for column in (amounts, scheduled_amounts)
        )
        for sample in samples:
            sample.asked[name] = min(requested[sample.pods], INT64_MAX)
            sample.allocated[name] = min(allocated[sample.pods], INT64_MAX)
    return samples


def allocation_charts(samples: Sequence[AllocationSample], allocatable: dict[str, int]) -> list[CurveChart]:
    """Chart each resource over the arrivals. `allocatable` is the total allocatable by resource."""
    charts = []
    for name in _requested_resources(samples, allocatable):
        curves = [
            Curve("requested", [(sample.pods, sample.asked[name] / allocatable[name]) for sample in samples]),
            Curve(
                "allocated", [(sample.pods, sample.allocated[name] / allocatable[name]) for sample in samples]
            ),
        ]
        title = f"{name} allocated as pods arrive, in % of the whole cluster"
        charts.append(CurveChart(title, "pods", samples[-1].pods, curves, percent=True))
    return charts


def allocation_table(samples: Sequence[AllocationSample], allocatable: dict[str, int]) -> Table | None:
    """Tabulate the allocation in ten steps, if any. `allocatable` is the total allocatable by resource."""
    names = _requested_resources(samples, allocatable)
    if not names:
        return None
    last = samples[-1].pods
    steps = [
        next(sample for sample in samples if sample.pods * _TABLE_STEPS >= last * step)
        for step in range(1, _TABLE_STEPS + 1)
    ]
    columns = [Column("arrived", CellKind.NUMBER), *(Column(name, CellKind.NAME) for name in names)]

    def cell(sample: AllocationSample, name: str) -> str:
        allocated, requested = (
            amounts[name] / allocatable[name] * 100 for amounts in (sample.allocated, sample.asked)
        )
        return f"{allocated:.1f}%/{requested:.1f}%"

    rows = [Row([sample.pods, *(cell(sample, name) for name in names)]) for sample in steps]
    note = "Allocated/requested, as percentages of allocatable."
    return Table(columns, rows, row_noun="step", limits=UNLIMITED, notes=[note])


def _requested_resources(samples: Sequence[AllocationSample], allocatable: dict[str, int]) -> list[str]:
    """Return the resources that the arriving pods request."""
    if not samples:
        return []
    first, last = samples[0], samples[-1]
    return [
        name
        for name in last.asked
        if allocatable.get(name) and last.asked[name] > first.asked[name] and name != PODS
    ]
