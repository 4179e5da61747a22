"""Victim importance: higher priority first, then earlier start time (upstream `MoreImportantPod`)."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.cluster.start_times import NO_START, start_times
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.versions import Facts
from kschedctl.objects.go_sort import INSERTION_LIMIT, go_sort

Ints = npt.NDArray[np.int64]


class Victims(Struct, frozen=True):
    """Potential preemption victims, in flat arrays grouped by row.

    Attributes:
        pods: int64 (V,), ids.
        rows: int64 (V,), position of the row in the potential nodes, ascending.
        ranks: int64 (V,), 0, 1, 2, ... within each row.
    """

    pods: Ints
    rows: Ints
    ranks: Ints

    def by_rank(self, rows: int) -> list[Ints]:
        """Return one int64 (rows,) array per rank, with each row's pod of that rank or -1."""
        depth = int(self.ranks.max(initial=-1)) + 1
        table = np.full((depth, rows), -1, np.int64)
        table[self.ranks, self.rows] = self.pods
        return list(table)


def ranked(pods: Ints, rows: Ints) -> Victims:
    """Build victims from flat (V,) arrays that are sorted by row and already ordered within each row."""
    begins = np.flatnonzero(np.diff(rows, prepend=-1))
    starts = np.repeat(begins, np.diff(begins, append=len(rows)))
    return Victims(pods, rows, np.arange(len(pods)) - starts)


def by_importance(cluster: ClusterState, victims: Victims, facts: Facts) -> Victims:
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
        return Victims(pods[order], rows, victims.ranks)
    unstarted = start == NO_START
    clock = facts.unstarted_pods_read_the_clock
    tie = np.where(unstarted & clock, -victims.ranks, victims.ranks)
    moment = np.where(unstarted & (not clock), cluster.pods.place[pods], 0)
    order = np.lexsort((tie, moment, start, -priority, rows))
    level, tied = _levels(rows, priority[order], start[order], moment[order])
    levels = np.empty_like(level)
    levels[order] = 2 * level + (unstarted & clock)[order]
    known: dict[bytes, Ints] = {}
    for lo, hi in tied:
        pattern = levels[lo:hi].tobytes()
        if pattern not in known:
            known[pattern] = _as_go_sorts(levels[lo:hi].tolist())
        order[lo:hi] = lo + known[pattern]
    return Victims(pods[order], rows, victims.ranks)


def _levels(rows: Ints, priority: Ints, start: Ints, moment: Ints) -> tuple[Ints, list[tuple[int, int]]]:
    """Rank sorted pods within their rows, giving tied pods the same level.

    Returns:
        The levels, int64 (V,), and the bounds of rows that have ties and are too long for insertion sort.
    """
    begins = np.flatnonzero(np.diff(rows, prepend=-1))
    ends = np.append(begins[1:], len(rows))
    differs = np.zeros(len(rows), bool)
    for column in (priority, start, moment):
        differs |= np.diff(column, prepend=0) != 0
    differs[begins] = False
    steps = np.cumsum(differs)
    level = steps - np.repeat(steps[begins], ends - begins)
    different = np.add.reduceat(differs, begins, dtype=np.int64) + 1 if len(begins) else begins
    tied = (ends - begins > INSERTION_LIMIT) & (different < ends - begins)
    return level, list(zip(begins[tied].tolist(), ends[tied].tolist(), strict=True))


def _as_go_sorts(levels: list[int]) -> Ints:
    """Return Go's sort order for pods with these levels. Odd levels mark pods without a start time."""
    order = list(range(len(levels)))

    def less(x: int, y: int) -> bool:
        # Without start times, each pod is "earlier" than the other: the clock is read for x first, then for y.
        return levels[x] < levels[y] or (levels[x] == levels[y] and levels[x] % 2 == 1)

    go_sort(order, less)
    return np.array(order, np.int64)
