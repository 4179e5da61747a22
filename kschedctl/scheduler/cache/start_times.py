"""Pod start times as integers, for ordering preemption victims."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Final

import numpy as np
import numpy.typing as npt

from kschedctl.objects.go_semantics import INT64_MAX, INT64_MIN
from kschedctl.scheduler.cache.pod_table import PodTableCursor

if TYPE_CHECKING:
    from kschedctl.scheduler.cache.state import ClusterState

NO_START_TIME: Final = INT64_MAX
"""Stands for "now" when a pod has no start time. It is later than every real start time."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_RFC3339 = re.compile(r"(\d{4}-\d\d-\d\d)[Tt](\d\d:\d\d:\d\d)(?:\.(\d+))?([Zz]|[+-]\d\d:\d\d)")


class StartTimes:
    """The start times of a cluster's pods, parsed lazily and once per distinct string."""

    def __init__(self, cluster: ClusterState) -> None:
        self._table = cluster.pods
        self._reader = PodTableCursor(cluster.pods)
        self._times: npt.NDArray[np.int64] = np.zeros(0, np.int64)
        self._status_updates_seen = 0

    @property
    def column(self) -> npt.NDArray[np.int64]:
        """int64 (P,): start times in nanoseconds since the Unix epoch, or NO_START for a pod without one."""
        removed, added = self._reader.read_changes()
        if removed or added:
            timestamps = [record.pod.status.start_time for record in added]
            time_by_text = {text: parse_start_time(text) for text in dict.fromkeys(timestamps)}
            added_times = np.fromiter(map(time_by_text.__getitem__, timestamps), np.int64, len(timestamps))
            self._times = np.append(self._times[: len(self._times) - len(removed)], added_times)
        for pod in set(self._table.status_update_log[self._status_updates_seen :]):
            if pod < len(self._times):  # otherwise it was removed
                self._times[pod] = parse_start_time(self._table.records[pod].pod.status.start_time)
        self._status_updates_seen = len(self._table.status_update_log)
        return self._times


def start_times(cluster: ClusterState, pods: npt.NDArray[np.int64] | Sequence[int]) -> npt.NDArray[np.int64]:
    """Return the nanoseconds since 1970 at which pods started, int64 (k,), or NO_START if a pod has no start time."""
    return cluster.extension(StartTimes, StartTimes).column[pods]


@lru_cache(maxsize=1 << 17)
def parse_start_time(text: str | None) -> int:
    """Parse an RFC 3339 time to nanoseconds since 1970. Return NO_START if it is missing or invalid.

    Times outside the years 1678 to 2262 are clamped to the int64 range.
    """
    match = _RFC3339.fullmatch(text or "")
    if match is None:
        return NO_START_TIME
    day, clock, fraction, zone = match.groups()
    try:
        moment = datetime.fromisoformat(f"{day}T{clock}{'+00:00' if zone in 'Zz' else zone}")
    except ValueError:
        return NO_START_TIME
    seconds = (moment - _EPOCH) // (moment.resolution * 1_000_000)
    nanoseconds = seconds * 1_000_000_000 + int((fraction or "0")[:9].ljust(9, "0"))
    return min(max(nanoseconds, INT64_MIN), NO_START_TIME - 1)
