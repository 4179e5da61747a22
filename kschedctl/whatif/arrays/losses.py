"""Repeat the loss or the drain of some nodes of a settled cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cached_property

from kschedctl.simulation.controllers.node_drainer import DrainOptions
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.arrays import events
from kschedctl.whatif.arrays.exact_kinds import ExactKinds
from kschedctl.whatif.arrays.first_order import Bindings
from kschedctl.whatif.arrays.lane import Lane
from kschedctl.whatif.arrays.lockstep import run_in_lockstep
from kschedctl.whatif.arrays.replicas import Replica, Replicas
from kschedctl.whatif.arrays.start import lanes_for, require_quiet
from kschedctl.whatif.arrays.undecided import UndecidedError
from kschedctl.whatif.disruption.pending_rivals import PendingRivals


class LossArrays:
    """The arrays of a settled cluster, which must not change while this object is in use.

    Each method returns only the orders that the arrays decide. `bindings` are the choices of the cluster's own order.
    """

    def __init__(self, settled: Simulator, rivals: PendingRivals) -> None:
        self._settled = settled
        self._rivals = rivals
        self._replicas = Replicas(settled)

    @cached_property
    def _kinds(self) -> ExactKinds:
        require_quiet(self._settled, self._rivals, gains_nodes=False)
        return ExactKinds(self._settled.session)

    def pending_after_loss(
        self, nodes: Sequence[str], bindings: Bindings, orders: Sequence[EventOrder]
    ) -> dict[EventOrder, list[Replica]]:
        """Return the pods that get no other node in each order, if some nodes are deleted."""
        try:
            lanes = lanes_for(self._kinds, self._settled.api_state.order, bindings, orders)
            return pending_after_loss(self._settled, self._replicas, lanes, nodes)
        except UndecidedError:
            return {}

    def passing_drains(
        self, nodes: Sequence[str], bindings: Bindings, orders: Sequence[EventOrder]
    ) -> list[EventOrder]:
        """Return the orders in which a drain of some nodes moves every pod without a wait."""
        try:
            lanes = lanes_for(self._kinds, self._settled.api_state.order, bindings, orders)
            rows = rows_of(lanes[0], nodes)
            for lane in lanes:
                lane.set_nodes(rows, is_open=False)
            scripts = {lane: events.drain(lane, self._replicas, rows, DrainOptions()) for lane in lanes}
            return [lane.order for lane in run_in_lockstep(scripts) if lane.followed is None]
        except UndecidedError:
            return []


def pending_after_loss(
    settled: Simulator, replicas: Replicas, lanes: Sequence[Lane], nodes: Sequence[str]
) -> dict[EventOrder, list[Replica]]:
    """Delete some nodes in each lane, and return the pods that get no other node in those that follow no order."""
    rows = rows_of(lanes[0], nodes)
    autoscaling = settled.api_state.autoscaling
    may_add_nodes = autoscaling.enabled and not autoscaling.skips_losses
    results = run_in_lockstep({lane: events.lose(lane, replicas, rows) for lane in lanes})
    return {
        lane.order: pending
        for lane, pending in results.items()
        if lane.followed is None and not (pending and may_add_nodes)
    }


def rows_of(lane: Lane, nodes: Iterable[str]) -> list[int]:
    """Return the rows of some nodes."""
    return [lane.kinds.cluster.nodes.row_of[name] for name in nodes]
