"""Measure the shortages of a cluster, so that a later snapshot can be compared with it whatever their victims are."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from functools import cached_property

from msgspec import Struct

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.pods.pod_requests import pod_requests, to_saturated_units
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.utilization import Utilization, unschedulable_reason
from kschedctl.whatif.reach import NodeGroups
from kschedctl.whatif.risks.disruption import Disruption, FailureUnit, failure_domains
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.room import requests_of


class ShortageSize(Struct, frozen=True):
    """What a loss or drain leaves missing among the pools whose pods compete.

    Attributes:
        pool: The pool of the lost or drained node. Empty for a zone.
        pools: The pools whose pods compete.
        lacks: The resources that keep pods pending.
        missing: What those pods request of each resource.
    """

    pool: str
    pools: tuple[str, ...]
    lacks: frozenset[str]
    missing: Counter[str]

    def __or__(self, other: ShortageSize) -> ShortageSize:
        return ShortageSize(self.pool, self.pools, self.lacks | other.lacks, self.missing | other.missing)


class ShortageMeter:
    """Measures the trials of one settled cluster. Create it, and read `spare`, while no fork is open."""

    def __init__(self, simulator: Simulator) -> None:
        self.groups = NodeGroups(simulator)
        self._pool_by_node = {node.name: pool_or_instance_type(node) or "" for node in simulator.api_state.nodes}
        self._pools_by_nodes: dict[frozenset[str], tuple[str, ...]] = {}
        self._spare_by_pools: dict[tuple[DisruptionKind, tuple[str, ...]], dict[str, dict[str, int]]] = {}
        self._simulator = simulator

    def sizes(
        self,
        disruption: Disruption,
        runs: Iterable[Mapping[TrackedPod, Iterable[str]]],
        exposed: Iterable[WorkloadKey],
    ) -> dict[WorkloadKey, ShortageSize]:
        """Return the shortage that each `exposed` workload shares. A run has its pending pods and what they lack."""
        pool = "" if disruption.kind is DisruptionKind.ZONE_LOSS else self._pool_by_node.get(disruption.target, "")
        worst: dict[tuple[str, ...], ShortageSize] = {}
        for run in runs:
            for pools, pods in group_pairs((self.competing_pools(pod.workload), pod) for pod in run).items():
                lacks = frozenset(resource for pod in pods for resource in run[pod])
                size = ShortageSize(pool, pools, lacks, requests_of(pods))
                worst[pools] = worst.get(pools, size) | size
        return {key: worst[pools] for key in exposed if (pools := self.competing_pools(key)) in worst}

    def spare(self, kind: DisruptionKind, pools: tuple[str, ...]) -> dict[str, dict[str, int]]:
        """Return what each of some pools, and all together, have left without their largest node or zone.

        A pod counts only where it cannot go elsewhere, so the figures stay as pods drift between the pools.
        """
        if (kind, pools) not in self._spare_by_pools:
            parts = dict.fromkeys([*((pool,) for pool in pools), pools])
            self._spare_by_pools[kind, pools] = {",".join(part): self._spare_in(kind, set(part)) for part in parts}
        return self._spare_by_pools[kind, pools]

    def _spare_in(self, kind: DisruptionKind, pools: set[str]) -> dict[str, int]:
        nodes = {node.name for node in self._simulator.api_state.nodes if not unschedulable_reason(node)}
        nodes = {name for name in nodes if self._pool_by_node[name] in pools}
        unit = FailureUnit.ZONES if kind is DisruptionKind.ZONE_LOSS else FailureUnit.NODES
        largest = Counter[str]()
        for domain in failure_domains(self._simulator, unit).values():
            largest |= self._allocatable_of(nodes.intersection(domain))
        spare = self._allocatable_of(nodes)
        spare.subtract(largest)
        for usable_pools, requests in self._requests_by_pools.items():
            if pools.issuperset(usable_pools):
                spare.subtract(requests)
        return dict(sorted(spare.items()))

    def _allocatable_of(self, nodes: Iterable[str]) -> Counter[str]:
        return sum((self._allocatable[name] for name in nodes), Counter[str]())

    @cached_property
    def _allocatable(self) -> dict[str, Counter[str]]:
        usage = Utilization.from_cluster(self._simulator.session.cluster)
        rows = zip(usage.nodes, usage.allocatable.tolist(), strict=True)
        return {node.name: Counter(dict(zip(usage.resources, map(int, row), strict=True))) for node, row in rows}

    @cached_property
    def _requests_by_pools(self) -> dict[tuple[str, ...], Counter[str]]:
        """What the running pods request, by the pools that they can use."""
        api_state = self._simulator.api_state
        totals: defaultdict[tuple[str, ...], Counter[str]] = defaultdict(Counter)
        for pod in api_state.pods_on(self._pool_by_node):
            nodes = self.groups.nodes_of(api_state.workload_of(pod)) or frozenset([pod.spec.node_name])
            requests = {name: to_saturated_units(name, amount) for name, amount in pod_requests(pod.spec).items()}
            totals[self._pools_of(nodes)].update(requests, pods=1)
        return totals

    def competing_pools(self, workload: WorkloadKey) -> tuple[str, ...]:
        """Return the pools whose pods compete with those of a workload."""
        return self._pools_of(self.groups.group_of(workload))

    def _pools_of(self, nodes: frozenset[str]) -> tuple[str, ...]:
        if nodes not in self._pools_by_nodes:
            pools = {self._pool_by_node[name] for name in nodes if name in self._pool_by_node}
            self._pools_by_nodes[nodes] = tuple(sorted(pools))
        return self._pools_by_nodes[nodes]
