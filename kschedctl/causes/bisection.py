"""Find the fewest changes whose undoing makes a trial pass."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from typing import Final, TypeVar

T = TypeVar("T")
Passes = Callable[[Sequence[T]], bool]

_FIRST_SIZES: Final = (1, 2, 4, 16)


def smallest_set(items: Sequence[T], passes: Passes[T], sizes: Iterable[int] = ()) -> list[T]:
    """Return items that pass together and of which each is needed, or nothing. The empty set must fail.

    The likeliest items must come first. Undoing one change can bring back an older fault, so all items may fail
    although some pass. Growing prefixes are tried for that reason, including those of the given `sizes`.
    """
    failing_size = 0
    for size in sorted({min(size, len(items)) for size in (*_FIRST_SIZES, *sizes, len(items))} - {0}):
        if passes(items[:size]):
            return _reduced(items[:size], failing_size, passes)
        failing_size = size
    return next(([item] for item in items[1 : _FIRST_SIZES[2]] if passes([item])), [])


def _reduced(items: Sequence[T], failing_size: int, passes: Passes[T]) -> list[T]:
    """The last item of the shortest prefix that passes is needed. Keep it, and search those before it."""
    needed: list[T] = []
    while True:
        size = _shortest_prefix(items, needed, failing_size, passes)
        needed.insert(0, items[size - 1])
        items = items[: size - 1]
        failing_size = 0
        if not items or passes(needed):
            return needed


def _shortest_prefix(items: Sequence[T], needed: Sequence[T], failing_size: int, passes: Passes[T]) -> int:
    return bisect_left(range(len(items)), True, failing_size + 1, key=lambda size: passes([*items[:size], *needed]))
