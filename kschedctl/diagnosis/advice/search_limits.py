"""Limits that keep the search for fixes from slowing down a command.

By default, the search tests up to 40 candidates for a pod and reports the best 3. A user who asks for all fixes
gets `FULL_LIMITS`. The limits count work and not time, so the result is the same on every machine.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct


class OutOfBudgetError(Exception):
    """A test or a rendering was not started, because the budget does not cover it. That shows nothing about a fix."""


class SearchLimits(Struct, frozen=True):
    """When the search stops.

    Attributes:
        max_fixes: The number of fixes to report.
        max_trials: The number of candidates to try for one pod.
        max_scheduled_pods: About how many pods may be scheduled in all the simulations that confirm those candidates.
        allow_disruptive: Whether to include disruptive fixes.
        allow_evictions: Whether to include fixes that evict a running pod.
    """

    max_fixes: int = 3
    max_trials: int = 40
    max_scheduled_pods: int = 2000
    allow_disruptive: bool = False
    allow_evictions: bool = True

    def max_group_trials(self, member_count: int, node_count: int, placement_count: int) -> int:
        """Return how many candidates to test for a pod group, or 0 to skip the search.

        Each test schedules `member_count` pods on `node_count` nodes, and tries `placement_count` topology domains. So
        a large group gets fewer tests. The full search, which the user has asked for, is never skipped.
        """
        work_per_trial = member_count * (node_count + _PLACEMENT_COST * placement_count)
        affordable_trials = _MAX_GROUP_WORK // work_per_trial
        if self is FULL_LIMITS:
            affordable_trials = max(_MIN_FULL_GROUP_TRIALS, _FULL_SEARCH_FACTOR * affordable_trials)
        elif affordable_trials < _MIN_USEFUL_GROUP_TRIALS:
            return 0
        return min(2 * self.max_trials, affordable_trials)


DEFAULT_LIMITS: Final = SearchLimits()
FULL_LIMITS: Final = SearchLimits(max_fixes=10, max_trials=160, max_scheduled_pods=40_000, allow_disruptive=True)

MAX_POD_NODE_PAIRS: Final = 20_000
_PLACEMENT_COST: Final = 200
"""Trying one domain costs as much as filtering this many nodes."""
_MAX_GROUP_WORK: Final = 3_000_000
"""How many times the default search for a pod group may filter one node for one pod."""
_FULL_SEARCH_FACTOR: Final = 8
_MIN_FULL_GROUP_TRIALS: Final = 8
_MIN_USEFUL_GROUP_TRIALS: Final = 4


def default_limits_for(pod_count: int, node_count: int) -> SearchLimits | None:
    """Return the default limits, or None to skip the search for many pods in a large cluster."""
    return DEFAULT_LIMITS if pod_count == 1 or pod_count * node_count <= MAX_POD_NODE_PAIRS else None
