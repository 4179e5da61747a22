"""Utilization tables by resource, zone, pool and fullest node."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Final, Protocol

from kschedctl.objects.text.phrases import change_phrase
from kschedctl.reports.free_capacity.fragmentation import Fragmentation
from kschedctl.reports.free_capacity.fragmentation_tables import fragmentation_blocks
from kschedctl.reports.free_capacity.histogram import histogram_blocks
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.layout.document import Block, MediaSpecificBlock
from kschedctl.reports.layout.output_media import BRIEF_MEDIA, FULL_MEDIA, UNLIMITED, OutputMedium
from kschedctl.reports.layout.table import CellKind, Column, FractionCell, NodeNames, Row, Table, TableBuilder
from kschedctl.reports.simulate import sentences
from kschedctl.reports.simulate.model import ClosedNode, Load, LoadChange, ResourceLoad

_MAX_FULLEST_NODES: Final = 3
_WIDE_MEDIA: Final = frozenset({OutputMedium.WIDE})
_COMPACT_MEDIA: Final = BRIEF_MEDIA | {OutputMedium.HTML}
"""Media that are short of space or that chart every node."""
_ALWAYS_SHOWN: Final = ("cpu", "memory")


class _Report(Protocol):
    """A report that compares utilization before and after a change."""

    @property
    def load(self) -> list[ResourceLoad]:
        """The utilization of each resource."""

    @property
    def not_counted(self) -> list[ClosedNode]:
        """The nodes that `load` leaves out."""

    @property
    def rooms(self) -> list[NodeRoom]:
        """The capacity of each node."""

    @property
    def fragmentation(self) -> Fragmentation | None:
        """The free capacity that pods cannot use."""


def utilization_blocks(report: _Report) -> Iterator[Block]:
    """Yield utilization before and after. If nothing changed, there is one column without bars."""
    loads = [load for load in report.load if load.resource in _ALWAYS_SHOWN or (load.after and load.after.requested)]
    if not loads:
        return
    exclusion_note = sentences.excluded_nodes_text(report.not_counted)
    has_changed = any(map(_has_changed, loads))
    yield _totals_table(loads, [exclusion_note] if exclusion_note else [], has_changed=has_changed)
    if has_changed:
        yield from _zone_and_pool_blocks(BRIEF_MEDIA, list(filter(_is_main_or_extended, loads)))
    yield from _zone_and_pool_blocks(FULL_MEDIA, loads)
    yield from histogram_blocks(report.rooms)
    yield from fragmentation_blocks(report.fragmentation)
    unschedulable_nodes = {node.name: node.after for node in report.not_counted if node.after}
    yield from _fullest_nodes_blocks(loads, unschedulable_nodes, has_changed=has_changed)


def _is_main_or_extended(load: ResourceLoad) -> bool:
    return load.resource in _ALWAYS_SHOWN or "/" in load.resource


def _zone_and_pool_blocks(media: frozenset[OutputMedium], loads: Sequence[ResourceLoad]) -> Iterator[Block]:
    """Yield a table by zone and one by node pool, each only if there are several to compare."""
    resources = [load.resource for load in loads]
    zones = [load.zones for load in loads]
    pools = [load.pools for load in loads]
    for title, changes_per_resource in (("zone", zones), ("node pool", pools)):
        if len({group for changes in changes_per_resource for group in changes}) > 1:
            yield MediaSpecificBlock(media, partial(_groups_table, title, resources, changes_per_resource))


def _fullest_nodes_blocks(
    loads: Sequence[ResourceLoad], unschedulable_nodes: Mapping[str, str], *, has_changed: bool
) -> Iterator[Block]:
    main_loads = [load for load in loads if load.resource in _ALWAYS_SHOWN]
    for media, shown_loads, max_nodes in (
        (_COMPACT_MEDIA, main_loads if has_changed else [], _MAX_FULLEST_NODES),
        (_WIDE_MEDIA, loads, None),
    ):
        if any(load.fullest for load in shown_loads):
            yield MediaSpecificBlock(media, partial(_fullest_nodes_table, shown_loads, unschedulable_nodes, max_nodes))


def _has_changed(load: ResourceLoad) -> bool:
    load_before = load.before
    load_after = load.after
    return load_before is None or load_after is None or load_before.share != load_after.share


def _totals_table(resource_loads: Sequence[ResourceLoad], notes: Sequence[str], *, has_changed: bool) -> Table:
    table = TableBuilder(resource_loads)
    table.add(Column("resource", CellKind.NAME), lambda load: load.resource)
    if has_changed:
        table.add(Column("before", CellKind.SHARE), lambda load: _share_cell(load.before, draw_bars=True))
        table.add(Column("after", CellKind.SHARE), lambda load: _share_cell(load.after, draw_bars=True))
    else:
        table.add(Column("share", CellKind.SHARE), lambda load: _share_cell(load.after, draw_bars=False))
    table.add(
        Column("REQUESTED/ALLOCATABLE", CellKind.NAME, long_title="requested/allocatable"),
        lambda load: sentences.usage_text(load.resource, load.after),
    )
    return Table(table.columns, table.rows, limits=UNLIMITED, notes=notes)


def _groups_table(
    title: str, resources: Sequence[str], changes_per_resource: Sequence[Mapping[str, LoadChange]]
) -> Table:
    groups = dict.fromkeys(group for changes in changes_per_resource for group in changes)
    columns = [Column(title, CellKind.NAME_CUT), *(Column(resource, CellKind.NAME) for resource in resources)]
    rows = [Row([group, *(_change_text(changes.get(group)) for changes in changes_per_resource)]) for group in groups]
    return Table(columns, rows, limits=UNLIMITED)


def _change_text(change: LoadChange | None) -> str:
    load_before, load_after = (change.before, change.after) if change else (None, None)
    if not any(load and load.allocatable for load in (load_before, load_after)):
        return "-"
    is_removed = load_after is None and load_before is not None
    after_text = "none" if is_removed else sentences.percent_text(load_after)
    return change_phrase(sentences.percent_text(load_before), after_text, "->")


def _fullest_nodes_table(
    resource_loads: Sequence[ResourceLoad], unschedulable_nodes: Mapping[str, str], max_nodes: int | None
) -> Table:
    columns = [
        Column("resource", CellKind.NAME, merge_repeats=True),
        Column("requested", CellKind.SHARE),
        Column("fullest nodes", CellKind.NAMES),
    ]
    rows = []
    for load in resource_loads:
        for node in load.fullest[:max_nodes]:
            share_cell = _share_cell(Load(requested=round(node.share * 1000), allocatable=1000))
            node_state_suffix = f" ({unschedulable_nodes[node.node]})" if node.node in unschedulable_nodes else ""
            rows.append(Row([load.resource, share_cell, NodeNames([(node.node, node_state_suffix)])]))
    return Table(columns, rows, limits=UNLIMITED)


def _share_cell(load: Load | None, *, draw_bars: bool = True) -> FractionCell:
    share = None if load is None else load.share
    return FractionCell(share, sentences.percent_text(load), draw_bars and load is not None)
