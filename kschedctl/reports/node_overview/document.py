"""Lay out the report of `explain nodes`: each node's state, and what it has free."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from kschedctl.objects.text.phrases import plural
from kschedctl.objects.text.units import format_sum
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer, OverviewForm, ScreenSubject, counts_all_pods
from kschedctl.reports.grouping import grouped
from kschedctl.reports.layout.document import DocumentContext, ReportDocument
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.layout.table import CellKind, Column, Table, TableBuilder, TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.node.model import ListedNode
from kschedctl.reports.node.subject import fault_statement
from kschedctl.reports.node_overview.model import NodeOverview
from kschedctl.reports.wording.header import header_line
from kschedctl.reports.wording.sentences import join_names

_IN_SERVICE: Final = frozenset({"schedulable", "tainted"})


def documents(reports: Iterable[NodeOverview], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        subject = _subject(report)
        tables = [_free_table(report.nodes)] if report.nodes and not subject.overview else []
        document = ReportDocument(
            header_line=header_line(report, context.now),
            nodes=[entry.node for entry in report.nodes],
            changes=report.cluster.changes,
            blocks=tables,
            screen_blocks=tables,
        )
        yield with_diagnostic(document, subject, Answer.of(report), context)


def names(reports: Iterable[NodeOverview]) -> Iterator[str]:
    """Yield each node and its state, for `-o name`."""
    return (f"{entry.node.name} {entry.state}" for report in reports for entry in report.nodes)


def _subject(report: NodeOverview) -> ScreenSubject:
    states = Counter(entry.state for entry in report.nodes)
    counts = [f"{count:,} {state}" for state, count in states.most_common()]
    result = f"The cluster has {plural(len(report.nodes), 'node')}"
    if counts:
        result += f": {join_names(counts, len(counts))}"
    faults = grouped(report.failures(), lambda fault: fault.summary or fault.message)
    return ScreenSubject(
        result=result,
        question="whether the nodes are schedulable",
        warnings=[f"{result}."] if faults else [],
        failures=[fault_statement(first, first.summary) for first, *_ in faults],
        is_qualified=not states or not states.keys() <= _IN_SERVICE,
        is_observed=counts_all_pods(report.cluster),
        overview=OverviewForm(table=_free_table(report.nodes)) if report.nodes and not faults else None,
    )


def _free_table(entries: list[ListedNode]) -> Table:
    devices = sorted({resource for entry in entries for resource in entry.node.allocatable if "/" in resource})
    table = TableBuilder(sorted(entries, key=_position))
    table.add(Column("node", CellKind.NAME_CUT), lambda entry: entry.node.name)
    table.add(Column("state"), lambda entry: TonedCell(entry.state, _tone(entry)))
    for resource in ("cpu", "memory", "pods", *devices):
        is_device = resource in devices
        column = Column(resource, CellKind.NUMBER, overline="free", keep_title_case=is_device, optional=is_device)
        table.add(column, partial(_free_text, resource))
    if any(entry.node.pool for entry in entries):
        table.add(Column("pool", optional=True), lambda entry: entry.node.pool or "")
    if any(entry.node.zone for entry in entries):
        table.add(Column("zone", optional=True), lambda entry: entry.node.zone or "")
    return Table(table.columns, table.rows, "node")


def _tone(entry: ListedNode) -> Tone:
    return Tone.PLAIN if entry.state in _IN_SERVICE else Tone.NO if entry.state == "unhealthy" else Tone.MIXED


def _position(entry: ListedNode) -> tuple[object, ...]:
    """Sort the nodes that need attention first, and then by pool."""
    return entry.state != "unhealthy", entry.state in _IN_SERVICE, entry.node.pool or "", natural_key(entry.node.name)


def _free_text(resource: str, entry: ListedNode) -> str:
    return format_sum(resource, entry.node.free(resource)) if resource in entry.node.allocatable else ""
