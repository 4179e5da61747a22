"""A histogram of free capacity per node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.document import Block, MediaSpecificBlock
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.table import CellKind, Column, FractionCell, Row, Table

_MAIN_RESOURCES: Final = ("cpu", "memory")
_UNITS: Final = {"cpu": 1000, "memory": 2**30}
_BIN_COUNT: Final = 5
_WIDE_MEDIA: Final = frozenset({OutputMedium.WIDE})


def histogram_blocks(node_capacities: Sequence[NodeRoom]) -> Iterator[Block]:
    """Yield the histogram of schedulable nodes for `-o wide`."""
    schedulable = [node_capacity for node_capacity in node_capacities if node_capacity.is_open]
    if len(schedulable) > 1:
        yield MediaSpecificBlock(_WIDE_MEDIA, lambda: _histogram_table(schedulable))


def _histogram_table(node_capacities: Sequence[NodeRoom]) -> Table:
    columns = [
        Column("free", CellKind.NAME, merge_repeats=True),
        Column("per node", CellKind.NAME),
        Column("nodes", CellKind.SHARE),
    ]
    rows = []
    for resource in _MAIN_RESOURCES:
        for label, count in histogram(
            resource, [node_capacity.free(resource) for node_capacity in node_capacities]
        ):
            rows.append(Row([resource, label, FractionCell(count / len(node_capacities), str(count))]))
    return Table(columns, rows, limits=UNLIMITED)


def histogram(resource: str, free: Sequence[int]) -> list[tuple[str, int]]:
    """Count amounts in a zero bin and in bins that double in size. Omit empty bins at either end."""
    top_edge = _UNITS.get(resource, 1)
    max_free = max(free, default=0)
    while top_edge < max_free:
        top_edge *= 2
    while top_edge > 1 and top_edge % 2 == 0 and top_edge // 2 >= max_free > 0:
        top_edge //= 2
    edges = [top_edge // 2**step for step in range(_BIN_COUNT - 1, -1, -1)]
    edges = sorted({edge for edge in edges if edge > 0})
    bins = [("none", sum(amount == 0 for amount in free))]
    low = 0
    for edge in edges:
        upper_text = format_resource_amount(resource, edge)
        label = f"{format_resource_amount(resource, low)} to {upper_text}" if low else f"up to {upper_text}"
        bins.append((label, sum(low < amount <= edge for amount in free)))
        low = edge
    nonempty = [index for index, (_, count) in enumerate(bins) if count]
    return bins[nonempty[0] : nonempty[-1] + 1] if nonempty else []
