"""Try the types and counts for a pool in the packing model."""

from __future__ import annotations

from functools import cache

from kschedctl.whatif.changes.pool_nodes import PoolNodes, zone_of
from kschedctl.whatif.changes.pool_types import PoolType
from kschedctl.whatif.node_planning.estimated_risk import EstimatedRisk, RiskEstimator
from kschedctl.whatif.node_planning.packing_model import PackingModel
from kschedctl.whatif.node_planning.pool_options import PoolOptions
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance


class CountEstimator:
    """The model of a cluster with an absent node of one type in each zone, from which the new nodes are copied.

    Attributes:
        risk: Returns what seems to fail with a count, in a number of orders.
    """

    def __init__(self, options: PoolOptions, pool_type: PoolType, tolerance: FailureTolerance) -> None:
        self._pool = options.pool
        self._suitable = list(filter(pool_type.describes, self._pool.members))
        pending = {task.key for task in options.before.tasks if not task.placed}  # they would fill the samples
        with options.before.fork(without=pending) as fork:
            pool = PoolNodes(fork.api_state, self._pool.name)
            self._samples = {zone: pool.add(pool_type, zone, 1, "low")[0].name for zone in pool.zones_for(pool_type)}
            fork.settle()  # for their DaemonSet pods
            model = PackingModel(fork, absent=self._samples.values())
        self._estimator = RiskEstimator.for_drains(options.before, model, tolerance)
        self.risk = cache(self._risk)

    def _risk(self, count: int, orders: int) -> EstimatedRisk | None:
        """Choose the nodes as `ReplacePool` does."""
        pool = self._pool
        kept = set[str]()
        added = []
        for zone, size in pool.spread(count, list(self._samples), is_new_pool=not self._suitable).items():
            staying = pool.hardest_to_drain([node for node in self._suitable if zone_of(node) == zone], size)
            kept.update(node.name for node in staying)
            added += [self._samples[zone]] * (size - len(staying))
        return self._estimator.risk_of_move(
            added, [node.name for node in pool.members if node.name not in kept], orders
        )
