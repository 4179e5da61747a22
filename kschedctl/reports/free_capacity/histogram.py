"""A histogram of free capacity per node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.text.units import format_resource_amount
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.layout.document import Block, MediaSpecificBlock
from kschedctl.reports.layout.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.layout.table import CellKind, Column, FractionCell, Row, Table

_MAIN_RESOURCES: Final = ("cpu", "memory")
_UNITS: Final = {"cpu": 1000, "memory": 2**30}
_BIN_COUNT: Final = 5
_WIDE_MEDIA: Final = frozenset({OutputMedium.WIDE})


def histogram_blocks(node_capacities: Sequence[NodeRoom]) -> Iterator[Block]:
    """Yield the histogram of schedulable nodes for `-o wide`."""
    schedulable_nodes = [node_capacity for node_capacity in node_capacities if node_capacity.is_open]
    if len(schedulable_nodes) > 1:
        yield MediaSpecificBlock(_WIDE_MEDIA, lambda: _histogram_table(schedulable_nodes))


def _histogram_table(node_capacities: Sequence[NodeRoom]) -> Table:
    columns = [
        Column("free", CellKind.NAME, merge_repeats=True),
        Column("per node", CellKind.NAME),
        Column("nodes", CellKind.SHARE),
    ]
    rows = []
    for resource in _MAIN_RESOURCES:
        for bin_label, node_count in histogram(
            resource, [node_capacity.free(resource) for node_capacity in node_capacities]
        ):
            rows.append(Row([resource, bin_label, FractionCell(node_count / len(node_capacities), str(node_count))]))
    return Table(columns, rows, limits=UNLIMITED)


def histogram(resource: str, free_amounts: Sequence[int]) -> list[tuple[str, int]]:
    """Count amounts in a zero bin and in bins that double in size. Omit empty bins at either end."""
    top_edge = _UNITS.get(resource, 1)
    max_free = max(free_amounts, default=0)
    while top_edge < max_free:
        top_edge *= 2
    while top_edge > 1 and top_edge % 2 == 0 and top_edge // 2 >= max_free > 0:
        top_edge //= 2
    bin_edges = [top_edge // 2**step for step in range(_BIN_COUNT - 1, -1, -1)]
    bin_edges = sorted({upper_edge for upper_edge in bin_edges if upper_edge > 0})
    bins = [("none", sum(amount == 0 for amount in free_amounts))]
    lower_edge = 0
    for upper_edge in bin_edges:
        upper_text = format_resource_amount(resource, upper_edge)
        bin_label = (
            f"{format_resource_amount(resource, lower_edge)} to {upper_text}" if lower_edge else f"up to {upper_text}"
        )
        bins.append((bin_label, sum(lower_edge < amount <= upper_edge for amount in free_amounts)))
        lower_edge = upper_edge
    nonempty_bin_indexes = [index for index, (_, node_count) in enumerate(bins) if node_count]
    return bins[nonempty_bin_indexes[0] : nonempty_bin_indexes[-1] + 1] if nonempty_bin_indexes else []
