"""The nodes and the movable pods of a cluster as the scheduler's columns, from which each `Packing` starts.

It knows no controller, device, attach limit or required pod affinity, so its results are estimates.
Shapes use S for orders, P for pods, N for nodes, Z for zones, R for resources and K for sets of usable nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Sequence
from copy import copy
from functools import cached_property

import numpy as np
from msgspec.structs import replace
from numpy.typing import NDArray

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, MEMORY
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import FREE_PODS
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.store import Key
from kschedctl.whatif.arrays.placement import NO_NODE, Placement
from kschedctl.whatif.arrays.pod_kinds import PodKind
from kschedctl.whatif.arrays.rule_table import RuleTable
from kschedctl.whatif.changes.pool_nodes import zone_of
from kschedctl.whatif.changes.utilization import PODS, ZONE_KEYS
from kschedctl.whatif.node_planning.consolidation_bound import movable_pods
from kschedctl.whatif.node_planning.estimated_kinds import EstimatedKinds
from kschedctl.whatif.node_planning.node_fit import usable_nodes_by_kind
from kschedctl.whatif.node_planning.plan_orders import VERIFIED_ORDERS
from kschedctl.whatif.orders import numbered_order


class PackingModel:
    """The nodes of a settled cluster, the pods that a drain would move, and `also` some other bound pods.

    Attributes:
        workloads: The workloads that have such pods.
        pods: Their pods. Those of one workload are adjacent.
        rules: What decides their nodes.
        workload: int64 (P,), each pod's index in `workloads`.
        host: int64 (P,), the row of its node.
        resources: The names of the R resources. The first is that of the pod slots.
        request: float64 (R, P).
        node_demands: int64 (P,), its row in `usable`.
        usable: bool (K, N), the nodes that some pods could use if they were empty.
        is_present: bool (N,), the nodes that exist today, and so not the `absent` ones.
        peers: int64 (N,), equal for the nodes of one pool and zone.
        is_plain: bool (P,), the pods that no filter keeps away from other pods.
        needs_every_zone: bool (P,), those with a hard spread over zones.
        keeps_zone: bool (P,), the pods that a loss leaves in the zone that each order has given them.
    """

    def __init__(self, simulator: Simulator, absent: Collection[str] = (), also: Container[Key] = ()) -> None:
        simulator.sync()
        cluster = simulator.session.cluster
        nodes = cluster.nodes
        self.names = list(nodes.names)
        self.row_of = dict(nodes.row_of)
        self.is_present = cluster.present.mask & ~np.isin(self.names, list(absent))
        self.zones, self.zone = np.unique([zone_of(node) for node in nodes.objects], return_inverse=True)
        pools = np.unique([pool_or_instance_type(node) or "" for node in nodes.objects], return_inverse=True)[1]
        self.peers = pools * len(self.zones) + self.zone
        self.size = nodes.allocatable.T[[CPU, MEMORY]].clip(1).astype(float)

        bound = (cluster.pods.records[pod] for pods in (cluster.usage.pods if also else ()) for pod in pods)
        others = [pod for pod in bound if (pod.namespace, pod.name) in also]
        records = {pod.id: pod for pods in (*movable_pods(cluster)[0], others) for pod in pods}.values()
        by_workload = group_pairs((root_owner(pod.pod, cluster.objects), pod) for pod in records)
        self.workloads = sorted(by_workload)
        self.pods = [pod for key in self.workloads for pod in sorted(by_workload[key], key=lambda pod: pod.name)]
        self.replicas = np.array([len(by_workload[key]) for key in self.workloads], np.int64)
        self.first_replica = self.replicas.cumsum() - self.replicas
        self.workload = np.repeat(np.arange(len(self.workloads)), self.replicas)
        ids = np.array([pod.id for pod in self.pods], np.int64)
        self.host = cluster.pods.node[ids].astype(np.int64)
        self.priority = np.array([pod.priority for pod in self.pods], np.int64)
        self.may_preempt = np.array([pod.pod.spec.preemption_policy != "Never" for pod in self.pods], bool)
        self.usable, self.node_demands = usable_nodes_by_kind(simulator.session, self.pods)
        self.is_plain, self.needs_every_zone, self.keeps_zone = np.zeros((3, len(self.pods)), bool)
        self._arrivals = np.zeros((0, len(self.pods)), np.float32)

        kinds = EstimatedKinds(simulator.session, self.pods, self.is_present)
        self.rules = rules = RuleTable(cluster, kinds.framework, ids)
        self.resources = [PODS, *(cluster.resources.names[column] for column in rules.resources)]
        self.request = -rules.pod_terms[FREE_PODS:]
        self.free[:] = self.free.clip(0)  # only preemption overdraws a node
        self._kinds: dict[int, PodKind] = {}
        for pod_class, pods in group_pairs(
            (pod.pod_class.index, index) for index, pod in enumerate(self.pods)
        ).items():
            self._kinds[pod_class] = kinds.estimate(self.pods[pods[0]], self.usable_by(pods[0]))
            self._set_kind(self._kinds[pod_class], pods)

    def _set_kind(self, kind: PodKind, pods: list[int]) -> None:
        self.rules.add(kind, pods)
        self.is_plain[pods] = not kind.hard and all(term.weight for term in kind.terms)
        self.needs_every_zone[pods] = any(own.rule.constraint.topology_key in ZONE_KEYS for own in kind.hard)

    @property
    def free(self) -> Floats:
        """What each node has free, float64 (R, N)."""
        return self.rules.node_terms[FREE_PODS:]

    @cached_property
    def replica_number(self) -> Ints:
        """Each pod's position among those of its workload, int64 (P,)."""
        return np.asarray(np.arange(len(self.pods)) - self.first_replica[self.workload])

    def arrivals(self, orders: int) -> NDArray[np.float32]:
        """Return when each pod arrives in each of some orders, (S, P). All packings share this table."""
        if len(self._arrivals) < orders:
            self._arrivals = times = np.random.default_rng(0).random((orders, len(self.pods)), np.float32)
            # As in the simulation, a workload's pods arrive together in every other order.
            times[1::2] = times[1::2, self.first_replica[self.workload]]
        return self._arrivals[:orders]

    def adopt_orders(self, options: SchedulingOptions, count: int) -> None:
        """Let the first of some orders be those of a verification, so that it seldom finds what the model could have.

        See `Informer.in_order_of_arrival`.
        """
        names = [(pod.namespace, pod.name) for pod in self.pods]
        by_name = sorted(range(len(names)), key=names.__getitem__)
        workloads = [self.workloads[index] for index in self.workload]
        for number, arrivals in enumerate(self.arrivals(count)[:VERIFIED_ORDERS]):
            order = numbered_order(options, number) if number else EventOrder()
            ranks = list(map(order.arrival_rank, workloads, names))
            arrivals[sorted(by_name, key=ranks.__getitem__)] = np.arange(len(names)) / len(names)

    def usable_by(self, pod: int) -> Mask:
        """Return the nodes that a pod could use if they were empty, bool (N,)."""
        usable: Mask = self.usable[self.node_demands[pod]]
        return usable

    def by_kind(self, pods: Ints, steps_per_doubling: int | None = None) -> list[list[int]]:
        """Group the pods that have the same choice of nodes, or nearly so if their requests are rounded to steps."""
        requests = self.request[:, pods]
        if steps_per_doubling is not None:
            requests = np.ceil(np.log2(requests + 1) * steps_per_doubling)
        keys = np.vstack([requests, self.needs_every_zone[pods], self.node_demands[pods]]).T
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

    def unbind(self, is_unbound: Mask) -> None:
        """Take some pods off their nodes, bool (P,), so that each packing reschedules them."""
        pods = np.flatnonzero(is_unbound & (self.host != NO_NODE))
        placement = Placement(self.rules, self.host[None], np.tile(self.is_present, (2, 1, 1)))
        placement.add_usage(np.zeros_like(pods), pods, self.host[pods], -1)
        self.rules.node_terms = placement.terms[:, 0]
        self.host[pods] = NO_NODE

    def give_new_volumes(self, pods: Sequence[int], usable: Mask) -> None:
        """Let some pods start on any `usable` node, bool (N,), and then be tied to its zone."""
        self.node_demands[pods] = len(self.usable)
        self.usable = np.vstack([self.usable, usable])
        self.keeps_zone[pods] = True
        for pod_class, own in group_pairs((self.pods[pod].pod_class.index, pod) for pod in pods).items():
            self._set_kind(replace(self._kinds[pod_class], usable=usable), own)

    def with_copies(self, rows: Sequence[int]) -> PackingModel:
        """Return a model that ends with a copy of each of some nodes without movable pods."""
        larger = copy(self)
        all_rows = [*range(len(self.names)), *rows]
        larger.names = [self.names[row] for row in all_rows]
        larger.rules = self.rules.with_copies(rows)
        larger.size = self.size.take(all_rows, axis=1)
        larger.usable = self.usable.take(all_rows, axis=1)
        larger.zone = self.zone[all_rows]
        larger.peers = self.peers[all_rows]
        larger.is_present = self.is_present[all_rows]
        return larger
