"""Victim selection on nodes that run pod group members. It goes node by node, as units can span nodes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_group_members import pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.preemption.node_statuses import all_reprieved_status
from kschedctl.control_plane.scheduler.preemption.result import Candidates
from kschedctl.control_plane.scheduler.preemption.victim_units import (
    VictimUnit,
    filter_units_with_pdb_violation,
    reprieve_units,
    sort_units_by_importance,
    victim_units,
)

NodeVictims = tuple[tuple[int, ...], frozenset[int]]
"""A node's victims, most important first, and those that violate a PodDisruptionBudget."""


def rows_with_group_pods(framework: Framework, cluster: ClusterState, potential_rows: Ints) -> Mask:
    """Return which `potential_rows` rows, int64 (R,), have pods subject to group preemption rules, bool (R,)."""
    if not framework.preempts_pod_groups:
        return np.zeros(len(potential_rows), bool)
    pod_records = cluster.pods.records
    pods_by_row = (cluster.usage.pods[row] for row in potential_rows.tolist())
    return np.array([any(pod_group_key(pod_records[pod]) for pod in pods) for pods in pods_by_row], bool)


class NodeVictimSearch(Struct, frozen=True):
    """The search for victims on one node.

    Attributes:
        framework: The preemptor's profile.
        pod: The preemptor.
        cluster: The cluster. Trial changes are undone.
        row: The node.
        no_victims_status: The status to return if the node has no lower-priority unit.
    """

    framework: Framework
    pod: PodRecord
    cluster: ClusterState
    row: int
    no_victims_status: Status

    def run(self) -> NodeVictims | Status:
        """Return the victims, or the status that explains why preemption does not help."""
        units = victim_units(self.cluster, [self.row], by_root=True, facts=self.framework.version.facts)
        potential_victims = [unit for unit in units if unit.priority < self.pod.priority]
        if not potential_victims:
            return self.no_victims_status
        undo_mark = self.cluster.mark()
        try:
            return self._select_victims(potential_victims)
        finally:
            self.cluster.undo_to(undo_mark)

    def _select_victims(self, potential_victims: Sequence[VictimUnit]) -> NodeVictims | Status:
        row_by_pod = {pod: int(self.cluster.pods.node[pod]) for unit in potential_victims for pod in unit.pods}
        for unit in potential_victims:
            self._remove_unit(unit)
        if (status := self._filter_status()) is not None:
            return status

        def try_reprieve(unit: VictimUnit) -> bool:
            for pod in unit.pods:
                self.cluster.assume(pod, row_by_pod[pod])
            if self._filter_status() is None:
                return True
            self._remove_unit(unit)
            return False

        facts = self.framework.version.facts
        violating_units, non_violating_units, violating_pods = filter_units_with_pdb_violation(
            self.cluster, sort_units_by_importance(potential_victims), stops_at_first=False, facts=facts
        )
        victims = reprieve_units(violating_units, non_violating_units, try_reprieve)
        if violating_units and non_violating_units:
            victims = sort_units_by_importance(victims)
        if not victims:
            return all_reprieved_status(self.cluster.nodes.names[self.row], facts)
        pods = tuple(pod for unit in victims for pod in unit.pods)
        return pods, violating_pods.intersection(pods)

    def _remove_unit(self, unit: VictimUnit) -> None:
        for pod in unit.pods:
            self.cluster.remove(pod, for_good=False)

    def _filter_status(self) -> Status | None:
        """Return why the pod does not fit on the node as things are."""
        phase = self.framework.run_pre_filter_plugins(self.pod, self.cluster)
        if phase.status is not None:
            return phase.status
        rows = Rows(self.cluster, np.array([self.row]))
        filters = self.framework.run_filter_plugins_with_nominated_pods(self.pod, phase, rows)
        status = filters.row_status(0)
        if status is not None and status.code is Code.ERROR:
            return Status(Code.ERROR, (filters.row_error(0) or "",), status.plugin)
        return status


def merge_candidates(candidates: Candidates, extra_victims: Mapping[int, NodeVictims], row_order: Ints) -> Candidates:
    """Merge `extra_victims` into the candidates, sorted by `row_order`, int64 (R,)."""
    victims_by_row = dict(extra_victims)
    for row, candidate in candidates.items():
        victims_by_row[row] = candidate.victims, candidate.violating_victims
    rows = [row for row in row_order.tolist() if row in victims_by_row]
    victims = [pod for row in rows for pod in victims_by_row[row][0]]
    violates_pdb = [pod in victims_by_row[row][1] for row in rows for pod in victims_by_row[row][0]]
    offsets = np.cumsum([0, *(len(victims_by_row[row][0]) for row in rows)]).astype(np.int64)
    return Candidates(np.array(rows, np.int64), offsets, np.array(victims, np.int64), np.array(violates_pdb, bool))
