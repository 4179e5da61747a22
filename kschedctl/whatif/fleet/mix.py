"""Search for the cheapest mix of new nodes on which kube-scheduler schedules every pod.

Start from the relaxation's solution, add nodes until the simulation succeeds, then simulate the cheaper mixes
that a forecast favors. If the forecast does not apply or proves wrong, remove and replace nodes step by step.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from math import inf
from typing import Final

import msgspec
import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.instance_types.labels import ClusterLabels, zone_of
from kschedctl.autoscaling.instance_types.model import ARCH
from kschedctl.autoscaling.results import NoNodeCode
from kschedctl.cluster.resources import CPU, EPHEMERAL_STORAGE, MEMORY
from kschedctl.errors import UsageError
from kschedctl.objects.phrases import plural
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.observer import SILENT, Observer
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.scheduler.loop import Inspect
from kschedctl.simulation.session import Session
from kschedctl.simulation.task import PodOrigin, Task
from kschedctl.whatif.disruption.survival import Survival
from kschedctl.whatif.fleet import proposals
from kschedctl.whatif.fleet.demand import SampleCluster
from kschedctl.whatif.fleet.evolution import Evolution
from kschedctl.whatif.fleet.lower_bound import Floats, Ints, Problem, covers, least_cost
from kschedctl.whatif.fleet.patterns import least_by_patterns
from kschedctl.whatif.fleet.wish import Fleet, KeepFree, Wish
from kschedctl.whatif.simulate import SimulationResult, simulate
from kschedctl.workloads import key_of
from kschedctl.workloads.controllers import is_daemon
from kschedctl.workloads.helm_hooks import runs_to_completion

_MET: Final = (0, 0)
_ROUNDING: Final = 1e-5
_TIE_BREAK: Final = 1e-4
"""The most that a node's size adds to its price, as a share, if all types cost the same."""
_NEAR_MISS: Final = 2
"""A mix that leaves at most this many pods unscheduled is worth adding a node to."""
_SINGLE_TYPES: Final = 5
_SAVINGS: Final = (0.15, 0.06, 0.02, 0.001)
"""The shares of the cost that a step tries to save."""
_TRIALS_PER_FORECAST: Final = 2
_MAX_MISSES: Final = 3
"""How many mixes in a row may fail against the forecast before the search stops relying on it."""
_MIN_GAIN: Final = 0.02
_PATIENCE: Final = 12
"""The search ends after this many trials without that gain, or after a sixteenth of the limit if that is more."""


class _Trial(Struct, frozen=True):
    """A simulated mix.

    Attributes:
        pods: The pods that count, other than DaemonSet pods.
        load: Those of `pods` that neither existing nodes nor those of autoscalers take.
        unscheduled: The pods without a node, summed over all failures if `failed` is set.
        worst: The pods without a node after the worst failure, or all of `unscheduled`.
        failed: The first nodes or zones whose failure leaves pods unscheduled.
        blocker: A stuck rollout, or a failure that could not be simulated.
    """

    pods: list[Task]
    load: list[Task]
    unscheduled: Sequence[Task] = ()
    worst: Sequence[Task] = ()
    failed: tuple[str, ...] = ()
    blocker: str = ""


class _OutOfTrialsError(Exception):
    pass


def cheapest_fleet(
    loaded: Session,
    options: SchedulingOptions,
    wish: Wish,
    inspect: Inspect | None = None,
    observer: Observer = SILENT,
) -> Fleet:
    """Return the cheapest mix found.

    Args:
        loaded: The cluster. It is not modified.
        options: The scheduler options.
        wish: The requirements.
        inspect: Called with the decisions for pods that are unschedulable without new nodes, or with the best mix.
        observer: Receives progress updates.

    Raises:
        UsageError: HiGHS is not installed, a node type copies a missing node, or the trials ran out before
            any mix worked.
        InputError: An object is invalid.
    """
    return _MixSearch(loaded, options, wish, observer, inspect).run()


