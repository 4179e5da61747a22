"""The nodes that the replicas of a workload can use."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.own_nodes import node_demands


class ReplicaNodes:
    """Matches pods with some `nodes`, or with all of a cluster, once for all pods that ask for the same."""

    def __init__(self, api_state: ApiState, nodes: Sequence[Node] | None = None) -> None:
        self._api_state = api_state
        self._nodes = nodes
        self._nodes_by_demands: dict[str, frozenset[str]] = {}

    def usable_by(self, pod: Pod | AdmittedPod) -> frozenset[str]:
        """Return the nodes of a further replica, which the volumes of this one do not restrict."""
        return self.own_nodes_of(replace(pod, spec=replace(pod.spec, volumes=())))

    def own_nodes_of(self, pod: Pod | AdmittedPod) -> frozenset[str]:
        """Return the nodes of this replica, or of its replacement."""
        demands = node_demands(pod, self._api_state.find)
        if (key := demands.key) not in self._nodes_by_demands:
            nodes = self._api_state.nodes if self._nodes is None else self._nodes
            self._nodes_by_demands[key] = frozenset(node.name for node in nodes if demands.is_own(node))
        return self._nodes_by_demands[key]


def is_replica(pod: Pod) -> bool:
    """Return whether a pod is active, and does not belong to its node as a DaemonSet pod does."""
    return not (is_daemon_set_pod(pod) or is_static_pod(pod) or pod.is_terminal or pod.is_terminating)


def one_per_controller(pods: Iterable[Pod]) -> list[Pod]:
    """Return a sample of each controller's pods, and every pod that has no controller."""
    return list({(pod.namespace, (pod.metadata.controller or pod).name): pod for pod in pods}.values())
