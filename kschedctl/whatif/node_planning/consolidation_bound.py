"""Compute a lower bound on the cost of the nodes that a cluster must keep."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
from msgspec import Struct

from kschedctl.scheduler.cache.arrays import Floats
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.session import Session, as_unbound
from kschedctl.whatif.node_planning.lower_bound import PackingProblem, cost_lower_bound
from kschedctl.whatif.node_planning.node_fit import (
    pods_per_node,
    request_matrix,
    usable_capacity,
    usable_nodes,
)
from kschedctl.workloads.controllers import is_recreated


class KeptNodesBound(Struct, frozen=True):
    """The solution of the relaxation.

    Attributes:
        cost: A lower bound on the cost of the removable nodes that must stay.
        keep_counts: Groups of equivalent node rows, each with the number to keep.
        coverage_by_row: The `PackingProblem.coverage` of each removable node, by row.
    """

    cost: float
    keep_counts: list[tuple[list[int], int]]
    coverage_by_row: Mapping[int, Floats] = {}


def kept_nodes_lower_bound(session: Session, price: Mapping[int, float]) -> KeptNodesBound | None:
    """Solve the relaxation. Return None if it is infeasible or there is nothing to choose.

    All pods that a controller would recreate are repacked. They may be split, and may use any node that
    passes the node-only filters or already runs such a pod. Inter-pod constraints are ignored.

    Args:
        session: The settled cluster. It is not modified.
        price: The price of each removable node, by row.
    """
    cluster = session.cluster
    rows = np.array(sorted(price), np.int64)
    classes, capacity = _movable_pods(cluster)
    if not len(rows) or not classes:
        return None
    records = [members[0] for members in classes]
    request = request_matrix(cluster, records)
    running = np.zeros((len(classes), cluster.nodes.count), np.int64)
    fits = np.zeros(running.shape, bool)
    for index, members in enumerate(classes):
        np.add.at(running[index], cluster.pods.node[[record.id for record in members]], 1)
        fits[index] = usable_nodes(session, as_unbound(members[0]))[0]
    # A running pod may stay on its node even if it could not be scheduled there now.
    fits |= running > 0
    usable = np.maximum(capacity, running.T @ request)
    max_pods_per_node, count = (
        np.maximum(pods_per_node(records, request, usable), running) * fits,
        running.sum(axis=1),
    )
    rows_by_node_kind: dict[tuple[float, bytes, bytes], list[int]] = {}
    for row in rows.tolist():
        rows_by_node_kind.setdefault(
            (price[row], usable[row].tobytes(), max_pods_per_node[:, row].tobytes()), []
        ).append(row)
    groups = list(rows_by_node_kind.values())
    representative_rows, unremovable_rows = (
        [group[0] for group in groups],
        np.setdiff1d(np.arange(cluster.nodes.count), rows),
    )
    problem = PackingProblem(
        price=np.array([price[row] for row in representative_rows]),
        shape=np.arange(len(representative_rows)),
        limit=[len(group) for group in groups],
        room=usable[representative_rows],
        count=count,
        request=request,
        most=max_pods_per_node[:, representative_rows],
        free=usable_capacity(
            usable[unremovable_rows], max_pods_per_node[:, unremovable_rows], count, request
        ),
        at_home=max_pods_per_node[:, unremovable_rows].sum(axis=1),
        evictable=False,
    )
    if (bound := cost_lower_bound(problem)) is None:
        return None
    shares = {row: share for group, share in zip(groups, problem.coverage().T, strict=True) for row in group}
    return KeptNodesBound(bound.cost, list(zip(groups, bound.nodes.tolist(), strict=True)), shares)


def _movable_pods(cluster: ClusterState) -> tuple[list[list[PodRecord]], Floats]:
    """Return the movable pods by template, and each node's capacity for them, float64 (N, R + 1)."""
    classes: dict[int, list[PodRecord]] = {}
    capacity = np.column_stack([cluster.nodes.allocatable, cluster.nodes.allowed_pods]).astype(np.float64)
    for row, pods in enumerate(cluster.usage.pods):
        for record in (cluster.pods.records[pod] for pod in pods):
            if record.pod.is_terminating:
                continue
            if is_recreated(record.pod):
                classes.setdefault(record.pod_class.template, []).append(record)
            else:
                capacity[row, :-1] -= cluster.pods.classes.requests[record.pod_class.index]
                capacity[row, -1] -= 1  # the pod count
    return list(classes.values()), capacity
