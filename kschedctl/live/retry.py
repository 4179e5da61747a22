"""Retry requests with exponential backoff, within an overall deadline."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping
from email.utils import parsedate_to_datetime
from math import inf
from typing import Final

from kschedctl.errors import ClusterError
from kschedctl.live.connection import Connection, Response
from kschedctl.live.errors import (
    IncompleteResponse,
    NoConnection,
    Unavailable,
    decode_status,
    error_message,
    impersonation_error,
    unauthorized_error,
    unreachable_error,
)
from kschedctl.observer import SILENT, Observer

_TOO_MANY_REQUESTS: Final = 429
_SERVER_ERRORS: Final = frozenset({500, 502, 503, 504})
_INITIAL_BACKOFF: Final = 0.5
_MAX_BACKOFF: Final = 8.0
_MAX_RETRY_AFTER: Final = 32.0
_REQUIRED_RETRY_SECONDS: Final = 30.0
"""How long to retry server errors for a required request. The server may be starting."""
_OPTIONAL_RETRY_SECONDS: Final = 8.0
"""How long to retry an optional request."""
_OPTIONAL_THROTTLED_SECONDS: Final = 30.0
"""The same after a 429. That lasts if a kind's watch cache cannot start, as with a broken conversion webhook."""
_MAX_CLOCK_ERROR_SECONDS: Final = 30.0
"""A smaller difference between the clocks changes no result."""


class Stopped(Exception):
    """The read was canceled by another thread."""


