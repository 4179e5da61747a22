"""The orders of events in which a plan that drains nodes is verified, for `--shrink` and `--replace-pool` alike.

In each order, the drains are simulated, and then every required loss and every restart that no proof covers. Only the
first order includes the pools that the plan does not reach. A plan gets all orders, whatever they cost. In a large
cluster, the arrays stand in for the drains and the zone losses of the other orders.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import cache, cached_property
from itertools import chain
from typing import Final, TypeVar

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.observer import SILENT, Observer
from kschedctl.parallel.forks import forked_map
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.arrays.first_order import Bindings
from kschedctl.whatif.arrays.moves import Moves
from kschedctl.whatif.arrays.replicas import Replica
from kschedctl.whatif.arrays.undecided import UndecidedError
from kschedctl.whatif.disruption.inert_pods import inert_pods
from kschedctl.whatif.disruption.lessons import Lessons
from kschedctl.whatif.node_planning.present_safety import zone_loss_counts_on
from kschedctl.whatif.orders import can_repeat, is_large_cluster, numbered_order
from kschedctl.whatif.reach import reached_nodes
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import LossJudge
from kschedctl.whatif.risks.loss_simulator import possible_losses
from kschedctl.whatif.risks.new_risks import BrokenRestart, RestartCheck
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec

VERIFIED_ORDERS: Final = 12
_ROLLED_PODS: Final = 1000
"""How many pods later rollouts move before the restarts are tried, over all orders."""
_SECONDS_PER_POD: Final = 0.001
"""Decides only whether other processes help."""

_T = TypeVar("_T")


class PlanOrders:
    """The orders other than that of the input, in which a plan for some `nodes` has the result `first`.

    Their proofs share what they learn, and can start from the `lessons` of today's cluster or of other plans for it.
    If it `shuffles_nodes`, they drain the nodes in other sequences.

    Attributes:
        all: The orders.
    """

    def __init__(
        self,
        first: SimulationResult,
        nodes: Sequence[str],
        options: SchedulingOptions,
        restarts: RestartCheck,
        observer: Observer = SILENT,
        lessons: Lessons | None = None,
        *,
        shuffles_nodes: bool = True,
    ) -> None:
        self._options = options
        self._shuffles_nodes = shuffles_nodes
        self._zone_trials: dict[str, Bindings] = {}
        self._pending_by_zone: dict[EventOrder, dict[str, list[Replica]]] = {}
        self._survives_node_losses: set[EventOrder] = set()
        self._lessons = lessons or Lessons()
        self._observer = observer
        self._first = first
        self._nodes = nodes
        self._jobs = options.jobs
        self._restarts = restarts
        session = first.base_session
        count = (options.orders or VERIFIED_ORDERS) if can_repeat(session, options, first.spec) else 1
        self.all = [numbered_order(options, number) for number in range(1, count)]
        self._with_rollouts = self.all[: _ROLLED_PODS // max(len(session.loaded_pods), 1)]

    def first_problem(self, problem_in: Callable[[EventOrder], _T]) -> _T | None:
        """Return the problem of the first order that has one. One that another process finds is repeated here."""
        orders = self.all
        problem_here = cache(problem_in)
        self._first.session.free_caches()
        session = self._first.base_session
        jobs = self._jobs if session.is_self_contained else 1
        seconds_each = _SECONDS_PER_POD * len(session.loaded_pods)
        with closing(forked_map(lambda order: bool(problem_here(order)), orders, jobs, seconds_each)) as fails:
            for done_count, order in enumerate(orders, 1):
                self._observer.progress("orders of events verified", done_count, len(orders) + 1)
                if next(fails):
                    return problem_here(order)
        vars(self).pop("_moves", None)  # it holds a copy of the cluster, and the report needs another
        return None

    def holds_in_arrays(self, order: EventOrder, has_problem: Callable[[Simulator], object]) -> bool:
        """Return whether the arrays move every pod in an order, and the cluster that this leaves has no problem.

        Otherwise the caller simulates that order, so that only a simulation shows a failure.
        """
        if (moves := self._moves) is None or order not in moves.orders:
            return False
        self._replay_zone_losses(moves)
        with moves.cluster_in(order) as moved:
            return not has_problem(moved)

    def order_with_fatal_node_loss(self, survival: FailureTolerance) -> EventOrder | None:
        """Return an order in which the arrays leave a cluster that a node loss breaks. Only a simulation shows that.

        Most plans that fail do so then, and the zone losses of all orders cost more than these trials.
        """
        if not (survival.nodes and self._zone_trials) or (moves := self._moves) is None:
            return None
        for done_count, order in enumerate(moves.orders):
            self._observer.progress("orders of events that survive a node loss", done_count, len(moves.orders))
            with moves.cluster_in(order) as moved:
                if self.fatal_failure(replace(survival, zones=0), moved, order):
                    return order
            self._survives_node_losses.add(order)
        return None

    @cached_property
    def _moves(self) -> Moves | None:
        orders = self.all[len(self._with_rollouts) :]
        if orders and is_large_cluster(self._first.base_session):
            self._observer.progress("drains in the other orders", 0, None)
            with suppress(UndecidedError):
                return Moves(self._first, self._options, orders, shuffles_nodes=self._shuffles_nodes)
        return None

    def _replay_zone_losses(self, moves: Moves) -> None:
        while self._zone_trials:
            zone, bindings = self._zone_trials.popitem()
            self._observer.progress(f"loss of zone {zone} in the other orders", 0, None)
            for order, pending in moves.pending_after_zone_loss(zone, bindings).items():
                self._pending_by_zone.setdefault(order, {})[zone] = pending

    def spec_for(self, order: EventOrder) -> SimulationSpec:
        """Return the start of another order, without the pending pods that each drained node requeues in vain."""
        return SimulationSpec(order=order, pending_of=self._workloads_with_rivals)

    @cached_property
    def _workloads_with_rivals(self) -> frozenset[WorkloadKey]:
        inert = inert_pods(self._restarts.before)
        return frozenset(pod.workload for pod in self._first.tried_pods if pod.was_pending and pod.key not in inert)

    @cached_property
    def _reached(self) -> set[str]:
        return reached_nodes(self._restarts.before, self._first.simulator, nodes=self._nodes)

    @cached_property
    def _unreached(self) -> frozenset[str]:
        return frozenset(node.name for node in self._first.api_state.nodes) - self._reached

    def fatal_failure(self, survival: FailureTolerance, moved: Simulator, order: EventOrder) -> FatalFailure | None:
        """Return a required loss that the cluster does not survive after the drains of one order."""
        if not survival.is_required:
            return None
        if order in self.all:
            is_replayed = survival.zones == 1 and survival.mode is FailMode.GONE
            replayed = self._pending_by_zone.get(order, {}).items() if is_replayed else ()
            survived = {zone for zone, pending in replayed if _is_tolerated(pending, survival)}
            survival = replace(survival, unreached=self._unreached | survived)
            if not self._repeats_zones(survival, moved):
                survival = replace(survival, zones=0)
        # A node loss moves far fewer pods than a zone loss, and most plans that fail do so already then.
        judge = LossJudge(moved, survival.mode, SILENT if order in self.all else self._observer, lessons=self._lessons)
        nodes = 0 if order in self._survives_node_losses else survival.nodes
        failures = chain(
            judge.failures(replace(survival, nodes=nodes, zones=0)), judge.failures(replace(survival, nodes=0))
        )
        failure = next(failures, None)
        if not failure and order not in self.all and survival.zones == 1 and self._repeats_zones(survival, moved):
            losses = possible_losses(moved, FailureUnit.ZONES, 1)
            self._zone_trials = {loss.failed[0]: bindings for loss in losses if (bindings := judge.bindings(loss))}
        return failure

    def _repeats_zones(self, survival: FailureTolerance, moved: Simulator) -> bool:
        return not survival.short_of_zones or zone_loss_counts_on(self._reached, survival, moved)

    def broken_restart(self, moved: Simulator, order: EventOrder) -> BrokenRestart | None:
        """Return a restart that fails only after the drains of one order."""
        if order in self.all:
            return self._restarts.first_broken(moved, self._unreached, self._lessons)
        self._observer.progress("restarts after the plan", 0, None)
        return self._restarts.first_broken(moved, lessons=self._lessons)

    def let_time_pass(self, moved: Simulator, order: EventOrder) -> None:
        """Roll out all Deployments. Among few workloads, each rollout shifts the gaps that a surge pod needs."""
        if order in self._with_rollouts:
            self._restarts.roll_out_all(moved, order, self._unreached)


def _is_tolerated(pending: Sequence[Replica], survival: FailureTolerance) -> bool:
    """Return whether `FailureTolerance.counted` is certain to leave none of the pods that a zone loss strands."""
    counts = Counter(replica.workload for replica in pending if not is_placeholder(replica.pod.spec))
    return all(
        workload in survival.short_of_zones or count <= survival.accepted.get((FailureUnit.ZONES, workload), 0)
        for workload, count in counts.items()
    )
