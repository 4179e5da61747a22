"""The sequence in which pods reach the scheduler in one order, as the simulation's controllers would send them."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable, Sequence
from itertools import groupby

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.simulation.controllers.node_drainer import DrainOptions
from kschedctl.simulation.eviction.disruption_budgets import PdbState
from kschedctl.simulation.pods.tracked_pod import grace_seconds
from kschedctl.simulation.scheduler.in_flight import MIN_TERMINATION_SECONDS
from kschedctl.whatif.arrays.lane import Lane
from kschedctl.whatif.arrays.lockstep import Script
from kschedctl.whatif.arrays.placement import NO_NODE
from kschedctl.whatif.arrays.replicas import Replica, Replicas
from kschedctl.whatif.arrays.undecided import UndecidedError


class _Queue:
    """The scheduling queue, and the StatefulSet replicas that wait for earlier ones among those that are `missing`."""

    def __init__(self, lane: Lane, missing: Iterable[Replica]) -> None:
        self._lane = lane
        # In all orders but that of the input, the scheduler keeps up, so that priority does not reorder pods.
        self._is_by_priority = not lane.order.seed
        self._pods_by_priority: dict[int, deque[Replica]] = {}
        self._unready: dict[WorkloadKey, list[Replica]] = {}
        self.waiting: set[Replica] = set()
        for replica in sorted((own for own in missing if own.ordered_set), key=lambda own: own.ordinal):
            assert replica.ordered_set
            self._unready.setdefault(replica.ordered_set, []).append(replica)

    def add_all(self, replicas: Sequence[Replica]) -> None:
        """Create pods concurrently. See `Informer.in_order_of_arrival`."""
        lane = self._lane
        if lane.order.seed and not all(replicas[0].is_equivalent(other) for other in replicas[1:]):
            rank = lane.order.arrival_rank
            replicas = sorted(replicas, key=lambda own: rank(own.workload, (own.pod.namespace, _name(lane, own))))
        for replica in replicas:
            self.add(replica)

    def add(self, replica: Replica) -> None:
        if replica.ordered_set and self._unready[replica.ordered_set][0] is not replica:
            self.waiting.add(replica)
        else:
            self._pods_by_priority.setdefault(replica.priority * self._is_by_priority, deque()).append(replica)

    def run(self, *, may_leave_pods: bool = False) -> Script[list[Replica]]:
        """Schedule until the queue is empty, and return the pods that fit nowhere."""
        left = []
        while self._pods_by_priority:
            priority = max(self._pods_by_priority)
            replica = self._pods_by_priority[priority].popleft()
            if not self._pods_by_priority[priority]:
                del self._pods_by_priority[priority]
            if (yield replica.id, _full_name(self._lane, replica)):
                self._release_next(replica)
            elif may_leave_pods and _stays_pending(self._lane, replica):
                left.append(replica)
            else:
                raise UndecidedError("a pod that has to wait")
        return left

    def _release_next(self, replica: Replica) -> None:
        if replica.ordered_set:
            unready = self._unready[replica.ordered_set]
            unready.remove(replica)
            if unready and unready[0] in self.waiting:
                self.waiting.remove(unready[0])
                self.add(unready[0])


def _name(lane: Lane, replica: Replica) -> str:
    return replica.name_after(lane.generations.get(replica.id, 0))


def _full_name(lane: Lane, replica: Replica) -> str:
    return f"{replica.pod.namespace}/{_name(lane, replica)}"


def _stays_pending(lane: Lane, replica: Replica) -> bool:
    """Return whether a pod that fits nowhere can neither preempt, nor fit after further pods are scheduled."""
    kinds = lane.kinds
    kind = kinds.of(replica.id)
    if kind.formula is None:
        return False
    usable = lane.is_open & kind.usable
    if not usable.any():
        return True
    lower = kinds.pods_below(replica.priority)
    if (usable[lane.hosts[lower]] | (lane.hosts[lower] == NO_NODE)).any():
        return False
    # Only a pod that it counts can even out the skew, and an equivalent one fits nowhere either.
    pods = kinds.cluster.pods
    counted = (spread.pods[lane.hosts[spread.pods] < 0] for spread in kind.hard)
    return all((pods.classes.template[pods.pod_class[own]] == kind.pod.pod_class.template).all() for own in counted)


def create(lane: Lane, replicas: Sequence[Replica]) -> Script[None]:
    """Schedule new pods, which are given in the order of the input. Each must get a node at once."""
    queue = _Queue(lane, replicas)
    queue.add_all(replicas)
    yield from queue.run()


def lose(lane: Lane, replicas: Replicas, rows: Sequence[int]) -> Script[list[Replica]]:
    """Delete some nodes with their pods, and return the pods that get no other node."""
    lost = sorted(replicas.leaving(lane.pods_on(rows)), key=lambda own: _full_name(lane, own))
    for replica in lost:
        lane.unbind(replica.id)
    lane.set_nodes(rows, is_present=False)
    queue = _Queue(lane, lost)
    queue.add_all(lost)
    left = yield from queue.run(may_leave_pods=True)
    return [*left, *(replica for replica in lost if replica in queue.waiting)]


def drain(lane: Lane, replicas: Replicas, rows: Sequence[int], options: DrainOptions) -> Script[None]:
    """Evict the pods of some cordoned nodes as `NodeDrainer` does. Each replacement must get a node at once."""
    if options.pod_selector.requirements:
        raise UndecidedError("a pod selector")
    position = {row: index for index, row in enumerate(rows)}
    staying = replicas.leaving(lane.pods_on(rows))
    staying.sort(key=lambda own: (position[lane.hosts.item(own.id)], _full_name(lane, own)))
    staying = lane.order.shuffled(staying, lambda own: _full_name(lane, own))
    while staying:
        wave = []
        refused = []
        evictions = Counter[PdbState]()
        for replica in staying:
            budget = replicas.budget_of(replica)
            if budget is None or options.disable_eviction:
                wave.append(replica)
            elif evictions[budget] < budget.disruptions_allowed:
                evictions[budget] += 1
                wave.append(replica)
            else:
                refused.append(replica)
        yield from _replace(lane, replicas, wave, options.grace_period)
        staying = refused


def _replace(lane: Lane, replicas: Replicas, wave: Sequence[Replica], grace_period: int | None) -> Script[None]:
    """Let the pods of a wave terminate. Most are replaced at once, and the others when they are gone."""

    def end_of(replica: Replica) -> float:
        return max(grace_seconds(replica.pod) if grace_period is None else grace_period, MIN_TERMINATION_SECONDS)

    replicas.require_quota(wave)
    ending = sorted(wave, key=lambda own: (end_of(own), _full_name(lane, own)))
    for replica in wave:
        lane.terminating[replica.id] = lane.unbind(replica.id)
    at_once = sorted((own for own in wave if not own.keeps_name), key=lambda own: own.pod.full_name)
    for replica in at_once:
        lane.generations[replica.id] = lane.generations.get(replica.id, 0) + 1
        replicas.require_unused_name(replica, lane.generations[replica.id])
    queue = _Queue(lane, wave)
    queue.add_all(at_once)
    yield from queue.run()
    start = lane.seconds
    for seconds, gone in groupby(ending, end_of):
        lane.seconds = start + seconds
        for replica in gone:
            lane.terminating[replica.id] = NO_NODE
            if replica.keeps_name:
                queue.add(replica)
        yield from queue.run()
