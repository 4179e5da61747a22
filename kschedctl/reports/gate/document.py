"""Lay out a `gate` report: each scenario's expectations, findings and fixes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from kschedctl.reports.document import (
    CAVEAT_LABEL,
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
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.header import header_line
from kschedctl.reports.key_figures import gate_key_figures
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts

_SUMMARY_MEDIA = frozenset({OutputMedium.MARKDOWN, OutputMedium.HTML})
_TERMINAL_MEDIA = frozenset(OutputMedium) - _SUMMARY_MEDIA


def documents(reports: Iterable[Gate], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report) for report in reports)


def document(report: Gate) -> ReportDocument:
    """Lay out one report."""
    return ReportDocument(
        sentences.headline(report),
        header_line=_header_line(report),
        nodes=[
            NamedNode(node_name)
            for node_name in sorted(
                {node_name for scenario_result in report.scenarios for node_name in scenario_result.nodes}
            )
        ],
        key_figures=gate_key_figures(report),
        blocks=list(_blocks(report)),
    )


def _header_line(report: Gate) -> str:
    """Name the scheduler, and the cluster if all scenarios use the same one."""
    header_lines = {header_line(scenario.simulation) for scenario in report.scenarios if scenario.simulation}
    return header_lines.pop() if len(header_lines) == 1 else f"kube-scheduler {report.scheduler.version}"


def _blocks(report: Gate) -> Iterator[Block]:
    yield MediaSpecificBlock(_SUMMARY_MEDIA, partial(_summary_table, report))
    for scenario in report.scenarios:
        yield from _scenario_blocks(scenario, show_name=len(report.scenarios) > 1)
    caveats = dict.fromkeys(caveat_text for scenario in report.scenarios for caveat_text in _caveat_messages(scenario))
    caveat_list = FactList.from_pairs((CAVEAT_LABEL, caveat_text) for caveat_text in caveats)
    yield MediaSpecificBlock(_SUMMARY_MEDIA, lambda: caveat_list)


def _summary_table(report: Gate) -> Table:
    columns = [Column(""), Column("scenario", CellKind.NAME), Column("outcome"), Column("expectations met")]
    rows = []
    for scenario in report.scenarios:
        met_count = sum(expectation.passed for expectation in scenario.expectations)
        met_text = f"{met_count} of {len(scenario.expectations)}"
        rows.append(Row([_tone(scenario), scenario.name, sentences.outcome_text(scenario), met_text]))
    return Table(columns, rows, row_noun="scenario", limits=UNLIMITED)


def _scenario_blocks(scenario: ScenarioResult, *, show_name: bool) -> Iterator[Block]:
    """Yield the expectations, then the fixes, then the caveats."""
    advice_rows, caveats = sentences.advice_rows(scenario), _caveat_messages(scenario)
    yield _checklist(scenario, [] if advice_rows else caveats)
    if advice_rows:
        yield MediaSpecificBlock(
            _SUMMARY_MEDIA, lambda: FactList.from_pairs(advice_rows, f"Scenario {scenario.name}" if show_name else "")
        )
        yield MediaSpecificBlock(
            _TERMINAL_MEDIA,
            lambda: FactList.from_pairs([*advice_rows, *((CAVEAT_LABEL, caveat_text) for caveat_text in caveats)]),
        )


def _checklist(scenario: ScenarioResult, caveats: list[str]) -> Checklist:
    check_items = [
        CheckItem(
            expectation.passed,
            expectation.title if expectation.passed else f"expectation not met: {expectation.title}",
            [(finding.message, sentences.source_location_text(finding.source)) for finding in expectation.findings],
        )
        for expectation in scenario.expectations
    ]
    check_items[:0] = (
        CheckItem(
            False, caveat.summary, [(caveat.message, sentences.source_location_text(caveat.source or scenario.source))]
        )
        for caveat in scenario.blockers
    )
    return Checklist(
        Headline(_tone(scenario), scenario.name),
        scenario.description,
        sentences.outcome_text(scenario),
        check_items,
        caveats,
    )


def _tone(scenario: ScenarioResult) -> Tone:
    if scenario.error is not None:
        return Tone.MIXED
    if not scenario.passed:
        return Tone.NO
    return Tone.MIXED if any(caveat.is_open for caveat in scenario.caveats) else Tone.YES


def _caveat_messages(scenario: ScenarioResult) -> list[str]:
    return [caveat_text for _, caveat_text in caveat_facts(scenario.caveats)]
