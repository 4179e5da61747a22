"""Plan the upgrade of a node pool: its settings, its surge nodes and its order."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, zip_longest
from typing import Final

from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.int_or_percent import scaled_value
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.quantity import parse_quantity
from kschedctl.products.node_upgrades import GENERIC_STRATEGY, UPGRADE_STRATEGIES, UpgradeStrategy
from kschedctl.whatif.changes.utilization import ZONE_KEYS

_COUNT_OR_PERCENT: Final = re.compile(r"[0-9]{1,9}|(?:100|[0-9]{1,2})%")


class UpgradeSettings(Struct, frozen=True):
    """The settings of a node pool upgrade. Each is a count, a percentage of the pool, or None for the default.

    Attributes:
        max_surge: How many nodes are added before old ones are drained.
        max_unavailable: How many nodes may be drained before their replacements exist.

    Raises:
        UsageError: A value is malformed, or both are zero.
    """

    max_surge: int | str | None = None
    max_unavailable: int | str | None = None

    def __post_init__(self) -> None:
        """Validate the values."""
        for setting, value in (("max surge", self.max_surge), ("max unavailable", self.max_unavailable)):
            if value is not None and not _COUNT_OR_PERCENT.fullmatch(str(value)):
                raise UsageError(
                    f"invalid {setting} {value!r}", hint="Use a node count or a percentage, such as 2 or 33%."
                )
        if _resolve_count(self.max_surge, 1) == _resolve_count(self.max_unavailable, 1) == 0:
            raise UsageError("max surge and max unavailable cannot both be 0", hint="Set one of them to at least 1.")


class UpgradePool(Struct, frozen=True):
    """The selected nodes of one pool, sorted by name, with the settings that apply to them."""

    name: str
    nodes: Sequence[Node]
    strategy: UpgradeStrategy
    max_surge: int
    max_unavailable: int
    restrictions: tuple[str, ...] = ()
    """What its Karpenter NodePool does not allow."""

    @property
    def batch_size(self) -> int:
        """How many nodes are drained at once."""
        if self.strategy.in_place:
            nodes_per_batch = self.max_surge or self.max_unavailable
        elif self.strategy.temporary_surge:
            nodes_per_batch = self.max_unavailable or self.max_surge
        else:
            nodes_per_batch = self.max_surge + self.max_unavailable
        return min(nodes_per_batch, self.strategy.max_batch or nodes_per_batch)

    @property
    def step_count(self) -> int:
        """The number of drains, including those of temporary surge nodes."""
        return sum(1 for nodes in (self.nodes, self.surge_templates(0)) for _ in self.batches(nodes))

    @property
    def surge_layouts(self) -> int:
        """How many values of `first_zone` give different temporary surge nodes."""
        zones = range(len(_group_by(self.nodes, _zone)))
        distinct_layouts = {frozenset(node.name for node in self.surge_templates(zone)) for zone in zones}
        return len(zones) if len(distinct_layouts) > 1 else 1

    def batches(self, nodes: Sequence[Node]) -> Iterator[Sequence[Node]]:
        """Split nodes into the groups that are drained together."""
        for node_group in _group_by(nodes, _zone if self.strategy.by_zone else lambda _: None).values():
            for batch_start in range(0, len(node_group), self.batch_size):
                yield node_group[batch_start : batch_start + self.batch_size]

    def surge_templates(self, first_zone: int) -> list[Node]:
        """Return the nodes to copy as temporary surge nodes: one from each zone in turn, smallest first."""
        if not self.strategy.temporary_surge:
            return []
        zones = list(_group_by(sorted(self.nodes, key=_node_size), _zone).values())
        first_zone_index = first_zone % len(zones)
        round_robin_nodes = zip_longest(*zones[first_zone_index:], *zones[:first_zone_index])
        return [node for node in chain.from_iterable(round_robin_nodes) if node is not None][: self.max_surge]


def upgrade_pools(nodes: Iterable[Node], platform: str, settings: UpgradeSettings) -> list[UpgradePool]:
    """Group nodes by pool, and fill in the platform's defaults."""
    platform_strategy = next(
        (strategy for strategy in UPGRADE_STRATEGIES if strategy.name == platform), GENERIC_STRATEGY
    )
    pools = []
    for pool_name, pool_nodes in _group_by(sorted(nodes, key=lambda node: node.name), node_pool).items():
        # The platform does not upgrade Karpenter's nodes.
        strategy = GENERIC_STRATEGY if "karpenter.sh/nodepool" in pool_nodes[0].metadata.labels else platform_strategy
        max_surge = _resolve_count(settings.max_surge, len(pool_nodes))
        max_unavailable = _resolve_count(settings.max_unavailable, len(pool_nodes))
        if max_unavailable is None:
            max_unavailable = 1 if max_surge == 0 else strategy.max_unavailable
        if max_surge is None:
            max_surge = _default_surge(strategy, pool_nodes, max_unavailable)
        pools.append(UpgradePool(pool_name, pool_nodes, strategy, max_surge, max_unavailable))
    return pools


def _default_surge(strategy: UpgradeStrategy, nodes: Sequence[Node], max_unavailable: int) -> int:
    if strategy.surge_per_zone:
        return max(len(_group_by(nodes, _zone)), max_unavailable)
    if strategy.in_place and max_unavailable:  # in place, the two settings are alternatives
        return 0
    return _resolve_count(strategy.max_surge, len(nodes)) or 1


def _resolve_count(count_or_percent: int | str | None, pool_size: int) -> int | None:
    if count_or_percent is None:
        return None
    value = count_or_percent if str(count_or_percent).endswith("%") else int(count_or_percent)
    return min(scaled_value(value, pool_size, round_up=True), pool_size)


def _node_size(node: Node) -> list[int]:
    resources = allocatable_of(node)
    return [parse_quantity(resources.get(resource_name, "0")).nano for resource_name in ("cpu", "memory")]


def _zone(node: Node) -> str | None:
    return node.metadata.first_label(ZONE_KEYS)


def _group_by(nodes: Iterable[Node], group_of: Callable[[Node], str | None]) -> dict[str, list[Node]]:
    return dict(sorted(group_pairs((group_of(node) or "", node) for node in nodes).items()))
