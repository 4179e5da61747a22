"""Victim importance: higher priority first, then earlier start time (upstream `MoreImportantPod`)."""

from __future__ import annotations

import numpy as np
from msgspec import Struct

from kschedctl.objects.go_sort import INSERTION_LIMIT, go_sort
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cache.start_times import NO_START_TIME, start_times
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.versions import VersionBehavior


class PotentialVictims(Struct, frozen=True):
    """Potential preemption victims, in flat arrays grouped by row.

    Attributes:
        pods: int64 (V,), ids.
        rows: int64 (V,), position of the row in the potential nodes, ascending.
        ranks: int64 (V,), 0, 1, 2, ... within each row.
    """

    pods: Ints
    rows: Ints
    ranks: Ints

    def by_rank(self, row_count: int) -> list[Ints]:
        """Return one int64 (rows,) array per rank, with each row's pod of that rank or -1."""
        depth = int(self.ranks.max(initial=-1)) + 1
        table = np.full((depth, row_count), -1, np.int64)
        table[self.ranks, self.rows] = self.pods
        return list(table)


def ranked_victims(pods: Ints, rows: Ints) -> PotentialVictims:
    """Build victims from flat (V,) arrays that are sorted by row and already ordered within each row."""
    row_starts = np.flatnonzero(np.diff(rows, prepend=-1))
    starts = np.repeat(row_starts, np.diff(row_starts, append=len(rows)))
    return PotentialVictims(pods, rows, np.arange(len(pods)) - starts)


def sort_by_importance(
    cluster: ClusterState, victims: PotentialVictims, facts: VersionBehavior
) -> PotentialVictims:
    """Sort each row's victims, most important first.

    Versions that break ties by UID have a total order. The rest of this applies to the others.

    Pods without a start time depend on the version. If each gets one timestamp, in node list order, they sort
    last within their priority, keep that order, and never tie. If the clock is read on every comparison, they
    come out in reverse.

    For up to 12 pods per row, kube-scheduler uses an insertion sort, which is otherwise stable. Longer rows
    with ties replay Go's sort, once for all rows with the same pattern.
    """
    pods, rows = victims.pods, victims.rows
    priority = cluster.pods.classes.priority[cluster.pods.pod_class[pods]]
    start = start_times(cluster, pods)
    if facts.victims_tie_by_uid:
        uids = np.array([cluster.pods.records[pod].pod.uid for pod in pods.tolist()], object)
        by_uid = np.argsort(uids, kind="stable")
        order = by_uid[np.lexsort((start[by_uid], -priority[by_uid], rows[by_uid]))]
        return PotentialVictims(pods[order], rows, victims.ranks)
    unstarted = start == NO_START_TIME
    reads_clock = facts.unstarted_pods_read_the_clock
    tie_breaker = np.where(unstarted & reads_clock, -victims.ranks, victims.ranks)
    list_position = np.where(unstarted & (not reads_clock), cluster.pods.place[pods], 0)
    order = np.lexsort((tie_breaker, list_position, start, -priority, rows))
    level, tied_ranges = _importance_levels(rows, priority[order], start[order], list_position[order])
    levels = np.empty_like(level)
    levels[order] = 2 * level + (unstarted & reads_clock)[order]
    order_by_pattern: dict[bytes, Ints] = {}
    for lo, hi in tied_ranges:
        pattern = levels[lo:hi].tobytes()
        if pattern not in order_by_pattern:
            order_by_pattern[pattern] = _go_sort_order(levels[lo:hi].tolist())
        order[lo:hi] = lo + order_by_pattern[pattern]
    return PotentialVictims(pods[order], rows, victims.ranks)


def _importance_levels(
    rows: Ints, priority: Ints, start: Ints, list_position: Ints
) -> tuple[Ints, list[tuple[int, int]]]:
    """Rank sorted pods within their rows, giving tied pods the same level.

    Returns:
        The levels, int64 (V,), and the bounds of rows that have ties and are too long for insertion sort.
    """
    row_starts = np.flatnonzero(np.diff(rows, prepend=-1))
    row_ends = np.append(row_starts[1:], len(rows))
    differs = np.zeros(len(rows), bool)
    for column in (priority, start, list_position):
        differs |= np.diff(column, prepend=0) != 0
    differs[row_starts] = False
    steps = np.cumsum(differs)
    level = steps - np.repeat(steps[row_starts], row_ends - row_starts)
    level_counts = np.add.reduceat(differs, row_starts, dtype=np.int64) + 1 if len(row_starts) else row_starts
    tied = (row_ends - row_starts > INSERTION_LIMIT) & (level_counts < row_ends - row_starts)
    return level, list(zip(row_starts[tied].tolist(), row_ends[tied].tolist(), strict=True))


def _go_sort_order(levels: list[int]) -> Ints:
    """Return Go's sort order for pods with these levels. Odd levels mark pods without a start time."""
    order = list(range(len(levels)))

    def less(x: int, y: int) -> bool:
        # Without start times, each pod is "earlier" than the other: the clock is read for x first, then for y.
        return levels[x] < levels[y] or (levels[x] == levels[y] and levels[x] % 2 == 1)

    go_sort(order, less)
    return np.array(order, np.int64)
