"""The scheduling queue: active, backoff and unschedulable pods, as in upstream PriorityQueue."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Hashable, Iterable
from typing import Any, Final, Protocol

from msgspec import Struct, field

from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.cluster_event import Action, ClusterEvent, Resource
from kschedctl.run.backoff import Backoff
from kschedctl.run.clock import SECOND, Clock
from kschedctl.run.queued_pod import Pool, QueuedPod
from kschedctl.run.unschedulable import HelpedKinds, UnschedulablePods, WaitingKind

BACKOFF_COMPLETE: Final = "BackoffComplete"
FORCE_ACTIVATE: Final = "ForceActivate"
UNSCHEDULABLE_TIMEOUT: Final = ClusterEvent(Resource.ANYTHING, Action.UPDATE, name="UnschedulableTimeout")
MAX_UNSCHEDULABLE: Final = 300 * SECOND
"""How long a pod stays in the unschedulable pool if no event requeues it."""


class Wakes(Protocol):
    """Queueing hints: whether an event may make a pod schedulable."""

    def helps(self, pod: QueuedPod, event: ClusterEvent) -> bool:
        """Return whether a plugin that rejected a pod wants it requeued. True if no plugin rejected it."""

    def listeners(self, event: ClusterEvent) -> Iterable[str]:
        """Return the plugins that are registered for an event."""

    def kind_of(self, pod: QueuedPod) -> Hashable:
        """Return a key shared by pods that the same events requeue, apart from events about the pod itself."""

    def answers(self, event: ClusterEvent) -> HelpedKinds | None:
        """Return the mutable cache for events equivalent to this one, or None if it cannot be cached."""


class Topics(Protocol):
    """An index key for hints: an assigned-pod event can requeue only pods that share a topic with it."""

    def topics_of_pod(self, pod: QueuedPod) -> Iterable[Hashable]:
        """Return the topics of an unschedulable pod."""

    def topics_of_event(self, event: ClusterEvent) -> Iterable[Hashable]:
        """Return the topics of an assigned-pod event."""


class Listener(Protocol):
    """Observes moves in the queue."""

    def queued(self, pod: QueuedPod, pool: Pool, by: str) -> None:
        """Handle a pod entering the active or backoff queue. `by` names the event or flush."""

    def gated(self, pod: QueuedPod) -> None:
        """Handle a gated pod. This may be called repeatedly for the same gate."""


Order = tuple[Any, ...]
QueueSort = Callable[[PodRecord], Order]
"""Returns a pod's sort key. The smallest is popped first."""


class _Heap(Struct):
    """A heap with lazy deletion: entries of pods that have since moved are skipped."""

    pool: Pool
    _entries: list[tuple[Any, ...]] = field(default_factory=list)
    """The parts of the key, a serial number, the pod's turn and the pod. Flat tuples compare faster."""
    _count: int = 0

    def push(self, pod: QueuedPod, key: Order) -> None:
        self._count += 1
        heapq.heappush(self._entries, (*key, self._count, pod._turn, pod))

    def peek(self) -> QueuedPod | None:
        while self._entries:
            entry = self._entries[0]
            pod: QueuedPod = entry[-1]
            if pod._turn == entry[-2] and pod.pool is self.pool:
                return pod
            heapq.heappop(self._entries)
        return None


