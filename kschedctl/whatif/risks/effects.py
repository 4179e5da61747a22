"""The disruptions that `check` tries, and the effects that they can have on a workload."""

from __future__ import annotations

from functools import cached_property
from typing import Final, Literal

from kschedctl.objects.choices import OptionChoice

Likelihood = Literal["certain", "likely", "possible"]
RISK_ORDERS: Final = 7
"""In how many orders of events a tight trial runs by default."""


class DisruptionKind(OptionChoice):
    """What happens to a cluster, the most frequent first."""

    NOW = "now"
    POD_DELETION = "pod-deletion"
    ROLLOUT = "rollout"
    NODE_LOSS = "node-loss"
    DRAIN = "drain"
    ZONE_LOSS = "zone-loss"


class RiskEffect(OptionChoice):
    """What a disruption does to a workload, the worst first."""

    STUCK = "stuck"
    """It lacks pods now."""
    DOWN = "down"
    """None of its pods runs until someone acts."""
    INTERRUPTED = "interrupted"
    """None of its pods runs until they are rescheduled."""
    DEGRADED = "degraded"
    """It stays short of replicas, or its rollout does not finish."""
    BLOCKS_MAINTENANCE = "blocks-maintenance"
    """A drain cannot move its pods."""

    @cached_property
    def rank(self) -> int:
        """0 for the worst."""
        return list(RiskEffect).index(self)
