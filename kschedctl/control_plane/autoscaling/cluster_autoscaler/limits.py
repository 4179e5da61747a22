"""The sizes and health of node groups, and the cluster-wide limits on nodes, cores and memory."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import (
    ClusterAutoscaler,
    is_unready,
    node_capacity,
    node_zone,
)
from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.control_plane.scheduler.cache.start_times import parse_start_time
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.node import Node

_MAX_STARTUP_TIME: Final = 15 * 60 * 10**9
"""The default of `--max-node-startup-time`, in nanoseconds."""


class ClusterLimit(Struct, frozen=True):
    """The bounds on `nodes`, `cpu` or `memory`, in scheduler units. Nodes outside any group count too."""

    flag: str
    resource: str
    minimum: int
    maximum: int
    used: int

    def node_amount(self, node: Node) -> int:
        """Return how much of the resource a node counts for."""
        return 1 if self.resource == "nodes" else node_capacity(node).get(self.resource, 0)

    def cap_node_count(self, node_count: int, template: Node) -> int:
        """Reduce a number of new nodes to what the limit allows."""
        amount_per_node = self.node_amount(template)
        if amount_per_node <= 0:
            return node_count
        return min(node_count, max(self.maximum - self.used, 0) // amount_per_node)


class NodeCensus:
    """What a round needs to know about all nodes. Later rounds only add the nodes that were ordered.

    Attributes:
        limits: The cluster-wide limits.
        nodes_per_zone: The number of nodes in each zone, by group.
        unhealthy_groups: The groups with too many unready nodes.
    """

    def __init__(self, autoscaler: ClusterAutoscaler, nodes: Sequence[Node], now: int | None) -> None:
        nodes_by_group = autoscaler.membership.nodes_by_group(nodes)
        self.limits = cluster_limits(autoscaler.flags, nodes)
        self.nodes_per_zone = {name: Counter(map(node_zone, members)) for name, members in nodes_by_group.items()}
        self.unhealthy_groups = {
            name for name, members in nodes_by_group.items() if too_many_unready(autoscaler.flags, members, now)
        }

    def add(self, new_nodes: Sequence[NewNode]) -> None:
        """Count nodes that were ordered."""
        for new_node in new_nodes:
            self.nodes_per_zone[new_node.pool][new_node.zone] += 1
        self.limits = [
            replace(limit, used=limit.used + sum(limit.node_amount(new_node.node) for new_node in new_nodes))
            for limit in self.limits
        ]


def cluster_limits(flags: AutoscalerFlags, nodes: Sequence[Node]) -> list[ClusterLimit]:
    """Return the limits with their current usage."""
    capacities = [node_capacity(node) for node in nodes]
    limits = []
    if flags.max_nodes_total > 0:
        limits.append(ClusterLimit("--max-nodes-total", "nodes", 0, flags.max_nodes_total, len(nodes)))
    for flag, resource, bounds_text, unit_size in (
        ("--cores-total", "cpu", flags.cores_total, 1000),
        ("--memory-total", "memory", flags.memory_total, 2**30),
    ):
        minimum, maximum = (int(bound) * unit_size for bound in bounds_text.split(":"))
        used = sum(capacity.get(resource, 0) for capacity in capacities)
        limits.append(ClusterLimit(flag, resource, minimum, maximum, used))
    return limits


def too_many_unready(flags: AutoscalerFlags, nodes: Sequence[Node], now: int | None) -> int:
    """Return the number of unready nodes if they make the cluster or a group unhealthy, and otherwise 0.

    Nodes that are still starting do not count, but only the snapshot time `now` can show that.
    """
    unready_count = sum(
        now is None or not now - _MAX_STARTUP_TIME < parse_start_time(node.metadata.creation_timestamp) <= now
        for node in nodes
        if is_unready(node, flags)
    )
    max_unready = max(flags.ok_total_unready_count, flags.max_total_unready_percentage * len(nodes) / 100)
    return unready_count if unready_count > max_unready else 0
