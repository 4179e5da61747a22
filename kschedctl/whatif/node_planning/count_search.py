"""Find in the packing model how many nodes a pool needs, be they those that stay or those that replace it."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from kschedctl.whatif.node_planning.bisection import first_passing, last_passing
from kschedctl.whatif.node_planning.estimated_risk import FEW_ORDERS, EstimatedRisk


class CountSearch:
    """Tries the counts from `lowest` to `highest` in some `step`s.

    `risk_with` returns what seems to fail in a number of orders with a count.
    """

    def __init__(
        self, risk_with: Callable[[int, int], EstimatedRisk | None], lowest: int, highest: int, step: int
    ) -> None:
        self._risk_with = risk_with
        self._counts = [lowest, *reversed(range(highest, lowest, -step))]

    def _risk(self, orders: int, index: int) -> EstimatedRisk | None:
        return self._risk_with(orders, self._counts[index])

    def _index(self, count: int) -> int:
        return min(bisect_left(self._counts, count), len(self._counts) - 1)

    def fewest(self, start: int) -> int | None:
        """Return the lowest count that passes a few orders, if any does. It is likely to be near `start`."""
        if (count := self.raised(start, FEW_ORDERS)) != self._counts[index := self._index(start)]:
            return count
        return self._counts[last_passing(partial(self._risk, FEW_ORDERS), index, 0)]

    def raised(self, count: int, orders: int) -> int | None:
        """Return the lowest count from one on that passes a number of orders, if any does."""
        index = first_passing(partial(self._risk, orders), self._index(count), len(self._counts) - 1)
        return None if index is None else self._counts[index]

    def limit(self, count: int, orders: int) -> EstimatedRisk | None:
        """Return what seems to fail with the next lower count. If that lacks several nodes, one fewer may not fail."""
        if not (index := bisect_left(self._counts, count)):
            return None
        risk = self._risk(orders, index - 1)
        return replace(risk, needs_bad_luck=True) if risk and self._counts[index - 1] < count - 1 else risk
