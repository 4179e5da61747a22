"""Find nodes to remove, and an order in which all their pods can be rescheduled.

A plan that must survive a node loss is proposed in a model. Any other search starts from a lower bound, and empties
nodes in forks. Both check their result with a full drain and a restart of every workload.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_node
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.controllers.node_drainer import PodOnDrainedNode
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.scheduler.loop import DecisionInspector
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.capacity.headroom import Headroom, ReserveHeadroom
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.lessons import Lessons
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.node_planning.consolidation_bound import KeptNodesBound, bound_for_prices
from kschedctl.whatif.node_planning.estimated_risk import is_modeled
from kschedctl.whatif.node_planning.node_prices import NodeTypeMatcher
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.proposed_removals import RemovalProposal, VerifiedRemovals
from kschedctl.whatif.node_planning.removal_check import RemovalCheck
from kschedctl.whatif.node_planning.removal_search import RemovalSearch, is_close_to_bound
from kschedctl.whatif.node_planning.unremovable_nodes import (
    KeepReason,
    KeepReasonCode,
    awaited_nodes,
    find_unremovable_nodes,
)
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.whatif.risks.new_risks import RestartCheck
from kschedctl.whatif.simulate import (
    SimulationResult,
    SimulationSpec,
    changed_cluster,
    settled_session,
    simulate,
    start_simulator,
)

DEFAULT_MAX_REMOVAL_ORDERS: Final = 40
"""The default number of removal orders to try."""
_CLOSE_TO_BOUND: Final = KeepReason(KeepReasonCode.NO_CAPACITY, "The remaining pods need nearly all of these nodes")


class ConsolidationRequirements(Struct, frozen=True):
    """The requirements for a smaller cluster.

    Attributes:
        spec: Manifests and changes to apply first.
        headroom: Resources to keep free on every node.
        shapes: The node types that give nodes their prices. If empty, every node costs 1.
        keep: Nodes that must stay, by name or label selector.
        survival: The failures that the remaining cluster must survive.
        max_removal_orders: The maximum number of removal orders to try.
        waived: The reasons to keep a node that are ignored.
        left_alone: Further nodes that stay, with their reasons.
        survives_today: Whether the cluster is known to meet `survival` with all its nodes.
        awaited_pods: The pending pods that keep the nodes they could use, unless they get one.
    """

    spec: SimulationSpec
    headroom: Sequence[Headroom] = ()
    shapes: Sequence[NodeType] = ()
    keep: Sequence[str] = ()
    survival: FailureTolerance = FailureTolerance()
    max_removal_orders: int = DEFAULT_MAX_REMOVAL_ORDERS
    waived: Sequence[KeepReasonCode] = ()
    left_alone: Mapping[str, KeepReason] = {}
    survives_today: bool = False
    awaited_pods: frozenset[str] = frozenset()

    @property
    def spec_with_headroom(self) -> SimulationSpec:
        """The plan, followed by subtracting the headroom from every node."""
        headroom_changes = [ReserveHeadroom(self.headroom)] if self.headroom else []
        return replace(self.spec, changes=(*self.spec.changes, *headroom_changes))


class NodeRemoval(Struct, frozen=True):
    """A node to remove.

    Attributes:
        node: The node.
        round: Its round, starting at 1. A round's nodes are cordoned together, after the previous round ends.
        node_type: Its node type, or None without a catalogue.
        price: Its price, or 1 if there are no prices.
        pods: Its pods when it is drained, sorted by namespace and name.
    """

    node: Node
    round: int
    node_type: NodeType | None
    price: float
    pods: Sequence[PodOnDrainedNode]

    @property
    def evicted_pods(self) -> list[PodOnDrainedNode]:
        """The evicted pods."""
        return [drained_pod for drained_pod in self.pods if drained_pod.wave]


class ConsolidationResult(Struct, frozen=True):
    """The result of a consolidation.

    Attributes:
        removals: The nodes to remove, in order.
        keep_reasons: Why each remaining node stays.
        cost: The cost of all priced nodes before the removals.
        lower_bound: A lower bound on the remaining cost, or None if the relaxation has no solution.
        simulation: The simulation with all nodes.
        drains: The simulated drain that verifies each round.
        unscheduled_pods: New, replacement or awaited pods that are unschedulable even with all nodes. If any, no
            node is removed.
        failed: A failure that is not survived even with all nodes. If set, no node is removed.
        session: The cluster after the removals.
        utilization_before: The utilization after the manifests and changes, before the removals.
        utilization_after: The utilization after the removals.
        orders_tried: The number of removal orders tried.
        search_finished: Whether the search finished within its limit.
        unpriced_nodes: The nodes that match no type in the catalogue, and so are missing from the costs.
    """

    removals: Sequence[NodeRemoval]
    keep_reasons: Mapping[str, KeepReason]
    cost: float
    lower_bound: float | None
    simulation: SimulationResult
    drains: Sequence[DrainSimulation]
    unscheduled_pods: Sequence[TrackedPod]
    failed: FatalFailure | None
    session: Session
    utilization_before: Utilization
    utilization_after: Utilization
    orders_tried: int
    search_finished: bool
    unpriced_nodes: Sequence[str] = ()

    @property
    def savings(self) -> float:
        """The total price of the removed nodes."""
        return sum(removal.price for removal in self.removals)


def consolidate(
    base_session: Session,
    options: SchedulingOptions,
    requirements: ConsolidationRequirements,
    decision_inspector: DecisionInspector | None = None,
    observer: Observer = SILENT,
    *,
    keep_inspector: DecisionInspector | None = None,
) -> ConsolidationResult:
    """Search for the removable nodes that save the most.

    Args:
        base_session: The cluster. It is not modified.
        options: The scheduler options.
        requirements: The requirements.
        decision_inspector: Called with the decisions for unschedulable pods.
        observer: Receives progress updates.
        keep_inspector: Replaces `decision_inspector` for the pods that keep a node.

    Raises:
        UsageError: HiGHS is not installed, or the target of a change was not found.
        InputError: An object is invalid.
    """
    return NodeRemovals(base_session, options, requirements, decision_inspector).search(
        requirements, keep_inspector or decision_inspector, observer
    )


class _Rounds(Struct):
    """What a search has found so far. See `ConsolidationResult` for the fields."""

    session: Session
    drains: list[DrainSimulation] = []
    keep_reasons: dict[str, KeepReason] = {}
    lower_bound: float | None = None
    orders_tried: int = 0
    search_finished: bool = True

    def add(self, drained: DrainSimulation) -> None:
        self.drains.append(drained)
        self.session = settled_session(drained)


class NodeRemovals:
    """A cluster with the changes and prices of some requirements, for searches that differ only in other fields.

    Attributes:
        simulation: The simulation with all nodes.
        prices: The price of each node.
        lessons: What the proofs have learned about its workloads.
    """

    def __init__(
        self,
        base_session: Session,
        options: SchedulingOptions,
        requirements: ConsolidationRequirements,
        inspector: DecisionInspector | None = None,
    ) -> None:
        make_inspector = None if inspector is None else lambda _: inspector
        self._options = options
        self.lessons = Lessons()
        self.simulation = simulate(base_session, options, requirements.spec_with_headroom, inspector=make_inspector)
        self._session = settled_session(self.simulation)
        self._api_state = api_state = changed_cluster(base_session, options, requirements.spec)  # without headroom
        replaced = {node.name for move in api_state.pool_moves for node in move.removed}  # a stuck move keeps them
        self._nodes = {node.name: node for node in api_state.nodes if node.name not in replaced}
        matcher = NodeTypeMatcher(requirements.shapes, api_state)
        self._types = {name: matcher.match(node) for name, node in self._nodes.items()}
        default_price = float(not requirements.shapes)
        self.prices = {
            name: node_type.price if node_type else default_price for name, node_type in self._types.items()
        }
        self._awaited_nodes = awaited_nodes(self.simulation.simulator, requirements.awaited_pods)
        self._unpriced = {name for name, node_type in self._types.items() if requirements.shapes and node_type is None}

    def estimate(self, requirements: ConsolidationRequirements) -> list[str]:
        """Return the nodes that can go in the model. Nothing verifies them."""
        simulator, _, prices = self._candidates(self._session, requirements)
        return RemovalProposal(simulator, prices, requirements.survival).nodes()

    def can_remove(self, node: str) -> bool:
        """Verify the removal of one node, if none has to be spare. No plan rests on it, so one order is enough."""
        options = replace(self._options, orders=1)
        check = RemovalCheck(options, FailureTolerance(), RestartCheck(self.simulation.simulator))
        return check.run(self._session, [node])[0] is not None

    def search(
        self, requirements: ConsolidationRequirements, inspector: DecisionInspector | None, observer: Observer
    ) -> ConsolidationResult:
        """Return the verified removals that save the most. The `inspector` gets the pods that keep a node."""
        today = self.simulation.simulator
        survival = requirements.survival
        failures = fatal_failures(today, survival, observer, lessons=self.lessons)
        failure = None if requirements.survives_today else next(failures, None)
        check = RemovalCheck(self._options, survival, RestartCheck(today), observer, self.lessons)
        unscheduled = [*today.newly_unscheduled, *self.simulation.still_awaited]
        if unscheduled or failure:
            rounds = _Rounds(self._session)
        elif survival.is_required and is_modeled(today, survival):
            rounds = self._proposed_round(requirements, check, inspector, observer)
        else:
            rounds = self._walked_rounds(requirements, check, inspector, observer)
        return ConsolidationResult(
            removals=list(self._removals(rounds.drains)),
            keep_reasons=rounds.keep_reasons,
            cost=sum(self.prices.values()),
            lower_bound=rounds.lower_bound,
            simulation=self.simulation,
            drains=rounds.drains,
            unscheduled_pods=unscheduled,
            failed=failure,
            session=rounds.session,
            utilization_before=_utilization_without_headroom(self.simulation.session, self._api_state),
            utilization_after=_utilization_without_headroom(rounds.session, self._api_state),
            orders_tried=rounds.orders_tried,
            search_finished=rounds.search_finished,
            unpriced_nodes=sorted(self._unpriced),
        )

    def _proposed_round(
        self,
        requirements: ConsolidationRequirements,
        check: RemovalCheck,
        inspector: DecisionInspector | None,
        observer: Observer,
    ) -> _Rounds:
        self.simulation.session.free_caches()
        simulator, kept, prices = self._candidates(self._session, requirements)
        bound = self._lower_bound(simulator, bound_for_prices(simulator.session, prices), kept, prices)
        found = VerifiedRemovals(self._session, RemovalProposal(simulator, prices, check.survival), check, inspector)
        found.run(requirements.max_removal_orders, observer)
        rounds = _Rounds(self._session, lower_bound=bound, orders_tried=found.trials)
        if found.drained:
            rounds.add(found.drained)
            _, kept_afterward, _ = self._candidates(rounds.session, requirements)  # as for a pool's minimum size
            kept |= kept_afterward
        rounds.keep_reasons = found.reasons | kept
        rounds.search_finished = all(
            why.code is not KeepReasonCode.SEARCH_LIMIT for why in rounds.keep_reasons.values()
        )
        return rounds

    def _walked_rounds(
        self,
        requirements: ConsolidationRequirements,
        check: RemovalCheck,
        inspector: DecisionInspector | None,
        observer: Observer,
    ) -> _Rounds:
        rounds = _Rounds(self._session)
        max_orders = requirements.max_removal_orders
        rejected: dict[str, KeepReason] = {}
        while True:
            simulator, rounds.keep_reasons, prices = self._candidates(rounds.session, requirements)
            # Each further round would restart every workload again, for a node or two.
            if max_orders <= DEFAULT_MAX_REMOVAL_ORDERS and self._is_close_to_bound(rounds):
                rounds.keep_reasons |= dict.fromkeys(prices, _CLOSE_TO_BOUND) | rejected
                return replace(rounds, search_finished=False)
            search = RemovalSearch(
                simulator, prices, check.survival, rounds.orders_tried, max_orders, observer, check.restarts
            )
            if rounds.lower_bound is None and not rounds.drains:
                rounds.lower_bound = self._lower_bound(simulator, search.lower_bound, rounds.keep_reasons, prices)
            drained, rejected = check.run(rounds.session, search.nodes(inspector))
            rounds.orders_tried = search.orders_tried
            rounds.search_finished = rounds.search_finished and search.has_trials_left
            if drained is not None:
                rounds.add(drained)
            elif rejected and rounds.orders_tried < max_orders:  # other nodes may go instead
                requirements = replace(requirements, left_alone={**requirements.left_alone, **rejected})
            else:
                rounds.keep_reasons |= search.keep_reasons(rejected, inspector)
                return rounds

    def _candidates(
        self, session: Session, requirements: ConsolidationRequirements
    ) -> tuple[Simulator, dict[str, KeepReason], dict[str, float]]:
        """Return a simulator, the nodes that stay without a trial, and the prices of the others."""
        simulator = start_simulator(session, self._options, SimulationSpec(), pending=False)
        asked = {node.name for selector in requirements.keep for node in find_nodes(self._api_state, selector)}
        kept = dict(requirements.left_alone) | self._awaited_nodes
        kept |= find_unremovable_nodes(simulator.api_state, asked, self._unpriced, waived=requirements.waived)
        names = (self.prices.keys() & session.cluster.nodes.names) - kept.keys()
        return simulator, kept, {name: self.prices[name] for name in sorted(names)}

    def _is_close_to_bound(self, rounds: _Rounds) -> bool:
        cost = sum(self.prices.get(name, 0) for name in sorted(rounds.session.cluster.nodes.names))
        return is_close_to_bound(sum(len(drained.nodes) for drained in rounds.drains), cost, rounds.lower_bound)

    def _lower_bound(
        self, simulator: Simulator, bound: KeptNodesBound | None, kept: Iterable[str], prices: Mapping[str, float]
    ) -> float | None:
        if bound is None:
            return None
        minimums_cost = ScaleDownRules(simulator.api_state).cost_of_minimums(prices)
        return max(bound.cost, minimums_cost) + sum(self.prices.get(name, 0) for name in kept)

    def _removals(self, drains: Sequence[DrainSimulation]) -> Iterator[NodeRemoval]:
        for number, drained in enumerate(drains, 1):
            pods = group_pairs((pod.node, pod) for pod in drained.pods)
            for name in drained.nodes:
                yield NodeRemoval(self._nodes[name], number, self._types[name], self.prices[name], pods.get(name, []))


def _utilization_without_headroom(session: Session, api_state: ApiState) -> Utilization:
    """Return the utilization relative to the nodes' real allocatable resources, ignoring headroom."""
    cluster = session.cluster
    with cluster.fork():
        cluster.patch_nodes([default_node(node) for node in api_state.nodes if node.name in cluster.nodes.row_of])
        return Utilization.from_cluster(cluster)
