"""Truncate long names while keeping them distinct: `gke-prod…3f2a9c1d-x7k2`."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Sequence, Set
from typing import Final

from kschedctl.objects.text.phrases import join_with_remainder
from kschedctl.writers.formats import DisplayOptions

_WORDS: Final = re.compile(r"(?<=[-._/])")
_SEPARATORS: Final = "-._/"
_MIN_WIDTH: Final = 12
"""The shortest length at which a name is still recognizable."""

Truncator = Callable[[str, int, str], str]
"""A truncation strategy from (name, length, ellipsis) to text. Empty if it does not apply."""

Cell = Sequence[tuple[str, str]]
"""Node names, each with a suffix such as `:3`."""


def node_cells(cells: Sequence[Cell], max_width: int, display: DisplayOptions, *, wide: bool = False) -> list[str]:
    """Format a column of node lists within `max_width` characters: `n1, n2 and 41 more`. `wide` lists all."""
    suffix_width = max(
        (len(suffix) + len(_overflow_suffix(cell, wide)) for cell in cells for _, suffix in cell), default=0
    )
    short_name_by_name = short_names({name for cell in cells for name, _ in cell}, max_width - suffix_width, display)
    shown_names_by_cell = [[short_name_by_name[name] + suffix for name, suffix in cell] for cell in cells]
    return [", ".join(names) if wide else fit_names(names, max_width) for names in shown_names_by_cell]


def first_node_width(cell: Cell) -> int:
    """Return the width of the first node and the count of the others."""
    return len("".join(cell[0]) + _overflow_suffix(cell, wide=False)) if cell else 0


def fit_names(names: Sequence[str], width: int) -> str:
    """List as many names as fit and count the rest: `n1, n2, n3 and 41 more`."""
    line = ", ".join(names)
    if len(line) <= width:
        return line
    shown_count = 0
    used_width = 0
    for name in names:
        remaining_count = len(names) - shown_count - 1
        overflow_suffix_width = len(_remainder(remaining_count))
        if used_width + len(name) + overflow_suffix_width > width and shown_count:
            break
        used_width += len(name) + len(", ")
        shown_count += 1
    return join_with_remainder(names[:shown_count], len(names))


def _remainder(count: int) -> str:
    return join_with_remainder((), count)


def short_names(names: Collection[str], width: int, display: DisplayOptions) -> dict[str, str]:
    """Map names to distinct short forms. A name stays whole if every truncation is ambiguous.

    Names with the same pattern, such as those of a node pool, are truncated the same way.
    """
    width = max(width, _MIN_WIDTH)
    ellipsis = "…" if display.unicode else ".."
    short_name_by_name = {name: name for name in names if len(name) <= width}
    for similar_names in _group_by_pattern(name for name in names if len(name) > width):
        used = set(short_name_by_name.values())
        short_name_by_name |= _truncate_family(similar_names, width - len(ellipsis), ellipsis, used)
    return short_name_by_name


def _group_by_pattern(names: Iterable[str]) -> list[list[str]]:
    """Group names by word count and first word."""
    names_by_pattern: dict[tuple[int, str], list[str]] = {}
    for name in sorted(names):
        words = _WORDS.split(name)
        names_by_pattern.setdefault((len(words), words[0]), []).append(name)
    return list(names_by_pattern.values())


def _truncate_family(similar_names: list[str], max_width: int, ellipsis: str, used: Set[str]) -> dict[str, str]:
    for truncate_name in (
        _drop_domain,
        _keep_outer_words,
        _keep_last_words,
        _keep_differing_words(similar_names),
        _cut_middle,
        _keep_end,
        _keep_start,
    ):
        short_name_by_name = {name: truncate_name(name, max_width, ellipsis) for name in similar_names}
        short_forms = set(short_name_by_name.values())
        if "" not in short_forms and len(short_forms) == len(similar_names) and short_forms.isdisjoint(used):
            return short_name_by_name
    return {name: name for name in similar_names}


def _overflow_suffix(cell: Cell, wide: bool) -> str:
    if len(cell) < 2:
        return ""
    return "," if wide else _remainder(len(cell) - 1)


def _drop_domain(name: str, max_width: int, ellipsis: str) -> str:
    """Drop the domain: `ip-10-0-12-34…`."""
    host, dot, _ = name.partition(".")
    return host + ellipsis if dot and len(host) <= max_width else ""


def _keep_outer_words(name: str, max_width: int, ellipsis: str) -> str:
    """Keep whole words from both ends, favoring the end, where a pool's nodes differ."""
    words = _WORDS.split(name)
    kept_suffix = _longest_join(words[::-1], max_width * 2 // 3, lambda kept: "".join(reversed(kept)))
    kept_prefix = _longest_join(words, max_width - len(kept_suffix), lambda kept: "".join(kept).rstrip(_SEPARATORS))
    return f"{kept_prefix}{ellipsis}{kept_suffix}" if kept_prefix and kept_suffix else ""


def _longest_join(words: Sequence[str], max_width: int, join_words: Callable[[Sequence[str]], str]) -> str:
    candidate_texts = [join_words(words[:count]) for count in range(len(words))]
    return max((text for text in candidate_texts if len(text) <= max_width), key=len, default="")


def _keep_last_words(name: str, max_width: int, ellipsis: str) -> str:
    kept_suffix = _longest_join(_WORDS.split(name)[::-1], max_width, lambda kept_words: "".join(reversed(kept_words)))
    return ellipsis + kept_suffix if kept_suffix else ""


def _keep_differing_words(similar_names: Sequence[str]) -> Truncator:
    """Keep only the words that differ: `…a…x7k2`."""
    words_by_position = zip(*(_WORDS.split(name) for name in similar_names), strict=True)
    word_differs_flags = [len(set(column)) > 1 for column in words_by_position]

    def truncate_name(name: str, max_width: int, ellipsis: str) -> str:
        text = ""
        for word, differs in zip(_WORDS.split(name), word_differs_flags, strict=True):
            if differs:
                text += word
            elif not text.endswith(ellipsis):
                text = text.rstrip(_SEPARATORS) + ellipsis
        return text if ellipsis != text and len(text) <= max_width + len(ellipsis) else ""

    return truncate_name


def _cut_middle(name: str, max_width: int, ellipsis: str) -> str:
    return _keep_both_ends(name, max_width // 2, max_width - max_width // 2, ellipsis)


def _keep_end(name: str, max_width: int, ellipsis: str) -> str:
    return _keep_both_ends(name, 1, max_width - 1, ellipsis)


def _keep_start(name: str, max_width: int, ellipsis: str) -> str:
    return _keep_both_ends(name, max_width - 1, 1, ellipsis)


def _keep_both_ends(name: str, head_length: int, tail_length: int, ellipsis: str) -> str:
    return f"{name[:head_length]}{ellipsis}{name[-tail_length:]}" if head_length > 0 and tail_length > 0 else ""
