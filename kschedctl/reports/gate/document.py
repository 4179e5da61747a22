"""Lay out a `gate` report: each scenario's expectations, findings and fixes, and what the change does."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from kschedctl.reports.document import (
    Block,
    CheckItem,
    Checklist,
    DocumentContext,
    FactList,
    Headline,
    MediaSpecificBlock,
    ReportDocument,
)
from kschedctl.reports.gate import sentences
from kschedctl.reports.gate.impact_tables import pool_table, workload_table
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.gate.screen import screen_blocks
from kschedctl.reports.header import header_line
from kschedctl.reports.key_figures import gate_key_figures
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.output_media import DEFAULT_MEDIA, NON_DEFAULT_MEDIA, UNLIMITED, OutputMedium
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.verdicts import caveat_facts

_NO_CONTEXT = DocumentContext()


def documents(reports: Iterable[Gate], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def document(report: Gate, context: DocumentContext = _NO_CONTEXT) -> ReportDocument:
    """Lay out one report."""
    head = frame(report, context)
    full_blocks = [block for scenario in report.scenarios for block in _scenario_blocks(scenario)]
    blocks = [
        MediaSpecificBlock(frozenset({OutputMedium.HTML}), lambda: summary_table(report)),
        *(_only_in(DEFAULT_MEDIA, block) for block in screen_blocks(report, head)),
        *(_only_in(NON_DEFAULT_MEDIA, block) for block in full_blocks),
    ]
    return replace(head, blocks=blocks)


def frame(report: Gate, context: DocumentContext) -> ReportDocument:
    """Return a document without blocks. It names the cluster if all scenarios use the same one."""
    headers = {header_line(scenario.simulation, context.now) for scenario in report.scenarios if scenario.simulation}
    return ReportDocument(
        sentences.headline(report),
        header_line=headers.pop() if len(headers) == 1 else f"kube-scheduler {report.scheduler.version}",
        nodes=list(map(NamedNode, sorted({name for scenario in report.scenarios for name in scenario.nodes}))),
        key_figures=gate_key_figures(report),
    )


def summary_table(report: Gate) -> Table:
    """List the scenarios."""
    columns = [Column(""), Column("scenario", CellKind.NAME), Column("outcome"), Column("expectations met")]
    rows = []
    for scenario in report.scenarios:
        met_count = sum(expectation.passed for expectation in scenario.expectations)
        met_text = f"{met_count} of {len(scenario.expectations)}"
        rows.append(Row([sentences.tone(scenario), scenario.name, sentences.outcome_text(scenario), met_text]))
    return Table(columns, rows, row_noun="scenario", limits=UNLIMITED)


def _only_in(media: frozenset[OutputMedium], block: Block) -> Block:
    return MediaSpecificBlock(media, lambda: block)


def _scenario_blocks(scenario: ScenarioResult) -> Iterator[Block]:
    yield _checklist(scenario)
    rows = [*sentences.advice_rows(scenario), *sentences.margin_rows(scenario), *caveat_facts(scenario.caveats)]
    yield FactList.from_pairs([*rows, *sentences.scope_rows(scenario)])
    if scenario.impact is not None:
        yield from (table for table in (workload_table(scenario.impact.workloads), pool_table(scenario)) if table.rows)


def _checklist(scenario: ScenarioResult) -> Checklist:
    check_items = [
        CheckItem(
            False,
            blocker.summary,
            [(blocker.message, sentences.place_text(scenario, blocker.source or scenario.source))],
        )
        for blocker in scenario.blockers
    ]
    for expectation in scenario.expectations:
        title = f"no worse than the base revision: {expectation.title}" if expectation.excused else expectation.title
        check_items.append(
            CheckItem(
                expectation.passed,
                title if expectation.passed else f"expectation not met: {expectation.title}",
                [
                    (finding.message, sentences.place_text(scenario, finding.source))
                    for finding in expectation.findings
                ],
            )
        )
    headline = Headline(sentences.tone(scenario), scenario.name)
    return Checklist(headline, scenario.description, sentences.outcome_text(scenario), check_items)
