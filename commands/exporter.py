"""Serve the metrics of `check --listen`, and check again at an interval."""

from __future__ import annotations

import gc
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from threading import Event, Lock
from typing import ClassVar, Final
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer

from kschedctl.errors import UsageError
from kschedctl.reports.check.model import Check
from kschedctl.reports.masking import masked
from kschedctl.writers.prometheus import Gauge, Gauges, client, report_gauges

from .errors import ExitCode, run_guarded
from .messages import print_stderr

_MAX_CONNECTIONS: Final = 32


class MetricsHandler(WSGIRequestHandler):
    """Keeps idle or slow clients from using up the file descriptors, which the check needs too."""

    timeout: ClassVar[float | None] = 10.0
    _connections: ClassVar[dict[socket.socket, None]] = {}
    _lock: ClassVar[Lock] = Lock()

    def handle(self) -> None:
        """Answer one request. Beyond the limit, the oldest connection gives way, so a scrape always gets through."""
        with self._lock:
            self._connections[self.connection] = None
            for oldest in list(self._connections)[:-_MAX_CONNECTIONS]:
                del self._connections[oldest]
                with suppress(OSError):  # its client has already left
                    oldest.shutdown(socket.SHUT_RDWR)
        try:
            with suppress(TimeoutError, ConnectionError):
                super().handle()
        finally:
            with self._lock:
                self._connections.pop(self.connection, None)

    def log_message(self, *_: object) -> None:
        """Log no requests."""


def parse_address(text: str) -> tuple[str, int]:
    """Split `[HOST:]PORT`. The host is the loopback address unless it is given."""
    host, _, port = text.rpartition(":")
    if not (port.isascii() and port.isdecimal() and len(port) <= 5 and int(port) < 2**16):
        raise UsageError(f"invalid --listen address {text!r}", hint="Use PORT or HOST:PORT, such as 0.0.0.0:9464.")
    return host.strip("[]") or "127.0.0.1", int(port)


class Exporter:
    """The metrics of the last successful run, and whether a later one has failed."""

    def __init__(self, run_check: Callable[[], Check]) -> None:
        self._run_check = run_check
        self._results = list[Gauge]()
        self._succeeded_at = 0.0
        self.collector = Gauges([])
        self._publish(is_stale=True)

    def refresh(self) -> None:
        """Run the check. An error is printed, and leaves the earlier results in place."""

        def run() -> int:
            self._results = report_gauges(masked(self._run_check()))
            self._succeeded_at = datetime.now(UTC).timestamp()
            return 0

        if (exit_code := run_guarded(run, [])) == ExitCode.INTERRUPTED:
            sys.exit(exit_code)
        self._publish(is_stale=exit_code != 0)
        gc.collect()  # a cluster is full of reference cycles, and nothing collects while the exporter waits

    def _publish(self, *, is_stale: bool) -> None:
        self.collector.gauges = [
            Gauge("check_stale", "1 if the last check failed, or none has finished yet.", {(): is_stale}),
            Gauge("check_last_success_timestamp_seconds", "When a check last finished.", {(): self._succeeded_at}),
            *self._results,
        ]


def start_server(address: tuple[str, int], collector: Gauges) -> WSGIServer:
    """Serve a collector's metrics in a thread.

    Raises:
        UsageError: The address cannot be bound.
    """
    registry = client().CollectorRegistry()
    registry.register(collector)
    host, port = address
    try:
        server: WSGIServer = client().start_http_server(port, host, registry)[0]
    except (OSError, UnicodeError) as error:
        raise UsageError(f"cannot listen on {host}:{port}: {error}", hint="Choose another --listen address.") from None
    server.RequestHandlerClass = MetricsHandler
    print_stderr(f"serving metrics at http://{f'[{host}]' if ':' in host else host}:{server.server_port}/metrics")
    return server


def serve(address: tuple[str, int], interval: float, run_check: Callable[[], Check]) -> None:
    """Serve metrics until the process is stopped. See `start_server` for the errors."""
    exporter = Exporter(run_check)
    with start_server(address, exporter.collector):
        while True:
            exporter.refresh()
            Event().wait(interval)
