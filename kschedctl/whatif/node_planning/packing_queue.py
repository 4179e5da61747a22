"""Work off a queue of pods in each order of a placement.

A short queue in a small cluster goes pod by pod, exactly as in the scheduler. Otherwise a step takes a wave of pods,
which get different nodes as long as that costs none of them much of its score. In a large cluster, they are scored
only on the emptiest nodes of each pool and zone, and on all if they fit on none of those.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import FREE_PODS
from kschedctl.whatif.arrays.node_scores import NO_FIT, node_totals
from kschedctl.whatif.arrays.placement import NO_NODE, Placement
from kschedctl.whatif.node_planning.node_sample import NodeSample
from kschedctl.whatif.node_planning.packing_model import PackingModel

_MAX_EXACT_PODS: Final = 150
_MAX_SCORED_NODES: Final = 100
"""Up to this size, a step costs about the same with a sample."""
_NODES_PER_WAVE_POD: Final = 4
_WAVE_PER_USUAL_COUNT: Final = 1.4
"""A wave ends at the first pod that must wait, so the scores of a much longer one would be wasted."""
_MAX_LOST_POINTS: Final = 2
_DELAYS: Final = 16
"""Replicas that arrive together are dealt into this many waves, since each must see where the others have gone."""


class Reclaimable(NamedTuple):
    """What preemption can free: `amounts` is float64 (R, priorities, N), and `level` each pod's priority in it."""

    amounts: Floats
    level: Ints

    @classmethod
    def of(cls, model: PackingModel, is_preemptor: Mask, victims: Ints) -> Reclaimable:
        """Return what some pods, bool (P,), can take from the `victims` of lower priority."""
        lowest = model.priority.min()
        priorities, level = np.unique(np.where(is_preemptor, model.priority, lowest), return_inverse=True)
        amounts = np.zeros((len(model.resources), len(priorities), len(model.names)))
        for index, priority in enumerate(priorities):
            lower = victims[model.priority[victims] < priority]
            np.add.at(amounts[:, index].T, model.host[lower], model.request[:, lower].T)
        return cls(amounts, level)


