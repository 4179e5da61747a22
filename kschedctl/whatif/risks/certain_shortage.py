"""State the shortage after a large loss by arithmetic. That can add to a no, and must never lead to a yes.

If the lost pods request more than their remaining nodes have free, no order of events schedules them all, and the
lowest priorities bear the difference. Fragmentation only adds to it, so the amounts are lower bounds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterator, Sequence, Set
from typing import NamedTuple

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Mask
from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated, is_static_pod
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.conflicts import excludes_others
from kschedctl.whatif.disruption.pending_rivals import CORDON
from kschedctl.whatif.risks.contest import SharedShortage, Stake
from kschedctl.whatif.risks.shortage_sizes import ShortageMeter, ShortageSize


class CertainShortage(NamedTuple):
    """What one group of pools lacks at least.

    Attributes:
        size: The scarcest resource, and the fewest pods that request as much.
        stakes: What that means for the workloads of the lowest priorities.
        plain: The workloads of the group that can lack nothing but room, so that their pods need no simulation.
    """

    size: ShortageSize
    stakes: dict[WorkloadKey, Stake]
    plain: frozenset[WorkloadKey]


class _Replicas(NamedTuple):
    """The running pods of a workload: float64 (P, R), what they request, and bool (P,), those that are lost."""

    key: WorkloadKey
    records: Sequence[PodRecord]
    requests: Floats
    is_lost: Mask

    @property
    def priority(self) -> int:
        return self.records[0].priority

    @property
    def lost_requests(self) -> Floats:
        return self.requests[self.is_lost]


class LossBalance:
    """Weighs the pods of some lost nodes against the room that is left. Create it while no fork is open."""

    def __init__(self, settled: Simulator, meter: ShortageMeter, lost_nodes: Set[str]) -> None:
        self._cluster = cluster = settled.session.cluster
        self._meter = meter
        table = cluster.pods
        is_lost = np.array([name in lost_nodes for name in cluster.nodes.names])
        records = [table.records[pod_id] for pod_id in (table.node >= 0).nonzero()[0].tolist()]
        lasting = list(filter(_keeps_its_demand, records))
        ids = [record.id for record in lasting]
        self._room = cluster.nodes.allocatable.astype(float)
        np.subtract.at(self._room, table.node[ids], table.classes.requests[table.pod_class[ids]])
        is_cordoned = np.array([bool(node.spec.unschedulable) for node in cluster.nodes.objects])
        self._room = self._room.clip(0) * (cluster.present.mask & ~is_lost & ~is_cordoned)[:, None]
        replicas = ((pod, record) for record in lasting if (pod := record.pod.source) and is_recreated(pod))
        self._workloads = []
        for key, own in group_pairs((settled.api_state.workload_of(pod), record) for pod, record in replicas).items():
            if not meter.groups.nodes_of(key) <= lost_nodes and all(_can_move(record.pod_class) for record in own):
                ids = [record.id for record in own]
                requests = table.classes.requests[table.pod_class[ids]].astype(float)
                self._workloads.append(_Replicas(key, own, requests, is_lost[table.node[ids]]))

    def shortages(self, without: Container[WorkloadKey] = ()) -> Iterator[CertainShortage]:
        """Yield the shortage of each group of pools that has one, even `without` the pods of some workloads."""
        counted = (own for own in self._workloads if own.key not in without)
        for nodes, workloads in group_pairs((self._meter.groups.group_of(own.key), own) for own in counted).items():
            rows = sorted(row for name in nodes if (row := self._cluster.nodes.row_of.get(name)) is not None)
            room = self._room[rows].sum(axis=0)
            lost = np.vstack([own.lost_requests for own in workloads])
            if (is_short := lost.sum(axis=0) > room).any():
                column = int((is_short * lost.sum(axis=0) / room.clip(1)).argmax())
                yield self._shortage(workloads, column, lost[:, column], room[column])

    def _shortage(self, workloads: Sequence[_Replicas], column: int, lost: Floats, room: float) -> CertainShortage:
        resource = self._cluster.resources.names[column]
        lack = lost.sum() - room
        pod_count = int(np.sort(lost)[::-1].cumsum().searchsorted(lack)) + 1
        shares = list(_pending_shares(workloads, column, lack, room))
        exposed = tuple(sorted(own.key for own, _, _ in shares))
        shortage = SharedShortage(resource, pod_count, exposed, exposed)
        stakes = {}
        for own, competing, share in shares:
            wanted = len(own.records)
            stakes[own.key] = Stake(shortage, wanted, wanted - competing, wanted, wanted - competing, competing, share)
        pools = self._meter.competing_pools(workloads[0].key)
        size = ShortageSize("", pools, frozenset([resource]), Counter({resource: int(lack), "pods": pod_count}))
        plain = (own.key for own in workloads if all(_needs_only_room(record.pod_class) for record in own.records))
        return CertainShortage(size, stakes, frozenset(plain))


def _pending_shares(
    workloads: Sequence[_Replicas], column: int, lack: float, room: float
) -> Iterator[tuple[_Replicas, int, float]]:
    """Yield each workload that bears a `lack`, how many of its pods compete, and the share of those that loses.

    Running pods compete too if the pods that could preempt them need more than the `room`.
    """
    for priority, peers in sorted(group_pairs((own.priority, own) for own in workloads).items()):
        above = (own for own in workloads if own.priority > priority)
        preempting = (own for own in above if own.records[0].pod.preemption_policy != "Never")
        is_preempted = sum(own.lost_requests[:, column].sum() for own in preempting) > room
        requests = [(own.requests if is_preempted else own.lost_requests)[:, column] for own in peers]
        total = sum(amounts.sum() for amounts in requests)
        for own, amounts in zip(peers, requests, strict=True):
            if amounts.any():
                yield own, len(amounts), min(lack / total, 1)
        if (lack := lack - total) <= 0:
            return


def _keeps_its_demand(record: PodRecord) -> bool:
    """Return False for a pod whose room others can have without leaving a pod pending that counts."""
    pod = record.pod
    comes_back = is_recreated(pod) or is_daemon_set_pod(pod) or is_static_pod(pod)
    return comes_back and not (pod.is_terminating or is_placeholder(pod.spec))


def _can_move(pod_class: PodClass) -> bool:
    """Return False for a pod that a volume may hold back, or that could use the room of a cordoned node."""
    spec = pod_class.spec
    return not (spec.claim_names or is_tolerated(spec.tolerations, CORDON, allow_comparison=True))


def _needs_only_room(pod_class: PodClass) -> bool:
    spec = pod_class.spec
    return not (
        excludes_others(pod_class)
        or pod_class.terms.required
        or pod_class.has_own_claims
        or spec.pod_group
        or any(rule.min_domains for rule in spec.topology_spread_constraints)
    )
