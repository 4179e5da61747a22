"""Replay timed pod arrivals and cluster changes, and measure how long pods wait."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, TypeGuard

from msgspec import Struct
from msgspec.structs import replace as with_fields

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.start_times import NO_START_TIME, parse_start_time
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.scheduler.framework.plugin import AnyPlugin
from kschedctl.scheduler.queue.event_log import EventType, RunEvent
from kschedctl.scheduler.queue.queued_pod import Subqueue
from kschedctl.scheduler.queue.timed_changes import TimedChange
from kschedctl.scheduler.queue.timeline_entries import apply_entry
from kschedctl.simulation.apply import apply_object, delete_workload
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.nodes import add_nodes, remove_nodes
from kschedctl.simulation.scheduler.arrivals import Arrival
from kschedctl.simulation.scheduler.in_flight import InFlightLoop
from kschedctl.simulation.scheduler.loop import ReportingOptions
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.tracked_pod import PodOrigin, TrackedPod
from kschedctl.workloads import WORKLOAD_TYPES, Workload

_NANOSECONDS: Final = 1_000_000_000


class ReplaySettings(Struct, frozen=True):
    """Replay options.

    Attributes:
        arrivals: Timed changes, in addition to the cluster's pending pods.
        until: When to stop, in seconds. None runs until no events remain.
    """

    arrivals: Sequence[Arrival] = ()
    until: float | None = None


class QueueLength(Struct, frozen=True):
    """The number of queued pods at a moment when the scheduler is idle.

    Attributes:
        at: Seconds since the start.
        backoff: Pods in the backoff queue.
        unschedulable: Pods waiting for a cluster event.
        gated: Pods held by a PreEnqueue plugin.
    """

    at: float
    backoff: int
    unschedulable: int
    gated: int


class PodWait(Struct, frozen=True):
    """How long a pod waited.

    Attributes:
        tracked_pod: The pod.
        arrived: When it arrived, in seconds since the start.
        scheduled: When it was first bound, if ever.
        attempts: The number of scheduling attempts.
    """

    tracked_pod: TrackedPod
    arrived: float
    scheduled: float | None
    attempts: int


class StillQueuedPod(Struct, frozen=True):
    """A pod that is still queued when the replay ends.

    Attributes:
        tracked_pod: The pod.
        sub_queue: The part of the queue that holds it.
        gated: Whether a PreEnqueue plugin holds it.
        plugins: The plugins that rejected or gated it. Empty after an error.
    """

    tracked_pod: TrackedPod
    sub_queue: Subqueue
    gated: bool
    plugins: tuple[AnyPlugin, ...]


class QueueResult(Struct, frozen=True):
    """The result of a replay.

    Attributes:
        waits: The waiting time of each pod, in order of arrival.
        lengths: The queue lengths after each change.
        waiting: The pods still queued at the end.
        remaining_events: The number of changes and pod terminations that were due after the end.
        seconds: The simulated duration.
    """

    waits: Sequence[PodWait]
    lengths: Sequence[QueueLength]
    waiting: Sequence[StillQueuedPod]
    remaining_events: int
    seconds: float


class _PodTimes(Struct):
    arrived: float
    scheduled: float | None = None
    attempts: int = 0


class ReplayLoop(InFlightLoop):
    """Creates pods at their times.

    Pending pods arrive at their `creationTimestamp`. Pods from manifests and changes arrive with the last of them.
    """

    skips_futile_retries = False  # the report counts attempts

    def __init__(self, replay: ReplaySettings, informer: Informer, reporting: ReportingOptions) -> None:
        api_state, cluster = informer.api_state, informer.session.cluster
        self._times: dict[TrackedPod, _PodTimes] = {}
        self._durations: dict[TrackedPod, float] = {}
        self._lengths: list[QueueLength] = []
        self._recorded_owners = {
            (arrival.pod.namespace, name)
            for arrival in replay.arrivals
            if arrival.pod and (owner := arrival.pod.metadata.controller)
            for name in (owner.name, owner.name.rpartition("-")[0])  # the owner's own Deployment or CronJob
        }
        self._start_time = _replay_start(informer.session, replay.arrivals)
        delayed, api_state.watch.created = (
            [tracked_pod for tracked_pod in api_state.watch.created if not tracked_pod.withdrawn],
            [],
        )
        super().__init__(informer, reporting, datetime.fromtimestamp(int(self._start_time), UTC))
        self._until, informer.bind = replay.until, self._bind
        for record in cluster.pods.records:  # an arrival may refer to any pod
            if record.pod.node_name:
                self._run.track_running_pod(record)
        for arrival in replay.arrivals:
            self._schedule_at(arrival.at.offset_from(self._start_time), partial(self._on_arrival, arrival))
        offsets = {tracked_pod: self._creation_offset(tracked_pod) for tracked_pod in delayed}
        last_offset = max(filter(None, offsets.values()), default=0.0)
        for tracked_pod, offset in offsets.items():
            del api_state.tracked_pods[tracked_pod]
            if tracked_pod.record is not None:
                cluster.drop_nomination(tracked_pod.record.id)
            self._schedule_at(last_offset if offset is None else offset, partial(self._submit, tracked_pod))

    def _schedule_at(self, seconds: float, action: Callable[[], None]) -> None:
        self._run.add_timed_change(TimedChange(max(seconds, self._run.clock.seconds), lambda _: action()))

    def _creation_offset(self, tracked_pod: TrackedPod) -> float | None:
        created_ns = (
            parse_start_time(tracked_pod.pod.metadata.creation_timestamp)
            if tracked_pod.was_pending
            else NO_START_TIME
        )
        return None if created_ns == NO_START_TIME else created_ns / _NANOSECONDS - self._start_time

    def _submit(self, tracked_pod: TrackedPod) -> None:
        if not tracked_pod.withdrawn:
            self._api_state.tracked_pods[tracked_pod] = None
            self._api_state.watch.created.append(tracked_pod)

    def _sync(self) -> None:
        for tracked_pod in self._api_state.watch.created:
            if tracked_pod.origin is not PodOrigin.PREEMPTED:
                self._times.setdefault(tracked_pod, _PodTimes(self._run.clock.seconds))
        super()._sync()

    def _on_arrival(self, arrival: Arrival) -> None:
        api_state, pod = self._api_state, arrival.pod
        if pod is None:
            self._apply_action(arrival.action)
        elif api_state.pod(pod_key(pod)) is not None:
            message = f"pods {pod.name!r} already exists"
            api_state.tracked_pods[
                TrackedPod(
                    pod, None, api_state.workload_of(pod), PodOrigin.NEW, Outcome.INVALID, None, message
                )
            ] = None
        else:
            tracked_pod = api_state.create_pod(pod)
            if arrival.duration is not None:
                self._durations[tracked_pod] = arrival.duration
            if arrival.end is not None:
                self._schedule_at(
                    arrival.end.offset_from(self._start_time),
                    partial(self._end_pod, tracked_pod, tracked_pod.key),
                )

    def _apply_action(self, action: Mapping[str, Any]) -> None:
        """Apply a create, update, patch or delete entry. Everything except a pod goes through the world."""
        api, api_state = self._run.api, self._api_state
        apply_entry(action, api, self._session.admission)
        for write in list(api.watch_events):
            match write.old, write.new:
                case (AdmittedPod(), _) | (_, AdmittedPod()):
                    continue
                case None, Node() as node:
                    add_nodes(api_state, node, 1)
                case Node() as node, None:
                    remove_nodes(api_state, [node])
                case (_, Node() as new) | (None, PersistentVolume() | PersistentVolumeClaim() as new):
                    apply_object(api_state, new)
                case _, new if self._has_controller(new):
                    apply_object(api_state, new)
                case old, None if self._has_controller(old):
                    delete_workload(api_state, old)
                case _, TopLevel() as new:
                    api_state.put(new)
                case TopLevel() as old, None:
                    api_state.drop(old)
            api.watch_events.remove(write)
        for reconcile in self._informer.reconcilers:
            reconcile(api_state)

    def _has_controller(self, obj: object) -> TypeGuard[Workload]:
        """Return whether an object is a workload whose pods are not among the arrivals, as they are in a recording."""
        return isinstance(obj, WORKLOAD_TYPES) and (obj.namespace, obj.name) not in self._recorded_owners

    def _end_pod(self, tracked_pod: TrackedPod, key: Key) -> None:
        """Complete a running pod, or delete one that is still pending. Its task stays in the report."""
        api_state, pod = self._api_state, self._api_state.pod(key)
        if pod is None or api_state.tracked_by_key.get(key) is not tracked_pod:
            return
        if not tracked_pod.placed:
            tracked_pod.message = (
                f"it was still pending at its end time, {self._run.clock.seconds:g} s after the start"
            )
        api_state.finish_pod(pod)

    def _on_event(self, event: RunEvent) -> None:
        if (tracked_pod := self._find_tracked(event.pod)) is not None and tracked_pod in self._times:
            self._times[tracked_pod].attempts += event.event_type in (EventType.SCHEDULED, EventType.FAILED)
        super()._on_event(event)

    def _bind(self, tracked_pod: TrackedPod, record: PodRecord, node: str) -> None:
        now, times = self._run.clock.seconds, self._times.get(tracked_pod) or _PodTimes(0)
        times.scheduled = now if times.scheduled is None else times.scheduled
        if tracked_pod in self._durations:
            self._schedule_at(
                now + self._durations[tracked_pod], partial(self._end_pod, tracked_pod, tracked_pod.key)
            )
        self._api_state.bind(tracked_pod, record, node)

    def _on_rest(self) -> None:
        queue, gated = self._run.queue, self._run.gated_count
        lengths = QueueLength(
            self._run.clock.seconds, queue.backoff_count, queue.unschedulable_count - gated, gated
        )
        previous = self._lengths[-1] if self._lengths else None
        if previous is not None and with_fields(lengths, at=previous.at) == previous:
            return
        if previous is not None and previous.at == lengths.at:
            self._lengths.pop()
        self._lengths.append(lengths)

    @property
    def queue_result(self) -> QueueResult:
        """The waiting times and queue lengths."""
        waits = [
            PodWait(tracked_pod, times.arrived, times.scheduled, times.attempts)
            for tracked_pod in self._api_state.tracked_pods
            if (times := self._times.get(tracked_pod)) is not None
            and tracked_pod.outcome is not Outcome.INVALID
        ]
        until = self.seconds if self._until is None else self._until
        return QueueResult(
            waits, self._lengths, list(self._still_queued()), self._run.outstanding_change_count, until
        )

    def _still_queued(self) -> Iterable[StillQueuedPod]:
        for tracked_pod in self._api_state.tracked_pods:
            queued = self._run.queue.find("/".join(tracked_pod.key))
            if queued is None or queued.subqueue is None:
                continue
            framework = self._session.scheduler.frameworks[queued.record.pod.spec.scheduler_name]
            plugins = tuple(
                plugin for plugin in framework.plugins if plugin.name in queued.unschedulable_plugins
            )
            yield StillQueuedPod(tracked_pod, queued.subqueue, bool(queued.gating_plugin), plugins)


def _replay_start(session: Session, arrivals: Sequence[Arrival]) -> float:
    """Return the replay's start in Unix time: the earliest timestamp of a pending pod or an arrival."""
    timestamps = [arrival.at.seconds for arrival in arrivals if arrival.at.is_timestamp]
    pending = (parse_start_time(record.pod.metadata.creation_timestamp) for record in session.pending())
    timestamps += [timestamp_ns / _NANOSECONDS for timestamp_ns in pending if timestamp_ns != NO_START_TIME]
    timestamp_ns = session.cluster.looked_at
    return min(timestamps, default=0.0 if timestamp_ns is None else timestamp_ns / _NANOSECONDS)
