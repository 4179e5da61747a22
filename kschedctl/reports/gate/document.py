"""Lay out a `gate` report: each scenario's expectations, findings and fixes, and what the change does."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from kschedctl.objects.text.phrases import format_names, lower_first
from kschedctl.reports.gate import sentences
from kschedctl.reports.gate.charts import build_charts
from kschedctl.reports.gate.impact_tables import pool_table, workload_table
from kschedctl.reports.gate.model import Expectation, Gate, ScenarioResult
from kschedctl.reports.gate.subject import with_gate_diagnostic
from kschedctl.reports.layout.document import (
    Block,
    CheckItem,
    Checklist,
    DocumentContext,
    FactList,
    Headline,
    KeyFigure,
    MediaSpecificBlock,
    ReportDocument,
)
from kschedctl.reports.layout.key_figures import scenario_figures
from kschedctl.reports.layout.node_names import NamedNode
from kschedctl.reports.layout.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.layout.table import CellKind, Column, Row, Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.simulate.key_figures import pod_problem_figures
from kschedctl.reports.wording.header import header_line

_NO_CONTEXT = DocumentContext()
_RULES_OF_OPTIONS = ("max-utilization", "survives")


def documents(reports: Iterable[Gate], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def document(report: Gate, context: DocumentContext = _NO_CONTEXT) -> ReportDocument:
    """Lay out one report."""
    summary_media = frozenset({OutputMedium.HTML} if len(report.scenarios) > 1 else ())
    blocks = [
        MediaSpecificBlock(summary_media, lambda: summary_table(report)),
        *(block for scenario in report.scenarios for block in _scenario_blocks(scenario)),
    ]
    layout = replace(frame(report, context), blocks=blocks, screen_blocks=list(_screen_blocks(report)))
    return with_gate_diagnostic(layout, report, context)


def frame(report: Gate, context: DocumentContext) -> ReportDocument:
    """Return a document without blocks. It names the cluster if all scenarios use the same one."""
    headers = {header_line(scenario.simulation, context.now) for scenario in report.scenarios if scenario.simulation}
    changes = {tuple(scenario.simulation.changes) for scenario in report.scenarios if scenario.simulation}
    pools = {name: scenario.node_pools.get(name) for scenario in report.scenarios for name in scenario.nodes}
    return ReportDocument(
        changes=changes.pop() if len(changes) == 1 else (),
        header_line=headers.pop() if len(headers) == 1 else f"kube-scheduler {report.scheduler.version}",
        nodes=[NamedNode(name, pools[name]) for name in sorted(pools)],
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


def _screen_blocks(report: Gate) -> Iterator[Block]:
    """Yield the results of several scenarios, or the expectations of one. A pass also shows what the change does."""
    scenarios = sorted(report.scenarios, key=lambda scenario: scenario.passed)
    if len(scenarios) > 1:
        yield _results_table(scenarios)
    elif report.verdict == "no" and scenarios[0].findings:  # below a blocker alone, check marks would read as a pass
        yield from () if _is_stated_by_headline(scenarios[0]) else [_marked_expectations(scenarios[0])]
    if report.verdict != "yes":
        return
    if len(scenarios) <= 1:
        has_advice = any(caveat.summary and caveat.next_step for caveat in report.all_caveats())
        yield _met_expectations(scenarios[0], lists_defaults=not has_advice)
    yield FactList.from_pairs(dict.fromkeys(row for scenario in scenarios for row in sentences.scope_rows(scenario)))
    yield from next(filter(None, map(_impact_tables, scenarios)), ())


def _met_expectations(scenario: ScenarioResult, *, lists_defaults: bool) -> Checklist:
    """List what was checked. The default expectations never change, so a next step gets their rows."""
    expectations = scenario.expectations
    if scenario.is_default and not lists_defaults:
        expectations = [item for item in expectations if item.rule in _RULES_OF_OPTIONS]
    expectations = [item for item in expectations if item.relative_title or not item.excused]
    items = list(map(_met_item, expectations))
    outcome = sentences.outcome_text(scenario)
    if expectations and _repeats_outcome(expectations[0], scenario):
        items[0], outcome = CheckItem(True, lower_first(outcome), []), ""
    headline = Headline(sentences.tone(scenario), "" if scenario.is_default else scenario.name)
    return Checklist(headline, scenario.description, outcome, items)


def _met_item(expectation: Expectation) -> CheckItem:
    return CheckItem(True, sentences.plain_title(sentences.met_expectation_text(expectation)), [])


def _repeats_outcome(expectation: Expectation, scenario: ScenarioResult) -> bool:
    """Return whether an expectation only says that the pods which the outcome counts are scheduled."""
    simulation = scenario.simulation_of_change
    is_clean = simulation is not None and simulation.fits and not (simulation.left or simulation.lost)
    return is_clean and scenario.is_default and expectation.rule == "schedulable" and not expectation.relative_title


def _is_stated_by_headline(scenario: ScenarioResult) -> bool:
    """Return whether a single expectation fails, and the user has asked for none."""
    has_options = any(item.rule in _RULES_OF_OPTIONS for item in scenario.expectations)
    return scenario.is_default and not has_options and sum(not item.passed for item in scenario.expectations) == 1


def _marked_expectations(scenario: ScenarioResult) -> Checklist:
    """List what was checked, the unmet first."""
    unmet = (sentences.unmet_title(item, scenario.simulation) for item in scenario.expectations if not item.passed)
    items = [CheckItem(False, f'failed the check "{sentences.plain_title(title)}"', []) for title in unmet]
    met = (item for item in scenario.expectations if item.passed and (item.relative_title or not item.excused))
    items += map(_met_item, met)
    return Checklist(Headline(Tone.NO, ""), "", "", items)


def _results_table(scenarios: Sequence[ScenarioResult]) -> Table:
    rows = []
    for scenario in scenarios:
        result = "error" if scenario.error else "passed" if scenario.passed else "failed"
        if scenario.passed and any(caveat.is_open for caveat in scenario.caveats):
            result = "uncertain"
        outcome = (
            ""
            if scenario.error
            else format_names(sentences.failure_texts(scenario), 2) or sentences.outcome_text(scenario)
        )
        rows.append(Row([scenario.name, result, outcome]))
    columns = [Column("scenario", CellKind.NAME), Column("result", CellKind.NAME), Column("outcome")]
    return Table(columns, rows, "scenario", UNLIMITED)


def _impact_tables(scenario: ScenarioResult) -> list[Table]:
    tables = [workload_table(scenario.impact.workloads), pool_table(scenario)] if scenario.impact else []
    return [table for table in tables if table.rows]


def _scenario_blocks(scenario: ScenarioResult) -> Iterator[Block]:
    yield _checklist(scenario)
    yield FactList.from_pairs(
        [*sentences.detail_rows(scenario), *sentences.excused_rows(scenario), *sentences.scope_rows(scenario)]
    )
    if (simulation := scenario.simulation) is not None:
        yield FactList.from_pairs(("note", note) for note in simulation.background_notes)
    yield from _impact_tables(scenario)


def _checklist(scenario: ScenarioResult) -> Checklist:
    check_items = []
    for blocker in scenario.blockers:
        place = sentences.place_text(scenario, blocker.source or scenario.source)
        check_items.append(CheckItem(False, blocker.summary, [(blocker.message, place)]))
    for expectation in scenario.expectations:
        title = sentences.met_expectation_text(expectation)
        text = title if expectation.passed else f"expectation not met: {expectation.title}"
        findings = [
            (violation.message, sentences.place_text(scenario, violation.source)) for violation in expectation.findings
        ]
        check_items.append(CheckItem(expectation.passed, text, findings))
    headline = Headline(sentences.tone(scenario), scenario.name)
    return Checklist(headline, scenario.description, sentences.outcome_text(scenario), check_items)


def gate_key_figures(report: Gate) -> list[KeyFigure]:
    """Count scenarios by result, or the expectations and pods of the only one."""
    if len(report.scenarios) == 1 and (simulation := report.scenarios[0].simulation):
        expectations = report.scenarios[0].expectations
        met_count = sum(expectation.passed for expectation in expectations)
        tone = Tone.PLAIN if met_count == len(expectations) else Tone.NO
        figures = report.figures()
        return [
            KeyFigure("Expectations met", f"{met_count} of {len(expectations)}", tone),
            KeyFigure("Pods scheduled", f"{figures.scheduled} of {figures.wanted}"),
            *pod_problem_figures(simulation),
        ]
    passed = sum(scenario.passed for scenario in report.scenarios)
    return scenario_figures(len(report.scenarios), passed=passed, failed=len(report.failed), errors=len(report.errors))
