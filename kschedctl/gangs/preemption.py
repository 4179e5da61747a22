"""Cluster-wide preemption on behalf of a whole pod group."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

import numpy as np
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.cluster.group_tree import effective_priority
from kschedctl.framework.status import Code
from kschedctl.gangs.context import GroupContext
from kschedctl.gangs.group import Group
from kschedctl.gangs.node_ranks import NodeRanks
from kschedctl.gangs.result import GroupResult, MemberAttempt
from kschedctl.gangs.status import GroupStatus, unschedulable
from kschedctl.preemption.evaluator import is_preempted
from kschedctl.preemption.units import (
    VictimUnit,
    by_importance,
    reprieve,
    split_by_budgets,
    victim_units,
)
from kschedctl.scheduling.decision import Outcome
from kschedctl.scheduling.effects import place
from kschedctl.scheduling.post_filter import ASK_NOBODY

NEVER = "not eligible due to preemptionPolicy=Never."
ONGOING = "ongoing preemption on nominated nodes"
NO_VICTIMS = "No preemption victims found for incoming preemptor"


class GroupPreemption(Struct, frozen=True):
    """The result of group preemption.

    Attributes:
        status: Success if the group fits once the victims are evicted.
        victims: Ids of the pods to evict, most important first.
        nodes: The nominated row for each member id.
        carry_out: Applies journaled effects other than evictions.
        keeps_nominations: Whether members keep their existing nominations.
    """

    status: GroupStatus
    victims: tuple[int, ...] = ()
    nodes: Mapping[int, int] = field(default_factory=dict)
    keeps_nominations: bool = False
    carry_out: Callable[[], None] | None = None


def preempt_by_rescheduling(
    context: GroupContext, root: Group, algorithm: Callable[[], GroupResult]
) -> GroupPreemption:
    """Select victims by rescheduling the whole group for each attempted reprieve (1.36).

    `algorithm` tries to place the group, undoes its changes, and returns the result.
    """
    if any(pod.pod.preemption_policy == "Never" for pod in root.pods()):
        return GroupPreemption(unschedulable(NEVER))
    potential = _potential(context, root, by_root=False)
    if not potential:
        return GroupPreemption(GroupStatus(Code.UNRESOLVABLE, [NO_VICTIMS]))
    with context.trial():
        rows = take_out(context, potential)
        status = algorithm().status
        if not status.succeeded:
            return GroupPreemption(status)

        def stays(unit: VictimUnit) -> bool:
            put_back(context, unit, rows)
            if algorithm().status.succeeded:
                return True
            take_out(context, [unit])
            return False

        violating, others, _ = split_by_budgets(
            context.cluster, by_importance(potential), stops_at_first=True
        )
        victims = by_importance(reprieve(violating, others, stays))
    return GroupPreemption(GroupStatus(), _pods(victims))


def preempt_for_assignments(
    context: GroupContext, root: Group, algorithm: Callable[[], tuple[GroupStatus, Sequence[MemberAttempt]]]
) -> GroupPreemption:
    """Place the group once, then reprieve every victim that does not block those assignments (1.37).

    `algorithm` tries to place the group, undoes its changes, and returns its status and the placed members.
    """
    if _never(context, root):
        return _prefixed(unschedulable(NEVER))
    if _is_under_way(context, root):
        return _prefixed(GroupStatus(reasons=[ONGOING]), kept=True)
    potential = _potential(context, root, by_root=True)
    if not potential:
        resolvable = context.facts.groups.no_victims_is_resolvable
        return _prefixed(GroupStatus(Code.UNSCHEDULABLE if resolvable else Code.UNRESOLVABLE, [NO_VICTIMS]))
    with context.trial():
        rows = take_out(context, potential)
        status, assigned = algorithm()
        if not status.succeeded:
            return _prefixed(status)

        def stays(unit: VictimUnit) -> bool:
            put_back(context, unit, rows)
            if _all_fit(context, assigned):
                return True
            take_out(context, [unit])
            return False

        violating, others, _ = split_by_budgets(
            context.cluster, by_importance(potential), stops_at_first=False, facts=context.facts
        )
        victims = _pods(by_importance(reprieve(violating, others, stays)))
    text = f"found a placement for podgroup, preempting {len(victims)} victims"
    nodes = {attempt.pod.id: attempt.placed for attempt in assigned if attempt.placed is not None}
    return _prefixed(GroupStatus(reasons=[text]), victims, nodes)


def with_node_ranks(context: GroupContext, root: Group) -> GroupContext:
    """Return the context for placing a group without its potential victims, which must not be removed yet."""
    if not context.facts.groups.ranks_nodes_by_victims:
        return context
    return replace(
        context, node_ranks=NodeRanks(context.cluster, _potential(context, root, by_root=True), context.facts)
    )


def _never(context: GroupContext, root: Group) -> bool:
    if context.enabled("PodGroupPreemptionPolicy"):
        return root.spec_of is not None and root.spec_of.spec.preemption_policy == "Never"
    return any(pod.pod.preemption_policy == "Never" for pod in root.pods())


def _is_under_way(context: GroupContext, root: Group) -> bool:
    """Return whether earlier victims are still terminating on a member's nominated node."""
    cluster = context.cluster
    nodes = {cluster.node_to_try_first(pod) for pod in root.pods()} - {""}
    rows = [row for name in sorted(nodes) if (row := cluster.row_of(name)) is not None]
    for row in rows:
        for pod in cluster.usage.pods[row]:
            record = cluster.pods.records[pod]
            as_pod = context.facts.groups.victims_keep_pod_priority
            priority = record.priority if as_pod else effective_priority(cluster, record)
            if priority < root.priority and is_preempted(record):
                return True
    return False


def _all_fit(context: GroupContext, assigned: Sequence[MemberAttempt]) -> bool:
    """Return whether all members, placed in order, still fit on their assigned nodes."""
    with context.trial(searches=False):
        for attempt in assigned:
            node = np.array([attempt.placed])
            again = context.scheduler.attempt(
                attempt.pod, context.cluster, scope=node, post_filter=ASK_NOBODY
            )
            if again.outcome is not Outcome.SCHEDULED:
                return False
            place(again)
    return True


def _prefixed(
    status: GroupStatus,
    victims: tuple[int, ...] = (),
    nodes: Mapping[int, int] | None = None,
    *,
    kept: bool = False,
) -> GroupPreemption:
    told = GroupStatus(status.code, [f"pod group preemption: {status.message}"])
    return GroupPreemption(told, victims, nodes or {}, keeps_nominations=kept)


def _potential(context: GroupContext, root: Group, *, by_root: bool) -> list[VictimUnit]:
    units = victim_units(
        context.cluster, context.cluster.present.order.tolist(), by_root=by_root, facts=context.facts
    )
    return [unit for unit in units if unit.priority < root.priority]


def _pods(units: Sequence[VictimUnit]) -> tuple[int, ...]:
    return tuple(pod for unit in units for pod in unit.pods)


def take_out(context: GroupContext, units: Sequence[VictimUnit]) -> dict[int, int]:
    """Temporarily remove the units' pods, and return the row that each was on."""
    cluster = context.cluster
    rows = {pod: int(cluster.pods.node[pod]) for unit in units for pod in unit.pods}
    for pod in rows:
        cluster.remove(pod, for_good=False)
    return rows


def put_back(context: GroupContext, unit: VictimUnit, rows: dict[int, int]) -> None:
    """Restore a unit's pods to their original nodes."""
    for pod in unit.pods:
        context.cluster.assume(pod, rows[pod])