class _MixSearch:
    def __init__(
        self,
        loaded: Session,
        options: SchedulingOptions,
        wish: Wish,
        observer: Observer,
        inspect: Inspect | None,
    ) -> None:
        self._inspect = inspect
        self._loaded, self._options, self._wish, self._observer = loaded, options, wish, observer
        self._patience = max(wish.most_trials // 16, _PATIENCE)
        self._headroom = [KeepFree(wish.headroom)] if wish.headroom else []
        self._sample = SampleCluster(loaded, options, wish.plan, wish.shapes, self._headroom)
        self._sample.victims_count = wish.scope is None
        zones = [zone_of(node.metadata.labels) for node in self._sample.nodes]
        self._zone_names, self._zones = np.unique(zones, return_inverse=True)
        self._best: Ints = np.zeros(len(zones), np.int64)
        first, self._result = self._simulate(self._best, inspect)
        self._trials = {self._best.tobytes(): first}
        self._failed = [self._best]
        # Whether a pod is preempted depends on the mix, so replacements are not part of the demand.
        pods = [task for task in first.pods if task.origin is not PodOrigin.PREEMPTED]
        problem, classes = self._sample.problem(pods, with_home=True)
        fits = problem.most.any(axis=1) | (problem.at_home > 0)
        self._unplaceable = {
            task.name
            for index in np.flatnonzero(~fits)
            for task in classes[index]
            if not task.placed and all(reason.code is not NoNodeCode.LIMIT for reason in task.no_node)
        }
        # A hook frees its resources when it ends, so it does not raise the lower bound.
        hooks = {key_of(obj) for obj in wish.plan.manifests if runs_to_completion(obj)}
        lasting = fits & np.array([tasks[0].workload not in hooks for tasks in classes], bool)
        self._problem = problem.only(lasting)
        self._pods = [task for index in np.flatnonzero(lasting) for task in classes[index]]
        # The relaxation does not know the nodes of autoscalers, so with them it rules nothing out.
        self._autoscales = loaded.autoscaling.enabled
        self._required = np.zeros((0, len(zones))) if self._autoscales else self._problem.coverage()
        self._flat_price = float(problem.price[0]) if len(set(problem.price)) == 1 else 0.0
        self._price = problem.price + self._flat_price * _TIE_BREAK * self._sizes(problem.room)

    def _sizes(self, room: Floats) -> Floats:
        """Rank nodes from 0 to 1 by size. New architectures rank last, because images may not run on them."""
        known = ClusterLabels(self._loaded.cluster.nodes.objects).architectures or ("amd64",)
        foreign = np.array(
            [node.metadata.labels.get(ARCH, known[0]) not in known for node in self._sample.nodes]
        )
        # One core weighs as much as 8Gi of memory, and any device as much as 16 cores.
        size = (
            room[:, CPU] / 1000
            + room[:, MEMORY] / 2**33
            + 16 * room[:, EPHEMERAL_STORAGE + 1 : -1].clip(0, 8).sum(axis=1)
        )
        return np.asarray((size / size.max(initial=1) + foreign) / 2)

    def run(self) -> Fleet:
        bounds = [bound for bound in (least_by_patterns(self._problem), least_cost(self._problem)) if bound]
        bound, finished = max((bound.cost for bound in bounds if not self._autoscales), default=None), True
        try:
            self._search(bounds[0].nodes if bounds else self._best, bound or 0.0)
        except _OutOfTrialsError:
            finished = False
        trial, result, cost = self._trial(self._best), self._result, float(self._problem.price @ self._best)
        unplaceable = any(task.name in self._unplaceable for task in trial.unscheduled)
        if not finished and (bounds or self._autoscales) and not unplaceable and not self._solved:
            raise UsageError(
                f"the search stopped after {plural(len(self._trials), 'trial')} without a plan, but one may exist",
                hint="Run plan with a higher --trials limit.",
            )
        if trial.unscheduled and not trial.failed and self._inspect is not None and self._best.any():
            trial, result = self._simulate(self._best, self._inspect)
        first = self._trial(np.zeros_like(self._best))
        return Fleet(
            columns=self._sample.columns,
            mix=tuple(self._best.tolist()),
            cost=cost,
            # A plan below the bound has freed capacity in a way that the relaxation does not know.
            bound=None if unplaceable or bound is None or bound > cost + _ROUNDING else min(bound, cost),
            found=result,
            lacking=trial.unscheduled,
            homeless=[task for task in trial.unscheduled if task.name in self._unplaceable],
            failed=trial.failed,
            blocker=trial.blocker,
            trials=len(self._trials),
            all_tried=finished,
            unusable=self._sample.unusable_nodes(trial.pods),
            shortfall=first.unscheduled,
            not_survived=first.failed,
        )

    def _search(self, solution: Ints, bound: float) -> None:
        if self._solved:
            return
        if self._autoscales:
            self._grow(self._best)
        relaxed = self._best if self._solved else self._spread(solution)
        starts = []
        if self._deficit(relaxed) != _MET:
            self._try_single_types(relaxed)
            starts = self._failed[1:3]
            if not self._solved or self._is_close(relaxed):
                self._grow(relaxed)
            if not self._solved:
                self._grow(self._best, attempts=None)
        # Without prices, the last savings are in node size, which random variation is slow to find.
        if not (self._solved and self._follow_forecast(bound)) or self._flat_price:
            for start in filter(self._is_close, reversed(starts)):
                for moved in proposals.moved_between_zones(self._problem, start, self._zones):
                    self._try_next([moved])
            if self._solved:
                self._improve(bound)
        while self._remove_nodes():
            pass

    def _try_single_types(self, mix: Ints) -> None:
        """Size fleets of one type for the load of a trial, counting pods again each time that they fail."""
        load = list(self._trial(mix).load)
        for _ in range(_SINGLE_TYPES):
            mixes = map(self._spread, proposals.single_type_mixes(proposals.fragmented(self._demand(load))))
            untried = next(filter(self._is_untried, mixes), None)
            if untried is None or self._deficit(untried) == _MET:
                return
            load += self._trial(untried).worst

    @property
    def _solved(self) -> bool:
        return self._deficit(self._best) == _MET

    def _spread(self, mix: Ints) -> Ints:
        spread = proposals.spread_over_zones(self._problem, mix, self._zones, self._wish.survive_zones)
        return spread if covers(self._required @ spread) else mix

    def _grow(self, mix: Ints, attempts: int | None = 2) -> None:
        """Add nodes until the mix works, costs more than one that does, or `attempts` additions do not help."""
        limit, rounds = self._price @ self._best if self._solved else inf, 0
        while self._price @ mix < limit and (deficit := self._deficit(mix)) != _MET:
            larger = (
                m for m in islice(self._larger(mix, 1 + rounds // 3), attempts) if self._price @ m < limit
            )
            better = next((m for m in larger if self._deficit(m) < deficit), None)
            if better is None:
                return
            mix, rounds = better, rounds + 1

    def _larger(self, mix: Ints, factor: int) -> Iterator[Ints]:
        """Yield ever more generous additions for the pods that a mix leaves unscheduled."""
        trial = self._trial(mix)
        problem = self._demand([task for task in trial.worst if not task.blocked_by_quota])
        problem = replace(problem, count=problem.count * factor)
        avoided = np.flatnonzero(np.isin(self._zone_names, trial.failed)).tolist()
        yield proposals.with_nodes_for(problem, mix, self._zones, avoided)
        # Inter-pod constraints may need a particular zone, or new nodes in all zones at once.
        numbers, everywhere = range(len(self._zone_names)), mix
        for zone in numbers:
            everywhere = proposals.with_nodes_for(
                problem, everywhere, self._zones, [z for z in numbers if z != zone]
            )
        yield everywhere
        yield everywhere + np.minimum(everywhere, proposals.available(problem, everywhere) // len(numbers))
        # Or they need a label that only some types have. Try the largest node of each kind.
        pods = msgspec.json.encode([task.pod.spec for task in trial.worst]).decode()
        named = {
            key for key in {k for n in self._sample.nodes for k in n.metadata.labels} if f'"{key}"' in pods
        }
        kinds, left = {}, proposals.available(problem, mix)
        for column in np.lexsort((-self._price, problem.most.sum(axis=0))):
            if left[column] and (trial.blocker or problem.most[:, column].any()):
                labels = self._sample.nodes[column].metadata.labels
                kinds[self._zones[column], *map(labels.get, sorted(named - {HOSTNAME}))] = column
        for count in (1, max(len(trial.worst), 4)):
            for column in kinds.values():
                yield mix + min(count, left[column]) * (np.arange(len(mix)) == column)

    def _improve(self, bound: float) -> None:
        """Try large and small savings in turn, until the bound is reached or trials stop paying off."""
        last_gain, before = len(self._trials), 0
        while (
            before < len(self._trials) < last_gain + self._patience
            and self._price @ self._best > bound + _ROUNDING
        ):
            before, cost = len(self._trials), self._variable_cost
            for share in _SAVINGS:
                while self._try_next(self._cheaper(share)) and share >= _SAVINGS[1]:
                    pass
            if self._variable_cost < cost * (1 - _MIN_GAIN):
                last_gain = len(self._trials)

    def _follow_forecast(self, bound: float) -> bool:
        """Simulate the mixes that the forecast favors, and return whether it proved reliable."""
        if not self._pods or self._wish.survive_nodes or self._wish.survive_zones or self._autoscales:
            return False
        evolution = Evolution(self._sample.forecast(self._pods), self._demand(self._pods), self._required)
        if not evolution.size(self._best):
            return False
        idle = misses = 0
        while idle < self._patience // 4 and self._price @ self._best > bound + _ROUNDING:
            for mix in (*self._failed[1:], self._best):
                evolution.record(mix, sum(self._deficit(mix)))
            cost = self._variable_cost
            for mix in evolution.propose(self._best)[:_TRIALS_PER_FORECAST]:
                misses = 0 if self._deficit(mix) == _MET else misses + 1
                if not misses:
                    break
            if misses > _MAX_MISSES:
                return False
            idle = 0 if self._variable_cost < cost * (1 - _MIN_GAIN) else idle + 1
        self._remove_nodes()
        # A forecast that is far too pessimistic has hidden cheaper mixes.
        return evolution.pending(self._best) <= len(self._pods) / 10

    def _remove_nodes(self) -> bool:
        """Try without one node of each column, most expensive first, and return whether any could go."""
        columns = sorted(np.flatnonzero(self._best), key=lambda column: -self._price[column])
        return sum(self._try_next([self._best - (np.arange(len(self._best)) == c)]) for c in columns) > 0

    @property
    def _variable_cost(self) -> float:
        return float((self._price - self._flat_price) @ self._best)

    def _cheaper(self, share: float) -> Iterator[Ints]:
        """Yield cheaper mixes, skipping those that offer no more in any zone than one that failed."""
        load = self._demand(self._trial(self._best).load)
        room = load.room.T[load.request.any(axis=0)]
        offer = np.vstack([room, room**2, load.most])  # the same capacity in larger nodes is a better offer
        offer = np.vstack([offer * (self._zones == zone) for zone in range(len(self._zone_names))])
        failed = np.array(self._failed) @ offer.T
        max_cost = float(self._price @ self._best) - share * self._variable_cost
        near_misses = [
            mix
            for mix in self._failed
            if sum(self._deficit(mix)) <= _NEAR_MISS and self._price @ mix < max_cost
        ]
        for mix in proposals.cheaper_mixes(
            load, self._required, [self._best, *near_misses[-1:]], self._zones, max_cost
        ):
            if not (offer @ mix <= failed).all(axis=1).any():
                yield mix

    def _demand(self, tasks: Sequence[Task]) -> Problem:
        problem, _ = self._sample.problem(tasks, with_home=False)
        return replace(problem.only(problem.most.sum(axis=1) > 0), price=self._price)

    def _rank(self, mix: Ints) -> tuple[float, int]:
        return round(float(self._price @ mix), 12), int(mix.sum())

    def _is_close(self, mix: Ints) -> bool:
        return len(self._trial(mix).worst) < len(self._trial(mix).pods) / 4

    def _is_untried(self, mix: Ints) -> bool:
        return mix.tobytes() not in self._trials

    def _try_next(self, mixes: Iterable[Ints]) -> bool:
        """Simulate the first new mix that the relaxation allows, and return whether it is the best so far."""
        for mix in filter(self._is_untried, mixes):
            if not self._solved or (
                covers(self._required @ mix) and self._rank(mix) < self._rank(self._best)
            ):
                best = self._best
                if sum(self._deficit(mix)) <= _NEAR_MISS and self._solved:
                    self._grow(mix, attempts=1)
                return self._best is not best
        return False

    def _deficit(self, mix: Ints) -> tuple[float, float]:
        """Count the placeable pods left unscheduled: without failures, and summed over all required failures."""
        trial = self._trial(mix)
        count = sum(task.name not in self._unplaceable for task in trial.unscheduled)
        if trial.blocker:
            return 0, inf
        return (0, count) if trial.failed else (count, 0)

    def _trial(self, mix: Ints) -> _Trial:
        """Simulate a mix once, and keep it if it is the best so far."""
        if mix.tobytes() not in self._trials:
            if len(self._trials) >= self._wish.most_trials:
                raise _OutOfTrialsError
            self._observer.progress("mixes simulated", len(self._trials), self._wish.most_trials)
            self._trials[mix.tobytes()], result = self._simulate(mix)
            if self._deficit(mix) != _MET:
                self._failed.append(mix)
            if (self._deficit(mix), self._rank(mix)) < (self._deficit(self._best), self._rank(self._best)):
                self._best, self._result = mix, result
        return self._trials[mix.tobytes()]

    def _simulate(self, mix: Ints, inspect: Inspect | None = None) -> tuple[_Trial, SimulationResult]:
        wish, columns = self._wish, self._sample.columns
        added = [
            wish.shapes[columns[c].shape].bought(columns[c].zone, int(mix[c])) for c in np.flatnonzero(mix)
        ]
        plan = replace(wish.plan, changes=(*wish.plan.changes, *added, *self._headroom))
        result = simulate(
            self._loaded, self._options, plan, inspector=None if inspect is None else lambda _: inspect
        )
        tasks = [t for t in filter(wish.scope, result.tasks) if not (plan.ignore_pending and t.was_pending)]
        pods = [task for task in tasks if not is_daemon(task.pod)]
        others = {*self._loaded.cluster.nodes.names, *(new.node.name for new in result.world.scale_up.nodes)}
        load = [task for task in pods if task.node not in others]
        if unscheduled := [task for task in tasks if not task.placed]:
            return _Trial(pods, load, unscheduled, unscheduled), result
        if result.stuck and wish.scope is None:
            return _Trial(
                pods,
                load,
                blocker=f"the rollout of {result.stuck[0].workload} is stuck: {result.stuck[0].stuck}",
            ), result
        if fatal := list(
            Survival(wish.survive_nodes, wish.survive_zones, wish.fail_mode).failures(result.simulator)
        ):
            worst = max(fatal, key=lambda loss: len(loss.pending))
            stranded = [task for loss in fatal for task in loss.pending]
            return _Trial(pods, load, stranded, worst.pending, fatal[0].failed, fatal[0].untested), result
        return _Trial(pods, load), result
