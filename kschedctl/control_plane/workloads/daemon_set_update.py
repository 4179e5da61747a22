"""A DaemonSet's `spec.updateStrategy`."""

from __future__ import annotations

from typing import NamedTuple

from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.int_or_percent import scaled_value


class DaemonUpdateLimits(NamedTuple):
    """The resolved limits of a DaemonSet rolling update.

    Attributes:
        unavailable: The number of nodes that may lack a running pod.
        surge: The number of nodes that may run both the old and the new pod. If 0, the old pod is deleted
            first.
    """

    unavailable: int
    surge: int


def update_limits(daemon_set: DaemonSet, desired_pod_count: int) -> DaemonUpdateLimits:
    """Resolve maxUnavailable (default 1) and maxSurge (default 0). They are never both 0.

    Percentages are relative to `desired_pod_count`, the number of nodes that should run the pod, and are rounded up.
    """
    strategy = daemon_set.spec.update_strategy
    rolling = strategy.rolling_update if strategy else None
    max_unavailable = 1 if rolling is None or rolling.max_unavailable is None else rolling.max_unavailable
    max_surge = 0 if rolling is None or rolling.max_surge is None else rolling.max_surge
    limits = DaemonUpdateLimits(
        scaled_value(max_unavailable, desired_pod_count, round_up=True),
        scaled_value(max_surge, desired_pod_count, round_up=True),
    )
    return limits if any(limits) else DaemonUpdateLimits(1, 0)
