"""Preemption units: a single pod, or all pods of a group that must be disrupted together."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice

from msgspec import Struct

from kschedctl.cluster.group_members import GroupKey, GroupMembers, group_of
from kschedctl.cluster.group_tree import AnyGroup, ancestry, children
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.start_times import NO_START, start_times
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.versions import OLDEST, Facts
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.go_sort import go_sort
from kschedctl.objects.groups import CompositePodGroup, PodGroup
from kschedctl.preemption.budget_index import BudgetIndex


class VictimUnit(Struct, frozen=True, eq=False):
    """Pods that are evicted together.

    Attributes:
        pods: Pod ids, sorted by node and then by list position.
        priority: The priority that a preemptor must exceed.
        rank: 1 for a lone pod, 2 for a PodGroup, 3 for a CompositePodGroup. Higher is more important.
        start: The earliest start time of its pods, in nanoseconds since 1970, or NO_START.
        found: The discovery order, which stands in for the timestamp given to a unit without a start time.
        uid: The UID of its first pod in versions that break ties by it, and otherwise "".
    """

    pods: tuple[int, ...]
    priority: int
    rank: int
    start: int
    found: int
    uid: str = ""


def victim_units(
    cluster: ClusterState, rows: Iterable[int], *, by_root: bool, facts: Facts = OLDEST.facts
) -> list[VictimUnit]:
    """Return the complete units that have a pod on any of `rows`, in node order.

    With `by_root` (1.37), a pod's ancestor groups determine its unit and priority. Otherwise (1.36), only its
    own group does, and only if that group is disrupted together.
    """
    taken: set[int] = set()
    found: list[VictimUnit] = []
    for row in rows:
        for pod in cluster.usage.pods[row]:
            if pod not in taken:
                unit = _unit_of(cluster, cluster.pods.records[pod], len(found), facts, by_root=by_root)
                taken.update(unit.pods)
                found.append(unit)
    return found


def _unit_of(cluster: ClusterState, pod: PodRecord, found: int, facts: Facts, *, by_root: bool) -> VictimUnit:
    key = group_of(pod)
    above = [] if key is None else ancestry(cluster, key)[: None if by_root else 1]
    together = [group for group in above if group.spec.disrupted_together]
    as_pod = facts.groups.victims_keep_pod_priority
    pods, rank = [pod.id], 1 if key is None or as_pod else 2
    if together:
        pods = _on_nodes(cluster, together[-1])
        rank = 3 if isinstance(together[-1], CompositePodGroup) else 2
    whole = above[-1] if above and (by_root or together) and not as_pod else None
    return VictimUnit(
        pods=tuple(pods),
        priority=pod.priority if whole is None else whole.spec.priority or 0,
        rank=rank,
        start=int(start_times(cluster, pods).min()),
        found=found,
        uid=cluster.pods.records[pods[0]].pod.uid if facts.victims_tie_by_uid else "",
    )


def _on_nodes(cluster: ClusterState, group: AnyGroup) -> list[int]:
    """Return the pods of a group, and of all groups below it, that are on a node, in node order."""
    node, place = cluster.pods.node, cluster.pods.place
    members = GroupMembers.of(cluster)
    pods = [pod for leaf in _leaves(cluster, group) for pod in members.scheduled(leaf) if node[pod] >= 0]
    return sorted(pods, key=lambda pod: (int(node[pod]), int(place[pod])))


def _leaves(cluster: ClusterState, group: AnyGroup) -> Iterator[GroupKey]:
    if isinstance(group, PodGroup):
        yield group.namespace, group.name
        return
    for child in children(cluster, group):
        yield from _leaves(cluster, child)


def by_importance(units: Sequence[VictimUnit]) -> list[VictimUnit]:
    """Sort units, most important first: by priority, rank, group size, then earlier start time."""

    def key(unit: VictimUnit) -> tuple[int, int, int, int, str, int]:
        size = len(unit.pods) if unit.rank > 1 else 0
        return (
            -unit.priority,
            -unit.rank,
            -size,
            unit.start,
            unit.uid,
            unit.found if unit.start == NO_START else 0,
        )

    found = list(units)
    go_sort(found, lambda one, other: key(one) < key(other))
    return found


def split_by_budgets(
    cluster: ClusterState, units: Sequence[VictimUnit], *, stops_at_first: bool, facts: Facts = OLDEST.facts
) -> tuple[list[VictimUnit], list[VictimUnit], frozenset[int]]:
    """Split units into PDB-violating and other units, keeping their order. Also return the violating pods.

    A pod counts against its PDBs only up to the first one that it violates.

    Args:
        cluster: The cluster.
        units: The units in order of importance.
        stops_at_first: Stop counting a unit's pods after its first violation.
        facts: Version-specific behavior.
    """
    table, index = cluster.pods, BudgetIndex.of(cluster, empty_matches=facts.empty_budget_selector_matches)
    keys = list(cluster.objects.all(PodDisruptionBudget))
    left = [budget.status.disruptions_allowed for budget in index.budgets]

    def exceeds(pod: int) -> bool:
        record = table.records[pod]
        for at in sorted(index.covering(record.pod_class.group), key=keys.__getitem__):
            if record.name not in index.budgets[at].status.disrupted_pods:
                left[at] -= 1
                if left[at] < 0:
                    return True
        return False

    breaking: set[int] = set()
    violating: list[VictimUnit] = []
    others: list[VictimUnit] = []
    for unit in units:
        found = filter(exceeds, unit.pods)
        over = list(islice(found, 1) if stops_at_first else found)
        breaking.update(over)
        (violating if over else others).append(unit)
    return violating, others, frozenset(breaking)


def reprieve(
    violating: Sequence[VictimUnit], others: Sequence[VictimUnit], stays: Callable[[VictimUnit], bool]
) -> list[VictimUnit]:
    """Try to reprieve each unit, and return those that must be evicted, in the order tried.

    Args:
        violating: Units whose eviction would violate a PDB. They are tried first.
        others: The remaining units.
        stays: Puts a unit back and returns whether it can stay. If not, it removes the unit again.
    """
    return [unit for unit in (*violating, *others) if not stays(unit)]
