"""Format-independent tables."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from enum import Enum
from typing import TypeVar, overload

from msgspec import Struct

from kschedctl.reports.medium import SHORT, Limits
from kschedctl.reports.tone import Tone

Item = TypeVar("Item")


class CellKind(Enum):
    """A column's content type, which determines how it may be narrowed."""

    TEXT = "text"
    """Text that may wrap."""
    NAME = "name"
    """Names that are never truncated, so they can be copied."""
    NAME_CUT = "name cut"
    """Names that may be truncated."""
    NAMES = "names"
    """`NodeNames` lists, cut to fit."""
    NUMBER = "number"
    """Counts and amounts."""
    SHARE = "share"
    """`Share` fractions, which may be drawn as bars."""


class Column(Struct, frozen=True):
    """A table column.

    Attributes:
        title: The title. Writers adjust its case.
        kind: The content type.
        long: A longer title for formats that have the space.
        suffix: Text appended to either title.
        merged: Blank a cell if it and all cells to its left repeat the row above.
        optional: Allow a footnote to replace the column if all its cells are equal.
        alarming: Highlight nonzero values.
        plain: Omit the title when rows are printed as a list.
        verbatim: Keep the title's case because it is a name from the input.
        detail: Leave the column to `-o wide` if names would have to be truncated otherwise.
    """

    title: str
    kind: CellKind = CellKind.TEXT
    long: str = ""
    suffix: str = ""
    merged: bool = False
    optional: bool = False
    alarming: bool = False
    plain: bool = False
    verbatim: bool = False
    detail: bool = False

    @property
    def heading(self) -> str:
        """The title with its suffix."""
        return self.title + self.suffix

    @property
    def name(self) -> str:
        """The long title, or else the title."""
        return self.long or self.title


class NodeNames(Struct, frozen=True):
    """Node names, each with a suffix such as `:3`."""

    entries: Sequence[tuple[str, str]]

    @classmethod
    def of(cls, names: Iterable[str]) -> NodeNames:
        """Build a list without suffixes."""
        return cls([(name, "") for name in names])

    def __str__(self) -> str:
        return ", ".join(name + suffix for name, suffix in self.entries)


class Share(Struct, frozen=True):
    """A fraction and its text. `part` may exceed 1 and is None if undefined. `drawn` enables the bar."""

    part: float | None
    text: str
    drawn: bool = True

    def __str__(self) -> str:
        return self.text


Cell = str | int | NodeNames | Share | Tone


class Row(Struct, frozen=True):
    """A table row. `chosen` highlights it, and `told` holds optional lines to print if the columns do not fit."""

    cells: Sequence[Cell]
    chosen: bool = False
    told: Sequence[str] = ()


class LazyRows(Sequence[Row]):
    """Rows that are built on access, since most formats show only a few out of thousands."""

    def __init__(self, items: Sequence[Item], row: Callable[[Item], Row]) -> None:
        self._items: Sequence[object] = items
        self._row: Callable[[object], Row] = row  # type: ignore[assignment]

    def __len__(self) -> int:
        return len(self._items)

    @overload
    def __getitem__(self, place: int) -> Row: ...
    @overload
    def __getitem__(self, place: slice) -> Sequence[Row]: ...
    def __getitem__(self, place: int | slice) -> Row | Sequence[Row]:
        if isinstance(place, slice):
            return LazyRows(self._items[place], self._row)
        return self._row(self._items[place])


class Table(Struct, frozen=True):
    """A table, most important rows first. `noun` names the rows beyond `limits`: `3 more nodes`."""

    columns: Sequence[Column]
    rows: Sequence[Row]
    noun: str = "line"
    limits: Limits = SHORT
    notes: Sequence[str] = ()
