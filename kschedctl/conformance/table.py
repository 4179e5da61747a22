"""Table output for the conformance report."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final

from kschedctl.conformance.model import CategoryCounts, ConformanceReport, PodDifference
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


def table_pieces(reports: Iterable[ConformanceReport], display: DisplayOptions) -> Iterator[str]:
    """Yield the verdict, one line per category, difference counts, and the first differences."""
    for report in map(with_safe_text, reports):
        yield "".join(f"{line}\n" for line in _report_lines(report, display))


def _report_lines(report: ConformanceReport, display: DisplayOptions) -> list[str]:
    lines = [_verdict_line(report, display)]
    if display.quiet:
        return lines
    lines += ["", *_category_lines(report)]
    lines += _count_lines("first difference in", list(report.fields.items()))
    lines += _count_lines("plugin that differs", list(report.plugins.items()))
    lines += _count_lines(
        "no results", [(f"{failure.kind}: {failure.reason}", failure.pods) for failure in report.failures]
    )
    for difference in report.differences:
        lines += ["", *_difference_lines(difference)]
    return lines


def _verdict_line(report: ConformanceReport, display: DisplayOptions) -> str:
    all_agree = report.agreeing == report.pods
    mark = ("✓" if all_agree else "✗") if display.unicode else ("ok:" if all_agree else "no:")
    share = "all" if all_agree else f"{report.agreeing:,}"
    percent = "" if all_agree else f" ({report.percent:.2f}%)"
    counts = f"{share} of {report.pods:,} pods in {report.cases:,} cases"
    reference = "kube-scheduler does"
    if report.karpenter_cases:
        reference = (
            "Karpenter does" if report.karpenter_cases == report.cases else "kube-scheduler and Karpenter do"
        )
    return f"{mark} {counts} decided as {reference}{percent}"


def _category_lines(report: ConformanceReport) -> list[str]:
    rows = [(counts.category, *(cell(counts) for _, cell in _COLUMNS)) for counts in report.categories]
    headers = ("category", *(header for header, _ in _COLUMNS))
    widths = [max(map(len, column)) for column in zip(headers, *rows, strict=True)]
    return [
        "  ".join(f"{cell:{'<' if i == 0 else '>'}{widths[i]}}" for i, cell in enumerate(row))
        for row in (headers, *rows)
    ]


def _count_lines(title: str, counts: Sequence[tuple[str, int]]) -> list[str]:
    if not counts:
        return []
    return ["", title, *(f"  {pods:>6,}  {name}" for name, pods in counts)]


def _difference_lines(difference: PodDifference) -> list[str]:
    return [
        f"{difference.category}: {difference.case} {difference.pod}: {difference.field}",
        f"  want  {_truncated_json(difference.want)}",
        f"  got   {_truncated_json(difference.got)}",
    ]


def _truncated_json(value: Any) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= _MAX_VALUE_LENGTH else f"{text[:_MAX_VALUE_LENGTH]} ..."
