"""The event that kube-scheduler emits for a decision."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.reports.explain.model import Event

NOTE_LIMIT: Final = 1024
_TRUNCATION_SUFFIX: Final = " ..."


def scheduler_event(decision: Decision) -> Event | None:
    """Build the event. There is none for gated or terminating pods, or those of another scheduler."""
    scheduler_name = decision.pod.pod.spec.scheduler_name
    match decision.outcome:
        case Outcome.SCHEDULED:
            event_message = f"Successfully assigned {decision.pod.full_name} to {decision.selected_node}"
            return Event(
                type="Normal", reason="Scheduled", source=scheduler_name, note=event_message, message=event_message
            )
        case Outcome.UNSCHEDULABLE | Outcome.ERROR:
            return failure_event(decision.event or decision.message, scheduler_name)
        case _:
            return None


def failure_event(message: str, scheduler_name: str) -> Event:
    """Build a FailedScheduling event."""
    note = truncate_note(message)
    return Event(type="Warning", reason="FailedScheduling", source=scheduler_name, note=note, message=message)


def truncate_note(event_message: str) -> str:
    """Truncate a message to the event limit of 1024 bytes, ending in ` ...`."""
    message_bytes = event_message.encode()
    if len(message_bytes) <= NOTE_LIMIT:
        return event_message
    return message_bytes[: NOTE_LIMIT - len(_TRUNCATION_SUFFIX)].decode(errors="ignore") + _TRUNCATION_SUFFIX
