"""Render the reasons table for the terminal."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from rich.console import Group, RenderableType
from rich.text import Text

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.layout.document import FilterTable, NodesRow, ReasonsTable
from kschedctl.reports.layout.node_names import count_by_pool_or_zone
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.safe_text import safe_text
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.headings import upper_case
from kschedctl.writers.terminal.columns import GAP, TextColumn, render_columns
from kschedctl.writers.terminal.long_names import fit_names, node_cells, short_names
from kschedctl.writers.terminal.table import omitted_note
from kschedctl.writers.terminal.wrapped_text import WrappedText

_MAX_ROWS: Final = 6
_MAX_NODE_LINES: Final = 3
_INDENT: Final = 2
_MIN_WIDTH: Final = 12


def render_reasons(reasons: ReasonsTable, display: DisplayOptions, medium: OutputMedium) -> RenderableType:
    """Render the first rows of each group, or all of them with `-o wide`."""
    is_wide = medium is OutputMedium.WIDE
    groups = reasons.groups[: reasons.limits.get(medium)]
    max_rows = min(reasons.max_reasons, _MAX_ROWS)
    # A screen that is still too tall with the shortest lists has no room for the names either.
    names_all = isinstance(reasons, FilterTable) and reasons.names_all_nodes and reasons.max_reasons > 1
    parts = list[RenderableType]()
    for group in groups:
        if group.pods_text:
            fits = is_wide or len(group.pods_text) <= display.width
            parts.append(WrappedText(safe_text(group.pods_text if fits else group.short_pods_text), "bold"))
        all_rows = group.rows if is_wide or names_all else group.brief_rows
        rows = all_rows if is_wide or names_all else _first_rows(all_rows, max_rows)
        parts.append(
            _table(reasons, rows, display, is_wide=is_wide, names_all=names_all)
            if rows
            else WrappedText(safe_text(group.message))
        )
        if omitted_rows := len(all_rows) - len(rows):
            parts.append(Text(omitted_note(omitted_rows, "row"), "dim"))
    if omitted_groups := len(reasons.groups) - len(groups):
        parts.append(Text(omitted_note(omitted_groups, "group"), "dim"))
    return Group(*parts)


def _first_rows(rows: Sequence[NodesRow], max_rows: int) -> Sequence[NodesRow]:
    """One more row takes no more space than the count of the rest. That of the ruled-out nodes displaces none."""
    return rows if sum(not row.ruled_out_by for row in rows) <= max_rows + 1 else rows[:max_rows]


def _table(
    reasons: ReasonsTable, rows: Sequence[NodesRow], display: DisplayOptions, *, is_wide: bool, names_all: bool
) -> Text:
    """Give the nodes less than a third of the width, or else what the reasons leave."""
    title = safe_text(upper_case(reasons.title))
    texts = [tuple(map(safe_text, row.lines if is_wide else row.screen_lines or row.lines)) for row in rows]
    longest_text = max(len(title), *(len(line) for lines in texts for line in lines))
    max_width = max(display.width - GAP - longest_text, display.width * 3 // 10, _MIN_WIDTH)
    summaries = [() if names_all else _summary(row, reasons, max_width) for row in rows]
    names = [[] if summary else list(map(safe_text, row.nodes)) for row, summary in zip(rows, summaries, strict=True)]
    if is_wide or names_all:
        entries = [[(name, "") for name in row_names] for row_names in names]
        lists: Sequence[tuple[str, ...]] = [(text,) for text in node_cells(entries, max_width, display, wide=True)]
    else:
        lists = _short_lists(names, max_width, display)
    cells = [summary or listed for summary, listed in zip(summaries, lists, strict=True)]
    width = min(max_width, max(len("NODES"), *(len(line) for lines in cells for line in lines)))
    styles = ["yellow" if row.is_own else "" for row in rows]
    text_column = TextColumn(
        title, max(display.width - GAP - width, _MIN_WIDTH), texts, styles=styles, hanging_indent=_INDENT
    )
    return render_columns([TextColumn("NODES", width, cells), text_column])


def _short_lists(lists: Sequence[Sequence[str]], width: int, display: DisplayOptions) -> list[tuple[str, ...]]:
    """Name as many nodes as fit on a line. The count of the others gets its own line before it shortens a name."""
    short_name_by_name = short_names({name for names in lists for name in names}, width, display)
    cells: list[tuple[str, ...]] = []
    for names in ([short_name_by_name[name] for name in names] for names in lists):
        line = fit_names(names, width)
        cells.append((names[0], f"and {len(names) - 1} more") if len(line) > width and len(names) > 1 else (line,))
    return cells


def _summary(row: NodesRow, reasons: ReasonsTable, max_width: int) -> tuple[str, ...]:
    """Count nodes that are too many to name. Return no lines if naming some says more."""
    if row.count > len(row.nodes):
        return (plural(row.count, "node"),)
    if row.count < 2 or len(", ".join(row.nodes)) <= max_width:
        return ()
    if row.count == reasons.total_nodes:
        return (f"all {row.count:,}",)
    lines = count_by_pool_or_zone(row.nodes, reasons.nodes, _MAX_NODE_LINES)
    if len(lines) == 1:
        return (safe_text(f"{row.count:,} {lines[0]}"),)
    if row.ruled_out_by and row.count > 2 * _MAX_NODE_LINES:
        return (plural(row.count, "other node"),)
    if not lines or row.count <= 2 * _MAX_NODE_LINES:
        return ()
    return (*(safe_text(f"{line},") for line in lines[:-1]), safe_text(lines[-1]))  # The commas hold the row together.
