"""Limits on the search for fixes."""

from __future__ import annotations

from typing import Final

from msgspec import Struct


class SearchLimits(Struct, frozen=True):
    """When the search stops.

    Attributes:
        max_fixes: The number of fixes to report.
        max_trials: The number of candidates to try for one pod.
        max_scheduled_pods: About how many pods to schedule while asking the question again with one workload's fixes.
        allow_disruptive: Whether to include disruptive fixes.
        allow_evictions: Whether to include those that evict a running pod.
    """

    max_fixes: int = 3
    max_trials: int = 40
    max_scheduled_pods: int = 2000
    allow_disruptive: bool = False
    allow_evictions: bool = True

    def max_group_trials(self, member_count: int, node_count: int, placement_count: int) -> int:
        """Return how many group cycles to run, given the pending pods, nodes and candidate topology domains.

        The default search is skipped if it can afford only a few.
        """
        trial_cost = member_count * (node_count + _PLACEMENT_COST * placement_count)
        affordable_trials = _MAX_GROUP_WORK // trial_cost
        if self is FULL_LIMITS:
            return min(2 * self.max_trials, max(_MIN_GROUP_TRIALS, 8 * affordable_trials))
        return 0 if affordable_trials < _MIN_GROUP_TRIALS // 2 else min(2 * self.max_trials, affordable_trials)


DEFAULT_LIMITS: Final = SearchLimits()
FULL_LIMITS: Final = SearchLimits(max_fixes=10, max_trials=160, max_scheduled_pods=40_000, allow_disruptive=True)

_MAX_POD_NODE_PAIRS: Final = 20_000
_PLACEMENT_COST: Final = 200
"""Trying one domain costs as much as filtering this many nodes."""
_MAX_GROUP_WORK: Final = 3_000_000
_MIN_GROUP_TRIALS: Final = 8


def default_limits_for(pod_count: int, node_count: int) -> SearchLimits | None:
    """Return the default limits, or None to skip the search for many pods in a large cluster."""
    return DEFAULT_LIMITS if pod_count == 1 or pod_count * node_count <= _MAX_POD_NODE_PAIRS else None
