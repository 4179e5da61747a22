"""Group and order causes, so that a screen names as many different ones as it can."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from typing import TypeVar

from kschedctl.objects.grouping import group_pairs

Item = TypeVar("Item")
Cells = TypeVar("Cells", bound=tuple[Hashable, ...])


def grouped(items: Iterable[Item], key: Callable[[Item], Hashable]) -> list[list[Item]]:
    """Group items by a key, in the order of their first appearance."""
    return list(group_pairs((key(item), item) for item in items).values())


def rows_by_cells(members: Iterable[Item], shown_cells: Callable[[Item], Cells]) -> dict[Cells, list[Item]]:
    """Group members into the rows of a table, in the order of their first appearance.

    `shown_cells` returns all that a row says about one member, apart from its name and what is summed. Print those
    cells and no others, so that each is true of every member.
    """
    return group_pairs((shown_cells(member), member) for member in members)


def taking_turns(items: Iterable[Item], key: Callable[[Item], Hashable]) -> list[Item]:
    """Order items so that the first of each key precedes the second of any."""
    ranked_items = (ranked for group in grouped(items, key) for ranked in enumerate(group))
    return [item for _, item in sorted(ranked_items, key=lambda ranked: ranked[0])]
