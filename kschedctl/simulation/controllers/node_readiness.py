"""The kubelet and the node lifecycle controller, for nodes that wait for a network plugin."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.objects.node import Node
from kschedctl.objects.well_known import NOT_READY_TAINT
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.nodes.network_plugins import newly_networked_nodes
from kschedctl.simulation.state.api_state import ApiState


class NodeReadinessController(Controller):
    """Makes a node Ready once a change has given it a network plugin. A check reports that assumption."""

    def on_idle(self, api_state: ApiState) -> bool:
        """Remove the taint and the condition of each such node."""
        has_changed = False
        for _, names in newly_networked_nodes(api_state.original, api_state):
            for node in filter(None, (api_state.find(Node, name) for name in names)):
                if any(taint.key == NOT_READY_TAINT for taint in node.spec.taints):
                    api_state.put(_as_ready(node))
                    has_changed = True
        return has_changed


def _as_ready(node: Node) -> Node:
    taints = tuple(taint for taint in node.spec.taints if taint.key != NOT_READY_TAINT)
    conditions = tuple(condition for condition in node.status.conditions if condition.type != "Ready")
    return replace(node, spec=replace(node.spec, taints=taints), status=replace(node.status, conditions=conditions))
