"""Search for the cheapest mix of new nodes that passes a trial, be that a simulation or the packing model.

Start from the relaxation's solution, and add nodes until a trial succeeds. Then try the cheaper mixes that a forecast
favors, and remove and replace nodes step by step.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from math import inf
from typing import Final, Generic, Protocol, TypeVar

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.observer import Observer
from kschedctl.whatif.node_planning import mix_proposals
from kschedctl.whatif.node_planning.evolutionary_search import EvolutionarySearch
from kschedctl.whatif.node_planning.lower_bound import meets_requirements
from kschedctl.whatif.node_planning.mix_space import MixSpace
from kschedctl.whatif.node_planning.mix_trials import MixTrial
from kschedctl.whatif.node_planning.requirements import FailedMix

_NO_DEFICIT: Final = (0, 0)
_TOLERANCE: Final = 1e-5
_NEAR_MISS_PODS: Final = 2
"""A mix that leaves at most this many pods unscheduled is worth adding a node to."""
_MAX_SINGLE_TYPE_TRIALS: Final = 5
_SAVING_TARGETS: Final = (0.15, 0.06, 0.02, 0.001)
"""The shares of the cost that a step tries to save."""
_NODES_IN_LARGE_MIX: Final = 34
"""From this size, a node is under 3%. Orders differ by more, so the verification would add such a node again."""
_TRIALS_PER_FORECAST: Final = 2
_MARGINS_PER_MIX: Final = 4
_MAX_MISSES: Final = 3
"""How many mixes in a row may fail against the forecast before the search stops relying on it."""
_MIN_GAIN: Final = 0.02
_MAX_TRIALS_WITHOUT_GAIN: Final = 12
"""The search ends after this many trials without that gain, or after a sixteenth of the limit if that is more."""


_ResultT_co = TypeVar("_ResultT_co", covariant=True)
_ResultT = TypeVar("_ResultT")


class MixTester(Protocol[_ResultT_co]):
    """Tries mixes for a search."""

    def __call__(self, node_mix: Ints, /) -> tuple[MixTrial, _ResultT_co]:
        """Return the pods that a mix leaves without a node, and whatever else the caller wants of the best mix."""


class OutOfTrialsError(Exception):
    """The search has reached the limit on its trials."""


class MixSearch(Generic[_ResultT]):
    """One search. Its methods raise `OutOfTrialsError`, after which the best mix so far stands.

    Args:
        space: The mixes.
        tester: Tries a mix.
        baseline: What it returns for the mix without nodes.
        observer: Receives progress updates.
        max_trials: The most mixes to try, including the one without nodes.
        is_monotonic: Whether a part of a mix that fails is taken to fail too. In one order, it may be lucky.

    Attributes:
        best_mix: The cheapest mix that works, or else the one that leaves the fewest pods unscheduled.
        best_result: What the `tester` has returned for it.
    """

    def __init__(
        self,
        space: MixSpace,
        tester: MixTester[_ResultT],
        baseline: tuple[MixTrial, _ResultT],
        observer: Observer,
        max_trials: int,
        *,
        is_monotonic: bool = False,
    ) -> None:
        self._space = space
        self._tester = tester
        self._is_monotonic = is_monotonic
        self._observer = observer
        self._max_trials = max_trials
        self._max_trials_without_gain = max(space.requirements.max_trials // 16, _MAX_TRIALS_WITHOUT_GAIN)
        self.best_mix: Ints = np.zeros(len(space.prices), np.int64)
        baseline_trial, self.best_result = baseline
        self._trials_by_mix = {self.best_mix.tobytes(): baseline_trial}
        self._failed_mixes = [self.best_mix]
        self._start_mixes: Sequence[Ints] = ()

    @property
    def trial_count(self) -> int:
        """The number of mixes that were tried."""
        return len(self._trials_by_mix)

    @property
    def failed_mixes(self) -> list[FailedMix]:
        """The mixes that have left pods without a node, in the order in which they were tried."""
        trials = ((mix, self._trials_by_mix[mix.tobytes()]) for mix in self._failed_mixes)
        return [FailedMix(tuple(mix.tolist()), trial.unscheduled, trial.failed) for mix, trial in trials]

    def find_fewest_nodes(self) -> None:
        """Add nodes to none until the `questions` of the requirements succeed, and drop those that are spare."""
        self.add_nodes_until_solved(self.best_mix, max_attempts=None)
        while not self._space.requirements.keeps_margin and self.best_mix.sum() > 1 and self._remove_nodes():
            pass

    def find_working_mix(self, relaxed_solution: Ints) -> None:
        """Add nodes until a mix works, unless one does."""
        if self.is_solved:
            return
        if self._space.autoscales:
            self.add_nodes_until_solved(self.best_mix)
        relaxed_mix = self.best_mix if self.is_solved else self._space.spread_over_zones(relaxed_solution)
        if self._deficit(relaxed_mix) != _NO_DEFICIT:
            self._try_single_types(relaxed_mix)
            self._start_mixes = self._failed_mixes[1:3]
            if not self.is_solved or self._is_nearly_solved(relaxed_mix):
                self.add_nodes_until_solved(relaxed_mix)
            if not self.is_solved:
                self.add_nodes_until_solved(self.best_mix, max_attempts=None)

    def economize(self, cost_bound: float, *, forecast_orders: int) -> None:
        """Look for cheaper mixes, until one costs `cost_bound` or trials stop paying off.

        With `forecast_orders`, first try the mixes that a forecast of so many orders favors.
        """
        if self.is_solved and not self.best_mix.any():
            return
        # Without prices, the last savings are in node size, which random variation is slow to find.
        is_reliable = forecast_orders and self.is_solved and self._follow_forecast(cost_bound, forecast_orders)
        if not is_reliable or self._space.flat_price or forecast_orders > 1:
            for start_mix in filter(self._is_nearly_solved, reversed(self._start_mixes)):
                for zone_shifted_mix in mix_proposals.zone_shifted_mixes(
                    self._space.full_problem, start_mix, self._space.zone_by_column
                ):
                    self._try_next_mix([zone_shifted_mix])
            if self.is_solved:
                self._reduce_cost(cost_bound)
        while self._remove_nodes():
            pass

    def economize_briefly(self) -> None:
        """Try each kind of saving once, and remove spare nodes. The relaxation cannot resize nodes for a loss."""
        must_survive = self._space.requirements.must_survive
        if (fewer_nodes := self.best_mix.sum() // _NODES_IN_LARGE_MIX + 1) > 1 and not must_survive:
            while self._try_next_mix(self._cheaper_mixes(0, fewer_nodes), repairs_near_miss=False):
                pass
            return
        for saving in _SAVING_TARGETS if self.best_mix.any() and not must_survive else ():
            while self._try_next_mix(self._cheaper_mixes(saving)) and saving >= _SAVING_TARGETS[1]:
                pass
        while self._remove_nodes() or self._merge_nodes():
            pass

    def _merge_nodes(self) -> bool:
        """Try one of the largest nodes of a zone in place of two smaller ones, and return whether that works."""
        space = self._space
        is_open = mix_proposals.remaining_node_allowance(space.full_problem, self.best_mix) > 0
        one_of = np.eye(len(space.prices), dtype=np.int64)
        for column in np.flatnonzero(self.best_mix > 1):
            is_larger = (space.zone_by_column == space.zone_by_column[column]) & (space.prices > space.prices[column])
            for larger in sorted(np.flatnonzero(is_larger & is_open), key=lambda other: -space.prices[other])[:2]:
                if self._try_next_mix([self.best_mix - 2 * one_of[column] + one_of[larger]]):
                    return True
        return False

    def _try_single_types(self, node_mix: Ints) -> None:
        """Size fleets of one type for the load of a trial, counting pods again each time that they fail."""
        pods_for_new_nodes = list(self.trial(node_mix).pods_for_new_nodes)
        for _ in range(_MAX_SINGLE_TYPE_TRIALS):
            problem = mix_proposals.with_fragmentation_waste(self._space.packing_problem(pods_for_new_nodes))
            candidate_mixes = map(self._space.spread_over_zones, mix_proposals.single_type_mixes(problem))
            untried_mix = next(filter(self._is_untried, candidate_mixes), None)
            if untried_mix is None or self._deficit(untried_mix) == _NO_DEFICIT:
                return
            pods_for_new_nodes += self.trial(untried_mix).worst_case_unscheduled

    @property
    def is_solved(self) -> bool:
        """Whether the best mix works for every pod that fits some node."""
        return self._deficit(self.best_mix) == _NO_DEFICIT

    def add_nodes_until_solved(self, node_mix: Ints, max_attempts: int | None = 2) -> None:
        """Add nodes until the mix works, costs more than one that does, or `max_attempts` additions do not help."""
        cost_limit = self._space.prices @ self.best_mix if self.is_solved else inf
        round_count = 0
        while self._space.prices @ node_mix < cost_limit and self._deficit(node_mix) != _NO_DEFICIT:
            demand_factor = 1 if self._repairs_one_loss(node_mix) else 1 + round_count // 3
            additions = self._space.larger_mixes(node_mix, self.trial(node_mix), demand_factor)
            larger_mixes = islice(additions, max_attempts)
            affordable_mixes = (mix for mix in larger_mixes if self._space.prices @ mix < cost_limit)
            improved_mix = next((mix for mix in affordable_mixes if self._improves(mix, node_mix)), None)
            if improved_mix is None:
                return
            node_mix = improved_mix
            round_count = round_count + 1

    def _repairs_one_loss(self, node_mix: Ints) -> bool:
        """Return whether the next nodes are for the worst loss alone. Many rounds then mean many pools."""
        return self._is_monotonic and bool(self.trial(node_mix).failed)

    def _improves(self, larger_mix: Ints, node_mix: Ints) -> bool:
        """Return whether more nodes leave fewer pods unscheduled, or repair a loss so that another one shows."""
        if self._deficit(larger_mix) < self._deficit(node_mix):
            return True
        before, after = ({pod.workload for pod in self.trial(mix).unscheduled} for mix in (node_mix, larger_mix))
        return self._repairs_one_loss(node_mix) and self._repairs_one_loss(larger_mix) and before.isdisjoint(after)

    def _reduce_cost(self, cost_bound: float) -> None:
        """Try large and small savings in turn, until the bound is reached or trials stop paying off."""
        last_gain_trial = len(self._trials_by_mix)
        trials_before = 0
        while (
            trials_before < len(self._trials_by_mix) < last_gain_trial + self._max_trials_without_gain
            and self._space.prices @ self.best_mix > cost_bound + _TOLERANCE
        ):
            trials_before = len(self._trials_by_mix)
            cost = self._variable_cost
            for saving in _SAVING_TARGETS:
                while self._try_next_mix(self._cheaper_mixes(saving)) and saving >= _SAVING_TARGETS[1]:
                    pass
            if self._variable_cost < cost * (1 - _MIN_GAIN):
                last_gain_trial = len(self._trials_by_mix)

    def _follow_forecast(self, cost_bound: float, order_count: int) -> bool:
        """Try the mixes that the forecast favors, and return whether it proved reliable."""
        if not self._space.long_running_pods or self._space.requirements.must_survive or self._space.autoscales:
            return False
        evolutionary_search = EvolutionarySearch(
            replace(self._space.sample_cluster.build_forecast(self._space.long_running_pods), order_count=order_count),
            self._space.packing_problem(self._space.long_running_pods),
            self._space.required_coverage,
        )
        if not evolutionary_search.generation_size(self.best_mix):
            return False
        rounds_without_gain = consecutive_misses = 0
        while (
            rounds_without_gain < self._max_trials_without_gain // 4
            and self._space.prices @ self.best_mix > cost_bound + _TOLERANCE
        ):
            for node_mix in (*self._failed_mixes[1:], self.best_mix):
                evolutionary_search.record_result(node_mix, sum(self._deficit(node_mix)))
            cost = self._variable_cost
            for node_mix in evolutionary_search.propose(self.best_mix)[:_TRIALS_PER_FORECAST]:
                works = self._deficit(node_mix) == _NO_DEFICIT or (order_count > 1 and self._add_margin(node_mix))
                consecutive_misses = 0 if works else consecutive_misses + 1
                if not consecutive_misses:
                    break
            if consecutive_misses > _MAX_MISSES:
                return False
            rounds_without_gain = 0 if self._variable_cost < cost * (1 - _MIN_GAIN) else rounds_without_gain + 1
        self._remove_nodes()
        # A forecast that is far too pessimistic has hidden cheaper mixes.
        return evolutionary_search.forecast_pending(self.best_mix) <= len(self._space.long_running_pods) / 10

    def _add_margin(self, node_mix: Ints) -> bool:
        """Return whether a mix that fails in some orders is the best so far with one more node."""
        for larger_mix in islice(self._space.margins(node_mix, self.trial(node_mix)), _MARGINS_PER_MIX):
            if self._cost_sort_key(larger_mix) < self._cost_sort_key(self.best_mix):
                self.trial(larger_mix)
                if self.best_mix is larger_mix:
                    return True
        return False

    def _remove_nodes(self) -> bool:
        """Try without one node of each column, most expensive first, and return whether any could go."""
        columns = sorted(np.flatnonzero(self.best_mix), key=lambda column: -self._space.prices[column])
        removals = [
            self._try_next_mix([self.best_mix - (np.arange(len(self.best_mix)) == column)]) for column in columns
        ]
        return any(removals)

    @property
    def _variable_cost(self) -> float:
        return float((self._space.prices - self._space.flat_price) @ self.best_mix)

    def _cheaper_mixes(self, saving_fraction: float, fewer_nodes: int = 0) -> Iterator[Ints]:
        """Yield cheaper mixes, skipping those that offer no more in any zone than one that failed."""
        problem = self._space.packing_problem(self.trial(self.best_mix).pods_for_new_nodes)
        node_capacity = problem.room.T[problem.request.any(axis=0)]
        # The same capacity in larger nodes is a better offer.
        offers = np.vstack([node_capacity, node_capacity**2, problem.most])
        offers = np.vstack(
            [offers * (self._space.zone_by_column == zone) for zone in range(len(self._space.zone_names))]
        )
        failed_capacities = np.array(self._failed_mixes) @ offers.T
        max_cost = float(self._space.prices @ self.best_mix) - saving_fraction * self._variable_cost
        max_cost -= fewer_nodes * self._space.flat_price
        near_misses = [
            mix
            for mix in self._failed_mixes
            if sum(self._deficit(mix)) <= _NEAR_MISS_PODS and self._space.prices @ mix < max_cost
        ]
        for mix in mix_proposals.cheaper_mixes(
            problem,
            self._space.required_coverage,
            [self.best_mix, *near_misses[-1:]],
            self._space.zone_by_column,
            max_cost,
        ):
            if not (offers @ mix <= failed_capacities).all(axis=1).any():
                yield mix

    def _cost_sort_key(self, node_mix: Ints) -> tuple[float, int]:
        return round(float(self._space.prices @ node_mix), 12), int(node_mix.sum())

    def _is_nearly_solved(self, node_mix: Ints) -> bool:
        return len(self.trial(node_mix).worst_case_unscheduled) < len(self.trial(node_mix).pods) / 4

    def _is_untried(self, node_mix: Ints) -> bool:
        return node_mix.tobytes() not in self._trials_by_mix

    def _try_next_mix(self, candidate_mixes: Iterable[Ints], *, repairs_near_miss: bool = True) -> bool:
        """Try the first new mix that the relaxation allows, and return whether it is the best so far."""
        for node_mix in filter(self._is_untried, candidate_mixes):
            if self._is_monotonic and (node_mix <= np.array(self._failed_mixes)).all(axis=1).any():
                continue
            if not self.is_solved or (
                meets_requirements(self._space.required_coverage @ node_mix)
                and self._cost_sort_key(node_mix) < self._cost_sort_key(self.best_mix)
            ):
                previous_best_mix = self.best_mix
                if (
                    sum(self._deficit(node_mix)) <= _NEAR_MISS_PODS
                    and repairs_near_miss
                    and self.is_solved
                    and not self._repairs_one_loss(node_mix)
                ):
                    self.add_nodes_until_solved(node_mix, max_attempts=1)
                return self.best_mix is not previous_best_mix
        return False

    def _deficit(self, node_mix: Ints) -> tuple[float, float]:
        """Count the placeable pods left unscheduled: without failures, and summed over all required failures."""
        mix_trial = self.trial(node_mix)
        unscheduled_count = sum(not self._space.is_unplaceable(pod) for pod in mix_trial.unscheduled)
        if mix_trial.blocker:
            return 0, inf
        if mix_trial.failed:
            return 0, unscheduled_count * mix_trial.weight
        return unscheduled_count and (unscheduled_count + mix_trial.held_back) * mix_trial.weight, 0

    def trial(self, node_mix: Ints) -> MixTrial:
        """Try a mix once, and keep it if it is the best so far."""
        if self._is_untried(node_mix):
            if self.trial_count >= self._max_trials:
                raise OutOfTrialsError
            self._observer.progress("mixes tried", self.trial_count, None)  # most searches end long before the limit
            self._trials_by_mix[node_mix.tobytes()], result = self._tester(node_mix)
            if self._deficit(node_mix) != _NO_DEFICIT:
                self._failed_mixes.append(node_mix)
            new_rank = self._deficit(node_mix), self._cost_sort_key(node_mix)
            if new_rank < (self._deficit(self.best_mix), self._cost_sort_key(self.best_mix)):
                self.best_mix = node_mix
                self.best_result = result
        return self._trials_by_mix[node_mix.tobytes()]
