"""Find how many nodes of each type a pool needs, and rank the types."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace as replace_change
from functools import cache, cached_property
from math import ceil, inf
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.instance_types.estimates import allocatable_of
from kschedctl.errors import UsageError
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.observer import Observer
from kschedctl.products.accelerators import names_accelerator
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.pool_nodes import PoolNodes
from kschedctl.whatif.changes.pool_types import PoolType, PoolTypes, architecture, type_of
from kschedctl.whatif.changes.replace_pool import MAX_POOL_SIZE, ReplacePool
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.whatif.node_planning.replacement_check import PoolProblem, ReplacementCheck
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.simulate import SimulationSpec
from kschedctl.workloads.controllers import is_daemon_set_pod

_SIZES: Final = ("cpu", "memory")


class TypeResult(Struct, frozen=True):
    """The result for one node type.

    Attributes:
        change: The replacement, with its count.
        pool_type: The type.
        fits: Whether it passes, at least in some orders of events or at one end of an estimate.
        cost: The hourly cost of the pool's nodes, if it is known.
        limit: What fails with this count, or else with one node fewer. None if that was not tried.
        doubt: What a pass depends on. Empty if it is firm.
    """

    change: ReplacePool
    pool_type: PoolType
    fits: bool
    cost: float | None
    limit: PoolProblem | None
    doubt: str


class ReplacementSearch:
    """Completes the `request`, one of the changes of `spec`.

    Attributes:
        pool: The pool as it is.
        trials: The number of combinations of type and count that were simulated.
        skipped: The types that were not compared.
    """

    def __init__(
        self,
        session: Session,
        options: SchedulingOptions,
        spec: SimulationSpec,
        request: ReplacePool,
        survival: FailureTolerance,
    ) -> None:
        self._session = session
        self._options = options
        self._spec = spec
        self._request = request
        self._survival = survival
        self._before = ReplacementCheck(session, options, spec).before
        api_state = self._before.api_state
        self.pool = PoolNodes(api_state, request.pool)
        # Headroom has lowered the allocatable resources of the simulated nodes.
        self.members = [api_state.loaded.find(Node, node.name) or node for node in self.pool.members]
        self._types = PoolTypes(self.members, api_state.loaded.nodes, api_state.instance_types)
        self._catalog = list(map(self._types.get, self._types.names))
        self._usage = Utilization.from_cluster(self._before.session.cluster).total(
            {node.name for node in self.members}
        )
        self.trials = 0
        self.skipped: list[str] = []

    def check(self, change: ReplacePool) -> ReplacementCheck:
        """Return the check of one answer to the request."""
        changes = [change if other is self._request else other for other in self._spec.changes]
        spec = replace(self._spec, changes=changes)
        return ReplacementCheck(self._session, self._options, spec, self._survival, self._before)

    def run(self, max_trials: int, observer: Observer) -> list[TypeResult]:
        """Return the result of each type, the best first. No further type is started after `max_trials`.

        Raises:
            UsageError: No type was found that the pool can use.
        """
        request = self._request
        if request.count is not None:
            self.trials += 1
            return [self._result(request, self._types.get(request.node_type), self.check(request), None)]
        candidates = [self._types.get(request.node_type)] if request.node_type else self._catalog
        results: list[TypeResult] = []
        for pool_type in sorted(candidates or [self._types.get("")], key=self._promise):
            observer.progress("node types", len(results), len(candidates))
            if self.trials < max_trials and self.pool.zones_for(pool_type):
                results.append(self.fewest_nodes(pool_type.name))
            else:
                self.skipped.append(pool_type.name)
        if not results:
            message = f"no zone of pool {request.pool} offers {format_names(self.skipped)}"
            raise UsageError(message, hint="Check the zones in the catalogue.")
        return sorted(results, key=self._rank)

    def cost_of(self, nodes: Sequence[Node]) -> float | None:
        """Return the hourly cost of running nodes, if the catalogue prices them all."""
        prices = [price for price in map(self.price_of, nodes) if price is not None]
        return round(sum(prices), 6) if len(prices) == len(nodes) else None

    def price_of(self, node: Node) -> float | None:
        """Return the price of a node's type, or without a label, of a type of its size."""
        for pool_type in self._catalog:
            if pool_type.describes(node) or (not type_of(node) and pool_type.resources == allocatable_of(node)):
                return pool_type.price
        return None

    def fewest_nodes(self, type_name: str) -> TypeResult:
        """Find the fewest nodes that pass in one order, and then the fewest that leave no doubt."""

        @cache
        def check(count: int) -> ReplacementCheck:
            self.trials += 1
            return self.check(replace_change(self._request, node_type=type_name, count=count))

        pool_type = self._types.get(type_name)
        highest = self.max_count(pool_type)
        lowest = min(len(self.pool.zones_for(pool_type)), highest)
        start = min(max(lowest, self._count_by_requests(pool_type)), highest)
        count = _enough_nodes(lambda size: check(size).at("high").move_problem, start, highest)
        limit = None
        if check(count).at("high").move_problem is None:
            count = _bisect(lambda size: not check(size).at("high").move_problem, lowest - 1, count)
            # Beyond a spare node for each busy one and two for each zone, it is not the count that is wrong.
            highest = min(highest, 2 * max(count, len(self.members)) + 2 * lowest)
            for problem_of in (_certain_problem, _possible_problem, _any_doubt):
                if (enough := _first_passing(check, problem_of, count, highest)) is None:
                    break
                count = enough
                limit = problem_of(check(count - 1)) if count > lowest else None
        change = replace_change(self._request, node_type=type_name, count=count)
        return self._result(change, pool_type, check(count), limit)

    def max_count(self, pool_type: PoolType) -> int:
        """Return the largest count that is sure to keep to the catalogue's limit on new nodes."""
        if pool_type.max_nodes is None:
            return MAX_POOL_SIZE
        is_offered = self.pool.zones_for(pool_type) == self.pool.zones_for(replace(pool_type, zones=()))
        kept_count = len(self.members) if is_offered and all(map(pool_type.describes, self.members)) else 0
        return min(pool_type.max_nodes + kept_count, MAX_POOL_SIZE)

    def _result(
        self, change: ReplacePool, pool_type: PoolType, check: ReplacementCheck, limit: PoolProblem | None
    ) -> TypeResult:
        move = next(move for move in check.result.api_state.pool_moves if move.pool == change.pool)
        cost = self.cost_of(move.nodes) if pool_type.price is None else round(pool_type.price * len(move.nodes), 6)
        if problem := _certain_problem(check):
            return TypeResult(change, pool_type, False, cost, problem, "")
        return TypeResult(change, pool_type, True, cost, limit, self._doubt(pool_type, check))

    def _doubt(self, pool_type: PoolType, check: ReplacementCheck) -> str:
        if self._changes_architecture(pool_type):
            return f"needs {architecture(pool_type.labels)} images"
        if check.problem or check.at("low").problem:
            return "depends on the estimate"
        if check.problem_in_any_order:
            return "depends on the order"
        return check.doubt.text if check.doubt else ""

    def _changes_architecture(self, pool_type: PoolType) -> bool:
        return architecture(pool_type.labels) not in {architecture(node.metadata.labels) for node in self.members}

    def _count_by_requests(self, pool_type: PoolType) -> int:
        resources = pool_type.allocatable()
        counts = (
            ceil(usage.requested / size) for name, usage in self._usage.items() if (size := _size(resources, name))
        )
        return max(counts, default=1)

    def _expense(self, pool_type: PoolType, count: int) -> tuple[float, ...]:
        """Without a price, prefer no accelerator, and then the least CPU and memory in relation to today."""
        if pool_type.price is not None:
            return (round(pool_type.price * count, 6),)
        resources = pool_type.allocatable()
        has_accelerator = any(names_accelerator(name) and _size(resources, name) for name in resources)
        today = allocatable_of(self.members[0])
        return has_accelerator, sum(count * _size(resources, name) / (_size(today, name) or inf) for name in _SIZES)

    def _promise(self, pool_type: PoolType) -> tuple[object, ...]:
        """Order a long list by a guess, since the search may not reach its end."""
        resources = pool_type.allocatable("high")
        count = max(self._count_by_requests(pool_type), len(self.pool.zones_for(pool_type)))
        is_too_small = any(amount > _size(resources, name) for name, amount in self._largest_requests.items())
        return is_too_small, self._changes_architecture(pool_type), self._expense(pool_type, count), pool_type.name

    @cached_property
    def _largest_requests(self) -> dict[str, int]:
        cluster = self._before.session.cluster
        pod_ids = [pod_id for node in self.members for pod_id in cluster.usage.pods[cluster.nodes.row_of[node.name]]]
        requests = cluster.pods.classes.requests[cluster.pods.pod_class[pod_ids]]
        return dict(zip(cluster.resources.names, requests.max(axis=0, initial=0).tolist(), strict=False))

    def _rank(self, result: TypeResult) -> tuple[object, ...]:
        """Of two types that cost the same, one that the pool already has saves the move."""
        pool_type = result.pool_type
        shortfall = 0 if result.fits or result.limit is None else len(result.limit.pods)
        expense = self._expense(pool_type, result.change.count or 0)
        return not result.fits, shortfall, bool(result.doubt), expense, -sum(map(pool_type.describes, self.members))


