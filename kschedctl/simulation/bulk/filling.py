"""Fill a cluster with equivalent pods: all nodes at once if that is exact, otherwise one pod at a time."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

import numpy as np
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.group_members import group_of
from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.objects.go import INT64_MAX
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.scheduling.node_search import confined_rows
from kschedctl.simulation.bulk.copies import (
    MOST_WORLDS,
    OF_THE_ROW,
    Ints,
    KindInSet,
    leading,
    sets_that_fit,
    worlds_with,
)
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.placement import run_cycle
from kschedctl.simulation.scheduler.loop import Inspect
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason
from kschedctl.simulation.task import BlockedDecision

_PodSet = Sequence[tuple[int, PodRecord]]
"""The pods of one set, each with the index of its supply."""

_SHORT: Final = 64
"""Try bulk placement after this many consecutive pods go to the same node."""


class Supply(Struct):
    """A source of pods of one kind.

    Attributes:
        records: Pods that differ in more than their names. They are already in the cache, and are used in
            order.
        model: The admitted pod to copy, if the pods are equivalent.
        share: The number of pods per set.
        in_groups: Whether the pods belong to a PodGroup. Each set gets its own copy of the group.
        handed: The number of pods requested so far.
        of_set: The number of the current set, and the model as a member of that set's group.
    """

    share: int
    in_groups: bool = False
    records: Sequence[PodRecord] = ()
    model: AdmittedPod | None = None
    handed: int = 0
    of_set: tuple[int, AdmittedPod] | None = None

    def next(self, session: Session) -> PodRecord | None:
        """Return the next pod, or None if none is left."""
        if self.model is None:
            self.handed += 1
            return self.records[self.handed - 1] if self.handed <= len(self.records) else None
        number = self.handed // self.share
        if self.in_groups and (self.of_set is None or self.of_set[0] != number):
            from kschedctl.simulation.bulk.groups import in_group_of_set

            self.of_set = number, in_group_of_set(session, self.model, number)
        return session.cluster.add_pod(self.copy_of(self.of_set[1] if self.of_set else self.model))

    def copy_of(self, pod: AdmittedPod) -> AdmittedPod:
        """Return a copy of a pod with the next name."""
        assert self.model is not None
        self.handed += 1
        metadata = replace(pod.metadata, name=f"{self.model.name}-{self.handed}", uid="")
        return AdmittedPod(metadata, pod.spec, pod.status, "", pod.source, pod.mutations)


class Filling(Struct):
    """The result of filling a cluster.

    Attributes:
        sets: The number of complete sets scheduled.
        by_node: For each node, how many pods of each kind it received.
        blocking: The kind of the first pod that was unschedulable or over quota, if any.
        outcome: That pod's outcome.
        message: Why it was not scheduled.
        inspected: What `inspect` returned for its decision.
        exhausted: Whether a supply ran out before the cluster was full.
        reason: What kept it from reaching the scheduler, if anything did.
    """

    sets: int = 0
    by_node: dict[str, list[int]] = field(default_factory=dict)
    blocking: int | None = None
    outcome: Outcome | None = None
    message: str = ""
    inspected: Any = None
    exhausted: bool = False
    reason: BlockReason | None = None

    @property
    def blocked_by_quota(self) -> bool:
        """Whether a ResourceQuota ended the count."""
        return self.reason is not None and self.reason.code == BlockCode.QUOTA

    def block(self, kind: int, reason: BlockReason) -> None:
        """Record a pod that does not reach the scheduler."""
        self.blocking, self.outcome, self.message, self.reason = (
            kind,
            Outcome.UNSCHEDULABLE,
            reason.message,
            reason,
        )

    def unblock(self) -> None:
        """Forget the pod that was unschedulable."""
        self.blocking, self.outcome, self.message, self.inspected = None, None, "", None


def fill(
    session: Session,
    supplies: Sequence[Supply],
    limit: int,
    inspect: Inspect | None,
    grow: Callable[[Filling, int], bool] | None = None,
) -> Filling:
    """Schedule complete sets until a pod is blocked or unschedulable, a quota is used up, or `limit` is reached.

    A partly scheduled set is undone. When the cluster is full, `grow` gets the result so far and the limit, and
    returns whether it added nodes.
    """
    models = [supply.model or supply.records[0].pod for supply in supplies]
    pods = [(kind, models[kind]) for kind, supply in enumerate(supplies) for _ in range(supply.share)]
    hooked = any(map(NewPods(session).selects, models))
    # A hook may change what a pod requests, so quota is then charged pod by pod.
    allowed = limit if hooked else session.quotas.max_sets([pod for _, pod in pods], limit)
    if rejected := _first_rejected_object(session, supplies, allowed):
        allowed = rejected.sets
    filling = _fill(session, supplies, allowed, inspect, hooked=hooked) if allowed else Filling()
    while (
        grow is not None
        and filling.outcome is Outcome.UNSCHEDULABLE
        and not filling.reason
        and grow(filling, allowed)
    ):
        earlier, filling = filling, _fill(session, supplies, allowed - filling.sets, inspect, hooked=hooked)
        filling.sets += earlier.sets
        for node, counts in earlier.by_node.items():
            added = filling.by_node.get(node, [0] * len(counts))
            filling.by_node[node] = [old + new for old, new in zip(counts, added, strict=True)]
    if rejected and filling.sets == allowed:
        return replace(rejected, by_node=filling.by_node)
    if filling.sets == allowed < limit:
        for _, pod in pods:
            session.quotas.charge(pod, allowed)
        for kind, pod in pods:
            if not filling.message and (reason := session.quotas.block_reason(pod)):
                filling.block(kind, reason)
            session.quotas.charge(pod)
    return filling


def _first_rejected_object(session: Session, supplies: Sequence[Supply], limit: int) -> Filling | None:
    """Return the count that ends at the first set with a rejected PVC or ReplicaSet, if there is one."""
    for sets in range(min(limit, max((len(s.records) // s.share or 1 for s in supplies), default=0))):
        for kind, supply in enumerate(supplies):
            records = supply.records[sets * supply.share : (sets + 1) * supply.share]
            for pod in [supply.model] if supply.model else [record.pod for record in records]:
                if reason := session.quotas.admit_objects(pod, session.admission.context):
                    filling = Filling(sets)
                    filling.block(kind, reason)
                    return filling
    return None


def _fill(
    session: Session, supplies: Sequence[Supply], limit: int, inspect: Inspect | None, *, hooked: bool
) -> Filling:
    filling, new_pods = Filling(), NewPods(session)
    kinds = [kind for kind, supply in enumerate(supplies) for _ in range(supply.share)]
    equivalent = not hooked and all(supply.model is not None and not supply.in_groups for supply in supplies)
    if equivalent and len(kinds) == 1:
        _fill_in_lockstep(session, supplies[0], limit, filling)
    last_node, streak, next_try = "", 0, _SHORT
    while filling.sets < limit:
        pods = [(kind, record) for kind in kinds if (record := supplies[kind].next(session)) is not None]
        filling.exhausted, mark = len(pods) < len(kinds), session.cluster.mark()
        if hooked and not filling.exhausted:
            pods = _create_set(session, new_pods, pods, filling)
        if len(pods) < len(kinds) or (nodes := _place_set(session, supplies, pods, filling, inspect)) is None:
            session.cluster.undo_to(mark)
            break
        for (_, record), node in zip(pods, nodes, strict=True) if hooked else ():
            new_pods.bind(record, node)
        sets = 1
        if nodes.count(last_node) < len(nodes):
            last_node, streak, next_try = nodes[0], 0, _SHORT
        elif equivalent and (streak := streak + len(nodes)) >= next_try:
            sets += _repeat_set(session, supplies, pods, limit - filling.sets - 1)
            streak += (sets - 1) * len(nodes)
            next_try = 2 * streak
        filling.sets += sets
        for kind, node in zip(kinds, nodes, strict=True):
            filling.by_node.setdefault(node, [0] * len(supplies))[kind] += sets
    return filling


def _create_set(
    session: Session, new_pods: NewPods, pods: _PodSet, filling: Filling
) -> list[tuple[int, PodRecord]]:
    """Pass a set through the hooks and quotas. Return its pods up to the first blocked one, and record that one."""
    created: list[tuple[int, PodRecord]] = []
    for (kind, _), result in zip(pods, new_pods.admit([record for _, record in pods]), strict=True):
        if isinstance(result, BlockedDecision):
            filling.block(kind, result.reason)
            break
        if reason := session.quotas.block_reason(result.pod):
            filling.block(kind, reason)
            break
        session.quotas.charge(result.pod)
        created.append((kind, result))
    return created


def _repeat_set(session: Session, supplies: Sequence[Supply], pods: _PodSet, limit: int) -> int:
    """Place more sets in bulk on the one node that `pods` were just scheduled on, and return their number."""
    cluster, total = session.cluster, 0
    placed = {kind: cluster.pods.records[record.id] for kind, record in reversed(pods)}
    kinds = [KindInSet(s.model, placed[kind], s.share) for kind, s in enumerate(supplies) if s.model]
    while sets := sets_that_fit(session, kinds, int(cluster.pods.node[placed[0].id]), limit - total):
        copies = [supplies[kind].copy_of(placed[kind].pod) for _ in range(sets) for kind, _ in pods]
        cluster.assume_copies([placed[kind].id for kind, _ in pods], copies)
        total += sets
    return total


def _place_set(
    session: Session, supplies: Sequence[Supply], pods: _PodSet, filling: Filling, inspect: Inspect | None
) -> list[str] | None:
    """Schedule one set and return its nodes, or record the pod that blocks it and return None."""
    nodes: dict[int, str] = {}
    for kind, record in pods:
        if not supplies[kind].in_groups:
            result = run_cycle(session.scheduler, session.cluster, record)
            if (node := result.node) is None:
                _block(filling, kind, result.decision, inspect)
                return None
            nodes[record.id] = node
        elif record.id not in nodes:
            from kschedctl.simulation.bulk.groups import place_group
            from kschedctl.simulation.group_cycle import judging_member

            group = place_group(session, [pod for _, pod in pods if group_of(pod) == group_of(record)])
            if group.blocking is not None:
                with judging_member(session, group.blocking) as decision:
                    _block(
                        filling, next(k for k, pod in pods if pod.id == group.blocking.id), decision, inspect
                    )
                return None
            nodes |= group.nodes
    return [nodes[record.id] for _, record in pods]


def _block(filling: Filling, kind: int, decision: Decision, inspect: Inspect | None) -> None:
    """Record the first unschedulable pod."""
    filling.blocking, filling.outcome = kind, decision.outcome
    filling.message = decision.event or decision.message
    filling.inspected = inspect(decision) if inspect else None


def _fill_in_lockstep(session: Session, supply: Supply, limit: int, filling: Filling) -> None:
    """Fill all nodes at once, if each node's capacity is independent of the others.

    Do nothing if several nodes together exceed the limit, because the order of filling then matters.
    """
    assert supply.model is not None
    probe = session.cluster.add_pod(supply.model)
    room = room_per_node(session, probe, limit)
    if room is None or (int(room.sum()) > limit and np.count_nonzero(room) > 1):
        return
    room = np.minimum(room, min(limit, INT64_MAX))
    for row in np.flatnonzero(room).tolist():
        node = session.cluster.nodes.names[row]
        filling.by_node[node] = [int(room[row])]
        first = supply.next(session)
        assert first is not None
        session.cluster.assume(first.id, row)
        bound = session.cluster.pods.records[first.id].pod
        copies = [supply.copy_of(bound) for _ in range(int(room[row]) - 1)]
        session.cluster.assume_copies([first.id], copies)
    filling.sets = int(room.sum())


def room_per_node(session: Session, pod: PodRecord, most: int) -> Ints | None:
    """Count the copies of a pod that fit on each node, int64 (N,). Return None if nodes affect each other.

    Args:
        session: The cluster.
        pod: An unbound pod.
        most: Stop counting once the total exceeds this.
    """
    framework, cluster = session.scheduler.framework(pod.pod.spec.scheduler_name), session.cluster
    if framework is None or framework.pre_enqueue(pod, cluster) is not None or not cluster.nodes.count:
        return None
    if session.scheduler.extenders.interested(pod.pod):
        return None  # an extender sees all nodes together
    phase = framework.run_pre_filter(pod, cluster)
    filters = [p for p in framework.at(ExtensionPoint.FILTER) if p.name not in phase.skipped]
    if phase.status is not None or any(p.spec.reads not in OF_THE_ROW for p in filters):
        return None
    if not framework.counts_pods(phase):
        return None
    alive, room = confined_rows(phase, cluster), np.zeros(cluster.nodes.count, np.int64)
    step = 1
    while len(alive):
        times = room[alive].repeat(step) + np.tile(np.arange(step), len(alive))
        worlds = worlds_with(framework, phase, cluster, alive.repeat(step), {pod.id: times})
        found = framework.run_filters_with_nominated(pod, phase, worlds)
        taken = leading(found.feasible.reshape(len(alive), step))
        room[alive] += taken
        if int(room.sum()) > most:
            break
        alive = alive[taken == step]
        step = max(min(2 * step, MOST_WORLDS // max(len(alive), 1)), 1)
    return room
