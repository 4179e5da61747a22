"""The caveat for new nodes whose volume attachment limits are unknown."""

from __future__ import annotations

from kschedctl.objects.node import Node
from kschedctl.objects.phrases import names_text
from kschedctl.objects.storage import CsiNode
from kschedctl.reports.model import Caveat
from kschedctl.simulation.world import World


def attach_limits_caveat(world: World) -> Caveat | None:
    """Name the added nodes that got pods with PVCs but have no CSINode, in a cluster that has CSINodes."""
    nodes = {
        task.node
        for task in world.tasks
        if task.node
        and world.loaded.find(Node, task.node) is None
        and world.find(CsiNode, task.node) is None
        and any(volume.persistent_volume_claim or volume.ephemeral for volume in task.pod.spec.volumes)
    }
    if not nodes or not world.all(CsiNode):
        return None
    message = (
        f"volume attachment limits were not checked on {names_text(sorted(nodes))}; "
        "to check them, base the node type on an existing node with like: NODE"
    )
    return Caveat(code="volume-limits-unknown", message=message, may_change_answer=True)
