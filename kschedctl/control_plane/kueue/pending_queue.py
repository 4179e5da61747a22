"""The pending workloads of one ClusterQueue (upstream `cache/queue/cluster_queue.go`)."""

from __future__ import annotations

from heapq import heapify, heappop, heappush
from itertools import count

from kschedctl.control_plane.kueue.workload_info import WorkloadInfo


class PendingQueue:
    """Workloads by priority and age.

    Attributes:
        inadmissible: Those that are set aside until quota is freed.
        sticky: One that has preempted others. It stays first, so that no other takes the freed quota.
    """

    def __init__(self) -> None:
        self._heap: list[tuple[bool, int, int, str, int, WorkloadInfo]] = []
        self._sequence = count()
        self.inadmissible: list[WorkloadInfo] = []
        self.sticky: WorkloadInfo | None = None

    def __len__(self) -> int:
        """Return the number of workloads that are not set aside."""
        return len(self._heap)

    @property
    def head(self) -> WorkloadInfo | None:
        """The next workload to try."""
        return self._heap[0][-1] if self._heap else None

    def push(self, workload: WorkloadInfo) -> None:
        """Add a workload."""
        order = workload is not self.sticky, -workload.priority, workload.queued_at, workload.uid
        heappush(self._heap, (*order, next(self._sequence), workload))

    def pop(self) -> WorkloadInfo:
        """Remove the head and return it."""
        return heappop(self._heap)[-1]

    def remove(self, workload: WorkloadInfo) -> None:
        """Forget a workload, if it is here."""
        self._heap = [item for item in self._heap if item[-1] is not workload]
        heapify(self._heap)
        self.inadmissible = [other for other in self.inadmissible if other is not workload]

    def retry_inadmissible(self) -> None:
        """Queue the workloads that were set aside."""
        for workload in self.inadmissible:
            self.push(workload)
        self.inadmissible = []
