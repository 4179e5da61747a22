"""Lay out columns of known width, fast enough for thousands of rows."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import zip_longest
from typing import Final

from msgspec import Struct
from rich.cells import cell_len
from rich.text import Text

from kschedctl.writers.terminal.wrapping import wrap_text

GAP: Final = 2
"""Spaces between columns."""


class TextColumn(Struct, frozen=True):
    """A column ready to print.

    Attributes:
        title: The header.
        width: The maximum width. Longer text wraps.
        texts: The cells. A tuple gives a cell several lines.
        align_right: Whether to align right.
        styles: An optional style per cell.
        indents: An optional indent per cell.
        min_width: The minimum width.
        hanging_indent: How far to indent the continuation lines of a cell, so that they do not look like rows.
        overline: A word on a row above the title.
    """

    title: str
    width: int
    texts: Sequence[str | tuple[str, ...]]
    align_right: bool = False
    styles: Sequence[str] = ()
    indents: Sequence[int] = ()
    min_width: int = 0
    hanging_indent: int = 0
    overline: str = ""


def render_columns(columns: Sequence[TextColumn], styles: Sequence[str] = ()) -> Text:
    """Join columns of equal length under their titles. `styles` optionally styles whole rows."""
    wrapped_titles = [wrap_text(text_column.title, text_column.width) for text_column in columns]
    if any(column.overline for column in columns):
        wrapped_titles = [[column.overline, *title] for column, title in zip(columns, wrapped_titles, strict=True)]
    wrapped_cells = [_wrap_cells(text_column) for text_column in columns]
    column_widths = [
        max(text_column.min_width, *map(cell_len, [*title, *(line for cell in column for line in cell)]))
        for text_column, title, column in zip(columns, wrapped_titles, wrapped_cells, strict=True)
    ]
    table_text = Text(no_wrap=True, overflow="ignore")
    header = Text(style="dim")
    _append_row(header, columns, column_widths, wrapped_titles, None)
    table_text.append_text(header)
    for row_index, row in enumerate(zip(*wrapped_cells, strict=True)):
        table_text.append("\n")
        style = styles[row_index] if styles else ""
        if not style:
            _append_row(table_text, columns, column_widths, row, row_index)
            continue
        styled_row = Text(style=style)
        _append_row(styled_row, columns, column_widths, row, row_index)
        table_text.append_text(styled_row)
    return table_text


def _wrap_cells(text_column: TextColumn) -> list[list[str]]:
    """Wrap each cell into lines."""
    return [
        [
            " " * indent + line
            for text in ((cell,) if isinstance(cell, str) else cell)
            for line in wrap_text(text, text_column.width - indent, text_column.hanging_indent)
        ]
        for indent, cell in zip(text_column.indents or [0] * len(text_column.texts), text_column.texts, strict=True)
    ]


def _append_row(
    table_text: Text,
    columns: Sequence[TextColumn],
    column_widths: Sequence[int],
    row: Sequence[Sequence[str]],
    row_index: int | None,
) -> None:
    """Append a row of cells, which may have several lines each."""
    styles = [column.styles[row_index] if column.styles and row_index is not None else "" for column in columns]
    for line_index, line in enumerate(zip_longest(*row, fillvalue="")):
        if line_index:
            table_text.append("\n")
        padded_texts = [
            _padded(text, width, align_right=text_column.align_right)
            for text_column, width, text in zip(columns, column_widths, line, strict=True)
        ]
        if not any(styles):
            table_text.append((" " * GAP).join(padded_texts))
            continue
        for column, (text, style) in enumerate(zip(padded_texts, styles, strict=True)):
            table_text.append(" " * GAP if column else "").append(text, style)


def _padded(text: str, width: int, *, align_right: bool) -> str:
    spaces = " " * (width - cell_len(text))
    return spaces + text if align_right else text + spaces
