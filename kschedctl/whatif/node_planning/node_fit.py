"""Estimate which nodes a pod can use, and how many of its copies fit on each."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from msgspec import json

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.evaluation import evaluate_filters
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.plugins.node_declared_features import required_features
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.selectors import parse_label_selector
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.session import Session, as_unbound

_TOPOLOGY_PLUGINS = ("PodTopologySpread", "VolumeBinding", "VolumeZone")
"""Plugins whose unresolvable rejections do not end when other pods move."""


def usable_nodes(session: Session, pod_record: PodRecord) -> tuple[Mask, Mask]:
    """Return the nodes that a pod could use if their pods left, and those that it could use now, bool (N,) each.

    Both ignore inter-pod constraints, which depend on the final placement.
    """
    framework = session.scheduler.framework(pod_record.pod.spec.scheduler_name)
    cluster = session.cluster
    if framework is None or not cluster.nodes.count:
        return np.zeros(cluster.nodes.count, bool), np.zeros(cluster.nodes.count, bool)
    filter_results = evaluate_filters(framework, pod_record, cluster, None, run_all=True).filters
    if filter_results is None:  # PreFilter may be waiting for an object that is created later
        return np.ones(cluster.nodes.count, bool), np.zeros(cluster.nodes.count, bool)
    usable_if_empty = filter_results.evaluated.copy()
    usable_now = filter_results.evaluated.copy()
    for plugin, verdicts in filter_results.verdicts:
        if plugin.spec.reads is Reads.NODES:
            usable_if_empty &= verdicts.codes == 0
        elif plugin.name in _TOPOLOGY_PLUGINS:
            usable_if_empty &= verdicts.codes != Code.UNRESOLVABLE
        if plugin.spec.reads is not Reads.PODS:
            usable_now &= verdicts.codes == 0
    return usable_if_empty, usable_now & usable_if_empty


def usable_nodes_by_kind(session: Session, pods: Sequence[PodRecord]) -> tuple[Mask, Ints]:
    """Return the distinct sets of nodes that running pods could use if those were empty, and that of each pod.

    The shapes are bool (K, N) and int64 (P,). The filters run once for pods with the same demands on a node.
    """
    kinds = np.zeros(len(pods), np.int64)
    kind_by_nodes: dict[bytes, int] = {}
    is_in_tree = session.is_self_contained  # another plugin may read any field
    demands = (_node_demands(pod) if is_in_tree else pod.pod_class.index for pod in pods)
    for indexes in group_pairs((own, index) for index, own in enumerate(demands)).values():
        usable = usable_nodes(session, as_unbound(pods[indexes[0]]))[0]
        kinds[indexes] = kind_by_nodes.setdefault(usable.tobytes(), len(kind_by_nodes))
    shape = len(kind_by_nodes), session.cluster.nodes.count
    return np.frombuffer(b"".join(kind_by_nodes), bool).reshape(shape), kinds


def _node_demands(pod: PodRecord) -> bytes:
    """Return all that decides which empty nodes a pod can use."""
    spec = pod.pod.spec
    owner = pod.pod.metadata.controller
    node_rules = spec.node_selector, spec.affinity and spec.affinity.node_affinity, spec.tolerations
    spreading = [(rule.topology_key, rule.when_unsatisfiable) for rule in spec.topology_spread_constraints]
    default_spreading = None if spreading else owner and owner.kind
    claims = pod.pod_class.template if spec.claim_names or pod.pod_class.has_own_claims else None
    features = sorted(required_features(spec))
    return json.encode((spec.scheduler_name, node_rules, spreading, default_spreading, claims, features))


def usable_capacity(free_capacity: Floats, max_pods: Ints, pods_per_class: Ints, request: Floats) -> Floats:
    """Sum the free capacity of nodes, counting on each kind of node no more than the pods that fit it request."""
    usable_total = np.zeros(free_capacity.shape[1])
    free_capacity = np.minimum(free_capacity, max_pods.T @ request)
    rows_by_fit = group_pairs((class_fit_mask.tobytes(), row) for row, class_fit_mask in enumerate(max_pods.T > 0))
    for rows in rows_by_fit.values():
        usable_total += np.minimum(
            free_capacity[rows].sum(axis=0), np.minimum(max_pods[:, rows].sum(axis=1), pods_per_class) @ request
        )
    return usable_total


def request_matrix(cluster: ClusterState, pod_records: Sequence[PodRecord]) -> Floats:
    """Return the requests of pods, float64 (C, R + 1). The last column is the pod count."""
    requests = cluster.pods.classes.requests[[pod_record.pod_class.index for pod_record in pod_records]]
    return np.column_stack([requests, np.ones(len(pod_records))])


def pods_per_node(pod_records: Sequence[PodRecord], request: Floats, capacity: Floats) -> Ints:
    """Count the pods of each class that fit on each node, int64 (C, N)."""
    max_copies_by_class = [
        max_copies_per_node(pod_record, class_request, capacity)
        for pod_record, class_request in zip(pod_records, request, strict=True)
    ]
    return np.array(max_copies_by_class, np.int64).reshape(len(pod_records), len(capacity))


def free_capacity_per_node(cluster: ClusterState) -> Floats:
    """Return each node's free resources, float64 (N, R + 1). The last column is the pod count."""
    capacity = np.column_stack([cluster.nodes.allocatable, cluster.nodes.allowed_pods])
    used_capacity = np.column_stack([cluster.usage.requested, cluster.usage.pod_count])
    return np.asarray(capacity - used_capacity, np.float64)


def cannot_fit(requests: Floats, free_capacity: Floats) -> bool:
    """Return True if no placement of some pods exists, however they are packed. False proves nothing.

    For each resource and size, the pods of at least that size need as many slots, and as much of the resource, on
    the nodes that have that much free (Martello and Toth's bound for bin packing).

    Args:
        requests: float64 (P, R + 1), one row for each pod.
        free_capacity: float64 (N, R + 1), of the nodes that the pods may use.
    """
    for requested, free in zip(requests.T, free_capacity.T, strict=True):
        sizes = np.unique(requested[requested > 0])[:, None]
        is_large = requested >= sizes
        slots = (free // sizes).clip(0)
        if (is_large.sum(axis=1) > slots.sum(axis=1)).any() or (is_large @ requested > (slots > 0) @ free).any():
            return True
    return False


def max_copies_per_node(pod_record: PodRecord, request: Floats, capacity: Floats) -> Ints:
    """Count the pods of one class that fit on one node of each column, int64 (S,)."""
    is_requested = request > 0
    by_capacity = np.floor(capacity[:, is_requested] / request[is_requested]).min(axis=1, initial=2**31)
    max_pods: Ints = np.maximum(by_capacity, 0).astype(np.int64)
    return np.minimum(max_pods, 1) if is_one_per_node(pod_record) else max_pods


def is_one_per_node(pod_record: PodRecord) -> bool:
    """Return whether a host port or anti-affinity keeps two copies of a pod from sharing a node."""
    if pod_record.pod_class.ports:
        return True
    for affinity_term in pod_record.pod.spec.anti_affinity.required:
        covers_own_namespace = (
            not affinity_term.namespaces and affinity_term.namespace_selector is None
        ) or pod_record.namespace in affinity_term.namespaces
        selector = parse_label_selector(affinity_term.label_selector)
        if covers_own_namespace and affinity_term.topology_key == HOSTNAME and selector.matches(pod_record.pod.labels):
            return True
    return False
