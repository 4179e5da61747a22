"""Choose among the groups that could grow."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from math import inf
from typing import Final

from msgspec import Struct

from kschedctl.autoscaling.cluster_autoscaler.groups import AutoscaledGroup, capacity_of
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.node import Node


class ExpansionOption(Struct, frozen=True, eq=False):
    """A group's estimate: its template, and the pods of each node that it would add."""

    group: AutoscaledGroup
    template: Node
    nodes: Sequence[Sequence[PodRecord]]


def waste(option: ExpansionOption) -> float:
    """Return the unrequested fraction of the new nodes' cpu, plus that of their memory."""
    capacity, total = capacity_of(option.template), 0.0
    for resource in ("cpu", "memory"):
        if available := len(option.nodes) * capacity.get(resource, 0):
            requested = sum(pod.pod_class.requests.get(resource, 0) for pods in option.nodes for pod in pods)
            total += (available - requested) / available
    return total


def _priority_cost(option: ExpansionOption) -> float:
    priority = option.group.priority
    return inf if priority is None or priority < -1 else -priority


_COSTS: Final[Mapping[str, Callable[[ExpansionOption], float]]] = {
    "least-waste": waste,
    "most-pods": lambda option: -sum(map(len, option.nodes)),
    "least-nodes": lambda option: len(option.nodes),
    "priority": _priority_cost,
}


def best_options(options: Sequence[ExpansionOption], expanders: str) -> list[ExpansionOption]:
    """Return every option that a chain of expanders may choose, the least wasteful first."""
    for name in expanders.split(","):
        if name not in _COSTS:  # its choice is random, or depends on an outside service
            break
        costs = list(map(_COSTS[name], options))
        options = [option for option, cost in zip(options, costs, strict=True) if cost == min(costs)]
    return sorted(options, key=waste)
