"""Turn a simulation's event log into sentences."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.framework.fit_error import without_post_filter
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.layout.document import Block, FactList, MediaSpecificBlock
from kschedctl.reports.layout.output_media import BRIEF_MEDIA, FULL_MEDIA
from kschedctl.reports.simulate.model import TimelineEvent
from kschedctl.reports.wording.requeue_events import requeue_cause_text
from kschedctl.reports.wording.sentences import join_names

_MAX_NAMES: Final = 3
_MAX_BRIEF_ROWS: Final = 60


class _EventGroup(Struct):
    """Consecutive events that share one sentence.

    Attributes:
        kind: The event type and a detail that must match for events to merge.
        pods: The affected pods.
        nodes: The affected nodes.
        requeued_pods: Pods requeued as a result.
    """

    kind: tuple[str, str]
    pods: list[str]
    nodes: list[str] = field(default_factory=list)
    requeued_pods: list[str] = field(default_factory=list)


def timeline_rows(events: Sequence[TimelineEvent]) -> list[tuple[str, str]]:
    """Return (time, sentence) rows. Only the first row of each instant has a time."""
    grouper = _EventGrouper()
    rows = []
    for event_time, simultaneous_events in groupby(events, key=lambda event: event.at):
        event_sentences = [_describe_events(event_group) for event_group in grouper.items(list(simultaneous_events))]
        rows += [(f"{event_time:g} s" if i == 0 else "", sentence) for i, sentence in enumerate(event_sentences)]
    return rows


class _EventGrouper:
    """Tracks what was reported for each pod, to avoid repeating it."""

    def __init__(self) -> None:
        self._seen_pods: set[str] = set()
        self._terminated_pods: set[str] = set()
        self._last_failure_reason: dict[str, str] = {}

    def items(self, events: Sequence[TimelineEvent]) -> list[_EventGroup]:
        """Merge the events of one instant."""
        victim_events = group_pairs((event.by, event) for event in events if event.event == "Preempted")
        event_groups: list[_EventGroup] = []
        for event in events:
            for event_group in self._groups_for_event(event, victim_events):
                _append_or_merge(event_groups, event_group)
            self._seen_pods.add(event.pod)
        return event_groups

    def _groups_for_event(
        self, event: TimelineEvent, victim_events: dict[str, list[TimelineEvent]]
    ) -> Iterator[_EventGroup]:
        match event.event:
            case "Queued" if event.pod in self._terminated_pods:
                self._terminated_pods.discard(event.pod)
                yield _EventGroup(("recreated", ""), [event.pod])
            case "Queued" if event.pod in self._seen_pods:
                yield _EventGroup(("woken", event.by), [event.pod])
            case "Gated":
                yield _EventGroup(("gated", join_names(event.plugins, _MAX_NAMES)), [event.pod])
            case "Scheduled":
                yield _EventGroup(("bound", ""), [event.pod], [event.node or ""])
            case "ResizeFits":
                yield _EventGroup(("resized", ""), [event.pod])
            case "WaitingOnPermit":
                yield _EventGroup(("waits", join_names(event.plugins, _MAX_NAMES)), [event.pod], [event.node or ""])
            case "Nominated" if not event.node:
                yield _EventGroup(("unkept", ""), [event.pod])
            case "Gone":
                self._terminated_pods.add(event.pod)
                yield _EventGroup(("gone", ""), [event.pod])
            case "FailedScheduling":
                yield self._failure_group(event, victim_events.pop(event.pod, []))

    def _failure_group(self, event: TimelineEvent, victim_events: Sequence[TimelineEvent]) -> _EventGroup:
        if victim_events:
            victim_names = join_names([victim.pod for victim in victim_events], _MAX_NAMES)
            return _EventGroup((f"preempts {victim_names} on {victim_events[0].node}", event.pod), [event.pod])
        reason = without_post_filter(event.message)
        previous_reason = self._last_failure_reason.get(event.pod)
        self._last_failure_reason[event.pod] = reason
        return _EventGroup(("still" if reason == previous_reason else "failed", reason), [event.pod])


def _append_or_merge(event_groups: list[_EventGroup], event_group: _EventGroup) -> None:
    """Append an item, or merge it into the previous one if that is equivalent or caused it."""
    last_group = event_groups[-1] if event_groups else None
    if last_group is not None and event_group.kind == ("woken", "AssignedPodDelete") and last_group.kind[0] == "gone":
        last_group.requeued_pods += event_group.pods
    elif last_group is not None and last_group.kind == event_group.kind and not last_group.requeued_pods:
        last_group.pods += event_group.pods
        last_group.nodes += event_group.nodes
    else:
        event_groups.append(event_group)


def _describe_events(event_group: _EventGroup) -> str:
    event_type, detail = event_group.kind
    pods_text = join_names(event_group.pods, _MAX_NAMES)
    is_single = len(event_group.pods) == 1
    be_verb = "is" if is_single else "are"
    match event_type:
        case "woken":
            return f"{pods_text} {be_verb} requeued: {requeue_cause_text(detail)}"
        case "recreated":
            return f"{pods_text} {be_verb} recreated"
        case "gated":
            return f"{pods_text} {be_verb} gated by {detail}"
        case "bound":
            return f"{pods_text} {be_verb} bound to {join_names(list(dict.fromkeys(event_group.nodes)), _MAX_NAMES)}"
        case "resized":
            return f"{pods_text} can now be resized"
        case "waits":
            nodes_text = join_names(list(dict.fromkeys(event_group.nodes)), _MAX_NAMES)
            return f"{pods_text} {'waits' if is_single else 'wait'} for {detail}, with {nodes_text} reserved"
        case "unkept":
            return f"the nominated node of {pods_text} is cleared"
        case "gone":
            requeue_text = (
                f", which requeues {join_names(event_group.requeued_pods, _MAX_NAMES)}"
                if event_group.requeued_pods
                else ""
            )
            return f"{pods_text} {'terminates' if is_single else 'terminate'}{requeue_text}"
        case "failed":
            return f"{pods_text} {be_verb} unschedulable: {detail}"
        case "still":
            return f"{pods_text} {be_verb} still unschedulable"
        case _:
            return f"{pods_text} {event_type} and waits for termination"


def timeline_blocks(events: Sequence[TimelineEvent], seconds: float) -> Iterator[Block]:
    """Yield the timeline. Brief formats show only its start."""
    yield MediaSpecificBlock(BRIEF_MEDIA, lambda: _timeline_facts(events, seconds, _MAX_BRIEF_ROWS))
    yield MediaSpecificBlock(FULL_MEDIA, lambda: _timeline_facts(events, seconds, None))


def _timeline_facts(events: Sequence[TimelineEvent], seconds: float, max_rows: int | None) -> FactList:
    rows = timeline_rows(events)
    shown_rows = rows[:max_rows] or [("", "no events")]
    if omitted_count := len(rows) - len(rows[:max_rows]):
        shown_rows.append(("", f"{plural(omitted_count, 'more line')}, see -o wide"))
    return FactList.from_pairs(shown_rows, f"timeline ({seconds:g} s)")
