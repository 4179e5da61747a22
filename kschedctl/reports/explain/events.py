"""The event that kube-scheduler emits for a decision."""

from __future__ import annotations

from typing import Final

from kschedctl.reports.explain.model import Event
from kschedctl.scheduler.cycle.decision import Decision, Outcome

NOTE_LIMIT: Final = 1024
_TRUNCATION_SUFFIX: Final = " ..."


def scheduler_event(decision: Decision) -> Event | None:
    """Build the event. There is none for gated or terminating pods, or those of another scheduler."""
    source = decision.pod.pod.spec.scheduler_name
    match decision.outcome:
        case Outcome.SCHEDULED:
            text = f"Successfully assigned {decision.pod.full_name} to {decision.selected_node}"
            return Event(type="Normal", reason="Scheduled", source=source, note=text, message=text)
        case Outcome.UNSCHEDULABLE | Outcome.ERROR:
            text = decision.event or decision.message
            note = truncate_note(text)
            return Event(type="Warning", reason="FailedScheduling", source=source, note=note, message=text)
        case _:
            return None


def truncate_note(text: str) -> str:
    """Truncate a message to the event limit of 1024 bytes, ending in ` ...`."""
    encoded = text.encode()
    if len(encoded) <= NOTE_LIMIT:
        return text
    return encoded[: NOTE_LIMIT - len(_TRUNCATION_SUFFIX)].decode(errors="ignore") + _TRUNCATION_SUFFIX
