"""Render the reasons table for the terminal."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from rich.console import Group, RenderableType
from rich.text import Text

from kschedctl.reports.document import Concerned, Reasons
from kschedctl.reports.medium import Medium
from kschedctl.reports.node_names import by_pool_or_zone
from kschedctl.safe_text import safe_text
from kschedctl.writers.formats import Look
from kschedctl.writers.headings import upper_case
from kschedctl.writers.terminal.columns import GAP, Lane, in_columns
from kschedctl.writers.terminal.long_names import node_cells
from kschedctl.writers.terminal.table import left_out

_MOST: Final = 6
_MAX_NODE_LINES: Final = 3
_MOST_OF_GROUP: Final = 4
_MOST_GROUPS: Final = 20
_INDENT: Final = 2
_LEAST_NAMES: Final = 12
_NODES: Final = "NODES"
_COUNT: Final = "COUNT"
_ALL: Final = "all"


def reasons_part(reasons: Reasons, look: Look, medium: Medium) -> RenderableType:
    """Render the most common reasons, or all of them with `-o wide`."""
    wide = medium is Medium.WIDE
    shown = reasons.groups if wide else reasons.groups[:_MOST_GROUPS]
    below = [_group_rows(group, wide=wide) for group in shown]
    widths = _Widths.of([row for rows in below for row in rows], look, reasons)
    rows: list[_Row] = []
    for group, its_rows in zip(shown, below, strict=True):
        if group.who:
            fits = wide or len(group.who) <= widths.reason
            rows.append(_Row(safe_text(group.who if fits else group.who_short), "bold"))
        rows += its_rows
    table = widths.table(reasons, rows, look, wide=wide)
    left = len(reasons.groups) - len(shown)
    return Group(table, *([Text(left_out(left, "group"), "dim")] if left else []))


class _Row(Struct, frozen=True):
    """A line: a reason with its nodes, or other text."""

    text: str
    style: str = ""
    indent: int = 0
    nodes: Sequence[str] = ()


def _group_rows(group: Concerned, *, wide: bool) -> list[_Row]:
    indent, most = (_INDENT, _MOST_OF_GROUP) if group.who else (0, _MOST)
    shown = group.reasons if wide or len(group.reasons) == most + 1 else group.reasons[:most]
    rows = [_Row(safe_text(why.text), "", indent, list(map(safe_text, why.nodes))) for why in shown]
    if left := len(group.reasons) - len(shown):
        rows.append(_Row(left_out(left, "reason"), "dim", indent))
    return rows or [_Row(safe_text(group.message), indent=indent)]


class _Widths(Struct, frozen=True):
    """Column widths.

    Attributes:
        reason: The maximum for reasons. It grows to avoid breaking a word as long as one node name still
            fits.
        count: The width of the node count.
        room: The combined width of reasons and nodes.
    """

    reason: int
    count: int
    room: int

    @classmethod
    def of(cls, rows: Sequence[_Row], look: Look, reasons: Reasons) -> _Widths:
        count = len(_COUNT)
        room = look.width - count - 2 * GAP
        longest = max(_nodes_width(row.nodes, reasons, room // 3) for row in rows)
        names = max(min(longest, max(room // 3, _LEAST_NAMES)), len(_NODES))
        word = max((row.indent + len(word) for row in rows for word in row.text.split()), default=0)
        return cls(max(room - names, min(word, room - _LEAST_NAMES)), count, room)

    def table(self, reasons: Reasons, rows: Sequence[_Row], look: Look, *, wide: bool) -> RenderableType:
        """Render the rows."""
        title = upper_case(reasons.title)
        width = min(max(len(title), *(row.indent + len(row.text) for row in rows)), self.reason)
        room = self.room - width
        summaries = [
            () if len(", ".join(row.nodes)) <= room else _summary(row.nodes, reasons) for row in rows
        ]
        named = [() if summary else row.nodes for row, summary in zip(rows, summaries, strict=True)]
        cells = node_cells([[(name, "") for name in nodes] for nodes in named], room, look, wide=wide)
        counts = [str(len(row.nodes)) if row.nodes else "" for row in rows]
        names = [summary or cell for summary, cell in zip(summaries, cells, strict=True)]
        return in_columns(
            [
                Lane(
                    safe_text(title),
                    width,
                    [row.text for row in rows],
                    styles=[row.style for row in rows],
                    indents=[row.indent for row in rows],
                    least=width,
                    hanging=_INDENT,
                ),
                Lane(_COUNT, self.count, counts, right=True),
                Lane(_NODES, room, names),
            ]
        )


def _nodes_width(names: Sequence[str], reasons: Reasons, limit: int) -> int:
    """Return the width of the names, or of their summary if they exceed `limit`."""
    width = len(", ".join(names))
    return width if width <= limit else max(map(len, _summary(names, reasons)), default=width)


def _summary(names: Sequence[str], reasons: Reasons) -> tuple[str, ...]:
    """Describe nodes that are too many to name. Return no lines if naming some says more."""
    if len(names) == reasons.total and len(names) > 1:
        return (_ALL,)
    return (
        tuple(map(safe_text, by_pool_or_zone(names, reasons.nodes, _MAX_NODE_LINES)))
        if len(names) > 1
        else ()
    )
