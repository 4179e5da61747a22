"""The choice among preemption candidate nodes (upstream `pickOneNodeForPreemption`)."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, start_times
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.preemption.result import Candidates

_PRIORITY_OFFSET = 2**31
"""An offset that makes every priority positive, so that adding a victim never lowers the sum."""


class Criterion(Struct, frozen=True):
    """One selection criterion. Only the candidates with the largest value, int64 (C,), remain."""

    name: str
    values: Callable[[ClusterState, Candidates], Ints]


def _victim_priorities(cluster: ClusterState, candidates: Candidates) -> Ints:
    """Return the victims' priorities, int64 (V,)."""
    return np.asarray(cluster.pods.classes.priority[cluster.pods.pod_class[candidates.victims]])


def _highest_priority_score(cluster: ClusterState, candidates: Candidates) -> Ints:
    first_victims = candidates.victims[candidates.victim_offsets[:-1]]
    return -np.asarray(cluster.pods.classes.priority[cluster.pods.pod_class[first_victims]])


def _priority_sum_score(cluster: ClusterState, candidates: Candidates) -> Ints:
    return -candidates.sum_by_node(_victim_priorities(cluster, candidates) + _PRIORITY_OFFSET)


def _earliest_start_time(cluster: ClusterState, candidates: Candidates) -> Ints:
    """Return the earliest start among the highest-priority victims. A missing start time counts as now."""
    priorities = _victim_priorities(cluster, candidates)
    first_victims = candidates.victim_offsets[:-1]
    highest_priorities = np.repeat(priorities[first_victims], np.diff(candidates.victim_offsets))
    victim_start_times = start_times(cluster, candidates.victims)
    highest_start_times = np.where(priorities == highest_priorities, victim_start_times, NO_START_TIME)
    return np.minimum.reduceat(highest_start_times, first_victims)


CRITERIA: tuple[Criterion, ...] = (
    Criterion("PDB violations", lambda _, candidates: -candidates.num_pdb_violations),
    Criterion("highest victim priority", _highest_priority_score),
    Criterion("sum of victim priorities", _priority_sum_score),
    Criterion("number of victims", lambda _, candidates: -np.diff(candidates.victim_offsets)),
    Criterion("start of the most important victim", _earliest_start_time),
)


def pick_one_node_for_preemption(cluster: ClusterState, candidates: Candidates) -> tuple[list[int], dict[int, str]]:
    """Return the rows tied for best, and the criterion that eliminated each other row."""
    eliminated_by: dict[int, str] = {}
    for criterion in CRITERIA:
        if len(candidates) <= 1:
            break
        criterion_scores = criterion.values(cluster, candidates)
        is_best = criterion_scores == criterion_scores.max()
        if not is_best.all():
            eliminated_by.update(dict.fromkeys(candidates.rows[~is_best].tolist(), criterion.name))
            candidates = candidates.take(np.flatnonzero(is_best))
    return candidates.rows.tolist(), eliminated_by
