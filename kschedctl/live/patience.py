"""Retry requests with exponential backoff, within an overall deadline."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping
from math import inf
from typing import Final

from kschedctl.errors import ClusterError
from kschedctl.live.connection import Connection, Response
from kschedctl.live.trouble import (
    LostAnswer,
    NoConnection,
    Unavailable,
    impersonation,
    said_in,
    status_of,
    unauthorized,
    unreachable,
)
from kschedctl.observer import SILENT, Observer

_BUSY: Final = 429
_FAILED: Final = frozenset({500, 502, 503, 504})
_FIRST_PAUSE: Final = 0.5
_LONGEST_PAUSE: Final = 8.0
_FAILURES_SECONDS: Final = 30.0
"""How long to retry server errors for a required request. The server may be starting."""
_OPTIONAL_SECONDS: Final = 8.0
"""How long to retry an optional request."""


class Stopped(Exception):
    """The read was canceled by another thread."""


class PatientReader:
    """Sends requests and retries transient failures.

    Args:
        connection: The API server.
        seconds: The time limit for all requests together.
        request_seconds: The time limit for one request.
        clock: Returns monotonic seconds.
        observer: Receives a warning for each distinct failure that is retried.
    """

    def __init__(
        self,
        connection: Connection,
        seconds: float,
        request_seconds: float = 30.0,
        clock: Callable[[], float] = time.monotonic,
        observer: Observer = SILENT,
    ) -> None:
        self.connection = connection
        self._seconds = seconds
        self._request_seconds = request_seconds
        self._clock = clock
        self._observer = observer
        self._end = clock() + seconds
        self._stop = threading.Event()
        self._reached = False
        self._warned: set[str] = set()
        self._failing: set[str] = set()

    def stop(self) -> None:
        """Cancel all reads at their next request or pause."""
        self._stop.set()

    def get(self, path: str, query: Mapping[str, str] | None = None, *, optional: bool = False) -> Response:
        """Return the first response that is not retryable. Optional requests give up sooner.

        Raises:
            Unavailable: This request keeps failing, although others may succeed.
            ClusterError: The server is unreachable, rejects the credentials, or misses the deadline.
            Stopped: `stop` was called.
        """
        pause, begin = _FIRST_PAUSE, self._clock()
        while True:
            advised = 0.0
            try:
                answer = self._ask(path, query or {})
            except NoConnection as error:
                trouble, patience = str(error), inf
            except LostAnswer as error:
                trouble, patience = str(error), _OPTIONAL_SECONDS if optional else inf
            else:
                if answer.status != _BUSY and answer.status not in _FAILED:
                    return answer
                trouble = f"{answer.status} {said_in(answer.body)}".rstrip()
                advised = _retry_after(answer.headers)
                patience = _OPTIONAL_SECONDS if optional else _FAILURES_SECONDS
                patience = inf if answer.status == _BUSY else patience
            wait = max(pause, advised)
            if self._clock() + wait >= begin + (0 if optional and self._is_failing(path) else patience):
                self._failing.add(_group(path))
                raise Unavailable(f"{self.connection}: GET {path} keeps failing: {trouble}")
            self._wait(wait, path, trouble)
            pause = min(2 * pause, _LONGEST_PAUSE)

    def _ask(self, path: str, query: Mapping[str, str]) -> Response:
        try:
            answer = self.connection.get(path, query, self._time_for_one(path))
        except NoConnection as error:
            if self._reached:
                raise
            raise unreachable(str(self.connection), str(error)) from None
        self._reached = True
        if answer.status == 401:
            raise unauthorized(str(self.connection))
        if answer.status == 403 and self.connection.acts_as:
            message = status_of(answer.body).message
            if "impersonate" in message:
                raise impersonation(str(self.connection), self.connection.acts_as, message)
        return answer

    def _is_failing(self, path: str) -> bool:
        """Return whether retries already failed for this API group, which one backend serves."""
        return _group(path) in self._failing

    def _time_for_one(self, path: str) -> float:
        if self._stop.is_set():
            raise Stopped
        left = self._end - self._clock()
        if left <= 0:
            raise self._out_of_time(path, "request not sent")
        return min(left, self._request_seconds)

    def _wait(self, pause: float, path: str, trouble: str) -> None:
        left = self._end - self._clock()
        if pause >= left:
            raise self._out_of_time(path, trouble)
        if trouble not in self._warned:
            self._warned.add(trouble)
            limit = "" if left == inf else f" for up to {left:.0f}s"
            self._observer.warning(f"{self.connection}: GET {path}: {trouble}; retrying{limit}")
        if self._stop.wait(pause):
            raise Stopped

    def _out_of_time(self, path: str, trouble: str) -> ClusterError:
        return ClusterError(
            f"{self.connection}: GET {path} timed out after {self._seconds:g}s: {trouble}",
            hint="check that the cluster is reachable, or increase --timeout",
        )


def _group(path: str) -> str:
    """Return the API group prefix of a path, such as `/apis/policy`."""
    return "/".join(path.split("/")[:3])


def _retry_after(headers: Mapping[str, str]) -> float:
    """Return the Retry-After delay in seconds. The date form is ignored."""
    text = headers.get("Retry-After", "")
    return min(float(text), 4 * _LONGEST_PAUSE) if text.isdecimal() else 0.0
