"""Bounded change logs that let caches update incrementally, for example after pods are added or removed."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Generic, TypeVar

from msgspec import Struct

from kschedctl.cluster.pods import PodRecord

T = TypeVar("T")

_LEAST: Final = 64
_PER_NODE: Final = 4
"""Above this many changes per node, recomputing all rows is cheaper than replaying the log."""


class PodMove(Struct, frozen=True):
    """A pod was added to a node (+1) or removed from it (-1)."""

    row: int
    pod: PodRecord
    """The pod with any labels added by binding. Its id may since have been reused by another pod."""
    sign: int


class ChangeLog(Generic[T]):
    """A log of recent changes. Undoing a change appends its inverse.

    The log is bounded, so its memory use does not grow with the number of trials.

    Args:
        most: The number of changes guaranteed to be retained. A reader that is further behind should
            recompute, which is cheaper at that point.
    """

    def __init__(self, most: int) -> None:
        self._most = most
        self._kept: list[T] = []
        self._dropped = 0
        self.end = 0
        """The total number of changes ever recorded."""

    def append(self, change: T) -> None:
        """Record a change."""
        self._kept.append(change)
        self.end += 1
        if len(self._kept) > 2 * self._most:
            self._forget()

    def extend(self, changes: Iterable[T]) -> None:
        """Record several changes."""
        self._kept += changes
        self.end = self._dropped + len(self._kept)
        if len(self._kept) > 2 * self._most:
            self._forget()

    def invalidate(self) -> None:
        """Make every reader recompute."""
        self.end += 1
        self._kept, self._dropped = [], self.end

    def _forget(self) -> None:
        dropped = len(self._kept) - self._most
        del self._kept[:dropped]
        self._dropped += dropped

    def since(self, seen: int) -> Sequence[T] | None:
        """Return the changes after the first `seen`, or None if some have been discarded."""
        return self._kept[seen - self._dropped :] if seen >= self._dropped else None

    def follow(self) -> Follower[T]:
        """Return a cursor at the end of the log."""
        return Follower(self, self.end)


class Follower(Struct, Generic[T]):
    """A cursor that has consumed the first `seen` changes of `log`."""

    log: ChangeLog[T]
    seen: int

    def news(self) -> Sequence[T] | None:
        """Consume the changes since the last call. None means that some were discarded: recompute everything."""
        found = self.log.since(self.seen)
        self.seen = self.log.end
        return found


def pod_moves(nodes: int) -> ChangeLog[PodMove]:
    """Create a log of pod moves sized for this number of nodes."""
    return ChangeLog(max(_LEAST, _PER_NODE * nodes))