class RetryingReader:
    """Sends requests and retries transient failures.

    Args:
        connection: The API server.
        timeout_seconds: The time limit for all requests together.
        request_seconds: The time limit for one request.
        clock: Returns monotonic seconds.
        observer: Receives a warning for each distinct failure that is retried.

    Attributes:
        clock_offset: By how many seconds the server's clock is ahead of this machine's, if that matters.
    """

    def __init__(
        self,
        connection: Connection,
        timeout_seconds: float,
        request_seconds: float = 30.0,
        clock: Callable[[], float] = time.monotonic,
        observer: Observer = SILENT,
    ) -> None:
        self.connection = connection
        self.clock_offset = 0.0
        self._timeout = timeout_seconds
        self._request_seconds = request_seconds
        self._clock = clock
        self._observer = observer
        self._deadline = clock() + timeout_seconds
        self._stop_event = threading.Event()
        self._has_connected = False
        self._warned_failures: set[str] = set()
        self._failing_groups: set[str] = set()

    def stop(self) -> None:
        """Cancel all reads at their next request or pause."""
        self._stop_event.set()

    def get(self, path: str, query: Mapping[str, str] | None = None, *, optional: bool = False) -> Response:
        """Return the first response that is not retryable. Optional requests give up sooner.

        Raises:
            Unavailable: This request keeps failing, although others may succeed.
            ClusterError: The server is unreachable, rejects the credentials, or misses the deadline.
            Stopped: `stop` was called.
        """
        backoff = _INITIAL_BACKOFF
        start_time = self._clock()
        while True:
            retry_after = 0.0
            try:
                response = self._get_once(path, query or {})
            except NoConnection as error:
                failure_reason = str(error)
                retry_seconds = inf
            except IncompleteResponse as error:
                failure_reason = str(error)
                retry_seconds = _OPTIONAL_RETRY_SECONDS if optional else inf
            else:
                if response.status != _TOO_MANY_REQUESTS and response.status not in _SERVER_ERRORS:
                    return response
                failure_reason = f"{response.status} {error_message(response.body)}".rstrip()
                retry_after = _retry_after(response.headers)
                if retry_after > _MAX_BACKOFF:
                    failure_reason += f" (Retry-After: {retry_after:.0f}s)"
                retry_seconds = self._retry_seconds(response.status, start_time, optional=optional)
            wait_seconds = max(backoff, min(retry_after, _MAX_RETRY_AFTER))
            budget = 0 if optional and self._is_failing(path) else retry_seconds
            if self._clock() + wait_seconds >= start_time + budget:
                self._failing_groups.add(_api_group_path(path))
                raise Unavailable(f"{self.connection}: GET {path} keeps failing: {failure_reason}")
            self._wait(wait_seconds, path, failure_reason, start_time + budget)
            backoff = min(2 * backoff, _MAX_BACKOFF)

    def try_once(self, path: str, max_seconds: float = inf) -> bytes:
        """Return the body of a successful response, or nothing if the request fails or the time is up."""
        try:
            response = self._get_once(path, {}, max_seconds)
        except (ClusterError, IncompleteResponse):
            return b""
        return response.body if response.status == 200 else b""

    def _retry_seconds(self, status: int, start_time: float, *, optional: bool) -> float:
        """Return how long to retry a status. An optional request leaves half of the remaining time to the others."""
        is_throttled = status == _TOO_MANY_REQUESTS
        if not optional:
            return inf if is_throttled else _REQUIRED_RETRY_SECONDS
        max_seconds = _OPTIONAL_THROTTLED_SECONDS if is_throttled else _OPTIONAL_RETRY_SECONDS
        return min(max_seconds, (self._deadline - start_time) / 2)

    def _get_once(self, path: str, query: Mapping[str, str], max_seconds: float = inf) -> Response:
        try:
            response = self.connection.get(path, query, min(self._request_timeout(path), max_seconds))
        except NoConnection as error:
            if self._has_connected:
                raise
            raise unreachable_error(str(self.connection), str(error)) from None
        if not self._has_connected:
            self.clock_offset = _clock_offset(response.headers)
        self._has_connected = True
        if response.status == 401:
            raise unauthorized_error(str(self.connection))
        if response.status == 403 and self.connection.impersonated:
            message = decode_status(response.body).message
            if "impersonate" in message:
                raise impersonation_error(str(self.connection), self.connection.impersonated, message)
        return response

    def _is_failing(self, path: str) -> bool:
        """Return whether retries already failed for this API group, which one backend serves."""
        return _api_group_path(path) in self._failing_groups

    def _request_timeout(self, path: str) -> float:
        if self._stop_event.is_set():
            raise Stopped
        remaining_seconds = self._deadline - self._clock()
        if remaining_seconds <= 0:
            raise self._timeout_error(path, "request not sent")
        return min(remaining_seconds, self._request_seconds)

    def _wait(self, backoff: float, path: str, failure_reason: str, end_time: float) -> None:
        remaining_seconds = self._deadline - self._clock()
        if remaining_seconds <= _INITIAL_BACKOFF:
            raise self._timeout_error(path, failure_reason)
        if backoff >= remaining_seconds:
            raise ClusterError(
                f"{self.connection}: GET {path} failed: {failure_reason}; "
                f"another attempt would exceed the timeout of {self._timeout:g}s",
                hint="try again later, or increase --timeout",
            )
        if failure_reason not in self._warned_failures:
            self._warned_failures.add(failure_reason)
            max_seconds = min(remaining_seconds, end_time - self._clock())
            time_limit_text = "" if max_seconds == inf else f" for up to {max_seconds:.0f}s"
            self._observer.warning(f"{self.connection}: GET {path}: {failure_reason}; retrying{time_limit_text}")
        if self._stop_event.wait(backoff):
            raise Stopped

    def _timeout_error(self, path: str, failure_reason: str) -> ClusterError:
        return ClusterError(
            f"{self.connection}: GET {path} timed out after {self._timeout:g}s: {failure_reason}",
            hint="check that the cluster is reachable, or increase --timeout",
        )


def _api_group_path(path: str) -> str:
    """Return the API group prefix of a path, such as `/apis/policy`."""
    return "/".join(path.split("/")[:3])


def _clock_offset(headers: Mapping[str, str]) -> float:
    """Compare the Date header of a response that has just arrived with this machine's time."""
    try:
        offset = parsedate_to_datetime(headers.get("Date", "")).timestamp() - time.time()
    except (ValueError, OverflowError):
        return 0.0
    return offset if abs(offset) > _MAX_CLOCK_ERROR_SECONDS else 0.0


def _retry_after(headers: Mapping[str, str]) -> float:
    """Return the Retry-After delay in seconds. The date form is ignored."""
    header_value = headers.get("Retry-After", "")
    return float(header_value) if header_value.isdecimal() else 0.0
