"""Choose the parts of a document that fit on one screen. The rest is left to `-o wide`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.phrases import plural
from kschedctl.reports.document import (
    CAUSE_LABEL,
    CAVEAT_LABEL,
    GIVES_UP_LABEL,
    NEXT_STEP_LABEL,
    SETTING_LABEL,
    Checklist,
    Fact,
    FactList,
    HeatMap,
    ReasonsTable,
    RenderableBlock,
    TextLines,
)
from kschedctl.reports.output_media import OutputMedium
from kschedctl.reports.table import Table

SCREEN_WIDTH: Final = 80
SCREEN_LINES: Final = 24
"""A yes ends within this many lines, and a no has given its next step."""
FAILURE_LINES: Final = 40
_FIRST_ENTRIES: Final = 3
_LATER_CAUSES_LABEL: Final = "also"
_NOUNS: Final = {CAUSE_LABEL: "cause", _LATER_CAUSES_LABEL: "cause", NEXT_STEP_LABEL: "step", CAVEAT_LABEL: "caveat"}
_LEADING_LABELS: Final = (*_NOUNS, SETTING_LABEL, GIVES_UP_LABEL)
"""The facts that get their lines before all others."""
_FOOTER: Final = TextLines(["For the rest, use -o wide."], dim=True)


def fit_to_screen(
    blocks: Sequence[RenderableBlock], height: Callable[[RenderableBlock], int], head_lines: int, max_lines: int
) -> list[RenderableBlock]:
    """Return the blocks to print below `head_lines` lines.

    Causes, next steps and caveats get their lines first, then a heat map and the other facts, then the other blocks in
    order. Entries are shown whole or counted. The first cause, step and caveat, and all that a plan gives up, are
    always shown, even if they exceed the screen. Causes lose their tables, and then all but the first their details,
    before one is left out.
    """
    screen = _Screen(blocks, height, head_lines, max_lines)
    fitted = screen.fit()
    for shorten in (_without_tables, _without_details):
        if not screen.omits_causes or (shorter := list(map(shorten, blocks))) == list(blocks):
            continue
        screen = _Screen(shorter, height, head_lines, max_lines, is_shortened=True)
        blocks = shorter
        fitted = screen.fit()
    return fitted


def _without_tables(block: RenderableBlock) -> RenderableBlock:
    if not isinstance(block, FactList):
        return block
    return replace(block, facts=[replace(fact, table=None) for fact in block.facts])


def _without_details(block: RenderableBlock) -> RenderableBlock:
    if not isinstance(block, FactList):
        return block
    later = (
        replace(fact, nested_lines=fact.essential_lines) if fact.label == CAUSE_LABEL else fact
        for fact in block.facts[1:]
    )
    return replace(block, facts=[*block.facts[:1], *later])


class _Part(Struct, eq=False):
    """A block, or the `facts` with one label in it. The first `shown` of its `size` entries are printed."""

    block_index: int
    size: int
    facts: Sequence[Fact] = ()
    shown: int = 0

    @property
    def label(self) -> str | None:
        return self.facts[0].label if self.facts else None

    def shown_facts(self) -> Sequence[Fact]:
        if not self.facts or self.shown in (0, self.size):
            return self.facts[: self.shown]
        count = self.size - self.shown
        label = self.facts[0].label
        omitted_text = plural(count, f"more {_NOUNS[label]}") if label in _NOUNS else f"{count:,} more"
        return [*self.facts[: self.shown], Fact(label, [f"{omitted_text}, see -o wide"])]


class _Screen:
    def __init__(
        self,
        blocks: Sequence[RenderableBlock],
        height: Callable[[RenderableBlock], int],
        head_lines: int,
        max_lines: int,
        *,
        is_shortened: bool = False,
    ) -> None:
        self._is_shortened = is_shortened
        self._blocks = blocks
        self._height = height
        self._head_lines = head_lines
        self._max_lines = max_lines
        self._parts = [part for index, block in enumerate(blocks) for part in _parts(index, block)]
        self._heights = [0] * len(blocks)

    def fit(self) -> list[RenderableBlock]:
        for part in self._parts:
            if part.label == GIVES_UP_LABEL:
                self._show(part, part.size, is_required=True)
            elif part.facts and (part.label in _NOUNS or part.facts[0].is_required):
                is_heading = part.size > 1 and part.facts[0].texts[0].endswith(":")
                self._show(part, 1 + is_heading, is_required=True)
            elif isinstance(table := self._blocks[part.block_index], Table) and table.min_rows:
                self._show(part, min(table.min_rows, part.size), is_required=True)
        leading_causes = self._split_causes()
        growing = [part for part in self._parts if part.label in _NOUNS and part not in leading_causes]
        facts = [part for part in self._parts if part.facts and part.label not in _LEADING_LABELS]
        self._show_settings()
        for _ in range(_FIRST_ENTRIES - 1):  # they take turns, so that many of one kind cannot hide another kind
            growing = [part for part in growing if self._show_next(part)]
        maps = [part for part in self._parts if isinstance(self._blocks[part.block_index], HeatMap)]
        for part in (*maps, *facts):
            self._show(part, 1)
        for part in self._parts:
            block = self._blocks[part.block_index]
            if isinstance(block, Checklist | TextLines) or (isinstance(block, Table) and block.is_essential):
                self._grow(part, _FIRST_ENTRIES)
        while growing := [part for part in growing if self._show_next(part)]:
            pass
        for part in facts:
            self._grow(part, _FIRST_ENTRIES)
        for part in self._parts:
            block = self._blocks[part.block_index]
            if part.facts or isinstance(block, ReasonsTable) or (isinstance(block, Table) and block.is_essential):
                self._grow(part, part.size)
            else:
                self._show(part, part.size)
        shown_blocks = filter(None, map(self._shown_block, range(len(self._blocks))))
        return [*shown_blocks, *[_FOOTER] * self._needs_footer()]

    @property
    def omits_causes(self) -> bool:
        return any(part.shown < part.size for part in self._parts if part.label in (CAUSE_LABEL, _LATER_CAUSES_LABEL))

    def _needs_footer(self) -> bool:
        """Whether a part is left out, and no other part points to `-o wide` already."""
        is_cut = self._is_shortened or any(not part.shown for part in self._parts)
        return is_cut and all(part.shown in (0, part.size) for part in self._parts)

    def _split_causes(self) -> list[_Part]:
        """Show and return the causes that leave the first next step on the screen. The others follow the steps."""
        causes = next((part for part in self._parts if part.label == CAUSE_LABEL), None)
        steps = next((part for part in self._parts if part.label == NEXT_STEP_LABEL), None)
        if causes is None or steps is None or steps.block_index != causes.block_index:
            return []
        while self._show_next(causes):
            if self._head_lines + sum(self._heights[: steps.block_index + 1]) > SCREEN_LINES:
                self._show(causes, causes.shown - 1, is_required=True)
                break
        if later_facts := [replace(fact, label=_LATER_CAUSES_LABEL) for fact in causes.facts[causes.shown :]]:
            later = _Part(causes.block_index, len(later_facts), later_facts)
            all_facts = causes.facts
            self._parts.insert(self._parts.index(steps) + 1, later)
            causes.size = causes.shown
            causes.facts = all_facts[: causes.shown]
            if not self._show(later, 1):
                self._parts.remove(later)
                causes.size = len(all_facts)
                causes.facts = all_facts
        return [causes]

    def _show_settings(self) -> None:
        """Show the settings of as many causes as leave the first next step on the screen."""
        for part in (part for part in self._parts if part.label == SETTING_LABEL):
            while self._show_next(part):
                if self._head_lines + sum(self._heights[: part.block_index + 1]) > SCREEN_LINES:
                    self._show(part, part.shown - 1, is_required=True)
                    break

    def _grow(self, part: _Part, max_entries: int) -> None:
        if part.shown < part.size <= min(max_entries, self._max_lines) and self._show(part, part.size):
            return
        while part.shown < max_entries and self._show_next(part):
            pass

    def _show_next(self, part: _Part) -> bool:
        return part.shown < part.size and self._show(part, part.shown + 1)

    def _show(self, part: _Part, entry_count: int, *, is_required: bool = False) -> bool:
        """Show this many entries of a part, unless the screen would overflow."""
        previous_count = part.shown
        part.shown = entry_count
        heights = list(self._heights)
        block = self._shown_block(part.block_index)
        heights[part.block_index] = self._height(block) if block else 0
        footer_lines = 2 * self._needs_footer()
        if is_required or self._head_lines + sum(heights) + footer_lines <= self._max_lines:
            self._heights = heights
            return True
        part.shown = previous_count
        return False

    def _shown_block(self, index: int) -> RenderableBlock | None:
        block = self._blocks[index]
        parts = [part for part in self._parts if part.block_index == index]
        if not any(part.shown for part in parts):
            return None
        if isinstance(block, FactList):
            return replace(block, facts=[fact for part in parts for fact in part.shown_facts()])
        if isinstance(block, Table | ReasonsTable):
            return replace(block, limits={OutputMedium.TABLE: parts[0].shown})
        return block


def _parts(index: int, block: RenderableBlock) -> list[_Part]:
    if isinstance(block, FactList):
        groups = (list(_entries(group)) for _, group in groupby(block.facts, lambda fact: fact.label))
        return [_Part(index, len(facts), facts) for facts in groups if facts]
    if isinstance(block, Table | ReasonsTable):
        row_count = len(block.rows if isinstance(block, Table) else block.groups)
        return [_Part(index, min(row_count, block.limits.get(OutputMedium.TABLE, row_count)))] if row_count else []
    return [_Part(index, 1)]


def _entries(facts: Iterable[Fact]) -> Iterator[Fact]:
    for fact in facts:
        is_one_entry = fact.has_details or fact.is_required or fact.label == SETTING_LABEL
        yield from [fact] if is_one_entry else (Fact(fact.label, [text]) for text in fact.texts)
