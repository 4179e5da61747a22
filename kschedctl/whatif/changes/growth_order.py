"""Share a growth between workloads with the same nodes, so that their total is right although replicas are whole."""

from __future__ import annotations

import heapq
import zlib
from bisect import bisect_left
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.workloads.workload import WorkloadKey

_WHOLE: Final = 10**8
"""Shares are whole multiples of its inverse, so that 10% of 30 is exactly 3."""


class PodSize(Struct, frozen=True):
    """What one replica requests of a resource, the pool in which most replicas run, and the nodes they can use."""

    pool: str
    resource: str
    amount: int
    nodes: frozenset[str]


class GrowthBasis(Struct, frozen=True):
    """What a growth must know about the cluster before it. `growth_basis.py` measures that.

    Attributes:
        sizes: The workloads that share a growth with the others on their nodes. Any other rounds up.
        limits: The growth in percent beyond which one of them rounds up too. It is 0 if its next replica is blocked.
    """

    sizes: Mapping[WorkloadKey, PodSize] = {}
    limits: Mapping[WorkloadKey, float] = {}


class GrowthOrder:
    """The order in which some workloads get further replicas. A growth takes the shortest prefix that reaches it.

    Replica k of a workload that has n ranks at (k - 0.5) / n, as in the Sainte-Laguë method. It waits until rounding
    up would add it, and comes first once rounding down would.

    Args:
        sizes: The replica count of each workload, and what one of its pods requests. Both are positive.
    """

    def __init__(self, sizes: Mapping[WorkloadKey, tuple[int, int]]) -> None:
        # A hash breaks ties, so that the first namespaces of the alphabet do not get all the growth.
        self._keys = sorted(sizes, key=lambda key: (zlib.crc32(str(key).encode()), key))
        self._index = {key: index for index, key in enumerate(self._keys)}
        self._sizes = [sizes[key] for key in self._keys]
        self._total = sum(replicas * size for replicas, size in self._sizes)
        self._covered = 0
        self._starts: list[list[int]] = [[] for _ in self._keys]
        """For each further replica of each workload, the requests of all replicas before it."""
        self._waiting = [(0, index) for index in range(len(self._keys))]
        self._by_rank: list[tuple[float, int, int]] = []
        self._by_deadline: list[tuple[float, int, int]] = []

    def added(self, key: WorkloadKey, percent: float) -> int:
        """Return how many replicas a workload gains. That never falls as the percentage rises."""
        share = round(percent * _WHOLE / 100)
        wanted = -(-self._total * share // _WHOLE)
        while self._covered < wanted:
            self._extend()
        index = self._index[key]
        return max(bisect_left(self._starts[index], wanted), self._sizes[index][0] * share // _WHOLE)

    def _extend(self) -> None:
        while self._waiting and self._waiting[0][0] <= self._covered:
            _, index = heapq.heappop(self._waiting)
            number = len(self._starts[index]) + 1
            heapq.heappush(self._by_rank, ((number - 0.5) / self._sizes[index][0], index, number))
            heapq.heappush(self._by_deadline, (self._due_at(index, number), index, number))
        for queue in (self._by_rank, self._by_deadline):
            while queue[0][2] <= len(self._starts[queue[0][1]]):  # taken from the other queue
                heapq.heappop(queue)
        is_overdue = self._by_deadline[0][0] <= self._covered
        _, index, number = (self._by_deadline if is_overdue else self._by_rank)[0]
        self._starts[index].append(self._covered)
        self._covered += self._sizes[index][1]
        heapq.heappush(self._waiting, (self._due_at(index, number), index))

    def _due_at(self, index: int, number: int) -> int:
        """Return the growth of the total requests at which a workload's own share is that many replicas."""
        return -(-self._total * number // self._sizes[index][0])
