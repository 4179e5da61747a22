"""Pod availability, as workload controllers evaluate it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.times import epoch_seconds

Revision = tuple[str, str, str]
"""A pod's namespace, the name of its controller, and the hash of its template."""

_MAX_STARTUP_SECONDS: Final = 600
"""A Deployment's default progress deadline."""
_STARTUP_REASONS: Final = frozenset({"", "ContainerCreating", "PodInitializing"})


def is_ready(pod: Pod) -> bool:
    """Return whether a pod is running, ready and not terminating.

    A missing phase or Ready condition counts as ready, because hand-written manifests rarely have a status.
    """
    if pod.is_terminating or pod.status.phase not in ("", "Running"):
        return False
    return not [
        condition for condition in pod.status.conditions if condition.type == "Ready" and condition.status != "True"
    ]


def is_starting(pod: Pod, now: float | None) -> bool:
    """Return whether a kubelet is creating a recent pod's containers, with no sign of failure."""
    status = pod.status
    if status.phase != "Pending" or not pod.spec.node_name or pod.is_terminating or now is None:
        return False
    created_at = epoch_seconds(pod.metadata.creation_timestamp)
    if created_at is None or now - created_at >= _MAX_STARTUP_SECONDS:
        return False
    containers = (*status.init_container_statuses, *status.container_statuses)
    return all(container.waiting_reason in _STARTUP_REASONS for container in containers)


def revision_of(pod: Pod) -> Revision | None:
    """Return the revision of a Deployment, StatefulSet or DaemonSet that a pod runs."""
    metadata = pod.metadata
    template_hash = metadata.labels.get("pod-template-hash") or metadata.labels.get("controller-revision-hash")
    return (pod.namespace, owner.name, template_hash) if template_hash and (owner := metadata.controller) else None


def unready_revisions(objects: Iterable[TopLevel], now: float | None) -> frozenset[Revision]:
    """Return the revisions that have a pod which fails to become ready on a working node, and no ready pod."""
    bound_pods = []
    failed_nodes = set()
    for obj in objects:
        if type(obj) is Pod and obj.spec.node_name:
            bound_pods.append(obj)
        elif type(obj) is Node and obj.is_down:
            failed_nodes.add(obj.name)
    revisions = {
        revision_of(pod)
        for pod in bound_pods
        if (pod.status.conditions or pod.status.phase == "Pending")
        and not (is_ready(pod) or pod.is_terminating or pod.is_terminal or is_starting(pod, now))
        and pod.spec.node_name not in failed_nodes
    }
    if namespaces := {revision[0] for revision in revisions if revision}:
        revisions -= {revision_of(pod) for pod in bound_pods if pod.namespace in namespaces and is_ready(pod)}
    return frozenset(filter(None, revisions))
