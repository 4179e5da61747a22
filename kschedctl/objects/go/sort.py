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

    def sort(self, range_start: int, range_end: int, bad_pivots_left: int) -> None:
        """Sort [a, b), falling back to heapsort after `bad_pivots_left` unbalanced partitions."""
        was_balanced = was_partitioned = True
        while (length := range_end - range_start) > INSERTION_LIMIT:
            if bad_pivots_left == 0:
                self._heap_sort(range_start, range_end)
                return
            if not was_balanced:
                self._break_patterns(range_start, length)
                bad_pivots_left -= 1
            pivot, sorted_hint = self._choose_pivot(range_start, range_end)
            if sorted_hint is _SortedHint.DECREASING:
                self._items[range_start:range_end] = self._items[range_start:range_end][::-1]
                pivot = (range_end - 1) - (pivot - range_start)
                sorted_hint = _SortedHint.INCREASING
            if (
                was_balanced
                and was_partitioned
                and sorted_hint is _SortedHint.INCREASING
                and self._partial_insertion_sort(range_start, range_end)
            ):
                return
            if range_start > 0 and not self._less(range_start - 1, pivot):
                range_start = self._partition_equal(range_start, range_end, pivot)
                continue
            pivot_index, was_partitioned = self._partition(range_start, range_end, pivot)
            left_length = pivot_index - range_start
            right_length = range_end - pivot_index
            was_balanced = min(left_length, right_length) >= length // 8
            if left_length < right_length:
                self.sort(range_start, pivot_index, bad_pivots_left)
                range_start = pivot_index + 1
            else:
                self.sort(pivot_index + 1, range_end, bad_pivots_left)
                range_end = pivot_index
        self._insertion_sort(range_start, range_end)

    def _insertion_sort(self, range_start: int, range_end: int) -> None:
        for i in range(range_start + 1, range_end):
            j = i
            while j > range_start and self._less(j, j - 1):
                self._swap(j, j - 1)
                j -= 1

    def _heap_sort(self, range_start: int, range_end: int) -> None:
        length = range_end - range_start
        for root in range((length - 1) // 2, -1, -1):
            self._sift_down(root, length, range_start)
        for end in range(length - 1, -1, -1):
            self._swap(range_start, range_start + end)
            self._sift_down(0, end, range_start)

    def _sift_down(self, root: int, length: int, heap_start: int) -> None:
        while (child := 2 * root + 1) < length:
            if child + 1 < length and self._less(heap_start + child, heap_start + child + 1):
                child += 1
            if not self._less(heap_start + root, heap_start + child):
                return
            self._swap(heap_start + root, heap_start + child)
            root = child

    def _break_patterns(self, range_start: int, length: int) -> None:
        xorshift_state = length
        mask = (1 << length.bit_length()) - 1
        start = range_start + 2 * (length // 4) - 1
        for position in range(start, start + 3):
            xorshift_state ^= (xorshift_state << 13) & _MASK64
            xorshift_state ^= xorshift_state >> 7
            xorshift_state ^= (xorshift_state << 17) & _MASK64
            swap_offset = xorshift_state & mask
            if swap_offset >= length:
                swap_offset -= length
            self._swap(position, range_start + swap_offset)

    def _choose_pivot(self, range_start: int, range_end: int) -> tuple[int, _SortedHint]:
        length = range_end - range_start
        i, j, k = (range_start + length // 4 * quarter for quarter in (1, 2, 3))
        swap_counter = [0]
        if length >= 50:
            i = self._median(i - 1, i, i + 1, swap_counter)
            j = self._median(j - 1, j, j + 1, swap_counter)
            k = self._median(k - 1, k, k + 1, swap_counter)
        j = self._median(i, j, k, swap_counter)
        max_swaps = 12
        sorted_hint = {0: _SortedHint.INCREASING, max_swaps: _SortedHint.DECREASING}.get(
            swap_counter[0], _SortedHint.UNKNOWN
        )
        return j, sorted_hint

    def _median(self, x: int, y: int, z: int, swap_counter: list[int]) -> int:
        if self._less(y, x):
            swap_counter[0] += 1
            x, y = y, x
        if self._less(z, y):
            swap_counter[0] += 1
            y, z = z, y
        if self._less(y, x):
            swap_counter[0] += 1
            x, y = y, x
        return y

    def _partial_insertion_sort(self, range_start: int, range_end: int) -> bool:
        """Return whether the range is sorted after at most five repairs."""
        i = range_start + 1
        for _ in range(5):
            while i < range_end and not self._less(i, i - 1):
                i += 1
            if i == range_end:
                return True
            if range_end - range_start < 50:
                return False
            self._swap(i, i - 1)
            if i - range_start >= 2:
                for j in range(i - 1, 0, -1):
                    if not self._less(j, j - 1):
                        break
                    self._swap(j, j - 1)
            if range_end - i >= 2:
                for j in range(i + 1, range_end):
                    if not self._less(j, j - 1):
                        break
                    self._swap(j, j - 1)
        return False

    def _partition_equal(self, range_start: int, range_end: int, pivot: int) -> int:
        """Move the items that equal the pivot to the front, and return the index where the rest begin."""
        self._swap(range_start, pivot)
        i = range_start + 1
        j = range_end - 1
        while True:
            while i <= j and not self._less(range_start, i):
                i += 1
            while i <= j and self._less(range_start, j):
                j -= 1
            if i > j:
                return i
            self._swap(i, j)
            i = i + 1
            j = j - 1

    def _partition(self, range_start: int, range_end: int, pivot: int) -> tuple[int, bool]:
        """Partition around the pivot. Return its index and whether the range was already partitioned."""
        self._swap(range_start, pivot)
        i = range_start + 1
        j = range_end - 1
        already_partitioned = True
        while True:
            while i <= j and self._less(i, range_start):
                i += 1
            while i <= j and not self._less(j, range_start):
                j -= 1
            if i > j:
                self._swap(j, range_start)
                return j, already_partitioned
            self._swap(i, j)
            i = i + 1
            j = j - 1
            already_partitioned = False
