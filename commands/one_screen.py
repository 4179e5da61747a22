"""Keep the default output of several reports on single pods within one screen."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, TypeVar

from kschedctl.reports.document import ReportDocument
from kschedctl.reports.model import Report
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.writer_loading import Writer

R = TypeVar("R", bound=Report)
MAX_REPORTS: Final = 12
"""More reports than this never fit on a screen."""


def one_screen(
    write_report: Writer[R],
    reports: list[R],
    display: DisplayOptions,
    shorten: Callable[[list[R]], R | ReportDocument],
    above: Sequence[ReportDocument] = (),
    *,
    is_long: bool = False,
) -> list[str]:
    """Render all reports if they fit, and otherwise the one report or summary that `shorten` returns."""
    chunks = [] if is_long or reports[MAX_REPORTS:] else list(write_report(reports, display, above))
    if not reports[1:] or (chunks and _fits(chunks)):
        return chunks
    short = shorten(reports)
    return list(
        write_report([], display, [short]) if isinstance(short, ReportDocument) else write_report([short], display)
    )


def _fits(chunks: Sequence[str]) -> bool:
    from kschedctl.writers.terminal.document import SCREEN_LINES

    return len("".join(chunks).splitlines()) <= SCREEN_LINES


def shortener_for(reports: Sequence[Any]) -> Callable[[list[Any]], Any] | None:
    """Return the `shorten` for saved reports, if their kind has one."""
    if {report.kind for report in reports} == {"Preemption"}:
        from kschedctl.reports.preempt.document import summary_document as preemption_summary

        return preemption_summary
    if {report.kind for report in reports} == {"Explanation"}:
        from kschedctl.reports.explain.several import root_report, summary_document

        return lambda reports: root_report(reports) or summary_document(reports)
    return None
