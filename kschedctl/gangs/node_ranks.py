"""The ranking of nodes by the victims that placing a group member there puts at risk (upstream `RankNodes`)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.state import ClusterState
from kschedctl.framework.versions import Facts
from kschedctl.preemption.units import VictimUnit, by_importance, split_by_budgets

_Cost = tuple[int, tuple[tuple[int, int], ...], tuple[tuple[int, int], ...]]


class NodeRanks:
    """Ranks nodes during group preemption. Create it while the potential victims are still on their nodes."""

    def __init__(self, cluster: ClusterState, potential: Sequence[VictimUnit], facts: Facts) -> None:
        self._cluster = cluster
        ordered = by_importance(potential)
        _, _, self._breaking = split_by_budgets(cluster, ordered, stops_at_first=False, facts=facts)
        self._rows = {unit: {int(cluster.pods.node[pod]) for pod in unit.pods} for unit in ordered}
        self._units: list[list[VictimUnit]] = [[] for _ in range(cluster.nodes.count)]
        for unit, rows in self._rows.items():
            for row in rows:
                self._units[row].append(unit)
        self._costs = [self._cost(units) for units in self._units]

    def __call__(self) -> npt.NDArray[np.int64]:
        """Return each node's rank, int64 (N,), lowest first. Victims on the nodes of placed members cost nothing."""
        taken = {int(self._cluster.pods.node[pod]) for pod in self._cluster.in_flight} - {-1}
        condemned = {unit for row in taken for unit in self._units[row]}
        costs = self._costs.copy()
        for row in {row for unit in condemned for row in self._rows[unit]}:
            costs[row] = self._cost([unit for unit in self._units[row] if unit not in condemned])
        ranks = {cost: rank for rank, cost in enumerate(sorted(set(costs)))}
        return np.array([ranks[cost] for cost in costs], np.int64)

    def _cost(self, units: Sequence[VictimUnit]) -> _Cost:
        """Return the sort key for victims that are ordered by importance (upstream `CompareVictimSets`)."""
        violations = sum(pod in self._breaking for unit in units for pod in unit.pods)
        by_priority = Counter(unit.priority for unit in units for _ in unit.pods)
        return violations, tuple(by_priority.items()), tuple((unit.rank, len(unit.pods)) for unit in units)
