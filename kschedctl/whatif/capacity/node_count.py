"""Find the fewest nodes that a target needs, in few trials, because each trial fills a cluster."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.workloads.limits import SUPPORTED_NODES

_MAX_GROWTH_FACTOR: Final = 16
"""The maximum growth factor between trials. The first nodes may add less capacity than later ones."""


class NodeCountResult(Struct, frozen=True):
    """The result of a node count search.

    Attributes:
        nodes: A count that is enough while one fewer is not, or None if the search found none.
        max_tried: The largest count tried.
    """

    nodes: int | None
    max_tried: int


def fewest_nodes(
    count_sets_with: Callable[[int], int], target_sets: int, current_sets: int = 0, node_type_count: int = 1
) -> NodeCountResult:
    """Extrapolate from the gain per node so far, alternating with bisection once the target is reached.

    If nothing else limits the pods, identical nodes add identical capacity, so a few trials are enough.

    Args:
        count_sets_with: Returns how many sets fit with a number of added nodes. It may stop counting at the target.
        target_sets: The number of sets that must fit.
        current_sets: The number that fit without added nodes.
        node_type_count: The number of node types. Beyond 8 nodes per type, a trial that gains nothing ends the search.
    """
    low = 0  # `low` added nodes are known to be too few
    sets_at_low = current_sets
    high = 1

    def estimate(fallback: int) -> int:
        if sets_at_low <= current_sets:
            return fallback
        return _extrapolate_node_count(low, sets_at_low, target_sets, current_sets)

    while (fitting_sets := count_sets_with(high)) < target_sets:
        if high >= SUPPORTED_NODES or (fitting_sets <= sets_at_low and high > 8 * node_type_count):
            return NodeCountResult(None, high)
        low = high
        sets_at_low = fitting_sets
        high = min(estimate(fallback=2 * low), _MAX_GROWTH_FACTOR * low, SUPPORTED_NODES)
    max_tried = high
    should_bisect = False
    while high - low > 1:
        node_count = (low + high) // 2 if should_bisect else min(estimate(fallback=high), high - 1)
        should_bisect = not should_bisect
        fitting_sets = count_sets_with(node_count)
        if fitting_sets >= target_sets:
            high = node_count
        else:
            low = node_count
            sets_at_low = fitting_sets
    return NodeCountResult(high, max_tried)


def _extrapolate_node_count(node_count: int, fitting_sets: int, target_sets: int, current_sets: int) -> int:
    """Extrapolate linearly to the node count that reaches the target. The result exceeds `node_count`."""
    return max(node_count + 1, -(-node_count * (target_sets - current_sets) // (fitting_sets - current_sets)))
