"""The event log of a run."""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum

from msgspec import Struct, field


class EventType(StrEnum):
    """The event types. The values match the golden timelines."""

    QUEUED = "Queued"
    """A pod entered the active or backoff queue."""
    GATED = "Gated"
    """A PreEnqueue plugin gates a pod. This is logged once until the gate changes."""
    WAITS = "WaitingOnPermit"
    """A pod has a node reserved and is waiting for Permit plugins."""
    SCHEDULED = "Scheduled"
    FAILED = "FailedScheduling"
    PREEMPTED = "Preempted"
    """A victim started terminating."""
    NOMINATED = "Nominated"
    """A pod's `status.nominatedNodeName` was set or cleared."""
    GONE = "Gone"
    """A pod finished terminating."""
    RESIZE_FITS = "ResizeFits"
    """A deferred resize fits on the pod's node, and is left to the kubelet."""


class RunEvent(Struct, frozen=True):
    """One entry of the event log.

    Attributes:
        at: Seconds since the start of the run.
        event_type: The event type.
        pod: The pod's `namespace/name`.
        node: The node involved. For NOMINATED, "" means that the nomination was cleared.
        message: The full failure message.
        plugins: The plugins that rejected or gated the pod, sorted.
        queue: The part of the queue that the pod entered, or "".
        trigger: The event that moved the pod, or the preemptor.
        member_reasons: For a member of a pod group, the reasons that the message lists, without their counts.
    """

    at: float
    event_type: EventType
    pod: str
    node: str | None = None
    message: str = ""
    plugins: tuple[str, ...] = ()
    queue: str = ""
    trigger: str = ""
    member_reasons: tuple[str, ...] | None = None


_RANK_DECISION, _RANK_VICTIM, _RANK_NOMINATION, _RANK_NEW, _RANK_GATE, _RANK_MOVE = range(6)
_RANKS_SORTED_BY_POD = frozenset((_RANK_NOMINATION, _RANK_GATE, _RANK_MOVE))
_RANK_BY_TYPE = {
    EventType.PREEMPTED: _RANK_VICTIM,
    EventType.NOMINATED: _RANK_NOMINATION,
    EventType.GATED: _RANK_GATE,
    EventType.QUEUED: _RANK_MOVE,
}


class EventLog(Struct):
    """Collects events in steps. A step is one cycle, external change, pod termination or flush.

    The order within a step is: the decision, victims, nominations, new pods, gated pods and requeued pods.
    Nominations, gated pods and requeued pods are sorted by pod key.

    Attributes:
        on_event: Called with each event immediately, before its step ends.
        record_events: Whether to record events.
        events: The events of all finished steps.
    """

    on_event: Callable[[RunEvent], None] | None = None
    record_events: bool = True
    events: list[RunEvent] = field(default_factory=list)
    _step_events: list[tuple[int, RunEvent]] = field(default_factory=list)

    def record(self, event: RunEvent, *, is_new_pod: bool = False) -> None:
        """Add an event to the current step. `is_new_pod` marks a pod's first entry into the queue."""
        if self.record_events:
            rank = _RANK_NEW if is_new_pod else _RANK_BY_TYPE.get(event.event_type, _RANK_DECISION)
            self._step_events.append((rank, event))
        if self.on_event is not None:
            self.on_event(event)

    def end_step(self) -> None:
        """Sort the current step's events and append them to the log."""
        if not self._step_events:
            return
        if len(self._step_events) == 1:
            self.events.append(self._step_events.pop()[1])
            return
        self._step_events.sort(key=lambda entry: (entry[0], entry[1].pod if entry[0] in _RANKS_SORTED_BY_POD else ""))
        self.events += [event for _, event in self._step_events]
        self._step_events.clear()
