"""Cluster-wide preemption on behalf of a whole pod group."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence

import numpy as np
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_group_tree import effective_priority
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.post_filter import SKIP_POST_FILTER
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior
from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.result import GroupResult, MemberAttempt
from kschedctl.control_plane.scheduler.gangs.status import GroupStatus, unschedulable_status
from kschedctl.control_plane.scheduler.preemption.evaluator import pod_terminating_by_preemption
from kschedctl.control_plane.scheduler.preemption.victim_units import (
    VictimUnit,
    filter_units_with_pdb_violation,
    reprieve_units,
    sort_units_by_importance,
    victim_units,
)

REASON_POLICY_NEVER = "not eligible due to preemptionPolicy=Never."
REASON_ONGOING_PREEMPTION = "ongoing preemption on nominated nodes"
NO_VICTIMS = "No preemption victims found for incoming preemptor"
_VictimCost = tuple[int, tuple[tuple[int, int], ...], tuple[tuple[int, int], ...]]


class NodeRanks:
    """Ranks nodes during group preemption. Create it while the potential victims are still on their nodes."""

    def __init__(self, cluster: ClusterState, potential_victims: Sequence[VictimUnit], facts: VersionBehavior) -> None:
        self._cluster = cluster
        ordered_units = sort_units_by_importance(potential_victims)
        _, _, self._pdb_violating_pods = filter_units_with_pdb_violation(
            cluster, ordered_units, stops_at_first=False, facts=facts
        )
        self._rows_by_unit = {unit: {int(cluster.pods.node[pod]) for pod in unit.pods} for unit in ordered_units}
        self._units_by_row: list[list[VictimUnit]] = [[] for _ in range(cluster.nodes.count)]
        for unit, rows in self._rows_by_unit.items():
            for row in rows:
                self._units_by_row[row].append(unit)
        self._cost_by_row = [self._victim_cost(units) for units in self._units_by_row]

    def __call__(self) -> Ints:
        """Return each node's rank, int64 (N,), lowest first. Victims on the nodes of placed members cost nothing."""
        member_rows = {int(self._cluster.pods.node[pod]) for pod in self._cluster.in_flight} - {-1}
        already_at_risk = {unit for row in member_rows for unit in self._units_by_row[row]}
        cost_by_row = self._cost_by_row.copy()
        for row in {row for unit in already_at_risk for row in self._rows_by_unit[unit]}:
            new_victims = [unit for unit in self._units_by_row[row] if unit not in already_at_risk]
            cost_by_row[row] = self._victim_cost(new_victims)
        rank_by_cost = {cost: rank for rank, cost in enumerate(sorted(set(cost_by_row)))}
        return np.array([rank_by_cost[cost] for cost in cost_by_row], np.int64)

    def _victim_cost(self, units: Sequence[VictimUnit]) -> _VictimCost:
        """Return the sort key for victims that are ordered by importance (upstream `CompareVictimSets`)."""
        pdb_violations = sum(pod in self._pdb_violating_pods for unit in units for pod in unit.pods)
        pod_count_by_priority = Counter(unit.priority for unit in units for _ in unit.pods)
        unit_sizes = tuple((unit.rank, len(unit.pods)) for unit in units)
        return pdb_violations, tuple(pod_count_by_priority.items()), unit_sizes


class GroupPreemption(Struct, frozen=True):
    """The result of group preemption.

    Attributes:
        status: Success if the group fits once the victims are evicted.
        victims: Ids of the pods to evict, most important first.
        nodes: The nominated row for each member id.
        apply_side_effects: Applies journaled effects other than evictions.
        keeps_nominations: Whether members keep their existing nominations.
    """

    status: GroupStatus
    victims: tuple[int, ...] = ()
    nodes: Mapping[int, int] = field(default_factory=dict)
    keeps_nominations: bool = False
    apply_side_effects: Callable[[], None] | None = None


def preempt_by_rescheduling(
    context: GroupContext, root: QueuedGroup, try_place_group: Callable[[], GroupResult]
) -> GroupPreemption:
    """Select victims by rescheduling the whole group for each attempted reprieve (1.36).

    `try_place_group` tries to place the group, undoes its changes, and returns the result.
    """
    if any(pod.pod.preemption_policy == "Never" for pod in root.pods()):
        return GroupPreemption(unschedulable_status(REASON_POLICY_NEVER))
    potential_victims = _potential_victims(context, root, by_root=False)
    if not potential_victims:
        return GroupPreemption(GroupStatus(Code.UNRESOLVABLE, [NO_VICTIMS]))
    with context.trial():
        rows = remove_victims(context, potential_victims)
        status = try_place_group().status
        if not status.succeeded:
            return GroupPreemption(status)

        def try_reprieve(victim_unit: VictimUnit) -> bool:
            restore_victim(context, victim_unit, rows)
            if try_place_group().status.succeeded:
                return True
            remove_victims(context, [victim_unit])
            return False

        violating_units, non_violating_units, _ = filter_units_with_pdb_violation(
            context.cluster, sort_units_by_importance(potential_victims), stops_at_first=True
        )
        victims = sort_units_by_importance(reprieve_units(violating_units, non_violating_units, try_reprieve))
    return GroupPreemption(GroupStatus(), _pod_ids(victims))


