"""Charts of a simulation over time: pod states and queue length."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate
from types import MappingProxyType
from typing import Final

from kschedctl.control_plane.scheduler.framework.fit_error import without_post_filter
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.layout.charts import Curve, CurveChart, TimeLane, TimelineChart, TimeSpan
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.simulate.model import QueueReport, TimelineEvent
from kschedctl.reports.wording.requeue_events import requeue_cause_text
from kschedctl.reports.wording.sentences import join_names

_STATES: Final = (
    ("scheduled", Tone.YES),
    ("unschedulable", Tone.NO),
    ("in backoff", Tone.MIXED),
    ("in the active queue", Tone.PLAIN),
    ("gated", Tone.PLAIN),
    ("waiting on Permit", Tone.MIXED),
    ("terminating", Tone.NO),
)
_ON_NODE, _UNSCHEDULABLE, _IN_BACKOFF, _ACTIVE, _GATED, _RESERVED, _TERMINATING = range(len(_STATES))
_STATE_BY_QUEUE: Final = MappingProxyType({"Backoff": _IN_BACKOFF, "Unschedulable": _UNSCHEDULABLE, "Active": _ACTIVE})
_MAX_LANES: Final = 60
_MAX_NAMES: Final = 3
_TAIL_FRACTION: Final = 0.06
"""The fraction by which lanes extend past the end, so that the final state is visible."""


def timeline_charts(events: Sequence[TimelineEvent], seconds: float) -> list[TimelineChart | CurveChart]:
    """Chart pod states and queue length, unless every pod was scheduled at once."""
    events_by_pod: dict[str, list[TimelineEvent]] = {}
    terminated_pods: dict[float, list[str]] = {}
    for event in events:
        events_by_pod.setdefault(event.pod, []).append(event)
        if event.event == "Gone":
            terminated_pods.setdefault(event.at, []).append(event.pod)
    end_time = seconds * (1 + _TAIL_FRACTION) or 1.0
    lanes = {pod: _pod_lane(pod, pod_events, end_time, terminated_pods) for pod, pod_events in events_by_pod.items()}
    delayed_lanes = [lane for lane in lanes.values() if any(span.state != _ON_NODE for span in lane.spans)]
    if not delayed_lanes:
        return []
    omitted_count = len(lanes) - len(delayed_lanes[:_MAX_LANES])
    omitted_note = f"{plural(omitted_count, 'more pod')} in the event log below" if omitted_count else ""
    title = "Timeline of pending and preempted pods"
    timeline = TimelineChart(title, seconds, _STATES, delayed_lanes[:_MAX_LANES], omitted_note)
    states = (_UNSCHEDULABLE, _IN_BACKOFF, _GATED)
    points_by_queue = {_STATES[state][0]: _count_in_state(lanes.values(), state) for state in states}
    return [timeline, *_queue_charts(points_by_queue, seconds)]


def queue_length_charts(report: QueueReport) -> list[CurveChart]:
    """Chart the queue length during a replay."""
    points_by_queue = {
        "unschedulable": [(sample.at, float(sample.unschedulable)) for sample in report.lengths],
        "in backoff": [(sample.at, float(sample.backoff)) for sample in report.lengths],
        "gated": [(sample.at, float(sample.gated)) for sample in report.lengths],
    }
    return _queue_charts(points_by_queue, report.seconds)


def _queue_charts(points_by_queue: Mapping[str, Sequence[tuple[float, float]]], seconds: float) -> list[CurveChart]:
    curves = [Curve(label, points) for label, points in points_by_queue.items() if any(count for _, count in points)]
    return [CurveChart("Pods in the scheduling queue", "seconds", seconds, curves)] if curves else []


def _pod_lane(
    pod: str, events: Sequence[TimelineEvent], end_time: float, terminated_pods: Mapping[float, Sequence[str]]
) -> TimeLane:
    """Build a pod's lane up to `end_time`. `terminated_pods` maps each second to the pods that terminated then."""
    spans: list[TimeSpan] = []
    event_texts: list[tuple[float, str]] = []
    state = None
    state_start_time = 0.0
    for index, event in enumerate(events):
        next_state = _state_after_event(event, state)
        previous_event = events[index - 1].event if index else None
        if (event_text := _event_text(event, previous_event, terminated_pods.get(event.at, ()))) is not None:
            event_texts.append((event.at, event_text))
        if next_state == state:
            continue
        if state is not None and event.at > state_start_time:
            spans.append(TimeSpan(state_start_time, event.at, state))
        state = next_state
        state_start_time = event.at
    if state is not None:
        spans.append(TimeSpan(state_start_time, end_time, state))
    return TimeLane(pod, spans, event_texts)


def _state_after_event(event: TimelineEvent, previous_state: int | None) -> int | None:
    """Return the pod's state after an event, or None if it has terminated."""
    match event.event:
        case "Scheduled" | "ResizeFits":
            return _ON_NODE
        case "Gated":
            return _GATED
        case "WaitingOnPermit":
            return _RESERVED
        case "Preempted":
            return _TERMINATING
        case "Gone":
            return None
        case "Queued" | "FailedScheduling":
            return _STATE_BY_QUEUE.get(event.queue, previous_state)
    return previous_state


def _event_text(event: TimelineEvent, previous_event: str | None, terminated_pods: Sequence[str]) -> str | None:
    """Describe an event, or return None if it is routine.

    `previous_event` is the pod's previous event, and `terminated_pods` holds the pods that terminated in the same
    second.
    """
    match event.event:
        case "Queued" if previous_event is None:
            return None
        case "Queued" if previous_event == "Gone":
            return "recreated"
        case "Scheduled":
            return f"bound to {event.node}"
        case "ResizeFits":
            return f"its resize fits on {event.node}"
        case "FailedScheduling":
            return f"unschedulable: {without_post_filter(event.message)}"
        case "Queued" if terminated_pods and event.by == "AssignedPodDelete":
            return f"requeued: {join_names(terminated_pods, _MAX_NAMES)} terminated"
        case "Queued":
            return f"requeued: {requeue_cause_text(event.by)}"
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


def _count_in_state(lanes: Iterable[TimeLane], state: int) -> list[tuple[float, float]]:
    """Count the lanes in a state, as (second, count) at each change."""
    delta_by_time: dict[float, int] = {0.0: 0}
    lanes = list(lanes)
    last_end_time = max((span.end for lane in lanes for span in lane.spans), default=0.0)
    for lane in lanes:
        for span in lane.spans:
            if span.state == state:
                delta_by_time[span.start] = delta_by_time.get(span.start, 0) + 1
                if span.end < last_end_time:
                    delta_by_time[span.end] = delta_by_time.get(span.end, 0) - 1
    times = sorted(delta_by_time)
    return list(zip(times, accumulate(float(delta_by_time[time]) for time in times), strict=True))
