"""Find how many nodes of each type a pool needs, and rank the types.

Each type first gets an estimate, from the packing model or else from one order of events. Only the best is then
verified in all orders. If it fails there, it gets more nodes and competes again. The search ends when a verified type
is ahead of all estimates.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from math import ceil, inf
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.errors import UsageError
from kschedctl.objects.text.phrases import format_names
from kschedctl.observer import SILENT, Observer
from kschedctl.whatif.changes.pool_types import PoolType, architecture
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.node_planning.bisection import (
    count_step,
    first_passing,
    last_passing,
    passing_between,
    spare_count,
)
from kschedctl.whatif.node_planning.count_search import CountSearch
from kschedctl.whatif.node_planning.estimated_risk import FEW_ORDERS, MANY_ORDERS, EstimatedRisk
from kschedctl.whatif.node_planning.pool_options import MAX_KEPT_CHECKS, PoolOptions
from kschedctl.whatif.node_planning.proposed_counts import CountEstimator
from kschedctl.whatif.node_planning.replacement_check import PoolProblem
from kschedctl.whatif.node_planning.survival_check import SurvivalCheck
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance

_MIN_COMPARED_TYPES: Final = 10
"""Beyond these, a type is simulated only if it could be the best."""
_MAX_SINGLE_RAISES: Final = 3
"""How often a type that fails its verification gets a few more nodes, before its count is searched in all orders."""

_FindProblem = Callable[[SurvivalCheck], PoolProblem | None]


class TypeResult(Struct, frozen=True):
    """The result for one node type.

    Attributes:
        change: The replacement, with its count.
        pool_type: The type.
        fits: Whether it passes, at least in some orders of events or at one end of an estimate.
        cost: The hourly cost of the pool's nodes, if it is known.
        limit: What fails with this count, or else with one node fewer. None if that was not tried.
        doubt: What a pass depends on. Empty if it is firm.
        is_verified: Whether it was tried in all orders of events. Otherwise, its count is an estimate.
        is_by_requests: Whether its count is from the packing model, so that nothing was simulated.
    """

    change: ReplacePool
    pool_type: PoolType
    fits: bool
    cost: float | None
    limit: PoolProblem | None
    doubt: str
    is_verified: bool = False
    is_by_requests: bool = False

    @property
    def count(self) -> int:
        """The number of nodes."""
        return self.change.count or 0


class ReplacementSearch:
    """Chooses among the `options` of a pool that must survive some failures, and may cost at most `max_cost`.

    Attributes:
        keeps_today: Whether `survival` stands for today's safety, which a swap keeps by itself.
        uses_model: Whether the packing model proposes the counts.
        skipped: The types that were not compared, each with the reason.
        check: Returns the check of a type's name and a count.
    """

    def __init__(
        self,
        options: PoolOptions,
        survival: FailureTolerance,
        max_cost: float | None = None,
        *,
        keeps_today: bool = False,
        uses_model: bool = False,
    ) -> None:
        self.uses_model = uses_model
        self.keeps_today = keeps_today
        self.options = options
        self.survival = survival
        self.skipped: dict[str, str] = {}
        self.check = lru_cache(MAX_KEPT_CHECKS)(self._new_check)
        self._max_cost = max_cost
        self._observer = SILENT
        self._tried: set[tuple[str, int]] = set()
        self._raises = Counter[str]()
        self._estimators: dict[str, CountEstimator] = {}
        self._overhead = 1.0
        """How many nodes the last type needed for each one that its requests fill. The next type starts from that."""

    @property
    def trials(self) -> int:
        """The number of combinations of type and count that were simulated."""
        return len(self._tried)

    def _new_check(self, type_name: str, count: int) -> SurvivalCheck:
        self._tried.add((type_name, count))
        is_swap = self.keeps_today and self.options.is_swap(type_name, count)
        check = self.options.check(type_name, count)
        check.observer = self._observer
        return SurvivalCheck(check, self.survival, is_swap=is_swap)

    def min_count(self, pool_type: PoolType) -> int:
        """Return the smallest count to try."""
        return self.options.min_safe_count(pool_type) if self.keeps_today else self.options.min_count(pool_type)

    def run(self, max_trials: int, observer: Observer) -> list[TypeResult]:
        """Return the result of each type. The best comes first. Only that is verified.

        Raises:
            UsageError: No type was found that the pool can use.
        """
        self._observer = observer
        request = self.options.request
        if request.count is not None:
            return [self._result(request.node_type, request.count, None, in_all_orders=True)]
        results = self.estimates(max_trials, observer)
        self._verify_best(results, observer)
        return results

    def _verify_best(self, results: list[TypeResult], observer: Observer) -> None:
        while not results[0].is_verified:
            observer.progress("node types verified", sum(result.is_verified for result in results), len(results))
            results[0] = self._verify(results[0])
            results.sort(key=self._rank)

    def run_for_saving(self, other_types: Sequence[PoolType], max_trials: int, observer: Observer) -> list[TypeResult]:
        """Like `run`, among some types and the pool's own. The best is verified only if it `is_cheaper_move`."""
        self._observer = observer
        own_types = filter(self.options.is_present, self.options.catalog)
        results = self.estimates(max_trials, observer, among=[*own_types, *other_types])
        while not results[0].is_verified and any(map(self.is_cheaper_move, results)):
            # Fewer of the pool's own nodes must keep their margin in the model before they beat a move.
            if not (self.is_cheaper_move(results[0]) or results[0].is_by_requests):
                break
            results[0] = self._verify(results[0])
            results.sort(key=self._rank)
        return results

    def is_cheaper_move(self, result: TypeResult) -> bool:
        """Return whether a result has another type, leaves no doubt, and costs less than the pool does."""
        options = self.options
        is_move = bool(result.change.node_type) and not options.is_present(result.pool_type)
        is_cheaper = result.cost is not None and result.cost < (options.cost_of(options.members) or 0)
        return is_move and is_cheaper and result.fits and not result.doubt

    def estimates(
        self, max_trials: int, observer: Observer, *, only_best: bool = False, among: Sequence[PoolType] = ()
    ) -> list[TypeResult]:
        """Return an estimate for each type, the best first. No further type is started after `max_trials`.

        With `only_best`, a type is skipped if its count by requests alone costs more than the best so far.
        `among` replaces the catalogue's types.

        Raises:
            UsageError: No type was found that the pool can use.
        """
        options = self.options
        request = options.request
        candidates = [options.types.get(request.node_type)] if request.node_type else among or options.catalog
        min_types = 1 if only_best else _MIN_COMPARED_TYPES
        results: list[TypeResult] = []
        candidates = sorted(candidates or [options.types.get("")], key=options.promise)
        if self.survival.is_required:  # the present type moves the fewest pods, and shows how much must be spare
            candidates.sort(key=lambda pool_type: not options.is_present(pool_type))
        for index, pool_type in enumerate(candidates):
            observer.progress("node types", index, len(candidates))
            is_wanted = len(results) < min_types or self._could_beat(pool_type, results[0], is_guess=only_best)
            if not options.pool.zones_for(pool_type):
                self.skipped[pool_type.name] = f"not offered in the zones of pool {request.pool}"
            elif not is_wanted:
                self.skipped[pool_type.name] = f"cannot be a better choice than {results[0].pool_type.name}"
            elif self.trials >= max_trials:
                self.skipped[pool_type.name] = "beyond --trials"
            else:
                results.append(self._proposed(pool_type) or self._estimate(pool_type))
                results.sort(key=self._rank)
        if not results:
            message = f"no zone of pool {request.pool} offers {format_names(list(self.skipped))}"
            raise UsageError(message, hint="Check the zones in the catalogue.")
        if present := self._present_nodes():
            results = sorted([present, *results], key=self._rank)
        return results

    def _present_nodes(self) -> TypeResult | None:
        """Return the fewest of the pool's own nodes that pass, if no type stands for them. A move must beat that."""
        options = self.options
        is_covered = any(map(options.is_present, options.catalog))
        if options.request.node_type or is_covered or options.cost_of(options.members) is None:
            return None

        def problem_with(count: int) -> PoolProblem | None:
            return _any_doubt(self.check("", count))

        if problem_with(len(options.members)):
            return None
        lowest = min(self.min_count(options.types.get("")), len(options.members))
        count = last_passing(problem_with, len(options.members), lowest)
        return self._result("", count, problem_with(count - 1) if count > lowest else None, in_all_orders=True)

    def _could_beat(self, pool_type: PoolType, best: TypeResult, *, is_guess: bool) -> bool:
        if not best.fits or best.doubt or self._is_too_expensive(best):
            return True
        count = self._first_guess(pool_type) if is_guess else self.options.least_count(pool_type)
        is_cheaper = self.options.expense(pool_type, count) < self.options.expense(best.pool_type, best.count)
        return is_cheaper and not self.options.changes_architecture(pool_type)

    def _proposed(self, pool_type: PoolType) -> TypeResult | None:
        """Find the fewest nodes in the model. Return None if only a simulation can tell what is wrong."""
        if not (self.uses_model and pool_type.name):
            return None
        self._estimators[pool_type.name] = CountEstimator(self.options, pool_type, self.survival)
        lowest = self.min_count(pool_type)
        start = self._first_guess(pool_type, self._overhead)
        search = self._search_near(pool_type, start)
        if (count := search.fewest(start)) is None:
            return None
        if count > lowest:
            self._overhead = count / max(self.options.count_by_requests(pool_type), 1)
        return self._from_model(pool_type, count, search.limit(count, FEW_ORDERS))

    def _search_near(self, pool_type: PoolType, count: int) -> CountSearch:
        """Return a search whose steps lead to a count."""
        step = count_step(count)
        highest = count + max(self._most_to_try(pool_type, count) - count, 0) // step * step
        return CountSearch(partial(self._risk, pool_type), min(self.min_count(pool_type), count), highest, step)

    def _risk(self, pool_type: PoolType, orders: int, count: int) -> EstimatedRisk | None:
        risk = self._estimators[pool_type.name].risk(count, orders)
        is_swap = self.keeps_today and self.options.is_swap(pool_type.name, count)
        return None if risk and is_swap and risk.event is not DisruptionKind.DRAIN else risk

    def _from_model(self, pool_type: PoolType, count: int, risk: EstimatedRisk | None) -> TypeResult:
        limit = PoolProblem(risk.text, estimate=risk) if risk else None
        return replace(self._assumed_to_fit(pool_type, count, limit), is_by_requests=True)

    def _with_margin(self, proposed: TypeResult) -> TypeResult:
        """Raise a proposal until it passes many orders. The simulation may lower one that the model is sure of."""
        pool_type = proposed.pool_type
        search = self._search_near(pool_type, proposed.count)
        count = search.raised(proposed.count, MANY_ORDERS) or proposed.count
        risk = search.limit(count, MANY_ORDERS)
        if risk and spare_count(count) and (larger := self._next_count(pool_type, count)) > count:
            return replace(self._from_model(pool_type, larger, risk), is_by_requests=False)
        if count > proposed.count:
            return self._from_model(pool_type, count, risk)
        if risk and risk.needs_bad_luck:
            return replace(self._from_model(pool_type, count, risk), is_by_requests=False)
        return self._estimate(pool_type, count)

    def _next_count(self, pool_type: PoolType, count: int) -> int:
        """Add a step. A large pool gets even zones, or the orders would differ in their nodes, and share no arrays."""
        zone_count = len(self.options.pool.zones_for(pool_type)) if spare_count(count) else 1
        return min(ceil((count + count_step(count)) / zone_count) * zone_count, self.options.max_count(pool_type))

    def _most_to_try(self, pool_type: PoolType, start: int) -> int:
        return min(2 * start + self.min_count(pool_type), self.options.max_count(pool_type))

    def _estimate(self, pool_type: PoolType, proposed_count: int | None = None) -> TypeResult:
        """Find the fewest nodes that leave no doubt in one order. Few types need the general search for that."""
        options = self.options
        check = partial(self.check, pool_type.name)

        def problem_with(count: int) -> PoolProblem | None:
            trial = check(count).low
            if trial.replacement.is_beyond_help:
                return None
            # Room for a failure is nearly always room for a restart.
            return trial.capacity_problem if self.survival.is_required else trial.problem

        lowest = self.min_count(pool_type)
        start = self._first_guess(pool_type, self._overhead)
        if proposed_count is not None:
            start = proposed_count
        elif self.survival.is_required and options.is_present(pool_type):
            start = min(len(options.members), options.max_count(pool_type))
        elif self.keeps_today and options.is_swap(pool_type.name, start):
            start = len(options.members)
        count = first_passing(problem_with, start, self._most_to_try(pool_type, start))
        if count is not None and check(count).low.replacement.is_beyond_help:
            return self._result(pool_type.name, count, None, in_all_orders=False)
        if count == start:
            count = last_passing(problem_with, start, lowest)
        if count is None or check(count).low.replacement.drain_problem or check(count).low.replacement.doubt:
            return self.fewest_nodes(pool_type.name, in_all_orders=False)
        if count > lowest:
            self._overhead = count / max(options.count_by_requests(pool_type), 1)
        return self._assumed_to_fit(pool_type, count, problem_with(count - 1) if count > lowest else None)

    def _verify(self, estimate: TypeResult) -> TypeResult:
        """Return the verified result of a type, or a better estimate."""
        pool_type = estimate.pool_type
        if estimate.is_by_requests:
            needs_margin = self.survival.is_required
            return self._with_margin(estimate) if needs_margin else self._estimate(pool_type, estimate.count)
        if (problem := _any_doubt(self.check(pool_type.name, estimate.count))) is None:
            return self._result(pool_type.name, estimate.count, estimate.limit, in_all_orders=True)
        if self.check(pool_type.name, estimate.count).replacement.drain_problem:  # more new nodes do not help
            return self.fewest_nodes(pool_type.name)
        self._raises[pool_type.name] += 1
        can_grow = estimate.fits and not estimate.doubt and estimate.count < self.options.max_count(pool_type)
        if can_grow and self._raises[pool_type.name] <= _MAX_SINGLE_RAISES:
            return self._assumed_to_fit(pool_type, self._next_count(pool_type, estimate.count), problem)
        return self.fewest_nodes(pool_type.name)

    def fewest_nodes(self, type_name: str, *, in_all_orders: bool = True) -> TypeResult:
        """Find the fewest nodes that may pass, and from there the fewest that leave no doubt."""
        check = partial(self.check, type_name)

        def move_problem(count: int) -> PoolProblem | None:
            return check(count).high.replacement.move_problem

        def problem_with(find_problem: _FindProblem, count: int) -> PoolProblem | None:
            return find_problem(check(count))

        pool_type = self.options.types.get(type_name)
        highest = self.options.max_count(pool_type)
        lowest = self.min_count(pool_type)
        count = _enough_nodes(move_problem, self._first_guess(pool_type), highest)
        limit = None
        if move_problem(count) is None:
            count = passing_between(move_problem, lowest - 1, count)
            # Beyond a spare node for each busy one and two for each zone, it is not the count that is wrong.
            highest = min(highest, 2 * max(count, len(self.options.members)) + 2 * lowest)
            for find_problem in _IN_ALL_ORDERS if in_all_orders else _IN_ONE_ORDER:
                if (enough := first_passing(partial(problem_with, find_problem), count, highest)) is None:
                    break
                count = enough
                limit = problem_with(find_problem, count - 1) if count > lowest else None
        return self._result(type_name, count, limit, in_all_orders=in_all_orders)

    def _first_guess(self, pool_type: PoolType, overhead: float = 1.0) -> int:
        count = max(self.min_count(pool_type), round(self.options.count_by_requests(pool_type) * overhead))
        return min(count, self.options.max_count(pool_type))

    def _assumed_to_fit(self, pool_type: PoolType, count: int, limit: PoolProblem | None) -> TypeResult:
        change = self.options.change(pool_type.name, count)
        return TypeResult(
            change, pool_type, True, self._cost(change, pool_type), limit, self._type_doubt(pool_type, count)
        )

    def _result(self, type_name: str, count: int, limit: PoolProblem | None, *, in_all_orders: bool) -> TypeResult:
        pool_type = self.options.types.get(type_name)
        change = self.options.change(type_name, count)
        check = self.check(type_name, count)
        cost = self._cost(change, pool_type)
        if problem := _certain_problem(check):
            return TypeResult(change, pool_type, False, cost, problem, "", is_verified=True)
        doubt = self._type_doubt(pool_type, count) or _doubt_text(check, in_all_orders=in_all_orders)
        return TypeResult(change, pool_type, True, cost, limit, doubt, in_all_orders)

    def _cost(self, change: ReplacePool, pool_type: PoolType) -> float | None:
        count = change.count or 0
        if pool_type.price is not None:
            return round(pool_type.price * count, 6)
        if change.node_type and all(other.price is None for other in self.options.catalog):
            return None
        moves = self.options.check(change.node_type, count).result.api_state.pool_moves
        return self.options.cost_of(next(move for move in moves if move.pool == change.pool).nodes)

    def _type_doubt(self, pool_type: PoolType, count: int) -> str:
        """Return the doubt that needs no simulation."""
        if self.options.exceeds_maximum(count):
            return f"over the pool's maximum of {self.options.autoscaler_maximum}"
        return f"needs {architecture(pool_type.labels)} images" if self.options.changes_architecture(pool_type) else ""

    def _is_too_expensive(self, result: TypeResult) -> bool:
        return self._max_cost is not None and (result.cost or 0) > self._max_cost

    def _rank(self, result: TypeResult) -> tuple[object, ...]:
        """Return a sort key. Of two types that cost the same, one that the pool already has saves the move."""
        shortfall = 0 if result.fits or result.limit is None else len(result.limit.pods)
        expense = self.options.expense(result.pool_type, result.count)
        kept_nodes = sum(map(result.pool_type.describes, self.options.members))
        if not result.change.node_type and result.cost is not None:
            expense = (result.cost,)
            kept_nodes = len(self.options.members)
        exceeded_limits = (self._is_too_expensive(result), self.options.exceeds_maximum(result.count))
        return not result.fits, shortfall, exceeded_limits, bool(result.doubt), expense, -kept_nodes


