"""A pod's entry in the scheduling queue, like upstream QueuedPodInfo."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord


class Subqueue(StrEnum):
    """The part of the queue that holds a pod."""

    ACTIVE = "Active"
    """It is ready to be scheduled, in QueueSort order."""
    BACKOFF = "Backoff"
    """It is retried when its backoff ends, or earlier if the scheduler is idle."""
    UNSCHEDULABLE = "Unschedulable"
    """It is retried after a relevant cluster event, or after five minutes. Gated pods are also here."""


class QueuedPod(Struct, eq=False):
    """A queued or in-flight pod.

    Attributes:
        record: The queue's version of the pod.
        timestamp: When it was added or last failed.
        unschedulable_plugins: The plugins that rejected or gated it. Empty after an error.
        gating_plugin: The plugin that gates it, or "".
        unschedulable_count: The total number of attempts that plugins rejected.
        consecutive_errors_count: The number of consecutive attempts that ended in an error.
        attempts: The number of scheduling attempts.
        subqueue: The part of the queue that holds it, or None while it is in flight.
        key: Its `namespace/name`.
        initial_attempt_timestamp: When it first entered the active queue, or 0.
        event_count_at_failure: The queue's event count when its group last failed, or -1.
    """

    record: PodRecord
    timestamp: int
    unschedulable_plugins: frozenset[str] = frozenset()
    gating_plugin: str = ""
    unschedulable_count: int = 0
    consecutive_errors_count: int = 0
    attempts: int = 0
    subqueue: Subqueue | None = None
    _move_count: int = 0
    """Incremented on each move, which makes older heap entries stale."""
    key: str = ""
    initial_attempt_timestamp: int = 0
    event_count_at_failure: int = -1

    def __post_init__(self) -> None:
        self.key = self.record.full_name

    @property
    def failure_count(self) -> int:
        """The failure count that determines its backoff."""
        return self.consecutive_errors_count or self.unschedulable_count
