"""The scheduling queue: active, backoff and unschedulable pods, as in upstream PriorityQueue."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Hashable, Iterable
from typing import Any, Final, Protocol

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Resource
from kschedctl.control_plane.scheduler.queue.backoff import Backoff
from kschedctl.control_plane.scheduler.queue.clock import SECOND, Clock
from kschedctl.control_plane.scheduler.queue.queued_pod import QueuedPod, Subqueue
from kschedctl.control_plane.scheduler.queue.unschedulable_pods import EquivalentPods, HintCache, UnschedulablePods

BACKOFF_COMPLETE: Final = "BackoffComplete"
FORCE_ACTIVATE: Final = "ForceActivate"
UNSCHEDULABLE_TIMEOUT: Final = ClusterEvent(Resource.ANYTHING, Action.UPDATE, name="UnschedulableTimeout")
POD_MAX_IN_UNSCHEDULABLE_PODS_DURATION: Final = 300 * SECOND
"""How long a pod stays in the unschedulable pool if no event requeues it."""


class QueueingHints(Protocol):
    """Queueing hints: whether an event may make a pod schedulable."""

    def is_pod_worth_requeuing(self, pod: QueuedPod, event: ClusterEvent) -> bool:
        """Return whether a plugin that rejected a pod wants it requeued. True if no plugin rejected it."""

    def registered_plugins(self, event: ClusterEvent) -> Iterable[str]:
        """Return the plugins that are registered for an event."""

    def equivalence_key(self, pod: QueuedPod) -> Hashable:
        """Return a key shared by pods that the same events requeue, apart from events about the pod itself."""

    def hint_cache_for(self, event: ClusterEvent) -> HintCache | None:
        """Return the mutable cache for events equivalent to this one, or None if it cannot be cached."""


class HintTopics(Protocol):
    """An index key for hints: an assigned-pod event can requeue only pods that share a topic with it."""

    def pod_topics(self, pod: QueuedPod) -> Iterable[Hashable]:
        """Return the topics of an unschedulable pod."""

    def event_topics(self, event: ClusterEvent) -> Iterable[Hashable]:
        """Return the topics of an assigned-pod event."""


class QueueListener(Protocol):
    """Observes moves in the queue."""

    def on_queued(self, pod: QueuedPod, subqueue: Subqueue, event_name: str) -> None:
        """Handle a pod entering the active or backoff queue. `event_name` names the event or flush."""

    def on_gated(self, pod: QueuedPod) -> None:
        """Handle a gated pod. This may be called repeatedly for the same gate."""


SortKey = tuple[Any, ...]
QueueSort = Callable[[PodRecord], SortKey]
"""Returns a pod's sort key. The smallest is popped first."""


class _Heap(Struct):
    """A heap with lazy deletion: entries of pods that have since moved are skipped."""

    subqueue: Subqueue
    _entries: list[tuple[Any, ...]] = field(default_factory=list)
    """The parts of the key, a serial number, the pod's turn and the pod. Flat tuples compare faster."""
    _push_count: int = 0

    def push(self, pod: QueuedPod, sort_key: SortKey) -> None:
        self._push_count += 1
        heapq.heappush(self._entries, (*sort_key, self._push_count, pod._move_count, pod))

    def peek(self) -> QueuedPod | None:
        while self._entries:
            heap_entry = self._entries[0]
            pod: QueuedPod = heap_entry[-1]
            if pod._move_count == heap_entry[-2] and pod.subqueue is self.subqueue:
                return pod
            heapq.heappop(self._entries)
        return None


