"""Lay out a `gate` report: each scenario's expectations, findings and fixes, and what the change does."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from kschedctl.reports.cause.settings import setting_rows
from kschedctl.reports.document import (
    NEXT_STEP_LABEL,
    Block,
    CheckItem,
    Checklist,
    DocumentContext,
    Fact,
    FactList,
    Headline,
    MediaSpecificBlock,
    ReportDocument,
    default_only,
    wide_only,
    with_cause_first,
)
from kschedctl.reports.gate import sentences
from kschedctl.reports.gate.charts import build_charts
from kschedctl.reports.gate.impact_tables import pool_table, workload_table
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.gate.problems import failures, gate_causes
from kschedctl.reports.grouping import grouped
from kschedctl.reports.header import header_line
from kschedctl.reports.key_figures import gate_key_figures
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.simulate.sentences import background_notes
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.verdicts import caveat_blocks, caveat_facts

_NO_CONTEXT = DocumentContext()


def documents(reports: Iterable[Gate], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def document(report: Gate, context: DocumentContext = _NO_CONTEXT) -> ReportDocument:
    """Lay out one report."""
    scenarios = sorted(report.scenarios, key=lambda scenario: scenario.passed)
    advice = FactList.from_pairs(row for scenario in scenarios for row in sentences.advice_rows(scenario)).facts
    blocks = [
        FactList(gate_causes(scenarios)),
        FactList.from_pairs(setting_rows(report.blocked_workloads)),
        FactList([fact for fact in advice if fact.label == NEXT_STEP_LABEL]),
        MediaSpecificBlock(
            frozenset({OutputMedium.HTML} if len(scenarios) > 1 else ()), lambda: summary_table(report)
        ),
        *(default_only(block) for block in _brief_blocks(scenarios)),
        *(wide_only(block) for scenario in report.scenarios for block in _scenario_blocks(scenario)),
    ]
    return with_cause_first(replace(frame(report, context), blocks=blocks, fits_screen=True))


def frame(report: Gate, context: DocumentContext) -> ReportDocument:
    """Return a document without blocks. It names the cluster if all scenarios use the same one."""
    headers = {header_line(scenario.simulation, context.now) for scenario in report.scenarios if scenario.simulation}
    scenarios = sorted(report.scenarios, key=lambda scenario: scenario.passed)
    is_release = len(scenarios) == 1 and scenarios[0].is_default  # its headline has the first failure
    all_kinds = dict.fromkeys(failure for scenario in scenarios for failure in failures(scenario))
    kinds = list(filter(None, all_kinds))[is_release:]
    return ReportDocument(
        sentences.headline(report),
        lead_lines=[f"{'Also: ' * is_release}{'. '.join(kinds)}."] if kinds else [],
        header_line=headers.pop() if len(headers) == 1 else f"kube-scheduler {report.scheduler.version}",
        nodes=list(map(NamedNode, sorted({name for scenario in report.scenarios for name in scenario.nodes}))),
        build_charts=lambda: build_charts(report),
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


def _scenario_facts(scenario: ScenarioResult, *, is_brief: bool = False) -> list[Fact]:
    """Return the facts other than next steps, which lead the report."""
    rows = [*sentences.margin_rows(scenario), *sentences.advice_rows(scenario), *sentences.scope_rows(scenario)]
    kinds = scenario.simulation.note_kinds if scenario.simulation else {}
    rows += [("note", note) for note, kind in kinds.items() if kind == "deletion" and ("note", note) not in rows]
    if is_brief and scenario.impact:  # the table of workloads says what changes
        rows = [(label, text) for label, text in rows if kinds.get(text) != "unchanged"]
    return [fact for fact in FactList.from_pairs(rows).facts if fact.label != NEXT_STEP_LABEL]


def _brief_blocks(scenarios: Sequence[ScenarioResult]) -> Iterator[Block]:
    """Lay out all scenarios together: their results, each fact once, and what the change does."""
    if len(scenarios) > 1:
        yield _results_table(scenarios)
    elif not _adds_nothing(scenarios[0]):
        yield _brief_checklist(scenarios[0])
    facts = {
        (fact.label, *fact.texts): fact for scenario in scenarios for fact in _scenario_facts(scenario, is_brief=True)
    }
    yield FactList([fact for same_label in grouped(facts.values(), lambda fact: fact.label) for fact in same_label])
    yield from caveat_blocks(caveat for scenario in scenarios for caveat in scenario.caveats)
    yield from next(filter(None, map(_impact_tables, scenarios)), ())


def _adds_nothing(scenario: ScenarioResult) -> bool:
    """Check whether a failed scenario's block would be a bare name, or repeat or seem to contradict the verdict."""
    if scenario.passed or scenario.description or scenario.simulation is None:
        return False
    is_stuck = any(rollout.stuck for rollout in scenario.simulation.rollouts)
    return scenario.simulation.fits or is_stuck or not scenario.is_default


def _brief_checklist(scenario: ScenarioResult) -> Checklist:
    """List what holds, unless the scenario fails."""
    items = [CheckItem(True, item.title, []) for item in scenario.expectations if scenario.passed and not item.excused]
    headline = Headline(sentences.tone(scenario), "" if scenario.is_default else scenario.name)
    outcome_text = "" if scenario.error else sentences.outcome_text(scenario)
    return Checklist(headline, scenario.description, outcome_text, items)


def _results_table(scenarios: Sequence[ScenarioResult]) -> Table:
    rows = []
    for scenario in scenarios:
        result = "error" if scenario.error else "passed" if scenario.passed else "failed"
        outcome = "" if scenario.error else "; ".join(failures(scenario)) or sentences.outcome_text(scenario)
        rows.append(Row([scenario.name, result, outcome]))
    columns = [Column("scenario", CellKind.NAME), Column("result", CellKind.NAME), Column("outcome")]
    return Table(columns, rows, "scenario", UNLIMITED, is_essential=True)


def _impact_tables(scenario: ScenarioResult) -> list[Table]:
    tables = [workload_table(scenario.impact.workloads), pool_table(scenario)] if scenario.impact else []
    return [replace(table, is_essential=True) for table in tables if table.rows]


def _scenario_blocks(scenario: ScenarioResult) -> Iterator[Block]:
    yield _checklist(scenario)
    yield FactList(_scenario_facts(scenario))
    background_rows = background_notes(scenario.simulation) if scenario.simulation else []
    yield FactList.from_pairs([*(row for row in background_rows if row[0] == "note"), *caveat_facts(scenario.caveats)])
    yield from _impact_tables(scenario)


def _checklist(scenario: ScenarioResult) -> Checklist:
    check_items = []
    for blocker in scenario.blockers:
        place = sentences.place_text(scenario, blocker.source or scenario.source)
        check_items.append(CheckItem(False, blocker.summary, [(blocker.message, place)]))
    for expectation in scenario.expectations:
        title = f"no worse than the base revision: {expectation.title}" if expectation.excused else expectation.title
        text = title if expectation.passed else f"expectation not met: {expectation.title}"
        findings = [
            (violation.message, sentences.place_text(scenario, violation.source)) for violation in expectation.findings
        ]
        check_items.append(CheckItem(expectation.passed, text, findings))
    headline = Headline(sentences.tone(scenario), scenario.name)
    return Checklist(headline, scenario.description, sentences.outcome_text(scenario), check_items)
