"""What the node types of a failed plan would lack, although the plan has added none of them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from kschedctl.control_plane.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.objects.node import Node
from kschedctl.simulation.nodes.agents.new_nodes import as_booted
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.node_planning.node_type_catalog import NodeType


def record_offered_nodes(api_state: ApiState, node_types: Iterable[NodeType]) -> None:
    """Put one node of each type into `added_nodes`, but not into the cluster, so that the diagnosis knows them."""
    labels = ClusterLabels(api_state.nodes)
    for node_type in node_types:
        like = api_state.find(Node, node_type.like) or api_state.loaded.find(Node, node_type.like)
        if like or node_type.template:
            change = node_type.add_nodes_change(next(iter(node_type.zones), ""), 1)
            node = replace(change, name=f"{change.name}-offered").node(like, labels)
            as_booted(api_state, [node], like.name if like else "")
