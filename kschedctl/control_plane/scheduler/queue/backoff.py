"""The backoff between a pod's failed scheduling attempts."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.control_plane.scheduler.queue.clock import SECOND


class Backoff(Struct, frozen=True):
    """The backoff settings.

    Attributes:
        initial_seconds: Seconds after the first failure.
        max_seconds: The maximum in seconds. 0 disables backoff.
        pop_from_backoff_q: Whether SchedulerPopFromBackoffQ is on. Times are then truncated to whole seconds, and
            an idle scheduler pops pods from the backoff queue early.
    """

    initial_seconds: int = 1
    max_seconds: int = 10
    pop_from_backoff_q: bool = True

    @classmethod
    def from_configuration(cls, configuration: SchedulerConfiguration) -> Backoff:
        """Read the settings from a scheduler configuration."""
        return cls(
            configuration.pod_initial_backoff_seconds,
            configuration.pod_max_backoff_seconds,
            configuration.gates.enabled("SchedulerPopFromBackoffQ"),
        )

    def calculate_backoff_duration(self, failure_count: int) -> int:
        """Return the backoff in microseconds. It doubles with each failure, up to the maximum."""
        if failure_count == 0 or self.max_seconds == 0:
            return 0
        doublings = failure_count - 1
        if self.initial_seconds > self.max_seconds >> doublings:
            return self.max_seconds * SECOND
        return (self.initial_seconds << doublings) * SECOND

    def expiry(self, failed_at: int, failure_count: int) -> int:
        """Return when the backoff ends, or -1 if there is none."""
        duration = self.calculate_backoff_duration(failure_count)
        return self._align_to_window(failed_at + duration) if duration else -1

    def has_ended(self, expiry: int, now: int) -> bool:
        """Return whether a backoff is over.

        With `pop_from_backoff_q`, it includes the whole second in which it ends.
        """
        return expiry < self._align_to_window(now)

    def _align_to_window(self, time_microseconds: int) -> int:
        return time_microseconds // SECOND * SECOND if self.pop_from_backoff_q else time_microseconds
