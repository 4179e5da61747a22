"""Pod availability, as workload controllers evaluate it."""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod

Revision = tuple[str, str, str]
"""A pod's namespace, the name of its controller, and the hash of its template."""


def is_ready(pod: Pod) -> bool:
    """Return whether a pod is running, ready and not terminating.

    A missing phase or Ready condition counts as ready, because hand-written manifests rarely have a status.
    """
    if pod.is_terminating or pod.status.phase not in ("", "Running"):
        return False
    return not [
        condition for condition in pod.status.conditions if condition.type == "Ready" and condition.status != "True"
    ]


def unready_since(pod: Pod) -> str | None:
    """Return when a pod's Ready condition became false, if the input has that."""
    return next((entry.last_transition_time for entry in pod.status.conditions if entry.type == "Ready"), None)


def revision_of(pod: Pod) -> Revision | None:
    """Return the revision of a Deployment, StatefulSet or DaemonSet that a pod runs."""
    metadata = pod.metadata
    template_hash = metadata.labels.get("pod-template-hash") or metadata.labels.get("controller-revision-hash")
    return (pod.namespace, owner.name, template_hash) if template_hash and (owner := metadata.controller) else None


def unready_pods_by_revision(objects: Iterable[TopLevel]) -> dict[Revision, list[Pod]]:
    """Return the pods on working nodes that are not ready, for each revision that has no ready pod."""
    bound_pods = []
    failed_nodes = set()
    for obj in objects:
        if type(obj) is Pod and obj.spec.node_name:
            bound_pods.append(obj)
        elif type(obj) is Node and obj.is_down:
            failed_nodes.add(obj.name)
    unready_pods: dict[Revision, list[Pod]] = {}
    for pod in bound_pods:
        if is_ready(pod) or pod.is_terminating or pod.is_terminal or pod.spec.node_name in failed_nodes:
            continue
        if (pod.status.conditions or pod.status.phase == "Pending") and (revision := revision_of(pod)):
            unready_pods.setdefault(revision, []).append(pod)
    namespaces = {namespace for namespace, _, _ in unready_pods}
    for pod in bound_pods if namespaces else ():
        if pod.namespace in namespaces and is_ready(pod) and (revision := revision_of(pod)):
            unready_pods.pop(revision, None)
    return unready_pods
