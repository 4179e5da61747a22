"""Keep new NodeClaims sorted by pod count, with ties in the order that Go's unstable sort leaves them."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from functools import lru_cache
from typing import Final, Generic, TypeVar

from kschedctl.objects.go.sort import INSERTION_LIMIT, go_sort

T = TypeVar("T")

_MIN_PARTIAL_INSERTION_LENGTH: Final = 50
"""From this length, Go repairs a nearly sorted list by insertion, provided that its pivot samples are in order."""


class ClaimOrder(Generic[T]):
    """Karpenter sorts the whole list for every pod. Only one entry has changed, so one move usually does the same."""

    def __init__(self) -> None:
        self.items: list[T] = []
        self._pod_counts: list[int] = []

    def append(self, claim: T) -> None:
        """Add an item that has one pod."""
        target_index = bisect_right(self._pod_counts, 1)
        self.items.append(claim)
        self._pod_counts.append(1)
        self._sort(len(self.items) - 1, target_index)

    def increment(self, claim: T) -> None:
        """Count another pod for an item."""
        index = self.items.index(claim)
        self._pod_counts[index] += 1
        self._sort(index, bisect_left(self._pod_counts, self._pod_counts[index], index + 1) - 1)

    def _sort(self, index: int, target_index: int) -> None:
        """Sort the list, given that a stable sort would move the entry at `index` to `target_index`."""
        if index == target_index:
            return
        claims = self.items
        pod_counts = self._pod_counts
        quarter_length = len(claims) // 4
        if len(claims) <= INSERTION_LIMIT or (
            len(claims) >= _MIN_PARTIAL_INSERTION_LENGTH
            and all(abs(index - quarter_length * n) > 1 for n in (1, 2, 3))
        ):
            claims.insert(target_index, claims.pop(index))
        else:
            ranks = {pod_count: rank for rank, pod_count in enumerate(sorted(set(pod_counts)))}
            claims[:] = map(claims.__getitem__, _go_sort_permutation(tuple(map(ranks.__getitem__, pod_counts))))
        pod_counts.insert(target_index, pod_counts.pop(index))


@lru_cache(maxsize=256)
def _go_sort_permutation(ranks: tuple[int, ...]) -> tuple[int, ...]:
    permutation = list(range(len(ranks)))
    go_sort(permutation, lambda left, right: ranks[left] < ranks[right])
    return tuple(permutation)
