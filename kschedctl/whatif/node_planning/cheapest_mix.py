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

from kschedctl.autoscaling.instance_types.labels import ClusterLabels, zone_from_labels
from kschedctl.autoscaling.instance_types.model import ARCH
from kschedctl.autoscaling.results import NoScaleUpCode
from kschedctl.errors import UsageError
from kschedctl.objects.phrases import plural
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.observer import SILENT, Observer
from kschedctl.scheduler.cache.arrays import Floats, Ints
from kschedctl.scheduler.cache.resource_index import CPU, EPHEMERAL_STORAGE, MEMORY
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.scheduler.loop import DecisionInspector
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import PodOrigin, TrackedPod
from kschedctl.whatif.disruption.failure_tolerance import FailureTolerance
from kschedctl.whatif.node_planning import mix_proposals
from kschedctl.whatif.node_planning.column_generation import pattern_lower_bound
from kschedctl.whatif.node_planning.evolutionary_search import EvolutionarySearch
from kschedctl.whatif.node_planning.lower_bound import PackingProblem, cost_lower_bound, meets_requirements
from kschedctl.whatif.node_planning.packing_problem import SampleCluster
from kschedctl.whatif.node_planning.requirements import NodePlanResult, PlanRequirements, ReserveHeadroom
from kschedctl.whatif.simulate import SimulationResult, simulate
from kschedctl.workloads import workload_key
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.helm_hooks import runs_to_completion

_NO_DEFICIT: Final = (0, 0)
_TOLERANCE: Final = 1e-5
_SIZE_TIE_BREAK: Final = 1e-4
"""The most that a node's size adds to its price, as a share, if all types cost the same."""
_NEAR_MISS_PODS: Final = 2
"""A mix that leaves at most this many pods unscheduled is worth adding a node to."""
_MAX_SINGLE_TYPE_TRIALS: Final = 5
_SAVING_TARGETS: Final = (0.15, 0.06, 0.02, 0.001)
"""The shares of the cost that a step tries to save."""
_TRIALS_PER_FORECAST: Final = 2
_MAX_MISSES: Final = 3
"""How many mixes in a row may fail against the forecast before the search stops relying on it."""
_MIN_GAIN: Final = 0.02
_MAX_TRIALS_WITHOUT_GAIN: Final = 12
"""The search ends after this many trials without that gain, or after a sixteenth of the limit if that is more."""


class _Trial(Struct, frozen=True):
    """A simulated mix.

    Attributes:
        pods: The pods that count, other than DaemonSet pods.
        pods_for_new_nodes: Those of `pods` that neither existing nodes nor those of autoscalers take.
        unscheduled: The pods without a node, summed over all failures if `failed` is set.
        worst_case_unscheduled: The pods without a node after the worst failure, or all of `unscheduled`.
        failed: The first nodes or zones whose failure leaves pods unscheduled.
        blocker: A stuck rollout, or a failure that could not be simulated.
    """

    pods: list[TrackedPod]
    pods_for_new_nodes: list[TrackedPod]
    unscheduled: Sequence[TrackedPod] = ()
    worst_case_unscheduled: Sequence[TrackedPod] = ()
    failed: tuple[str, ...] = ()
    blocker: str = ""


class _OutOfTrialsError(Exception):
    pass


def find_cheapest_mix(
    base_session: Session,
    options: SchedulingOptions,
    requirements: PlanRequirements,
    inspect: DecisionInspector | None = None,
    observer: Observer = SILENT,
) -> NodePlanResult:
    """Return the cheapest mix found.

    Args:
        base_session: The cluster. It is not modified.
        options: The scheduler options.
        requirements: The requirements.
        inspect: Called with the decisions for pods that are unschedulable without new nodes, or with the best mix.
        observer: Receives progress updates.

    Raises:
        UsageError: HiGHS is not installed, a node type copies a missing node, or the trials ran out before
            any mix worked.
        InputError: An object is invalid.
    """
    return _MixSearch(base_session, options, requirements, observer, inspect).run()


