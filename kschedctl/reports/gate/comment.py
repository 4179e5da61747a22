"""Lay out a `gate` report as a pull request comment: the verdict, what the change does, and folded details."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.reports.gate import sentences
from kschedctl.reports.gate.document import frame, summary_table
from kschedctl.reports.gate.impact_tables import pool_table, workload_table
from kschedctl.reports.gate.memory_limits import is_memory_limit, riskiest_first
from kschedctl.reports.gate.model import ChangedField, ChangedWorkload, Gate, ScenarioResult
from kschedctl.reports.gate.shown_patch import shown_patch
from kschedctl.reports.gate.subject import with_gate_diagnostic
from kschedctl.reports.layout.document import (
    Block,
    DocumentContext,
    FactList,
    Headline,
    ReportDocument,
    Section,
)
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.table import Column, Row, Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.wording.header import cluster_text

MAX_CHARACTERS: Final = 60_000
"""GitHub rejects a comment of more than 65,536. The rest is left for what a workflow adds."""
MAX_UNFOLDED_LINES: Final = 22
"""The Action adds up to three, for its marker and the gate's name."""
_MAX_VISIBLE: Final = 10
_MAX_BELOW_FAILURE: Final = 3
_MAX_FIELDS: Final = 6
_MAX_EXCUSED: Final = 3
_MAX_FOLDED: Final = 100
_MAX_ROW_LENGTH: Final = 1_500


def documents(reports: Iterable[Gate], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        if report.verdict == "yes" and all(map(sentences.has_nothing_to_show, report.scenarios)):
            yield ReportDocument(Headline(Tone.YES, _one_line(report, context)))
        else:
            yield _comment(report, context)


def _comment(report: Gate, context: DocumentContext) -> ReportDocument:
    document = with_gate_diagnostic(frame(report, context), report, context, in_repository=True)
    facts = [Section("Nodes and pods", document.blocks, is_folded=True)] if document.blocks else []
    blocks = [*facts, *_blocks(report)]
    return replace(
        document,
        blocks=blocks,
        max_characters=MAX_CHARACTERS,
        max_unfolded_lines=MAX_UNFOLDED_LINES,
        patch=shown_patch(report),
    )


def _one_line(report: Gate, context: DocumentContext) -> str:
    excused_count = len({excused.message for scenario in report.scenarios for excused in scenario.excused})
    remarks = [f"{plural(excused_count, 'existing problem')} not counted"] if excused_count else []
    clusters = {cluster_text(scenario.simulation, context.now) for scenario in report.scenarios if scenario.simulation}
    remarks += filter(None, clusters if len(clusters) == 1 else ())
    return sentences.NO_EFFECT + (f" ({'; '.join(remarks)})" if remarks else "")


def _blocks(report: Gate) -> Iterator[Block]:
    has_several = len(report.scenarios) > 1
    if has_several:
        yield summary_table(report)
    max_workloads = _MAX_VISIBLE if report.verdict == "yes" else _MAX_BELOW_FAILURE
    details: list[Block] = []
    shown_impacts: list[object] = []
    shown_rows: set[tuple[str, str]] = set()
    for scenario in sorted(report.scenarios, key=lambda scenario: scenario.passed):
        title = scenario.name if has_several else ""
        blocks: list[Block] = []
        if (impact := scenario.impact) is not None and impact not in shown_impacts:
            shown_impacts.append(impact)
            workloads = riskiest_first(impact.workloads)
            blocks += [_workload_table(workloads, max_workloads)] if workloads else []
            blocks += [pool_table(scenario, {OutputMedium.MARKDOWN: _MAX_VISIBLE})] if impact.pools else []
            if other_workloads := workloads[max_workloads:]:
                table = _workload_table(other_workloads, _MAX_FOLDED)
                blocks.append(Section(plural(len(other_workloads), "more workload"), [table], is_folded=True))
        blocks += _facts(sentences.scope_rows(scenario), shown_rows, _MAX_VISIBLE)
        yield from _titled(title, blocks)
        other_rows = [*sentences.detail_rows(scenario), *sentences.excused_rows(scenario)[:_MAX_EXCUSED]]
        details += _titled(title, [*_expectation_table(scenario), *_facts(other_rows, shown_rows, _MAX_FOLDED)])
    if details:
        excused_count = sum(len(scenario.excused) for scenario in report.failed)
        suffix = f" ({plural(excused_count, 'existing problem')} not counted)" if excused_count else ""
        yield Section(f"Details{suffix}", details, is_folded=True)


def _workload_table(workloads: Sequence[ChangedWorkload], max_rows: int) -> Table:
    """Add the fields that the change edits, and apart from them those in which the cluster has drifted."""
    table = workload_table(workloads, {OutputMedium.MARKDOWN: max_rows})
    texts_by_title = {
        "changed fields": [_changes_text(change.fields) for change in workloads],
        "drift, not from this change": [_fields_text(map(_drift_text, change.drift)) for change in workloads],
    }
    for title, texts in texts_by_title.items():
        if any(texts[:max_rows]):
            rows = [replace(row, cells=[*row.cells, text]) for row, text in zip(table.rows, texts, strict=True)]
            table = replace(table, columns=[*table.columns, Column(title)], rows=rows)
    return table


def _changes_text(changes: Sequence[ChangedField]) -> str:
    """No memory limit is only counted."""
    return _fields_text(map(_change_text, changes), max(_MAX_FIELDS, sum(map(is_memory_limit, changes))))


def _fields_text(texts: Iterable[str], max_fields: int = _MAX_FIELDS) -> str:
    return _clipped(format_names(list(texts), max_fields), _MAX_ROW_LENGTH)


def _change_text(change: ChangedField) -> str:
    if change.before or change.after:
        return f"{change.field} {change.before or 'unset'} → {change.after or 'unset'}"
    return change.field + (" added" if change.before is None else " removed" if change.after is None else "")


def _drift_text(drift: ChangedField) -> str:
    if drift.before or drift.after:
        return f"{drift.field} ({drift.before or 'unset'} in the cluster, {drift.after or 'unset'} in the base)"
    return drift.field


def _titled(title: str, blocks: list[Block]) -> list[Block]:
    return [Section(f"Scenario {title}", blocks)] if title and blocks else blocks


def _facts(rows: Sequence[tuple[str, str]], shown_rows: set[tuple[str, str]], max_rows: int) -> list[Block]:
    """List the rows that are not in `shown_rows`, and add them to it."""
    rows = [row for row in dict.fromkeys(rows) if row not in shown_rows]
    shown_rows.update(rows[:max_rows])
    if len(rows) > max_rows:
        rows = [*rows[:max_rows], ("note", f"{len(rows) - max_rows} more not shown")]
    return [FactList.from_pairs((label, _clipped(text, _MAX_ROW_LENGTH)) for label, text in rows)] if rows else []


def _clipped(text: str, max_length: int) -> str:
    return text if len(text) <= max_length else f"{text[:max_length]}…"


def _expectation_table(scenario: ScenarioResult) -> list[Block]:
    rows = []
    for expectation in scenario.expectations:
        if not expectation.passed:
            rows.append(Row([Tone.NO, expectation.title]))
        else:
            is_only_no_worse = expectation.excused and not expectation.relative_title
            rows.append(Row([Tone.MIXED if is_only_no_worse else Tone.YES, sentences.met_title(expectation)]))
    notes = [f"{sentences.outcome_text(scenario)}."]
    return [Table([Column(""), Column("expectation")], rows, "expectation", notes=notes)] if rows else []
