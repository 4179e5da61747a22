"""The ranking of nodes by the victims that placing a group member there puts at risk (upstream `RankNodes`)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.state import ClusterState
from kschedctl.framework.versions import VersionBehavior
from kschedctl.preemption.victim_units import (
    VictimUnit,
    filter_units_with_pdb_violation,
    sort_units_by_importance,
)

_VictimCost = tuple[int, tuple[tuple[int, int], ...], tuple[tuple[int, int], ...]]


class NodeRanks:
    """Ranks nodes during group preemption. Create it while the potential victims are still on their nodes."""

    def __init__(
        self, cluster: ClusterState, potential_victims: Sequence[VictimUnit], facts: VersionBehavior
    ) -> None:
        self._cluster = cluster
        ordered = sort_units_by_importance(potential_victims)
        _, _, self._pdb_violating_pods = filter_units_with_pdb_violation(
            cluster, ordered, stops_at_first=False, facts=facts
        )
        self._rows_by_unit = {unit: {int(cluster.pods.node[pod]) for pod in unit.pods} for unit in ordered}
        self._units_by_row: list[list[VictimUnit]] = [[] for _ in range(cluster.nodes.count)]
        for unit, rows in self._rows_by_unit.items():
            for row in rows:
                self._units_by_row[row].append(unit)
        self._costs = [self._cost(units) for units in self._units_by_row]

    def __call__(self) -> npt.NDArray[np.int64]:
        """Return each node's rank, int64 (N,), lowest first. Victims on the nodes of placed members cost nothing."""
        member_rows = {int(self._cluster.pods.node[pod]) for pod in self._cluster.in_flight} - {-1}
        already_at_risk = {unit for row in member_rows for unit in self._units_by_row[row]}
        costs = self._costs.copy()
        for row in {row for unit in already_at_risk for row in self._rows_by_unit[unit]}:
            costs[row] = self._cost([unit for unit in self._units_by_row[row] if unit not in already_at_risk])
        ranks = {cost: rank for rank, cost in enumerate(sorted(set(costs)))}
        return np.array([ranks[cost] for cost in costs], np.int64)

    def _cost(self, units: Sequence[VictimUnit]) -> _VictimCost:
        """Return the sort key for victims that are ordered by importance (upstream `CompareVictimSets`)."""
        violations = sum(pod in self._pdb_violating_pods for unit in units for pod in unit.pods)
        by_priority = Counter(unit.priority for unit in units for _ in unit.pods)
        return violations, tuple(by_priority.items()), tuple((unit.rank, len(unit.pods)) for unit in units)
