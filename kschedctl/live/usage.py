"""List PodMetrics beside the other kinds. No result needs them, so no failure of the metrics API stops a read."""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from typing import Final

from kschedctl.errors import ClusterError
from kschedctl.live.connection import Connection, Response
from kschedctl.live.decoders import DECODE_ERRORS, PAGE_DECODER, Discovery
from kschedctl.live.errors import IncompleteResponse, error_message
from kschedctl.live.parallel import READER_THREAD_NAME
from kschedctl.objects.usage import METRICS_GROUP, METRICS_VERSIONS
from kschedctl.observer import Observer
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError
from kschedctl.sources.recorded.pod_metrics import SampleCollector

METRICS_WAIT_SECONDS: Final = 1.8
"""How long a read waits for the metrics API, if it has nothing else to wait for."""
_REQUEST_SECONDS: Final = 20.0
"""The list of a large cluster may take longer, as long as the other kinds do."""


def served_metrics_version(groups: Discovery) -> str | None:
    """Return the version of the metrics API to ask. If discovery lists no group at all, that is the usual one."""
    served = {f"{group.name}/{entry.version}" for group in groups.groups for entry in group.versions}
    served |= {f"{group.metadata.name}/{entry.version}" for group in groups.items for entry in group.versions}
    return next((version for version in METRICS_VERSIONS if version in served or not served), None)


class MetricsRequest:
    """One list of PodMetrics, which starts at once and is never retried. The API has no pages.

    Args:
        connection: The API server.
        api_version: The version of the metrics API.
        namespaces: Where to list, with "" for all namespaces. The next one is tried if a list is forbidden.
    """

    def __init__(self, connection: Connection, api_version: str, namespaces: list[str]) -> None:
        self._outcome: Response | str = "no response in time"
        self._deadline = time.monotonic() + METRICS_WAIT_SECONDS
        paths = [f"/apis/{api_version}/{f'namespaces/{name}/' if name else ''}pods" for name in namespaces]
        self._thread = threading.Thread(
            target=self._send, args=(connection, paths), name=READER_THREAD_NAME, daemon=True
        )
        self._thread.start()

    def _send(self, connection: Connection, paths: list[str]) -> None:
        try:
            for path in paths:
                self._outcome = response = connection.get(path, {}, _REQUEST_SECONDS)
                if response.status != 403:
                    return
        except (ClusterError, IncompleteResponse) as error:
            self._outcome = str(error)

    def add_to(self, collector: SampleCollector, observer: Observer) -> None:
        """Wait for the rest of the time limit, and add the samples. The observer gets a note about a failure."""
        self._thread.join(max(self._deadline - time.monotonic(), 0))
        if problem := _add_items(self._outcome, collector):
            observer.note(f"skipped pods.{METRICS_GROUP}: {problem}")


def _add_items(outcome: Response | str, collector: SampleCollector) -> str:
    """Add the well-formed samples of a response, and return what went wrong."""
    if isinstance(outcome, str):
        return outcome
    if outcome.status != 200:
        return f"{outcome.status} {error_message(outcome.body)}".rstrip()
    with suppress(*DECODE_ERRORS):
        malformed_count = 0
        for item in PAGE_DECODER.decode(outcome.body).items or ():
            try:
                collector.add(item)
            except SchemaMismatchError:
                malformed_count += 1
        return f"{malformed_count} malformed" if malformed_count else ""
    return "the response is not a list"