class SchedulingQueue:
    """Holds pending pods and requeues them on cluster events.

    Args:
        clock: The simulated clock.
        backoff: The backoff settings.
        find_gating_plugin: Returns the plugin that gates a pod, or "". Its second argument is the plugin to check
            first.
        hints: The queueing hints.
        queue_sort: Returns a pod's sort key.
        listener: Observes every move.
        hint_topics: Narrows down the pods whose hints are evaluated.
    """

    def __init__(
        self,
        clock: Clock,
        backoff: Backoff,
        find_gating_plugin: Callable[[PodRecord, str], str],
        hints: QueueingHints,
        queue_sort: QueueSort,
        listener: QueueListener,
        hint_topics: HintTopics | None = None,
    ) -> None:
        self._hint_topics = hint_topics
        self._clock = clock
        self._backoff = backoff
        self._find_gating_plugin = find_gating_plugin
        self._queueing_hints = hints
        self._queue_sort = queue_sort
        self._listener = listener
        self._event_count = self._last_event_time = 0
        self._pods: dict[str, QueuedPod] = {}
        self._unschedulable_pods = UnschedulablePods()
        self._backoff_count = 0
        self._active_q = _Heap(Subqueue.ACTIVE)
        self._backoff_q = _Heap(Subqueue.BACKOFF)
        self._error_backoff_q = _Heap(Subqueue.BACKOFF)
        self._in_flight: dict[str, int] = {}
        self._in_flight_events: list[tuple[ClusterEvent, str]] = []

    # Queries

    def find(self, pod_key: str) -> QueuedPod | None:
        """Return a queued pod by `namespace/name`, or None."""
        return self._pods.get(pod_key)

    def subqueue_for(self, pod_key: str) -> Subqueue | None:
        """Return the part of the queue that holds a pod, or None."""
        pod = self._pods.get(pod_key)
        return None if pod is None else pod.subqueue

    @property
    def has_ready_pod(self) -> bool:
        """Whether a pod can be popped now."""
        return self._peek() is not None

    @property
    def pending_count(self) -> int:
        """The number of pods in the queue."""
        return len(self._pods)

    @property
    def needs_events(self) -> bool:
        """Whether any pod is unschedulable or in flight, so that events can matter."""
        return bool(self._unschedulable_pods or self._in_flight)

    @property
    def backoff_count(self) -> int:
        """How many pods are in the backoff queue."""
        return self._backoff_count

    @property
    def unschedulable_count(self) -> int:
        """The number of pods in the unschedulable pool, including gated pods."""
        return len(self._unschedulable_pods)

    def leftover_pods(self) -> list[PodRecord]:
        """Return the unschedulable pods that a cluster event since their last attempt did not requeue."""
        pods = self._unschedulable_pods.waiting_since_before(self._last_event_time + 1)
        return [pod.record for pod in pods if not pod.gating_plugin]

    # Add, update and delete

    def add(self, pod_record: PodRecord, event_name: str) -> QueuedPod:
        """Add a new pod."""
        pod = QueuedPod(pod_record, self._clock.microseconds)
        self._move_to_active_q(pod, event_name)
        return pod

    def update(self, pod_record: PodRecord, events: Iterable[ClusterEvent], event_name: str) -> None:
        """Handle a pod update.

        An unschedulable pod is requeued if the update may help. For an in-flight pod, the events are saved
        until its attempt fails. An unknown pod is added.

        Args:
            pod_record: The updated pod.
            events: The events of the update.
            event_name: The event name to use if the pod is added.
        """
        pod_key = pod_record.full_name
        if pod_key in self._in_flight:
            self._in_flight_events += [(event, pod_key) for event in events]
            return
        pod = self._pods.get(pod_key)
        if pod is None:
            self.add(pod_record, event_name)
            return
        pod.record = pod_record
        if pod.subqueue is not Subqueue.UNSCHEDULABLE:
            return
        self._move_to_unschedulable(pod)  # its equivalence key may have changed
        for event in events:
            if self._queueing_hints.is_pod_worth_requeuing(pod, event):
                self._requeue(pod, event.name)
                if pod.subqueue is not Subqueue.UNSCHEDULABLE:
                    break

    def delete(self, pod_key: str) -> None:
        """Remove a pod from any part of the queue."""
        pod = self._pods.pop(pod_key, None)
        if pod is not None:
            self._leave_subqueue(pod)

    # Cycles

    def pop(self) -> QueuedPod | None:
        """Remove and return the next pod to schedule, or None."""
        pod = self._peek()
        return None if pod is None else self.pop_specific_pod(pod)

    def pop_specific_pod(self, pod: QueuedPod) -> QueuedPod:
        """Remove a specific pod for a scheduling cycle, regardless of its position."""
        self._leave_subqueue(pod)
        del self._pods[pod.key]
        pod.attempts += 1
        self._in_flight[pod.key] = len(self._in_flight_events)
        return pod

    def done(self, pod: QueuedPod) -> None:
        """Mark a pod as no longer in flight."""
        self._in_flight.pop(pod.key, None)
        if not self._in_flight:
            self._in_flight_events.clear()

    def add_unschedulable_if_not_present(
        self, pod: QueuedPod, pod_record: PodRecord, rejecting_plugins: frozenset[str], event_name: str
    ) -> Subqueue | None:
        """Return a failed pod to the queue, applying the events that arrived while it was in flight.

        Args:
            pod: The entry from `pop`.
            pod_record: The current version of the pod.
            rejecting_plugins: The plugins that rejected it. Empty after an error.
            event_name: The event name for the failure.
        """
        pod.record = pod_record
        pod.unschedulable_plugins = rejecting_plugins
        self._record_failure(pod, is_error=not rejecting_plugins)
        self._pods[pod.key] = pod
        if not rejecting_plugins or any(
            self._queueing_hints.is_pod_worth_requeuing(pod, event) for event in self._events_since_pop(pod)
        ):
            self._requeue(pod, event_name)
        else:
            self._move_to_unschedulable(pod)
        self.done(pod)
        return pod.subqueue

    def _record_failure(self, pod: QueuedPod, *, is_error: bool) -> None:
        pod.timestamp = self._clock.microseconds
        if is_error:
            pod.consecutive_errors_count += 1
        else:
            pod.unschedulable_count = pod.unschedulable_count + 1
            pod.consecutive_errors_count = 0

    def requeue_group_member(
        self, pod: QueuedPod, pod_record: PodRecord, event_name: str, *, skip_backoff: bool, error: bool
    ) -> Subqueue | None:
        """Requeue a failed group member. It backs off instead of waiting for cluster events.

        Args:
            pod: The entry from `pop` or `pop_specific_pod`.
            pod_record: The current version of the pod.
            event_name: The event name for the failure.
            skip_backoff: Skip the backoff and keep its queue position, because its group was scheduled without it.
            error: Whether the group failed with an error.
        """
        pod.record = pod_record
        pod.unschedulable_plugins = frozenset()
        pod.event_count_at_failure = self._event_count
        self._pods[pod.key] = pod
        if skip_backoff:
            self._move_to_active_q(pod, event_name)
        else:
            self._record_failure(pod, is_error=error)
            self._move_to_backoff_q(pod, event_name)
        self.done(pod)
        return pod.subqueue

    def next_group_retry_time(self) -> int | None:
        """Return the earliest backoff expiry among group members that failed before the last cluster event."""
        backed_off = (pod for pod in self._pods.values() if pod.subqueue is Subqueue.BACKOFF)
        outdated = (pod for pod in backed_off if 0 <= pod.event_count_at_failure < self._event_count)
        return min(map(self._backoff_expiry, outdated), default=None)

    def _events_since_pop(self, pod: QueuedPod) -> list[ClusterEvent]:
        """Return the events since a pod was popped, except updates of other in-flight pods."""
        first_index = self._in_flight.get(pod.key, len(self._in_flight_events))
        return [event for event, pod_key in self._in_flight_events[first_index:] if pod_key in ("", pod.key)]

    # Requeueing

    def move_all_to_active_or_backoff_queue(
        self, event: ClusterEvent, pre_check: Callable[[PodRecord], bool] | None = None
    ) -> None:
        """Requeue the pods that an event may make schedulable, optionally only those that `pre_check` accepts."""
        self._event_count += 1
        self._last_event_time = self._clock.microseconds
        for pod in self._pods_worth_requeuing(event) if self._unschedulable_pods else ():
            if pre_check is None or pre_check(pod.record):
                self._requeue(pod, event.name)
        if self._in_flight:
            self._in_flight_events.append((event, ""))

    def _pods_worth_requeuing(self, event: ClusterEvent) -> list[QueuedPod]:
        """Return the unschedulable pods that an event may help, sorted by key."""
        plugins = self._queueing_hints.registered_plugins(event)
        event_pods = self._pods_in_event(event)
        if not (event_pods or event.resource is Resource.ANYTHING or self._unschedulable_pods.has_rejector(plugins)):
            return []

        def should_requeue(bucket: EquivalentPods) -> bool:
            sample_pod = next((pod for pod_key, pod in bucket.pods.items() if pod_key not in event_pods), None)
            return sample_pod is not None and self._should_requeue(sample_pod, event, plugins)

        hint_topics: Iterable[Hashable] | None = None if event.resource is Resource.ANYTHING else plugins
        if event.resource is Resource.ASSIGNED_POD and self._hint_topics is not None:
            hint_topics = self._hint_topics.event_topics(event)
        hint_cache = None if event_pods else self._queueing_hints.hint_cache_for(event)
        buckets = self._unschedulable_pods.buckets_to_requeue(should_requeue, hint_topics, hint_cache or HintCache())
        pods = [pod for bucket in buckets for pod_key, pod in bucket.pods.items() if pod_key not in event_pods]
        pods += [pod for pod in event_pods.values() if self._should_requeue(pod, event, plugins)]
        return sorted(pods, key=lambda pod: pod.key)

    def _pods_in_event(self, event: ClusterEvent) -> dict[str, QueuedPod]:
        """Return the unschedulable pods that an event is about. Their hints are evaluated individually."""
        pod_keys = {pod_record.full_name for pod_record in (event.old, event.new) if isinstance(pod_record, PodRecord)}
        queued_pods = {pod_key: self._pods[pod_key] for pod_key in pod_keys if pod_key in self._pods}
        return {pod_key: pod for pod_key, pod in queued_pods.items() if pod.subqueue is Subqueue.UNSCHEDULABLE}

    def _should_requeue(self, pod: QueuedPod, event: ClusterEvent, registered_plugins: Iterable[str]) -> bool:
        stays_gated = pod.gating_plugin and pod.gating_plugin not in registered_plugins
        return not stays_gated and self._queueing_hints.is_pod_worth_requeuing(pod, event)

    def activate(self, pod_key: str) -> None:
        """Move a pod to the active queue without waiting for backoff or events, unless it is still gated."""
        pod = self._pods.get(pod_key)
        if pod is not None and pod.subqueue is not Subqueue.ACTIVE:
            self._move_to_active_q(pod, FORCE_ACTIVATE, from_backoff=pod.subqueue is Subqueue.BACKOFF)

    def flush_backoff_q_completed(self) -> None:
        """Activate the pods whose backoff has ended. This runs every second."""
        now = self._clock.microseconds
        expired_pods: list[QueuedPod] = []
        for heap in (self._backoff_q, self._error_backoff_q):
            while (pod := heap.peek()) is not None and self._backoff.has_ended(self._backoff_expiry(pod), now):
                self._leave_subqueue(pod)
                expired_pods.append(pod)
        for pod in expired_pods:
            self._move_to_active_q(pod, BACKOFF_COMPLETE, from_backoff=True)

    def flush_unschedulable_pods_leftover(self, is_futile: Callable[[PodRecord], bool] | None = None) -> None:
        """Requeue the pods that have been unschedulable for over five minutes. This runs every 30 seconds.

        A pod whose retry `is_futile` waits for another five minutes instead.
        """
        now = self._clock.microseconds
        for pod in self._unschedulable_pods.waiting_since_before(now - POD_MAX_IN_UNSCHEDULABLE_PODS_DURATION):
            if pod.gating_plugin:
                continue
            if is_futile is not None and is_futile(pod.record):
                pod.timestamp = now
            else:
                self._requeue(pod, UNSCHEDULABLE_TIMEOUT.name)

    # Moves between pools

    def _peek(self) -> QueuedPod | None:
        pod = self._active_q.peek()
        if pod is None and self._backoff.pop_from_backoff_q:
            pod = self._backoff_q.peek()
        return pod

    def _requeue(self, pod: QueuedPod, event_name: str) -> None:
        """Move a pod to the backoff queue, or to the active queue if its backoff has ended."""
        if self._backoff.has_ended(self._backoff_expiry(pod), self._clock.microseconds):
            self._move_to_active_q(pod, event_name)
        else:
            self._move_to_backoff_q(pod, event_name)

    def _move_to_active_q(self, pod: QueuedPod, event_name: str, *, from_backoff: bool = False) -> None:
        # With SchedulerPopFromBackoffQ, PreEnqueue already ran when the pod entered the backoff queue.
        passed_pre_enqueue = from_backoff and self._backoff.pop_from_backoff_q
        if not passed_pre_enqueue and self._run_pre_enqueue_plugins(pod):
            self._move_to_unschedulable(pod)
            return
        self._enter_subqueue(pod, Subqueue.ACTIVE)
        pod.initial_attempt_timestamp = pod.initial_attempt_timestamp or self._clock.microseconds
        self._active_q.push(pod, self._sort_key(pod))
        self._listener.on_queued(pod, Subqueue.ACTIVE, event_name)

    def _move_to_backoff_q(self, pod: QueuedPod, event_name: str) -> None:
        if self._backoff.pop_from_backoff_q and self._run_pre_enqueue_plugins(pod):
            self._move_to_unschedulable(pod)
            return
        self._enter_subqueue(pod, Subqueue.BACKOFF)
        self._backoff_count += 1
        # Upstream keeps pods that hit an error in a separate heap, which is never popped early.
        heap = self._backoff_q if pod.unschedulable_plugins else self._error_backoff_q
        queue_sort_key = self._sort_key(pod) if self._backoff.pop_from_backoff_q else ()
        heap.push(pod, (self._backoff_expiry(pod), queue_sort_key))
        self._listener.on_queued(pod, Subqueue.BACKOFF, event_name)

    def _move_to_unschedulable(self, pod: QueuedPod) -> None:
        self._enter_subqueue(pod, Subqueue.UNSCHEDULABLE)
        hint_topics = () if self._hint_topics is None else self._hint_topics.pod_topics(pod)
        self._unschedulable_pods.add(pod, (pod.gating_plugin, self._queueing_hints.equivalence_key(pod)), hint_topics)

    def _run_pre_enqueue_plugins(self, pod: QueuedPod) -> bool:
        """Run the PreEnqueue plugins. A plugin that gates the pod is added to its rejectors."""
        gating_plugin = self._find_gating_plugin(pod.record, pod.gating_plugin)
        if gating_plugin:
            self._leave_subqueue(pod)
            pod.unschedulable_plugins |= {gating_plugin}
        pod.gating_plugin = gating_plugin
        if gating_plugin:
            self._listener.on_gated(pod)
        return bool(gating_plugin)

    def _sort_key(self, pod: QueuedPod) -> SortKey:
        return (self._queue_sort(pod.record), pod.timestamp)

    def _enter_subqueue(self, pod: QueuedPod, subqueue: Subqueue) -> None:
        self._leave_subqueue(pod)
        pod.subqueue = subqueue
        self._pods[pod.key] = pod

    def _leave_subqueue(self, pod: QueuedPod) -> None:
        if pod.subqueue is Subqueue.UNSCHEDULABLE:
            self._unschedulable_pods.remove(pod.key)
        elif pod.subqueue is Subqueue.BACKOFF:
            self._backoff_count -= 1
        pod.subqueue = None
        pod._move_count += 1

    def _backoff_expiry(self, pod: QueuedPod) -> int:
        return self._backoff.expiry(pod.timestamp, pod.failure_count)
