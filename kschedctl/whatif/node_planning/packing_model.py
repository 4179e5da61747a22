"""A rough copy of a cluster in a few arrays, which moves pods in many orders of events at once.

It knows requests, node constraints, priorities in the queue, spreading among a workload's replicas, and the default
scores. It ignores other pod affinity, preemption, devices and attach limits, so its results are only estimates.
Shapes use S for orders, P for pods, N for nodes, Z for zones, R for resources and K for sets of usable nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from copy import copy
from math import ceil, log
from typing import Final, NamedTuple, TypeVar

import numpy as np
from numpy.typing import NDArray

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, MEMORY
from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.pool_nodes import zone_of
from kschedctl.whatif.changes.utilization import PODS, ZONE_KEYS
from kschedctl.whatif.node_planning.consolidation_bound import movable_pods
from kschedctl.whatif.node_planning.node_fit import (
    free_capacity_per_node,
    is_one_per_node,
    request_matrix,
    usable_nodes_by_kind,
)

NO_NODE: Final = -1
_UNLIMITED: Final = 1e9
_SCORE_STEP: Final = 0.01
"""Scores are whole numbers up to 100, so nodes that differ by less are tied."""
_MAX_SCORED_NODES: Final = 500
_SPREAD_WEIGHT: Final = 2
_DEFAULT_SKEWS: Final = 6
"""What the maxSkew of the system's default constraints adds to each node's raw spreading score."""

_T = TypeVar("_T", bound=np.generic)


class _Spreading(NamedTuple):
    """How a pod keeps away from the other replicas of its workload: by filters, and then by scores."""

    max_per_node: float
    max_zone_skew: float
    node_weight: float
    zone_weight: float
    base_score: float


class PackingModel:
    """The nodes of a settled cluster, and the pods that a drain would move. A workload's pods are adjacent.

    Attributes:
        workloads: The workloads that have such pods.
        pods: Their pods.
        workload: int64 (P,), each pod's index in `workloads`.
        host: int64 (P,), the row of its node.
        request: float64 (R, P). The first resources are cpu and memory.
        node_demands: int64 (P,), its row in `usable`.
        usable: bool (K, N), the nodes that some pods could use if they were empty.
        is_present: bool (N,), the nodes that exist today, and so not the `absent` ones.
    """

    def __init__(self, simulator: Simulator, absent: Collection[str] = ()) -> None:
        simulator.sync()
        cluster = simulator.session.cluster
        nodes = cluster.nodes
        records = (pod for pods in movable_pods(cluster)[0] for pod in pods)
        by_workload = group_pairs((root_owner(pod.pod, cluster.objects), pod) for pod in records)
        self.workloads = sorted(by_workload)
        self.pods = [pod for key in self.workloads for pod in sorted(by_workload[key], key=lambda pod: pod.name)]
        self.replicas = np.array([len(by_workload[key]) for key in self.workloads], np.int64)
        self.first_replica = self.replicas.cumsum() - self.replicas
        self.workload = np.repeat(np.arange(len(self.workloads)), self.replicas)
        self.host = cluster.pods.node[[pod.id for pod in self.pods]].astype(np.int64)
        self.priority = np.array([pod.priority for pod in self.pods], np.int64)
        self.usable, self.node_demands = usable_nodes_by_kind(simulator.session, self.pods)

        requests = request_matrix(cluster, self.pods)
        columns = list(dict.fromkeys([CPU, MEMORY, *np.flatnonzero(requests.any(axis=0)).tolist()]))
        self.resources = [[*cluster.resources.names, PODS][column] for column in columns]
        self.request = requests.T[columns]
        self.free = free_capacity_per_node(cluster).T[columns].clip(0)
        self.size = nodes.allocatable.T[[CPU, MEMORY]].clip(1).astype(float)

        self.names = list(nodes.names)
        self.row_of = dict(nodes.row_of)
        self.is_present = cluster.present.mask & ~np.isin(self.names, list(absent))
        self.zones, self.zone = np.unique([zone_of(node) for node in nodes.objects], return_inverse=True)
        samples = {pod.pod_class.index: pod for pod in self.pods}
        rules = {index: _spreading(pod, len(self.names), len(self.zones)) for index, pod in samples.items()}
        rules_by_pod = np.array([rules[pod.pod_class.index] for pod in self.pods], float)
        self.spreading = rules_by_pod.reshape(len(self.pods), len(_Spreading._fields)).T
        self._arrivals = np.zeros((0, len(self.pods)), np.float32)

    def arrivals(self, orders: int) -> NDArray[np.float32]:
        """Return when each pod arrives in each of some orders, (S, P). All packings share this table."""
        if len(self._arrivals) < orders:
            self._arrivals = times = np.random.default_rng(0).random((orders, len(self.pods)), np.float32)
            # As in the simulation, a workload's pods arrive together in every other order.
            times[1::2] = times[1::2, self.first_replica[self.workload]]
        return self._arrivals[:orders]

    def usable_by(self, pod: int) -> Mask:
        """Return the nodes that a pod could use if they were empty, bool (N,)."""
        usable: Mask = self.usable[self.node_demands[pod]]
        return usable

    def by_kind(self, pods: Ints) -> list[list[int]]:
        """Group the pods that have the same choice of nodes."""
        keys = np.vstack([self.request[:, pods], self.spreading[:, pods], self.node_demands[pods]]).T
        return list(group_pairs(zip(map(np.ndarray.tobytes, keys), pods.tolist(), strict=True)).values())

    def with_rivals(self, pods: Mask) -> Mask:
        """Return some pods and all that can alter where they go, directly or through others, bool (P,)."""
        while True:
            nodes = self.usable[np.unique(self.node_demands[pods])].any(axis=0)
            kinds = np.flatnonzero(self.usable[:, nodes].any(axis=1))
            more: Mask = np.isin(self.node_demands, kinds) | np.isin(self.workload, self.workload[pods])
            if np.array_equal(more, pods):
                return pods
            pods = more

    def useful_node_count(self) -> int:
        """Count the nodes that have a pod, or that could take one."""
        is_useful = np.isin(np.arange(len(self.names)), self.host)
        for pod, *_ in self.by_kind(np.arange(len(self.pods))):
            is_useful |= self.usable_by(pod) & (self.free >= self.request[:, pod, None]).all(axis=0)
        return int(np.count_nonzero(is_useful & self.is_present))

    def with_copies(self, rows: Sequence[int]) -> PackingModel:
        """Return a model that ends with a copy of each of some nodes without movable pods."""
        larger = copy(self)
        all_rows = [*range(len(self.names)), *rows]
        larger.names = [self.names[row] for row in all_rows]
        larger.free = self.free.take(all_rows, axis=1)
        larger.size = self.size.take(all_rows, axis=1)
        larger.usable = self.usable.take(all_rows, axis=1)
        larger.zone = self.zone[all_rows]
        larger.is_present = self.is_present[all_rows]
        return larger


class Packing:
    """Where the pods of a `model` are, in each of several orders. A change returns a copy.

    Attributes:
        host: (S, P), the row of each pod's node or `NO_NODE`, in the smallest type that holds all rows.
        free: float64 (R, S, N).
        is_open: bool (S, N), the nodes that take pods.
    """

    def __init__(self, model: PackingModel, orders: int) -> None:
        self.model = model
        self.host = np.tile(model.host.astype(np.min_scalar_type(-1 - len(model.names))), (orders, 1))
        self.free = np.repeat(model.free[:, None], orders, axis=1)
        self.is_open = np.tile(model.is_present, (orders, 1))
        self._in_zone = np.eye(len(model.zones))[model.zone]
        self._arrival = model.arrivals(orders)
        self._tie_break = np.random.default_rng(1).random(self.is_open.shape) * _SCORE_STEP
        self._drain_turn = np.random.default_rng(2).random(self.is_open.shape).argsort(axis=1)

    def drained(self, rows: Sequence[int], new_rows: Sequence[int] = ()) -> Packing:
        """Start some nodes, cordon the `rows`, and drain them one at a time, in any sequence."""
        after = self._copy()
        after.is_open[:, list(new_rows)] = True
        after.is_open[:, list(rows)] = False
        orders, pods = true_cells(np.isin(self.host, rows))
        after._schedule(orders, pods, self._drain_turn[orders, self.host[orders, pods]])
        return after

    def after_loss(self, is_lost: Mask, is_followed: Mask | bool = True) -> Packing:
        """Lose some nodes at once, bool (S, N). Only the pods that are followed leave them, bool (P,)."""
        after = self._copy()
        after.is_open &= ~is_lost
        is_on_lost_node = np.array(list(map(np.take, is_lost, self.host)))  # faster than `take_along_axis`
        orders, pods = true_cells(is_on_lost_node & is_followed & (self.host != NO_NODE))
        after.host[orders, pods] = NO_NODE
        after._schedule(orders, pods, np.zeros_like(pods))
        return after

    def without_pods(self, is_deleted: Mask) -> Packing:
        """Delete some pods, bool (P,)."""
        after = self._copy()
        orders, pods = true_cells(is_deleted & (self.host != NO_NODE))
        for free, request in zip(after.free, self.model.request, strict=True):
            np.add.at(free, (orders, self.host[orders, pods]), request[pods])
        after.host[:, is_deleted] = NO_NODE
        return after

    def choices(self, pod: int) -> Floats:
        """Count the nodes with room for a pod in each order. With a hard zone constraint, the fullest zone counts."""
        usable = self.model.usable_by(pod) & self.is_open
        fits = usable & (self.free >= self.model.request[:, pod, None, None]).all(axis=0)
        if _Spreading(*self.model.spreading[:, pod]).max_zone_skew == _UNLIMITED:
            return np.asarray(fits.sum(axis=1), float)
        return _least_in_a_zone(fits @ self._in_zone, usable @ self._in_zone)

    def limit_name(self, order: int, pod: int) -> str:
        """Name what most of a pod's nodes lack for it."""
        rows = self.model.usable_by(pod) & self.is_open[order]
        counts = (self.free[:, order, rows] < self.model.request[:, pod, None]).sum(axis=1)
        resource = self.model.resources[counts.argmax()] if counts.any() else "suitable nodes"
        return "pod limit" if resource == PODS else resource

    def _copy(self) -> Packing:
        other = copy(self)
        other.host = self.host.copy()
        other.free = self.free.copy()
        other.is_open = self.is_open.copy()
        return other

    def _schedule(self, orders: Ints, pods: Ints, turns: Ints) -> None:
        """Schedule each pod in its order. The first pods of all orders go in one step, then the second ones.

        In a large cluster, a pod takes the best node of a sample, as in kube-scheduler, and tries the others only if
        none fits. Otherwise each step would cost more with every node.
        """
        pods = pods[np.lexsort((self._arrival[orders, pods], -self.model.priority[pods], turns, orders))]
        counts = np.bincount(orders, minlength=len(self.host))
        starts = counts.cumsum() - counts
        has_zone = np.zeros((len(self.model.usable), len(self.host), len(self.model.zones)), bool)
        for kind in np.unique(self.model.node_demands[pods]):
            has_zone[kind] = (self.model.usable[kind] & self.is_open) @ self._in_zone
        samples = _node_samples(self.model)
        all_rows = np.arange(len(self.model.names))
        for step in range(counts.max()):
            waiting = np.flatnonzero(step < counts)
            self.host[waiting, pods[starts[waiting] + step]] = NO_NODE
            for rows in (samples[step % len(samples)], all_rows) if samples else (all_rows,):
                if len(waiting):
                    waiting = self._place(waiting, pods[starts[waiting] + step], rows, has_zone)

    def _place(self, orders: Ints, pods: Ints, rows: Ints, has_zone: Mask) -> Ints:
        """Put one pod of each of some orders on the best of some nodes, and return the orders in which none fits.

        `has_zone` is bool (K, S, Z), the zones in which each kind of pod can use a node.
        """
        model = self.model
        max_per_node, max_zone_skew, node_weight, zone_weight, base_score = model.spreading[:, pods, None]
        zone, size, kinds = model.zone[rows], model.size.take(rows, axis=1), model.node_demands[pods]
        per_node, per_zone = self._replica_counts(orders, pods, rows)
        usable = _cells(model.usable, kinds, rows) & _cells(self.is_open, orders, rows)
        keeps_skew = per_zone < _least_in_a_zone(per_zone, has_zone[kinds, orders])[:, None] + max_zone_skew
        left = _cells(self.free, orders, rows) - model.request[:, pods, None]
        fits = usable & (left >= 0).all(axis=0) & (per_node < max_per_node) & keeps_skew[:, zone]

        # LeastAllocated and BalancedAllocation add up to the smaller free share, apart from a constant.
        score = np.minimum(left[0] / size[0], left[1] / size[1]) + _cells(self._tie_break, orders, rows)
        crowding = (per_node * node_weight + (per_zone * zone_weight)[:, zone]) * fits
        score -= crowding * (_SPREAD_WEIGHT / np.maximum(crowding.max(axis=1, keepdims=True) + base_score, 1))
        is_placed = fits.any(axis=1)
        best = np.where(fits, score, -np.inf).argmax(axis=1)[is_placed]
        self.host[orders[is_placed], pods[is_placed]] = rows[best]
        self.free[:, orders[is_placed], rows[best]] = left[:, is_placed, best]
        unplaced: Ints = orders[~is_placed]
        return unplaced

    def _replica_counts(self, orders: Ints, pods: Ints, rows: Ints) -> tuple[Ints, Ints]:
        """Count the replicas of each pod's workload in its order, on each of some sorted `rows` and in each zone."""
        model = self.model
        workloads = model.workload[pods]
        sizes = model.replicas[workloads]
        owners = np.arange(len(pods)).repeat(sizes)
        offsets = model.first_replica[workloads] - (sizes.cumsum() - sizes)
        hosts = self.host[orders[owners], np.arange(len(owners)) + offsets[owners]]
        owners, hosts = owners[hosts != NO_NODE], hosts[hosts != NO_NODE]
        columns = rows.searchsorted(hosts).clip(max=len(rows) - 1)
        is_listed = rows[columns] == hosts
        per_node = _cell_counts(owners[is_listed], columns[is_listed], len(pods), len(rows))
        return per_node, _cell_counts(owners, model.zone[hosts], len(pods), len(model.zones))