def _doubt_text(check: SurvivalCheck, *, in_all_orders: bool) -> str:
    if check.problem or check.low.problem:
        return "depends on the estimate"
    if in_all_orders and check.problem_in_any_order:
        return "depends on the order"
    return check.replacement.doubt.text if check.replacement.doubt else ""


def _certain_problem(check: SurvivalCheck) -> PoolProblem | None:
    fails_at_any_size = check.problem and check.high.problem
    return check.replacement.drain_problem or (check.problem if fails_at_any_size else None)


def _problem_in_one_order(check: SurvivalCheck) -> PoolProblem | None:
    return check.replacement.drain_problem or check.problem or check.low.problem


def _doubt_in_one_order(check: SurvivalCheck) -> PoolProblem | None:
    return check.replacement.move_problem or check.replacement.doubt or _problem_in_one_order(check)


def _possible_problem(check: SurvivalCheck) -> PoolProblem | None:
    return check.replacement.drain_problem or check.low.problem_in_any_order or check.problem_in_any_order


def _any_doubt(check: SurvivalCheck) -> PoolProblem | None:
    return check.replacement.move_problem or check.replacement.doubt or _possible_problem(check)


_IN_ONE_ORDER: Final = (_certain_problem, _problem_in_one_order, _doubt_in_one_order)
_IN_ALL_ORDERS: Final = (_certain_problem, _possible_problem, _any_doubt)
"""Ever stricter tests. A type gets the fewest nodes for the strictest one that it can pass."""


def _enough_nodes(problem_with: Callable[[int], PoolProblem | None], count: int, highest: int) -> int:
    """Double the count until the pods fit, or until that has twice left as many without a node."""
    best_count = count
    least_shortfall = inf
    while problem := problem_with(count):
        if (shortfall := sum(not is_daemon_set_pod(task.pod) for task in problem.pods)) < least_shortfall:
            least_shortfall = shortfall
            best_count = count
        if count >= min(highest, 4 * best_count):
            return best_count
        count = min(2 * count, highest)
    return count
