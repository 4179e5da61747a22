"""Render tables for the terminal, fitting them to its width."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Final

from msgspec import Struct
from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from kschedctl.objects.phrases import plural
from kschedctl.reports.medium import Medium
from kschedctl.reports.table import Cell, CellKind, Column, NodeNames, Row, Share, Table
from kschedctl.safe_text import safe_text
from kschedctl.writers.formats import Look
from kschedctl.writers.headings import upper_case
from kschedctl.writers.terminal.columns import GAP, Lane, in_columns
from kschedctl.writers.terminal.long_names import first_width, fitted, node_cells, short_names
from kschedctl.writers.terminal.wrapping import pieces

_NONE: Final = "<none>"
_BAR: Final = 10
_LEAST: Final = 12
_READABLE_TEXT: Final = 36
_READABLE_NODE: Final = 20
"""Longer node names, such as GKE's, are still easy to tell apart when truncated to this width."""
_WEIGHTS: Final = {CellKind.TEXT: 2, CellKind.NAME_CUT: 2, CellKind.NAMES: 1}
"""The column kinds that can shrink, and their share of the spare width."""


def table_part(table: Table, look: Look, medium: Medium) -> RenderableType:
    """Render a table, or a list if the columns cannot fit without breaking names."""
    rows = list(table.rows[: table.limits.get(medium)])
    columns, dropped = _shown(_filled(table.columns, rows), look.width, wide=medium is Medium.WIDE)
    omitted = [] if medium is Medium.WIDE else _details_to_omit(columns, look.width)
    columns = [column for column in columns if column not in omitted]
    widths = _widths(columns, look.width)
    if widths is None:
        drawn = _listed(columns, rows, look)
    else:
        drawn = _drawn(columns, widths, rows, look, wide=medium is Medium.WIDE)
    same = ", ".join(f"{one.column.name} {one.texts[0]}" for one in dropped if not one.zero)
    below = [*([f"Same in all rows: {same}"] if same else []), *table.notes]
    below += [f"For the {column.title} column, see -o wide" for column in omitted]
    if left := len(table.rows) - len(rows):
        below.append(left_out(left, table.noun, medium))
    return Group(drawn, *(Text(safe_text(line), "dim") for line in below))


def left_out(count: int, noun: str, medium: Medium = Medium.TABLE) -> str:
    """Return a note such as `3 more nodes, see -o wide`."""
    return f"{plural(count, f'more {noun}')}, see -o {'json' if medium is Medium.WIDE else 'wide'}"


def bar(share: Share, look: Look) -> str:
    """Draw a ten-cell bar. Only 0% looks empty and only 100% looks full."""
    full, empty = ("▇", "▁") if look.unicode else ("#", ".")
    if share.part is None or not share.drawn:
        return ""
    filled = round(share.part * _BAR)
    if share.part > 0:
        filled = max(filled, 1)
    if share.part < 1:
        filled = min(filled, _BAR - 1)
    filled = min(max(filled, 0), _BAR)
    return full * filled + empty * (_BAR - filled)


class _Filled(Struct, frozen=True):
    """A column, its cells, and those as text."""

    column: Column
    cells: Sequence[Cell]
    texts: Sequence[str]

    @property
    def title(self) -> str:
        column = self.column
        return safe_text(column.heading if column.verbatim else upper_case(column.title) + column.suffix)

    @property
    def zero(self) -> bool:
        """Whether all cells are zero."""
        return all(cell == 0 for cell in self.cells)

    @property
    def equal(self) -> bool:
        """Whether all cells are equal."""
        return len(set(self.texts)) == 1

    @property
    def pictured(self) -> bool:
        """Whether any cell has a bar."""
        return any(isinstance(cell, Share) and cell.drawn for cell in self.cells)

    @property
    def natural(self) -> int:
        """The width without wrapping or truncation."""
        picture = _BAR + GAP if self.pictured else 0
        return max(len(self.title), picture + max(map(len, self.texts), default=0))

    @property
    def untruncated(self) -> int:
        """The minimum width at which no name is truncated. Text may wrap, and a list may name only one node."""
        if self.column.kind is CellKind.NAMES:
            first = (first_width(_entries(cell)) or len(_NONE) for cell in self.cells)
            return min(self.natural, max([len(self.title), *first]))
        if self.column.kind is CellKind.TEXT:
            return min(self.natural, max(self.least(broken=False), _READABLE_TEXT))
        return self.natural

    def least(self, *, broken: bool) -> int:
        """Return the minimum width. `broken` allows words to break at separators."""
        if self.column.kind not in _WEIGHTS:
            return self.natural
        floor = _LEAST
        if self.column.kind is CellKind.TEXT:
            words = (word for text in (self.title, *self.texts) for word in text.split())
            floor = max(
                map(len, (piece for word in words for piece in pieces(word)) if broken else words), default=0
            )
        return min(self.natural, max(floor, _LEAST))


