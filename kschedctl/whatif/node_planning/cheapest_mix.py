"""Find the cheapest mix of new nodes on which kube-scheduler schedules every pod.

A mix that must hold in all orders of events is sought in the packing model, and only the winner is simulated. If the
model cannot express the question, or proves wrong, the same search asks the simulation, in the order of the input.
Either way, a mix that fails in another order gets more nodes. It is never trimmed, since that favors lucky mixes.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.errors import UsageError
from kschedctl.objects.text.phrases import plural
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.scheduler.loop import DecisionInspector
from kschedctl.simulation.session import Session
from kschedctl.whatif.capacity.headroom import ReserveHeadroom
from kschedctl.whatif.changes.changes import Delete, FailDomain, RemoveNode
from kschedctl.whatif.cuts import OrderBudget
from kschedctl.whatif.node_planning.column_generation import pattern_lower_bound
from kschedctl.whatif.node_planning.lower_bound import cost_lower_bound
from kschedctl.whatif.node_planning.mix_model import MixModel, modeled_space
from kschedctl.whatif.node_planning.mix_search import MixSearch, OutOfTrialsError
from kschedctl.whatif.node_planning.mix_space import MixSpace
from kschedctl.whatif.node_planning.mix_trials import MixSimulator, SimulatedMix
from kschedctl.whatif.node_planning.order_margin import with_order_margin
from kschedctl.whatif.node_planning.packing_problem import SampleCluster
from kschedctl.whatif.node_planning.requirements import FailedMix, NodePlanResult, PlanRequirements
from kschedctl.whatif.orders import can_repeat
from kschedctl.whatif.risks.loss_judge import LossJudge
from kschedctl.whatif.room import shortages_by_pod
from kschedctl.whatif.simulate import SimulationResult

_TOLERANCE: Final = 1e-5
_FORECAST_ORDERS: Final = 4
_MAX_PODS_IN_SMALL_PLAN: Final = 500
"""With more pods, a plan is repeated only for its verdict. If it fails, it seeks no nodes for the remaining pods."""
_MODEL_TRIALS_PER_TRIAL: Final = 10
"""The limit on trials is meant for simulations, each of which costs about as much as this many in the model."""


def find_cheapest_mix(
    base_session: Session,
    options: SchedulingOptions,
    requirements: PlanRequirements,
    decision_inspector: DecisionInspector | None = None,
    observer: Observer = SILENT,
) -> NodePlanResult:
    """Return the cheapest mix found.

    Args:
        base_session: The cluster. It is not modified.
        options: The scheduler options.
        requirements: The requirements.
        decision_inspector: Called with the decisions for pods that are unschedulable without new nodes, or with the
            best mix.
        observer: Receives progress updates.

    Raises:
        UsageError: HiGHS is not installed, a node type copies a missing node, or the trials ran out before
            any mix worked.
        InputError: An object is invalid.
    """
    return _Planner(base_session, options, requirements, observer, decision_inspector).run()


class _Planner:
    def __init__(
        self,
        base_session: Session,
        options: SchedulingOptions,
        requirements: PlanRequirements,
        observer: Observer,
        decision_inspector: DecisionInspector | None,
    ) -> None:
        self._decision_inspector = decision_inspector
        self._options = options
        self._requirements = requirements
        self._observer = observer
        self._tries_other_orders = requirements.wants_all_orders and can_repeat(
            base_session, options, requirements.spec
        )
        headroom_changes = [ReserveHeadroom(requirements.headroom)] if requirements.headroom else []
        # A question may remove the nodes that the types copy.
        removals = (RemoveNode, FailDomain, Delete) if requirements.questions else ()
        kept_changes = [change for change in requirements.spec.changes if not isinstance(change, removals)]
        sample_spec = replace(requirements.spec, changes=kept_changes)
        samples = SampleCluster(base_session, options, sample_spec, requirements.node_types, headroom_changes)
        samples.must_reschedule_victims = requirements.must_schedule is None
        self._mixes = MixSimulator(base_session, options, requirements, samples.columns, headroom_changes, observer)
        no_nodes = np.zeros(len(samples.columns), np.int64)
        self._baseline = baseline = SimulatedMix(no_nodes, *self._mixes.simulate(no_nodes, decision_inspector))
        self._is_small = options.orders is not None or len(baseline.trial.pods) <= _MAX_PODS_IN_SMALL_PLAN
        self._space = space = MixSpace(requirements, samples, baseline)
        self._search = MixSearch(
            space, self._mixes.simulate, (baseline.trial, baseline.result), observer, requirements.max_trials
        )
        solvers = () if requirements.questions else (pattern_lower_bound, cost_lower_bound)
        self._bounds = [bound for solver in solvers if (bound := solver(space.full_problem))]
        self._cost_bound = max((bound.cost for bound in self._bounds if not space.autoscales), default=None)
        self._relaxed_mix = self._bounds[0].nodes if self._bounds else no_nodes
        self._other_trial_count = 0
        self._failed_in_model: list[FailedMix] = []
        self._is_finished = True

    def run(self) -> NodePlanResult:
        baseline = self._baseline
        if not self._tries_other_orders:
            cheapest = self._cheapest_in_one_order()
            is_only_order = self._requirements.wants_all_orders and not (
                cheapest.trial.failed or cheapest.trial.blocker
            )
            return self._result(
                cheapest, cheapest, is_firm=is_only_order and (cheapest.works or not self._requirements.must_survive)
            )
        if baseline.works and self._mixes.failing_order(baseline.result) is None:
            return self._result(baseline, baseline, is_firm=True)
        proposed = self._proposed()
        if proposed and not proposed.works:
            return self._result(proposed, proposed, is_firm=False)
        firm = proposed and with_order_margin(proposed, self._mixes, self._space.margins)
        if proposed and firm and self._is_affordable(firm):
            return self._result(firm, baseline if baseline.works else proposed, is_firm=True)
        cheapest = self._cheapest_in_one_order()
        firm = firm or self._with_margin(cheapest)
        if firm is None or (self._is_affordable(cheapest) and not self._is_affordable(firm)):
            return self._result(cheapest, cheapest, is_firm=False)
        return self._result(firm, cheapest, is_firm=True)

    def _cost_of(self, simulated: SimulatedMix) -> float:
        return float(self._space.full_problem.price @ simulated.mix)

    def _is_affordable(self, simulated: SimulatedMix) -> bool:
        max_cost = self._requirements.max_cost
        return round(self._cost_of(simulated), 9) <= (inf if max_cost is None else max_cost)

    @property
    def _best_simulated(self) -> SimulatedMix:
        search = self._search
        return SimulatedMix(search.best_mix, search.trial(search.best_mix), search.best_result)

    def _proposed(self) -> SimulatedMix | None:
        """Return the model's mix if it works in the order of the input, or a generous one that fails there too."""
        if (space := modeled_space(self._space, self._baseline)) is None or (origin := self._origin()) is None:
            return None
        # In a large plan, a second verification would cost more than the search.
        model = MixModel(
            space, self._baseline, origin, self._mixes, verification=None if self._is_small else self._options
        )
        start = self._baseline.mix
        if not self._is_small:
            search = self._search_in(model, space, start, only_input_order=True)
            if model.has_hopeless_pods or not search.is_solved:
                covering_mix = next(space.larger_mixes(search.best_mix, search.trial(search.best_mix)))
                return self._failure_despite(space.doubled(covering_mix))
            start = search.best_mix
        if model.has_hopeless_pods:
            return None
        search = self._search_in(model, space, start, only_input_order=False)
        return self._simulated(search.best_mix) if search.is_solved and search.best_mix.any() else None

    def _origin(self) -> SimulationResult | None:
        """Return a simulation for the model: one that has created all pods, and has left running pods in place."""
        mix, _, result = self._baseline
        if result.stuck_rollouts:
            with suppress(OutOfTrialsError):
                self._search.find_working_mix(self._relaxed_mix)
            mix, _, result = self._best_simulated
        if result.evictions:  # the gaps of victims would look free to every pod
            result = self._mixes.without_preemption(mix)
        return None if result.stuck_rollouts else result

    def _search_in(self, model: MixModel, space: MixSpace, start: Ints, *, only_input_order: bool) -> MixSearch[None]:
        """Find a mix that works in the order of the input, or else the cheapest that works in many orders.

        If `start` has nodes, the search first adds to those.
        """
        tester = partial(model.trial, only_input_order=only_input_order)
        # With prices, the rare mix that works only without some node is worth its trials.
        is_monotonic = bool(space.flat_price)
        max_trials = 1 + (self._requirements.max_trials - 1) * _MODEL_TRIALS_PER_TRIAL  # the first is the baseline
        baseline = tester(self._baseline.mix)
        search = MixSearch(space, tester, baseline, self._observer, max_trials, is_monotonic=is_monotonic)
        try:
            if start.any():
                search.add_nodes_until_solved(start)
            search.find_working_mix(self._relaxed_mix)
            if search.is_solved and not only_input_order:
                self._economize(search)
        except OutOfTrialsError:
            self._is_finished = False
        self._other_trial_count += search.trial_count - 1
        self._failed_in_model += search.failed_mixes
        return search

    def _economize(self, search: MixSearch[None]) -> None:
        """Search longest where prices differ and a trial is cheap. Without prices, few mixes compete."""
        has_prices = not self._space.flat_price
        if has_prices or (self._is_small and not self._requirements.must_survive):
            has_forecast = has_prices and self._is_small
            search.economize(self._cost_bound or 0.0, forecast_orders=_FORECAST_ORDERS * has_forecast)
        else:
            search.economize_briefly()

    def _simulated(self, node_mix: Ints) -> SimulatedMix | None:
        """Return a mix if it works in the order of the input, or else with the further nodes that make it work."""
        if passed := self._mixes.passing(node_mix):
            return SimulatedMix(node_mix, *passed)
        with suppress(OutOfTrialsError):
            self._search.add_nodes_until_solved(node_mix)
        return self._best_simulated if self._best_simulated.works and self._search.best_mix.any() else None

    def _failure_despite(self, generous_mix: Ints) -> SimulatedMix | None:
        simulated = SimulatedMix(generous_mix, *self._mixes.simulate(generous_mix, self._decision_inspector))
        return None if simulated.works else simulated

    def _cheapest_in_one_order(self) -> SimulatedMix:
        search = self._search
        self._is_finished = True
        try:
            if not self._requirements.questions:
                search.find_working_mix(self._relaxed_mix)
                search.economize(self._cost_bound or 0.0, forecast_orders=1)
            elif not search.is_solved:
                search.find_fewest_nodes()
        except OutOfTrialsError:
            self._is_finished = False
            if not search.is_solved and self._may_have_plan():
                trials_text = plural(search.trial_count, "trial")
                raise UsageError(
                    f"the search stopped after {trials_text} without a plan, but one may exist",
                    hint="Run plan with a higher --trials limit.",
                ) from None
        return self._inspected(self._best_simulated)

    def _may_have_plan(self) -> bool:
        space = self._space
        if self._requirements.questions or any(map(space.is_unplaceable, self._best_simulated.trial.unscheduled)):
            return False
        return bool(self._bounds) or space.autoscales

    def _inspected(self, simulated: SimulatedMix) -> SimulatedMix:
        """Repeat a mix that leaves pods unscheduled to record their reasons, which the search skips for speed."""
        trial = simulated.trial
        if trial.unscheduled and not trial.failed and self._decision_inspector is not None and simulated.mix.any():
            return SimulatedMix(simulated.mix, *self._mixes.simulate(simulated.mix, self._decision_inspector))
        return simulated

    def _with_margin(self, cheapest: SimulatedMix) -> SimulatedMix | None:
        """Return a mix that holds in all orders the pods that `cheapest` holds in one. A loss needs all pods."""
        if not cheapest.works and (
            cheapest.trial.blocker or self._requirements.must_survive or not (self._is_small and cheapest.mix.any())
        ):
            return None
        self._mixes.excused = Counter(pod.workload for pod in cheapest.trial.unscheduled)
        firm = with_order_margin(cheapest, self._mixes, self._space.margins)
        return firm if firm is None or firm is cheapest else self._inspected(firm)

    def _result(self, chosen: SimulatedMix, tight: SimulatedMix, *, is_firm: bool) -> NodePlanResult:
        """Describe a mix. If `tight` is cheaper, it has failed in some order."""
        mix, trial, simulation_result = chosen
        samples = self._space.sample_cluster
        baseline_trial = self._baseline.trial
        cost = self._cost_of(chosen)
        unplaceable_pods = list(filter(self._space.is_unplaceable, trial.unscheduled))
        bound = self._cost_bound
        return NodePlanResult(
            columns=samples.columns,
            mix=tuple(mix.tolist()),
            cost=cost,
            # A plan below the bound has freed capacity in a way that the relaxation does not know.
            lower_bound=None if unplaceable_pods or bound is None or bound > cost + _TOLERANCE else min(bound, cost),
            simulation=simulation_result,
            unscheduled_pods=trial.unscheduled,
            unplaceable_pods=unplaceable_pods,
            failed=trial.failed,
            blocker=trial.blocker,
            trials=self._search.trial_count + self._other_trial_count,
            search_finished=self._is_finished,
            unusable_nodes=samples.unusable_nodes(trial.pods),
            obstacles=samples.obstacles(
                [*baseline_trial.unscheduled, *trial.pods_for_new_nodes], (mix > 0) & chosen.works
            ),
            unscheduled_without_new_nodes=baseline_trial.unscheduled,
            failed_domains_without_new_nodes=baseline_trial.failed,
            holds_in_all_orders=is_firm,
            tight_cost=self._cost_of(tight) if self._cost_of(tight) < cost else None,
            losses=self._judge_for_report(simulation_result),
            failed_mixes=self._failed_mixes() if chosen.works and mix.any() else (),
        )

    def _failed_mixes(self) -> list[FailedMix]:
        """Return the simulation without new nodes, the other simulations, and then the trials in the model."""
        if self._requirements.questions:
            return []
        _, trial, result = self._baseline
        without_nodes, *simulated = self._search.failed_mixes
        first = [
            FailedMix(without_nodes.mix, failure.pending, failure.failed, failure.shortages)
            for failure in trial.failures
        ] or [replace(without_nodes, shortages=shortages_by_pod(trial.unscheduled, result.session))]
        return [*first, *simulated, *self._mixes.rare_failures, *self._failed_in_model]

    def _judge_for_report(self, planned: SimulationResult) -> LossJudge | None:
        """Keep the losses that nothing requires from repeating a large plan in all its orders a second time."""
        judge = self._mixes.judges.get(planned)
        if judge and not (self._is_small or self._requirements.must_survive):
            judge.budget = OrderBudget(None, is_empty=True)
        return judge
