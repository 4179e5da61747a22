"""Check one round of removals: carry out its drains, and then try every workload on the nodes that are left."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final, TypeVar

from msgspec import Struct

from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.nodes.lifecycle import remove_nodes
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.pods.tracked_pod import pod_count
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.volumes.attachments import blocked_by_volumes
from kschedctl.whatif.changes.changes import Cordon
from kschedctl.whatif.disruption.drain import DrainSimulation, drain
from kschedctl.whatif.disruption.lessons import Lessons
from kschedctl.whatif.node_planning.limit_names import limit_names
from kschedctl.whatif.node_planning.plan_orders import PlanOrders
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason, KeepReasonCode
from kschedctl.whatif.orders import options_for_order
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_again
from kschedctl.whatif.risks.new_risks import BrokenRestart, RestartCheck

_CORDON: Final = Taint(key=CORDON_TAINT, effect="NoSchedule")
_RETREAT: Final = 0.01
"""The share of a cluster's nodes that a failed plan gives up, since each attempt drains all nodes again."""

_T = TypeVar("_T")


class RemovalCheck(Struct, frozen=True):
    """What must hold after each round of removals."""

    options: SchedulingOptions
    survival: FailureTolerance
    restarts: RestartCheck
    observer: Observer = SILENT
    lessons: Lessons | None = None

    def run(self, session: Session, nodes: Sequence[str]) -> tuple[DrainSimulation | None, dict[str, KeepReason]]:
        """Return the drain of those `nodes` that can go, which are then deleted, and why the others stay."""
        kept: dict[str, KeepReason] = {}
        while leaving := [name for name in nodes if name not in kept]:
            drained = drain(session, self.options, leaving, one_by_one=True)
            if not (needed := self._in_any_order(drained, self._needed_nodes, tries_restarts=True)):
                _remove(drained.simulator, leaving)
                return drained, kept
            kept |= _retreat(session.cluster, leaving, needed) if self.survival.is_required else needed
        return None, kept

    def fatal_failure_after(self, drained: DrainSimulation) -> FatalFailure | None:
        """Return a failure that the cluster does not survive after a round of another plan, in any order."""
        return self._in_any_order(drained, self._fatal_failure, tries_restarts=False)

    def _fatal_failure(self, drained: DrainSimulation, orders: PlanOrders) -> FatalFailure | None:
        if not self.survival.is_required:
            return None
        with _keeping(drained, ()) as smaller:
            return orders.fatal_failure(self.survival, smaller, drained.spec.order)

    def _node_against(self, failure: FatalFailure, drained: DrainSimulation) -> str:
        """Return the node that saves least among those with which a failure leaves the fewest pods pending."""
        cluster = drained.session.cluster
        # Empty nodes of one kind help alike, so only the last of each is tried.
        closed = _closed_nodes(drained)
        kinds = group_pairs(((node_kind(cluster, name), name in closed), name) for name in reversed(drained.nodes))
        pending_counts = {}
        for name, *_ in kinds.values():
            with _keeping(drained, [name]) as smaller:
                if not (repeated := fatal_again(failure, smaller, self.survival)):
                    return name
            pending_counts[name] = pod_count(repeated.pending)
        return min(pending_counts, key=lambda name: (pending_counts[name], name in closed))

    def _orders(self, first: DrainSimulation) -> PlanOrders:
        return PlanOrders(
            first,
            first.nodes,
            self.options,
            self.restarts,
            self.observer,
            self.lessons,
            shuffles_nodes=self.survival.is_required,
        )

    def _in_any_order(
        self,
        first: DrainSimulation,
        problem_after: Callable[[DrainSimulation, PlanOrders], _T],
        *,
        tries_restarts: bool,
    ) -> _T | None:
        orders = self._orders(first)

        def has_problem(order: EventOrder, smaller: Simulator) -> bool:
            failure = orders.fatal_failure(self.survival, smaller, order)
            return bool(failure or (tries_restarts and orders.broken_restart(smaller, order)))

        def problem_in(order: EventOrder) -> _T | None:
            return None if orders.holds_in_arrays(order, partial(has_problem, order)) else simulated_problem(order)

        def simulated_problem(order: EventOrder) -> _T | None:
            options = options_for_order(self.options, order)
            spec = orders.spec_for(order)
            # As for a pool's resize, safety must not depend on which node is drained first.
            nodes = order.shuffled(first.nodes, str) if self.survival.is_required else first.nodes
            return problem_after(drain(first.base_session, options, nodes, one_by_one=True, spec=spec), orders)

        # If no pod moves and no free capacity goes, other orders could only show today's risks.
        if (problem := problem_after(first, orders)) or _closed_nodes(first).issuperset(first.nodes) or not orders.all:
            return problem or None
        suspect = orders.order_with_fatal_node_loss(self.survival)
        return (suspect and simulated_problem(suspect)) or orders.first_problem(problem_in)

    def _needed_nodes(self, drained: DrainSimulation, orders: PlanOrders) -> dict[str, KeepReason]:
        return self._needed_for_pods(drained, orders) or self._needed_for_restarts(drained, orders)

    def _needed_for_pods(self, drained: DrainSimulation, orders: PlanOrders) -> dict[str, KeepReason]:
        if not drained.succeeds or drained.first_failing_node:
            return {drained.first_failing_node or drained.nodes[-1]: _failed_drain_reason(drained)}
        if failure := self._fatal_failure(drained, orders):
            return {self._node_against(failure, drained): failure_reason(failure)}
        return {}

    def _needed_for_restarts(self, drained: DrainSimulation, orders: PlanOrders) -> dict[str, KeepReason]:
        order = drained.spec.order
        orders.let_time_pass(drained.simulator, order)
        needed: dict[str, KeepReason] = {}
        # What fails without the closed nodes alone shows when the next attempt has only those.
        usable = set(drained.nodes) - _closed_nodes(drained) or set(drained.nodes)
        while not usable.issubset(needed):
            with _keeping(drained, needed) as smaller:
                restart = self.restarts.broken_again(smaller) if needed else orders.broken_restart(smaller, order)
            if restart is None:
                break
            needed[self._node_for(restart, drained, needed)] = restart_reason(restart)
        return needed

    def _node_for(self, restart: BrokenRestart, drained: DrainSimulation, kept: Collection[str]) -> str:
        """Return the node that saves least among those that let a restart succeed, or else among the open ones."""
        candidates = [name for name in reversed(drained.nodes) if name not in kept]
        for name in candidates:
            with _keeping(drained, [*kept, name]) as smaller:
                if not self.restarts.is_broken(restart, smaller):
                    return name
        return min(candidates, key=_closed_nodes(drained).__contains__)


