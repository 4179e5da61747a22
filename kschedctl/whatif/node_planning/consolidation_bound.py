"""Compute a lower bound on the cost of the nodes that a cluster must keep."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.products.pod_controllers import belongs_to_node
from kschedctl.simulation.pods.replacement import replacement_pod, running_pod
from kschedctl.simulation.session import Session
from kschedctl.whatif.node_planning.lower_bound import PackingProblem, cost_lower_bound
from kschedctl.whatif.node_planning.node_fit import (
    max_copies_per_node,
    request_matrix,
    usable_capacity,
    usable_nodes_by_kind,
)


class KeptNodesBound(Struct, frozen=True):
    """The solution of the relaxation.

    Attributes:
        cost: A lower bound on the cost of the removable nodes that must stay.
        keep_counts: Groups of equivalent node rows, each with the number to keep.
        coverage_by_row: The `PackingProblem.coverage` of each removable node, by row.
        usable_nodes: bool (N,), by pod template, the nodes that its pods could use if those were empty.
    """

    cost: float
    keep_counts: list[tuple[list[int], int]]
    coverage_by_row: Mapping[int, Floats] = {}
    usable_nodes: Mapping[int, Mask] = {}


def bound_for_prices(session: Session, prices: Mapping[str, float]) -> KeptNodesBound | None:
    """Solve the relaxation for nodes by name, unless the requests of the running pods prove nothing."""
    if replacements_need_less(session):
        return None
    return kept_nodes_lower_bound(
        session, {session.cluster.nodes.row_of[name]: price for name, price in prices.items()}
    )


def kept_nodes_lower_bound(session: Session, price_by_row: Mapping[int, float]) -> KeptNodesBound | None:
    """Solve the relaxation. Return None if it is infeasible or there is nothing to choose.

    All pods that a controller would recreate are repacked. They may be split, and may use any node that
    passes the node-only filters or already runs such a pod. Inter-pod constraints are ignored.

    Args:
        session: The settled cluster. It is not modified.
        price_by_row: The price of each removable node, by row.
    """
    cluster = session.cluster
    candidate_rows = np.array(sorted(price_by_row), np.int64)
    pods_by_class, capacity = movable_pods(cluster)
    if not len(candidate_rows) or not pods_by_class:
        return None
    class_samples = [class_pods[0] for class_pods in pods_by_class]
    class_requests = request_matrix(cluster, class_samples)
    pods_per_class = np.array(list(map(len, pods_by_class)), np.int64)
    hosts_by_class = [cluster.pods.node[[pod.id for pod in class_pods]] for class_pods in pods_by_class]
    class_fits_node = _usable_nodes(session, class_samples, hosts_by_class)
    requested = np.zeros_like(capacity)
    np.add.at(requested, np.concatenate(hosts_by_class), class_requests.repeat(pods_per_class, axis=0))
    usable = np.maximum(capacity, requested)
    # Classes and nodes both grow with the cluster, so this table gets the smallest type that holds a node's pods.
    max_pods = np.zeros(class_fits_node.shape, np.min_scalar_type(-1 - int(usable[:, -1].max())))
    for index, (sample, hosts) in enumerate(zip(class_samples, hosts_by_class, strict=True)):
        fitting = max_copies_per_node(sample, class_requests[index], usable)
        max_pods[index] = np.maximum(fitting, np.bincount(hosts, minlength=len(fitting))) * class_fits_node[index]
    rows_by_node_kind: dict[tuple[float, bytes, bytes], list[int]] = {}
    for row in candidate_rows.tolist():
        node_kind = (price_by_row[row], usable[row].tobytes(), max_pods[:, row].tobytes())
        rows_by_node_kind.setdefault(node_kind, []).append(row)
    equivalent_rows = list(rows_by_node_kind.values())
    representative_rows = [rows[0] for rows in equivalent_rows]
    unremovable_rows = np.setdiff1d(np.arange(cluster.nodes.count), candidate_rows)
    problem = PackingProblem(
        price=np.array([price_by_row[row] for row in representative_rows]),
        shape=np.arange(len(representative_rows)),
        limit=[len(rows) for rows in equivalent_rows],
        room=usable[representative_rows],
        count=pods_per_class,
        request=class_requests,
        most=max_pods[:, representative_rows].astype(np.int64),
        free=usable_capacity(usable[unremovable_rows], max_pods[:, unremovable_rows], pods_per_class, class_requests),
        at_home=max_pods[:, unremovable_rows].sum(axis=1),
        evictable=False,
    )
    if (cost_bound := cost_lower_bound(problem)) is None:
        return None
    coverage_by_row = {
        row: coverage for rows, coverage in zip(equivalent_rows, problem.coverage().T, strict=True) for row in rows
    }
    return KeptNodesBound(
        cost_bound.cost,
        list(zip(equivalent_rows, cost_bound.nodes.tolist(), strict=True)),
        coverage_by_row,
        {pod.pod_class.template: mask for pod, mask in zip(class_samples, class_fits_node, strict=True)},
    )


def _usable_nodes(session: Session, samples: Sequence[PodRecord], hosts_by_class: Sequence[Ints]) -> Mask:
    """Return the nodes that the pods of each class may use, bool (C, N)."""
    nodes_by_kind, kinds = usable_nodes_by_kind(session, samples)
    usable: Mask = nodes_by_kind[kinds]
    for own, sample, hosts in zip(usable, samples, hosts_by_class, strict=True):
        # An ephemeral volume ties only the running pod to its zone.
        own |= any(volume.ephemeral for volume in sample.pod.spec.volumes)
        # A running pod may stay on its node even if it could not be scheduled there now.
        own[hosts] = True
    return usable


def replacements_need_less(session: Session) -> bool:
    """Return whether admission gives some replacement pod a lower request or a looser node selector."""
    for old_pod in (class_pods[0].pod for class_pods in movable_pods(session.cluster)[0]):
        new_pod = session.admit(replacement_pod(running_pod(old_pod, "")), existing=True)
        if isinstance(new_pod, AdmissionRejection):
            continue
        requests = pod_requests(new_pod.spec)
        if (old_pod.spec.node_selector or {}).items() - (new_pod.spec.node_selector or {}).items() or any(
            amount.nano > (requests[name].nano if name in requests else 0)
            for name, amount in pod_requests(old_pod.spec).items()
        ):
            return True
    return False


def movable_pods(cluster: ClusterState) -> tuple[list[list[PodRecord]], Floats]:
    """Return the movable pods by template, and each node's capacity for them, float64 (N, R + 1)."""
    pods_by_class: dict[int, list[PodRecord]] = {}
    capacity = np.column_stack([cluster.nodes.allocatable, cluster.nodes.allowed_pods]).astype(np.float64)
    for row, pods in enumerate(cluster.usage.pods):
        for pod_record in (cluster.pods.records[pod] for pod in pods):
            if pod_record.pod.is_terminating:
                continue
            if is_recreated(pod_record.pod) and not belongs_to_node(pod_record.pod.metadata):
                pods_by_class.setdefault(pod_record.pod_class.template, []).append(pod_record)
            else:
                capacity[row, :-1] -= cluster.pods.classes.requests[pod_record.pod_class.index]
                capacity[row, -1] -= 1  # the pod count
    return list(pods_by_class.values()), capacity
