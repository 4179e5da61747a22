"""Repeat a drain, an upgrade or the arrival of new pods. Each function here is a `Replay`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.controllers.node_drainer import DrainOptions
from kschedctl.simulation.nodes.lifecycle import add_nodes
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.simulation.scheduler.in_flight import InFlightLoop
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.arrays import events
from kschedctl.whatif.arrays.exact_kinds import ExactKinds
from kschedctl.whatif.arrays.lane import Lane
from kschedctl.whatif.arrays.lockstep import Script, run_in_lockstep
from kschedctl.whatif.arrays.replicas import Replica, Replicas
from kschedctl.whatif.arrays.start import choices_of, lanes_for, require_quiet, settle_alike, started_again
from kschedctl.whatif.arrays.undecided import UndecidedError
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.inert_pods import inert_pods
from kschedctl.whatif.disruption.pending_rivals import PendingRivals
from kschedctl.whatif.disruption.upgrade import UpgradeSimulation
from kschedctl.whatif.disruption.upgrade_strategy import UpgradePool
from kschedctl.whatif.simulate import SimulationResult


def replay_drain(
    first: SimulationResult, options: SchedulingOptions, orders: Sequence[EventOrder], observer: Observer = SILENT
) -> list[EventOrder]:
    """Return the orders in which a drain of all nodes at once, or an upgrade, moves every pod without a wait."""
    assert isinstance(first, DrainSimulation)
    try:
        is_upgrade = isinstance(first, UpgradeSimulation)
        return _passing(orders, *(upgrade_lanes if is_upgrade else drain_lanes)(first, options, orders, observer))
    except UndecidedError:
        return []


def replay_new_pods(
    first: SimulationResult, options: SchedulingOptions, orders: Sequence[EventOrder], observer: Observer = SILENT
) -> list[EventOrder]:
    """Return the orders in which a simulation that only adds nodes and pods schedules each pod without a wait."""
    try:
        return _passing(orders, *new_pod_lanes(first, options, orders, observer))
    except UndecidedError:
        return []


def _passing(orders: Sequence[EventOrder], lanes: Sequence[Lane], finished: Mapping[Lane, None]) -> list[EventOrder]:
    """An order may have several lanes, of which all must finish."""
    passing = {lane.order for lane in finished} - {lane.order for lane in lanes if lane not in finished}
    return [order for order in orders if order in passing]


def drain_lanes(
    first: DrainSimulation, options: SchedulingOptions, orders: Sequence[EventOrder], observer: Observer = SILENT
) -> tuple[list[Lane], dict[Lane, None]]:
    """Return the lanes of a drain, and those that have finished."""
    bindings = choices_of(first)
    before = started_again(first, options)
    settle_alike(before)
    require_quiet(before, PendingRivals(before), gains_nodes=False)
    replicas = Replicas(before)
    rows = [before.session.cluster.nodes.row_of[name] for name in first.nodes]
    lanes = lanes_for(ExactKinds(before.session), first.spec.order, bindings, orders)
    for lane in lanes:
        lane.set_nodes(rows, is_open=False)
    return lanes, run_in_lockstep(
        {lane: events.drain(lane, replicas, rows, first.drain_options) for lane in lanes}, observer
    )


def upgrade_lanes(
    first: DrainSimulation, options: SchedulingOptions, orders: Sequence[EventOrder], observer: Observer = SILENT
) -> tuple[list[Lane], dict[Lane, None]]:
    """Return the lanes of an upgrade, one for each order and layout of the surge nodes, and the finished ones."""
    assert isinstance(first, UpgradeSimulation)
    if any(NODE_POOL in node.metadata.labels for pool in first.pools for node in pool.nodes):
        raise UndecidedError("Karpenter's rules for drift")
    layouts = range(max(pool.surge_layouts for pool in first.pools))
    bindings = choices_of(first)
    before = started_again(first, options)
    settle_alike(before)
    copies = _add_all_copies(before, first.pools, layouts)
    require_quiet(before, PendingRivals(before), gains_nodes=True)
    replicas = Replicas(before)
    kinds = ExactKinds(before.session)
    followed, *others = lanes_for(kinds, first.spec.order, bindings, orders)
    layout_by_lane = {followed: 0} | {lane.copy(): layout for lane in others for layout in layouts}
    scripts = {
        lane: _Upgrade(lane, replicas, copies, first.drain_options).run(first.pools, layout)
        for lane, layout in layout_by_lane.items()
    }
    return list(scripts), run_in_lockstep(scripts, observer)


def _add_all_copies(before: Simulator, pools: Sequence[UpgradePool], layouts: range) -> dict[str, list[str]]:
    """Start every node that any lane adds, with its DaemonSet pods. Return the names of each node's copies in turn."""
    copies = {}
    for pool in pools:
        surging = {node.name for layout in layouts for node in pool.surge_templates(layout)}
        for node in pool.nodes:
            count = (node.name in surging) + (not pool.strategy.in_place)
            copies[node.name] = [own.name for own in add_nodes(before.api_state, node, count, node)] if count else []
    settle_alike(before)
    return copies


