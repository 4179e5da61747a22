"""Look up nodes and workloads as they were in the input, to tell what a simulation has changed.

After a simulated zone outage, the scheduler's state no longer shows which nodes a pod could use before. After a
simulated apply, it no longer shows that a Deployment had 3 replicas. The input's objects still do.
"""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node, is_unreachable
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.whatif.changes.utilization import ZONE_KEYS


class ClusterAsLoaded:
    """The reachable nodes of the input with their zones, and its Deployments, StatefulSets and HPAs."""

    def __init__(self, objects: Sequence[TopLevel]) -> None:
        self.nodes = [obj for obj in objects if isinstance(obj, Node) and not is_unreachable(obj)]
        self.zones = {node.metadata.first_label(ZONE_KEYS) for node in self.nodes}
        self.autoscalers = {obj.full_name: obj for obj in objects if isinstance(obj, HorizontalPodAutoscaler)}
        self.workloads = {
            WorkloadKey(type(obj).__name__, obj.namespace, obj.name): obj
            for obj in objects
            if isinstance(obj, Deployment | StatefulSet)
        }


def as_loaded(cluster: ClusterState) -> ClusterAsLoaded:
    """Return a cluster as it was before any simulated change. The result is empty if it has no input."""
    if not isinstance(loaded := cluster.baseline, LoadedCluster):
        return ClusterAsLoaded(())
    return loaded.cached(ClusterAsLoaded, lambda: ClusterAsLoaded(loaded.objects))


def current_workload(key: WorkloadKey, cluster: ClusterState) -> Deployment | StatefulSet | None:
    """Return a Deployment or StatefulSet after the simulated changes, or None if it is gone or of another kind."""
    if key.kind == "Deployment":
        return cluster.objects.find(Deployment, key.name, key.namespace)
    return cluster.objects.find(StatefulSet, key.name, key.namespace) if key.kind == "StatefulSet" else None


def desired_replicas(workload: Deployment | StatefulSet) -> int:
    """Return `spec.replicas`, which defaults to 1."""
    return 1 if workload.spec.replicas is None else workload.spec.replicas
