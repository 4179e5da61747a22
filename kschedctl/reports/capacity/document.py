"""Lay out a `capacity` report: how many fit, what limits them, then the nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.capacity import sentences
from kschedctl.reports.capacity.model import Capacity, NodeCapacity
from kschedctl.reports.document import (
    Block,
    Context,
    FactList,
    Headline,
    Only,
    Reasons,
    ReportDocument,
)
from kschedctl.reports.figures import NodeGrid, NodeGroup
from kschedctl.reports.head import head
from kschedctl.reports.key_figures import capacity_key_figures
from kschedctl.reports.medium import FULL, UNLIMITED, Medium
from kschedctl.reports.rooms.eligible import eligible_nodes
from kschedctl.reports.rooms.grid import room_grid
from kschedctl.reports.rooms.strips import room_strips
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.simulate.load import load_blocks
from kschedctl.reports.table import CellKind, Column, LazyRows, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings

_SHOWN: Final = 20
_SHOWN_IN_MARKDOWN: Final = 100


def documents(reports: Iterable[Capacity], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[Capacity]) -> Iterator[str]:
    """Yield each node and its count per workload, for `-o name`."""
    for report in reports:
        for node in report.nodes:
            yield " ".join([node.name, *map(str, node.fits)])


def document(report: Capacity, context: Context) -> ReportDocument:
    """Lay out one report."""
    enough = report.sets > 0 and not (report.target and report.target.missing)
    layout = ReportDocument(
        Headline(Tone.YES if enough else Tone.NO, sentences.verdict(report)),
        head=head(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        figures=lambda: [
            *([_grid(report)] if report.nodes else []),
            *room_strips(report.rooms, _eligible(report)),
        ],
        key_figures=capacity_key_figures(report),
        blocks=list(_blocks(report)),
    )
    return with_findings(with_autoscaler(layout, report.cluster, name_pods=False), report.cluster.caveats)


def _blocks(report: Capacity) -> Iterator[Block]:
    if report.reasons:
        yield Reasons.plain("why no more fit", report.reasons, len(report.nodes))
    elif report.message:
        counted = ", counting the pods that fit" if report.sets and report.blocked_by_quota else ""
        yield FactList.of([("next pod", report.message + counted)])
    if report.target and report.target.reasons:
        yield Reasons.plain(f"with {plural(report.target.tried, 'more node')}", report.target.reasons)
    yield FactList.of(sentences.notes(report))
    if len(report.pods) > sentences.MOST_NAMED:
        yield _kinds(report)
    if report.nodes:
        # If nothing fits, the table only repeats the reasons.
        yield _nodes(report) if report.sets else Only(FULL, lambda: _nodes(report))
    yield from load_blocks(report)


def _eligible(report: Capacity) -> set[str]:
    return eligible_nodes(report.reasons) | {node.name for node in report.nodes if node.total}


def _grid(report: Capacity) -> NodeGrid:
    """Chart the nodes by how many more pods fit."""
    groups: dict[int, list[tuple[str, str]]] = {}
    for node in report.nodes:
        limits = f", then {'; '.join(node.limits)}" if node.limits else ""
        groups.setdefault(node.total, []).append((node.name, f"{node.total} more{limits}"))
    return room_grid(
        "nodes by additional pods that fit",
        [
            NodeGroup(f"{total} more" if total else "none", total > 0, nodes)
            for total, nodes in groups.items()
        ],
        "additional pods",
        report.rooms,
    )


def _kinds(report: Capacity) -> Table:
    """Tabulate the workloads when there are too many for one column each."""
    columns = [
        Column("workload", CellKind.NAME_CUT),
        Column("per set", CellKind.NUMBER),
        Column("fit", CellKind.NUMBER),
        Column("nodes", CellKind.NUMBER),
    ]
    rows = [
        Row([pod.source, pod.share, pod.fits, sum(node.fits[at] > 0 for node in report.nodes)])
        for at, pod in enumerate(report.pods)
    ]
    return Table(columns, rows, noun="workload", limits=UNLIMITED)


def _nodes(report: Capacity) -> Table:
    """Tabulate the nodes. Brief formats omit those on which nothing fits."""
    taking = sum(node.total > 0 for node in report.nodes) or len(report.nodes)
    many = len(report.pods) > sentences.MOST_NAMED
    each = len(report.pods) > 1 and not many
    if each:
        fits = [
            Column(pod.source.rpartition("/")[2], CellKind.NUMBER, long=pod.source, verbatim=True)
            for pod in report.pods
        ]
    else:
        fits = [Column("pods" if many else "fits", CellKind.NUMBER)]
    columns = [Column("node", CellKind.NAME_CUT), *fits]
    columns += [Column("limited by")] if any(node.limits for node in report.nodes) else []

    def row(node: NodeCapacity) -> Row:
        counts = node.fits if each else [node.total]
        cells: list[str | int] = [node.name, *counts, "; ".join(node.limits)]
        return Row(cells[: len(columns)])

    limits = {Medium.TABLE: min(_SHOWN, taking), Medium.MARKDOWN: min(_SHOWN_IN_MARKDOWN, taking)}
    return Table(columns, LazyRows(report.nodes, row), noun="node", limits=limits)
