"""A pod's filter results, in a form that stays valid after the cluster changes."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.status import Status


class NodesAlike(Struct, frozen=True):
    """Nodes that were rejected for the same reasons.

    Attributes:
        nodes: Their names, in snapshot order.
        why: The failed filters in profile order, or only the first if filtering stopped there. Empty if the
            nodes were skipped because enough others were feasible.
    """

    nodes: tuple[str, ...]
    why: tuple[Status, ...]


class Diagnosis(Struct, frozen=True, dict=True):
    """Which nodes are feasible for a pod, and why the others are not.

    Attributes:
        fits: The feasible nodes, in search order.
        rejected: The other nodes, largest group first.
    """

    fits: tuple[str, ...] = ()
    rejected: tuple[NodesAlike, ...] = ()

    @cached_property
    def by_node(self) -> Mapping[str, tuple[Status, ...]]:
        """The failed filters of each rejected node."""
        return {node: rejected_group.why for rejected_group in self.rejected for node in rejected_group.nodes}

    def why(self, node: str) -> tuple[Status, ...]:
        """Return a node's failed filters. Empty if it is feasible or was skipped."""
        return self.by_node.get(node, ())


def diagnosis_from_decision(decision: Decision, allowed_rows: Ints | None = None) -> Diagnosis:
    """Extract a decision's filter results for the rows in `allowed_rows`, int64 (n,), or for all nodes.

    Raises:
        StaleDecisionError: The cluster has changed since the decision.
    """
    node_names = decision.cluster.nodes.names
    feasible_row_list = [] if decision.feasible is None else decision.feasible.tolist()
    node_row_order = decision.cluster.present.order if allowed_rows is None else allowed_rows
    rows_by_rejection: dict[object, list[int]] = {}
    if decision.evaluation is not None:
        rejection_keys = _rejection_keys(decision)
        feasible_rows = set(feasible_row_list)
        for row in node_row_order.tolist():
            if row not in feasible_rows:
                rows_by_rejection.setdefault(rejection_keys[row], []).append(row)
    rejected_node_groups = [
        NodesAlike(tuple(node_names[row] for row in rows), decision.row_failures(rows[0]))
        for rows in rows_by_rejection.values()
    ]
    rejected_node_groups.sort(key=lambda rejected_group: -len(rejected_group.nodes))
    feasible_names = tuple(node_names[row] for row in feasible_row_list if row < len(node_names))
    return Diagnosis(feasible_names, tuple(rejected_node_groups))


def _rejection_keys(decision: Decision) -> list[object]:
    """Return a key for each row, equal for rows that were rejected for the same reasons."""
    node_count = decision.cluster.nodes.count
    if decision.extender_result is not None:
        return list(range(node_count))
    if decision.filters is None or decision.examined is None:
        return [None] * node_count
    keys_and_examined = zip(decision.filters.equivalence_keys(), decision.examined.tolist(), strict=True)
    return [equivalence_key if was_examined else None for equivalence_key, was_examined in keys_and_examined]
