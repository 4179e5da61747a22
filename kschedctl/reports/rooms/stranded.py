"""Stranded capacity: free, but unusable because the node has run out of another resource."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.reports.rooms.model import NodeRoom

_MATTERS: Final = ("cpu", "memory", "pods")
"""The resources that nearly every pod needs."""
_USED_UP: Final = 0.95


def stranded(resource: str, rooms: Sequence[NodeRoom]) -> tuple[int, int]:
    """Return the stranded amount on schedulable nodes, and the number of nodes affected."""
    amounts = [room.free(resource) for room in rooms if room.is_open and _used_up(room, resource)]
    return sum(amounts), sum(amount > 0 for amount in amounts)


def nearly_full(rooms: Sequence[NodeRoom]) -> list[NodeRoom]:
    """Return the nodes that can have stranded capacity."""
    return [room for room in rooms if _used_up(room, "")]


def _used_up(room: NodeRoom, resource: str) -> bool:
    """Check whether the node has nearly run out of another essential resource."""
    requested, allocatable = room.after or {}, room.allocatable
    for name in _MATTERS:
        total = allocatable.get(name, 0)
        if name != resource and total > 0 and requested.get(name, 0) / total >= _USED_UP:
            return True
    return False
