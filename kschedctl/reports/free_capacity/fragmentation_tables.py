"""Fragmentation tables."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.document import Block, FactList, MediaSpecificBlock
from kschedctl.reports.free_capacity.fragmentation import Fragmentation, GroupRoom, SizeRoom
from kschedctl.reports.output_media import FULL_MEDIA, UNLIMITED
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.whatif.changes.utilization import PODS

_ALL_NODES_LABEL: Final = "all nodes"


def fragmentation_blocks(fragmentation: Fragmentation | None) -> Iterator[Block]:
    """Yield the capacity that pending pods cannot use. Full formats also get the tables."""
    if fragmentation is None:
        return
    if fragmentation.useless:
        yield FactList.from_pairs(
            ("unusable", _unusable_text(name, amount)) for name, amount in fragmentation.useless.items()
        )
    size_groups = sorted(
        (group for group in fragmentation.groups if group.by == "shape"),
        key=lambda size_group: -size_group.nodes,
    )
    if size_groups:
        yield MediaSpecificBlock(FULL_MEDIA, partial(_node_sizes_table, size_groups))
    if any({*group.stranded, *group.stranded_before} - {PODS} for group in fragmentation.groups):
        yield MediaSpecificBlock(FULL_MEDIA, partial(_stranded_table, fragmentation.groups))
    if fragmentation.sizes:
        yield MediaSpecificBlock(FULL_MEDIA, partial(_pod_sizes_table, fragmentation.sizes))


def _unusable_text(name: str, amount: int) -> str:
    verb = "is" if amount == 1 else "are"
    free = f"{format_resource_amount(name, amount)} {name} {verb} free"
    return f"{free} on nodes where no pending pod that requests it fits"


def _requested_resources(groups: Sequence[GroupRoom]) -> list[str]:
    names = dict.fromkeys(name for group in groups for name in group.allocatable)
    return [
        name for name in names if any(group.after.get(name) or group.before.get(name) for group in groups)
    ]


def _node_sizes_table(groups: Sequence[GroupRoom]) -> Table:
    names = _requested_resources(groups)
    columns = [
        Column("node size", CellKind.NAME_CUT),
        Column("nodes", CellKind.NUMBER),
        *(Column(name, CellKind.NAME) for name in names),
    ]

    def row(group: GroupRoom) -> Row:
        before_texts = [_percent_text(group.before, group.allocatable_before, name) for name in names]
        after_texts = [_percent_text(group.after, group.allocatable, name) for name in names]
        changes = [f"{before} -> {after}" for before, after in zip(before_texts, after_texts, strict=True)]
        return Row([group.name, group.nodes, *changes])

    return Table(columns, [row(group) for group in groups], row_noun="node size", limits=UNLIMITED)


def _stranded_table(groups: Sequence[GroupRoom]) -> Table:
    names = [
        name
        for name in dict.fromkeys(name for group in groups for name in group.allocatable)
        if name != PODS and any(name in group.stranded or name in group.stranded_before for group in groups)
    ]
    columns = [Column("stranded", CellKind.NAME_CUT), *(Column(name, CellKind.NAME) for name in names)]
    rows = [
        Row(
            [
                _ALL_NODES_LABEL
                if group.by == "cluster"
                else f"{'size' if group.by == 'shape' else group.by} {group.name}",
                *(
                    f"{_percent_text(group.stranded_before, group.allocatable_before, name)} -> "
                    f"{_percent_text(group.stranded, group.allocatable, name)}"
                    for name in names
                ),
            ]
        )
        for group in groups
        if {*group.stranded, *group.stranded_before} - {PODS}
    ]
    note = "Stranded: free on nodes that are at least 95% full on cpu, memory or pods."
    return Table(columns, rows, row_noun="group", limits=UNLIMITED, notes=[note])


def _pod_sizes_table(sizes: Sequence[SizeRoom]) -> Table:
    has_pending = any(size.pending for size in sizes)
    columns = [
        Column("pod size", CellKind.NAME_CUT),
        Column("running", CellKind.NUMBER),
        *([Column("pending", CellKind.NUMBER, highlight_nonzero=True)] if has_pending else []),
        Column("fit before", CellKind.NUMBER),
        Column("fit after", CellKind.NUMBER),
        Column("nodes", CellKind.NUMBER, long_title="on nodes"),
        Column("pooled", CellKind.NUMBER),
    ]

    def row(size: SizeRoom) -> Row:
        size_text = ", ".join(
            f"{format_resource_amount(name, amount)} {name}" for name, amount in size.requests.items()
        )
        counts = [size.running, *([size.pending] if has_pending else [])]
        return Row([size_text, *counts, size.before, size.after, size.nodes, size.in_one_piece])

    note = "Each size is counted alone, by requests only. Pooled: if all free capacity were on one node."
    return Table(columns, [row(size) for size in sizes], row_noun="size", limits=UNLIMITED, notes=[note])


def _percent_text(part: Mapping[str, int], whole: Mapping[str, int], name: str) -> str:
    return f"{part.get(name, 0) / whole[name] * 100:.0f}%" if whole.get(name) else "-"
