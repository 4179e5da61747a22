"""Read the FailedScheduling message that kube-scheduler recorded in a pod's PodScheduled condition."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.fit_error import without_post_filter
from kschedctl.objects.pod import Pod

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
    condition = next((condition for condition in pod.status.conditions if condition.type == "PodScheduled"), None)
    if condition is None or condition.status != "False" or condition.reason != "Unschedulable":
        return None
    return condition.message or None


def filter_reasons(message: str) -> list[str]:
    """Return the reasons for which a message rejects nodes, except one that is cut off."""
    parsed_message = parse_message(message)
    return [reason for reason in parsed_message.reasons if not reason.endswith("..")] if parsed_message.nodes else []


def has_same_reasons(recorded_message: str, simulated_message: str) -> bool:
    """Compare two messages, ignoring node counts, preemption and the taint names that older versions include."""

    def normalized_reasons(message: str) -> set[str]:
        message_reasons = filter_reasons(message) or [without_post_filter(_MESSAGE_PREFIX.sub("", message, 1))]
        return {
            _TAINT_REASON if text.startswith(_TAINT_REASON) else text.partition(". ")[0] for text in message_reasons
        }

    return normalized_reasons(recorded_message) == normalized_reasons(simulated_message)


def parse_message(message_text: str) -> ParsedMessage:
    """Split a message into its node count, its reasons with their counts, and the preemption result."""
    prefix_match = _MESSAGE_PREFIX.match(message_text)
    if prefix_match is None:
        return ParsedMessage(0, {message_text: 1} if message_text else {}, "")
    filter_reasons_text, _, preemption_text = message_text[prefix_match.end() :].partition(_PREEMPTION_SEPARATOR)
    if filter_reasons_text.endswith(","):  # other PostFilter plugins add their messages before preemption's
        filter_reasons_text = filter_reasons_text.rpartition(". ")[0]
    count_by_reason = {}
    for reason_text in _REASON_SEPARATOR.split(filter_reasons_text.strip().removesuffix(".")):
        counted_reason = _COUNTED_REASON.fullmatch(reason_text)
        if counted_reason:
            count_by_reason[counted_reason["reason"]] = int(counted_reason["count"])
    return ParsedMessage(int(prefix_match["nodes"]), count_by_reason, preemption_text)
