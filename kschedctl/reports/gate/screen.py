"""Fit a `gate` report on one screen. The parts that matter most get their lines first."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import ceil
from textwrap import wrap
from typing import Final

from msgspec.structs import replace

from kschedctl.reports.document import Block, CheckItem, Checklist, FactList, Headline, ReportDocument, TextLines
from kschedctl.reports.gate import sentences
from kschedctl.reports.gate.causes import FailureCause, causes, check_items
from kschedctl.reports.gate.impact_tables import pool_table, workload_table
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.output_media import OutputMedium
from kschedctl.reports.table import Table
from kschedctl.reports.verdicts import caveat_facts

_WIDTH: Final = 80
_SCREEN: Final = 24
"""A pass ends within this many lines, and a failure has reached its next step."""
_FAILURE_LINES: Final = 40
_STEP_LINES: Final = 10
_MAX_ROWS: Final = 5

_Row = tuple[str, str]


def screen_blocks(report: Gate, head: ReportDocument) -> list[Block]:
    """Return the blocks of the default view, which follow `head`."""
    return _Screen(report, head).blocks()


def _height(text: str, indent: int = 0) -> int:
    lines = wrap(text, _WIDTH - indent, break_on_hyphens=False, break_long_words=False)
    return sum(ceil(len(line) / (_WIDTH - indent)) for line in lines)


def _fact_height(rows: Sequence[_Row]) -> int:
    indent = max((len(label) for label, _ in rows), default=0) + 7
    return sum(_height(text, indent) for _, text in rows) + bool(rows)


def _is_too_wide(table: Table) -> bool:
    lines = [[column.heading for column in table.columns], *(row.cells for row in table.rows[:_MAX_ROWS])]
    return sum(max(len(str(cell)) for cell in column) + 2 for column in zip(*lines, strict=True)) > _WIDTH


def _rest_text(omitted_failures: Sequence[str]) -> str:
    return "".join(f"{failure}. " for failure in omitted_failures[:_MAX_ROWS]) + "For the rest, use -o wide."


class _Screen:
    def __init__(self, report: Gate, head: ReportDocument) -> None:
        self._report = report
        self._failed = [scenario for scenario in report.scenarios if not scenario.passed]
        # Writers add a line for shortened node names, and strict mode explains itself.
        self._used = _height(head.verdict.text, 2) + _height(head.header_line, 2) + 1
        self._used += 4 * (report.passed and report.verdict == "unknown")
        self._max_lines = (_SCREEN if report.passed else _FAILURE_LINES) - 2
        self._is_cut = False
        self._introduced: set[int] = set()
        self._shown_failures: set[str] = set()

    def blocks(self) -> list[Block]:
        scenarios = [*self._failed, *(scenario for scenario in self._report.scenarios if scenario.passed)]
        advice = [row for scenario in scenarios for row in sentences.advice_rows(scenario)]
        remaining = {id(scenario): list(causes(scenario)) for scenario in self._failed}
        failures = dict.fromkeys(cause.failure for scenario_causes in remaining.values() for cause in scenario_causes)
        self._max_lines -= _height(_rest_text(list(failures)[1:]), 2) - 1
        steps = sentences.main_rows(advice)
        lead = next((i for i, (label, _) in enumerate(steps) if label == "next step"), 0)
        first_failures = self._failures(remaining, _SCREEN - 2 - _fact_height(steps[:lead]), is_first=True)
        step_rows = self._facts([], steps, min(self._used + _STEP_LINES, self._max_lines), min_rows=lead + 1)
        margins = [row for scenario in scenarios for row in sentences.margin_rows(scenario)]
        caveats = self._report.all_caveats()
        unknowns = caveat_facts(caveat for caveat in caveats if caveat.is_open)
        other_rows = self._facts([], [*unknowns, *margins], self._max_lines - 4 * any(remaining.values()), min_rows=1)
        other_failures = self._failures(remaining, self._max_lines)
        self._is_cut |= bool(remaining)
        passed = list(self._passed(with_expectations=len(scenarios) == 1))
        tables = list(self._tables(next((scenario for scenario in scenarios if scenario.impact), None)))
        if sum(label == "note" for label, _ in advice) > 1:  # most are about workloads that do not change
            advice = [row for row in advice if row[0] != "note"]
        rows = [*advice, *caveat_facts(caveats), *(row for each in scenarios for row in sentences.scope_rows(each))]
        other_rows = self._facts(other_rows, [row for row in rows if row not in step_rows], self._max_lines)
        steps_list, other_list = (FactList.from_pairs(rows, is_separate=True) for rows in (step_rows, other_rows))
        return [
            *(first_failures or passed),
            steps_list,
            *other_failures,
            *(passed if first_failures else ()),
            *tables,
            other_list,
            *(
                [TextLines([_rest_text([name for name in failures if name not in self._shown_failures])])]
                if self._is_cut
                else ()
            ),
        ]

    def _take(self, line_count: int, max_lines: int) -> bool:
        if fits := self._used + line_count <= max_lines:
            self._used += line_count
        return fits

    def _failures(
        self, remaining: dict[int, list[FailureCause]], max_lines: int, *, is_first: bool = False
    ) -> list[Block]:
        """Move causes from `remaining` to checklists, starting with one for each failure."""
        checklists: list[Block] = []
        for scenario in self._failed:
            pending, must_show = remaining.get(id(scenario)), is_first and not checklists
            if pending is None:
                continue
            head = self._checklist(scenario)
            if not is_first and id(scenario) in self._introduced:
                head = replace(head, description="", outcome="")
            head_height, shown = self._head_height(head), list[FailureCause]()
            firsts = list({cause.failure: cause for cause in reversed(pending)}.values())[::-1]
            for cause in dict.fromkeys([*firsts, *pending]):
                height = _height(cause.text, 8) + _height(cause.location and f"at {cause.location}", 8)
                height += 0 if shown else head_height
                height += 0 if any(other.failure == cause.failure for other in shown) else _height(cause.failure, 6)
                if self._take(height, self._used + height if must_show and not shown else max_lines):
                    shown.append(cause)
                    self._shown_failures.add(cause.failure)
            if shown or (
                not pending and self._take(head_height, self._used + head_height if must_show else max_lines)
            ):
                items = check_items(cause for cause in pending if cause in shown)
                checklists.append(replace(head, checks=items))
                self._introduced.add(id(scenario))
                remaining[id(scenario)] = [cause for cause in pending if cause not in shown]
                if not remaining[id(scenario)]:
                    del remaining[id(scenario)]
        return checklists

    def _checklist(self, scenario: ScenarioResult) -> Checklist:
        name = "" if scenario.is_default else scenario.name
        headline = Headline(sentences.tone(scenario), name)
        return Checklist(headline, scenario.description, sentences.outcome_text(scenario), [])

    def _head_height(self, head: Checklist) -> int:
        title = f"{head.headline.text}  {head.description}".strip()
        return 1 + _height(title, 4) + _height(head.outcome, 4)

    def _passed(self, *, with_expectations: bool) -> Iterator[Block]:
        for scenario in (scenario for scenario in self._report.scenarios if scenario.passed):
            head = self._checklist(scenario)
            if not self._take(self._head_height(head), self._max_lines) and not with_expectations:
                self._is_cut = True
                continue
            titles = [item.title for item in scenario.expectations if with_expectations and not item.excused]
            reserved_lines = 0 if scenario.impact is None or scenario.has_no_effect else 6
            shown = [title for title in titles if self._take(_height(title, 6), self._max_lines - reserved_lines)]
            self._is_cut |= len(shown) < len(titles)
            yield replace(head, checks=[CheckItem(True, title, []) for title in shown])

    def _tables(self, scenario: ScenarioResult | None) -> Iterator[Table]:
        if scenario is None or scenario.impact is None:
            return
        workloads, pools = workload_table(scenario.impact.workloads), pool_table(scenario)
        if _is_too_wide(workloads):
            workloads = workload_table(scenario.impact.workloads, with_action=False)
        for table, reserved_lines in ((workloads, 3 * bool(pools.rows)), (pools, 0)):
            row_height = 3 if _is_too_wide(table) else 1  # the terminal then prints each row as a list
            for row_count in range(min(len(table.rows), _MAX_ROWS), 0, -1):
                height = 2 + row_count * row_height + (row_count < len(table.rows)) + len(table.notes)
                if self._take(height, self._max_lines - reserved_lines):
                    yield replace(table, limits={OutputMedium.TABLE: row_count})
                    break
            else:
                self._is_cut |= bool(table.rows)

    def _facts(self, shown: list[_Row], rows: Iterable[_Row], max_lines: int, min_rows: int = 0) -> list[_Row]:
        """Return the rows that are shown, and as many of the others as fit."""
        is_skipping = False
        for row in dict.fromkeys(rows):
            if row in shown or (is_skipping and not row[0]):  # a row without a label continues the previous one
                continue
            height = _fact_height([*shown, row]) - _fact_height(shown)
            is_skipping = not self._take(height, self._used + height if len(shown) < min_rows else max_lines)
            shown = shown if is_skipping else [*shown, row]
            self._is_cut |= is_skipping
        return shown
