"""Find how much the workloads of each pool can grow, while all others grow too.

One pass adds replicas step by step until every pool is full. That is cheap, but it is only one order of events. So
its figures are upper bounds, which are then lowered until the same growth also fits at once and in other orders.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from math import ceil
from typing import Final, Generic, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.rejection_cause import POD_CONFLICTS, SHORTAGES, CauseCode
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.growth import MAX_GROWTH, Grow
from kschedctl.whatif.changes.utilization import ResourceUsage
from kschedctl.whatif.cuts import OrderBudget
from kschedctl.whatif.growth.placeholders import displace_placeholders, harmed_workloads
from kschedctl.whatif.growth.pools import MIN_GROWING_SHARE, MeasuredPool, pool_usage
from kschedctl.whatif.growth.rivals import GrowthRivals
from kschedctl.whatif.growth.trial import Demands, GrowthTrial, prepare_growth, settle_for_growth
from kschedctl.whatif.orders import ENOUGH_SLACK, can_repeat, numbered_order, options_for_order, slack_of
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import LossJudge
from kschedctl.whatif.room import current_rejections, sole_causes
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, measured

T = TypeVar("T")

_FULL_NODE_CODES: Final = (*SHORTAGES, CauseCode.VOLUME_ATTACH_LIMIT)
_POD_RULE_CODES: Final = (*POD_CONFLICTS, CauseCode.POD_AFFINITY)
_MOVABLE_PODS: Final = FailureTolerance(except_pinned=True)
_STEP: Final = 5
_USABLE_SHARE: Final = 0.98
"""Some capacity is always left in gaps that fit no pod."""
_MAX_PODS_BEYOND_DOUBLING: Final = 1000
_CYCLES_FOR_CONFIRMATION: Final = 6000
"""Work is counted and not timed, so that the result is the same on every machine."""
_CYCLES_FOR_ORDERS: Final = 800
_COST_WITH_AUTOSCALER: Final = 2
"""A pod that needs a new node is tried again, and the node brings DaemonSet pods."""
_MAX_ORDERS: Final = 12
_ORDERS_FOR_FAILED_LOSS: Final = 3
_PODS_STARTED_PER_CYCLE: Final = 20


class GrowthScope(Struct, frozen=True, cache_hash=True):
    """What one figure is about.

    Attributes:
        workloads: The workloads that must get their pods.
        lost_nodes: The nodes whose loss, one at a time, may leave only pinned pods pending, the likely worst first.
        only_room: Whether a workload that reaches a limit of its own, such as a quota, just stops growing.
    """

    workloads: frozenset[WorkloadKey]
    lost_nodes: tuple[str, ...] = ()
    only_room: bool = False


class GrowthObstacle(Struct, Generic[T], frozen=True):
    """What goes wrong at some growth.

    Attributes:
        percent: That growth, rounded up.
        workloads: The workloads that lack pods.
        cause: The diagnosis of the first of them.
        lost_node: The node after whose loss it happens, if any.
        depends_on_order: Whether the same growth fits in another order of events.
        lacks_room: Whether free capacity would help one of the workloads, before any node is lost.
    """

    percent: int
    workloads: Sequence[WorkloadKey]
    cause: T
    lost_node: str = ""
    depends_on_order: bool = False
    lacks_room: bool = False


class GrowthRange(Struct, Generic[T], frozen=True):
    """The most growth that fits, and the least that does not.

    Attributes:
        percent: The growth that fits, or -1 if a node loss fails even without growth.
        obstacle: What stops more. None if the search ended first.
        is_estimate: Whether `percent` was only tried step by step.
        new_nodes: The most nodes that autoscalers added for `percent` in any order.
    """

    percent: int
    obstacle: GrowthObstacle[T] | None = None
    is_estimate: bool = False
    new_nodes: int = 0


class FullPool(Struct, frozen=True):
    """A pool when it lacks capacity, if workloads that are blocked by anything else just stop growing.

    That happens after the step `percent`, in the step `failing`.
    """

    percent: int
    failing: int
    usage: Mapping[str, ResourceUsage]


class GrowthGap(Struct, frozen=True):
    """The percentages between which the limit of a scope lies.

    Attributes:
        scope: What must fit.
        fitting: A growth that has fit at once.
        failing: A growth that has failed, or else the least that was not tried.
        has_failed: Whether `failing` has failed at once, and not just step by step or in a rare order.
    """

    scope: GrowthScope
    fitting: int
    failing: int
    has_failed: bool = False


class PoolGrowth(Struct, Generic[T], frozen=True):
    """The growth of one pool's workloads. `full` is None if the search ended before the pool lacked capacity.

    The gaps are for finer trials: until the pool is `full`, and until the obstacles of the other two figures.
    """

    today: GrowthRange[T]
    after_node_loss: GrowthRange[T]
    full: FullPool | None
    room_gap: GrowthGap
    today_gap: GrowthGap
    node_loss_gap: GrowthGap


class GrowthFigures(Struct, Generic[T], frozen=True):
    """The growth of all workloads together.

    Attributes:
        today: The growth that fits. None if no workload grows.
        after_node_loss: The growth at which every pool survives a node loss. None unless all do so today.
        pools: The figures by pool.
    """

    today: GrowthRange[T] | None = None
    after_node_loss: GrowthRange[T] | None = None
    pools: Mapping[str, PoolGrowth[T]] = {}


class GrowthSearch(Generic[T]):
    """The growth trials on one cluster.

    Args:
        session: The cluster. It is not modified.
        options: The scheduler options.
        spec: The changes to apply first.
        selection: The workloads that grow, as for `Grow`.
        fail_mode: How nodes fail.
        diagnose: Says why a workload lacks pods, while the trial's fork is open.
    """

    def __init__(
        self,
        session: Session,
        options: SchedulingOptions,
        spec: SimulationSpec,
        selection: str,
        fail_mode: FailMode,
        diagnose: Callable[[SimulationResult, WorkloadKey], T],
    ) -> None:
        self._session = session
        self._options = options
        self._spec = spec
        self._fail_mode = fail_mode
        self._diagnose = diagnose
        self.simulator = settle_for_growth(session, options, spec)
        self.workloads = measured(Grow(0, selection), session, spec).targets(self.simulator.api_state)
        self._simulators = {0: self.simulator}
        self._spare_cycles = _CYCLES_FOR_CONFIRMATION
        self._first_leap = 0
        self._max_percent = MAX_GROWTH
        self._stopped_at: dict[WorkloadKey, int] = {}
        self._estimates: dict[GrowthScope, GrowthRange[T]] = {}
        self._full_pools: dict[str, FullPool] = {}
        self._new_nodes_by_pod_count: Counter[int] = Counter()
        self._rivals: GrowthRivals | None = None
        self._observer = SILENT
        self._trial_count = 0
        self._fatal_nodes: set[str] = set()
        self._orders_with_growth: set[int] = set()
        self.budget = OrderBudget(options.orders)
        """The budget of the least growth, which decides the verdict."""

    def run(
        self,
        pools: Sequence[MeasuredPool],
        surviving: Container[str],
        check: Callable[[GrowthTrial], None],
        observer: Observer = SILENT,
        *,
        only_first_step: bool = False,
    ) -> GrowthFigures[T]:
        """Return the growth of all workloads, and by pool.

        The `surviving` pools are known to survive a node loss today. `check` gets the trials that may rest on
        assumptions. `only_first_step` shows just whether any growth fits, which is enough to verify a fix.
        """
        if only_first_step:
            self._max_percent = _STEP
            pools = []
        everything = GrowthScope(frozenset(workload.key for workload in self.workloads))
        settled = SimulationResult(self.simulator, replace(self._spec, ignore_pending=True), self._session)
        self._observer = observer
        if keys := harmed_workloads(settled):  # the changes do not fit even without growth
            return GrowthFigures(GrowthRange(0, GrowthObstacle(0, keys, self._diagnose(settled, keys[0]))))
        prepare_growth(self.simulator, self.workloads)
        self.simulator.api_state.template_daemon_pods = {}
        if not everything.workloads:
            return GrowthFigures()
        losses = {
            pool.name: GrowthScope(everything.workloads.intersection(pool.workloads), pool.nodes) for pool in pools
        }
        losses = {name: scope for name, scope in losses.items() if scope.workloads}
        scopes = {name: GrowthScope(scope.workloads) for name, scope in losses.items()}
        all_scopes = [everything, *scopes.values(), *losses.values()]
        self._estimates = dict.fromkeys(all_scopes, GrowthRange(-1, is_estimate=True))
        self._rivals = self._check_next_replicas(check)
        self._estimate(pools, check)
        overall = self._confirm(everything, self._first_leap, is_required=True)
        if overall.percent > 0 and (obstacle := self._obstacle_to_any_growth(everything, overall.percent)):
            overall = GrowthRange(0, replace(obstacle, depends_on_order=True))
        overall = replace(overall, new_nodes=self._new_nodes_by_pod_count[self._added_pods(overall.percent)])
        has_spare_nodes = all(pool.name in surviving for pool in pools)
        safe = self._confirm_with_losses(overall, losses.values()) if has_spare_nodes else {}
        # The figures of a pool whose requests mostly stay are not worth more simulations.
        mostly_fixed = {pool.name for pool in pools if pool.share_of(everything.workloads) < MIN_GROWING_SHARE}
        today = {}
        for name, scope in scopes.items():
            if (obstacle := overall.obstacle) and obstacle.workloads[0] in scope.workloads:
                own_keys = [key for key in obstacle.workloads if key in scope.workloads]
                today[name] = replace(overall, obstacle=replace(obstacle, workloads=own_keys))
            elif name in mostly_fixed and self._estimates[scope].percent > overall.percent:
                today[name] = self._estimates[scope]
            else:
                today[name] = self._confirm(scope, overall.percent)
        by_pool = {}
        for name, scope in losses.items():
            if today[name].percent <= self._estimates[scope].percent:
                self._estimates[scope] = replace(today[name], is_estimate=True)
            known_to_fit = 0 if name in surviving else -1
            after_loss = self._estimates[scope]
            if (own := safe.get(scope)) and not own.is_estimate:
                known_to_fit = own.percent
            if own and own.obstacle:
                after_loss = own
            elif not today[name].is_estimate:
                after_loss = self._confirm(scope, known_to_fit)
            after_loss = today[name] if after_loss.percent > today[name].percent else after_loss
            full = self._full_pools.get(name)
            today_gap = _gap(scopes[name], today[name], overall.percent)
            room_gap = self._room_gap(today_gap, today[name], full)
            by_pool[name] = PoolGrowth(
                today[name], after_loss, full, room_gap, today_gap, _gap(scope, after_loss, max(known_to_fit, 0))
            )
        self._spare_cycles = _CYCLES_FOR_CONFIRMATION  # for `fits`
        least = min((overall, *safe.values()), key=lambda growth: growth.percent)
        least = replace(least, is_estimate=any(growth.is_estimate for growth in safe.values()))
        return GrowthFigures(overall, least if has_spare_nodes else None, by_pool)

    def fits(self, gap: GrowthGap, percent: float) -> bool | None:
        """After `run`, return whether a growth in a gap fits in the usual orders. None if the budget is used up."""
        if self._spare_cycles <= 0:
            return None
        return self._try_orders(gap.scope, percent, stops_at_failure=True) is None

    def _room_gap(self, gap: GrowthGap, today: GrowthRange[T], full: FullPool | None) -> GrowthGap:
        """Widen a pool's gap to the step that fills it, unless a lack of room already ends its growth."""
        scope = replace(gap.scope, only_room=True)
        if today.obstacle and today.obstacle.lacks_room:
            return replace(gap, scope=scope)
        return GrowthGap(scope, gap.fitting, max(gap.failing, full.failing if full else 0))

    def _check_next_replicas(self, check: Callable[[GrowthTrial], None]) -> GrowthRivals:
        """Check a new pod of every workload, and see what it competes for. A small growth adds none to most."""
        with self.simulator.fork() as fork:
            check(GrowthTrial(fork, self._spec, [(replace(own, order=None), 1) for own in self.workloads]))
            return GrowthRivals(fork, (own.key for own in self.workloads))

    def _confirm_with_losses(
        self, overall: GrowthRange[T], scopes: Iterable[GrowthScope]
    ) -> dict[GrowthScope, GrowthRange[T]]:
        """Confirm each pool's growth with a node loss, but only up to the least that any pool has reached so far."""
        results = {}
        least = overall.percent
        spare_cycles = self._spare_cycles
        for scope in sorted(scopes, key=lambda scope: self._estimates[scope].percent):
            results[scope] = self._confirm(scope, 0, ceiling=least)
            least = min(least, results[scope].percent)
        self._spare_cycles = spare_cycles  # the figures of single pools have a budget of their own
        return results

    def _estimate(self, pools: Sequence[MeasuredPool], check: Callable[[GrowthTrial], None]) -> None:
        """Grow step by step, and note where each scope is blocked."""
        with self.simulator.fork() as cluster:
            self._first_leap = self._leap(cluster, pools, check)
            previous = self._first_leap
            added_count = self._added_pods(previous)
            steps = (step for step in _steps() if step <= self._max_percent)
            for percent in (step for step in steps if step > self._first_leap or not self._first_leap):
                growing = [workload for workload in self.workloads if workload.key not in self._stopped_at]
                scaled = (own for own in growing if own.replicas_at(percent) > own.replicas_at(previous))
                if percent and (not growing or (percent > 100 and added_count > _MAX_PODS_BEYOND_DOUBLING)):
                    break
                self._observer.progress("percent of growth", percent, None)
                with cluster.fork() as fork:
                    fork.keep()
                    trial = GrowthTrial(fork, self._spec, [(workload, percent) for workload in scaled])
                    self._record_step(trial, percent)
                    self._stop_blocked(trial, pools, percent, previous)
                    if trial.api_state.scale_up.nodes:
                        check(trial)
                added_count += len(trial.tasks)
                previous = percent

    def _leap(self, cluster: Simulator, pools: Sequence[MeasuredPool], check: Callable[[GrowthTrial], None]) -> int:
        """In a large cluster, start with the growth that the totals suggest. Return it, or 0 if it fails."""
        percent = self._growth_by_totals(pools)
        is_large = self._added_pods(percent) > _CYCLES_FOR_ORDERS and (self._options.orders or 1) == 1
        if not is_large or any(workload.exceeds_bounds(percent) for workload in self.workloads):
            return 0
        if self._has_pods_without_capacity():
            return 0  # a further replica would fail too, but only after all other pods have been scheduled
        self._observer.progress("percent of growth", percent, None)
        with cluster.fork() as fork:
            trial = GrowthTrial(fork, self._spec, self._demands(percent))
            if any(self._obstacle(trial, scope, scope.lost_nodes[:1], percent) for scope in self._estimates):
                return 0
            fork.keep()
            if trial.api_state.scale_up.nodes:
                check(trial)
        self._estimates = dict.fromkeys(self._estimates, GrowthRange(percent, is_estimate=True))
        return percent

    def _has_pods_without_capacity(self) -> bool:
        """Return whether full nodes keep a pod of a growing workload pending even without growth."""
        growing = {workload.key for workload in self.workloads}
        samples = {pod.workload: pod for pod in self.simulator.tasks if pod.pending and pod.workload in growing}
        return any(_finds_nodes_full(pod, self.simulator.session) for pod in samples.values())

    def _growth_by_totals(self, pools: Sequence[MeasuredPool]) -> int:
        """Return the last step up to 100% at which the requests add up, in each set of pools that share workloads."""
        percent = min(100, self._max_percent)
        for pool in pools:
            keys = {workload.key for workload in self.workloads}.intersection(pool.workloads)
            peers = [peer for peer in pools if not keys.isdisjoint(peer.workloads)]
            usages = pool_usage(self.simulator.session.cluster, [node for peer in peers for node in peer.nodes])
            requests = [
                (own, peer.workloads[own.key]) for peer in peers for own in self.workloads if own.key in peer.workloads
            ]
            for resource, usage in usages.items():
                free = _USABLE_SHARE * usage.allocatable - usage.requested
                while (
                    percent
                    and sum(
                        totals[resource] * (own.replicas_at(percent) / own.replicas - 1) for own, totals in requests
                    )
                    > free
                ):
                    percent -= _STEP
        return percent

    def _record_step(self, trial: GrowthTrial, percent: int) -> None:
        changed = {*trial.unscaled, *(pod.workload for pod in trial.tasks)}
        hosts = {pod.node for pod in trial.tasks}
        for scope, estimate in self._estimates.items():
            if estimate.obstacle is not None:
                continue
            is_unchanged = percent and changed.isdisjoint(scope.workloads) and hosts.isdisjoint(scope.lost_nodes)
            obstacle = None if is_unchanged else self._obstacle(trial, scope, scope.lost_nodes[:1], percent)
            self._estimates[scope] = (
                replace(estimate, obstacle=obstacle) if obstacle else replace(estimate, percent=percent)
            )

    def _stop_blocked(self, trial: GrowthTrial, pools: Sequence[MeasuredPool], percent: int, previous: int) -> None:
        self._stopped_at |= dict.fromkeys(trial.affected_workloads, percent)
        samples = {pod.workload: pod for pod in trial.pending}.values()
        short = {pod.workload for pod in samples if _finds_nodes_full(pod, trial.session)}
        for pool in pools:
            if pool.name not in self._full_pools and not short.isdisjoint(pool.workloads):
                self._full_pools[pool.name] = FullPool(
                    previous, percent, pool_usage(trial.session.cluster, pool.nodes)
                )
        in_open_pools = {key for pool in pools if pool.name not in self._full_pools for key in pool.workloads}
        for key in {key for pool in pools for key in pool.workloads} - in_open_pools:
            self._stopped_at.setdefault(key, percent)

    def _confirm(
        self, scope: GrowthScope, known_to_fit: int, *, is_required: bool = False, ceiling: int | None = None
    ) -> GrowthRange[T]:
        """Narrow an estimate down to a growth that fits at once. Unless it `is_required`, only if that is cheap."""
        estimate = self._estimates[scope]
        if ceiling is not None and (estimate.percent >= ceiling or not estimate.obstacle):
            estimate = GrowthRange(min(estimate.percent, ceiling), is_estimate=True)
        obstacle = estimate.obstacle
        fitting = known_to_fit
        failing = obstacle.percent if obstacle else estimate.percent + 1
        candidate = max(estimate.percent, fitting + 1)
        is_cheap = self._cycles(scope, failing) <= _CYCLES_FOR_ORDERS and self._spare_cycles > 0
        step = 1 if is_cheap else _STEP  # a cheap search approaches from above, where one order is enough to fail
        if not (is_cheap or is_required or estimate.percent <= fitting):
            return estimate
        # If an autoscaler's maximum ends the step that failed, the growth just below it is the likely answer.
        excess = self._first_excess(scope, range(candidate + 1, failing)) if is_cheap else None
        if excess is not None and (at_maximum := self._try_orders(scope, excess, stops_at_failure=True)):
            obstacle = at_maximum
            failing = excess
            candidate = excess - 1
        while failing - fitting > (1 if is_cheap else max(_STEP, fitting // 10)):
            lowest, highest = self._same_replicas(candidate, fitting, failing)
            if new_obstacle := self._try_orders(scope, lowest, stops_at_failure=is_cheap):
                obstacle = replace(
                    new_obstacle,
                    depends_on_order=new_obstacle.depends_on_order
                    or (lowest <= estimate.percent and not new_obstacle.lost_node),
                )
                failing = lowest
            else:
                fitting = highest
            candidate = max(failing - step, (fitting + failing) // 2, fitting + 1)
            step *= 2
        # Only for the least growth that fails does it matter whether another order passes.
        if is_cheap and obstacle is not None and not obstacle.depends_on_order:
            obstacle = self._try_orders(scope, failing) or replace(obstacle, depends_on_order=True)
        return GrowthRange(min(fitting, failing - 1), obstacle)

    def _first_excess(self, scope: GrowthScope, percentages: range) -> int | None:
        """Return the least growth at which a workload needs more replicas than its autoscaler allows."""
        for percent in percentages:
            if any(own.key in scope.workloads and own.exceeds_bounds(share) for own, share in self._demands(percent)):
                return percent
        return None

    def _demands(self, percent: float) -> Demands:
        """A workload that is blocked, or whose pools are full, would only add more pending pods."""
        return [(workload, min(percent, self._stopped_at.get(workload.key, percent))) for workload in self.workloads]

    def _added_pods(self, percent: float) -> int:
        return sum(workload.replicas_at(own) - workload.replicas for workload, own in self._demands(percent))

    def _same_replicas(self, percent: int, fitting: int, failing: int) -> tuple[int, int]:
        """Return the range of open percentages that round to the same replica counts."""
        percentages = range(fitting + 1, failing)
        count = self._added_pods(percent)
        start = bisect_left(percentages, count, key=self._added_pods)
        return percentages[start], percentages[bisect_right(percentages, count, key=self._added_pods) - 1]

    def _cycles(self, scope: GrowthScope, percent: float) -> int:
        displaced = len(self.simulator.api_state.pods_on(scope.lost_nodes)) * (100 + int(percent)) // 100
        return 1 + self._added_pods(percent) + displaced + len(self._session.loaded_pods) // _PODS_STARTED_PER_CYCLE

    def _order_count(self, scope: GrowthScope, percent: float) -> int:
        cost = self._cycles(scope, percent) * (_COST_WITH_AUTOSCALER if self._session.autoscaling.enabled else 1)
        return self._options.orders or max(1, min(_MAX_ORDERS, _CYCLES_FOR_ORDERS // cost))

    def _obstacle_to_any_growth(self, scope: GrowthScope, fitting: int) -> GrowthObstacle[T] | None:
        """Give the least growth all orders, if the `fitting` one got fewer. The verdict is whether any growth fits."""
        has_all_orders = self._options.orders or self._order_count(scope, fitting) == _MAX_ORDERS
        if has_all_orders or not can_repeat(self._session, self._options, self._spec):
            return None
        with self.simulator.fork() as fork:
            fork.measure_slack()
            trial = GrowthTrial(fork, self._spec, self._demands(1))
            if slack_of(fork) >= ENOUGH_SLACK:
                return None
            count = self.budget.take("the growth", _MAX_ORDERS, self._cycles(scope, 1), is_roomy=trial.is_roomy)
        # An order in which more has fit needs no second trial.
        seeds = [seed for seed in range(count) if seed not in self._orders_with_growth]
        return self._try_orders(scope, 1, stops_at_failure=True, seeds=seeds) if seeds else None

    def _try_orders(
        self, scope: GrowthScope, percent: float, *, stops_at_failure: bool = False, seeds: Sequence[int] = ()
    ) -> GrowthObstacle[T] | None:
        """Grow at once, in several orders if that is tight. Stop as soon as two of them disagree."""
        cycles = self._cycles(scope, percent)
        seeds = seeds or range(self._order_count(scope, percent))
        assert self._rivals is not None
        rivals = self._rivals.of(scope.workloads, scope.lost_nodes)
        # Which workloads a full pool or a quota stops first differs between steps and a growth at once.
        shares = [(workload, percent) for workload in self.workloads] if scope.only_room else self._demands(percent)
        demands = [(workload, share) for workload, share in shares if workload.key in rivals]
        obstacle = None
        has_passed = False
        for seed in seeds if can_repeat(self._session, self._options, self._spec) else [0]:
            self._spare_cycles -= cycles
            self._trial_count += 1
            self._observer.progress("trials of growth", self._trial_count, None)
            with self._simulator_for(seed).fork() as fork:
                fork.measure_slack()
                trial = GrowthTrial(fork, self._spec, demands)
                self._new_nodes_by_pod_count |= Counter(
                    {self._added_pods(percent): len(fork.api_state.scale_up.nodes)}
                )
                if percent and not trial.affected_workloads:
                    self._orders_with_growth.add(seed)
                own = self._obstacle(trial, scope, scope.lost_nodes, percent, known=obstacle)
                is_clear = (
                    own.workloads[0] in trial.unscaled
                    if own
                    else not scope.lost_nodes and slack_of(fork) >= ENOUGH_SLACK
                )
            obstacle = obstacle or own
            has_passed = has_passed or (own is None and not self._allows_preemption(seed))
            if obstacle and stops_at_failure:
                break
            if is_clear or (obstacle and (has_passed or (obstacle.lost_node and seed >= _ORDERS_FOR_FAILED_LOSS))):
                break
        return obstacle and replace(obstacle, depends_on_order=has_passed)

    def _simulator_for(self, seed: int) -> Simulator:
        if seed not in self._simulators:
            order = numbered_order(self._options, seed)
            options = options_for_order(self._options, order)
            beyond_help = self.simulator.api_state.background.beyond_help
            self._simulators[seed] = settle_for_growth(
                self._session, options, replace(self._spec, order=order), beyond_help
            )
            if self._allows_preemption(seed):
                displace_placeholders(self._simulators[seed], self.workloads)
            else:
                prepare_growth(self._simulators[seed], self.workloads)
        return self._simulators[seed]

    def _allows_preemption(self, seed: int) -> bool:
        """Return whether pods may preempt in an order, which then only counts against a growth.

        Growth must fit without preemption. But on a real cluster, a pod preempts before an autoscaler adds a node,
        and the victims may pack worse. So with an autoscaler, every second order tries that too.
        """
        return self._session.autoscaling.enabled and seed % 2 == 1

    def _obstacle(
        self,
        trial: GrowthTrial,
        scope: GrowthScope,
        lost_nodes: Sequence[str],
        percent: float,
        known: GrowthObstacle[T] | None = None,
    ) -> GrowthObstacle[T] | None:
        """Return what a trial, or a node loss after it, blocks. A `known` obstacle saves the diagnosis."""
        samples = {pod.workload: pod for pod in trial.pending if pod.workload in scope.workloads}
        short = {key for key, pod in samples.items() if _needs_room(pod, trial.session)}
        if keys := sorted(short if scope.only_room else scope.workloads.intersection(trial.affected_workloads)):
            return known or GrowthObstacle(ceil(percent), keys, self._diagnose(trial, keys[0]), lacks_room=bool(short))
        if not lost_nodes:
            return None
        judge = LossJudge(trial.simulator, self._fail_mode)
        # A loss that has failed at another growth is the most likely to fail again.
        for node in sorted(lost_nodes, key=lambda node: node not in self._fatal_nodes):
            loss = FatalFailure.of_node(node)
            if keys := _MOVABLE_PODS.counted(judge.outcome(loss)).workloads:
                self._fatal_nodes.add(node)
                if known:
                    return known
                with judge.trial(loss) as result:
                    return GrowthObstacle(ceil(percent), keys, self._diagnose(result, keys[0]), node)
        return None


def _gap(scope: GrowthScope, growth: GrowthRange[T], known_to_fit: int) -> GrowthGap:
    obstacle = growth.obstacle
    return GrowthGap(
        scope,
        min(known_to_fit, max(growth.percent, 0)) if growth.is_estimate else max(growth.percent, 0),
        obstacle.percent if obstacle else growth.percent + 1,
        has_failed=obstacle is not None and not (growth.is_estimate or obstacle.depends_on_order),
    )


def _steps() -> Iterator[int]:
    yield from range(0, 100, _STEP)
    yield from range(100, 300, 4 * _STEP)
    yield from range(300, MAX_GROWTH + 1, 20 * _STEP)


def _needs_room(pod: TrackedPod, session: Session) -> bool:
    """Return whether some node rejects a pod only because it is full."""
    rejections = current_rejections(pod.record, session, session.cluster.present.mask) if pod.record else []
    return bool(sole_causes(rejections, _FULL_NODE_CODES))


def _finds_nodes_full(pod: TrackedPod, session: Session) -> bool:
    """Return whether full nodes stop a pod, and no rule about other pods keeps it from a node that is not full."""
    rejections = current_rejections(pod.record, session, session.cluster.present.mask) if pod.record else []
    return bool(sole_causes(rejections, _FULL_NODE_CODES)) and not sole_causes(rejections, _POD_RULE_CODES)
