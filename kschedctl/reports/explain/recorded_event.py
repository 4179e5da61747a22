"""Compare the simulated FailedScheduling message with the one that kube-scheduler recorded.

The PodScheduled condition holds the full message. The event holds at most 1,024 bytes of it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.control_plane.scheduler.framework.recorded_message import ParsedMessage, parse_message
from kschedctl.reports.explain.events import NOTE_LIMIT
from kschedctl.reports.explain.model import EventComparison, ReasonDifference

_TRUNCATION_SUFFIX: Final = " ..."


def compare_with_recorded(
    recorded_message: str, simulated_message: str, other_pods: Sequence[str] = ()
) -> EventComparison:
    """Compare a recorded message with the simulated one.

    Args:
        recorded_message: The recorded message, possibly truncated.
        simulated_message: The full simulated message. Empty if the pod is scheduled.
        other_pods: Equivalent pods that have a different recorded message.
    """
    parsed_recorded = parse_message(recorded_message)
    parsed_simulated = parse_message(simulated_message)
    return EventComparison(
        written=recorded_message,
        ours=simulated_message,
        same=_messages_match(recorded_message, simulated_message),
        nodes=_node_count_difference(parsed_recorded, parsed_simulated),
        reasons=_reason_differences(parsed_recorded, parsed_simulated),
        preemption_differs=parsed_recorded.preemption != parsed_simulated.preemption,
        others=list(other_pods),
    )


def _messages_match(recorded_message: str, simulated_message: str) -> bool:
    if len(recorded_message.encode()) >= NOTE_LIMIT and recorded_message.endswith(_TRUNCATION_SUFFIX):
        return simulated_message.startswith(recorded_message.removesuffix(_TRUNCATION_SUFFIX))
    return recorded_message == simulated_message


def _node_count_difference(recorded: ParsedMessage, simulated: ParsedMessage) -> ReasonDifference | None:
    if recorded.nodes == simulated.nodes or not simulated.nodes:  # a scheduled pod has no message to count nodes in
        return None
    return ReasonDifference(reason="nodes", written=recorded.nodes, ours=simulated.nodes)


def _reason_differences(recorded: ParsedMessage, simulated: ParsedMessage) -> list[ReasonDifference]:
    return [
        ReasonDifference(reason=reason, written=recorded.reasons.get(reason, 0), ours=simulated.reasons.get(reason, 0))
        for reason in sorted({*recorded.reasons, *simulated.reasons})
        if recorded.reasons.get(reason, 0) != simulated.reasons.get(reason, 0)
    ]
