"""Call a node group by its pool's name, which is the one that a user has chosen."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.nodes.node_group_members import pool_of_group
from kschedctl.reports.layout.node_names import LocatedNode


def group_title(group: str, nodes: Sequence[LocatedNode] = ()) -> str:
    """Name a group in a table. GKE has one for each zone, whose pool only the `nodes` named after it show."""
    zone, _, name = group.removesuffix("-grp").partition("/")
    for node in nodes if name else ():
        if node.pool and (node.zone, node.name.rpartition("-")[0]) == (zone, name):
            return f"{node.pool} in {zone}"
    return pool_of_group(group)
