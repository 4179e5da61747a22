"""Drain nodes, lose them and add pods in a `PackingModel`, in many orders of events at once."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import FREE_PODS
from kschedctl.whatif.arrays.placement import NO_NODE, Placement
from kschedctl.whatif.changes.utilization import PODS
from kschedctl.whatif.node_planning.packing_model import PackingModel
from kschedctl.whatif.node_planning.packing_queue import PackingQueue, Reclaimable


class _Luck(NamedTuple):
    """What differs between orders.

    Attributes:
        arrivals: (S, P), when each pod arrives.
        ties: float64 (S, N), below 1, which each node gets on top of its scores.
        drain_turns: int64 (S, N), when each node is drained.
    """

    arrivals: NDArray[np.float32]
    ties: Floats
    drain_turns: Ints


class Packing(Placement):
    """Where the pods of a `model` are, in each of several orders. A change returns a copy.

    It starts from the model's placement. Its `host` has the smallest type that holds all rows.
    """

    def __init__(self, model: PackingModel, orders: int, ties: Floats | None = None) -> None:
        host = np.tile(model.host.astype(np.min_scalar_type(-1 - len(model.names))), (orders, 1))
        super().__init__(model.rules, host, np.tile(model.is_present, (2, orders, 1)))
        self.model = model
        shape = self.is_open.shape
        self._luck = _Luck(
            model.arrivals(orders),
            np.random.default_rng(1).random(shape) if ties is None else ties,
            np.random.default_rng(2).random(shape).argsort(axis=1),
        )

    @property
    def free(self) -> Floats:
        """What each node has free, float64 (R, S, N)."""
        return self.terms[FREE_PODS:]

    def drained(self, rows: Sequence[int], new_rows: Sequence[int] = ()) -> Packing:
        """Start some nodes, cordon the `rows`, drain them one at a time, in any sequence, and delete them."""
        after = self._copy()
        after.node_states[:, :, list(new_rows)] = True
        after.is_open[:, list(rows)] = False
        orders, pods = true_cells(np.isin(self.host, rows))
        after._schedule(self.host, orders, pods, self._luck.drain_turns[orders, self.host[orders, pods]])
        after.node_states[:, :, list(rows)] = False
        after.forget_domains()
        return after

    def after_loss(self, is_lost: Mask, is_followed: Mask | bool = True) -> Packing:
        """Lose some nodes at once, bool (S, N). Only the pods that are followed leave them, bool (P,)."""
        after = self._copy()
        after.node_states &= ~is_lost
        is_on_lost_node = np.array(list(map(np.take, is_lost, self.host)))  # faster than `take_along_axis`
        orders, pods = true_cells(is_on_lost_node & is_followed & (self.host != NO_NODE))
        after.host[orders, pods] = NO_NODE
        after._schedule(self.host, orders, pods)
        return after

    def with_pods(self, is_new: Mask, *, preempts: bool) -> Packing:
        """Schedule some pods that have no node, bool (P,), and then the replacements of their victims.

        A pod that fits nowhere overdraws a node by what pods of lower priority hold there. Those leave at the end.
        """
        model = self.model
        after = self._copy()
        orders, pods = true_cells(np.broadcast_to(is_new, self.host.shape))
        is_preemptor = is_new & model.may_preempt & preempts
        highest = model.priority[is_preemptor].max(initial=model.priority.min(initial=0))
        victims = np.flatnonzero((model.host != NO_NODE) & (model.priority < highest))
        reclaimable = Reclaimable.of(model, is_preemptor, victims) if len(victims) else None
        after._schedule(self.host, orders, pods, reclaimable=reclaimable)
        if len(victims):
            after._schedule(self.host, *after._evict(victims[np.argsort(model.priority[victims], kind="stable")]))
        return after

    def _evict(self, candidates: Ints) -> tuple[Ints, Ints]:
        """Take the first of some pods off each overdrawn node until none is, and return their orders and indexes."""
        was_bound = self.host != NO_NODE
        while True:
            hosts = self.host[:, candidates].astype(np.int64)
            is_overdrawn = np.take_along_axis((self.free < 0).any(axis=0), hosts, axis=1) & (hosts != NO_NODE)
            orders, places = true_cells(is_overdrawn)
            if not len(orders):
                return true_cells(was_bound & (self.host == NO_NODE))
            _, first = np.unique(orders * len(self.model.names) + hosts[orders, places], return_index=True)
            self._unbind(orders[first], candidates[places[first]])

    def without_pods(self, is_deleted: Mask) -> Packing:
        """Delete some pods, bool (P,)."""
        if not is_deleted.any():
            return self
        after = self._copy()
        after._unbind(*true_cells(is_deleted & (self.host != NO_NODE)))
        return after

    def _unbind(self, orders: Ints, pods: Ints) -> None:
        self.add_usage(orders, pods, self.host[orders, pods], -1)
        self.host[orders, pods] = NO_NODE

    def choices(self, pods: Sequence[int]) -> Floats:
        """Count in each order the nodes with room for any one of some pods that differ only in their requests.

        With a hard zone constraint, the fullest zone counts.
        """
        model = self.model
        pod = pods[0]
        usable = model.usable_by(pod) & self.is_open
        fits = usable & (self.free >= model.request[:, pods].max(axis=1)[:, None, None]).all(axis=0)
        if not model.needs_every_zone[pod]:
            return np.asarray(fits.sum(axis=1), float)
        in_zone = np.eye(len(model.zones))[model.zone]
        least: Floats = np.where(usable @ in_zone, fits @ in_zone, np.inf).min(axis=1)
        return least

    def limit_name(self, order: int, pod: int) -> str:
        """Name what most of a pod's nodes lack for it."""
        rows = self.model.usable_by(pod) & self.is_open[order]
        counts = (self.free[:, order, rows] < self.model.request[:, pod, None]).sum(axis=1)
        resource = self.model.resources[counts.argmax()] if counts.any() else "suitable nodes"
        return "pod limit" if resource == PODS else resource

    def repeated(self, count: int) -> Packing:
        """Return a packing with all orders of this one, several times in a row, to try as many changes at once.

        Each gets the arrivals of another order. A pod that was placed first need not be the first to be replaced.
        """
        other = self._copy(count)
        arrivals, ties, drain_turns = self._luck
        other._luck = _Luck(
            np.vstack([np.roll(arrivals, 1 + turn, axis=0) for turn in range(count)]),
            np.tile(ties, (count, 1)),
            np.tile(drain_turns, (count, 1)),
        )
        return other

    def first_orders(self, count: int) -> Packing:
        """Return a view of some of the orders."""
        other = copy(self)
        other.host = self.host[:count]
        other.terms = self.terms[:, :count]
        other.node_states = self.node_states[:, :count]
        other._luck = _Luck(self._luck.arrivals[:count], self._luck.ties[:count], self._luck.drain_turns[:count])
        other.forget_domains()
        return other

    def _copy(self, count: int = 1) -> Packing:
        other = copy(self)
        other.host = np.tile(self.host, (count, 1))
        other.terms = np.tile(self.terms, (1, count, 1))
        other.node_states = np.tile(self.node_states, (1, count, 1))
        other.forget_domains()
        return other

    def _schedule(
        self,
        earlier_host: Ints,
        orders: Ints,
        pods: Ints,
        turns: Ints | None = None,
        reclaimable: Reclaimable | None = None,
    ) -> None:
        """Schedule each pod in its order: by its turn, its priority and its arrival."""
        if len(pods):
            ranks = [-self.model.priority[pods], *([] if turns is None else [turns])]
            queue = PackingQueue(self, self.model, self._luck.ties, earlier_host, reclaimable)
            queue.run(orders, pods, [self._luck.arrivals[orders, pods], *ranks])


def true_cells(mask: Mask) -> tuple[Ints, Ints]:
    """Return `mask.nonzero()` for two axes, which NumPy finds several times faster along one."""
    return np.divmod(np.flatnonzero(mask), max(mask.shape[1], 1))
