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
    """

    title: str
    width: int
    texts: Sequence[str | tuple[str, ...]]
    align_right: bool = False
    styles: Sequence[str] = ()
    indents: Sequence[int] = ()
    min_width: int = 0
    hanging_indent: int = 0


def render_columns(columns: Sequence[TextColumn], styles: Sequence[str] = ()) -> Text:
    """Join columns of equal length under their titles. `styles` optionally styles whole rows."""
    titles = [wrap_text(text_column.title, text_column.width) for text_column in columns]
    cells = [_cells(text_column) for text_column in columns]
    widths = [
        max(text_column.min_width, *map(cell_len, [*title, *(line for cell in column for line in cell)]))
        for text_column, title, column in zip(columns, titles, cells, strict=True)
    ]
    output = Text(no_wrap=True, overflow="ignore")
    header = Text(style="dim")
    _append_row(header, columns, widths, titles, None)
    output.append_text(header)
    for row_index, row in enumerate(zip(*cells, strict=True)):
        output.append("\n")
        style = styles[row_index] if styles else ""
        if not style:
            _append_row(output, columns, widths, row, row_index)
            continue
        styled_row = Text(style=style)
        _append_row(styled_row, columns, widths, row, row_index)
        output.append_text(styled_row)
    return output


def _cells(text_column: TextColumn) -> list[list[str]]:
    """Wrap each cell into lines."""
    return [
        [
            " " * indent + line
            for text in ((cell,) if isinstance(cell, str) else cell)
            for line in wrap_text(text, text_column.width - indent, text_column.hanging_indent)
        ]
        for indent, cell in zip(
            text_column.indents or [0] * len(text_column.texts), text_column.texts, strict=True
        )
    ]


def _append_row(
    output: Text,
    columns: Sequence[TextColumn],
    widths: Sequence[int],
    row: Sequence[Sequence[str]],
    row_index: int | None,
) -> None:
    """Append a row of cells, which may have several lines each."""
    styles = [
        text_column.styles[row_index] if text_column.styles and row_index is not None else ""
        for text_column in columns
    ]
    for number, line in enumerate(zip_longest(*row, fillvalue="")):
        if number:
            output.append("\n")
        padded = [
            _padded(text, width, right=text_column.align_right)
            for text_column, width, text in zip(columns, widths, line, strict=True)
        ]
        if not any(styles):
            output.append((" " * GAP).join(padded))
            continue
        for column, (text, style) in enumerate(zip(padded, styles, strict=True)):
            output.append(" " * GAP if column else "").append(text, style)


def _padded(text: str, width: int, *, right: bool) -> str:
    spaces = " " * (width - cell_len(text))
    return spaces + text if right else text + spaces
