"""Where the control plane runs, and what follows for the loss or the drain of its nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Set
from typing import Final

from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.objects.node import Node, is_unreachable
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Store

_ETCD: Final = "etcd"
_COMPONENTS: Final = (_ETCD, "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_ETCD_ROLE: Final = "node-role.kubernetes.io/etcd"


class ControlPlaneNodes:
    """The nodes of each component. A managed control plane has none.

    Attributes:
        is_proven: Whether static pods show them. Otherwise only the roles of the nodes do.
    """

    def __init__(self, store: Store) -> None:
        self._nodes = defaultdict[str, set[str]](set)
        self._unready = defaultdict[str, set[str]](set)
        self._down = {node.name for node in store.nodes if is_unreachable(node)}
        for pod in filter(is_static_pod, store.pods):
            for name in (container.name for container in pod.spec.containers):
                component = pod.metadata.labels.get("component", name)
                if component in _COMPONENTS:
                    self._nodes[component].add(pod.spec.node_name)
                    if not is_ready(pod):
                        self._unready[component].add(pod.spec.node_name)
        self.is_proven = bool(self._nodes)
        for node in () if self.is_proven else store.nodes:
            for role in CONTROL_PLANE_ROLES.intersection(node.metadata.labels):
                self._nodes[_ETCD if role == _ETCD_ROLE else "kube-apiserver"].add(node.name)

    @property
    def names(self) -> set[str]:
        """All its nodes."""
        return set().union(*self._nodes.values())

    def outage(self, lost_nodes: Iterable[str]) -> str:
        """Say why the control plane stops without some nodes. Empty if it does not."""
        lost = set(lost_nodes)
        for component in _COMPONENTS:
            nodes: Set[str] = self._nodes.get(component, set())
            left = len(nodes - lost - self._down - self._unready[component])
            if not nodes.isdisjoint(lost) and left <= (len(nodes) // 2 if component == _ETCD else 0):
                return f"etcd loses its quorum ({left} of {len(nodes)} left)" if left else f"no {component} is left"
        return ""


def runs_on_each_control_plane_node(task: TrackedPod, api_state: ApiState, home: str = "") -> bool:
    """Return whether a pending replica has nowhere to go by design: each other such node has one that runs.

    `home` is its node if it was evicted before the simulation.
    """
    own_node = api_state.find(Node, home or task.running_on)
    if own_node is None or not _has_role(own_node) or not task.pending or not excludes_its_like(task):
        return False
    others = [node for node in api_state.nodes if node is not own_node and matches_node(task.pod.spec, node)]
    hosts = {pod.spec.node_name for pod in api_state.descendant_pods(task.workload) if api_state.is_available(pod)}
    return bool(others) and all(_has_role(node) and node.name in hosts for node in others)


def excludes_its_like(task: TrackedPod) -> bool:
    """Return whether a pod has a rule that can keep two replicas from sharing a node."""
    return task.record is not None and bool(task.record.pod_class.terms.required_anti or task.record.pod_class.ports)


def _has_role(node: Node) -> bool:
    return not CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)
