"""Simulated time for the retries and deadlines of API requests."""

import threading

import pytest

from kschedctl.live import snapshot
from kschedctl.live.retry import RetryingReader

NEVER = 3600.0
"""A timeout in seconds that outlasts the watchdog for hanging tests."""


class RetryClock:
    """A clock for each thread that advances only when the thread sends a request or pauses before a retry.

    Attributes:
        latency: How long each request takes.
        pauses: The length of every pause.
        latest: When the last pause of any thread ended.
        request_timeouts: The timeout of the first request for each path.
        expiring: The paths whose requests really time out. Other requests wait for their response.
    """

    def __init__(self) -> None:
        self.latency = 0.0
        self.pauses: list[float] = []
        self.latest = 0.0
        self.request_timeouts: dict[str, float] = {}
        self.expiring: set[str] = set()
        self._thread = threading.local()
        self._lock = threading.Lock()

    def now(self) -> float:
        return getattr(self._thread, "now", 0.0)

    def advance(self, seconds: float) -> None:
        self._thread.now = self.now() + seconds

    def pause(self, seconds: float) -> None:
        self.advance(seconds)
        with self._lock:
            self.pauses.append(seconds)
            self.latest = max(self.latest, self.now())


def install(monkeypatch: pytest.MonkeyPatch) -> RetryClock:
    """Make snapshots in this process use a new simulated clock."""
    clock = RetryClock()

    class StopEvent(threading.Event):
        def wait(self, timeout):
            clock.pause(timeout)
            return self.is_set()

    class Reader(RetryingReader):
        def __init__(self, *args, **kwargs):
            super().__init__(*args, clock=clock.now, **kwargs)
            self._stop_event = StopEvent()

        def _request_timeout(self, path):
            seconds = super()._request_timeout(path)
            clock.request_timeouts.setdefault(path, seconds)
            clock.advance(clock.latency)
            return seconds if path in clock.expiring else NEVER

    monkeypatch.setattr(snapshot, "RetryingReader", Reader)
    return clock