def _certain_problem(check: ReplacementCheck) -> PoolProblem | None:
    return check.drain_problem or (check.at("high").problem and check.problem)


def _possible_problem(check: ReplacementCheck) -> PoolProblem | None:
    return check.drain_problem or check.problem or check.at("low").problem_in_any_order or check.problem_in_any_order


def _any_doubt(check: ReplacementCheck) -> PoolProblem | None:
    return check.move_problem or check.doubt or _possible_problem(check)


def _size(resources: ResourceList, name: str) -> int:
    return to_resource_units(name, parse_quantity(resources.get(name, 0)))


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


def _first_passing(
    check: Callable[[int], ReplacementCheck],
    problem_of: Callable[[ReplacementCheck], PoolProblem | None],
    count: int,
    highest: int,
) -> int | None:
    """Return the lowest count from `count` on that passes, which is usually close."""
    failing = count - 1
    step = 1
    while problem_of(check(count)):
        if count >= highest:
            return None
        failing = count
        count = min(count + step, highest)
        step *= 2
    return _bisect(lambda size: not problem_of(check(size)), failing, count)


def _bisect(passes: Callable[[int], bool], failing: int, passing: int) -> int:
    while passing - failing > 1:
        if passes(middle := (failing + passing) // 2):
            passing = middle
        else:
            failing = middle
    return passing
