"""Compare the simulated FailedScheduling message with the one that kube-scheduler recorded.

The PodScheduled condition holds the full message. The event holds at most 1,024 bytes of it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.framework.recorded_message import ParsedMessage, parse_message
from kschedctl.reports.explain.events import NOTE_LIMIT
from kschedctl.reports.explain.model import EventComparison, ReasonDifference

_CUT: Final = " ..."


def compare_with_written(written: str, ours: str, others: Sequence[str] = ()) -> EventComparison:
    """Compare a recorded message with the simulated one.

    Args:
        written: The recorded message, possibly truncated.
        ours: The full simulated message. Empty if the pod is scheduled.
        others: Equivalent pods that have a different recorded message.
    """
    before, now = parse_message(written), parse_message(ours)
    return EventComparison(
        written=written,
        ours=ours,
        same=_same(written, ours),
        nodes=_nodes(before, now),
        reasons=_reasons(before, now),
        preemption_differs=before.preemption != now.preemption,
        others=list(others),
    )


def _same(written: str, ours: str) -> bool:
    if len(written.encode()) >= NOTE_LIMIT and written.endswith(_CUT):
        return ours.startswith(written.removesuffix(_CUT))
    return written == ours


def _nodes(before: ParsedMessage, now: ParsedMessage) -> ReasonDifference | None:
    if before.nodes == now.nodes or not now.nodes:  # a scheduled pod has no message to count nodes in
        return None
    return ReasonDifference(reason="nodes", written=before.nodes, ours=now.nodes)


def _reasons(before: ParsedMessage, now: ParsedMessage) -> list[ReasonDifference]:
    return [
        ReasonDifference(
            reason=reason, written=before.reasons.get(reason, 0), ours=now.reasons.get(reason, 0)
        )
        for reason in sorted({*before.reasons, *now.reasons})
        if before.reasons.get(reason, 0) != now.reasons.get(reason, 0)
    ]
