"""Choose the nodes to remove in the packing model, and let the simulation verify and correct that choice."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from functools import cache, partial
from itertools import islice
from typing import Final, NamedTuple

from kschedctl.control_plane.scheduler.cache.resource_index import CPU
from kschedctl.objects.grouping import group_pairs
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.scheduler.loop import DecisionInspector, ReportingOptions
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.pool_nodes import drain_effort
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.node_planning.bisection import count_step, spare_count
from kschedctl.whatif.node_planning.count_search import CountSearch
from kschedctl.whatif.node_planning.estimated_risk import FEW_ORDERS, MANY_ORDERS, EstimatedRisk, RiskEstimator
from kschedctl.whatif.node_planning.packing_model import PackingModel
from kschedctl.whatif.node_planning.removal_check import (
    RemovalCheck,
    failure_reason,
    node_kind,
    pool_and_size,
    without_nodes,
)
from kschedctl.whatif.node_planning.removal_search import SEARCH_LIMIT_REACHED, eviction_reason
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason, KeepReasonCode
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_again
from kschedctl.whatif.risks.loss_simulator import possible_losses

_MAX_SINGLE_TRIES: Final = 50
_LOSSES_FOR_A_REASON: Final = 3
_PODS_IN_LARGE_CLUSTER: Final = 1500
"""From this number, the trials of zone losses cost more than the rest of the search."""
_NOTABLE_SHARE: Final = 0.02
"""The share of a cluster that further nodes must save to justify uneven zones, or another verification."""
_SHARED_REASONS: Final = (KeepReasonCode.FAILURE, KeepReasonCode.RESTART)
"""These come from the capacity that is left, and not from the pods of one node."""

_Limit = Callable[[int], EstimatedRisk | None]


class _Removals(NamedTuple):
    """The `nodes` that can go, any `limits` at which that has stopped, and the `others` that are in other zones."""

    nodes: tuple[str, ...]
    limits: dict[str, _Limit]
    others: list[str]


class RemovalProposal:
    """The nodes that can go in the model.

    Args:
        today: The settled cluster.
        prices: The price of each node that may be removed.
        tolerance: The losses that the remaining cluster must survive.

    Attributes:
        candidates: The nodes with a price, in the order of preference.
        stuck: Those that the model cannot empty even if all others stay.
        risk: See `RiskEstimator.risk_of_removal`.
        limits: For each node at which `nodes` has stopped, the risk of removing more, in a number of orders.
    """

    def __init__(self, today: Simulator, prices: Mapping[str, float], tolerance: FailureTolerance) -> None:
        self.today = today
        self.prices = prices
        self.scale_down_rules = ScaleDownRules(today.api_state)
        self._model = model = PackingModel(today)
        today.session.free_caches()
        self._has_margin = tolerance.is_required
        self._orders = MANY_ORDERS if tolerance.is_required else FEW_ORDERS
        self._pods = group_pairs((model.names[row], pod.pod) for row, pod in zip(model.host, model.pods, strict=True))
        estimator = RiskEstimator.for_drains(today, model, tolerance)
        self.risk = cache(estimator.risk_of_removal)
        self.candidates = sorted(prices, key=lambda name: (self._effort([name]), -model.row_of[name]))
        self.limits: dict[str, _Limit] = {}
        self.stuck = set(estimator.stuck_nodes(self.candidates))

    def nodes(self, observer: Observer = SILENT) -> list[str]:
        """Remove as many nodes of each pool and size as pass, starting with the highest price per cpu."""
        model = self._model
        cluster = self.today.session.cluster
        movable = (name for name in self.candidates if name not in self.stuck)
        kinds = list(
            group_pairs(((pool_and_size(cluster, name), self.prices[name]), name) for name in movable).values()
        )
        kinds.sort(key=lambda names: -self.prices[names[0]] / model.size[0, model.row_of[names[0]]])
        chosen: list[str] = []
        spare = set[str]()
        for done_count, names in enumerate(kinds):
            observer.progress("pools sized", done_count, len(kinds))
            even, limits, others = self._evenly(names, tuple(chosen), self._orders)
            chosen += even
            self.limits |= limits
            if limits and self._has_margin:
                spare.update(even[max(len(even) - spare_count(len(names)), 1) :])
            chosen += self._unevenly(others, tuple(chosen))
        return [name for name in chosen if name not in spare] or self._any_single_node()

    def _any_single_node(self) -> list[str]:
        """Look further before saying that no node can go. In a tight cluster, that depends on a node's own pods."""
        rules = self.scale_down_rules
        names = (name for name in self.candidates if name not in self.stuck and rules.keeps_minimum_sizes(name, ()))
        needed_kinds = set[Hashable]()
        for name in islice(names, _MAX_SINGLE_TRIES):
            if (kind := node_kind(self.today.session.cluster, name)) in needed_kinds:
                continue
            if (risk := self.risk((), (name,), FEW_ORDERS) or self.risk((), (name,), self._orders)) is None:
                return [name]
            if risk.event is DisruptionKind.ZONE_LOSS:  # which depends on the capacity that is left
                needed_kinds.add(kind)
        return []

    def _evenly(self, names: Sequence[str], gone: tuple[str, ...], orders: int) -> _Removals:
        """Remove nodes from all their zones in turn, until one is needed."""
        order = tuple(self._largest_zone_first(names, gone))
        if not order:
            return _Removals((), {}, [])
        count, limit = self._removable_count(order, gone, orders)
        if count == len(order):
            return _Removals(order, {}, [])
        needed = order[count]
        others = [name for name in order[count:] if self._zone_of(name) != self._zone_of(needed)]
        return _Removals(order[:count], {needed: limit}, others)

    def _unevenly(self, names: Sequence[str], gone: tuple[str, ...]) -> tuple[str, ...]:
        """Go on in the zones that have more to spare, if that saves notably more. Resizing a pool keeps them even."""
        for orders in dict.fromkeys((FEW_ORDERS, self._orders)):
            removed: tuple[str, ...] = ()
            limits: dict[str, _Limit] = {}
            others = names
            while others:
                further, further_limits, others = self._evenly(others, gone + removed, orders)
                removed += further
                limits |= further_limits
            if len(removed) <= max(_NOTABLE_SHARE * len(self._model.names), 1):
                return ()
        self.limits |= limits
        return removed

    def _removable_count(self, order: tuple[str, ...], gone: tuple[str, ...], orders: int) -> tuple[int, _Limit]:
        """Return how many of some nodes can go, and the risk of removing more."""

        def risk_with(order_count: int, kept: int) -> EstimatedRisk | None:
            return self.risk(gone, order[: len(order) - kept], order_count)

        step = count_step(len(order))
        most = len(order) - step
        search = CountSearch(risk_with, 0, most, step)
        if risk_with(FEW_ORDERS, most) or risk_with(orders, most):
            kept = len(order)  # which is the usual result after the first kind
        else:
            kept = search.raised(search.fewest(most) or 0, orders) or 0
        return len(order) - kept, partial(search.limit, kept)

    def _largest_zone_first(self, names: Sequence[str], chosen: Sequence[str]) -> list[str]:
        """Order some nodes, empty ones first. Topology spread needs capacity in every zone."""
        cluster = self.today.session.cluster
        peers = group_pairs((node_kind(cluster, name), name) for name in self._model.names if name not in chosen)
        sizes = {kind: len(own) for kind, own in peers.items()}
        efforts = {kind: self._effort(own) for kind, own in peers.items()}
        ranks = {}
        for name in names:
            kind = node_kind(cluster, name)
            ranks[name] = (name in self._pods, -sizes[kind], efforts[kind])
            sizes[kind] -= 1
        order: list[str] = []
        for name in sorted(names, key=ranks.__getitem__):
            if self.scale_down_rules.keeps_minimum_sizes(name, [*chosen, *order]):
                order.append(name)
        return order

    def _effort(self, names: Sequence[str]) -> tuple[int, int]:
        """Rank nodes as `ReplacePool` does, so that both plans remove the same ones."""
        return drain_effort([pod for name in names for pod in self._pods.get(name, ())])

    def _zone_of(self, name: str) -> int:
        return int(self._model.zone[self._model.row_of[name]])


