"""The states of a queue entry."""

from __future__ import annotations

from enum import Enum, auto


class MemberState(Enum):
    """The state of a group member in the scheduling queue."""

    ACTIVE = auto()
    """Ready to be scheduled."""
    GATED = auto()
    """Rejected by PreEnqueue."""
    BACKING_OFF = auto()
    """Failed to schedule and is waiting for its backoff to expire."""
    OUT = auto()
    """Popped from the queue."""
