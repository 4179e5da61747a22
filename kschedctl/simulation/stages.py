"""The stages that a workload passes on its way to running pods."""

from __future__ import annotations

from enum import StrEnum


class Stage(StrEnum):
    """Where a workload can be blocked, in the order in which its pods get there."""

    EVICT = "evict"
    """The Eviction API lets a drain remove the pod that a new one replaces."""
    APPLY = "apply"
    """The API server accepts the manifest, and earlier hooks have finished."""
    CREATE = "create"
    """The workload's controller creates the pod, and admission accepts it."""
    HOLD = "hold"
    """No scheduling gate or other controller keeps the pod from the scheduler."""
    SCHEDULE = "schedule"
    """The scheduler finds a node."""
    START = "start"
    """The kubelet admits the pod, and its volumes attach."""
