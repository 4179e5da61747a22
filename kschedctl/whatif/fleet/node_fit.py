"""Estimate which nodes a pod can use, and how many of its copies fit on each."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.plugin_spec import Reads
from kschedctl.framework.status import Code
from kschedctl.objects.selectors import parse_label_selector
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduling.evaluation import evaluate
from kschedctl.simulation.session import Session
from kschedctl.whatif.fleet.lower_bound import Floats, Ints, Mask

_BY_TOPOLOGY = ("PodTopologySpread", "VolumeBinding", "VolumeZone")
"""Plugins whose unresolvable rejections do not end when other pods move."""


def usable_nodes(session: Session, record: PodRecord) -> tuple[Mask, Mask]:
    """Return the nodes that a pod could use if their pods left, and those that it could use now, bool (N,) each.

    Both ignore inter-pod constraints, which depend on the final placement.
    """
    framework, cluster = session.scheduler.framework(record.pod.spec.scheduler_name), session.cluster
    if framework is None or not cluster.nodes.count:
        return np.zeros(cluster.nodes.count, bool), np.zeros(cluster.nodes.count, bool)
    filters = evaluate(framework, record, cluster, None, every=True).filters
    if filters is None:  # PreFilter may be waiting for an object that is created later
        return np.ones(cluster.nodes.count, bool), np.zeros(cluster.nodes.count, bool)
    ever, now = filters.among.copy(), filters.among.copy()
    for plugin, verdicts in filters.verdicts:
        if plugin.spec.reads is Reads.NODES:
            ever &= verdicts.codes == 0
        elif plugin.name in _BY_TOPOLOGY:
            ever &= verdicts.codes != Code.UNRESOLVABLE
        if plugin.spec.reads is not Reads.PODS:
            now &= verdicts.codes == 0
    return ever, now & ever


def usable_capacity(free: Floats, most: Ints, count: Ints, request: Floats) -> Floats:
    """Sum the free capacity of nodes, counting on each kind of node no more than the pods that fit it request."""
    free, total = np.minimum(free, most.T @ request), np.zeros(free.shape[1])
    kinds: dict[bytes, list[int]] = {}
    for row, fits in enumerate(most.T > 0):
        kinds.setdefault(fits.tobytes(), []).append(row)
    for rows in kinds.values():
        total += np.minimum(free[rows].sum(axis=0), np.minimum(most[:, rows].sum(axis=1), count) @ request)
    return total


def requests_of(cluster: ClusterState, records: Sequence[PodRecord]) -> Floats:
    """Return the requests of pods, float64 (C, R + 1). The last column is the pod count."""
    requests = cluster.pods.classes.requests[[record.pod_class.index for record in records]]
    return np.column_stack([requests, np.ones(len(records))])


def pods_per_node(records: Sequence[PodRecord], request: Floats, room: Floats) -> Ints:
    """Count the pods of each class that fit on each node, int64 (C, N)."""
    counts = [most_of(record, own, room) for record, own in zip(records, request, strict=True)]
    return np.array(counts, np.int64).reshape(len(records), len(room))


def free_room(cluster: ClusterState) -> Floats:
    """Return each node's free resources, float64 (N, R + 1). The last column is the pod count."""
    room = np.column_stack([cluster.nodes.allocatable, cluster.nodes.allowed_pods])
    used = np.column_stack([cluster.usage.requested, cluster.usage.pod_count])
    return np.asarray(room - used, np.float64)


def most_of(record: PodRecord, request: Floats, room: Floats) -> Ints:
    """Count the pods of one class that fit on one node of each column, int64 (S,)."""
    asked = request > 0
    by_room = np.floor(room[:, asked] / request[asked]).min(axis=1, initial=2**31)
    most: Ints = np.maximum(by_room, 0).astype(np.int64)
    return np.minimum(most, 1) if is_one_per_node(record) else most


def is_one_per_node(record: PodRecord) -> bool:
    """Return whether a host port or anti-affinity keeps two copies of a pod from sharing a node."""
    if record.pod_class.ports:
        return True
    affinity = record.pod.spec.affinity
    anti = affinity.pod_anti_affinity if affinity else None
    for term in anti.required_during_scheduling_ignored_during_execution if anti else ():
        own = (not term.namespaces and term.namespace_selector is None) or record.namespace in term.namespaces
        selector = parse_label_selector(term.label_selector)
        if own and term.topology_key == HOSTNAME and selector.matches(record.pod.labels):
            return True
    return False