class SchedulingQueue:
    """Holds pending pods and requeues them on cluster events.

    Args:
        clock: The simulated clock.
        backoff: The backoff settings.
        gate: Returns the plugin that gates a pod, or "". Its second argument is the plugin to check first.
        wakes: The queueing hints.
        sort: Returns a pod's sort key.
        listener: Observes every move.
        topics: Narrows down the pods whose hints are evaluated.
    """

    def __init__(
        self,
        clock: Clock,
        backoff: Backoff,
        gate: Callable[[PodRecord, str], str],
        wakes: Wakes,
        sort: QueueSort,
        listener: Listener,
        topics: Topics | None = None,
    ) -> None:
        self._topics = topics
        self._clock = clock
        self._backoff = backoff
        self._gate = gate
        self._wakes = wakes
        self._sort = sort
        self._listener = listener
        self._stirs = 0
        self._pods: dict[str, QueuedPod] = {}
        self._unschedulable = UnschedulablePods()
        self._backing_off = 0
        self._active = _Heap(Pool.ACTIVE)
        self._waiting = _Heap(Pool.BACKOFF)
        self._failed = _Heap(Pool.BACKOFF)
        self._in_flight: dict[str, int] = {}
        self._events: list[tuple[ClusterEvent, str]] = []

    # Queries

    def find(self, key: str) -> QueuedPod | None:
        """Return a queued pod by `namespace/name`, or None."""
        return self._pods.get(key)

    def pool_of(self, key: str) -> Pool | None:
        """Return the part of the queue that holds a pod, or None."""
        pod = self._pods.get(key)
        return None if pod is None else pod.pool

    @property
    def ready(self) -> bool:
        """Whether a pod can be popped now."""
        return self._next() is not None

    @property
    def waiting(self) -> int:
        """The number of pods in the queue."""
        return len(self._pods)

    @property
    def hears(self) -> bool:
        """Whether any pod is unschedulable or in flight, so that events can matter."""
        return bool(self._unschedulable or self._in_flight)

    @property
    def backing_off(self) -> int:
        """How many pods are in the backoff queue."""
        return self._backing_off

    @property
    def unschedulable(self) -> int:
        """The number of pods in the unschedulable pool, including gated pods."""
        return len(self._unschedulable)

    # Add, update and delete

    def add(self, record: PodRecord, by: str) -> QueuedPod:
        """Add a new pod."""
        pod = QueuedPod(record, self._clock.moment)
        self._to_active(pod, by)
        return pod

    def update(self, record: PodRecord, events: Iterable[ClusterEvent], by: str) -> None:
        """Handle a pod update.

        An unschedulable pod is requeued if the update may help. For an in-flight pod, the events are saved
        until its attempt fails. An unknown pod is added.

        Args:
            record: The updated pod.
            events: The events of the update.
            by: The event name to use if the pod is added.
        """
        key = record.full_name
        if key in self._in_flight:
            self._events += [(event, key) for event in events]
            return
        pod = self._pods.get(key)
        if pod is None:
            self.add(record, by)
            return
        pod.record = record
        if pod.pool is not Pool.UNSCHEDULABLE:
            return
        self._to_unschedulable(pod)  # its equivalence key may have changed
        for event in events:
            if self._wakes.helps(pod, event):
                self._requeue(pod, event.name)
                if pod.pool is not Pool.UNSCHEDULABLE:
                    break

    def delete(self, key: str) -> None:
        """Remove a pod from any part of the queue."""
        pod = self._pods.pop(key, None)
        if pod is not None:
            self._leave(pod)

    # Cycles

    def pop(self) -> QueuedPod | None:
        """Remove and return the next pod to schedule, or None."""
        pod = self._next()
        return None if pod is None else self.take(pod)

    def take(self, pod: QueuedPod) -> QueuedPod:
        """Remove a specific pod for a scheduling cycle, regardless of its position."""
        self._leave(pod)
        del self._pods[pod.key]
        pod.attempts += 1
        self._in_flight[pod.key] = len(self._events)
        return pod

    def done(self, pod: QueuedPod) -> None:
        """Mark a pod as no longer in flight."""
        self._in_flight.pop(pod.key, None)
        if not self._in_flight:
            self._events.clear()

    def fail(self, pod: QueuedPod, record: PodRecord, rejectors: frozenset[str], by: str) -> Pool | None:
        """Return a failed pod to the queue, applying the events that arrived while it was in flight.

        Args:
            pod: The entry from `pop`.
            record: The current version of the pod.
            rejectors: The plugins that rejected it. Empty after an error.
            by: The event name for the failure.
        """
        pod.record, pod.rejectors = record, rejectors
        if rejectors:
            pod.rejections, pod.errors = pod.rejections + 1, 0
        else:
            pod.errors += 1
        pod.timestamp = self._clock.moment
        self._pods[pod.key] = pod
        if not rejectors or any(self._wakes.helps(pod, event) for event in self._missed(pod)):
            self._requeue(pod, by)
        else:
            self._to_unschedulable(pod)
        self.done(pod)
        return pod.pool

    def come_back(
        self, pod: QueuedPod, record: PodRecord, by: str, *, at_once: bool, error: bool
    ) -> Pool | None:
        """Requeue a failed group member. It backs off instead of waiting for cluster events.

        Args:
            pod: The entry from `pop` or `take`.
            record: The current version of the pod.
            by: The event name for the failure.
            at_once: Skip the backoff and keep its queue position, because its group was scheduled without it.
            error: Whether the group failed with an error.
        """
        pod.record, pod.rejectors, pod.stirred = record, frozenset(), self._stirs
        self._pods[pod.key] = pod
        if at_once:
            self._to_active(pod, by)
        else:
            pod.timestamp = self._clock.moment
            pod.rejections, pod.errors = (
                (pod.rejections, pod.errors + 1) if error else (pod.rejections + 1, 0)
            )
            self._to_backoff(pod, by)
        self.done(pod)
        return pod.pool

    def next_worthwhile(self) -> int | None:
        """Return the earliest backoff expiry among group members that failed before the last cluster event."""
        return min(
            (
                self._expiry(pod)
                for pod in self._pods.values()
                if pod.pool is Pool.BACKOFF and 0 <= pod.stirred < self._stirs
            ),
            default=None,
        )

    def _missed(self, pod: QueuedPod) -> list[ClusterEvent]:
        """Return the events since a pod was popped, except updates of other in-flight pods."""
        since = self._in_flight.get(pod.key, len(self._events))
        return [event for event, own in self._events[since:] if own in ("", pod.key)]

    # Requeueing

    def move(self, event: ClusterEvent, among: Callable[[PodRecord], bool] | None = None) -> None:
        """Requeue the pods that an event may make schedulable, optionally only those that `among` accepts."""
        self._stirs += 1
        for pod in self._helped(event) if self._unschedulable else ():
            if among is None or among(pod.record):
                self._requeue(pod, event.name)
        if self._in_flight:
            self._events.append((event, ""))

    def _helped(self, event: ClusterEvent) -> list[QueuedPod]:
        """Return the unschedulable pods that an event may help, sorted by key."""
        listeners = self._wakes.listeners(event)
        subjects = self._subjects(event)

        def helps(kind: WaitingKind) -> bool:
            other = next((pod for key, pod in kind.pods.items() if key not in subjects), None)
            return other is not None and self._may_help(other, event, listeners)

        rejectors: Iterable[Hashable] | None = None if event.resource is Resource.ANYTHING else listeners
        if event.resource is Resource.ASSIGNED_POD and self._topics is not None:
            rejectors = self._topics.topics_of_event(event)
        known = None if subjects else self._wakes.answers(event)
        kinds = self._unschedulable.helped(helps, rejectors, known or HelpedKinds())
        found = [pod for kind in kinds for key, pod in kind.pods.items() if key not in subjects]
        found += [pod for pod in subjects.values() if self._may_help(pod, event, listeners)]
        return sorted(found, key=lambda pod: pod.key)

    def _subjects(self, event: ClusterEvent) -> dict[str, QueuedPod]:
        """Return the unschedulable pods that an event is about. Their hints are evaluated individually."""
        keys = {own.full_name for own in (event.old, event.new) if isinstance(own, PodRecord)}
        waiting = {key: self._pods[key] for key in keys if key in self._pods}
        return {key: pod for key, pod in waiting.items() if pod.pool is Pool.UNSCHEDULABLE}

    def _may_help(self, pod: QueuedPod, event: ClusterEvent, listeners: Iterable[str]) -> bool:
        return not (pod.gate and pod.gate not in listeners) and self._wakes.helps(pod, event)

    def activate(self, key: str) -> None:
        """Move a pod to the active queue without waiting for backoff or events, unless it is still gated."""
        pod = self._pods.get(key)
        if pod is not None and pod.pool is not Pool.ACTIVE:
            self._to_active(pod, FORCE_ACTIVATE, from_backoff=pod.pool is Pool.BACKOFF)

    def flush_backoff(self) -> None:
        """Activate the pods whose backoff has ended. This runs every second."""
        now = self._clock.moment
        over: list[QueuedPod] = []
        for heap in (self._waiting, self._failed):
            while (pod := heap.peek()) is not None and self._backoff.has_ended(self._expiry(pod), now):
                self._leave(pod)
                over.append(pod)
        for pod in over:
            self._to_active(pod, BACKOFF_COMPLETE, from_backoff=True)

    def flush_unschedulable(self, is_futile: Callable[[PodRecord], bool] | None = None) -> None:
        """Requeue the pods that have been unschedulable for over five minutes. This runs every 30 seconds.

        A pod whose retry `is_futile` waits for another five minutes instead.
        """
        now = self._clock.moment
        for pod in self._unschedulable:
            if now - pod.timestamp <= MAX_UNSCHEDULABLE or pod.gate:
                continue
            if is_futile is not None and is_futile(pod.record):
                pod.timestamp = now
            else:
                self._requeue(pod, UNSCHEDULABLE_TIMEOUT.name)

    # Moves between pools

    def _next(self) -> QueuedPod | None:
        pod = self._active.peek()
        if pod is None and self._backoff.pops_when_idle:
            pod = self._waiting.peek()
        return pod

    def _requeue(self, pod: QueuedPod, by: str) -> None:
        """Move a pod to the backoff queue, or to the active queue if its backoff has ended."""
        if self._backoff.has_ended(self._expiry(pod), self._clock.moment):
            self._to_active(pod, by)
        else:
            self._to_backoff(pod, by)

    def _to_active(self, pod: QueuedPod, by: str, *, from_backoff: bool = False) -> None:
        # With SchedulerPopFromBackoffQ, PreEnqueue already ran when the pod entered the backoff queue.
        asked = from_backoff and self._backoff.pops_when_idle
        if not asked and self._is_gated(pod):
            self._to_unschedulable(pod)
            return
        self._enter(pod, Pool.ACTIVE)
        pod.entered = pod.entered or self._clock.moment
        self._active.push(pod, self._order(pod))
        self._listener.queued(pod, Pool.ACTIVE, by)

    def _to_backoff(self, pod: QueuedPod, by: str) -> None:
        if self._backoff.pops_when_idle and self._is_gated(pod):
            self._to_unschedulable(pod)
            return
        self._enter(pod, Pool.BACKOFF)
        self._backing_off += 1
        heap = self._waiting if pod.rejectors else self._failed
        order = self._order(pod) if self._backoff.pops_when_idle else ()
        heap.push(pod, (self._expiry(pod), order))
        self._listener.queued(pod, Pool.BACKOFF, by)

    def _to_unschedulable(self, pod: QueuedPod) -> None:
        self._enter(pod, Pool.UNSCHEDULABLE)
        topics = () if self._topics is None else self._topics.topics_of_pod(pod)
        self._unschedulable.add(pod, (pod.gate, self._wakes.kind_of(pod)), topics)

    def _is_gated(self, pod: QueuedPod) -> bool:
        """Run the PreEnqueue plugins. A plugin that gates the pod is added to its rejectors."""
        gate = self._gate(pod.record, pod.gate)
        if gate:
            self._leave(pod)
            pod.rejectors |= {gate}
        pod.gate = gate
        if gate:
            self._listener.gated(pod)
        return bool(gate)

    def _order(self, pod: QueuedPod) -> Order:
        return (self._sort(pod.record), pod.timestamp)

    def _enter(self, pod: QueuedPod, pool: Pool) -> None:
        self._leave(pod)
        pod.pool = pool
        self._pods[pod.key] = pod

    def _leave(self, pod: QueuedPod) -> None:
        if pod.pool is Pool.UNSCHEDULABLE:
            self._unschedulable.remove(pod.key)
        elif pod.pool is Pool.BACKOFF:
            self._backing_off -= 1
        pod.pool = None
        pod._turn += 1

    def _expiry(self, pod: QueuedPod) -> int:
        return self._backoff.expiry(pod.timestamp, pod.failures)
