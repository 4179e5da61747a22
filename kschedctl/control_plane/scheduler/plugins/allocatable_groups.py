"""Each node's own allocatable amounts (its "offer") of resources that devices could back."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.objects.node import Node, changed_rows
from kschedctl.objects.quantity import parse_quantity


def allocatable_amounts(node: Node, resource_names: Sequence[str]) -> Mapping[str, int]:
    """Return the node's allocatable amounts, in whole units, for the `resource_names` that it lists."""
    allocatable = node.status.allocatable
    return {name: parse_quantity(allocatable[name]).value() for name in resource_names if name in allocatable}


class AllocatableGroups:
    """Nodes grouped by offer. There are few distinct offers, and each group is evaluated together.

    Attributes:
        nodes: All nodes, in the order of their rows.
        allocatable_by_group: The offers, resource -> whole units.
        group_by_row: int64 (N,), which of them each node makes.
    """

    def __init__(
        self, nodes: Sequence[Node], resource_names: Sequence[str], previous_groups: AllocatableGroups | None = None
    ) -> None:
        """Read the offers, reusing those in `previous_groups` for unchanged nodes."""
        rows = None if previous_groups is None else changed_rows(previous_groups.nodes, nodes)
        self._group_ids: dict[tuple[tuple[str, int], ...], int] = {}
        self.nodes: Sequence[Node] = nodes
        self.group_by_row: Ints = np.zeros(len(nodes), np.int64)
        if previous_groups is not None and rows is not None:
            self._group_ids |= previous_groups._group_ids
            self.group_by_row[:] = previous_groups.group_by_row
        for row in range(len(nodes)) if rows is None else rows:
            resource_amounts = tuple(allocatable_amounts(nodes[row], resource_names).items())
            self.group_by_row[row] = self._group_ids.setdefault(resource_amounts, len(self._group_ids))
        self.allocatable_by_group: tuple[Mapping[str, int], ...] = tuple(map(dict, self._group_ids))


class AllocatableGroupCache:
    """Caches offers by resource names, rereading only changed nodes."""

    def __init__(self) -> None:
        self._groups_by_resources: dict[tuple[str, ...], AllocatableGroups] = {}

    def groups_for(self, nodes: Sequence[Node], resource_names: Sequence[str]) -> AllocatableGroups:
        """Return all nodes' offers for these resources."""
        names = tuple(sorted(resource_names))
        groups = self._groups_by_resources.get(names)
        if groups is None or groups.nodes is not nodes:
            groups = self._groups_by_resources[names] = AllocatableGroups(nodes, names, groups)
        return groups
