"""Truncate long names while keeping them distinct: `gke-prod…3f2a9c1d-x7k2`."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Sequence, Set
from typing import Final

from kschedctl.writers.formats import Look

_WORDS: Final = re.compile(r"(?<=[-._/])")
_SEPARATORS: Final = "-._/"
_LEAST: Final = 12
"""The shortest length at which a name is still recognizable."""

Cut = Callable[[str, int, str], str]
"""A truncation strategy from (name, length, ellipsis) to text. Empty if it does not apply."""

Cell = Sequence[tuple[str, str]]
"""Node names, each with a suffix such as `:3`."""


def node_cells(cells: Sequence[Cell], room: int, look: Look, *, wide: bool = False) -> list[str]:
    """Format a column of node lists within `room` characters: `n1:2, n2:1 +41`. `wide` lists all nodes."""
    after = max((len(suffix) + len(_more(cell, wide)) for cell in cells for _, suffix in cell), default=0)
    short = short_names({name for cell in cells for name, _ in cell}, room - after, look)
    shown = [[short[name] + suffix for name, suffix in cell] for cell in cells]
    return [", ".join(names) if wide else fitted(names, room) for names in shown]


def first_width(cell: Cell) -> int:
    """Return the width of the first node and the count of the others."""
    return len("".join(cell[0]) + _more(cell, wide=False)) if cell else 0


def fitted(names: Sequence[str], width: int) -> str:
    """List as many names as fit and count the rest: `n1, n2, n3 +41`."""
    line = ", ".join(names)
    if len(line) <= width:
        return line
    taken, used = 0, 0
    for name in names:
        rest = len(names) - taken - 1
        tail = len(f" +{rest}") if rest else 0
        if used + len(name) + tail > width and taken:
            break
        used += len(name) + len(", ")
        taken += 1
    left = len(names) - taken
    return ", ".join(names[:taken]) + (f" +{left}" if left else "")


def short_names(names: Collection[str], width: int, look: Look) -> dict[str, str]:
    """Map names to distinct short forms. A name stays whole if every truncation is ambiguous.

    Names with the same pattern, such as those of a node pool, are truncated the same way.
    """
    width = max(width, _LEAST)
    mark = "…" if look.unicode else ".."
    shown = {name: name for name in names if len(name) <= width}
    for family in _families(name for name in names if len(name) > width):
        shown |= _cut(family, width - len(mark), mark, set(shown.values()))
    return shown


def _families(names: Iterable[str]) -> list[list[str]]:
    """Group names by word count and first word."""
    families: dict[tuple[int, str], list[str]] = {}
    for name in sorted(names):
        words = _WORDS.split(name)
        families.setdefault((len(words), words[0]), []).append(name)
    return list(families.values())


def _cut(family: list[str], room: int, mark: str, taken: Set[str]) -> dict[str, str]:
    for cut in (_host, _between_words, _last_words, _differences(family), _middle, _end, _start):
        texts = {name: cut(name, room, mark) for name in family}
        found = set(texts.values())
        if "" not in found and len(found) == len(family) and found.isdisjoint(taken):
            return texts
    return {name: name for name in family}


def _more(cell: Cell, wide: bool) -> str:
    if len(cell) < 2:
        return ""
    return "," if wide else f" +{len(cell) - 1}"


def _host(name: str, room: int, mark: str) -> str:
    """Drop the domain: `ip-10-0-12-34…`."""
    host, dot, _ = name.partition(".")
    return host + mark if dot and len(host) <= room else ""


def _between_words(name: str, room: int, mark: str) -> str:
    """Keep whole words from both ends, favoring the end, where a pool's nodes differ."""
    words = _WORDS.split(name)
    tail = _as_many(words[::-1], room * 2 // 3, lambda taken: "".join(reversed(taken)))
    head = _as_many(words, room - len(tail), lambda taken: "".join(taken).rstrip(_SEPARATORS))
    return f"{head}{mark}{tail}" if head and tail else ""


def _as_many(words: Sequence[str], room: int, joined: Callable[[Sequence[str]], str]) -> str:
    texts = [joined(words[:count]) for count in range(len(words))]
    return max((text for text in texts if len(text) <= room), key=len, default="")


def _last_words(name: str, room: int, mark: str) -> str:
    tail = _as_many(_WORDS.split(name)[::-1], room, lambda taken: "".join(reversed(taken)))
    return mark + tail if tail else ""


def _differences(family: Sequence[str]) -> Cut:
    """Keep only the words that differ: `…a…x7k2`."""
    columns = zip(*(_WORDS.split(name) for name in family), strict=True)
    differing = [len(set(column)) > 1 for column in columns]

    def cut(name: str, room: int, mark: str) -> str:
        text = ""
        for word, differs in zip(_WORDS.split(name), differing, strict=True):
            if differs:
                text += word
            elif not text.endswith(mark):
                text = text.rstrip(_SEPARATORS) + mark
        return text if mark != text and len(text) <= room + len(mark) else ""

    return cut


def _middle(name: str, room: int, mark: str) -> str:
    return _kept(name, room // 2, room - room // 2, mark)


def _end(name: str, room: int, mark: str) -> str:
    return _kept(name, 1, room - 1, mark)


def _start(name: str, room: int, mark: str) -> str:
    return _kept(name, room - 1, 1, mark)


def _kept(name: str, head: int, tail: int, mark: str) -> str:
    return f"{name[:head]}{mark}{name[-tail:]}" if head > 0 and tail > 0 else ""