class VerifiedRemovals:
    """Verifies a `proposal` as one round, since a second would rely on where the first has put its pods.

    Attributes:
        drained: The verified drain, if any node can go.
        reasons: Why the other candidates stay, apart from those at the minimum size of their pool.
        trials: The number of plans that were verified.
    """

    def __init__(
        self, session: Session, proposal: RemovalProposal, check: RemovalCheck, inspector: DecisionInspector | None
    ) -> None:
        self._session = session
        self._proposal = proposal
        self._check = check
        self._inspector = inspector
        self._rejected: dict[str, KeepReason] = {}
        self.drained: DrainSimulation | None = None
        self.reasons: dict[str, KeepReason] = {}
        self.trials = 0

    @property
    def _removed(self) -> Sequence[str]:
        return self.drained.nodes if self.drained else ()

    def run(self, max_trials: int, observer: Observer) -> None:
        """Verify the proposal, and add the nodes that the simulation shows the model to be wrong about."""
        further_nodes = self._proposal.nodes(observer)
        while True:
            observer.progress("plans verified", self.trials, None)  # most searches end long before `max_trials`
            self.trials += 1
            drained, rejected = self._check.run(self._session, [*self._removed, *further_nodes])
            self._rejected |= rejected
            if drained and self._price_of(drained.nodes) >= self._price_of(self._removed):
                self.drained = drained
            else:
                self._rejected |= {name: reason for name in further_nodes for reason in rejected.values()}
            further_nodes = self._explain_kept_nodes()
            open_nodes = [name for name, reason in self.reasons.items() if reason.code is KeepReasonCode.SEARCH_LIMIT]
            saves_little = self._price_of(open_nodes) < _NOTABLE_SHARE * self._price_of(list(self.reasons))
            if not further_nodes or self.trials >= max_trials or (self.drained and saves_little):
                return

    def _price_of(self, names: Sequence[str]) -> float:
        return round(sum(self._proposal.prices[name] for name in names), 9)

    def _explain_kept_nodes(self) -> list[str]:
        """Find the `reasons`, and return a node of each pool, size and zone that nothing is known to keep."""
        proposal = self._proposal
        removed = list(self._removed)
        cluster = self._session.cluster
        shared: dict[Hashable, KeepReason] = {}
        self.reasons = {}
        for name in dict.fromkeys([*self._rejected, *proposal.limits, *proposal.candidates]):
            if name in removed:
                continue
            kind = pool_and_size(cluster, name), name in proposal.stuck
            kind_in_zone = node_kind(cluster, name)
            if name in self._rejected:
                reason = self._rejected[name]
            elif similar := shared.get(kind) or shared.get(kind_in_zone):
                reason = similar.for_similar_node()
            elif proposal.scale_down_rules.keeps_minimum_sizes(name, removed):
                reason = self._reason_to_keep(name)
            else:
                reason = SEARCH_LIMIT_REACHED.for_similar_node()
            self.reasons[name] = reason
            if reason is SEARCH_LIMIT_REACHED:
                removed.append(name)
                shared[kind_in_zone] = reason
            elif reason.code in _SHARED_REASONS:
                shared.setdefault(kind, reason)
        return removed[len(self._removed) :]

    def _reason_to_keep(self, name: str) -> KeepReason:
        """Prefer a simulated reason. One that the model finds only in some orders counts without a simulation."""
        settled = self.drained.simulator if self.drained else self._proposal.today
        with settled.fork(without={pod.key for pod in settled.tasks if not pod.placed}) as fork:
            fork.reporting = ReportingOptions(self._inspector)
            if reason := eviction_reason(fork, name):
                return reason
            risk_in = self._proposal.limits.get(name) or partial(self._proposal.risk, tuple(self._removed), (name,))
            is_large = len(self._session.loaded_pods) >= _PODS_IN_LARGE_CLUSTER
            risk = risk_in(FEW_ORDERS) if is_large else None
            if risk is None or risk.event is not DisruptionKind.ZONE_LOSS:
                risk = risk_in(MANY_ORDERS)
            if risk is None:
                return SEARCH_LIMIT_REACHED
            with without_nodes(fork, [name]) as smaller:
                losses = list(map(FatalFailure.of_node, risk.lost_nodes))
                if risk.event is DisruptionKind.ZONE_LOSS:
                    losses = possible_losses(smaller, FailureUnit.ZONES, 1)
                    if is_large and risk.needs_bad_luck:
                        losses = [_largest(losses, smaller)]
                for loss in losses[:_LOSSES_FOR_A_REASON]:
                    if failure := fatal_again(loss, smaller, self._check.survival):
                        return failure_reason(failure)
        if risk.needs_bad_luck:
            is_rollout = risk.event is DisruptionKind.ROLLOUT
            code = KeepReasonCode.RESTART if is_rollout else KeepReasonCode.FAILURE
            return KeepReason.of_effect(code, risk.text, risk.workload)
        return SEARCH_LIMIT_REACHED


def _largest(losses: Sequence[FatalFailure], settled: Simulator) -> FatalFailure:
    """Return the loss that takes the most cpu away, which is the likeliest to fail."""
    nodes = settled.session.cluster.nodes
    return max(losses, key=lambda loss: nodes.allocatable[[nodes.row_of[name] for name in loss.nodes], CPU].sum())
