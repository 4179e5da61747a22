"""Find which of the differences since an earlier snapshot block a workload.

A busy cluster has hundreds of differences, and each test costs a simulation. So the differences are ranked before they
are bisected. If the workload fails on a taint of node n1, a change to that taint comes first, then other changes to n1
and to the workload, and then the rest.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from enum import IntEnum
from itertools import accumulate
from typing import Final, NamedTuple

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.since.difference import StateDifference
from kschedctl.diagnosis.causes.since.restorations import is_reported
from kschedctl.diagnosis.causes.suspects.bisection import Passes, smallest_set
from kschedctl.objects.reporting.report_object import Setting

_MAX_SETS: Final = 3
_COUNTS: Final = ("/spec/replicas", "/spec/parallelism")


class _Tier(IntEnum):
    """How closely a difference is related to a workload's failure. Lower tiers are tried first."""

    SAME_FIELD = 0
    """The cause of the failure names the changed field, or a field above or below it."""
    SAME_OBJECT = 1
    """The changed object is the workload itself, or an object that the cause names."""
    LIKELY_OWNER = 2
    ELSEWHERE = 3
    OWN_COUNT = 4
    """The workload's own pod count changed. Undoing that hides any fault that only new pods meet."""
    FREES_CAPACITY = 5
    """The change probably helped pods, as a new node does."""


class _Rank(NamedTuple):
    """The sort key of a difference. The likeliest culprit has the lowest."""

    tier: _Tier
    is_cosmetic: bool
    negated_shared_depth: int
    is_in_other_namespace: bool


def culprit_sets(
    differences: Sequence[StateDifference],
    workload: WorkloadKey,
    settings: Sequence[Setting],
    passes: Passes[StateDifference],
    likely_owners: Container[WorkloadKey],
) -> Iterator[list[StateDifference]]:
    """Yield up to three alternative sets of differences. Undoing all of any one set unblocks the workload.

    Two independent faults form one set, because both must be undone. Two changes that fail only in combination form
    two sets, because undoing either is enough.

    Args:
        differences: All that has changed.
        workload: The blocked workload.
        settings: The fields that the workload's cause names. The differences near them are tried first.
        passes: Returns whether the workload gets its pods with some differences undone.
        likely_owners: The objects whose differences come next, such as the workload's neighbors.
    """
    ranks = {}
    for difference in differences:
        field = difference.evidence[0]
        if difference.added and field.owner == workload:
            continue  # Leaving out the workload itself would pass, and explain nothing.
        rank = _rank(difference, workload, settings, likely_owners)
        # Most differences in a busy cluster are new images, and only a policy or a node agent makes one matter.
        if rank.tier <= _Tier.SAME_OBJECT or not field.path.endswith("/image"):
            ranks[difference] = rank

    remaining = sorted(ranks, key=lambda difference: ranks[difference])
    for _ in range(_MAX_SETS):
        tier_sizes = Counter(ranks[difference].tier for difference in remaining)
        culprits = smallest_set(remaining, passes, sizes=accumulate(tier_sizes.values()))
        if not culprits:
            return
        if is_reported(culprits[0].evidence[0]):
            # A value such as a node's GPU count comes from an agent, which no simulation runs. If the cause names
            # a DaemonSet that has changed, that change probably broke the agent, so it leads the set.
            related = [other for other in remaining if ranks[other].tier <= _Tier.SAME_OBJECT]
            agent_changes = [
                other for other in related if _is_in_other_daemon_set(other, workload) and other not in culprits
            ]
            culprits = [*agent_changes[:1], *culprits]
        yield culprits
        remaining = [difference for difference in remaining if difference not in culprits]
        if not remaining or not passes(remaining):  # The culprits so far block the workload by themselves.
            return


def _is_in_other_daemon_set(difference: StateDifference, workload: WorkloadKey) -> bool:
    owner = difference.evidence[0].owner
    return owner.kind == "DaemonSet" and owner != workload


def _rank(
    difference: StateDifference,
    workload: WorkloadKey,
    settings: Sequence[Setting],
    likely_owners: Container[WorkloadKey],
) -> _Rank:
    """Rank a difference by whose object has changed, and by how near the change is to the cause's `settings`."""
    main_field = difference.evidence[0]
    if main_field.owner == workload:
        tier = _Tier.SAME_OBJECT
    elif difference.frees_capacity:
        tier = _Tier.FREES_CAPACITY
    elif main_field.owner in likely_owners:
        tier = _Tier.LIKELY_OWNER
    else:
        tier = _Tier.ELSEWHERE

    shared_depth = 0
    # A new node or class is not promoted even if the cause names it, because the pod may well need it.
    if not (difference.added and difference.frees_capacity):
        for changed_path, cause_path in _paths_in_same_object(difference, settings):
            depth = _common_prefix_length(changed_path, cause_path)
            one_contains_the_other = depth == min(len(changed_path), len(cause_path))
            tier = min(tier, _Tier.SAME_FIELD if one_contains_the_other else _Tier.SAME_OBJECT)
            shared_depth = max(shared_depth, depth)
    if main_field.owner == workload and main_field.path in _COUNTS and not difference.frees_capacity:
        tier = _Tier.OWN_COUNT

    is_new_metadata = "/metadata/" in main_field.path and not main_field.before
    return _Rank(
        tier,
        is_cosmetic=main_field.path.endswith("/image") or is_new_metadata,
        negated_shared_depth=-shared_depth,
        is_in_other_namespace=main_field.owner.namespace not in ("", workload.namespace),
    )


def _paths_in_same_object(
    difference: StateDifference, settings: Sequence[Setting]
) -> Iterator[tuple[list[str], list[str]]]:
    """Yield the split paths of each pair of a changed field and a setting that belong to the same object."""
    for field in difference.evidence:
        for setting in settings:
            owner = setting.object
            if owner is not None and (owner.kind, owner.namespace or "", owner.name) == field.owner:
                yield field.path.split("/"), setting.path.split("/")


def _common_prefix_length(path: Sequence[str], other_path: Sequence[str]) -> int:
    for index, (token, other_token) in enumerate(zip(path, other_path, strict=False)):
        if token != other_token:
            return index
    return min(len(path), len(other_path))