class PackingQueue:
    """Schedules pods of a `model` in a `placement`.

    Args:
        placement: The state to change.
        model: The pods and nodes.
        ties: float64 (S, N), below 1, which each node gets on top of its scores.
        earlier_host: (S, P), where the pods have been. Some must stay in that zone.
        reclaimable: What a pod that fits nowhere may overdraw.
    """

    def __init__(
        self,
        placement: Placement,
        model: PackingModel,
        ties: Floats,
        earlier_host: Ints,
        reclaimable: Reclaimable | None,
    ) -> None:
        self._placement = placement
        self._model = model
        self._ties = ties
        self._earlier_host = earlier_host
        self._reclaimable = reclaimable
        self._open_count = int(placement.is_open.any(axis=0).sum())
        self._sample = NodeSample(placement, model) if self._open_count > _MAX_SCORED_NODES else None

    def run(self, orders: Ints, pods: Ints, keys: Sequence[NDArray[Any]]) -> None:
        """Schedule each pod in its order. The `keys` sort them as in `np.lexsort`, and the first is their arrival."""
        counts = np.bincount(orders, minlength=len(self._ties))
        sequence = np.lexsort((*keys, orders))
        if self._sample is None and counts.max() <= _MAX_EXACT_PODS:
            self._schedule_singly(_padded(pods[sequence], counts))
            return
        size = max((self._sample.size if self._sample else self._open_count) // _NODES_PER_WAVE_POD, 1)
        delayed = np.argsort(sequence) + self._model.replica_number[pods] % _DELAYS * size
        queue = _padded(pods[np.lexsort((delayed, *keys[1:], orders))], counts, size)
        done = np.zeros_like(counts)
        usual_count = float(size)
        while len(active := np.flatnonzero(done < counts)):
            places = np.arange(min(ceil(_WAVE_PER_USUAL_COUNT * usual_count), size))
            scheduled = self._schedule_wave(active, queue[active[:, None], done[active, None] + places])
            done[active] += scheduled
            usual_count = (usual_count + scheduled.mean()) / 2

    def _schedule_singly(self, queue: Ints, orders: Ints | None = None) -> None:
        """Schedule the first pods of some orders in one step, then the second ones, and so on."""
        orders = np.arange(len(queue)) if orders is None else orders
        for column in queue.T:
            is_waiting = column != NO_NODE
            waiting, pods = orders[is_waiting], column[is_waiting]
            self._placement.host[waiting, pods] = NO_NODE
            is_left = ~self._bind_best(waiting, pods)
            if self._reclaimable and is_left.any():
                overdraft = self._reclaimable.amounts[:, self._reclaimable.level[pods[is_left]]]
                self._bind_best(waiting[is_left], pods[is_left], overdraft)

    def _bind_best(self, orders: Ints, pods: Ints, overdraft: Floats | None = None) -> Mask:
        """Give one pod of each of some orders the best of all nodes, and return which of them fit."""
        totals = self._totals(orders, pods[:, None], None, overdraft)[:, 0]
        best = totals.argmax(axis=1)
        fits: Mask = totals[np.arange(len(best)), best] >= 0
        self._bind(orders[fits], pods[fits], best[fits])
        return fits

    def _bind(self, orders: Ints, pods: Ints, rows: Ints) -> None:
        self._placement.host[orders, pods] = rows
        self._placement.add_usage(orders, pods, rows)
        if self._sample:
            self._sample.update(orders, rows)

    def _totals(self, orders: Ints, pods: Ints, rows: Ints | None, overdraft: Floats | None = None) -> Floats:
        """Return the `node_totals` with their ties broken. They are negative where a pod does not fit."""
        model = self._model
        totals = node_totals(self._placement, orders, pods, rows, overdraft)
        if (keeps_zone := model.keeps_zone[pods]).any():
            hosts = self._earlier_host[orders[:, None], pods]
            zones = model.zone if rows is None else model.zone[rows[:, None]]
            totals[(keeps_zone & (hosts != NO_NODE))[:, :, None] & (model.zone[hosts, None] != zones)] = NO_FIT
        totals += (self._ties[orders] if rows is None else self._ties[orders[:, None], rows])[:, None]
        return totals

    def _schedule_wave(self, orders: Ints, wave: Ints) -> Ints:
        """Schedule the first of the pods of each order, int64 (s, W), and return how many that are."""
        is_pod = wave != NO_NODE
        self._placement.host[orders[is_pod.nonzero()[0]], wave[is_pod]] = NO_NODE
        rows = self._sample.rows(orders) if self._sample else None
        totals = self._totals(orders, wave, rows)
        wanted = totals.max(axis=2)
        columns, granted = _distinct_choices(totals)
        fits = wanted >= 0
        must_wait = (fits & ((granted < 0) | (granted < wanted - _MAX_LOST_POINTS))) | self._follows_replica(wave)
        is_due = is_pod & ~np.logical_or.accumulate(must_wait, axis=1)
        positions, places = (is_due & fits).nonzero()
        chosen = columns[positions, places]
        self._bind(orders[positions], wave[positions, places], chosen if rows is None else rows[positions, chosen])
        if (is_left := is_due & ~fits).any():
            if not self._reclaimable:
                is_left[is_left] = rows is not None and self._may_fit(orders[is_left.nonzero()[0]], wave[is_left])
            self._schedule_singly(_padded(wave[is_left], is_left.sum(axis=1)), orders)
        return np.asarray(is_due.sum(axis=1))

    def _follows_replica(self, wave: Ints) -> Mask:
        """Return the pods whose filters may count an earlier one of their wave, bool (s, W)."""
        workloads = self._model.workload[wave]
        is_repeated = np.tril(workloads[:, :, None] == workloads[:, None], -1).any(axis=2)
        return np.asarray(is_repeated & ~self._model.is_plain[wave])

    def _may_fit(self, orders: Ints, pods: Ints) -> Mask:
        """Rule out the pods that are larger than every gap on their nodes. They need no step."""
        model = self._model
        cases, case_of_pod = np.unique(orders * len(model.usable) + model.node_demands[pods], return_inverse=True)
        orders, demands = np.divmod(cases, len(model.usable))
        is_usable = self._placement.is_open[orders] & model.usable[demands]
        gaps = (self._placement.terms[FREE_PODS:, orders] * is_usable).max(axis=2)
        return np.asarray((model.request[:, pods] <= gaps[:, case_of_pod]).all(axis=0))


def _padded(pods: Ints, counts: Ints, extra: int = 0) -> Ints:
    """Return a row for each order with its number of the `pods`. The rest is `NO_NODE`."""
    queue = np.full((len(counts), counts.max() + extra), NO_NODE)
    queue[np.arange(queue.shape[1]) < counts[:, None]] = pods
    return queue


def _distinct_choices(totals: Floats) -> tuple[Ints, Floats]:
    """Give each pod of a wave the best node that no earlier one has, and return those with their scores, (s, W)."""
    orders = np.arange(len(totals))
    columns = np.empty(totals.shape[:2], np.int64)
    is_taken = np.zeros((len(totals), totals.shape[2]), bool)
    granted = np.empty(totals.shape[:2])
    for place in range(totals.shape[1]):
        own = np.where(is_taken, NO_FIT, totals[:, place])
        columns[:, place] = best = own.argmax(axis=1)
        granted[:, place] = scores = own[orders, best]
        is_taken[orders, best] |= scores >= 0
    return columns, granted