class _Upgrade:
    """Takes the steps of `UpgradeSimulation` in one lane."""

    def __init__(self, lane: Lane, replicas: Replicas, copies: Mapping[str, list[str]], options: DrainOptions) -> None:
        self._lane = lane
        self._replicas = replicas
        self._copies = copies
        self._options = options
        self._nodes = lane.kinds.cluster.nodes
        self._copy_counts = Counter[str]()
        lane.set_nodes((self._nodes.row_of[name] for own in copies.values() for name in own), is_present=False)

    def run(self, pools: Sequence[UpgradePool], layout: int) -> Script[None]:
        for pool in pools:
            yield from self._upgrade(pool, layout)

    def _upgrade(self, pool: UpgradePool, layout: int) -> Script[None]:
        lane = self._lane
        strategy = pool.strategy
        surge_nodes = self._add_copies(pool.surge_templates(layout))
        early_count = 0 if strategy.temporary_surge else pool.max_surge
        for index, batch in enumerate(pool.batches(lane.order.shuffled(pool.nodes, lambda node: node.name))):
            self._add_copies(batch[:early_count])
            if strategy.cordons_all and index == (0 if surge_nodes else 1):
                lane.set_nodes((row for row in self._rows(pool.nodes) if lane.is_present[row]), is_open=False)
            yield from self._drain(batch)
            lane.set_nodes(self._rows(batch), is_present=strategy.in_place)
            self._add_copies(() if strategy.in_place else batch[early_count:])
        lane.set_nodes(self._rows(surge_nodes), is_open=False)
        for batch in pool.batches(surge_nodes):
            yield from self._drain(batch)
            lane.set_nodes(self._rows(batch), is_present=False)

    def _drain(self, nodes: Sequence[Node]) -> Script[None]:
        self._lane.set_nodes(self._rows(nodes), is_open=False)
        yield from events.drain(self._lane, self._replicas, self._rows(nodes), self._options)

    def _add_copies(self, originals: Sequence[Node]) -> list[Node]:
        rows = []
        for node in originals:
            if self._copy_counts[node.name] == len(self._copies[node.name]):
                raise UndecidedError("an upgrade strategy")
            rows.append(self._nodes.row_of[self._copies[node.name][self._copy_counts[node.name]]])
            self._copy_counts[node.name] += 1
        self._lane.set_nodes(rows)
        return [self._nodes.objects[row] for row in rows]

    def _rows(self, nodes: Iterable[Node]) -> list[int]:
        return [self._nodes.row_of[node.name] for node in nodes]


def new_pod_lanes(
    first: SimulationResult, options: SchedulingOptions, orders: Sequence[EventOrder], observer: Observer = SILENT
) -> tuple[list[Lane], dict[Lane, None]]:
    """Return the lanes of a simulation that only adds nodes and pods, and those that have finished."""
    bindings = choices_of(first)
    before = started_again(first, options)
    before.sync()
    replicas = _new_replicas(first, before)
    lanes = lanes_for(ExactKinds(before.session), first.spec.order, bindings, orders)
    return lanes, run_in_lockstep({lane: events.create(lane, replicas) for lane in lanes}, observer)


def _new_replicas(first: SimulationResult, before: Simulator) -> list[Replica]:
    """Return the pods that race in `before`, and start its DaemonSet pods, which come first in every order."""
    api_state = before.api_state
    cluster = before.session.cluster
    tasks = first.tried_pods
    if before.make_loop is not InFlightLoop or api_state.stopwatch or api_state.pool_moves or api_state.lingering:
        raise UndecidedError("more than new pods")
    if {task.key for task in tasks} != api_state.tracked_by_key.keys() or cluster.pods.terminating.any():
        raise UndecidedError("pods that are created or deleted later")
    inert = inert_pods(first.simulator)
    replicas = []
    for task in (task for task in tasks if task.key not in inert):
        record = api_state.tracked_by_key[task.key].record
        pod = api_state.pod(task.key)
        if record is None or pod is None or task.node is None or task.was_pending or pod.spec.node_name:
            raise UndecidedError("a pod that is pending, held or pinned")
        if before.informer.pod_creation.hooks.selects(record.pod):
            raise UndecidedError("a pod that a controller holds")
        if task.origin is PodOrigin.DAEMON:
            cluster.assume(record.id, cluster.nodes.row_of[task.node])
        else:
            replicas.append(Replica.of(record, pod, api_state))
    if any(replica.ordered_set and not api_state.becomes_ready(replica.pod) for replica in replicas):
        raise UndecidedError("a StatefulSet with a replica that is not ready")
    if first.session.cluster.usage.pod_count.sum() != cluster.usage.pod_count.sum() + len(replicas):
        raise UndecidedError("pods that are created or deleted later")
    return replicas
