"""Lay out columns of known width, fast enough for thousands of rows."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import zip_longest
from typing import Final

from msgspec import Struct
from rich.cells import cell_len
from rich.text import Text

from kschedctl.writers.terminal.wrapping import wrapped

GAP: Final = 2
"""Spaces between columns."""


class Lane(Struct, frozen=True):
    """A column ready to print.

    Attributes:
        title: The header.
        width: The maximum width. Longer text wraps.
        texts: The cells. A tuple gives a cell several lines.
        right: Whether to align right.
        styles: An optional style per cell.
        indents: An optional indent per cell.
        least: The minimum width.
        hanging: How far to indent the continuation lines of a cell, so that they do not look like rows.
    """

    title: str
    width: int
    texts: Sequence[str | tuple[str, ...]]
    right: bool = False
    styles: Sequence[str] = ()
    indents: Sequence[int] = ()
    least: int = 0
    hanging: int = 0


def in_columns(lanes: Sequence[Lane], styles: Sequence[str] = ()) -> Text:
    """Join columns of equal length under their titles. `styles` optionally styles whole rows."""
    titles = [wrapped(lane.title, lane.width) for lane in lanes]
    cells = [_cells(lane) for lane in lanes]
    widths = [
        max(lane.least, *map(cell_len, [*title, *(line for cell in column for line in cell)]))
        for lane, title, column in zip(lanes, titles, cells, strict=True)
    ]
    drawn = Text(no_wrap=True, overflow="ignore")
    heads = Text(style="dim")
    _add(heads, lanes, widths, titles, None)
    drawn.append_text(heads)
    for at, row in enumerate(zip(*cells, strict=True)):
        drawn.append("\n")
        style = styles[at] if styles else ""
        if not style:
            _add(drawn, lanes, widths, row, at)
            continue
        whole = Text(style=style)
        _add(whole, lanes, widths, row, at)
        drawn.append_text(whole)
    return drawn


def _cells(lane: Lane) -> list[list[str]]:
    """Wrap each cell into lines."""
    return [
        [
            " " * indent + line
            for text in ((cell,) if isinstance(cell, str) else cell)
            for line in wrapped(text, lane.width - indent, lane.hanging)
        ]
        for indent, cell in zip(lane.indents or [0] * len(lane.texts), lane.texts, strict=True)
    ]


def _add(
    drawn: Text, lanes: Sequence[Lane], widths: Sequence[int], row: Sequence[Sequence[str]], at: int | None
) -> None:
    """Append a row of cells, which may have several lines each."""
    styles = [lane.styles[at] if lane.styles and at is not None else "" for lane in lanes]
    for number, line in enumerate(zip_longest(*row, fillvalue="")):
        if number:
            drawn.append("\n")
        padded = [
            _padded(text, width, right=lane.right)
            for lane, width, text in zip(lanes, widths, line, strict=True)
        ]
        if not any(styles):
            drawn.append((" " * GAP).join(padded))
            continue
        for column, (text, style) in enumerate(zip(padded, styles, strict=True)):
            drawn.append(" " * GAP if column else "").append(text, style)


def _padded(text: str, width: int, *, right: bool) -> str:
    spaces = " " * (width - cell_len(text))
    return spaces + text if right else text + spaces
