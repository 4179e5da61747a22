"""Read the FailedScheduling message that kube-scheduler recorded in a pod's PodScheduled condition."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from kschedctl.objects.pod import Pod
from kschedctl.scheduler.framework.fit_error import without_post_filter

_MESSAGE_PREFIX: Final = re.compile(r"0/(?P<nodes>[0-9]{1,9}) nodes are available: ?")
_PREEMPTION_SEPARATOR: Final = " preemption: "
_COUNTED_REASON: Final = re.compile(r"(?P<count>[0-9]{1,9}) (?P<reason>.+)", re.DOTALL)
_REASON_SEPARATOR: Final = re.compile(r", (?=\d+ )")
_TAINT_REASON: Final = "node(s) had untolerated taint"


class ParsedMessage(Struct, frozen=True):
    """A parsed FailedScheduling message."""

    nodes: int
    reasons: Mapping[str, int]
    preemption: str


def recorded_scheduler_message(pod: Pod) -> str | None:
    """Return kube-scheduler's last message for an unschedulable pod, if any."""
    condition = next((c for c in pod.status.conditions if c.type == "PodScheduled"), None)
    if condition is None or condition.status != "False" or condition.reason != "Unschedulable":
        return None
    return condition.message or None


def filter_reasons(message: str) -> list[str]:
    """Return the reasons for which a message rejects nodes, except one that is cut off."""
    parsed = parse_message(message)
    return [reason for reason in parsed.reasons if not reason.endswith("..")] if parsed.nodes else []


def has_same_reasons(recorded: str, simulated: str) -> bool:
    """Compare two messages, ignoring node counts, preemption and the taint names that older versions include."""

    def reasons(message: str) -> set[str]:
        message_reasons = filter_reasons(message) or [
            without_post_filter(_MESSAGE_PREFIX.sub("", message, 1))
        ]
        return {
            _TAINT_REASON if reason.startswith(_TAINT_REASON) else reason.partition(". ")[0]
            for reason in message_reasons
        }

    return reasons(recorded) == reasons(simulated)


def parse_message(text: str) -> ParsedMessage:
    """Split a message into its node count, its reasons with their counts, and the preemption result."""
    head = _MESSAGE_PREFIX.match(text)
    if head is None:
        return ParsedMessage(0, {text: 1} if text else {}, "")
    filters, _, preemption = text[head.end() :].partition(_PREEMPTION_SEPARATOR)
    if filters.endswith(","):  # other PostFilter plugins add their messages before preemption's
        filters = filters.rpartition(". ")[0]
    reasons = {}
    for part in _REASON_SEPARATOR.split(filters.strip().removesuffix(".")):
        counted = _COUNTED_REASON.fullmatch(part)
        if counted:
            reasons[counted["reason"]] = int(counted["count"])
    return ParsedMessage(int(head["nodes"]), reasons, preemption)
