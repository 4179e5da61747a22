"""A single last-in, first-out undo journal for all state that scheduling decisions read."""

from __future__ import annotations

from collections.abc import Callable
from typing import NewType

Mark = NewType("Mark", int)


class Journal:
    """A stack of undo steps.

    To fork the state, take a mark, make changes, read the decisions, and undo to the mark.

    Attributes:
        revision: Identifies the state visible to plugins, and is restored by undo. Plugins return the same
            results as long as it is unchanged.
    """

    __slots__ = ("_last", "_undo", "revision")

    def __init__(self) -> None:
        self._undo: list[tuple[Callable[[], None], int]] = []
        self._last = 0
        self.revision = 0

    def __getstate__(self) -> tuple[None, dict[str, object]]:
        """Pickle without the undo steps. Marks are valid only for the original journal."""
        return None, {"_undo": [], "_last": self._last, "revision": self.revision}

    def record(self, undo: Callable[[], None], *, visible_to_plugins: bool = True) -> None:
        """Record how to undo a change.

        Pass `visible_to_plugins=False` if plugins cannot see it, to keep the revision.
        """
        self._undo.append((undo, self.revision))
        if visible_to_plugins:
            self._last += 1
            self.revision = self._last

    def mark(self) -> Mark:
        """Return the current position, for `undo_to`."""
        return Mark(len(self._undo))

    def forget(self) -> None:
        """Free the undo steps, which hold on to replaced tables. No earlier mark may be used afterward."""
        self._undo.clear()

    def undo_to(self, mark: Mark) -> None:
        """Undo every change since `mark`, newest first."""
        while len(self._undo) > mark:
            undo, revision = self._undo.pop()
            undo()
            self.revision = revision
