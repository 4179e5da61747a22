"""Find the part of a cluster in which a change can alter what the loss of a node or zone does."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cache

from msgspec import Struct

from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.constraints import PodAffinityTerm
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.selectors import Selector, lenient_selector
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.replica_nodes import ReplicaNodes, is_replica, one_per_controller


class _Footprint(Struct, frozen=True):
    """A workload's sample pod, and the nodes that the workload runs on or can move to."""

    workload: WorkloadKey
    pod: Pod
    nodes: frozenset[str]


class NodeGroups:
    """Divides the nodes of some states of one cluster into groups whose pods never compete with each other.

    Workloads also compete indirectly, and the pools of an autoscaler share its limits.
    """

    def __init__(self, *states: Simulator) -> None:
        footprints = [footprint for state in states for footprint in _footprints(state)]
        by_workload = group_pairs((footprint.workload, footprint.nodes) for footprint in footprints)
        shared_union = cache(_union)  # most workloads have the same sets, such as a pool before and after a change
        self._nodes_by_workload = {key: shared_union(frozenset(nodes)) for key, nodes in by_workload.items()}
        if any(state.api_state.autoscaling.is_requested or state.api_state.scale_up.nodes for state in states):
            groups = [frozenset(node.name for state in states for node in state.api_state.nodes)]
        else:
            groups = _merged({*self._nodes_by_workload.values(), *map(shared_union, _linked_nodes(footprints))})
        self._group_by_node = {node: group for group in groups for node in group}

    def nodes_of(self, workload: WorkloadKey) -> frozenset[str]:
        """Return the nodes that a workload runs on or can move to. Empty if it has no pod that could move."""
        return self._nodes_by_workload.get(workload, frozenset())

    def group_of(self, workload: WorkloadKey) -> frozenset[str]:
        """Return the nodes of a workload, and those of all that compete with it."""
        return self._group_by_node.get(next(iter(self.nodes_of(workload)), ""), frozenset())

    @property
    def by_workload(self) -> dict[WorkloadKey, frozenset[str]]:
        """The group of each workload."""
        return {workload: self.group_of(workload) for workload in self._nodes_by_workload}

    def reached_from(self, nodes: Iterable[str]) -> set[str]:
        """Return some nodes, and all others of their groups."""
        groups = {self._group_by_node.get(node) or frozenset([node]) for node in nodes}
        return set[str]().union(*groups)


def reached_nodes(before: Simulator, after: Simulator, nodes: Iterable[str]) -> set[str]:
    """Return the nodes that a change of some nodes concerns, and those of all competing workloads."""
    return NodeGroups(before, after).reached_from([*nodes, *(pod.node for pod in after.tasks if pod.node)])


def _union(node_sets: Collection[frozenset[str]]) -> frozenset[str]:
    """Return the largest set itself if it has all nodes. A copy for each workload would take gigabytes."""
    largest = max(node_sets, key=len)
    others = [nodes for nodes in node_sets if nodes is not largest and not nodes <= largest]
    return largest.union(*others) if others else largest


def _merged(node_sets: Iterable[frozenset[str]]) -> list[frozenset[str]]:
    """Join the sets that share a node."""
    groups: list[frozenset[str]] = []
    for nodes in node_sets:
        joined = nodes.union(*(group for group in groups if not group.isdisjoint(nodes)))
        groups = [*(group for group in groups if group.isdisjoint(nodes)), joined]
    return groups


def _footprints(simulator: Simulator) -> Iterator[_Footprint]:
    api_state = simulator.api_state
    replica_nodes = ReplicaNodes(api_state)
    running = (pod for pod in api_state.pods if pod.spec.node_name and is_replica(pod))
    # Admission may have added tolerations to the pods that the simulation created.
    admitted = {pod.workload: pod.record.pod for pod in simulator.tasks if pod.record}
    for key, pods in group_pairs((api_state.workload_of(pod), pod) for pod in running).items():
        node_sets = [frozenset(pod.spec.node_name for pod in pods)]
        if key in admitted:
            node_sets.append(replica_nodes.usable_by(admitted[key]))
        for pod in one_per_controller(pods):
            yield _Footprint(key, pod, _union([replica_nodes.usable_by(pod), *node_sets]))


def _linked_nodes(footprints: list[_Footprint]) -> Iterator[frozenset[frozenset[str]]]:
    """Yield the nodes of each workload together with those of the pods that one of its rules counts."""
    by_namespace = group_pairs((footprint.pod.namespace, footprint) for footprint in footprints)
    for footprint in footprints:
        for selector, is_local in _selectors_across_nodes(footprint.pod.spec):
            candidates = by_namespace[footprint.pod.namespace] if is_local else footprints
            counted = (other.nodes for other in candidates if selector.matches(other.pod.metadata.labels))
            yield frozenset([footprint.nodes, *counted])


def _selectors_across_nodes(spec: PodSpec) -> Iterator[tuple[Selector, bool]]:
    """Yield the selectors by which a pod on one node can keep this pod off another.

    Each comes with whether it selects only pods of the same namespace.
    """
    anti_affinity = (term for term in spec.anti_affinity.required if term.topology_key != HOSTNAME)
    for term in (*required_pod_affinity(spec), *anti_affinity):
        yield lenient_selector(term.label_selector), not term.namespaces and term.namespace_selector is None
    for constraint in spec.topology_spread_constraints:
        if constraint.when_unsatisfiable == DO_NOT_SCHEDULE:
            yield lenient_selector(constraint.label_selector), True


def required_pod_affinity(spec: PodSpec) -> Sequence[PodAffinityTerm]:
    """Return the terms that select the pods without which a pod cannot be scheduled."""
    affinity = spec.affinity.pod_affinity if spec.affinity else None
    return affinity.required if affinity else ()
