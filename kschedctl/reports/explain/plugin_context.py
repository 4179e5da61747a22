"""Cluster-wide facts behind a plugin's results, such as pods per topology domain."""

from __future__ import annotations

from typing import Annotated, Literal

from kschedctl.control_plane.scheduler.framework.status import Background
from kschedctl.objects.reporting.report_object import ReportObject, doc


class BackgroundReport(ReportObject, frozen=True, kw_only=True):
    """Cluster-wide facts behind one plugin's results."""

    plugin: Annotated[str, doc("The plugin.")]
    asked: Annotated[Literal["Filter", "Score"], doc("The extension point that the facts explain.")]
    title: Annotated[str, doc("What the facts are about.")]
    columns: Annotated[list[str], doc("Row keys in display order.")]
    rows: Annotated[list[dict[str, str | int | float | bool | None]], doc("One row per domain, most relevant first.")]
    notes: Annotated[list[str], doc("Additional remarks.")]


def background_report(background: Background) -> BackgroundReport:
    """Convert a background table, keying its cells by column."""
    return BackgroundReport(
        plugin=background.plugin,
        asked=background.phase.value,
        title=background.title,
        columns=list(background.columns),
        rows=[dict(zip(background.columns, row, strict=True)) for row in background.rows],
        notes=list(background.notes),
    )


def cell_text(cell: str | int | float | bool | None) -> str:
    """Format a cell."""
    if isinstance(cell, bool):
        return "yes" if cell else "no"
    return "" if cell is None else str(cell)
