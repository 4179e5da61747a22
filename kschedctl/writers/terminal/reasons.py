"""Render the reasons table for the terminal."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from rich.console import Group, RenderableType
from rich.text import Text

from kschedctl.reports.document import ReasonsForPods, ReasonsTable
from kschedctl.reports.node_names import count_by_pool_or_zone
from kschedctl.reports.output_media import OutputMedium
from kschedctl.safe_text import safe_text
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.headings import upper_case
from kschedctl.writers.terminal.columns import GAP, TextColumn, render_columns
from kschedctl.writers.terminal.long_names import node_cells
from kschedctl.writers.terminal.table import omitted_note

_MAX_REASONS: Final = 6
_MAX_NODE_LINES: Final = 3
_MAX_REASONS_PER_GROUP: Final = 4
_INDENT: Final = 2
_MIN_NAMES_WIDTH: Final = 12
_NODES: Final = "NODES"
_COUNT: Final = "COUNT"
_ALL: Final = "all"


def render_reasons(reasons: ReasonsTable, display: DisplayOptions, medium: OutputMedium) -> RenderableType:
    """Render the most common reasons, or all of them with `-o wide`."""
    is_wide = medium is OutputMedium.WIDE
    shown_groups = reasons.groups[: reasons.limits.get(medium)]
    rows_by_group = [_group_rows(group, reasons.max_reasons, is_wide=is_wide) for group in shown_groups]
    widths = _Widths.measure([row for rows in rows_by_group for row in rows], display, reasons)
    rows: list[_Row] = []
    for group, group_rows in zip(shown_groups, rows_by_group, strict=True):
        if group.pods_text:
            pods_text_fits = is_wide or len(group.pods_text) <= widths.reason
            rows.append(_Row(safe_text(group.pods_text if pods_text_fits else group.short_pods_text), "bold"))
        rows += group_rows
    table = widths.table(reasons, rows, display, is_wide=is_wide)
    omitted_count = len(reasons.groups) - len(shown_groups)
    return Group(table, *([Text(omitted_note(omitted_count, "group"), "dim")] if omitted_count else []))


class _Row(Struct, frozen=True):
    """A line: a reason with its nodes, or other text."""

    text: str
    style: str = ""
    indent: int = 0
    nodes: Sequence[str] = ()


def _group_rows(group: ReasonsForPods, max_reasons: int, *, is_wide: bool) -> list[_Row]:
    indent = _INDENT if group.pods_text else 0
    max_reasons = min(max_reasons, _MAX_REASONS_PER_GROUP if group.pods_text else _MAX_REASONS)
    shown_reasons = group.reasons if is_wide or len(group.reasons) == max_reasons + 1 else group.reasons[:max_reasons]
    rows = [_Row(safe_text(reason.text), "", indent, list(map(safe_text, reason.nodes))) for reason in shown_reasons]
    if omitted_count := len(group.reasons) - len(shown_reasons):
        rows.append(_Row(omitted_note(omitted_count, "reason"), "dim", indent))
    return rows or [_Row(safe_text(group.message), indent=indent)]


class _Widths(Struct, frozen=True):
    """Column widths.

    Attributes:
        reason: The maximum for reasons. It grows to avoid breaking a word as long as one node name still
            fits.
        count: The width of the node count.
        combined: The combined width of reasons and nodes.
    """

    reason: int
    count: int
    combined: int

    @classmethod
    def measure(cls, rows: Sequence[_Row], display: DisplayOptions, reasons: ReasonsTable) -> _Widths:
        count_width = len(_COUNT)
        combined_width = display.width - count_width - 2 * GAP
        longest_nodes_width = max(_nodes_width(row.nodes, reasons, combined_width // 3) for row in rows)
        names_width = max(min(longest_nodes_width, max(combined_width // 3, _MIN_NAMES_WIDTH)), len(_NODES))
        longest_word_width = max((row.indent + len(word) for row in rows for word in row.text.split()), default=0)
        reason_width = max(combined_width - names_width, min(longest_word_width, combined_width - _MIN_NAMES_WIDTH))
        return cls(reason_width, count_width, combined_width)

    def table(
        self, reasons: ReasonsTable, rows: Sequence[_Row], display: DisplayOptions, *, is_wide: bool
    ) -> RenderableType:
        """Render the rows."""
        title = upper_case(reasons.title)
        width = min(max(len(title), *(row.indent + len(row.text) for row in rows)), self.reason)
        nodes_width = self.combined - width
        node_summaries = [
            () if len(", ".join(row.nodes)) <= nodes_width else _summarize_nodes(row.nodes, reasons) for row in rows
        ]
        nodes_to_name = [() if summary else row.nodes for row, summary in zip(rows, node_summaries, strict=True)]
        entries = [[(name, "") for name in nodes] for nodes in nodes_to_name]
        cells = node_cells(entries, nodes_width, display, wide=is_wide)
        node_count_texts = [str(len(row.nodes)) if row.nodes else "" for row in rows]
        node_column_texts = [summary or cell for summary, cell in zip(node_summaries, cells, strict=True)]
        reason_column = TextColumn(
            safe_text(title),
            width,
            [row.text for row in rows],
            styles=[row.style for row in rows],
            indents=[row.indent for row in rows],
            min_width=width,
            hanging_indent=_INDENT,
        )
        count_column = TextColumn(_COUNT, self.count, node_count_texts, align_right=True)
        return render_columns([reason_column, count_column, TextColumn(_NODES, nodes_width, node_column_texts)])


def _nodes_width(node_names: Sequence[str], reasons: ReasonsTable, max_width: int) -> int:
    """Return the width of the names, or of their summary if they exceed `max_width`."""
    width = len(", ".join(node_names))
    return width if width <= max_width else max(map(len, _summarize_nodes(node_names, reasons)), default=width)


def _summarize_nodes(node_names: Sequence[str], reasons: ReasonsTable) -> tuple[str, ...]:
    """Describe nodes that are too many to name. Return no lines if naming some says more."""
    if len(node_names) < 2:
        return ()
    if len(node_names) == reasons.total_nodes:
        return (_ALL,)
    lines = count_by_pool_or_zone(node_names, reasons.nodes, _MAX_NODE_LINES)
    return () if lines[1:] and reasons.is_compact else tuple(map(safe_text, lines))