def preempt_for_assignments(
    context: GroupContext,
    root: QueuedGroup,
    try_place_group: Callable[[], tuple[GroupStatus, Sequence[MemberAttempt]]],
) -> GroupPreemption:
    """Place the group once, then reprieve every victim that does not block those assignments (1.37).

    `try_place_group` tries to place the group, undoes its changes, and returns its status and the placed members.
    """
    if _has_policy_never(context, root):
        return _prefixed_result(unschedulable_status(REASON_POLICY_NEVER))
    if _is_preemption_ongoing(context, root):
        return _prefixed_result(GroupStatus(reasons=[REASON_ONGOING_PREEMPTION]), keeps_nominations=True)
    potential_victims = _potential_victims(context, root, by_root=True)
    if not potential_victims:
        is_resolvable = context.facts.groups.no_victims_is_resolvable
        return _prefixed_result(GroupStatus(Code.UNSCHEDULABLE if is_resolvable else Code.UNRESOLVABLE, [NO_VICTIMS]))
    with context.trial():
        rows = remove_victims(context, potential_victims)
        status, assigned_members = try_place_group()
        if not status.succeeded:
            return _prefixed_result(status)

        def try_reprieve(victim_unit: VictimUnit) -> bool:
            restore_victim(context, victim_unit, rows)
            if _assignments_still_fit(context, assigned_members):
                return True
            remove_victims(context, [victim_unit])
            return False

        violating_units, non_violating_units, _ = filter_units_with_pdb_violation(
            context.cluster, sort_units_by_importance(potential_victims), stops_at_first=False, facts=context.facts
        )
        evicted_units = reprieve_units(violating_units, non_violating_units, try_reprieve)
        victims = _pod_ids(sort_units_by_importance(evicted_units))
    success_text = f"found a placement for podgroup, preempting {len(victims)} victims"
    nodes = {attempt.pod.id: attempt.placed_row for attempt in assigned_members if attempt.placed_row is not None}
    return _prefixed_result(GroupStatus(reasons=[success_text]), victims, nodes)


def with_node_ranks(context: GroupContext, root: QueuedGroup) -> GroupContext:
    """Return the context for placing a group without its potential victims, which must not be removed yet."""
    if not context.facts.groups.ranks_nodes_by_victims:
        return context
    potential_victims = _potential_victims(context, root, by_root=True)
    return replace(context, node_ranks=NodeRanks(context.cluster, potential_victims, context.facts))


def _has_policy_never(context: GroupContext, root: QueuedGroup) -> bool:
    if context.is_gate_enabled("PodGroupPreemptionPolicy"):
        return root.api_object is not None and root.api_object.spec.preemption_policy == "Never"
    return any(pod.pod.preemption_policy == "Never" for pod in root.pods())


def _is_preemption_ongoing(context: GroupContext, root: QueuedGroup) -> bool:
    """Return whether earlier victims are still terminating on a member's nominated node."""
    cluster = context.cluster
    nodes = {cluster.node_to_try_first(pod) for pod in root.pods()} - {""}
    rows = [row for node_name in sorted(nodes) if (row := cluster.row_of(node_name)) is not None]
    for row in rows:
        for pod in cluster.usage.pods[row]:
            pod_record = cluster.pods.records[pod]
            uses_pod_priority = context.facts.groups.victims_keep_pod_priority
            priority = pod_record.priority if uses_pod_priority else effective_priority(cluster, pod_record)
            if priority < root.priority and pod_terminating_by_preemption(pod_record):
                return True
    return False


def _assignments_still_fit(context: GroupContext, assigned_members: Sequence[MemberAttempt]) -> bool:
    """Return whether all members, placed in order, still fit on their assigned nodes."""
    with context.trial(keep_search_start=False):
        for attempt in assigned_members:
            node = np.array([attempt.placed_row])
            decision = context.scheduler.schedule_group_member(
                attempt.pod, context.cluster, scope=node, post_filter=SKIP_POST_FILTER
            )
            if decision.outcome is not Outcome.SCHEDULED:
                return False
            place_pod(decision)
    return True


def _prefixed_result(
    status: GroupStatus,
    victims: tuple[int, ...] = (),
    nodes: Mapping[int, int] | None = None,
    *,
    keeps_nominations: bool = False,
) -> GroupPreemption:
    prefixed_status = GroupStatus(status.code, [f"pod group preemption: {status.message}"])
    return GroupPreemption(prefixed_status, victims, nodes or {}, keeps_nominations=keeps_nominations)


def _potential_victims(context: GroupContext, root: QueuedGroup, *, by_root: bool) -> list[VictimUnit]:
    units = victim_units(context.cluster, context.cluster.present.order.tolist(), by_root=by_root, facts=context.facts)
    return [victim_unit for victim_unit in units if victim_unit.priority < root.priority]


def _pod_ids(units: Sequence[VictimUnit]) -> tuple[int, ...]:
    return tuple(pod for victim_unit in units for pod in victim_unit.pods)


def remove_victims(context: GroupContext, units: Sequence[VictimUnit]) -> dict[int, int]:
    """Temporarily remove the units' pods, and return the row that each was on."""
    cluster = context.cluster
    rows = {pod: int(cluster.pods.node[pod]) for victim_unit in units for pod in victim_unit.pods}
    for pod in rows:
        cluster.remove(pod, for_good=False)
    return rows


def restore_victim(context: GroupContext, victim_unit: VictimUnit, rows: dict[int, int]) -> None:
    """Restore a unit's pods to their original nodes."""
    for pod in victim_unit.pods:
        context.cluster.assume(pod, rows[pod])
