"""Infer the Pod Security level of namespaces without a label. It is set in a file that the API does not show."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.admission.pod_security_standards import ENFORCE_LABEL, security_violations
from kschedctl.control_plane.apiserver.state import KnownCluster
from kschedctl.control_plane.workloads import Ownership, Workload
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.apps import DaemonSet, StatefulSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.digests.security_fields import security_template
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import is_control_plane
from kschedctl.objects.pod import Pod
from kschedctl.products.platforms import NodeSystem, node_system


def system_with_default_level(cluster: KnownCluster) -> NodeSystem | None:
    """Return the system that has configured the API server, unless running pods show that its default was changed."""
    nodes = list(cluster.store.all(Node).values())
    infos = {node.status.node_info for node in list(filter(is_control_plane, nodes)) or nodes}
    systems = {node_system(info.os_image) if info else None for info in infos}
    system = systems.pop() if len(systems) == 1 else None
    if system is None or cluster.store.find(Namespace, "kube-system") is None:  # without it, the labels are unknown
        return None
    ownership = Ownership(cluster.objects)
    is_changed = any(_violates(pod, system.security_level, ownership) for pod in _governed_pods(cluster, system))
    return None if is_changed else system


def _governed_pods(cluster: KnownCluster, system: NodeSystem) -> Iterator[Pod]:
    """Yield the running pods that only the default level applies to."""
    namespaces = cluster.store.all(Namespace).values()
    unlabeled = {namespace.name for namespace in namespaces if ENFORCE_LABEL not in namespace.metadata.labels}
    governed = unlabeled.difference(system.exempt_namespaces)
    for obj in cluster.objects:
        if type(obj) is Pod and obj.namespace in governed and obj.status.phase == "Running":
            yield obj


def _violates(pod: Pod, level: str, ownership: Ownership) -> bool:
    """Return whether a pod is known to violate a level. Only its controller's template stores the security fields."""
    if pod.spec.host_network:
        return True
    controller = next(filter(None, map(ownership.workload, ownership.owner_chain(pod))), None)
    if controller is None or _lacks_pods(controller):
        return False
    return bool(security_violations(security_template(pod_template(controller)) or {}, level))


def _lacks_pods(controller: Workload) -> bool:
    """Return whether an update may have been refused, so that the template is not that of the running pods."""
    match controller:
        case DaemonSet():
            return controller.status.current_number_scheduled < controller.status.desired_number_scheduled
        case StatefulSet():
            return controller.status.replicas < (controller.spec.replicas or 0)
        case _:
            return False
