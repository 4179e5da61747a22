"""Replay timed pod arrivals and cluster changes, and measure how long pods wait."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, TypeGuard

from msgspec import Struct
from msgspec.structs import replace as with_fields

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, parse_start_time
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.queue.event_log import EventType, RunEvent
from kschedctl.control_plane.scheduler.queue.queued_pod import Subqueue
from kschedctl.control_plane.scheduler.queue.timed_changes import TimedChange
from kschedctl.control_plane.scheduler.queue.timeline_entries import apply_entry
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.nodes.lifecycle import add_nodes, remove_nodes
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.simulation.scheduler.arrivals import Arrival
from kschedctl.simulation.scheduler.in_flight import InFlightLoop
from kschedctl.simulation.scheduler.loop import ReportingOptions
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.workloads.apply import apply_object, delete_workload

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

    def __init__(
        self, replay_settings: ReplaySettings, informer: Informer, reporting_options: ReportingOptions
    ) -> None:
        api_state = informer.api_state
        cluster = informer.session.cluster
        self._times_by_pod: dict[TrackedPod, _PodTimes] = {}
        self._duration_by_pod: dict[TrackedPod, float] = {}
        self._queue_lengths: list[QueueLength] = []
        self._recorded_owners = {
            (arrival.pod.namespace, name)
            for arrival in replay_settings.arrivals
            if arrival.pod and (owner := arrival.pod.metadata.controller)
            for name in (owner.name, owner.name.rpartition("-")[0])  # the owner's own Deployment or CronJob
        }
        self._start_time = _replay_start(informer.session, replay_settings.arrivals)
        delayed_pods = [tracked_pod for tracked_pod in api_state.watch.created if not tracked_pod.withdrawn]
        api_state.watch.created = []
        super().__init__(informer, reporting_options, datetime.fromtimestamp(int(self._start_time), UTC))
        self._end_seconds = replay_settings.until
        informer.bind = self._bind_pod
        for pod_record in cluster.pods.records:  # an arrival may refer to any pod
            if pod_record.pod.node_name:
                self._run.track_running_pod(pod_record)
        for arrival in replay_settings.arrivals:
            self._schedule_at(arrival.at.offset_from(self._start_time), partial(self._on_arrival, arrival))
        creation_offset_by_pod = {tracked_pod: self._creation_offset(tracked_pod) for tracked_pod in delayed_pods}
        last_offset = max(filter(None, creation_offset_by_pod.values()), default=0.0)
        for tracked_pod, creation_offset in creation_offset_by_pod.items():
            del api_state.tracked_pods[tracked_pod]
            if tracked_pod.record is not None:
                cluster.drop_nomination(tracked_pod.record.id)
            offset = last_offset if creation_offset is None else creation_offset
            self._schedule_at(offset, partial(self._submit_pod, tracked_pod))

    def _schedule_at(self, seconds: float, action: Callable[[], None]) -> None:
        self._run.add_timed_change(TimedChange(max(seconds, self._run.clock.seconds), lambda _: action()))

    def _creation_offset(self, tracked_pod: TrackedPod) -> float | None:
        if not tracked_pod.was_pending:
            return None
        created_ns = parse_start_time(tracked_pod.pod.metadata.creation_timestamp)
        return None if created_ns == NO_START_TIME else created_ns / _NANOSECONDS - self._start_time

    def _submit_pod(self, tracked_pod: TrackedPod) -> None:
        if not tracked_pod.withdrawn:
            self._api_state.tracked_pods[tracked_pod] = None
            self._api_state.watch.created.append(tracked_pod)

    def _sync(self) -> None:
        for tracked_pod in self._api_state.watch.created:
            if tracked_pod.origin is not PodOrigin.PREEMPTED:
                self._times_by_pod.setdefault(tracked_pod, _PodTimes(self._run.clock.seconds))
        super()._sync()

    def _on_arrival(self, arrival: Arrival) -> None:
        api_state = self._api_state
        pod = arrival.pod
        if pod is None:
            self._apply_action(arrival.action)
        elif api_state.pod(pod_key(pod)) is not None:
            message = f"pods {pod.name!r} already exists"
            rejected_pod = TrackedPod(
                pod, None, api_state.workload_of(pod), PodOrigin.NEW, Outcome.INVALID, message=message
            )
            api_state.tracked_pods[rejected_pod] = None
        else:
            tracked_pod = api_state.create_pod(pod)
            if arrival.duration is not None:
                self._duration_by_pod[tracked_pod] = arrival.duration
            if arrival.end is not None:
                end = arrival.end.offset_from(self._start_time)
                self._schedule_at(end, partial(self._end_pod, tracked_pod, tracked_pod.key))

    def _apply_action(self, action: Mapping[str, Any]) -> None:
        """Apply a create, update, patch or delete entry. Everything except a pod goes through the API state."""
        api = self._run.api
        api_state = self._api_state
        apply_entry(action, api, self._session.admission)
        for watch_event in list(api.watch_events):
            match watch_event.old, watch_event.new:
                case (AdmittedPod(), _) | (_, AdmittedPod()):
                    continue
                case None, Node() as node:
                    add_nodes(api_state, node, 1)
                case Node() as node, None:
                    remove_nodes(api_state, [node])
                case (_, Node() as new_object) | (None, PersistentVolume() | PersistentVolumeClaim() as new_object):
                    apply_object(api_state, new_object)
                case _, new_object if self._has_controller(new_object):
                    apply_object(api_state, new_object)
                case old_object, None if self._has_controller(old_object):
                    delete_workload(api_state, old_object)
                case _, TopLevel() as new_object:
                    api_state.put(new_object)
                case TopLevel() as old_object, None:
                    api_state.drop(old_object)
            api.watch_events.remove(watch_event)
        for reconcile in self._informer.reconcilers:
            reconcile(api_state)

    def _has_controller(self, obj: object) -> TypeGuard[Workload]:
        """Return whether an object is a workload whose pods are not among the arrivals, as they are in a recording."""
        return isinstance(obj, WORKLOAD_TYPES) and (obj.namespace, obj.name) not in self._recorded_owners

    def _end_pod(self, tracked_pod: TrackedPod, key: Key) -> None:
        """Complete a running pod, or delete one that is still pending. Its task stays in the report."""
        api_state = self._api_state
        pod = self._api_state.pod(key)
        if pod is None or api_state.tracked_by_key.get(key) is not tracked_pod:
            return
        if not tracked_pod.placed:
            now = self._run.clock.seconds
            tracked_pod.message = f"it was still pending at its end time, {now:g} s after the start"
        api_state.finish_pod(pod)

    def _on_event(self, event: RunEvent) -> None:
        if (tracked_pod := self._find_tracked_pod(event.pod)) is not None and tracked_pod in self._times_by_pod:
            self._times_by_pod[tracked_pod].attempts += event.event_type in (EventType.SCHEDULED, EventType.FAILED)
        super()._on_event(event)

    def _bind_pod(self, tracked_pod: TrackedPod, pod_record: PodRecord, node: str) -> None:
        now = self._run.clock.seconds
        pod_times = self._times_by_pod.get(tracked_pod) or _PodTimes(0)
        pod_times.scheduled = now if pod_times.scheduled is None else pod_times.scheduled
        if (duration := self._duration_by_pod.get(tracked_pod)) is not None:
            self._schedule_at(now + duration, partial(self._end_pod, tracked_pod, tracked_pod.key))
        self._api_state.bind(tracked_pod, pod_record, node)

    def _on_rest(self) -> None:
        queue = self._run.queue
        gated_count = self._run.gated_count
        now = self._run.clock.seconds
        queue_length = QueueLength(now, queue.backoff_count, queue.unschedulable_count - gated_count, gated_count)
        previous_length = self._queue_lengths[-1] if self._queue_lengths else None
        if previous_length is not None and with_fields(queue_length, at=previous_length.at) == previous_length:
            return
        if previous_length is not None and previous_length.at == queue_length.at:
            self._queue_lengths.pop()
        self._queue_lengths.append(queue_length)

    @property
    def queue_result(self) -> QueueResult:
        """The waiting times and queue lengths."""
        pod_waits = [
            PodWait(tracked_pod, pod_times.arrived, pod_times.scheduled, pod_times.attempts)
            for tracked_pod in self._api_state.tracked_pods
            if (pod_times := self._times_by_pod.get(tracked_pod)) is not None
            and tracked_pod.outcome is not Outcome.INVALID
        ]
        end_seconds = self.seconds if self._end_seconds is None else self._end_seconds
        waiting = list(self._still_queued_pods())
        return QueueResult(pod_waits, self._queue_lengths, waiting, self._run.outstanding_change_count, end_seconds)

    def _still_queued_pods(self) -> Iterable[StillQueuedPod]:
        for tracked_pod in self._api_state.tracked_pods:
            queued_pod = self._run.queue.find("/".join(tracked_pod.key))
            if queued_pod is None or queued_pod.subqueue is None:
                continue
            framework = self._session.scheduler.frameworks[queued_pod.record.pod.spec.scheduler_name]
            plugins = tuple(plugin for plugin in framework.plugins if plugin.name in queued_pod.unschedulable_plugins)
            yield StillQueuedPod(tracked_pod, queued_pod.subqueue, bool(queued_pod.gating_plugin), plugins)


def _replay_start(session: Session, arrivals: Sequence[Arrival]) -> float:
    """Return the replay's start in Unix time: the earliest timestamp of a pending pod or an arrival."""
    timestamps = [arrival.at.seconds for arrival in arrivals if arrival.at.is_timestamp]
    creation_times = (parse_start_time(record.pod.metadata.creation_timestamp) for record in session.pending())
    timestamps += [created_ns / _NANOSECONDS for created_ns in creation_times if created_ns != NO_START_TIME]
    timestamp_ns = session.cluster.looked_at
    return min(timestamps, default=0.0 if timestamp_ns is None else timestamp_ns / _NANOSECONDS)
