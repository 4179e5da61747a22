"""The Nodes that are about to be deleted, in a cluster that deletes those of failed machines."""

from __future__ import annotations

from typing import Final

from kschedctl.objects.node import Node, is_unreachable
from kschedctl.objects.well_known import UNREACHABLE_TAINT
from kschedctl.simulation.recorded.records import Records

_MAX_SECONDS: Final = 600
"""A cloud controller manager deletes the Node of a terminated machine well within this time."""


def departing_nodes(records: Records) -> frozenset[str]:
    """Return the Nodes that have just become unreachable. One that has stayed longer shows that none may go."""
    nodes = [obj for obj in records.objects if type(obj) is Node and is_unreachable(obj)]
    if nodes and records.time.is_known and all(_has_just_failed(records, node) for node in nodes):
        return frozenset(node.name for node in nodes)
    return frozenset()


def _has_just_failed(records: Records, node: Node) -> bool:
    times = [condition.last_transition_time for condition in node.status.conditions if condition.type == "Ready"]
    times += (taint.time_added for taint in node.spec.taints if taint.key == UNREACHABLE_TAINT)
    ages = [age for time in times if (age := records.age(time)) is not None]
    return bool(ages) and max(ages) < _MAX_SECONDS
