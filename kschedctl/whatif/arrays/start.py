"""The cluster from which all lanes start."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.arrays.exact_kinds import ExactKinds
from kschedctl.whatif.arrays.first_order import Bindings, bindings_of
from kschedctl.whatif.arrays.lane import Lane
from kschedctl.whatif.arrays.undecided import UndecidedError
from kschedctl.whatif.disruption.pending_rivals import PendingRivals
from kschedctl.whatif.orders import without_reporting
from kschedctl.whatif.simulate import SimulationResult, start_simulator


def choices_of(first: SimulationResult) -> Bindings:
    """Return what a lane must repeat of a simulation."""
    if (bindings := bindings_of(first)) is None:
        raise UndecidedError("a preemption, a rollout, a quota or an autoscaler")
    return bindings


def started_again(first: SimulationResult, options: SchedulingOptions, order: EventOrder | None = None) -> Simulator:
    """Return the cluster with the changes of a simulation, before any pod is scheduled.

    Without an `order`, it must be the same in all.
    """
    options, spec = without_reporting(options, first.spec)
    simulator = start_simulator(first.base_session, options, replace(spec, order=order or EventOrder()))
    api_state = simulator.api_state
    if (api_state.order.was_read and not order) or api_state.later_phases or api_state.watch.terminating:
        raise UndecidedError("a change that takes time or depends on the order")
    return simulator


def settle_alike(simulator: Simulator) -> None:
    """Settle a cluster, which must go the same way in every order."""
    api_state = simulator.api_state
    earlier_reads = api_state.order.read_count
    simulator.settle()
    has_choices = any(task.placed and task.origin is not PodOrigin.DAEMON for task in simulator.tasks)
    if has_choices or api_state.evictions or api_state.scale_up.nodes or api_state.order.read_count > earlier_reads:
        raise UndecidedError("pods that are scheduled beforehand")


def require_quiet(settled: Simulator, rivals: PendingRivals, *, gains_nodes: bool) -> None:
    """Rule out the pending pods and the controllers that could react if pods move."""
    if settled.api_state.lingering or settled.api_state.stopwatch is not None:
        raise UndecidedError("pods that linger")
    if (rivals.count if gains_nodes else rivals.count_after_loss(settled.session.cluster.nodes.names)) != 0:
        raise UndecidedError("pending pods that may get a node")


def lanes_for(kinds: ExactKinds, first: EventOrder, bindings: Bindings, orders: Sequence[EventOrder]) -> list[Lane]:
    """Return a lane that follows the first order, and one for each other order that only its seed decides."""
    followed = Lane(kinds, first)
    followed.follow(bindings)
    return [followed, *(Lane(kinds, order) for order in orders if is_seeded(order))]


def is_seeded(order: EventOrder) -> bool:
    """Return whether an order breaks no tie on purpose."""
    return bool(order.seed) and not (order.ties or order.late_deletions)
