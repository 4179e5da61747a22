"""Find the part of a cluster in which a change can alter what the loss of a node or zone does."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator

from msgspec import Struct

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.selectors import Selector, lenient_selector
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.replica_nodes import ReplicaNodes, is_replica, one_per_controller
from kschedctl.workloads import WorkloadKey


class _Footprint(Struct, frozen=True):
    """A workload's sample pod, and the nodes that the workload runs on or can move to."""

    workload: WorkloadKey
    pod: Pod
    nodes: frozenset[str]


def reached_nodes(
    before: Simulator, after: Simulator, workloads: Container[WorkloadKey] = (), nodes: Iterable[str] = ()
) -> set[str]:
    """Return the nodes that a change of some workloads and nodes concerns, and those of all competing workloads.

    Workloads also compete indirectly, and the pools of an autoscaler share its limits.
    """
    sides = (before, after)
    if after.api_state.autoscaling.enabled:
        return {node.name for side in sides for node in side.api_state.nodes}
    footprints = [footprint for side in sides for footprint in _footprints(side)]
    reached = {*nodes, *(pod.node for pod in after.tasks if pod.node)}
    reached.update(*(footprint.nodes for footprint in footprints if footprint.workload in workloads))
    groups = set(_linked_nodes(footprints))
    while touched := {nodes for nodes in groups if not reached.isdisjoint(nodes)}:
        reached.update(*touched)
        groups -= touched
    return reached


def _footprints(simulator: Simulator) -> Iterator[_Footprint]:
    api_state = simulator.api_state
    replica_nodes = ReplicaNodes(api_state)
    running = (pod for pod in api_state.pods if pod.spec.node_name and is_replica(pod))
    # Admission may have added tolerations to the pods that the simulation created.
    admitted = {pod.workload: pod.record.pod for pod in simulator.tasks if pod.record}
    for key, pods in group_pairs((api_state.workload_of(pod), pod) for pod in running).items():
        nodes = {pod.spec.node_name for pod in pods}
        if key in admitted:
            nodes |= replica_nodes.usable_by(admitted[key])
        for pod in one_per_controller(pods):
            yield _Footprint(key, pod, replica_nodes.usable_by(pod) | nodes)


def _linked_nodes(footprints: list[_Footprint]) -> Iterator[frozenset[str]]:
    """Yield the nodes of each workload, together with those of the pods that its rules count."""
    for footprint in footprints:
        yield footprint.nodes
        for selector in _selectors_across_nodes(footprint.pod.spec):
            counted = (other.nodes for other in footprints if selector.matches(other.pod.metadata.labels))
            yield footprint.nodes.union(*counted)


def _selectors_across_nodes(spec: PodSpec) -> Iterator[Selector]:
    """Yield the selectors by which a pod on one node can keep this pod off another."""
    affinity = spec.affinity.pod_affinity if spec.affinity else None
    for term in affinity.required if affinity else ():
        yield lenient_selector(term.label_selector)
    for term in spec.anti_affinity.required:
        if term.topology_key != HOSTNAME:
            yield lenient_selector(term.label_selector)
    for constraint in spec.topology_spread_constraints:
        if constraint.when_unsatisfiable == DO_NOT_SCHEDULE:
            yield lenient_selector(constraint.label_selector)
