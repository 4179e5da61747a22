"""Pods whose `schedulerName` matches no simulated profile."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.reports.simulate.model import PendingGroup


def pending_message(group: PendingGroup) -> str:
    """Return the message to print for a group of pending pods."""
    scheduler_name = group.other_scheduler
    return f"Not simulated: handled by another scheduler ({scheduler_name})" if scheduler_name else group.message


def other_scheduler_pods(groups: Sequence[PendingGroup]) -> list[str]:
    """Return the pods that other schedulers handle."""
    return [pod for group in groups if group.outcome == "NoProfile" for pod in group.pods]
