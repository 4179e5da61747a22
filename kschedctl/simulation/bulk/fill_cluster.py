"""Fill a cluster with equivalent pods: all nodes at once if that is exact, otherwise one pod at a time."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

import numpy as np
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_group_members import pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.node_search import rows_allowed_by_pre_filter
from kschedctl.objects.go.semantics import INT64_MAX
from kschedctl.simulation.bulk.node_copies import (
    MAX_HYPOTHETICAL_ROWS,
    NODE_LOCAL_READS,
    ReplicaGroup,
    active_filters,
    count_leading_true,
    count_sets_that_fit,
    rows_with_added_pods,
)
from kschedctl.simulation.pods.tracked_pod import BlockedDecision
from kschedctl.simulation.scheduler.loop import DecisionInspector
from kschedctl.simulation.scheduler.scheduling_cycle import run_cycle
from kschedctl.simulation.session import Session
from kschedctl.simulation.single_pods.new_pods import NewPods
from kschedctl.simulation.stages import BlockCode, BlockReason

_PodSet = Sequence[tuple[int, PodRecord]]
"""The pods of one set, each with the index of its supply."""

_BULK_STREAK: Final = 64
"""Try bulk placement after this many consecutive pods go to the same node."""


class PodSupply(Struct):
    """A source of pods of one kind.

    Attributes:
        records: Pods that differ in more than their names. They are already in the cache, and are used in
            order.
        template_pod: The admitted pod to copy, if the pods are equivalent.
        pods_per_set: The number of pods per set.
        uses_pod_group: Whether the pods belong to a PodGroup. Each set gets its own copy of the group.
        issued_count: The number of pods requested so far.
        current_set: The number of the current set, and the model as a member of that set's group.
    """

    pods_per_set: int
    uses_pod_group: bool = False
    records: Sequence[PodRecord] = ()
    template_pod: AdmittedPod | None = None
    issued_count: int = 0
    current_set: tuple[int, AdmittedPod] | None = None

    def next_pod(self, session: Session) -> PodRecord | None:
        """Return the next pod, or None if none is left."""
        if self.template_pod is None:
            self.issued_count += 1
            return self.records[self.issued_count - 1] if self.issued_count <= len(self.records) else None
        set_number = self.issued_count // self.pods_per_set
        if self.uses_pod_group and (self.current_set is None or self.current_set[0] != set_number):
            from kschedctl.simulation.bulk.pod_group_sets import with_own_pod_group

            self.current_set = set_number, with_own_pod_group(session, self.template_pod, set_number)
        return session.cluster.add_pod(self.next_copy(self.current_set[1] if self.current_set else self.template_pod))

    def next_copy(self, pod: AdmittedPod) -> AdmittedPod:
        """Return a copy of a pod with the next name."""
        assert self.template_pod is not None
        self.issued_count += 1
        metadata = replace(pod.metadata, name=f"{self.template_pod.name}-{self.issued_count}", uid="")
        return AdmittedPod(metadata, pod.spec, pod.status, "", pod.source, pod.mutations, pod.violations)


class FillResult(Struct):
    """The result of filling a cluster.

    Attributes:
        sets: The number of complete sets scheduled.
        by_node: For each node, how many pods of each kind it received.
        blocking_supply: The kind of the first pod that was unschedulable or over quota, if any.
        outcome: That pod's outcome.
        message: Why it was not scheduled.
        inspected: What `inspect` returned for its decision.
        exhausted: Whether a supply ran out before the cluster was full.
        reason: What kept it from reaching the scheduler, if anything did.
    """

    sets: int = 0
    by_node: dict[str, list[int]] = field(default_factory=dict)
    blocking_supply: int | None = None
    outcome: Outcome | None = None
    message: str = ""
    inspected: Any = None
    exhausted: bool = False
    reason: BlockReason | None = None

    @property
    def blocked_by_quota(self) -> bool:
        """Whether a ResourceQuota ended the count."""
        return self.reason is not None and self.reason.code == BlockCode.QUOTA

    def block(self, supply_index: int, reason: BlockReason) -> None:
        """Record a pod that does not reach the scheduler."""
        self.blocking_supply = supply_index
        self.outcome = Outcome.UNSCHEDULABLE
        self.message = reason.message
        self.reason = reason

    def clear_blocker(self) -> None:
        """Forget the pod that was unschedulable."""
        self.blocking_supply = None
        self.outcome = None
        self.message = ""
        self.inspected = None


def fill_cluster(
    session: Session,
    supplies: Sequence[PodSupply],
    max_sets: int,
    inspect_decision: DecisionInspector | None,
    scale_up: Callable[[FillResult, int], bool] | None = None,
) -> FillResult:
    """Schedule complete sets until a pod is blocked or unschedulable, a quota is used up, or `max_sets` is reached.

    A partly scheduled set is undone. When the cluster is full, `scale_up` gets the result so far and the limit, and
    returns whether it added nodes.
    """
    template_pods = [supply.template_pod or supply.records[0].pod for supply in supplies]
    pods = [
        (supply_index, template_pods[supply_index])
        for supply_index, supply in enumerate(supplies)
        for _ in range(supply.pods_per_set)
    ]
    new_pods = NewPods(session, max_sets)
    undone_set = list[tuple[int, AdmittedPod]]()
    has_hooks = any(map(new_pods.selects, template_pods))
    # A hook may change what a pod requests, so quota is then charged pod by pod.
    allowed_sets = max_sets if has_hooks else session.quotas.max_sets([pod for _, pod in pods], max_sets)
    if rejection_result := _first_rejected_object(session, supplies, allowed_sets):
        allowed_sets = rejection_result.sets
    fill_result = (
        _fill_existing_nodes(
            session, supplies, allowed_sets, inspect_decision, new_pods, undone_set, has_hooks=has_hooks
        )
        if allowed_sets
        else FillResult()
    )
    while (
        scale_up is not None
        and fill_result.outcome is Outcome.UNSCHEDULABLE
        and not fill_result.reason
        and scale_up(fill_result, allowed_sets)
    ):
        earlier_result = fill_result
        fill_result = _fill_existing_nodes(
            session,
            supplies,
            allowed_sets - fill_result.sets,
            inspect_decision,
            new_pods,
            undone_set,
            has_hooks=has_hooks,
        )
        fill_result.sets += earlier_result.sets
        for node, earlier_counts in earlier_result.by_node.items():
            added_counts = fill_result.by_node.get(node, [0] * len(earlier_counts))
            fill_result.by_node[node] = [
                earlier_count + added_count
                for earlier_count, added_count in zip(earlier_counts, added_counts, strict=True)
            ]
    if rejection_result and fill_result.sets == allowed_sets:
        return replace(rejection_result, by_node=fill_result.by_node)
    if fill_result.sets == allowed_sets < max_sets:
        for _, pod in pods:
            session.quotas.charge(pod, allowed_sets)
        for supply_index, pod in pods:
            if not fill_result.message and (reason := session.quotas.block_reason(pod)):
                fill_result.block(supply_index, reason)
            session.quotas.charge(pod)
    return fill_result


def _first_rejected_object(session: Session, supplies: Sequence[PodSupply], max_sets: int) -> FillResult | None:
    """Return the count that ends at the first set with a rejected PVC or ReplicaSet, if there is one."""
    for set_count in range(
        min(
            max_sets,
            max((len(pod_supply.records) // pod_supply.pods_per_set or 1 for pod_supply in supplies), default=0),
        )
    ):
        for supply_index, supply in enumerate(supplies):
            pod_records = supply.records[set_count * supply.pods_per_set : (set_count + 1) * supply.pods_per_set]
            for pod in (
                [supply.template_pod] if supply.template_pod else [pod_record.pod for pod_record in pod_records]
            ):
                if reason := session.quotas.admit_objects(pod):
                    fill_result = FillResult(set_count)
                    fill_result.block(supply_index, reason)
                    return fill_result
    return None


def _fill_existing_nodes(
    session: Session,
    supplies: Sequence[PodSupply],
    max_sets: int,
    inspect_decision: DecisionInspector | None,
    new_pods: NewPods,
    undone_set: list[tuple[int, AdmittedPod]],
    *,
    has_hooks: bool,
) -> FillResult:
    """Schedule sets on the current nodes.

    A hook cannot take back what it has admitted. So a set that fits no node is left in `undone_set`, and is the first
    that the next call tries.
    """
    fill_result = FillResult()
    supply_indexes = [supply_index for supply_index, supply in enumerate(supplies) for _ in range(supply.pods_per_set)]
    are_pods_equivalent = not has_hooks and all(
        supply.template_pod is not None and not supply.uses_pod_group for supply in supplies
    )
    if are_pods_equivalent and len(supply_indexes) == 1:
        _fill_all_nodes_at_once(session, supplies[0], max_sets, fill_result)
    last_node = ""
    same_node_streak = 0
    next_bulk_streak = _BULK_STREAK
    while fill_result.sets < max_sets:
        pods = [(supply_index, session.cluster.add_pod(pod)) for supply_index, pod in undone_set] or [
            (supply_index, pod_record)
            for supply_index in supply_indexes
            if (pod_record := supplies[supply_index].next_pod(session)) is not None
        ]
        fill_result.exhausted = len(pods) < len(supply_indexes)
        undo_mark = session.cluster.mark()
        if undone_set:
            for _, pod_record in pods:
                session.quotas.charge(pod_record.pod)
        elif has_hooks and not fill_result.exhausted:
            pods = _create_set(session, new_pods, pods, fill_result)
        undone_set.clear()
        if (
            len(pods) < len(supply_indexes)
            or (nodes := _place_set(session, supplies, pods, fill_result, inspect_decision)) is None
        ):
            if has_hooks and len(pods) == len(supply_indexes):
                undone_set += ((supply_index, pod_record.pod) for supply_index, pod_record in pods)
            session.cluster.undo_to(undo_mark)
            break
        for (_, pod_record), node in zip(pods, nodes, strict=True) if has_hooks else ():
            new_pods.bind(pod_record, node)
        set_count = 1
        if nodes.count(last_node) < len(nodes):
            last_node = nodes[0]
            same_node_streak = 0
            next_bulk_streak = _BULK_STREAK
        elif are_pods_equivalent and (same_node_streak := same_node_streak + len(nodes)) >= next_bulk_streak:
            set_count += _repeat_set(session, supplies, pods, max_sets - fill_result.sets - 1)
            same_node_streak += (set_count - 1) * len(nodes)
            next_bulk_streak = 2 * same_node_streak
        fill_result.sets += set_count
        for supply_index, node in zip(supply_indexes, nodes, strict=True):
            fill_result.by_node.setdefault(node, [0] * len(supplies))[supply_index] += set_count
    return fill_result


def _create_set(
    session: Session, new_pods: NewPods, pods: _PodSet, fill_result: FillResult
) -> list[tuple[int, PodRecord]]:
    """Pass a set through the hooks and quotas. Return its pods up to the first blocked one, and record that one."""
    created_pods: list[tuple[int, PodRecord]] = []
    for (supply_index, _), admission_result in zip(
        pods, new_pods.admit([pod_record for _, pod_record in pods]), strict=True
    ):
        if isinstance(admission_result, BlockedDecision):
            fill_result.block(supply_index, admission_result.reason)
            break
        if reason := session.quotas.block_reason(admission_result.pod):
            fill_result.block(supply_index, reason)
            break
        session.quotas.charge(admission_result.pod)
        created_pods.append((supply_index, admission_result))
    return created_pods


def _repeat_set(session: Session, supplies: Sequence[PodSupply], pods: _PodSet, max_sets: int) -> int:
    """Place more sets in bulk on the one node that `pods` were just scheduled on, and return their number."""
    cluster = session.cluster
    total_sets = 0
    placed_by_supply = {
        supply_index: cluster.pods.records[pod_record.id] for supply_index, pod_record in reversed(pods)
    }
    replica_groups = [
        ReplicaGroup(pod_supply.template_pod, placed_by_supply[supply_index], pod_supply.pods_per_set)
        for supply_index, pod_supply in enumerate(supplies)
        if pod_supply.template_pod
    ]
    while set_count := count_sets_that_fit(
        session, replica_groups, int(cluster.pods.node[placed_by_supply[0].id]), max_sets - total_sets
    ):
        pod_copies = [
            supplies[supply_index].next_copy(placed_by_supply[supply_index].pod)
            for _ in range(set_count)
            for supply_index, _ in pods
        ]
        cluster.assume_copies([placed_by_supply[supply_index].id for supply_index, _ in pods], pod_copies)
        total_sets += set_count
    return total_sets


def _place_set(
    session: Session,
    supplies: Sequence[PodSupply],
    pods: _PodSet,
    fill_result: FillResult,
    inspect_decision: DecisionInspector | None,
) -> list[str] | None:
    """Schedule one set and return its nodes, or record the pod that blocks it and return None."""
    node_by_pod_id: dict[int, str] = {}
    for supply_index, pod_record in pods:
        if not supplies[supply_index].uses_pod_group:
            cycle_result = run_cycle(session.scheduler, session.cluster, pod_record)
            if (node := cycle_result.node) is None:
                _record_blocking_pod(fill_result, supply_index, cycle_result.decision, inspect_decision)
                return None
            node_by_pod_id[pod_record.id] = node
        elif pod_record.id not in node_by_pod_id:
            from kschedctl.simulation.bulk.pod_group_sets import place_group
            from kschedctl.simulation.single_pods.group_cycle import evaluate_member

            placed_group = place_group(
                session, [pod for _, pod in pods if pod_group_key(pod) == pod_group_key(pod_record)]
            )
            if placed_group.blocking is not None:
                with evaluate_member(session, placed_group.blocking) as decision:
                    _record_blocking_pod(
                        fill_result,
                        next(k for k, pod in pods if pod.id == placed_group.blocking.id),
                        decision,
                        inspect_decision,
                    )
                return None
            node_by_pod_id |= placed_group.nodes
    return [node_by_pod_id[pod_record.id] for _, pod_record in pods]


def _record_blocking_pod(
    fill_result: FillResult, supply_index: int, decision: Decision, inspect_decision: DecisionInspector | None
) -> None:
    """Record the first unschedulable pod."""
    fill_result.blocking_supply = supply_index
    fill_result.outcome = decision.outcome
    fill_result.message = decision.event or decision.message
    fill_result.inspected = inspect_decision(decision) if inspect_decision else None


def _fill_all_nodes_at_once(session: Session, supply: PodSupply, max_sets: int, fill_result: FillResult) -> None:
    """Fill all nodes at once, if each node's capacity is independent of the others.

    Do nothing if several nodes together exceed the limit, because the order of filling then matters.
    """
    assert supply.template_pod is not None
    probe_pod = session.cluster.add_pod(supply.template_pod)
    copies_per_node = max_copies_per_node(session, probe_pod, max_sets)
    if copies_per_node is None or (int(copies_per_node.sum()) > max_sets and np.count_nonzero(copies_per_node) > 1):
        return
    copies_per_node = np.minimum(copies_per_node, min(max_sets, INT64_MAX))
    for row in np.flatnonzero(copies_per_node).tolist():
        node = session.cluster.nodes.names[row]
        fill_result.by_node[node] = [int(copies_per_node[row])]
        first_copy = supply.next_pod(session)
        assert first_copy is not None
        session.cluster.assume(first_copy.id, row)
        bound_pod = session.cluster.pods.records[first_copy.id].pod
        pod_copies = [supply.next_copy(bound_pod) for _ in range(int(copies_per_node[row]) - 1)]
        session.cluster.assume_copies([first_copy.id], pod_copies)
    fill_result.sets = int(copies_per_node.sum())


def max_copies_per_node(session: Session, pod: PodRecord, max_pods: int) -> Ints | None:
    """Count the copies of a pod that fit on each node, int64 (N,). Return None if nodes affect each other.

    Args:
        session: The cluster.
        pod: An unbound pod.
        max_pods: Stop counting once the total exceeds this.
    """
    framework = session.scheduler.framework(pod.pod.spec.scheduler_name)
    cluster = session.cluster
    if framework is None or framework.pre_enqueue(pod, cluster) is not None or not cluster.nodes.count:
        return None
    if session.scheduler.extenders.interested_clients(pod.pod):
        return None  # an extender sees all nodes together
    pre_filter_phase = framework.run_pre_filter_plugins(pod, cluster)
    filter_plugins = active_filters(framework, pre_filter_phase)
    if pre_filter_phase.status is not None or any(
        plugin.spec.reads not in NODE_LOCAL_READS for plugin in filter_plugins
    ):
        return None
    if not framework.has_additive_row_states(pre_filter_phase):
        return None
    open_rows = rows_allowed_by_pre_filter(pre_filter_phase, cluster)
    copies_per_node = np.zeros(cluster.nodes.count, np.int64)
    copies_per_step = 1
    while len(open_rows):
        added_counts = copies_per_node[open_rows].repeat(copies_per_step) + np.tile(
            np.arange(copies_per_step), len(open_rows)
        )
        hypothetical_rows = rows_with_added_pods(
            framework, pre_filter_phase, cluster, open_rows.repeat(copies_per_step), {pod.id: added_counts}
        )
        filter_result = framework.run_filter_plugins_with_nominated_pods(pod, pre_filter_phase, hypothetical_rows)
        fitted_counts = count_leading_true(filter_result.feasible.reshape(len(open_rows), copies_per_step))
        copies_per_node[open_rows] += fitted_counts
        if int(copies_per_node.sum()) > max_pods:
            break
        open_rows = open_rows[fitted_counts == copies_per_step]
        copies_per_step = max(min(2 * copies_per_step, MAX_HYPOTHETICAL_ROWS // max(len(open_rows), 1)), 1)
    return copies_per_node
