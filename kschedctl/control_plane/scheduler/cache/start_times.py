"""Pod start times as integers, for ordering preemption victims."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodTableCursor
from kschedctl.objects.go.semantics import INT64_MAX, INT64_MIN

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.state import ClusterState

NO_START_TIME: Final = INT64_MAX
"""Stands for "now" when a pod has no start time. It is later than every real start time."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_RFC3339 = re.compile(r"(\d{4}-\d\d-\d\d)[Tt](\d\d:\d\d:\d\d)(?:\.(\d+))?([Zz]|[+-]\d\d:\d\d)")


class StartTimes:
    """The start times of a cluster's pods, parsed lazily and once per distinct string."""

    def __init__(self, cluster: ClusterState) -> None:
        self._pod_table = cluster.pods
        self._pod_cursor = PodTableCursor(cluster.pods)
        self._start_time_by_pod: Ints = np.zeros(0, np.int64)
        self._status_updates_seen = 0

    @property
    def column(self) -> Ints:
        """int64 (P,): start times in nanoseconds since the Unix epoch, or NO_START_TIME for a pod without one."""
        removed_records, added_records = self._pod_cursor.read_changes()
        if removed_records or added_records:
            timestamps = [pod_record.pod.status.start_time for pod_record in added_records]
            time_by_text = {text: parse_start_time(text) for text in dict.fromkeys(timestamps)}
            added_times = np.fromiter(map(time_by_text.__getitem__, timestamps), np.int64, len(timestamps))
            self._start_time_by_pod = np.append(
                self._start_time_by_pod[: len(self._start_time_by_pod) - len(removed_records)], added_times
            )
        for pod in set(self._pod_table.status_update_log[self._status_updates_seen :]):
            if pod < len(self._start_time_by_pod):  # otherwise it was removed
                self._start_time_by_pod[pod] = parse_start_time(self._pod_table.records[pod].pod.status.start_time)
        self._status_updates_seen = len(self._pod_table.status_update_log)
        return self._start_time_by_pod


def start_times(cluster: ClusterState, pods: Ints | Sequence[int]) -> Ints:
    """Return the nanoseconds since 1970 at which pods started, or NO_START_TIME: int64 (k,)."""
    return cluster.extension(StartTimes, StartTimes).column[pods]


@lru_cache(maxsize=1 << 17)
def parse_start_time(timestamp_text: str | None) -> int:
    """Parse an RFC 3339 time to nanoseconds since 1970. Return NO_START_TIME if it is missing or invalid.

    Times outside the years 1678 to 2262 are clamped to the int64 range.
    """
    timestamp_match = _RFC3339.fullmatch(timestamp_text or "")
    if timestamp_match is None:
        return NO_START_TIME
    date_text, time_of_day, second_fraction, utc_offset = timestamp_match.groups()
    try:
        offset = "+00:00" if utc_offset in "Zz" else utc_offset
        start_datetime = datetime.fromisoformat(f"{date_text}T{time_of_day}{offset}")
    except ValueError:
        return NO_START_TIME
    seconds = (start_datetime - _EPOCH) // (start_datetime.resolution * 1_000_000)
    nanoseconds = seconds * 1_000_000_000 + int((second_fraction or "0")[:9].ljust(9, "0"))
    return min(max(nanoseconds, INT64_MIN), NO_START_TIME - 1)
