"""Expansion of any workload into the pods that its controller would create."""

from __future__ import annotations

from collections.abc import Container, Iterable

from kschedctl.control_plane.workloads.daemon_set import expand_daemon_set
from kschedctl.control_plane.workloads.job import expand_cron_job, expand_job
from kschedctl.control_plane.workloads.replica_sets import expand_deployment, expand_replicas
from kschedctl.control_plane.workloads.stateful_set import expand_missing_replicas
from kschedctl.control_plane.workloads.workload import Expansion, Workload
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.node import Node


def expand(
    workload: Workload,
    *,
    nodes: Iterable[Node] = (),
    replica_sets: Iterable[ReplicaSet] = (),
    taken: Container[str] = frozenset(),
    most: int | None = None,
) -> Expansion:
    """Create all pods of a workload, as if it had none yet.

    Args:
        workload: The workload to expand.
        nodes: The cluster's nodes, used for a DaemonSet.
        replica_sets: The cluster's ReplicaSets. A Deployment reuses the one that matches its template.
        taken: Pod names already used in the namespace.
        most: See `split_pod_count`. Ignored for a DaemonSet, which the node count already bounds.
    """
    match workload:
        case Deployment():
            return expand_deployment(workload, replica_sets, used_names=taken, max_pods=most)
        case ReplicaSet() | ReplicationController():
            return expand_replicas(workload, used_names=taken, max_pods=most)
        case StatefulSet():
            return expand_missing_replicas(workload, max_pods=most)
        case DaemonSet():
            return expand_daemon_set(workload, nodes, taken)
        case Job():
            return expand_job(workload, taken, most)
        case CronJob():
            return expand_cron_job(workload, most, taken)
