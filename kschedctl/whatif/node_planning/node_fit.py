"""Estimate which nodes a pod can use, and how many of its copies fit on each."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.objects.selectors import parse_label_selector
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.evaluation import evaluate_filters
from kschedctl.scheduler.framework.plugin_spec import Reads
from kschedctl.scheduler.framework.status import Code
from kschedctl.simulation.session import Session

_TOPOLOGY_PLUGINS = ("PodTopologySpread", "VolumeBinding", "VolumeZone")
"""Plugins whose unresolvable rejections do not end when other pods move."""


def usable_nodes(session: Session, record: PodRecord) -> tuple[Mask, Mask]:
    """Return the nodes that a pod could use if their pods left, and those that it could use now, bool (N,) each.

    Both ignore inter-pod constraints, which depend on the final placement.
    """
    framework, cluster = session.scheduler.framework(record.pod.spec.scheduler_name), session.cluster
    if framework is None or not cluster.nodes.count:
        return np.zeros(cluster.nodes.count, bool), np.zeros(cluster.nodes.count, bool)
    filters = evaluate_filters(framework, record, cluster, None, run_all=True).filters
    if filters is None:  # PreFilter may be waiting for an object that is created later
        return np.ones(cluster.nodes.count, bool), np.zeros(cluster.nodes.count, bool)
    usable_if_empty, usable_now = filters.evaluated.copy(), filters.evaluated.copy()
    for plugin, verdicts in filters.verdicts:
        if plugin.spec.reads is Reads.NODES:
            usable_if_empty &= verdicts.codes == 0
        elif plugin.name in _TOPOLOGY_PLUGINS:
            usable_if_empty &= verdicts.codes != Code.UNRESOLVABLE
        if plugin.spec.reads is not Reads.PODS:
            usable_now &= verdicts.codes == 0
    return usable_if_empty, usable_now & usable_if_empty


def usable_capacity(free: Floats, max_pods: Ints, count: Ints, request: Floats) -> Floats:
    """Sum the free capacity of nodes, counting on each kind of node no more than the pods that fit it request."""
    free, total = np.minimum(free, max_pods.T @ request), np.zeros(free.shape[1])
    rows_by_fit: dict[bytes, list[int]] = {}
    for row, fits in enumerate(max_pods.T > 0):
        rows_by_fit.setdefault(fits.tobytes(), []).append(row)
    for rows in rows_by_fit.values():
        total += np.minimum(
            free[rows].sum(axis=0), np.minimum(max_pods[:, rows].sum(axis=1), count) @ request
        )
    return total


def request_matrix(cluster: ClusterState, records: Sequence[PodRecord]) -> Floats:
    """Return the requests of pods, float64 (C, R + 1). The last column is the pod count."""
    requests = cluster.pods.classes.requests[[record.pod_class.index for record in records]]
    return np.column_stack([requests, np.ones(len(records))])


def pods_per_node(records: Sequence[PodRecord], request: Floats, capacity: Floats) -> Ints:
    """Count the pods of each class that fit on each node, int64 (C, N)."""
    counts = [
        max_copies_per_node(record, class_request, capacity)
        for record, class_request in zip(records, request, strict=True)
    ]
    return np.array(counts, np.int64).reshape(len(records), len(capacity))


def free_capacity_per_node(cluster: ClusterState) -> Floats:
    """Return each node's free resources, float64 (N, R + 1). The last column is the pod count."""
    capacity = np.column_stack([cluster.nodes.allocatable, cluster.nodes.allowed_pods])
    used = np.column_stack([cluster.usage.requested, cluster.usage.pod_count])
    return np.asarray(capacity - used, np.float64)


def max_copies_per_node(record: PodRecord, request: Floats, capacity: Floats) -> Ints:
    """Count the pods of one class that fit on one node of each column, int64 (S,)."""
    is_requested = request > 0
    by_capacity = np.floor(capacity[:, is_requested] / request[is_requested]).min(axis=1, initial=2**31)
    max_pods: Ints = np.maximum(by_capacity, 0).astype(np.int64)
    return np.minimum(max_pods, 1) if is_one_per_node(record) else max_pods


def is_one_per_node(record: PodRecord) -> bool:
    """Return whether a host port or anti-affinity keeps two copies of a pod from sharing a node."""
    if record.pod_class.ports:
        return True
    affinity = record.pod.spec.affinity
    anti_affinity = affinity.pod_anti_affinity if affinity else None
    for term in anti_affinity.required_during_scheduling_ignored_during_execution if anti_affinity else ():
        covers_own_namespace = (
            not term.namespaces and term.namespace_selector is None
        ) or record.namespace in term.namespaces
        selector = parse_label_selector(term.label_selector)
        if covers_own_namespace and term.topology_key == HOSTNAME and selector.matches(record.pod.labels):
            return True
    return False
