"""Fragmentation tables."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from kschedctl.objects.text.phrases import change_phrase
from kschedctl.objects.text.units import format_resource_amount, format_sum
from kschedctl.reports.free_capacity.fragmentation import Fragmentation, GroupRoom, SizeRoom
from kschedctl.reports.layout.document import Block, FactList, MediaSpecificBlock
from kschedctl.reports.layout.output_media import FULL_MEDIA, UNLIMITED
from kschedctl.reports.layout.table import CellKind, Column, Row, Table, TableBuilder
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
        (group for group in fragmentation.groups if group.by == "shape"), key=lambda group: -group.nodes
    )
    if size_groups:
        yield MediaSpecificBlock(FULL_MEDIA, partial(_node_sizes_table, size_groups))
    if any({*group.stranded, *group.stranded_before} - {PODS} for group in fragmentation.groups):
        yield MediaSpecificBlock(FULL_MEDIA, partial(_stranded_table, fragmentation.groups))
    if fragmentation.sizes:
        yield MediaSpecificBlock(FULL_MEDIA, partial(_pod_sizes_table, fragmentation.sizes))


def _unusable_text(name: str, amount: int) -> str:
    be_verb = "is" if amount == 1 else "are"
    free_text = f"{format_sum(name, amount)} {name} {be_verb} free"
    return f"{free_text} on nodes where no pending pod that requests it fits"


def _requested_resources(groups: Sequence[GroupRoom]) -> list[str]:
    resource_names = dict.fromkeys(name for group in groups for name in group.allocatable)
    return [
        name for name in resource_names if any(group.after.get(name) or group.before.get(name) for group in groups)
    ]


def _node_sizes_table(groups: Sequence[GroupRoom]) -> Table:
    resource_names = _requested_resources(groups)
    table = TableBuilder(groups)
    table.add(Column("node size", CellKind.NAME_CUT), lambda group: group.name)
    table.add(Column("nodes", CellKind.NUMBER), lambda group: group.nodes)
    table.add_several(
        [Column(name, CellKind.NAME) for name in resource_names],
        lambda group: [_change_text(group, group.before, group.after, name) for name in resource_names],
    )
    return Table(table.columns, table.rows, row_noun="node size", limits=UNLIMITED)


def _stranded_table(groups: Sequence[GroupRoom]) -> Table:
    resource_names = [
        name
        for name in dict.fromkeys(name for group in groups for name in group.allocatable)
        if name != PODS and any(name in group.stranded or name in group.stranded_before for group in groups)
    ]
    columns = [Column("stranded", CellKind.NAME_CUT), *(Column(name, CellKind.NAME) for name in resource_names)]

    def stranded_row(group: GroupRoom) -> Row:
        label = {"cluster": _ALL_NODES_LABEL, "shape": f"size {group.name}"}.get(group.by, f"{group.by} {group.name}")
        return Row(
            [label, *(_change_text(group, group.stranded_before, group.stranded, name) for name in resource_names)]
        )

    rows = [stranded_row(group) for group in groups if {*group.stranded, *group.stranded_before} - {PODS}]
    table_note = "Stranded: free on nodes that are at least 95% full on cpu, memory or pods."
    return Table(columns, rows, row_noun="group", limits=UNLIMITED, notes=[table_note])


def _pod_sizes_table(pod_sizes: Sequence[SizeRoom]) -> Table:
    has_pending = any(size.pending for size in pod_sizes)
    table = TableBuilder(pod_sizes)
    table.add(
        Column("pod size", CellKind.NAME_CUT),
        lambda size: ", ".join(
            f"{format_resource_amount(name, amount)} {name}" for name, amount in size.requests.items()
        ),
    )
    table.add(Column("running", CellKind.NUMBER), lambda size: size.running)
    table.add(Column("pending", CellKind.NUMBER, highlight_nonzero=True), lambda size: size.pending, when=has_pending)
    table.add(Column("fit before", CellKind.NUMBER), lambda size: size.before)
    table.add(Column("fit after", CellKind.NUMBER), lambda size: size.after)
    table.add(Column("nodes", CellKind.NUMBER, long_title="on nodes"), lambda size: size.nodes)
    table.add(Column("pooled", CellKind.NUMBER), lambda size: size.in_one_piece)
    table_note = "Each size is counted alone, by requests only. Pooled: if all free capacity were on one node."
    return Table(table.columns, table.rows, row_noun="size", limits=UNLIMITED, notes=[table_note])


def _change_text(group: GroupRoom, before: Mapping[str, int], after: Mapping[str, int], name: str) -> str:
    """Format two amounts as percentages of what a group had allocatable at each time."""
    before_text, after_text = (
        f"{amounts.get(name, 0) / totals[name] * 100:.0f}%" if totals.get(name) else "-"
        for amounts, totals in ((before, group.allocatable_before), (after, group.allocatable))
    )
    return change_phrase(before_text, after_text, "->")