def _filled(columns: Sequence[Column], rows: Sequence[Row]) -> list[_Filled]:
    """Transpose rows into columns."""
    filled: list[_Filled] = []
    for at, column in enumerate(columns):
        cells = [row.cells[at] for row in rows]
        texts = [safe_text(str(cell)) for cell in cells]
        if column.kind is CellKind.NAMES:
            texts = [text or _NONE for text in texts]
        if at == 0:
            texts = [f"{text} *" if row.chosen else text for row, text in zip(rows, texts, strict=True)]
        filled.append(_Filled(column, cells, texts))
    return [_merged(filled[: at + 1]) if one.column.merged else one for at, one in enumerate(filled)]


def _merged(columns: Sequence[_Filled]) -> _Filled:
    """Return the last column with repeated cells blanked."""
    last, keys = columns[-1], list(zip(*(one.texts for one in columns), strict=True))
    repeated = [False, *(above == below for above, below in pairwise(keys))]
    texts = ["" if again else text for again, text in zip(repeated, last.texts, strict=True)]
    return _Filled(last.column, last.cells, texts)


def _shown(columns: Sequence[_Filled], width: int, *, wide: bool) -> tuple[list[_Filled], list[_Filled]]:
    """Split columns into shown and dropped. Optional ones drop if zero, or if constant and too wide."""
    shown, dropped = list(columns), list[_Filled]()
    rules: list[tuple[Callable[[_Filled], bool], bool]] = [
        (lambda one: one.zero, not wide),
        (lambda one: one.equal, False),
    ]
    for dull, always in rules:
        if always or _needed([one.natural for one in shown]) > width:
            dropped += [one for one in shown if one.column.optional and dull(one)]
            shown = [one for one in shown if not (one.column.optional and dull(one))]
    return shown, dropped


def _details_to_omit(columns: Sequence[_Filled], width: int) -> list[_Filled]:
    readable = [
        min(column.untruncated, _READABLE_NODE)
        if column.column.kind is CellKind.NAMES
        else column.untruncated
        for column in columns
    ]
    return [] if _needed(readable) <= width else [column for column in columns if column.column.detail]


def _needed(widths: Sequence[int]) -> int:
    return sum(widths) + GAP * (len(widths) - 1)


def _widths(columns: Sequence[_Filled], width: int) -> list[int] | None:
    """Return the column widths, or None if the table cannot fit."""
    natural = [one.natural for one in columns]
    if _needed(natural) <= width:
        return natural
    weights = [_WEIGHTS.get(one.column.kind, 0) for one in columns]
    for floors in (
        [column.untruncated for column in columns],
        [column.least(broken=False) for column in columns],
        [column.least(broken=True) for column in columns],
    ):
        if _needed(floors) <= width:
            return _shared(natural, floors, weights, width - GAP * (len(columns) - 1))
    return None


