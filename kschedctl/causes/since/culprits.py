"""Choose the differences that block a workload."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from enum import IntEnum
from itertools import accumulate, takewhile
from typing import Final

from kschedctl.causes.bisection import Passes, smallest_set
from kschedctl.causes.since.difference import StateDifference
from kschedctl.causes.since.restorations import is_reported
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.report_object import Setting
from kschedctl.workloads import WorkloadKey

_MAX_SETS: Final = 3
_COUNTS: Final = ("/spec/replicas", "/spec/parallelism")


class _Distance(IntEnum):
    """How far a difference is from the comparison that failed."""

    SAME_FIELD = 0
    SAME_OBJECT = 1
    LIKELY_OWNER = 2
    ELSEWHERE = 3
    OWN_COUNT = 4
    """Fewer replicas avoid any fault that only new pods meet."""
    FREES_CAPACITY = 5


def culprit_sets(
    differences: Sequence[StateDifference],
    workload: WorkloadKey,
    settings: Sequence[Setting],
    passes: Passes[StateDifference],
    likely_owners: Container[WorkloadKey],
) -> Iterator[list[StateDifference]]:
    """Yield sets of differences. Undoing any one set unblocks the workload, and takes all of its members.

    So two independent faults are one set, and two changes that only fail together are two.

    Args:
        differences: All that has changed.
        workload: The blocked workload.
        settings: Those of its cause. The differences near them are tried first.
        passes: Tells whether the workload gets its pods with some differences undone.
        likely_owners: The objects whose differences come next, such as its neighbors.
    """
    ranks = {
        difference: _rank(difference, workload, settings, likely_owners)
        for difference in differences
        if not (difference.added and difference.evidence[0].owner == workload)
    }
    # Most differences in a busy cluster are new images, and only a policy or a node agent makes one matter.
    relevant = (
        difference
        for difference in ranks
        if ranks[difference][0] <= _Distance.SAME_OBJECT or not difference.evidence[0].path.endswith("/image")
    )
    left = sorted(relevant, key=ranks.__getitem__)
    for _ in range(_MAX_SETS):
        tiers = group_pairs((ranks[difference][0], difference) for difference in left)
        if not (culprits := smallest_set(left, passes, accumulate(map(len, tiers.values())))):
            return
        if is_reported(culprits[0].evidence[0]):
            # No trial runs a device plugin or a CSI driver, but the cause names the DaemonSet whose pods are missing.
            named = (*tiers.get(_Distance.SAME_FIELD, ()), *tiers.get(_Distance.SAME_OBJECT, ()))
            agents = [other for other in named if _is_of_agent(other, workload) and other not in culprits]
            culprits = [*agents[:1], *culprits]
        yield culprits
        left = [difference for difference in left if difference not in culprits]
        if not left or not passes(left):  # the changes so far are enough to break the earlier state
            return


def _is_of_agent(difference: StateDifference, workload: WorkloadKey) -> bool:
    owner = difference.evidence[0].owner
    return owner.kind == "DaemonSet" and owner != workload


def _rank(
    difference: StateDifference,
    workload: WorkloadKey,
    settings: Sequence[Setting],
    likely_owners: Container[WorkloadKey],
) -> tuple[int, bool, int, bool]:
    first = difference.evidence[0]
    distance = _Distance.FREES_CAPACITY if difference.frees_capacity else _Distance.ELSEWHERE
    shared_depth = 0
    if first.owner == workload:
        distance = _Distance.SAME_OBJECT
    elif first.owner in likely_owners and not difference.frees_capacity:
        distance = _Distance.LIKELY_OWNER
    for field in difference.evidence:
        for setting in settings:
            owner = setting.object
            if owner is None or (owner.kind, owner.namespace or "", owner.name) != field.owner:
                continue
            if difference.added and difference.frees_capacity:  # the pod may well need it
                continue
            steps = list(zip(field.path.split("/"), setting.path.split("/"), strict=False))
            depth = len(list(takewhile(lambda pair: pair[0] == pair[1], steps)))
            distance = min(distance, _Distance.SAME_FIELD if depth == len(steps) else _Distance.SAME_OBJECT)
            shared_depth = max(shared_depth, depth)
    if first.owner == workload and first.path in _COUNTS and not difference.frees_capacity:
        distance = _Distance.OWN_COUNT
    is_cosmetic = first.path.endswith("/image") or ("/metadata/" in first.path and not first.before)
    return distance, is_cosmetic, -shared_depth, first.owner.namespace not in ("", workload.namespace)
