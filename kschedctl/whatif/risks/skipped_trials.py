"""Decide which trials a summary can do without once its verdict is no, and record them."""

from __future__ import annotations

from collections import Counter
from typing import Final

from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind

_SHORT_NODES_PER_POOL: Final = 6
"""So many nodes of a pool give a fair idea of its shortage."""


class SkippedTrials:
    """The shortcuts of one search. They apply only to a pool that has shown a shortage, or to a certain one.

    Attributes:
        is_allowed: Whether the verdict and its first step no longer depend on the trials to come.
        nodes: By event and pool, how many nodes were not tried. With 0, only other orders of events were left out.
        computed_zones: The zones whose shortage is arithmetic.
    """

    def __init__(self, api_state: ApiState) -> None:
        self.is_allowed = False
        self.nodes = Counter[tuple[DisruptionKind, str]]()
        self.computed_zones: list[str] = []
        self._api_state = api_state
        self._short_nodes = Counter[tuple[DisruptionKind, str]]()
        self._short_pools: set[str] = set()

    def add_shortage(self, disruption: Disruption) -> None:
        """Record that a loss or drain lacks room."""
        if (pool := self._pool_of(disruption)) is not None:
            self._short_nodes[disruption.kind, pool] += 1
            self._short_pools.add(pool)

    def applies_to(self, disruption: Disruption) -> bool:
        """Return whether a trial may get a shortcut."""
        is_zone = disruption.kind is DisruptionKind.ZONE_LOSS
        return self.is_allowed and (is_zone or self._pool_of(disruption) in self._short_pools)

    def skips_node(self, disruption: Disruption) -> bool:
        """Return whether a node's loss or drain is left out, and if so, record that."""
        if not self.is_allowed or (pool := self._pool_of(disruption)) is None:
            return False
        if is_skipped := self._short_nodes[disruption.kind, pool] >= _SHORT_NODES_PER_POOL:
            self.nodes[disruption.kind, pool] += 1
        return is_skipped

    def skips_orders(self, disruption: Disruption) -> bool:
        """Return whether a tight trial goes without the orders that it would get, and if so, record that."""
        if not self.is_allowed or (pool := self._pool_of(disruption)) is None or pool not in self._short_pools:
            return False
        self.nodes[disruption.kind, pool] += 0
        return True

    def _pool_of(self, disruption: Disruption) -> str | None:
        if disruption.kind not in (DisruptionKind.NODE_LOSS, DisruptionKind.DRAIN):
            return None
        node = self._api_state.find(Node, disruption.target)
        return (node and pool_or_instance_type(node)) or ""
