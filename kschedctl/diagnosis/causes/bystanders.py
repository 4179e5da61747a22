"""Distinguish tainted nodes that are meant for other pods from nodes whose taint is the fault.

If a zone loses its only worker, a pod with a volume there still matches the zone's control plane node, whose taint
then looks like the last obstacle. But the pod was never meant for that node. The node is a *bystander*, and no cause
should be about it. Every node with an untolerated taint is a bystander, unless the input links the pod to the node.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Final

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.diagnosis.causes.managed_labels import is_maintenance_taint
from kschedctl.diagnosis.causes.reasons import ReasonGroup, rejected_nodes
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.taint_roles import is_control_plane, is_system_taint
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.reporting.mismatch import Distance, compare_taints, field_of
from kschedctl.simulation.nodes.node_edits import has_simulated_cordon
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import NodeDemands, is_system_node, node_demands, spared_control_plane

_MISSING_HARDWARE_CAUSES: Final = (CauseCode.DEVICES, CauseCode.NO_MATCHING_VOLUME, CauseCode.STORAGE_CAPACITY)
"""The rejections that say that a node lacks a device or a disk."""


class Bystanders:
    """Finds the bystanders among the nodes that reject one pod for some `reasons`."""

    def __init__(self, pod: AdmittedPod, reasons: Sequence[ReasonGroup], cluster: ClusterState) -> None:
        self._pod = pod
        self._reasons = reasons
        self._cluster = cluster
        self._nearly_tolerated: dict[Taint, bool] = {}

    def to_set_aside(self) -> frozenset[str]:
        """Return the names of the bystanders that the diagnosis should ignore. At least one node always remains."""
        all_names = rejected_nodes(self._reasons)
        foreign_names = rejected_nodes(reason for reason in self._reasons if reason.marks_foreign_nodes)
        if all_names - foreign_names:
            # The pod selects and tolerates some nodes, so the diagnosis is about those nodes anyway.
            return frozenset()
        table = self._cluster.nodes
        tainted_names = rejected_nodes(reason for reason in self._reasons if reason.is_lasting_taint)
        tainted_nodes = (table.objects[table.row_of[name]] for name in tainted_names if name in table.row_of)
        bystanders = [node for node in tainted_nodes if self.includes(node)]
        if len(bystanders) == len(all_names):
            # The pod has to run somewhere, and system nodes are the last choice.
            bystanders = [node for node in bystanders if is_system_node(node)]
        if len(bystanders) == len(all_names):
            return frozenset()
        return frozenset(node.name for node in bystanders)

    def already_cordoned(self) -> frozenset[str]:
        """Return the rejecting nodes whose cordon is not simulated."""
        table = self._cluster.nodes
        names = rejected_nodes(reason for reason in self._reasons if reason.cause.code == CauseCode.CORDONED)
        nodes = (table.objects[table.row_of[name]] for name in names if name in table.row_of)
        return frozenset(node.name for node in nodes if not has_simulated_cordon(node))

    def spared(self) -> frozenset[str]:
        """Return the control plane nodes that advice must not open or copy."""
        baseline = self._cluster.baseline
        if not isinstance(baseline, LoadedCluster):
            return frozenset()
        loaded = loaded_records(baseline).store
        if not baseline.cached(is_control_plane, lambda: any(map(is_control_plane, loaded.nodes))):
            return frozenset()
        return spared_control_plane(self._demands, loaded.nodes)

    def includes(self, node: Node) -> bool:
        """Return whether a node is a bystander: a taint reserves it, and nothing links this pod to the node."""
        taints = self._demands.reserving_taints(node.spec.taints)
        if not taints or self._demands.singles_out(node):
            return False
        if self._nodes_lacking_hardware and node.name not in self._nodes_lacking_hardware:
            # This node has the device or disk that the pod misses on other nodes.
            return False
        taints_look_like_fault = all(
            self._is_nearly_tolerated(taint, node) or self._was_added_later(taint, node) for taint in taints
        )
        return not taints_look_like_fault

    @cached_property
    def _demands(self) -> NodeDemands:
        return node_demands(self._pod, self._cluster.objects.find)

    @cached_property
    def _nodes_lacking_hardware(self) -> set[str]:
        """The nodes that reject the pod because they lack a device or a disk that the pod needs."""
        return rejected_nodes(reason for reason in self._reasons if reason.cause.code in _MISSING_HARDWARE_CAUSES)

    def _is_nearly_tolerated(self, taint: Taint, node: Node) -> bool:
        """Return whether a toleration seems meant for the taint, for example with the right key but a wrong value."""
        if taint not in self._nearly_tolerated:
            mismatches = compare_taints([taint], field_of(node, "spec", "taints"), self._pod.spec.tolerations)
            self._nearly_tolerated[taint] = all(mismatch.distance < Distance.UNRELATED for mismatch in mismatches)
        return self._nearly_tolerated[taint]

    def _was_added_later(self, taint: Taint, node: Node) -> bool:
        """Return whether a taint came after the node was in use, so that it does not show what the node is for."""
        if is_maintenance_taint(taint):
            return True
        baseline = self._cluster.baseline
        if not isinstance(baseline, LoadedCluster):
            return False
        loaded = loaded_records(baseline).store
        node_before_changes = loaded.find(Node, node.name) or node
        if taint not in node_before_changes.spec.taints:
            return True
        if is_system_taint(taint.key):
            # Pods from the cluster's installation often predate a system taint, so they prove nothing.
            return False
        return baseline.cached((Bystanders, taint), lambda: _came_after_pods(taint, loaded))


def _came_after_pods(taint: Taint, loaded: Store) -> bool:
    """Return whether an ordinary pod runs under a taint without tolerating it, and so must predate the taint."""
    pods = loaded.pods_on([node.name for node in loaded.nodes if taint in node.spec.taints])
    ordinary = (pod for pod in pods if not (is_static_pod(pod) or is_daemon_set_pod(pod)))
    return any(not is_tolerated(pod.spec.tolerations, taint) for pod in ordinary)
