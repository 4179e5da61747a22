"""What an existing node gets once a change brings an agent to it.

Nothing shows which hardware such a node has, so it gets only what the nodes of its type have from the same agents.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.well_known import INSTANCE_TYPE, ZONE
from kschedctl.products.accelerators import has_fixed_devices
from kschedctl.simulation.nodes.agents.effects import own_label_keys, register, with_provision
from kschedctl.simulation.nodes.agents.evidence import AgentEvidence, daemon_sets_on
from kschedctl.simulation.nodes.agents.lookup import STARTUP_TAINT_SUFFIX
from kschedctl.simulation.state.added_nodes import Provision, Role
from kschedctl.simulation.state.api_state import ApiState


def _expected_provisions(
    node: Node, daemon_sets: Sequence[DaemonSet], evidence: AgentEvidence
) -> Iterator[tuple[Provision, Node]]:
    """Yield what a node of the input lacks and gets if some DaemonSets run there, each with a node that has it."""
    peers = evidence.nodes_of_type(node)
    present_names = {daemon_set.full_name for daemon_set in daemon_sets}
    earlier_names = {daemon_set.full_name for daemon_set in evidence.daemon_sets_on(node)}
    provisions = evidence.provisions_of_type(node)
    startup_keys = (taint.key for taint in node.spec.taints if taint.key.endswith(STARTUP_TAINT_SUFFIX))
    for provision in (*provisions, *(Provision(Role.STARTUP, key) for key in startup_keys)):
        if provision.role is Role.DEVICE_DRIVER or evidence.has(node, provision):
            continue
        if (witness := _witness(node, provision, peers, evidence)) is None:
            continue
        roles = (Role.DEVICE_PLUGIN, Role.DEVICE_DRIVER) if provision.is_resource else (provision.role,)
        agents_by_role = (evidence.agents(witness, Provision(role, provision.key)) for role in roles)
        needed = [{agent.full_name for agent in agents} for agents in agents_by_role if agents]
        if all(names & present_names for names in needed) and not all(names & earlier_names for names in needed):
            yield provision, witness


def _witness(node: Node, provision: Provision, peers: Sequence[Node], evidence: AgentEvidence) -> Node | None:
    """Return the peer that has the least of something, unless its agent has failed to provide it on a peer."""
    if provision.role in (Role.DEVICE_PLUGIN, Role.DRA_PLUGIN) and not has_fixed_devices(
        node.metadata.labels[INSTANCE_TYPE]
    ):
        peers = [peer for peer in peers if node_pool(node) and node_pool(peer) == node_pool(node)]
    served = [peer for peer in peers if peer.name != node.name and evidence.agents(peer, provision)]
    witnesses = [peer for peer in served if evidence.has(peer, provision)]
    if len(witnesses) < len(served):
        return None
    if witnesses and own_label_keys(provision, witnesses[0], evidence):
        witnesses = [peer for peer in witnesses if peer.metadata.labels.get(ZONE) == node.metadata.labels.get(ZONE)]
    return min(
        witnesses, key=lambda peer: parse_quantity(peer.status.allocatable.get(provision.key, 0)).value(), default=None
    )


def set_up(api_state: ApiState, node_name: str, done: set[tuple[str, Provision]]) -> bool:
    """Give a node what its new DaemonSet pods provide and is not `done` yet, and return whether there was any."""
    evidence = AgentEvidence.of(api_state.as_found)
    found_node = evidence.store.find(Node, node_name)
    if found_node is None or found_node.is_down or (node := api_state.find(Node, node_name)) is None:
        return False
    daemon_sets = daemon_sets_on(node_name, api_state)
    if {each.full_name for each in daemon_sets} <= {each.full_name for each in evidence.daemon_sets_on(found_node)}:
        return False
    has_changed = False
    for provision, witness in _expected_provisions(found_node, daemon_sets, evidence):
        if (node_name, provision) not in done:
            done.add((node_name, provision))
            node = with_provision(node, provision, witness, witness, evidence)
            api_state.put(node)
            register(api_state, node_name, provision, witness, evidence)
            has_changed = True
    return has_changed