def true_cells(mask: Mask) -> tuple[Ints, Ints]:
    """Return `mask.nonzero()` for two axes, which NumPy finds several times faster along one."""
    return np.divmod(np.flatnonzero(mask), max(mask.shape[1], 1))


def _cells(array: NDArray[_T], orders: Ints, rows: Ints) -> NDArray[_T]:
    """Select from the last two axes, and copy as little as possible. The `rows` are sorted and distinct."""
    return (array if len(rows) == array.shape[-1] else array.take(rows, axis=-1)).take(orders, axis=-2)


def _cell_counts(rows: Ints, columns: Ints, height: int, width: int) -> Ints:
    return np.bincount(rows * width + columns, minlength=height * width).reshape(height, width)


def _least_in_a_zone(by_zone: Floats | Ints, has_zone: Floats | Mask) -> Floats:
    least: Floats = np.where(has_zone, by_zone, _UNLIMITED).min(axis=1)
    return least


def _node_samples(model: PackingModel) -> list[Ints]:
    """Divide the rows of a large cluster into parts with like shares of each zone and size."""
    count = ceil(len(model.names) / _MAX_SCORED_NODES)
    rows = np.lexsort((*model.size, model.zone))
    return [np.sort(rows[start::count]) for start in range(count)] if count > 1 else []


def _hard_skews(spec: PodSpec) -> dict[str, int]:
    constraints = spec.topology_spread_constraints
    return {rule.topology_key: rule.max_skew for rule in constraints if rule.when_unsatisfiable == DO_NOT_SCHEDULE}


def _spreading(pod: PodRecord, node_count: int, zone_count: int) -> _Spreading:
    spec = pod.pod.spec
    skews = _hard_skews(spec) | {term.topology_key: 1 for term in spec.anti_affinity.required}
    keys = {rule.topology_key for rule in spec.topology_spread_constraints}
    keys |= {term.pod_affinity_term.topology_key for term in spec.anti_affinity.preferred}
    prefers_other_zones = not keys or not (keys - skews.keys()).isdisjoint(ZONE_KEYS)
    return _Spreading(
        max_per_node=1 if is_one_per_node(pod) else _UNLIMITED,
        max_zone_skew=min(skews.get(key, _UNLIMITED) for key in ZONE_KEYS),
        node_weight=log(node_count + 2) if not keys or HOSTNAME in keys else 0,
        zone_weight=log(zone_count + 2) if prefers_other_zones else 0,
        base_score=0 if keys else _DEFAULT_SKEWS,
    )
