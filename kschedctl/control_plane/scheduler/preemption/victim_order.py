"""Victim importance: higher priority first, then earlier start time (upstream `MoreImportantPod`)."""

from __future__ import annotations

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, start_times
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior
from kschedctl.objects.go.sort import INSERTION_LIMIT, go_sort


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
        rank_count = int(self.ranks.max(initial=-1)) + 1
        pods_by_rank = np.full((rank_count, row_count), -1, np.int64)
        pods_by_rank[self.ranks, self.rows] = self.pods
        return list(pods_by_rank)


def ranked_victims(pods: Ints, rows: Ints) -> PotentialVictims:
    """Build victims from flat (V,) arrays that are sorted by row and already ordered within each row."""
    row_start_by_pod = rows.searchsorted(rows)
    return PotentialVictims(pods, rows, np.arange(len(pods)) - row_start_by_pod)


def sort_by_importance(cluster: ClusterState, victims: PotentialVictims, facts: VersionBehavior) -> PotentialVictims:
    """Sort each row's victims, most important first.

    Versions that break ties by UID have a total order. The rest of this applies to the others.

    Pods without a start time depend on the version. If each gets one timestamp, in node list order, they sort
    last within their priority, keep that order, and never tie. If the clock is read on every comparison, they
    come out in reverse.

    For up to 12 pods per row, kube-scheduler uses an insertion sort, which is otherwise stable. Longer rows
    with ties replay Go's sort, once for all rows with the same pattern.
    """
    pods = victims.pods
    rows = victims.rows
    priority = cluster.pods.classes.priority[cluster.pods.pod_class[pods]]
    pod_start_times = start_times(cluster, pods)
    if facts.victims_tie_by_uid:
        uids = np.array([cluster.pods.records[pod].pod.uid for pod in pods.tolist()], object)
        uid_order = np.argsort(uids, kind="stable")
        sort_order = uid_order[np.lexsort((pod_start_times[uid_order], -priority[uid_order], rows[uid_order]))]
        return PotentialVictims(pods[sort_order], rows, victims.ranks)
    is_unstarted = pod_start_times == NO_START_TIME
    reads_clock = facts.unstarted_pods_read_the_clock
    tie_breaker = np.where(is_unstarted & reads_clock, -victims.ranks, victims.ranks)
    list_position = np.where(is_unstarted & (not reads_clock), cluster.pods.place[pods], 0)
    unstarted_keys = (tie_breaker, list_position) if is_unstarted.any() else ()
    sort_order = np.lexsort((*unstarted_keys, pod_start_times, -priority, rows))
    if np.diff(pod_start_times[sort_order]).all():  # without ties, every sort gives this order
        return PotentialVictims(pods[sort_order], rows, victims.ranks)
    importance_level, tied_ranges = _importance_levels(
        rows, priority[sort_order], pod_start_times[sort_order], list_position[sort_order]
    )
    importance_levels = np.empty_like(importance_level)
    importance_levels[sort_order] = 2 * importance_level + (is_unstarted & reads_clock)[sort_order]
    order_by_pattern: dict[bytes, Ints] = {}
    for range_start, range_end in tied_ranges:
        level_pattern = importance_levels[range_start:range_end].tobytes()
        if level_pattern not in order_by_pattern:
            order_by_pattern[level_pattern] = _go_sort_order(importance_levels[range_start:range_end].tolist())
        sort_order[range_start:range_end] = range_start + order_by_pattern[level_pattern]
    return PotentialVictims(pods[sort_order], rows, victims.ranks)


def _importance_levels(
    rows: Ints, priority: Ints, pod_start_times: Ints, list_position: Ints
) -> tuple[Ints, list[tuple[int, int]]]:
    """Rank sorted pods within their rows, giving tied pods the same level.

    Returns:
        The levels, int64 (V,), and the bounds of rows that have ties and are too long for insertion sort.
    """
    row_starts = np.flatnonzero(np.diff(rows, prepend=-1))
    row_ends = np.append(row_starts[1:], len(rows))
    starts_new_level = np.zeros(len(rows), bool)
    for column in (priority, pod_start_times, list_position):
        starts_new_level |= np.diff(column, prepend=0) != 0
    starts_new_level[row_starts] = False
    level_changes = np.cumsum(starts_new_level)
    importance_level = level_changes - np.repeat(level_changes[row_starts], row_ends - row_starts)
    level_counts = np.add.reduceat(starts_new_level, row_starts, dtype=np.int64) + 1 if len(row_starts) else row_starts
    has_long_ties = (row_ends - row_starts > INSERTION_LIMIT) & (level_counts < row_ends - row_starts)
    tied_ranges = zip(row_starts[has_long_ties].tolist(), row_ends[has_long_ties].tolist(), strict=True)
    return importance_level, list(tied_ranges)


def _go_sort_order(levels: list[int]) -> Ints:
    """Return Go's sort order for pods with these levels. Odd levels mark pods without a start time."""
    sort_order = list(range(len(levels)))

    def is_more_important(x: int, y: int) -> bool:
        # Without start times, each pod is "earlier" than the other: the clock is read for x first, then for y.
        return levels[x] < levels[y] or (levels[x] == levels[y] and levels[x] % 2 == 1)

    go_sort(sort_order, is_more_important)
    return np.array(sort_order, np.int64)
