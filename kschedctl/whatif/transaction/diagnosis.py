"""A pod's filter results, in a form that stays valid after the cluster changes."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from msgspec import Struct

from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.status import Status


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
        return {node: group.why for group in self.rejected for node in group.nodes}

    def why(self, node: str) -> tuple[Status, ...]:
        """Return a node's failed filters. Empty if it is feasible or was skipped."""
        return self.by_node.get(node, ())


def diagnosis_from_decision(decision: Decision, allowed_rows: Ints | None = None) -> Diagnosis:
    """Extract a decision's filter results for the rows in `allowed_rows`, int64 (n,), or for all nodes.

    Raises:
        StaleDecisionError: The cluster has changed since the decision.
    """
    names = decision.cluster.nodes.names
    feasible = [] if decision.feasible is None else decision.feasible.tolist()
    order = decision.cluster.present.order if allowed_rows is None else allowed_rows
    groups: dict[object, list[int]] = {}
    if decision.evaluation is not None:
        keys = _rejection_keys(decision)
        feasible_rows = set(feasible)
        for row in order.tolist():
            if row not in feasible_rows:
                groups.setdefault(keys[row], []).append(row)
    rejected = [
        NodesAlike(tuple(names[row] for row in rows), decision.row_failures(rows[0]))
        for rows in groups.values()
    ]
    rejected.sort(key=lambda group: -len(group.nodes))
    feasible_names = tuple(names[row] for row in feasible if row < len(names))
    return Diagnosis(feasible_names, tuple(rejected))


def _rejection_keys(decision: Decision) -> list[object]:
    """Return a key for each row, equal for rows that were rejected for the same reasons."""
    count = decision.cluster.nodes.count
    if decision.extender_result is not None:
        return list(range(count))
    if decision.filters is None or decision.examined is None:
        return [None] * count
    keys_and_examined = zip(decision.filters.equivalence_keys(), decision.examined.tolist(), strict=True)
    return [key if examined else None for key, examined in keys_and_examined]
