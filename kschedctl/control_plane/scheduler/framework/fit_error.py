"""The text of the FailedScheduling event, byte for byte."""

from __future__ import annotations

from collections.abc import Mapping

ERR_NO_NODES_AVAILABLE = "no nodes available to schedule pods"


def fit_error_message(nodes: int, reasons: Mapping[str, int], *, pre_filter: str = "", post_filter: str = "") -> str:
    """Build the message for an unschedulable pod (upstream `FitError.Error`).

    Args:
        nodes: The number of nodes in the snapshot.
        reasons: Node counts by reason, including nodes that PreFilter excluded.
        pre_filter: The PreFilter rejection message, which replaces the reasons.
        post_filter: The PostFilter message.
    """
    message = f"0/{nodes} nodes are available:"
    if pre_filter:
        message += f" {pre_filter}."
    elif reasons:
        # kube-scheduler sorts the formatted strings bytewise, so "10 x" comes before "2 y".
        counted_reasons = sorted(
            (f"{rejected_node_count} {reason}" for reason, rejected_node_count in reasons.items()), key=str.encode
        )
        message += f" {', '.join(counted_reasons)}."
    return f"{message} {post_filter}" if post_filter else message


def without_post_filter(event: str) -> str:
    """Return the first sentence of kube-scheduler's FailedScheduling message, which omits preemption."""
    return event.partition(". ")[0].rstrip(".")
