"""Find what keeps the cluster's autoscaler from removing some nodes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.disruption.scale_down.blockers import NodeScaleDown
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.simulate import SimulationSpec, start_simulator

_MAX_NODES: Final = 20
_MAX_NODE_PAIRS: Final = 250_000
"""Moving the pods of one node visits all the others. This bounds that work in a large cluster."""


def check_scale_down(
    session: Session, options: SchedulingOptions, spec: SimulationSpec, node_names: Sequence[str]
) -> list[NodeScaleDown]:
    """Check the first few nodes, each on its own, after some changes. Return nothing if there is no autoscaler."""
    if (api_state := state_after(session, options, spec)) is None:
        return []
    nodes = [node for node_name in node_names[:_MAX_NODES] if (node := api_state.find(Node, node_name))]
    return _rules(api_state).explain_each(nodes)


def check_all_nodes(session: Session, options: SchedulingOptions, spec: SimulationSpec) -> list[NodeScaleDown]:
    """Check every node on its own, by name. In a large cluster, only the emptiest have their pods moved."""
    return [] if (api_state := state_after(session, options, spec)) is None else check_state(api_state)


def check_state(api_state: ApiState) -> list[NodeScaleDown]:
    """Like `check_all_nodes`, for a result of `state_after`."""
    assert api_state.session is not None
    cluster = api_state.session.cluster
    nodes = sorted(api_state.all(Node), key=lambda node: cluster.usage.pod_count[cluster.nodes.row_of[node.name]])
    results = _rules(api_state).explain_each(nodes, max(_MAX_NODES, _MAX_NODE_PAIRS // max(len(nodes), 1)))
    return sorted(results, key=lambda result: result.node)


def state_after(session: Session, options: SchedulingOptions, spec: SimulationSpec) -> ApiState | None:
    """Return the settled cluster after some changes, or None if it has no autoscaler."""
    nodes = session.cluster.nodes.objects
    if not (session.has_autoscaler or any(NODE_POOL in node.metadata.labels for node in nodes)):
        return None
    if not (spec.changes or spec.manifests or spec.pruned):
        return Simulator.attach(session).api_state
    simulator = start_simulator(session, options, spec)
    simulator.settle()
    return simulator.api_state


def _rules(api_state: ApiState) -> ScaleDownRules:
    return ScaleDownRules(api_state)