def _shared(natural: Sequence[int], floors: Sequence[int], weights: Sequence[int], room: int) -> list[int]:
    """Give each column its minimum, then share the rest by weight up to its natural width."""
    widths = list(floors)
    while left := room - sum(widths):
        open_ = [at for at, weight in enumerate(weights) if weight and widths[at] < natural[at]]
        total = sum(weights[at] for at in open_)
        more = {at: min(left * weights[at] // total, natural[at] - widths[at]) for at in open_}
        if not any(more.values()):
            break
        for at, width in more.items():
            widths[at] += width
    return widths


def _drawn(
    columns: Sequence[_Filled], widths: Sequence[int], rows: Sequence[Row], look: Look, *, wide: bool
) -> RenderableType:
    lanes: list[Lane] = []
    texts = _fitted(columns, widths, rows, look, wide=wide)
    for one, width, column in zip(columns, widths, texts, strict=True):
        title = one.title
        if one.pictured:
            bars = [
                bar(cell, look) if text and isinstance(cell, Share) else ""
                for cell, text in zip(one.cells, column, strict=True)
            ]
            lanes.append(Lane(title, max(_BAR, len(title)), bars))
            title = ""
        bad = ["red" if cell != 0 else "" for cell in one.cells] if one.column.alarming else []
        lanes.append(Lane(title, width, column, one.column.kind is CellKind.NUMBER, bad))
    return in_columns(lanes, ["bold" if row.chosen else "" for row in rows])


def _fitted(
    columns: Sequence[_Filled], widths: Sequence[int], rows: Sequence[Row], look: Look, *, wide: bool
) -> list[Sequence[str]]:
    """Shorten names to fit, using the same form for a node in all node lists."""
    lists = [(c, width) for c, width in zip(columns, widths, strict=True) if c.column.kind is CellKind.NAMES]
    names = iter(_node_lists(lists, look, wide=wide))
    texts: list[Sequence[str]] = []
    for one, width in zip(columns, widths, strict=True):
        match one.column.kind:
            case CellKind.NAMES:
                texts.append([next(names) or _NONE for _ in rows])
            case CellKind.NAME_CUT:
                texts.append(_cut(one.texts, width, look))
            case _:
                texts.append(one.texts)
    return texts


def _node_lists(columns: Sequence[tuple[_Filled, int]], look: Look, *, wide: bool) -> list[str]:
    """Format the cells of the node columns, one column after the other."""
    cells = [(_entries(cell), width) for column, width in columns for cell in column.cells]
    if not wide and all(width >= column.untruncated for column, width in columns):
        return [fitted(list(map("".join, entries)), width) for entries, width in cells]
    # Only columns that had to shrink limit the names. A column may also be narrow because its content is short.
    limit = min((width for column, width in columns if width < column.natural), default=look.width)
    return node_cells([entries for entries, _ in cells], limit, look, wide=wide)


def _entries(cell: Cell) -> Sequence[tuple[str, str]]:
    return [(safe_text(name), suffix) for name, suffix in cell.entries] if isinstance(cell, NodeNames) else []


def _cut(texts: Sequence[str], width: int, look: Look) -> Sequence[str]:
    """Truncate names, keeping the chosen row's asterisk."""
    marks = [" *" if text.endswith(" *") else "" for text in texts]
    names = [text.removesuffix(" *") for text in texts]
    short = short_names(set(names), width - max(map(len, marks), default=0), look)
    return [short[name] + mark for name, mark in zip(names, marks, strict=True)]


def _listed(columns: Sequence[_Filled], rows: Sequence[Row], look: Look) -> RenderableType:
    """Render rows as a list, with each row's values below its name."""
    if rows and rows[0].told:
        return Group(*(Text(line) for row in rows for line in map(safe_text, row.told)))
    lines: list[RenderableType] = [Text(columns[0].title, "dim")]
    for at, row in enumerate(rows):
        lines.append(Text(columns[0].texts[at], "bold" if row.chosen else ""))
        facts = []
        for one in columns[1:]:
            names = [name + suffix for name, suffix in _entries(one.cells[at])]
            text = fitted(names, look.width - 4 * GAP) if names else one.texts[at]
            if text:
                facts.append(text if one.column.plain else f"{safe_text(one.column.heading)} {text}")
        if facts:
            lines.append(Padding(Text(", ".join(facts)), (0, 0, 0, 2 * GAP)))
    return Group(*lines)
