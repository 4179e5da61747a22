"""Lay out the report of `explain nodes`: each node's state, and what it has free."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from functools import partial

from kschedctl.objects.phrases import plural
from kschedctl.objects.units import format_sum
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject, counts_all_pods
from kschedctl.reports.grouping import grouped
from kschedctl.reports.layout.document import DocumentContext, ReportDocument
from kschedctl.reports.layout.table import CellKind, Column, Table, TableBuilder
from kschedctl.reports.node.model import ListedNode
from kschedctl.reports.node.subject import fault_statement
from kschedctl.reports.node_overview.model import NodeOverview
from kschedctl.reports.wording.header import header_line
from kschedctl.reports.wording.sentences import join_names


def documents(reports: Iterable[NodeOverview], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        tables = [_free_table(report.nodes)] if report.nodes else []
        document = ReportDocument(
            header_line=header_line(report, context.now),
            nodes=[entry.node for entry in report.nodes],
            changes=report.cluster.changes,
            blocks=tables,
            screen_blocks=tables,
        )
        yield with_diagnostic(document, _subject(report), Answer.of(report), context)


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
        is_qualified=not states or not states.keys() <= {"schedulable", "tainted"},
        is_observed=counts_all_pods(report.cluster),
    )


def _free_table(entries: list[ListedNode]) -> Table:
    devices = sorted({resource for entry in entries for resource in entry.node.allocatable if "/" in resource})
    table = TableBuilder(entries)
    table.add(Column("node", CellKind.NAME_CUT), lambda entry: entry.node.name)
    table.add(Column("state"), lambda entry: entry.state)
    for resource in ("cpu", "memory", "pods", *devices):
        is_device = resource in devices
        column = Column(resource, CellKind.NUMBER, keep_title_case=is_device, optional=is_device)
        table.add(column, partial(_free_text, resource))
    if any(entry.node.pool for entry in entries):
        table.add(Column("pool", optional=True), lambda entry: entry.node.pool or "")
    if any(entry.node.zone for entry in entries):
        table.add(Column("zone", optional=True), lambda entry: entry.node.zone or "")
    return Table(
        table.columns, table.rows, row_noun="node", notes=["The amounts are free: allocatable minus requests."]
    )


def _free_text(resource: str, entry: ListedNode) -> str:
    return format_sum(resource, entry.node.free(resource)) if resource in entry.node.allocatable else ""
