"""The event log of a run."""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum

from msgspec import Struct, field


class Happening(StrEnum):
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
        happening: The event type.
        pod: The pod's `namespace/name`.
        node: The node involved. For NOMINATED, "" means that the nomination was cleared.
        message: The full failure message.
        plugins: The plugins that rejected or gated the pod, sorted.
        queue: The part of the queue that the pod entered, or "".
        by: The event that moved the pod, or the preemptor.
    """

    at: float
    happening: Happening
    pod: str
    node: str | None = None
    message: str = ""
    plugins: tuple[str, ...] = ()
    queue: str = ""
    by: str = ""


_DECISION, _VICTIM, _NOMINATION, _NEW, _GATE, _MOVE = range(6)
_BY_KEY = frozenset((_NOMINATION, _GATE, _MOVE))
_RANKS = {
    Happening.PREEMPTED: _VICTIM,
    Happening.NOMINATED: _NOMINATION,
    Happening.GATED: _GATE,
    Happening.QUEUED: _MOVE,
}


class Story(Struct):
    """Collects events in steps. A step is one cycle, external change, pod termination or flush.

    The order within a step is: the decision, victims, nominations, new pods, gated pods and requeued pods.
    Nominations, gated pods and requeued pods are sorted by pod key.

    Attributes:
        hears: Called with each event immediately, before its step ends.
        keeps: Whether to record events.
        events: The events of all finished steps.
    """

    hears: Callable[[RunEvent], None] | None = None
    keeps: bool = True
    events: list[RunEvent] = field(default_factory=list)
    _step: list[tuple[int, RunEvent]] = field(default_factory=list)

    def tell(self, event: RunEvent, *, new: bool = False) -> None:
        """Add an event to the current step. `new` marks a pod's first entry into the queue."""
        if self.keeps:
            self._step.append((_NEW if new else _RANKS.get(event.happening, _DECISION), event))
        if self.hears is not None:
            self.hears(event)

    def end_step(self) -> None:
        """Sort the current step's events and append them to the log."""
        if not self._step:
            return
        if len(self._step) == 1:
            self.events.append(self._step.pop()[1])
            return
        ordered = sorted(self._step, key=lambda told: (told[0], told[1].pod if told[0] in _BY_KEY else ""))
        self.events += [event for _, event in ordered]
        self._step.clear()
