"""Find which of many changes must be undone to unblock a workload, in few simulations.

This is like `git bisect`, but several changes can be at fault together. Suppose that B and D of the changes A to H
must both be undone. The shortest prefix that passes is A to D, so D is needed. With D always included, the shortest
prefix that passes is A to B, so B is needed. B and D pass without A, so they are the result.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from typing import Final, TypeVar

T = TypeVar("T")
Passes = Callable[[Sequence[T]], bool]
"""Runs a simulation with the given changes undone, and returns whether the workload is unblocked."""

_FIRST_SIZES: Final = (1, 2, 4, 16)
_MAX_TRIED_ALONE: Final = 4


def smallest_set(items: Sequence[T], passes: Passes[T], sizes: Iterable[int] = ()) -> list[T]:
    """Return items that pass together and of which each is needed, or an empty list if none are found.

    The likeliest items must come first, and the empty set must fail. Undoing one change can bring back an older fault,
    so all items together may fail although some pass. For that reason, growing prefixes are tried, including prefixes
    of the given `sizes`.
    """
    prefix_sizes = {min(size, len(items)) for size in (*_FIRST_SIZES, *sizes, len(items))} - {0}
    failing_size = 0
    for size in sorted(prefix_sizes):
        if passes(items[:size]):
            return _needed_items(items[:size], failing_size, passes)
        failing_size = size
    # The first item is in every prefix and may have spoiled them all, so the next few are tried alone.
    for item in items[1:_MAX_TRIED_ALONE]:
        if passes([item]):
            return [item]
    return []


def _needed_items(items: Sequence[T], failing_size: int, passes: Passes[T]) -> list[T]:
    """Reduce `items`, which pass together, to the needed ones. The first `failing_size` items are known to fail.

    The last item of the shortest passing prefix is needed. Each round keeps that item and searches the items before
    it.
    """
    needed: list[T] = []
    while True:
        size = _shortest_passing_size(items, needed, failing_size, passes)
        needed.insert(0, items[size - 1])
        items = items[: size - 1]
        failing_size = 0
        if not items or passes(needed):
            return needed


def _shortest_passing_size(items: Sequence[T], needed: Sequence[T], failing_size: int, passes: Passes[T]) -> int:
    """Return the length of the shortest prefix of `items` that passes together with `needed`, by binary search.

    The prefix of `failing_size` is known to fail and the whole list to pass, so neither is tried again.
    """

    def prefix_passes(size: int) -> bool:
        return passes([*items[:size], *needed])

    return bisect_left(range(len(items)), True, lo=failing_size + 1, key=prefix_passes)
