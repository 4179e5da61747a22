"""Track requested and allocated resources as pods arrive."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from operator import mul
from typing import Annotated, Final

from kschedctl.objects.go import INT64_MAX
from kschedctl.reports.figures import Curve, Curves
from kschedctl.reports.medium import UNLIMITED
from kschedctl.reports.model import ReportObject, doc
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.simulation.task import Task
from kschedctl.whatif.changes.utilization import PODS, Utilization

_SAMPLES: Final = 200
_STEPS: Final = 10
_FEW: Final = 20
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


def allocation_samples(tasks: Sequence[Task], after: Utilization) -> list[AllocationSample]:
    """Sample the allocation evenly over the arrivals. The last sample equals the final utilization."""
    if len(tasks) < _FEW:
        return []
    requests = [{} if task.record is None else {**task.record.pod_class.requests, PODS: 1} for task in tasks]
    placed, used, step = [task.placed for task in tasks], after.total(), -(-len(tasks) // _SAMPLES)
    samples = [AllocationSample(count, {}, {}) for count in (*range(0, len(tasks), step), len(tasks))]
    for name in after.resources:
        if not any(amounts := [request.get(name, 0) for request in requests]):
            continue
        granted = list(map(mul, amounts, placed))
        before = max(0, used[name].requested - sum(granted))
        asked, allocated = (list(accumulate(column, initial=before)) for column in (amounts, granted))
        for sample in samples:
            sample.asked[name] = min(asked[sample.pods], INT64_MAX)
            sample.allocated[name] = min(allocated[sample.pods], INT64_MAX)
    return samples


def allocation_figures(samples: Sequence[AllocationSample], room: dict[str, int]) -> list[Curves]:
    """Chart each resource over the arrivals. `room` is the total allocatable by resource."""
    found = []
    for name in _told(samples, room):
        curves = [
            Curve("requested", [(one.pods, one.asked[name] / room[name]) for one in samples]),
            Curve("allocated", [(one.pods, one.allocated[name] / room[name]) for one in samples]),
        ]
        title = f"{name} allocated as pods arrive, in % of the whole cluster"
        found.append(Curves(title, "pods", samples[-1].pods, curves, percent=True))
    return found


def allocation_table(samples: Sequence[AllocationSample], room: dict[str, int]) -> Table | None:
    """Tabulate the allocation in ten steps, if any. `room` is the total allocatable by resource."""
    names = _told(samples, room)
    if not names:
        return None
    last = samples[-1].pods
    steps = [
        next(one for one in samples if one.pods * _STEPS >= last * step) for step in range(1, _STEPS + 1)
    ]
    columns = [Column("arrived", CellKind.NUMBER), *(Column(name, CellKind.NAME) for name in names)]

    def cell(one: AllocationSample, name: str) -> str:
        allocated, asked = (amounts[name] / room[name] * 100 for amounts in (one.allocated, one.asked))
        return f"{allocated:.1f}%/{asked:.1f}%"

    rows = [Row([one.pods, *(cell(one, name) for name in names)]) for one in steps]
    note = "Allocated/requested, as percentages of allocatable."
    return Table(columns, rows, noun="step", limits=UNLIMITED, notes=[note])


def _told(samples: Sequence[AllocationSample], room: dict[str, int]) -> list[str]:
    """Return the resources that the arriving pods request."""
    if not samples:
        return []
    first, last = samples[0], samples[-1]
    return [
        name
        for name in last.asked
        if room.get(name) and last.asked[name] > first.asked[name] and name != PODS
    ]
