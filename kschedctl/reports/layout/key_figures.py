"""Build the few numbers that an HTML page shows directly below each kind of verdict."""

from __future__ import annotations

from kschedctl.reports.layout.document import KeyFigure
from kschedctl.reports.layout.tone import Tone


def scenario_figures(total: int, *, passed: int, failed: int, errors: int) -> list[KeyFigure]:
    """Count scenarios by result."""
    return [
        KeyFigure("Scenarios passed", f"{passed} of {total}"),
        *problem_figure("Failed", failed),
        *problem_figure("No result", errors, Tone.MIXED),
    ]


def count_figure(label: str, count: int) -> KeyFigure:
    """Return a plain count."""
    return KeyFigure(label, str(count))


def problem_figure(label: str, count: int, tone: Tone = Tone.NO) -> list[KeyFigure]:
    """Return a count, unless it is zero."""
    return [KeyFigure(label, str(count), tone)] if count > 0 else []
