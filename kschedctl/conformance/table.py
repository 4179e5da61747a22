"""Table output for the conformance report."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final

from kschedctl.conformance.model import CategoryCounts, ConformanceReport, PodDifference
from kschedctl.objects.text.phrases import plural
from kschedctl.safe_text import with_safe_text
from kschedctl.writers.formats import DisplayOptions

_COLUMNS: Final[tuple[tuple[str, Callable[[CategoryCounts], str]], ...]] = (
    ("pods", lambda counts: f"{counts.pods:,}"),
    ("agree", lambda counts: f"{counts.agreeing:,}"),
    ("percent", lambda counts: f"{counts.percent:.2f}"),
    ("preemption only", lambda counts: f"{counts.preemption_only:,}"),
    ("unsupported", lambda counts: f"{counts.unsupported:,}"),
    ("otherwise", lambda counts: f"{counts.otherwise:,}"),
)
_MAX_VALUE_LENGTH: Final = 700


def table_pieces(reports: Iterable[ConformanceReport], display_options: DisplayOptions) -> Iterator[str]:
    """Yield the verdict, one line per category, difference counts, and the first differences."""
    for report in map(with_safe_text, reports):
        yield "".join(f"{line}\n" for line in _report_lines(report, display_options))


def _report_lines(report: ConformanceReport, display_options: DisplayOptions) -> list[str]:
    lines = [_verdict_line(report, display_options)]
    if display_options.quiet:
        return lines
    lines += ["", *_category_lines(report)]
    lines += _count_lines("first difference in", list(report.fields.items()))
    lines += _count_lines("plugin that differs", list(report.plugins.items()))
    failures = [(f"{failure.kind}: {failure.reason}", failure.pods) for failure in report.failures]
    lines += _count_lines("no results", failures)
    for difference in report.differences:
        lines += ["", *_difference_lines(difference)]
    return lines


def _verdict_line(report: ConformanceReport, display_options: DisplayOptions) -> str:
    all_agree = report.agreeing == report.pods
    verdict_mark = ("✓" if all_agree else "✗") if display_options.unicode else ("ok:" if all_agree else "no:")
    agreeing_text = "All" if all_agree else f"{report.agreeing:,} of"
    percent_suffix = "" if all_agree else f" ({report.percent:.2f}%)"
    counts_text = f"{agreeing_text} {plural(report.pods, 'pod')} in {plural(report.cases, 'case')}"
    other_cases = {"Karpenter": report.karpenter_cases, "Kueue": report.kueue_cases}
    cases = {"kube-scheduler": report.cases - sum(other_cases.values()), **other_cases}
    *others, last = [program for program, count in cases.items() if count] or ["kube-scheduler"]
    reference_phrase = f"{', '.join(others)} and {last} do" if others else f"{last} does"
    return f"{verdict_mark} {counts_text} decided as {reference_phrase}{percent_suffix}"


def _category_lines(report: ConformanceReport) -> list[str]:
    rows = [(counts.category, *(cell(counts) for _, cell in _COLUMNS)) for counts in report.categories]
    headers = ("category", *(header for header, _ in _COLUMNS))
    column_widths = [max(map(len, column)) for column in zip(headers, *rows, strict=True)]
    return [
        "  ".join(f"{cell:{'<' if i == 0 else '>'}{column_widths[i]}}" for i, cell in enumerate(row))
        for row in (headers, *rows)
    ]


def _count_lines(section_title: str, counts: Sequence[tuple[str, int]]) -> list[str]:
    if not counts:
        return []
    return ["", section_title, *(f"  {pod_count:>6,}  {name}" for name, pod_count in counts)]


def _difference_lines(difference: PodDifference) -> list[str]:
    return [
        f"{difference.category}: {difference.case} {difference.pod}: {difference.field}",
        f"  want  {_truncated_json(difference.want)}",
        f"  got   {_truncated_json(difference.got)}",
    ]


def _truncated_json(value: Any) -> str:
    json_text = json.dumps(value, ensure_ascii=False)
    return json_text if len(json_text) <= _MAX_VALUE_LENGTH else f"{json_text[:_MAX_VALUE_LENGTH]} ..."
