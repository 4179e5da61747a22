"""Choose among the groups that could grow."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from math import inf
from typing import Final

from msgspec import Struct

from kschedctl.autoscaling.cluster_autoscaler.node_groups import AutoscaledGroup, node_capacity
from kschedctl.objects.node import Node
from kschedctl.scheduler.cache.pod_table import PodRecord


class ExpansionOption(Struct, frozen=True, eq=False):
    """A group's estimate: its template, and the pods of each node that it would add."""

    group: AutoscaledGroup
    template: Node
    nodes: Sequence[Sequence[PodRecord]]


def wasted_fraction(option: ExpansionOption) -> float:
    """Return the unrequested fraction of the new nodes' cpu, plus that of their memory."""
    capacity, total = node_capacity(option.template), 0.0
    for resource in ("cpu", "memory"):
        if available := len(option.nodes) * capacity.get(resource, 0):
            requested = sum(pod.pod_class.requests.get(resource, 0) for pods in option.nodes for pod in pods)
            total += (available - requested) / available
    return total


def _priority_cost(option: ExpansionOption) -> float:
    priority = option.group.priority
    # Upstream starts its search for the highest priority at -1, so lower ones never match.
    return inf if priority is None or priority < -1 else -priority


_COST_BY_EXPANDER: Final[Mapping[str, Callable[[ExpansionOption], float]]] = {
    "least-waste": wasted_fraction,
    "most-pods": lambda option: -sum(map(len, option.nodes)),
    "least-nodes": lambda option: len(option.nodes),
    "priority": _priority_cost,
}


def best_options(options: Sequence[ExpansionOption], expanders: str) -> list[ExpansionOption]:
    """Return every option that a chain of expanders may choose, the least wasteful first."""
    for name in expanders.split(","):
        if name not in _COST_BY_EXPANDER:  # its choice is random, or depends on an outside service
            break
        costs = list(map(_COST_BY_EXPANDER[name], options))
        options = [option for option, cost in zip(options, costs, strict=True) if cost == min(costs)]
    return sorted(options, key=wasted_fraction)
