"""Pods that have a node reserved and are waiting for Permit plugins."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.apply_decision import PermitWait
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.queue.queued_pod import QueuedPod

MAX_TIMEOUTS = 2
"""In a run without an end time, a pod stops timing out after this many times. Pods could alternate forever."""


class WaitingPod(Struct, eq=False):
    """A pod that is waiting in Permit.

    Attributes:
        queued: Its queue entry.
        decision: The decision with its reserved node.
        deadlines: For each plugin that has not allowed it yet, the deadline and the timeout in seconds.
    """

    queued: QueuedPod
    decision: Decision
    deadlines: dict[str, tuple[float, float]]

    @property
    def earliest_deadline(self) -> tuple[float, float, str]:
        """The earliest deadline, with its timeout and plugin."""
        plugin, (deadline, timeout) = min(self.deadlines.items(), key=lambda plugin_deadline: plugin_deadline[1])
        return deadline, timeout, plugin


class WaitingPods:
    """The pods waiting in Permit, in order of arrival."""

    def __init__(self) -> None:
        self._waiting_by_id: dict[int, WaitingPod] = {}
        self._timeout_counts: dict[str, int] = {}

    def __contains__(self, pod: int) -> bool:
        return pod in self._waiting_by_id

    def add(self, pod: QueuedPod, decision: Decision, permit_waits: Mapping[str, PermitWait], now: float) -> None:
        """Start a pod's wait. `permit_waits` has the timeout of each plugin."""
        deadlines = {plugin: self._deadline(plugin, wait, now) for plugin, wait in permit_waits.items()}
        self._waiting_by_id[decision.pod.id] = WaitingPod(pod, decision, deadlines)

    def _deadline(self, plugin: str, wait: PermitWait, now: float) -> tuple[float, float]:
        linked = [self._waiting_by_id[pod].deadlines for pod in wait.times_out_with if pod in self._waiting_by_id]
        deadline = min([now + wait.seconds, *(deadlines[plugin][0] for deadlines in linked if plugin in deadlines)])
        return deadline, deadline - now

    def waiting_on(self, plugin: str) -> tuple[PodRecord, ...]:
        """Return the pods that are waiting for a plugin."""
        return tuple(pod.decision.pod for pod in self._waiting_by_id.values() if plugin in pod.deadlines)

    def allow(self, pod: int, plugin: str) -> WaitingPod | None:
        """Record that a plugin allows a pod. Return the pod if that ends its wait."""
        waiting_pod = self._waiting_by_id.get(pod)
        if waiting_pod is None or waiting_pod.deadlines.pop(plugin, None) is None or waiting_pod.deadlines:
            return None
        return self.remove(pod)

    def remove(self, pod: int) -> WaitingPod:
        """Remove a pod, regardless of the plugins that it waits for."""
        return self._waiting_by_id.pop(pod)

    def by_key(self, pod_key: str) -> WaitingPod | None:
        """Return a waiting pod by `namespace/name`, or None."""
        return next((pod for pod in self._waiting_by_id.values() if pod.queued.key == pod_key), None)

    def next_deadline(self, *, has_no_end_time: bool) -> float | None:
        """Return the next deadline. With `has_no_end_time`, skip pods that have reached `MAX_TIMEOUTS`."""
        pods = (pod for pod in self._waiting_by_id.values() if not has_no_end_time or self._may_time_out(pod))
        return min((pod.earliest_deadline[0] for pod in pods), default=None)

    def _may_time_out(self, waiting_pod: WaitingPod) -> bool:
        return self._timeout_counts.get(waiting_pod.queued.key, 0) < MAX_TIMEOUTS

    def pop_timed_out(self, now: float) -> list[WaitingPod]:
        """Remove and return the pods that have timed out."""
        timed_out_pod_ids = [pod_id for pod_id, pod in self._waiting_by_id.items() if pod.earliest_deadline[0] <= now]
        for pod in timed_out_pod_ids:
            pod_key = self._waiting_by_id[pod].queued.key
            self._timeout_counts[pod_key] = self._timeout_counts.get(pod_key, 0) + 1
        return [self.remove(pod) for pod in timed_out_pod_ids]