class _MixSearch:
    def __init__(
        self,
        base_session: Session,
        options: SchedulingOptions,
        requirements: PlanRequirements,
        observer: Observer,
        inspect: DecisionInspector | None,
    ) -> None:
        self._inspect = inspect
        self._base_session, self._options, self._requirements, self._observer = (
            base_session,
            options,
            requirements,
            observer,
        )
        self._max_trials_without_gain = max(requirements.max_trials // 16, _MAX_TRIALS_WITHOUT_GAIN)
        self._headroom = [ReserveHeadroom(requirements.headroom)] if requirements.headroom else []
        self._sample_cluster = SampleCluster(
            base_session, options, requirements.spec, requirements.node_types, self._headroom
        )
        self._sample_cluster.must_reschedule_victims = requirements.must_schedule is None
        zones = [zone_from_labels(node.metadata.labels) for node in self._sample_cluster.nodes]
        self._zone_names, self._zones = np.unique(zones, return_inverse=True)
        self._best_mix: Ints = np.zeros(len(zones), np.int64)
        first_trial, self._result = self._simulate(self._best_mix, inspect)
        self._trials = {self._best_mix.tobytes(): first_trial}
        self._failed_mixes = [self._best_mix]
        # Whether a pod is preempted depends on the mix, so replacements are not part of the demand.
        pods = [
            tracked_pod for tracked_pod in first_trial.pods if tracked_pod.origin is not PodOrigin.PREEMPTED
        ]
        problem, classes = self._sample_cluster.packing_problem(pods, use_existing_nodes=True)
        fits = problem.most.any(axis=1) | (problem.at_home > 0)
        self._unplaceable = {
            tracked_pod.name
            for index in np.flatnonzero(~fits)
            for tracked_pod in classes[index]
            if not tracked_pod.placed
            and all(reason.code is not NoScaleUpCode.LIMIT for reason in tracked_pod.no_scale_up_reasons)
        }
        # A hook frees its resources when it ends, so it does not raise the lower bound.
        hooks = {workload_key(obj) for obj in requirements.spec.manifests if runs_to_completion(obj)}
        long_running = fits & np.array(
            [tracked_pods[0].workload not in hooks for tracked_pods in classes], bool
        )
        self._problem = problem.restrict_to(long_running)
        self._pods = [tracked_pod for index in np.flatnonzero(long_running) for tracked_pod in classes[index]]
        # The relaxation does not know the nodes of autoscalers, so with them it rules nothing out.
        self._autoscales = base_session.autoscaling.enabled
        self._required_coverage = np.zeros((0, len(zones))) if self._autoscales else self._problem.coverage()
        self._flat_price = float(problem.price[0]) if len(set(problem.price)) == 1 else 0.0
        self._price = problem.price + self._flat_price * _SIZE_TIE_BREAK * self._node_size_ranks(problem.room)

    def _node_size_ranks(self, node_capacity: Floats) -> Floats:
        """Rank nodes from 0 to 1 by size. New architectures rank last, because images may not run on them."""
        known_architectures = ClusterLabels(self._base_session.cluster.nodes.objects).architectures or (
            "amd64",
        )
        is_new_architecture = np.array(
            [
                node.metadata.labels.get(ARCH, known_architectures[0]) not in known_architectures
                for node in self._sample_cluster.nodes
            ]
        )
        # One core weighs as much as 8Gi of memory, and any device as much as 16 cores.
        size = (
            node_capacity[:, CPU] / 1000
            + node_capacity[:, MEMORY] / 2**33
            + 16 * node_capacity[:, EPHEMERAL_STORAGE + 1 : -1].clip(0, 8).sum(axis=1)
        )
        return np.asarray((size / size.max(initial=1) + is_new_architecture) / 2)

    def run(self) -> NodePlanResult:
        bounds = [
            bound for bound in (pattern_lower_bound(self._problem), cost_lower_bound(self._problem)) if bound
        ]
        bound, finished = max((bound.cost for bound in bounds if not self._autoscales), default=None), True
        try:
            self._search(bounds[0].nodes if bounds else self._best_mix, bound or 0.0)
        except _OutOfTrialsError:
            finished = False
        trial, result, cost = (
            self._cached_trial(self._best_mix),
            self._result,
            float(self._problem.price @ self._best_mix),
        )
        unplaceable = any(tracked_pod.name in self._unplaceable for tracked_pod in trial.unscheduled)
        if not finished and (bounds or self._autoscales) and not unplaceable and not self._is_solved:
            raise UsageError(
                f"the search stopped after {plural(len(self._trials), 'trial')} without a plan, but one may exist",
                hint="Run plan with a higher --trials limit.",
            )
        if trial.unscheduled and not trial.failed and self._inspect is not None and self._best_mix.any():
            trial, result = self._simulate(self._best_mix, self._inspect)
        first_trial = self._cached_trial(np.zeros_like(self._best_mix))
        return NodePlanResult(
            columns=self._sample_cluster.columns,
            mix=tuple(self._best_mix.tolist()),
            cost=cost,
            # A plan below the bound has freed capacity in a way that the relaxation does not know.
            lower_bound=None
            if unplaceable or bound is None or bound > cost + _TOLERANCE
            else min(bound, cost),
            simulation=result,
            unscheduled_pods=trial.unscheduled,
            unplaceable_pods=[
                tracked_pod for tracked_pod in trial.unscheduled if tracked_pod.name in self._unplaceable
            ],
            failed=trial.failed,
            blocker=trial.blocker,
            trials=len(self._trials),
            search_finished=finished,
            unusable_nodes=self._sample_cluster.unusable_nodes(trial.pods),
            unscheduled_without_new_nodes=first_trial.unscheduled,
            failed_domains_without_new_nodes=first_trial.failed,
        )

    def _search(self, solution: Ints, bound: float) -> None:
        if self._is_solved:
            return
        if self._autoscales:
            self._add_nodes_until_solved(self._best_mix)
        relaxed_mix = self._best_mix if self._is_solved else self._spread_over_zones(solution)
        start_mixes = []
        if self._deficit(relaxed_mix) != _NO_DEFICIT:
            self._try_single_types(relaxed_mix)
            start_mixes = self._failed_mixes[1:3]
            if not self._is_solved or self._is_nearly_solved(relaxed_mix):
                self._add_nodes_until_solved(relaxed_mix)
            if not self._is_solved:
                self._add_nodes_until_solved(self._best_mix, attempts=None)
        # Without prices, the last savings are in node size, which random variation is slow to find.
        if not (self._is_solved and self._follow_forecast(bound)) or self._flat_price:
            for start in filter(self._is_nearly_solved, reversed(start_mixes)):
                for moved in mix_proposals.zone_shifted_mixes(self._problem, start, self._zones):
                    self._try_next_mix([moved])
            if self._is_solved:
                self._reduce_cost(bound)
        while self._remove_nodes():
            pass

    def _try_single_types(self, mix: Ints) -> None:
        """Size fleets of one type for the load of a trial, counting pods again each time that they fail."""
        pods_for_new_nodes = list(self._cached_trial(mix).pods_for_new_nodes)
        for _ in range(_MAX_SINGLE_TYPE_TRIALS):
            mixes = map(
                self._spread_over_zones,
                mix_proposals.single_type_mixes(
                    mix_proposals.with_fragmentation_waste(self._packing_problem(pods_for_new_nodes))
                ),
            )
            untried = next(filter(self._is_untried, mixes), None)
            if untried is None or self._deficit(untried) == _NO_DEFICIT:
                return
            pods_for_new_nodes += self._cached_trial(untried).worst_case_unscheduled

    @property
    def _is_solved(self) -> bool:
        return self._deficit(self._best_mix) == _NO_DEFICIT

    def _spread_over_zones(self, mix: Ints) -> Ints:
        spread = mix_proposals.spread_over_zones(
            self._problem, mix, self._zones, self._requirements.survive_zones
        )
        return spread if meets_requirements(self._required_coverage @ spread) else mix

    def _add_nodes_until_solved(self, mix: Ints, attempts: int | None = 2) -> None:
        """Add nodes until the mix works, costs more than one that does, or `attempts` additions do not help."""
        limit, rounds = self._price @ self._best_mix if self._is_solved else inf, 0
        while self._price @ mix < limit and (deficit := self._deficit(mix)) != _NO_DEFICIT:
            larger = (
                m
                for m in islice(self._larger_mixes(mix, 1 + rounds // 3), attempts)
                if self._price @ m < limit
            )
            better = next((m for m in larger if self._deficit(m) < deficit), None)
            if better is None:
                return
            mix, rounds = better, rounds + 1

    def _larger_mixes(self, mix: Ints, factor: int) -> Iterator[Ints]:
        """Yield ever more generous additions for the pods that a mix leaves unscheduled."""
        trial = self._cached_trial(mix)
        problem = self._packing_problem(
            [tracked_pod for tracked_pod in trial.worst_case_unscheduled if not tracked_pod.blocked_by_quota]
        )
        problem = replace(problem, count=problem.count * factor)
        avoided_zones = np.flatnonzero(np.isin(self._zone_names, trial.failed)).tolist()
        yield mix_proposals.add_covering_nodes(problem, mix, self._zones, avoided_zones)
        # Inter-pod constraints may need a particular zone, or new nodes in all zones at once.
        zone_numbers, all_zones_mix = range(len(self._zone_names)), mix
        for zone in zone_numbers:
            all_zones_mix = mix_proposals.add_covering_nodes(
                problem, all_zones_mix, self._zones, [z for z in zone_numbers if z != zone]
            )
        yield all_zones_mix
        yield all_zones_mix + np.minimum(
            all_zones_mix, mix_proposals.remaining_node_allowance(problem, all_zones_mix) // len(zone_numbers)
        )
        # Or they need a label that only some types have. Try the largest node of each kind.
        pod_specs_json = msgspec.json.encode(
            [tracked_pod.pod.spec for tracked_pod in trial.worst_case_unscheduled]
        ).decode()
        referenced_labels = {
            key
            for key in {k for n in self._sample_cluster.nodes for k in n.metadata.labels}
            if f'"{key}"' in pod_specs_json
        }
        column_by_kind, available_counts = {}, mix_proposals.remaining_node_allowance(problem, mix)
        for column in np.lexsort((-self._price, problem.most.sum(axis=0))):
            if available_counts[column] and (trial.blocker or problem.most[:, column].any()):
                labels = self._sample_cluster.nodes[column].metadata.labels
                column_by_kind[
                    self._zones[column], *map(labels.get, sorted(referenced_labels - {HOSTNAME}))
                ] = column
        for count in (1, max(len(trial.worst_case_unscheduled), 4)):
            for column in column_by_kind.values():
                yield mix + min(count, available_counts[column]) * (np.arange(len(mix)) == column)

    def _reduce_cost(self, bound: float) -> None:
        """Try large and small savings in turn, until the bound is reached or trials stop paying off."""
        last_gain, trials_before = len(self._trials), 0
        while (
            trials_before < len(self._trials) < last_gain + self._max_trials_without_gain
            and self._price @ self._best_mix > bound + _TOLERANCE
        ):
            trials_before, cost = len(self._trials), self._variable_cost
            for share in _SAVING_TARGETS:
                while self._try_next_mix(self._cheaper_mixes(share)) and share >= _SAVING_TARGETS[1]:
                    pass
            if self._variable_cost < cost * (1 - _MIN_GAIN):
                last_gain = len(self._trials)

    def _follow_forecast(self, bound: float) -> bool:
        """Simulate the mixes that the forecast favors, and return whether it proved reliable."""
        if (
            not self._pods
            or self._requirements.survive_nodes
            or self._requirements.survive_zones
            or self._autoscales
        ):
            return False
        evolution = EvolutionarySearch(
            self._sample_cluster.build_forecast(self._pods),
            self._packing_problem(self._pods),
            self._required_coverage,
        )
        if not evolution.generation_size(self._best_mix):
            return False
        rounds_without_gain = misses = 0
        while (
            rounds_without_gain < self._max_trials_without_gain // 4
            and self._price @ self._best_mix > bound + _TOLERANCE
        ):
            for mix in (*self._failed_mixes[1:], self._best_mix):
                evolution.record_result(mix, sum(self._deficit(mix)))
            cost = self._variable_cost
            for mix in evolution.propose(self._best_mix)[:_TRIALS_PER_FORECAST]:
                misses = 0 if self._deficit(mix) == _NO_DEFICIT else misses + 1
                if not misses:
                    break
            if misses > _MAX_MISSES:
                return False
            rounds_without_gain = (
                0 if self._variable_cost < cost * (1 - _MIN_GAIN) else rounds_without_gain + 1
            )
        self._remove_nodes()
        # A forecast that is far too pessimistic has hidden cheaper mixes.
        return evolution.forecast_pending(self._best_mix) <= len(self._pods) / 10

    def _remove_nodes(self) -> bool:
        """Try without one node of each column, most expensive first, and return whether any could go."""
        columns = sorted(np.flatnonzero(self._best_mix), key=lambda column: -self._price[column])
        return (
            sum(self._try_next_mix([self._best_mix - (np.arange(len(self._best_mix)) == c)]) for c in columns)
            > 0
        )

    @property
    def _variable_cost(self) -> float:
        return float((self._price - self._flat_price) @ self._best_mix)

    def _cheaper_mixes(self, saving_fraction: float) -> Iterator[Ints]:
        """Yield cheaper mixes, skipping those that offer no more in any zone than one that failed."""
        problem = self._packing_problem(self._cached_trial(self._best_mix).pods_for_new_nodes)
        node_capacity = problem.room.T[problem.request.any(axis=0)]
        capacity_matrix = np.vstack(
            [node_capacity, node_capacity**2, problem.most]
        )  # the same capacity in larger nodes is a better offer
        capacity_matrix = np.vstack(
            [capacity_matrix * (self._zones == zone) for zone in range(len(self._zone_names))]
        )
        failed_capacities = np.array(self._failed_mixes) @ capacity_matrix.T
        max_cost = float(self._price @ self._best_mix) - saving_fraction * self._variable_cost
        near_misses = [
            mix
            for mix in self._failed_mixes
            if sum(self._deficit(mix)) <= _NEAR_MISS_PODS and self._price @ mix < max_cost
        ]
        for mix in mix_proposals.cheaper_mixes(
            problem, self._required_coverage, [self._best_mix, *near_misses[-1:]], self._zones, max_cost
        ):
            if not (capacity_matrix @ mix <= failed_capacities).all(axis=1).any():
                yield mix

    def _packing_problem(self, tracked_pods: Sequence[TrackedPod]) -> PackingProblem:
        problem, _ = self._sample_cluster.packing_problem(tracked_pods, use_existing_nodes=False)
        return replace(problem.restrict_to(problem.most.sum(axis=1) > 0), price=self._price)

    def _cost_sort_key(self, mix: Ints) -> tuple[float, int]:
        return round(float(self._price @ mix), 12), int(mix.sum())

    def _is_nearly_solved(self, mix: Ints) -> bool:
        return len(self._cached_trial(mix).worst_case_unscheduled) < len(self._cached_trial(mix).pods) / 4

    def _is_untried(self, mix: Ints) -> bool:
        return mix.tobytes() not in self._trials

    def _try_next_mix(self, mixes: Iterable[Ints]) -> bool:
        """Simulate the first new mix that the relaxation allows, and return whether it is the best so far."""
        for mix in filter(self._is_untried, mixes):
            if not self._is_solved or (
                meets_requirements(self._required_coverage @ mix)
                and self._cost_sort_key(mix) < self._cost_sort_key(self._best_mix)
            ):
                best = self._best_mix
                if sum(self._deficit(mix)) <= _NEAR_MISS_PODS and self._is_solved:
                    self._add_nodes_until_solved(mix, attempts=1)
                return self._best_mix is not best
        return False

    def _deficit(self, mix: Ints) -> tuple[float, float]:
        """Count the placeable pods left unscheduled: without failures, and summed over all required failures."""
        trial = self._cached_trial(mix)
        count = sum(tracked_pod.name not in self._unplaceable for tracked_pod in trial.unscheduled)
        if trial.blocker:
            return 0, inf
        return (0, count) if trial.failed else (count, 0)

    def _cached_trial(self, mix: Ints) -> _Trial:
        """Simulate a mix once, and keep it if it is the best so far."""
        if mix.tobytes() not in self._trials:
            if len(self._trials) >= self._requirements.max_trials:
                raise _OutOfTrialsError
            self._observer.progress("mixes simulated", len(self._trials), self._requirements.max_trials)
            self._trials[mix.tobytes()], result = self._simulate(mix)
            if self._deficit(mix) != _NO_DEFICIT:
                self._failed_mixes.append(mix)
            if (self._deficit(mix), self._cost_sort_key(mix)) < (
                self._deficit(self._best_mix),
                self._cost_sort_key(self._best_mix),
            ):
                self._best_mix, self._result = mix, result
        return self._trials[mix.tobytes()]

    def _simulate(
        self, mix: Ints, inspect: DecisionInspector | None = None
    ) -> tuple[_Trial, SimulationResult]:
        requirements, columns = self._requirements, self._sample_cluster.columns
        added = [
            requirements.node_types[columns[c].node_type_index].add_nodes_change(columns[c].zone, int(mix[c]))
            for c in np.flatnonzero(mix)
        ]
        spec = replace(requirements.spec, changes=(*requirements.spec.changes, *added, *self._headroom))
        result = simulate(
            self._base_session, self._options, spec, inspector=None if inspect is None else lambda _: inspect
        )
        tracked_pods = [
            t
            for t in filter(requirements.must_schedule, result.tasks)
            if not (spec.ignore_pending and t.was_pending)
        ]
        pods = [tracked_pod for tracked_pod in tracked_pods if not is_daemon_set_pod(tracked_pod.pod)]
        other_node_names = {
            *self._base_session.cluster.nodes.names,
            *(new.node.name for new in result.api_state.scale_up.nodes),
        }
        pods_for_new_nodes = [tracked_pod for tracked_pod in pods if tracked_pod.node not in other_node_names]
        if unscheduled := [tracked_pod for tracked_pod in tracked_pods if not tracked_pod.placed]:
            return _Trial(pods, pods_for_new_nodes, unscheduled, unscheduled), result
        if result.stuck_rollouts and requirements.must_schedule is None:
            return _Trial(
                pods,
                pods_for_new_nodes,
                blocker=(
                    f"the rollout of {result.stuck_rollouts[0].workload} is "
                    f"stuck: {result.stuck_rollouts[0].stuck}"
                ),
            ), result
        if fatal_failures := list(
            FailureTolerance(
                requirements.survive_nodes, requirements.survive_zones, requirements.fail_mode
            ).fatal_failures(result.simulator)
        ):
            worst_failure = max(fatal_failures, key=lambda failure: len(failure.pending))
            stranded = [tracked_pod for failure in fatal_failures for tracked_pod in failure.pending]
            return _Trial(
                pods,
                pods_for_new_nodes,
                stranded,
                worst_failure.pending,
                fatal_failures[0].failed,
                fatal_failures[0].skip_reason,
            ), result
        return _Trial(pods, pods_for_new_nodes), result
