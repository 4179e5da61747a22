"""Tell the tainted nodes that are meant for other pods from those whose taint is the fault.

If a zone loses its only worker, a pod with a volume there still matches the zone's control plane node, whose taint
then looks like the last obstacle. But the pod was never meant for that node: it is a *bystander*, and no cause is
about it. A node with an untolerated taint is one, unless something in the input links the pod to it.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Final

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.autoscaling.settings import LoadedCluster
from kschedctl.causes.nodes.managed_labels import is_maintenance_taint
from kschedctl.causes.reasons import ReasonGroup, rejected_nodes
from kschedctl.objects.mismatch import Distance, compare_taints, field_of
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.taint_roles import is_system_taint
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.records import loaded_records
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import NodeDemands, is_system_node, node_demands
from kschedctl.workloads.controllers import is_daemon_set_pod, is_static_pod

_LOCAL_NEEDS: Final = (CauseCode.DEVICES, CauseCode.NO_MATCHING_VOLUME, CauseCode.STORAGE_CAPACITY)
"""The rejections that say that a node lacks a device or a disk."""


class Bystanders:
    """Finds the bystanders among the nodes that reject one pod for some `reasons`."""

    def __init__(self, pod: AdmittedPod, reasons: Sequence[ReasonGroup], cluster: ClusterState) -> None:
        self._pod = pod
        self._reasons = reasons
        self._cluster = cluster

    def to_set_aside(self) -> frozenset[str]:
        """Return the nodes to ignore in the search for the nearest node. A pod with own nodes needs no search."""
        all_names = rejected_nodes(self._reasons)
        if all_names - rejected_nodes(reason for reason in self._reasons if reason.marks_foreign_nodes):
            return frozenset()
        table = self._cluster.nodes
        tainted = rejected_nodes(reason for reason in self._reasons if reason.is_lasting_taint)
        nodes = (table.objects[table.row_of[name]] for name in tainted if name in table.row_of)
        bystanders = [node for node in nodes if self.includes(node)]
        if len(bystanders) == len(all_names):  # the pod has to run somewhere, and system nodes are the last choice
            bystanders = [node for node in bystanders if is_system_node(node)]
        return frozenset(node.name for node in bystanders) if len(bystanders) < len(all_names) else frozenset()

    def includes(self, node: Node) -> bool:
        """Return whether a taint keeps a node for other pods, and nothing links this pod to the node."""
        taints = self._demands.reserving_taints(node.spec.taints)
        if not taints or self._demands.singles_out(node):
            return False
        if self._nodes_without_local_needs and node.name not in self._nodes_without_local_needs:
            return False
        return not all(self._is_nearly_tolerated(taint, node) or self._is_new(taint, node) for taint in taints)

    @cached_property
    def _demands(self) -> NodeDemands:
        return node_demands(self._pod, self._cluster.objects.find)

    @cached_property
    def _nodes_without_local_needs(self) -> set[str]:
        return rejected_nodes(reason for reason in self._reasons if reason.cause.code in _LOCAL_NEEDS)

    def _is_nearly_tolerated(self, taint: Taint, node: Node) -> bool:
        mismatches = compare_taints([taint], field_of(node, "spec", "taints"), self._pod.spec.tolerations)
        return all(mismatch.distance < Distance.UNRELATED for mismatch in mismatches)

    def _is_new(self, taint: Taint, node: Node) -> bool:
        """Return whether a taint is for maintenance, comes from the question, or came after pods that run there."""
        if is_maintenance_taint(taint):
            return True
        if not isinstance(baseline := self._cluster.baseline, LoadedCluster):
            return False
        loaded = loaded_records(baseline).store
        if taint not in (loaded.find(Node, node.name) or node).spec.taints:
            return True
        if is_system_taint(taint.key):  # pods from a cluster's installation often predate this taint
            return False
        return baseline.cached((Bystanders, taint), lambda: _came_after_pods(taint, loaded))


def _came_after_pods(taint: Taint, loaded: Store) -> bool:
    """Return whether an ordinary pod runs on a node with a taint that it does not tolerate."""
    pods = loaded.pods_on([node.name for node in loaded.nodes if taint in node.spec.taints])
    ordinary = (pod for pod in pods if not (is_static_pod(pod) or is_daemon_set_pod(pod)))
    return any(not is_tolerated(pod.spec.tolerations, taint) for pod in ordinary)
