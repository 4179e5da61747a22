"""Lay out a `gate` report: each scenario's expectations, findings and fixes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from kschedctl.reports.document import (
    CAVEAT,
    Block,
    CheckItem,
    Checklist,
    Context,
    FactList,
    Headline,
    Only,
    ReportDocument,
)
from kschedctl.reports.gate import sentences
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.head import head
from kschedctl.reports.key_figures import gate_key_figures
from kschedctl.reports.medium import UNLIMITED, Medium
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts

_SUMMED_UP = frozenset({Medium.MARKDOWN, Medium.HTML})
_TERMINAL = frozenset(Medium) - _SUMMED_UP


def documents(reports: Iterable[Gate], context: Context) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report) for report in reports)


def document(report: Gate) -> ReportDocument:
    """Lay out one report."""
    return ReportDocument(
        sentences.headline(report),
        head=_head(report),
        nodes=[NamedNode(name) for name in sorted({name for s in report.scenarios for name in s.nodes})],
        key_figures=gate_key_figures(report),
        blocks=list(_blocks(report)),
    )


def _head(report: Gate) -> str:
    """Name the scheduler, and the cluster if all scenarios use the same one."""
    heads = {head(scenario.simulation) for scenario in report.scenarios if scenario.simulation}
    return heads.pop() if len(heads) == 1 else f"kube-scheduler {report.scheduler.version}"


def _blocks(report: Gate) -> Iterator[Block]:
    yield Only(_SUMMED_UP, partial(_summary, report))
    for scenario in report.scenarios:
        yield from _scenario_blocks(scenario, named=len(report.scenarios) > 1)
    caveats = dict.fromkeys(text for scenario in report.scenarios for text in _caveats(scenario))
    facts = FactList.of((CAVEAT, text) for text in caveats)
    yield Only(_SUMMED_UP, lambda: facts)


def _summary(report: Gate) -> Table:
    columns = [Column(""), Column("scenario", CellKind.NAME), Column("outcome"), Column("expectations met")]
    rows = []
    for scenario in report.scenarios:
        met = sum(expectation.passed for expectation in scenario.expectations)
        told = f"{met} of {len(scenario.expectations)}"
        rows.append(Row([_tone(scenario), scenario.name, sentences.outcome(scenario), told]))
    return Table(columns, rows, noun="scenario", limits=UNLIMITED)


def _scenario_blocks(scenario: ScenarioResult, *, named: bool) -> Iterator[Block]:
    """Yield the expectations, then the fixes, then the caveats."""
    advice, caveats = sentences.advice(scenario), _caveats(scenario)
    yield _checklist(scenario, [] if advice else caveats)
    if advice:
        yield Only(_SUMMED_UP, lambda: FactList.of(advice, f"Scenario {scenario.name}" if named else ""))
        yield Only(_TERMINAL, lambda: FactList.of([*advice, *((CAVEAT, text) for text in caveats)]))


def _checklist(scenario: ScenarioResult, caveats: list[str]) -> Checklist:
    checks = [
        CheckItem(
            expectation.passed,
            expectation.title if expectation.passed else f"expectation not met: {expectation.title}",
            [(finding.message, sentences.where(finding.source)) for finding in expectation.findings],
        )
        for expectation in scenario.expectations
    ]
    checks[:0] = (
        CheckItem(
            False, caveat.summary, [(caveat.message, sentences.where(caveat.source or scenario.source))]
        )
        for caveat in scenario.blockers
    )
    return Checklist(
        Headline(_tone(scenario), scenario.name),
        scenario.description,
        sentences.outcome(scenario),
        checks,
        caveats,
    )


def _tone(scenario: ScenarioResult) -> Tone:
    if scenario.error is not None:
        return Tone.MIXED
    if not scenario.passed:
        return Tone.NO
    return Tone.MIXED if any(caveat.is_open for caveat in scenario.caveats) else Tone.YES


def _caveats(scenario: ScenarioResult) -> list[str]:
    return [text for _, text in caveat_facts(scenario.caveats)]
