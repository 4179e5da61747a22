"""The simulated clock."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Final

SECOND: Final = 1_000_000
"""One second in microseconds, the unit of `Clock.microseconds`."""

EPOCH: Final = datetime(2026, 1, 1, tzinfo=UTC)
"""The default start time of a run."""


class Clock:
    """The time since the start of a run.

    Each event and cycle advances `microseconds` by one microsecond. Timestamps are therefore unique, and pods of
    equal priority leave the queue in order of arrival.

    Attributes:
        seconds: The current time as shown in the event log.
        microseconds: The current time in microseconds, strictly increasing between events.
    """

    def __init__(self, epoch: datetime = EPOCH) -> None:
        self.seconds = 0.0
        self.microseconds = 0
        self._epoch = epoch
        self._last_timestamp: tuple[int, str] | None = None

    def advance_to(self, seconds: float) -> None:
        """Advance to a time, which must not be in the past."""
        self.seconds = seconds
        self.microseconds = max(self.microseconds, round(seconds * SECOND))

    def tick(self) -> None:
        """Advance by one microsecond."""
        self.microseconds += 1

    def timestamp(self, after: float = 0.0) -> str:
        """Return the API timestamp for `after` seconds from now, truncated to whole seconds."""
        seconds = int(self.seconds + after)
        if self._last_timestamp is None or self._last_timestamp[0] != seconds:
            try:
                date_time = self._epoch + timedelta(seconds=seconds)
            except OverflowError:
                date_time = datetime.max.replace(tzinfo=UTC)
            self._last_timestamp = (seconds, date_time.strftime("%Y-%m-%dT%H:%M:%SZ"))
        return self._last_timestamp[1]

    def seconds_until(self, timestamp: str) -> float | None:
        """Return the seconds from the start of the run to a timestamp, or None if it is invalid."""
        try:
            date_time = datetime.fromisoformat(timestamp.replace("Z", "+00:00"))
        except ValueError:
            return None
        return (date_time.astimezone(UTC) - self._epoch).total_seconds()
