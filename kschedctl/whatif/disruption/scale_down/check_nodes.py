"""Find what keeps the cluster's autoscaler from removing some nodes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.disruption.scale_down.blockers import NodeScaleDown
from kschedctl.whatif.simulate import SimulationSpec, start_simulator

_MAX_NODES: Final = 20


def check_scale_down(
    session: Session, options: SchedulingOptions, changes: Sequence[Change], node_names: Sequence[str]
) -> list[NodeScaleDown]:
    """Check the first few nodes, each on its own, after some changes. Return nothing if there is no autoscaler."""
    if not (
        session.has_autoscaler or any(NODE_POOL in node.metadata.labels for node in session.cluster.nodes.objects)
    ):
        return []
    from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules  # most clusters do not need it

    if changes:
        simulator = start_simulator(session, options, SimulationSpec(changes=changes))
        simulator.settle()
    else:
        simulator = Simulator.attach(session)
    scale_down_rules = ScaleDownRules(simulator.api_state)
    nodes = filter(None, (simulator.api_state.find(Node, node_name) for node_name in node_names[:_MAX_NODES]))
    return list(filter(None, map(scale_down_rules.explain, nodes)))
