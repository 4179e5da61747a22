"""Bounded change logs that let caches update incrementally, for example after pods are added or removed."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Generic, TypeVar

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord

T = TypeVar("T")

_MIN_RETAINED_MOVES: Final = 64
_RETAINED_MOVES_PER_NODE: Final = 4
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
        min_retained: The number of changes guaranteed to be retained. A reader that is further behind should
            recompute, which is cheaper at that point.
    """

    def __init__(self, min_retained: int) -> None:
        self._min_retained = min_retained
        self._retained_changes: list[T] = []
        self._dropped_count = 0
        self.end = 0
        """The total number of changes ever recorded."""

    def append(self, change: T) -> None:
        """Record a change."""
        self._retained_changes.append(change)
        self.end += 1
        if len(self._retained_changes) > 2 * self._min_retained:
            self._drop_oldest()

    def extend(self, changes: Iterable[T]) -> None:
        """Record several changes."""
        self._retained_changes += changes
        self.end = self._dropped_count + len(self._retained_changes)
        if len(self._retained_changes) > 2 * self._min_retained:
            self._drop_oldest()

    def invalidate(self) -> None:
        """Make every reader recompute."""
        self.end += 1
        self._retained_changes = []
        self._dropped_count = self.end

    def _drop_oldest(self) -> None:
        drop_count = len(self._retained_changes) - self._min_retained
        del self._retained_changes[:drop_count]
        self._dropped_count += drop_count

    def since(self, position: int) -> Sequence[T] | None:
        """Return the changes after the first `position`, or None if some have been discarded."""
        return self._retained_changes[position - self._dropped_count :] if position >= self._dropped_count else None

    def cursor(self) -> LogCursor[T]:
        """Return a cursor at the end of the log."""
        return LogCursor(self, self.end)


class LogCursor(Struct, Generic[T]):
    """A cursor that has consumed the first `position` changes of `log`."""

    log: ChangeLog[T]
    position: int

    def read_new(self) -> Sequence[T] | None:
        """Consume the changes since the last call. None means that some were discarded: recompute everything."""
        changes = self.log.since(self.position)
        self.position = self.log.end
        return changes


def new_pod_move_log(node_count: int) -> ChangeLog[PodMove]:
    """Create a log of pod moves sized for this number of nodes."""
    return ChangeLog(max(_MIN_RETAINED_MOVES, _RETAINED_MOVES_PER_NODE * node_count))
