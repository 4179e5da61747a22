"""Compute a lower bound on the cost of the nodes that a cluster must keep."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
from msgspec import Struct

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.simulation.session import Session, placed_anew
from kschedctl.whatif.fleet.lower_bound import Floats, Problem, least_cost
from kschedctl.whatif.fleet.node_fit import pods_per_node, requests_of, usable_capacity, usable_nodes
from kschedctl.workloads.controllers import is_recreated


class LeastKept(Struct, frozen=True):
    """The solution of the relaxation.

    Attributes:
        cost: A lower bound on the cost of the removable nodes that must stay.
        kept: Groups of equivalent node rows, each with the number to keep.
        shares: The `Problem.coverage` of each removable node, by row.
    """

    cost: float
    kept: list[tuple[list[int], int]]
    shares: Mapping[int, Floats] = {}


def least_kept(session: Session, price: Mapping[int, float]) -> LeastKept | None:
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
    request = requests_of(cluster, records)
    running = np.zeros((len(classes), cluster.nodes.count), np.int64)
    fits = np.zeros(running.shape, bool)
    for index, members in enumerate(classes):
        np.add.at(running[index], cluster.pods.node[[record.id for record in members]], 1)
        fits[index] = usable_nodes(session, placed_anew(members[0]))[0]
    # A running pod may stay on its node even if it could not be scheduled there now.
    fits |= running > 0
    room = np.maximum(capacity, running.T @ request)
    most, count = np.maximum(pods_per_node(records, request, room), running) * fits, running.sum(axis=1)
    by_kind: dict[tuple[float, bytes, bytes], list[int]] = {}
    for row in rows.tolist():
        by_kind.setdefault((price[row], room[row].tobytes(), most[:, row].tobytes()), []).append(row)
    groups = list(by_kind.values())
    first, fixed = [group[0] for group in groups], np.setdiff1d(np.arange(cluster.nodes.count), rows)
    problem = Problem(
        price=np.array([price[row] for row in first]),
        shape=np.arange(len(first)),
        limit=[len(group) for group in groups],
        room=room[first],
        count=count,
        request=request,
        most=most[:, first],
        free=usable_capacity(room[fixed], most[:, fixed], count, request),
        at_home=most[:, fixed].sum(axis=1),
        evictable=False,
    )
    if (bound := least_cost(problem)) is None:
        return None
    shares = {row: share for group, share in zip(groups, problem.coverage().T, strict=True) for row in group}
    return LeastKept(bound.cost, list(zip(groups, bound.nodes.tolist(), strict=True)), shares)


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
