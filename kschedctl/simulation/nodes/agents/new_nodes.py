"""An added node has only what its agents give it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads.daemon_set import daemon_pod_spec, should_continue_running
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node
from kschedctl.simulation.nodes.agents.effects import register, unregister, with_provision, without
from kschedctl.simulation.nodes.agents.evidence import AgentEvidence, daemon_sets_on
from kschedctl.simulation.nodes.agents.obstacles import NodeBoot
from kschedctl.simulation.state.added_nodes import AddedNode, Lack
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Store


def as_booted(api_state: ApiState, nodes: Sequence[Node], source_name: str) -> list[Node]:
    """Return nodes that are about to be added, without what they do not get, and remember what that is.

    The caller stores them with their CSINodes and ResourceSlices, and then calls `drop_missing_hardware`.
    """
    if not (nodes and api_state.as_found.has_any(DaemonSet)):
        return list(nodes)
    evidence = AgentEvidence.of(api_state.as_found)
    if source := api_state.added_nodes.get(source_name):  # a copy of a copy is judged as the first one was
        nodes = [_completed(node, source, evidence) for node in nodes]
        source_name = source.source
    added_nodes = {
        node.name: AddedNode(node, source_name, NodeBoot(node, source_name, evidence, api_state).lacks())
        for node in nodes
    }
    if not api_state.added_nodes:
        api_state.checked_daemon_sets = api_state.all(DaemonSet)
    api_state.added_nodes = {**api_state.added_nodes, **added_nodes}
    return [_reduced(added.complete, added.lacks, evidence) for added in added_nodes.values()]


def drop_missing_hardware(api_state: ApiState, nodes: Iterable[Node]) -> None:
    """Remove the CSI drivers and DRA devices that added nodes do not get."""
    for node in nodes:
        for lack in lacks_of(api_state, node.name):
            unregister(api_state, node.name, lack.provision)


def lacks_of(api_state: ApiState, node_name: str) -> Sequence[Lack]:
    """Return what a node does not get, if a simulation has added it."""
    added = api_state.added_nodes.get(node_name)
    return added.lacks if added else ()


def lacks_of_copy(node: Node, as_found: Store, store: Store) -> Sequence[Lack]:
    """Return what a copy of a node would not get, with the DaemonSets and NodePools of `store`."""
    return NodeBoot(node, node.name, AgentEvidence.of(as_found), store).lacks()


def follow_edits(api_state: ApiState) -> bool:
    """Judge the added nodes again after edits of them or of DaemonSets, and return whether any has changed."""
    daemon_sets = api_state.all(DaemonSet)
    if daemon_sets == api_state.checked_daemon_sets:
        names = [name for name in api_state.changed_nodes if lacks_of(api_state, name)]
    else:
        names = list(api_state.added_nodes)
    api_state.checked_daemon_sets = daemon_sets
    return sum(_boot_again(api_state, node) for name in names if (node := api_state.find(Node, name))) > 0


def _boot_again(api_state: ApiState, node: Node) -> bool:
    evidence = AgentEvidence.of(api_state.as_found)
    added = api_state.added_nodes[node.name]
    complete = _completed(node, added, evidence)
    missing_before = {lack.provision for lack in added.lacks}
    lacks = tuple(
        lack
        for lack in NodeBoot(complete, added.source, evidence, api_state).lacks()
        if lack.provision in missing_before or not _has_run(lack, node, api_state)
    )
    if {lack.provision for lack in lacks} == missing_before:
        return False
    api_state.added_nodes = {**api_state.added_nodes, node.name: replace(added, complete=complete, lacks=lacks)}
    api_state.put(_reduced(complete, lacks, evidence))
    for lack in added.lacks:
        register(api_state, node.name, lack.provision, lack.witness, evidence)
    drop_missing_hardware(api_state, [node])
    return True


def _has_run(lack: Lack, node: Node, api_state: ApiState) -> bool:
    """Return whether a node keeps something, because it had it before the edit and the agent's pod stays."""
    if lack.taint is not None:  # nothing puts such a taint back
        return bool(daemon_sets_on(node.name, api_state))
    agent = lack.obstacle.agent
    return agent in daemon_sets_on(node.name, api_state) and should_continue_running(daemon_pod_spec(agent), node)


def _reduced(node: Node, lacks: Iterable[Lack], evidence: AgentEvidence) -> Node:
    for lack in lacks:
        node = without(node, lack, evidence)
    return node


def _completed(node: Node, added: AddedNode, evidence: AgentEvidence) -> Node:
    for lack in added.lacks:
        node = with_provision(node, lack.provision, added.complete, lack.witness, evidence)
    return node
