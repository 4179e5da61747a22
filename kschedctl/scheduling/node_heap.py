"""A heap of scored nodes that mirrors Go's `container/heap`, so ties break as in kube-scheduler."""

from __future__ import annotations

from collections.abc import Iterable

ScoredNode = tuple[int, int]
"""`(total score, node)`, with a node number chosen by the caller."""


class NodeHeap:
    """A max-heap of nodes by total score. The sequence of swaps determines the order of ties."""

    def __init__(self, nodes: Iterable[ScoredNode]) -> None:
        """Heapify nodes given in search order."""
        self._nodes = list(nodes)
        for index in range(len(self._nodes) // 2 - 1, -1, -1):
            self._sift_down(index, len(self._nodes))

    def __len__(self) -> int:
        return len(self._nodes)

    @property
    def nodes(self) -> list[ScoredNode]:
        """The nodes in heap array order."""
        return list(self._nodes)

    def pop(self) -> ScoredNode:
        """Remove and return the highest-scoring node."""
        last = len(self._nodes) - 1
        self._nodes[0], self._nodes[last] = self._nodes[last], self._nodes[0]
        self._sift_down(0, last)
        return self._nodes.pop()

    def _sift_down(self, index: int, count: int) -> None:
        while (child := 2 * index + 1) < count:
            if child + 1 < count and self._nodes[child + 1][0] > self._nodes[child][0]:
                child += 1
            if self._nodes[child][0] <= self._nodes[index][0]:
                return
            self._nodes[index], self._nodes[child] = self._nodes[child], self._nodes[index]
            index = child
