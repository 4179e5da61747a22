"""Go's unstable sort (pdqsort), reproducing the exact order of `sort.Slice` and `sort.Sort`.

The order of equally important victims and of equally sized PVCs depends on the algorithm. The comparison is
also inconsistent: each of two pods without a start time is "less" than the other. Only following the
algorithm step by step gives kube-scheduler's result.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from typing import Generic, TypeVar

T = TypeVar("T")

INSERTION_LIMIT = 12
"""Ranges up to this length are sorted by plain insertion sort."""

_MASK64 = 2**64 - 1


class _SortedHint(Enum):
    UNKNOWN = auto()
    INCREASING = auto()
    DECREASING = auto()


def go_sort(items: list[T], less: Callable[[T, T], bool]) -> None:
    """Sort in place by `less`, which need not be a consistent order."""
    _PdqSorter(items, less).sort(0, len(items), len(items).bit_length())


class _PdqSorter(Generic[T]):
    def __init__(self, items: list[T], less: Callable[[T, T], bool]) -> None:
        self._items = items
        self._compare = less

    def _less(self, i: int, j: int) -> bool:
        return self._compare(self._items[i], self._items[j])

    def _swap(self, i: int, j: int) -> None:
        items = self._items
        items[i], items[j] = items[j], items[i]

    def sort(self, a: int, b: int, limit: int) -> None:
        """Sort [a, b), falling back to heapsort after `limit` unbalanced partitions."""
        balanced = partitioned = True
        while (length := b - a) > INSERTION_LIMIT:
            if limit == 0:
                self._heap_sort(a, b)
                return
            if not balanced:
                self._break_patterns(a, length)
                limit -= 1
            pivot, hint = self._choose_pivot(a, b)
            if hint is _SortedHint.DECREASING:
                self._items[a:b] = self._items[a:b][::-1]
                pivot = (b - 1) - (pivot - a)
                hint = _SortedHint.INCREASING
            if (
                balanced
                and partitioned
                and hint is _SortedHint.INCREASING
                and self._partial_insertion_sort(a, b)
            ):
                return
            if a > 0 and not self._less(a - 1, pivot):
                a = self._partition_equal(a, b, pivot)
                continue
            middle, partitioned = self._partition(a, b, pivot)
            left, right = middle - a, b - middle
            balanced = min(left, right) >= length // 8
            if left < right:
                self.sort(a, middle, limit)
                a = middle + 1
            else:
                self.sort(middle + 1, b, limit)
                b = middle
        self._insertion_sort(a, b)

    def _insertion_sort(self, a: int, b: int) -> None:
        for i in range(a + 1, b):
            j = i
            while j > a and self._less(j, j - 1):
                self._swap(j, j - 1)
                j -= 1

    def _heap_sort(self, a: int, b: int) -> None:
        length = b - a
        for root in range((length - 1) // 2, -1, -1):
            self._sift_down(root, length, a)
        for end in range(length - 1, -1, -1):
            self._swap(a, a + end)
            self._sift_down(0, end, a)

    def _sift_down(self, root: int, length: int, first: int) -> None:
        while (child := 2 * root + 1) < length:
            if child + 1 < length and self._less(first + child, first + child + 1):
                child += 1
            if not self._less(first + root, first + child):
                return
            self._swap(first + root, first + child)
            root = child

    def _break_patterns(self, a: int, length: int) -> None:
        random, mask = length, (1 << length.bit_length()) - 1
        start = a + 2 * (length // 4) - 1
        for position in range(start, start + 3):
            random ^= (random << 13) & _MASK64
            random ^= random >> 7
            random ^= (random << 17) & _MASK64
            other = random & mask
            if other >= length:
                other -= length
            self._swap(position, a + other)

    def _choose_pivot(self, a: int, b: int) -> tuple[int, _SortedHint]:
        length = b - a
        i, j, k = (a + length // 4 * quarter for quarter in (1, 2, 3))
        swaps = [0]
        if length >= 50:
            i = self._median(i - 1, i, i + 1, swaps)
            j = self._median(j - 1, j, j + 1, swaps)
            k = self._median(k - 1, k, k + 1, swaps)
        j = self._median(i, j, k, swaps)
        max_swaps = 12
        hint = {0: _SortedHint.INCREASING, max_swaps: _SortedHint.DECREASING}.get(
            swaps[0], _SortedHint.UNKNOWN
        )
        return j, hint

    def _median(self, x: int, y: int, z: int, swaps: list[int]) -> int:
        if self._less(y, x):
            swaps[0] += 1
            x, y = y, x
        if self._less(z, y):
            swaps[0] += 1
            y, z = z, y
        if self._less(y, x):
            swaps[0] += 1
            x, y = y, x
        return y

    def _partial_insertion_sort(self, a: int, b: int) -> bool:
        """Return whether the range is sorted after at most five repairs."""
        i = a + 1
        for _ in range(5):
            while i < b and not self._less(i, i - 1):
                i += 1
            if i == b:
                return True
            if b - a < 50:
                return False
            self._swap(i, i - 1)
            if i - a >= 2:
                for j in range(i - 1, 0, -1):
                    if not self._less(j, j - 1):
                        break
                    self._swap(j, j - 1)
            if b - i >= 2:
                for j in range(i + 1, b):
                    if not self._less(j, j - 1):
                        break
                    self._swap(j, j - 1)
        return False

    def _partition_equal(self, a: int, b: int, pivot: int) -> int:
        """Move the items that equal the pivot to the front, and return the index where the rest begin."""
        self._swap(a, pivot)
        i, j = a + 1, b - 1
        while True:
            while i <= j and not self._less(a, i):
                i += 1
            while i <= j and self._less(a, j):
                j -= 1
            if i > j:
                return i
            self._swap(i, j)
            i, j = i + 1, j - 1

    def _partition(self, a: int, b: int, pivot: int) -> tuple[int, bool]:
        """Partition around the pivot. Return its index and whether the range was already partitioned."""
        self._swap(a, pivot)
        i, j = a + 1, b - 1
        already_partitioned = True
        while True:
            while i <= j and self._less(i, a):
                i += 1
            while i <= j and not self._less(j, a):
                j -= 1
            if i > j:
                self._swap(j, a)
                return j, already_partitioned
            self._swap(i, j)
            i, j = i + 1, j - 1
            already_partitioned = False
