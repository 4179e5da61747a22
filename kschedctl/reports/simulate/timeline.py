"""Turn a simulation's event log into sentences."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from msgspec import Struct, field

from kschedctl.framework.fit_error import without_post_filter
from kschedctl.objects.phrases import plural
from kschedctl.reports.document import Block, FactList, Only
from kschedctl.reports.medium import BRIEF, FULL
from kschedctl.reports.sentences import listed
from kschedctl.reports.simulate.model import TimelineEvent
from kschedctl.reports.waking import woken_by

_SHOWN: Final = 3
_MOMENTS: Final = 60


class _Item(Struct):
    """Consecutive events that share one sentence.

    Attributes:
        kind: The event type and a detail that must match for events to merge.
        pods: The affected pods.
        nodes: The affected nodes.
        woken: Pods requeued as a result.
    """

    kind: tuple[str, str]
    pods: list[str]
    nodes: list[str] = field(default_factory=list)
    woken: list[str] = field(default_factory=list)


def told(events: Sequence[TimelineEvent]) -> list[tuple[str, str]]:
    """Return (time, sentence) rows. Only the first row of each instant has a time."""
    teller = _Teller()
    rows = []
    for at, instant in groupby(events, key=lambda event: event.at):
        sentences = [_sentence(item) for item in teller.items(list(instant))]
        rows += [(f"{at:g} s" if i == 0 else "", sentence) for i, sentence in enumerate(sentences)]
    return rows


class _Teller:
    """Tracks what was reported for each pod, to avoid repeating it."""

    def __init__(self) -> None:
        self._known: set[str] = set()
        self._gone: set[str] = set()
        self._why: dict[str, str] = {}

    def items(self, events: Sequence[TimelineEvent]) -> list[_Item]:
        """Merge the events of one instant."""
        victims: dict[str, list[TimelineEvent]] = {}
        for event in events:
            if event.event == "Preempted":
                victims.setdefault(event.by, []).append(event)
        found: list[_Item] = []
        for event in events:
            for item in self._of(event, victims):
                _add(found, item)
            self._known.add(event.pod)
        return found

    def _of(self, event: TimelineEvent, victims: dict[str, list[TimelineEvent]]) -> Iterator[_Item]:
        match event.event:
            case "Queued" if event.pod in self._gone:
                self._gone.discard(event.pod)
                yield _Item(("recreated", ""), [event.pod])
            case "Queued" if event.pod in self._known:
                yield _Item(("woken", event.by), [event.pod])
            case "Gated":
                yield _Item(("gated", listed(event.plugins, _SHOWN)), [event.pod])
            case "Scheduled":
                yield _Item(("bound", ""), [event.pod], [event.node or ""])
            case "ResizeFits":
                yield _Item(("resized", ""), [event.pod])
            case "WaitingOnPermit":
                yield _Item(("waits", listed(event.plugins, _SHOWN)), [event.pod], [event.node or ""])
            case "Nominated" if not event.node:
                yield _Item(("unkept", ""), [event.pod])
            case "Gone":
                self._gone.add(event.pod)
                yield _Item(("gone", ""), [event.pod])
            case "FailedScheduling":
                yield self._failure(event, victims.pop(event.pod, []))

    def _failure(self, event: TimelineEvent, victims: Sequence[TimelineEvent]) -> _Item:
        if victims:
            names = listed([victim.pod for victim in victims], _SHOWN)
            return _Item((f"preempts {names} on {victims[0].node}", event.pod), [event.pod])
        why = without_post_filter(event.message)
        before, self._why[event.pod] = self._why.get(event.pod), why
        return _Item(("still" if why == before else "failed", why), [event.pod])


def _add(found: list[_Item], item: _Item) -> None:
    """Append an item, or merge it into the previous one if that is equivalent or caused it."""
    last = found[-1] if found else None
    if last is not None and item.kind == ("woken", "AssignedPodDelete") and last.kind[0] == "gone":
        last.woken += item.pods
    elif last is not None and last.kind == item.kind and not last.woken:
        last.pods += item.pods
        last.nodes += item.nodes
    else:
        found.append(item)


def _sentence(item: _Item) -> str:
    what, detail = item.kind
    who = listed(item.pods, _SHOWN)
    one = len(item.pods) == 1
    are = "is" if one else "are"
    match what:
        case "woken":
            return f"{who} {are} requeued: {woken_by(detail)}"
        case "recreated":
            return f"{who} {are} recreated"
        case "gated":
            return f"{who} {are} gated by {detail}"
        case "bound":
            return f"{who} {are} bound to {listed(list(dict.fromkeys(item.nodes)), _SHOWN)}"
        case "resized":
            return f"{who} can now be resized"
        case "waits":
            nodes = listed(list(dict.fromkeys(item.nodes)), _SHOWN)
            return f"{who} {'waits' if one else 'wait'} for {detail}, with {nodes} reserved"
        case "unkept":
            return f"the nominated node of {who} is cleared"
        case "gone":
            wakes = f", which requeues {listed(item.woken, _SHOWN)}" if item.woken else ""
            return f"{who} {'terminates' if one else 'terminate'}{wakes}"
        case "failed":
            return f"{who} {are} unschedulable: {detail}"
        case "still":
            return f"{who} {are} still unschedulable"
        case _:
            return f"{who} {what} and waits for termination"


def timeline_blocks(events: Sequence[TimelineEvent], seconds: float) -> Iterator[Block]:
    """Yield the timeline. Brief formats show only its start."""
    yield Only(BRIEF, lambda: _block(events, seconds, _MOMENTS))
    yield Only(FULL, lambda: _block(events, seconds, None))


def _block(events: Sequence[TimelineEvent], seconds: float, most: int | None) -> FactList:
    rows = told(events)
    shown = rows[:most] or [("", "no events")]
    if left := len(rows) - len(rows[:most]):
        shown.append(("", f"{plural(left, 'more line')}, see -o wide"))
    return FactList.of(shown, f"timeline ({seconds:g} s)")
