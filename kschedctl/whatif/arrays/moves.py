"""Repeat the drains of a plan that removes nodes or replaces pools, and give later trials the resulting clusters."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import Condition
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.node_drainer import DrainOptions
from kschedctl.simulation.nodes.lifecycle import remove_nodes
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.pods.replacement import replacement_pod, running_pod
from kschedctl.simulation.pods.tracked_pod import FreedBy
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.arrays import events
from kschedctl.whatif.arrays.exact_kinds import ExactKinds
from kschedctl.whatif.arrays.first_order import Bindings
from kschedctl.whatif.arrays.lane import Lane
from kschedctl.whatif.arrays.lockstep import Script, run_in_lockstep
from kschedctl.whatif.arrays.losses import pending_after_loss, rows_of
from kschedctl.whatif.arrays.replicas import Replica, Replicas
from kschedctl.whatif.arrays.start import choices_of, require_quiet, settle_alike, started_again
from kschedctl.whatif.arrays.undecided import UndecidedError
from kschedctl.whatif.changes.changes import Assumption
from kschedctl.whatif.changes.pool_nodes import zone_of
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.pending_rivals import PendingRivals
from kschedctl.whatif.orders import options_for_order
from kschedctl.whatif.simulate import SimulationResult, build_api_state

_NOT_READY: Final = (Condition(type="Ready", status="False"),)


class Moves:
    """Where the pods are in other orders after the nodes of a simulation are drained one by one, and deleted.

    Args:
        first: A drain of one node after another, or the replacement of pools.
        options: The scheduler options.
        orders: The other orders.
        shuffles_nodes: Whether those drain the nodes in other sequences. A pool's always are.

    Raises:
        UndecidedError: All orders need a simulation.
    """

    def __init__(
        self,
        first: SimulationResult,
        options: SchedulingOptions,
        orders: Sequence[EventOrder],
        *,
        shuffles_nodes: bool,
    ) -> None:
        bindings = choices_of(first)
        is_only_move = all(isinstance(change, ReplacePool | Assumption) for change in first.spec.changes)
        varies = bool(first.api_state.pool_moves) and is_only_move and not first.spec.manifests
        own_order = first.spec.order
        groups = _by_new_nodes(first, [own_order, *orders]) if varies else [[own_order, *orders]]
        self._layouts = []
        for group in groups:
            layout = _Layout(started_again(first, options, group[0] if varies else None))
            lanes = [Lane(layout.kinds, order) for order in group]
            if group[0] is own_order:
                lanes[0].follow(bindings)
            layout.move(lanes, first if isinstance(first, DrainSimulation) else None, shuffles_nodes=shuffles_nodes)
            self._layouts.append(layout)
        self._own_order = own_order

    @property
    def orders(self) -> list[EventOrder]:
        """The other orders in which every pod moves without a wait."""
        return [order for layout in self._layouts for order in layout.lanes if order != self._own_order]

    def pending_after_zone_loss(self, zone: str, bindings: Bindings) -> dict[EventOrder, list[Replica]]:
        """Delete a zone after the move. See `LossArrays.pending_after_loss`. No trial may be open."""
        pending_by_order: dict[EventOrder, list[Replica]] = {}
        try:
            for layout in (layout for layout in self._layouts if layout.lanes):
                lanes = {order: lane.copy() for order, lane in layout.lanes.items()}
                if self._own_order in lanes:
                    lanes[self._own_order].follow(bindings)
                pending_by_order |= layout.pending_after_zone_loss(zone, list(lanes.values()))
        except UndecidedError:
            return {}
        return pending_by_order

    def cluster_in(self, order: EventOrder) -> AbstractContextManager[Simulator]:
        """Yield the cluster that a simulation in one of the `orders` would leave, without scheduling any pod."""
        return next(layout for layout in self._layouts if order in layout.lanes).cluster_in(order)


def _by_new_nodes(first: SimulationResult, orders: Sequence[EventOrder]) -> list[list[EventOrder]]:
    """Group orders by the nodes that replace the pools, since an order chooses the zones that get one more."""

    def nodes_in(order: EventOrder) -> Hashable:
        session = first.base_session
        moves = build_api_state(session.objects, replace(first.spec, order=order), session=session).pool_moves
        return tuple((node.name, zone_of(node)) for move in moves for node in move.nodes)

    return list(group_pairs((nodes_in(order), order) for order in orders).values())


class _Layout:
    """The orders that start from one cluster, which has the new nodes and still has the old ones.

    Attributes:
        kinds: The kinds of its pods.
        lanes: Those of the orders in which every pod has moved without a wait.
    """

    def __init__(self, before: Simulator) -> None:
        self._before = before
        for move in before.api_state.pool_moves:
            move.has_started = True  # the lanes drain its nodes
        settle_alike(before)
        self._rivals = PendingRivals(before)
        require_quiet(before, self._rivals, gains_nodes=False)
        self._replicas = Replicas(before)
        self._removed: list[str] = []
        self.kinds = ExactKinds(before.session)
        self.lanes: dict[EventOrder, Lane] = {}

    def move(self, lanes: Sequence[Lane], drained: DrainSimulation | None, *, shuffles_nodes: bool) -> None:
        """Drain the nodes of a simulation in each lane, or without one, those of the pools."""
        if drained is not None:
            self._removed = list(drained.nodes)
            scripts = {lane: self._shrink(lane, drained.drain_options, shuffles_nodes) for lane in lanes}
        else:
            groups = [[node.name for node in move.removed] for move in self._before.api_state.pool_moves]
            self._removed = [name for group in groups for name in group]
            scripts = {lane: self._replace_pools(lane, groups) for lane in lanes}
        self.lanes = {lane.order: lane for lane in run_in_lockstep(scripts)}

    def _shrink(self, lane: Lane, options: DrainOptions, shuffles_nodes: bool) -> Script[None]:
        rows = rows_of(lane, lane.order.shuffled(self._removed, str) if shuffles_nodes else self._removed)
        lane.set_nodes(rows, is_open=False)
        for row in rows:
            yield from events.drain(lane, self._replicas, [row], options)
        lane.set_nodes(rows, is_present=False)

    def _replace_pools(self, lane: Lane, groups: Sequence[Sequence[str]]) -> Script[None]:
        """Follow `PoolDrainer`. The change has cordoned the nodes."""
        for names in groups:
            for row in rows_of(lane, lane.order.shuffled(names, str)):
                yield from events.drain(lane, self._replicas, [row], DrainOptions())
                lane.set_nodes([row], is_present=False)

    def pending_after_zone_loss(self, zone: str, lanes: Sequence[Lane]) -> dict[EventOrder, list[Replica]]:
        """See `Moves.pending_after_zone_loss`."""
        nodes = {node.name for node in self._before.api_state.nodes if node.metadata.first_label(ZONE_KEYS) == zone}
        return pending_after_loss(self._before, self._replicas, lanes, sorted(nodes.difference(self._removed)))

    @contextmanager
    def cluster_in(self, order: EventOrder) -> Iterator[Simulator]:
        """See `Moves.cluster_in`."""
        lane = self.lanes[order]
        session = self._before.session
        options = options_for_order(session.scheduler.options, order)
        with self._before.fork(without=self._rivals.inert_pods) as fork, session.scheduling_with(options):
            api_state = fork.api_state
            api_state.order = order
            moved = self._replicas.leaving(lane.bound_at)
            successors = [_successor(replica, lane, api_state) for replica in moved]
            for replica, successor in zip(moved, successors, strict=True):
                api_state.delete_pod(replica.pod, reason=FreedBy.EVICTION)
                api_state.put(successor)
            remove_nodes(api_state, [node for name in self._removed if (node := api_state.find(Node, name))])
            fork.sync()
            for successor, seconds in zip(successors, lane.bound_at.values(), strict=True):
                self._set_start_time(successor, seconds)
            yield fork

    def _set_start_time(self, pod: Pod, seconds: float) -> None:
        """Note in the scheduler's cache when a pod was bound, since that chooses among the victims of a preemption."""
        run = self._before.informer.run
        record = self._before.session.find_bound(pod)
        assert run is not None
        assert record is not None
        status = replace(record.pod.status, start_time=run.clock.timestamp(after=seconds))
        self.kinds.cluster.restate(record.id, replace(record.pod, status=status))


def _successor(replica: Replica, lane: Lane, api_state: ApiState) -> Pod:
    """Return the pod that has replaced one in a lane, as `ApiState.bind` stores it."""
    cluster = lane.kinds.cluster
    row = lane.hosts.item(replica.id)
    name = replica.name_after(lane.generations.get(replica.id, 0))
    metadata = cluster.bound_metadata(replacement_pod(replica.pod, name).metadata, row)
    pod = running_pod(replace(cluster.pods.records[replica.id].pod, metadata=metadata), cluster.nodes.names[row])
    return pod if api_state.becomes_ready(pod) else replace(pod, status=replace(pod.status, conditions=_NOT_READY))
