"""Keep fixes off the control plane. A role label marks such a node as well as a taint does."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.advice.definitions import required_object
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES, is_control_plane
from kschedctl.objects.pod import Pod
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.own_nodes import node_demands, spared_control_plane


def spared_nodes(pod: Pod, workload: WorkloadKey, cluster: Store) -> frozenset[str]:
    """Return the control plane nodes to keep a fix off. There are none for a workload that runs there."""
    names = {node.name for node in cluster.nodes if is_control_plane(node)}
    if not names or workload.kind == "DaemonSet":
        return frozenset()
    if not CONTROL_PLANE_ROLES.isdisjoint(pod.spec.node_selector or ()):
        return frozenset()  # It asks for these nodes, even if they have another name for their role.
    runs_there = any(replica.spec.node_name in names for replica in cluster.descendant_pods(workload))
    return frozenset() if runs_there else spared_control_plane(node_demands(pod, cluster.find), cluster.nodes)


def changes_or_copies(changes: Sequence[Change], nodes: frozenset[str]) -> bool:
    """Return whether some changes edit one of the nodes, or add nodes like it."""
    targets = filter(None, map(required_object, changes))
    return any(target.kind == "Node" and target.name in nodes for target in targets)
