"""Find the taints of a node that a new node of its pool may lack."""

from __future__ import annotations

from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.simulation.state.api_state import ApiState


def hand_set_taints(api_state: ApiState, node: Node) -> list[Taint]:
    """Return the lasting taints that keep pods off a node, and that only kubectl has set.

    Kubectl owns the whole list once it has written it. A peer or a NodePool shows which entries are the pool's.
    """
    if not node.kschedctl_kubectl_taints:
        return []
    peers = (each for each in api_state.loaded.nodes if node_pool(each) == node_pool(node))
    known = [taint for peer in peers if not peer.kschedctl_kubectl_taints for taint in peer.spec.taints]
    if pool := api_state.find(NodePool, node.metadata.labels.get(NODE_POOL, "")):
        known += pool.spec.template.spec.taints
    keys = {taint.key for taint in known}
    lasting = (taint for taint in node.spec.taints if taint.is_hard and not is_status_taint(taint.key))
    return [taint for taint in lasting if taint.key not in keys]
