"""Decide in how many orders of events a tight trial runs.

Orders that could turn a pass into a failure are always tried, or reported as a `Cut`. Others only add detail to the
report, so they are tried while they are cheap, and not at all if the first order proves what they would show.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence, Sized
from typing import Final, Generic, TypeVar

from msgspec import Struct

from kschedctl.whatif.cuts import Cut, OrderBudget
from kschedctl.whatif.orders import default_orders
from kschedctl.whatif.risks.contest import Contest
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import RISK_ORDERS, DisruptionKind, RiskEffect
from kschedctl.whatif.risks.likelihood import RiskImpact, effect_of
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey

T = TypeVar("T")

_ORDERS_WITH_NEW_NODES: Final = 3
"""An autoscaler makes up for unlucky placements, so further orders mostly change the number of its nodes."""
_MAX_REPEATED_PODS: Final = 200
_MIN_PODS_FOR_ESTIMATE: Final = 50
"""With fewer pods, the share that stays pending is too rough to choose between a failure and an unknown."""
_CYCLES_FOR_REPEATS: Final = 3000
"""For each kind of disruption. Work is counted and not timed, so that the result is the same on every machine."""


class PlannedOrders(Struct, frozen=True):
    """A trial gets `count` orders. If it `may_stop_early`, a few that agree are enough."""

    count: int = 1
    may_stop_early: bool = False

    def are_done(self, runs: Sequence[Sequence[RiskImpact[T]]]) -> bool:
        """Return whether the orders so far, each with its impacts, are enough."""
        if self.may_stop_early and len(runs) == _ORDERS_WITH_NEW_NODES:
            return len({frozenset((impact.workload, impact.running) for impact in run) for run in runs}) == 1
        return len(runs) >= self.count


class RepeatLimits(Generic[T]):
    """The limits on the repeats of one search.

    Args:
        asked: The user's `--orders`, which every tight trial gets.
        running: The pods of the selected workloads.
        fail_on: The mildest effect that fails the question. None if no verdict rests on further trials.
        is_open: Tells whether the user has neither accepted an impact nor has it in the baseline.
        on_spending: Is called before the `OrderBudget` is used.

    Attributes:
        spare_cycles: What is left for the repeats of the current kind that only add detail.
        with_fewer_orders: The kinds so far with too many pods to repeat every tight trial.
        cuts: The repeats so far that were left out although they could fail the question.
    """

    def __init__(
        self,
        asked: int | None,
        running: Mapping[WorkloadKey, Sized],
        fail_on: RiskEffect | None,
        is_open: Callable[[RiskImpact[T]], bool],
        on_spending: Callable[[], None],
    ) -> None:
        self.asked = asked
        self._running = running
        self.fail_on = fail_on
        self._severe_rank = (fail_on or RiskEffect.STUCK).rank
        self._is_open = is_open
        self._on_spending = on_spending
        self._budget = OrderBudget(asked)
        self.spare_cycles = 0
        self.with_fewer_orders: list[DisruptionKind] = []
        self.cuts: list[Cut] = []

    def start_kind(self) -> None:
        """Give the next kind of disruption its own budgets."""
        self.spare_cycles = _CYCLES_FOR_REPEATS
        self._budget = OrderBudget(self.asked)

    def finish_kind(self, kind: DisruptionKind, pod_counts: Iterable[int]) -> None:
        """Record what the limits have left out, given how many pods each disruption of a kind moves."""
        self.cuts += self._budget.cuts
        if not self.asked and (not self.can_repeat or max(pod_counts, default=0) > _MAX_REPEATED_PODS):
            self.with_fewer_orders.append(kind)

    @property
    def can_repeat(self) -> bool:
        """Whether a trial can still be repeated for detail."""
        return self.asked != 1 and bool(self.asked or self.spare_cycles > 0)

    def can_fail(self, effect: RiskEffect) -> bool:
        """Return whether an effect could still change the verdict."""
        return self.fail_on is not None and effect.rank <= self.fail_on.rank

    def plan(self, disruption: Disruption, result: SimulationResult, contest: Contest) -> PlannedOrders:
        """Return the orders of a tight trial, given its first."""
        if self.asked:
            return PlannedOrders(self.asked)
        cycles = len(result.tasks)
        is_cheap = self.can_repeat and cycles <= _MAX_REPEATED_PODS
        if not self._may_fail_in_other_orders(disruption, contest):
            if is_cheap and self._adds_detail(disruption, result, contest):
                return PlannedOrders(RISK_ORDERS, may_stop_early=bool(result.api_state.scale_up.nodes))
            return PlannedOrders()
        wanted = default_orders(has_evictions=bool(result.evictions)) if disruption.is_loss else RISK_ORDERS
        if is_cheap:
            return PlannedOrders(wanted)
        self._on_spending()
        count = self._budget.take(disruption.title, wanted, cycles, is_roomy=result.is_roomy, if_cut=1)
        return PlannedOrders(count)

    def _adds_detail(self, disruption: Disruption, result: SimulationResult, contest: Contest) -> bool:
        """Return whether other orders could show something about a selected workload that cannot be derived."""
        if disruption.workload:
            return True
        if self._running.keys().isdisjoint([*result.affected_workloads, *contest.fewest_running]):
            return False
        if not contest.is_shortage_proven:
            return True
        is_small = len(result.tasks) < _MIN_PODS_FOR_ESTIMATE
        return is_small and (
            self._may_fail_by_shortage(disruption, contest) or self._has_other_victims(disruption, contest)
        )

    def _has_other_victims(self, disruption: Disruption, contest: Contest) -> bool:
        """Return whether a workload could fail in a way that the shortage does not imply.

        That matters even after a failure, because the report may become a baseline that has to know this risk.
        """

        def is_severe(running: int) -> bool:
            return effect_of(disruption.kind, running).rank <= self._severe_rank

        implied = {
            key for key, stake in contest.stakes.items() if stake.fewest < stake.wanted and is_severe(stake.fewest)
        }
        fewest = contest.fewest_running
        return any(key in self._running and is_severe(fewest[key]) for key in fewest.keys() - implied)

    def _may_fail_in_other_orders(self, disruption: Disruption, contest: Contest) -> bool:
        """Return whether only other orders can tell if a trial passes."""
        if not self.can_fail(effect_of(disruption.kind, 0)) or self._may_fail_by_shortage(disruption, contest):
            return False
        fewest = dict(contest.fewest_running)
        if disruption.workload and self._running[disruption.workload]:
            fewest[disruption.workload] = 1  # a rollout can get stuck, but one new pod has the room of an old one
        return any(self._would_fail(disruption, key, running) for key, running in fewest.items())

    def _may_fail_by_shortage(self, disruption: Disruption, contest: Contest) -> bool:
        """Return whether the possible victims of a shortage already rule out a plain pass."""
        return not disruption.workload and any(
            stake.fewest < stake.most and self._would_fail(disruption, key, stake.fewest)
            for key, stake in contest.stakes.items()
        )

    def _would_fail(self, disruption: Disruption, key: WorkloadKey, running: int) -> bool:
        impact = RiskImpact[T](key, disruption, effect_of(disruption.kind, running), running, None, "possible")
        return key in self._running and self.can_fail(impact.effect) and self._is_open(impact)
