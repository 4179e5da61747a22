"""Choose among the groups that could grow."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from math import inf
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import AutoscaledGroup, node_capacity
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.objects.node import Node


class ExpansionOption(Struct, frozen=True, eq=False):
    """A group's estimate: its template, and the pods of each node that it would add."""

    group: AutoscaledGroup
    template: Node
    nodes: Sequence[Sequence[PodRecord]]


def wasted_fraction(expansion_option: ExpansionOption) -> float:
    """Return the unrequested fraction of the new nodes' cpu, plus that of their memory."""
    capacity = node_capacity(expansion_option.template)
    total_waste = 0.0
    for resource in ("cpu", "memory"):
        if total_capacity := len(expansion_option.nodes) * capacity.get(resource, 0):
            pods = (pod for node_pods in expansion_option.nodes for pod in node_pods)
            total_requested = sum(pod.pod_class.requests.get(resource, 0) for pod in pods)
            total_waste += (total_capacity - total_requested) / total_capacity
    return total_waste


def _priority_cost(expansion_option: ExpansionOption) -> float:
    priority = expansion_option.group.priority
    # Upstream starts its search for the highest priority at -1, so lower ones never match.
    return inf if priority is None or priority < -1 else -priority


_COST_BY_EXPANDER: Final[Mapping[str, Callable[[ExpansionOption], float]]] = {
    "least-waste": wasted_fraction,
    "most-pods": lambda option: -sum(map(len, option.nodes)),
    "least-nodes": lambda option: len(option.nodes),
    "priority": _priority_cost,
}


def best_options(expansion_options: Sequence[ExpansionOption], expanders: str) -> list[ExpansionOption]:
    """Return every option that a chain of expanders may choose, the least wasteful first."""
    for expander_name in expanders.split(","):
        if expander_name not in _COST_BY_EXPANDER:  # its choice is random, or depends on an outside service
            break
        costs = list(map(_COST_BY_EXPANDER[expander_name], expansion_options))
        expansion_options = [
            option for option, cost in zip(expansion_options, costs, strict=True) if cost == min(costs)
        ]
    return sorted(expansion_options, key=wasted_fraction)
