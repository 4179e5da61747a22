"""Charts of a simulation over time: pod states and queue length."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.framework.fit_error import without_post_filter
from kschedctl.objects.phrases import plural
from kschedctl.reports.figures import Curve, Curves, Span, TimeLane, TimeLanes
from kschedctl.reports.sentences import listed
from kschedctl.reports.simulate.model import QueueReport, TimelineEvent
from kschedctl.reports.tone import Tone
from kschedctl.reports.waking import woken_by

_STATES: Final = (
    ("scheduled", Tone.YES),
    ("unschedulable", Tone.NO),
    ("in backoff", Tone.MIXED),
    ("in the active queue", Tone.PLAIN),
    ("gated", Tone.PLAIN),
    ("waiting on Permit", Tone.MIXED),
    ("terminating", Tone.NO),
)
_ON_NODE, _WAITS, _BACKS_OFF, _ACTIVE, _GATED, _RESERVED, _ENDING = range(len(_STATES))
_QUEUES: Final = MappingProxyType({"Backoff": _BACKS_OFF, "Unschedulable": _WAITS, "Active": _ACTIVE})
_MAX_LANES: Final = 60
_NAMED: Final = 3
_TAIL: Final = 0.06
"""The fraction by which lanes extend past the end, so that the final state is visible."""


def run_figures(events: Sequence[TimelineEvent], seconds: float) -> list[TimeLanes | Curves]:
    """Chart pod states and queue length, unless every pod was scheduled at once."""
    by_pod: dict[str, list[TimelineEvent]] = {}
    gone: dict[float, list[str]] = {}
    for event in events:
        by_pod.setdefault(event.pod, []).append(event)
        if event.event == "Gone":
            gone.setdefault(event.at, []).append(event.pod)
    end = seconds * (1 + _TAIL) or 1.0
    lanes = {pod: _lane(pod, own, end, gone) for pod, own in by_pod.items()}
    delayed = [lane for lane in lanes.values() if any(span.state != _ON_NODE for span in lane.spans)]
    if not delayed:
        return []
    others = len(lanes) - len(delayed[:_MAX_LANES])
    note = f"{plural(others, 'more pod')} in the event log below" if others else ""
    found: list[TimeLanes | Curves] = [
        TimeLanes("Timeline of pending and preempted pods", seconds, _STATES, delayed[:_MAX_LANES], note)
    ]
    waiting = [(_STATES[state][0], _count(lanes.values(), state)) for state in (_WAITS, _BACKS_OFF, _GATED)]
    curves = [Curve(label, points) for label, points in waiting if any(value for _, value in points)]
    return [*found, *([Curves("Pods in the scheduling queue", "seconds", seconds, curves)] if curves else [])]


def queue_figures(report: QueueReport) -> list[Curves]:
    """Chart the queue length during a replay."""
    kinds = {
        "unschedulable": [(one.at, float(one.unschedulable)) for one in report.lengths],
        "in backoff": [(one.at, float(one.backoff)) for one in report.lengths],
        "gated": [(one.at, float(one.gated)) for one in report.lengths],
    }
    curves = [Curve(label, points) for label, points in kinds.items() if any(value for _, value in points)]
    return [Curves("Pods in the scheduling queue", "seconds", report.seconds, curves)] if curves else []


def _lane(
    pod: str, events: Sequence[TimelineEvent], end: float, gone: Mapping[float, Sequence[str]]
) -> TimeLane:
    """Build a pod's lane up to `end`. `gone` maps each second to the pods that terminated then."""
    spans: list[Span] = []
    told: list[tuple[float, str]] = []
    state, since = None, 0.0
    for at, event in enumerate(events):
        then = _state(event, state)
        before = events[at - 1].event if at else None
        if (text := _event_text(event, before, gone.get(event.at, ()))) is not None:
            told.append((event.at, text))
        if then == state:
            continue
        if state is not None and event.at > since:
            spans.append(Span(since, event.at, state))
        state, since = then, event.at
    if state is not None:
        spans.append(Span(since, end, state))
    return TimeLane(pod, spans, told)


def _state(event: TimelineEvent, before: int | None) -> int | None:
    """Return the pod's state after an event, or None if it has terminated."""
    match event.event:
        case "Scheduled" | "ResizeFits":
            return _ON_NODE
        case "Gated":
            return _GATED
        case "WaitingOnPermit":
            return _RESERVED
        case "Preempted":
            return _ENDING
        case "Gone":
            return None
        case "Queued" | "FailedScheduling":
            return _QUEUES.get(event.queue, before)
    return before


def _event_text(event: TimelineEvent, before: str | None, gone: Sequence[str]) -> str | None:
    """Describe an event, or return None if it is routine.

    `before` is the pod's previous event, and `gone` holds the pods that terminated in the same second.
    """
    match event.event:
        case "Queued" if before is None:
            return None
        case "Queued" if before == "Gone":
            return "recreated"
        case "Scheduled":
            return f"bound to {event.node}"
        case "ResizeFits":
            return f"its resize fits on {event.node}"
        case "FailedScheduling":
            return f"unschedulable: {without_post_filter(event.message)}"
        case "Queued" if gone and event.by == "AssignedPodDelete":
            return f"requeued: {listed(gone, _NAMED)} terminated"
        case "Queued":
            return f"requeued: {woken_by(event.by)}"
        case "Gated":
            return f"gated by {', '.join(event.plugins)}"
        case "WaitingOnPermit":
            return f"{event.node} is reserved; waiting for {', '.join(event.plugins)}"
        case "Preempted":
            return f"preempted by {event.by}"
        case "Nominated":
            return f"nominated for {event.node}" if event.node else "nomination cleared"
        case "Gone":
            return "terminated"
    return None


def _count(lanes: Iterable[TimeLane], state: int) -> list[tuple[float, float]]:
    """Count the lanes in a state, as (second, count) at each change."""
    changes: dict[float, int] = {0.0: 0}
    lanes = list(lanes)
    last = max((span.end for lane in lanes for span in lane.spans), default=0.0)
    for lane in lanes:
        for span in lane.spans:
            if span.state == state:
                changes[span.start] = changes.get(span.start, 0) + 1
                if span.end < last:
                    changes[span.end] = changes.get(span.end, 0) - 1
    found, total = [], 0
    for at, change in sorted(changes.items()):
        total += change
        found.append((at, float(total)))
    return found
