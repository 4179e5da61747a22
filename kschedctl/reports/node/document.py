"""Lay out the report on a node: the diagnostic, and then what fills the node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.objects.units import format_sum
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import short_name
from kschedctl.reports.document import Block, DocumentContext, FactList, KeyFigure, ReportDocument
from kschedctl.reports.drain.scale_down import assumption_facts, scale_down_facts
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.header import header_line
from kschedctl.reports.node.model import NodeExplanation, WorkloadOnNode
from kschedctl.reports.node.subject import node_answer, node_subject
from kschedctl.reports.table import CellKind, Column, Row, Table


def documents(reports: Iterable[NodeExplanation], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[NodeExplanation]) -> Iterator[str]:
    """Yield each node and its state, for `-o name`."""
    return (f"{report.node.name} {report.state}" for report in reports)


def document(report: NodeExplanation, context: DocumentContext) -> ReportDocument:
    """Lay out one report."""
    node = report.node
    table = _requests_table(report)
    report_document = ReportDocument(
        header_line=header_line(report, context.now),
        nodes=[node],
        changes=report.cluster.changes,
        key_figures=[KeyFigure(resource, _total_text(node, resource)) for resource in _shown_resources(node)],
        blocks=[*_details(report), table],
        screen_blocks=[table],
    )
    return with_diagnostic(report_document, node_subject(report), node_answer(report), context)


def _details(report: NodeExplanation) -> Iterator[Block]:
    facts = {"pool": report.node.pool, "zone": report.node.zone, "taints": ", ".join(report.taints)}
    yield FactList.from_pairs((label, text) for label, text in facts.items() if text)
    if report.drain.scale_down:
        yield scale_down_facts(report.drain.scale_down, 1)
        yield assumption_facts(report.drain.scale_down)


def _shown_resources(node: NodeRoom) -> list[str]:
    """Return pods, cpu and memory, then the node's devices and whatever else its pods request."""
    others = [resource for resource in node.allocatable if node.share(resource) or "/" in resource]
    return list(dict.fromkeys(["pods", "cpu", "memory", *others]))


def _requests_table(report: NodeExplanation) -> Table:
    """Tabulate the requests by workload. The total comes first, because a screen may cut the table short."""
    resources = _shown_resources(report.node)
    columns = [Column("requested by", CellKind.NAME_CUT)]
    columns += (Column(resource, CellKind.NUMBER, keep_title_case="/" in resource) for resource in resources)
    totals = [_total_text(report.node, resource) for resource in resources]
    rows = [Row(["All pods", *totals])]
    for workload in report.workloads:
        amounts = [format_sum(resource, workload.requests.get(resource, 0)) for resource in resources]
        rows.append(Row([_workload_text(workload), *amounts]))
    return Table(columns, rows, row_noun="workload", min_rows=2)


def _workload_text(workload: WorkloadOnNode) -> str:
    name = short_name(workload.workload)
    return f"{name} (DaemonSet)" if workload.workload.kind == "DaemonSet" else name


def _total_text(node: NodeRoom, resource: str) -> str:
    requested = (node.after or {}).get(resource, 0)
    return f"{format_sum(resource, requested)} of {format_sum(resource, node.allocatable.get(resource, 0))}"