def _failed_drain_reason(drained: DrainSimulation) -> KeepReason:
    """Name the PDB or the pods that keep a drain from completing."""
    is_repeat = bool(drained.spec.order.seed)
    text = "Its pods are rescheduled only in some orders of events" if is_repeat else "Its drain would not complete"
    if stranded := [*drained.unscheduled, *blocked_by_volumes(drained.session, drained.tasks)]:
        return KeepReason(KeepReasonCode.DRAIN, text, (stranded[0].name,))
    if drained.unmanaged_pods:
        return KeepReason(KeepReasonCode.DRAIN, text, (drained.unmanaged_pods[0].pod.full_name,))
    return KeepReason(KeepReasonCode.DRAIN, f"{text}: {drained.obstacle}")


def _closed_nodes(drained: DrainSimulation) -> set[str]:
    """Return the drained nodes that were already cordoned and empty, unless some pod could still use them."""
    empty = _cordoned_before(drained) - {pod.node for pod in drained.pods if pod.wave}
    movable = filter(is_recreated, drained.api_state.pods) if empty else ()
    return set() if any(is_tolerated(pod.spec.tolerations, _CORDON) for pod in movable) else empty


def _cordoned_before(drained: DrainSimulation) -> set[str]:
    return {name for name in drained.nodes if _is_cordoned(drained.base_session.cluster, name)}


def _is_cordoned(cluster: ClusterState, name: str) -> bool:
    return bool(cluster.nodes.objects[cluster.nodes.row_of[name]].spec.unschedulable)


def _retreat(cluster: ClusterState, leaving: Sequence[str], needed: dict[str, KeepReason]) -> dict[str, KeepReason]:
    """Return the `needed` nodes, and in a large cluster that lacks capacity, some more of their kind."""
    name, reason = next(iter(needed.items()))
    if reason.code is KeepReasonCode.DRAIN:
        return needed
    kind = pool_and_size(cluster, name)
    others = (other for other in reversed(leaving) if other not in needed and not _is_cordoned(cluster, other))
    peers = [other for other in others if pool_and_size(cluster, other) == kind]
    count = min(int(cluster.nodes.count * _RETREAT) - len(needed), len(peers) // 2)
    return needed | dict.fromkeys(peers[: max(count, 0)], reason.for_similar_node())


def pool_and_size(cluster: ClusterState, name: str) -> Hashable:
    """Return what nodes of one size and pool have in common."""
    row = cluster.nodes.row_of[name]
    # Machines of one type differ slightly in their memory and disks.
    sizes = tuple(f"{amount:.1e}" for amount in cluster.nodes.allocatable[row].tolist())
    return sizes, pool_or_instance_type(cluster.nodes.objects[row])


def node_kind(cluster: ClusterState, name: str) -> Hashable:
    """Return what nodes of one size, pool and zone have in common."""
    node = cluster.nodes.objects[cluster.nodes.row_of[name]]
    return pool_and_size(cluster, name), zone_from_labels(node.metadata.labels)


def failure_reason(failure: FatalFailure) -> KeepReason:
    """Say which workload needs a node to survive a failure, and what it would lack."""
    if failure.skip_reason:
        return KeepReason(KeepReasonCode.FAILURE, failure.skip_reason)
    pod = next((pod for pod in failure.pending if pod.event_reasons), failure.pending[0])
    lost = " and ".join(failure.failed) if failure.zones or len(failure.failed) > 1 else "a node"
    effect = f"losing {lost} leaves {pod.workload.full_name} pending"
    limits = ", ".join(limit_names(pod))
    return KeepReason.of_effect(
        KeepReasonCode.FAILURE, f"{effect} (due to {limits})" if limits else effect, pod.workload
    )


def restart_reason(restart: BrokenRestart) -> KeepReason:
    """Say that a node stays for a restart."""
    return KeepReason.of_effect(KeepReasonCode.RESTART, restart.text, restart.workload)


@contextmanager
def without_nodes(simulator: Simulator, nodes: Iterable[str]) -> Iterator[Simulator]:
    """Yield a fork in which some empty nodes are deleted."""
    with simulator.fork() as fork:
        _remove(fork, nodes)
        yield fork


@contextmanager
def _keeping(drained: DrainSimulation, kept: Collection[str]) -> Iterator[Simulator]:
    with without_nodes(drained.simulator, (name for name in drained.nodes if name not in kept)) as fork:
        for name in sorted(set(kept) - _cordoned_before(drained)):
            Cordon(name, cordoned=False).apply(fork.api_state)
        yield fork


def _remove(simulator: Simulator, nodes: Iterable[str]) -> None:
    api_state = simulator.api_state
    remove_nodes(api_state, list(filter(None, (api_state.find(Node, name) for name in nodes))))
