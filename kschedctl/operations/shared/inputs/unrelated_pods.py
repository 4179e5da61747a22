"""Keep what autoscalers would do for other pending pods out of an answer."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.simulation.store import pod_key


def with_unrelated_pods(cluster: Cluster, is_related: Callable[[Pod], bool]) -> Cluster:
    """Tell the node autoscalers which pending pods the question is not about."""
    session = cluster.session
    pending = (record.pod.source for record in session.pending()) if cluster.autoscales else ()
    if not (unrelated := frozenset(pod_key(pod) for pod in pending if pod and not is_related(pod))):
        return cluster
    return cluster.with_session(session.with_autoscaling(replace(session.autoscaling, unrelated_pods=unrelated)))


def with_pods_outside_release(prepared: PreparedSimulation) -> Cluster:
    """Tell the node autoscalers that the question is only about the namespaces of the manifests."""
    namespaces = {obj.namespace for obj in prepared.release.objects}
    return with_unrelated_pods(prepared.cluster, lambda pod: pod.namespace in namespaces)


def may_be_awaited_by_drain(prepared: PreparedSimulation, pod: Pod) -> bool:
    """Return whether a drain may need a pending pod to run: for a PDB, for a release, or since it has evicted it."""
    if any(node.spec.unschedulable for node in prepared.changed.loaded.nodes):
        return True
    objects = (*prepared.changed.all(PodDisruptionBudget), *prepared.release.objects)
    return any(obj.namespace == pod.namespace for obj in objects)
