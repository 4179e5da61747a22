"""The states that a cluster can reach once what is under way has finished, or once only a part of it has."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace as with_fields
from functools import cache, cached_property
from itertools import combinations
from typing import Final, TypeAlias

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.checks.cluster_input import missing_pod_findings
from kschedctl.diagnosis.findings.checks.motion import (
    assumed_finished,
    competing_motions,
    deciding_placement,
    scheduled_first,
)
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.object_list import as_object_list
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.summaries import caveat_of
from kschedctl.simulation.pods.lingering_pods import Lingering
from kschedctl.simulation.recorded.control_plane_health import is_untried
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.timing import Timing
from kschedctl.simulation.store import Key, pod_key
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.motion.finish import Finish, FinishedCluster, finished_cluster
from kschedctl.whatif.motion.first_attempts import BindFirst, FirstAttempts, untried_pods
from kschedctl.whatif.motion.moved_pods import stand_ins_for_moved_pods
from kschedctl.whatif.motion.under_way import Motion, MotionKind, find_motions
from kschedctl.whatif.orders import ENOUGH_SLACK, numbered_order, slack_of
from kschedctl.whatif.simulate import SimulationResult

Guesses: TypeAlias = frozenset[Motion]
"""Those of the uncertain operations that are taken to finish."""
RunChange: TypeAlias = Callable[[Session, Sequence[Change]], SimulationResult]
"""Simulates some changes together with the question's own, and measures the slack."""

_ORDERS: Final = 5
"""In how many orders of events the operations finish, if the question's change then has little slack."""
_MOVING_KINDS: Final = (MotionKind.ROLLOUT, MotionKind.DRAIN, MotionKind.EVICTION)
"""They free capacity on some nodes and take it on others, so neither finishing nor stalling is always worse."""
_MAX_COMBINED: Final = 4
_MAX_SINGLED_OUT: Final = 8
"""Each state costs a simulation. With these two limits, there are at most 17."""
_MAX_EXHAUSTED: Final = 6
"""So many are tried in all 63 combinations if the answer depends on the capacity that they move."""


def motions_in(cluster: Cluster) -> list[Motion]:
    """Return what is under way in a cluster."""

    @cache
    def has_all_pods(namespace: str) -> bool:
        return not missing_pod_findings(cluster.input, namespace)

    def find() -> list[Motion]:
        return find_motions(cluster.records, cluster.session, has_all_pods)

    loaded = cluster.session.autoscaling.loaded
    return loaded.cached(find_motions, find) if loaded.objects is cluster.objects else find()


def at_rest_with_finding(cluster: Cluster, *findings: Finding) -> Cluster:
    """Return a copy that counts as at rest, and whose reports say what became of the operations under way."""
    caveats = (caveat_of(finding, cluster.allowed_caveats) for finding in findings)
    return cluster.with_objects(cluster.objects, keeps=("session", "records"), is_at_rest=True).with_caveats(*caveats)


class Futures:
    """The states of one cluster for one question, which itself takes over the `own_motions` among the `motions`.

    For `soon`, see `Finish`.
    """

    def __init__(
        self,
        cluster: Cluster,
        options: SchedulingOptions,
        motions: Sequence[Motion],
        own_motions: Collection[Motion],
        soon: float,
    ) -> None:
        self._cluster = cluster
        self._options = options
        self._soon = soon
        working = (each for each in motions if each.resumes_controller and not each.is_idle)
        self._continued = tuple(each.subject for each in working if each in own_motions)
        self._motions = [motion for motion in motions if motion not in own_motions]
        self.trusted: Sequence[Motion] = ()
        self._finished: dict[Finish, FinishedCluster] = {}
        if any(motion.resumes_controller for motion in self._motions):
            self._drop_stuck_workloads()

    def _drop_stuck_workloads(self) -> None:
        """Only a simulation tells a rollout that goes on from one that has just got stuck."""
        finished = self._finished_with(self.expected)
        stuck = [motion for motion in self._motions if motion.resumes_controller and motion.subject in finished.idle]
        self._motions = [motion for motion in self._motions if motion not in stuck]
        self._finished = {self._finish(self.expected): finished}

    def distrust(self, motions: Sequence[Motion]) -> None:
        """Add the terminations and returns that simulations have taken on trust. The expected state stays the same."""
        self.trusted = motions

    @property
    def uncertain(self) -> list[Motion]:
        """The operations that only may finish, in the order in which reports name them."""
        return [motion for motion in (*self._motions, *self.trusted) if not motion.is_certain]

    @property
    def is_settled(self) -> bool:
        """Whether there is only one state, and nothing that a change could race with."""
        return not (self.uncertain or _rivals(self._motions) or self._has_due_pods)

    @property
    def expected(self) -> Guesses:
        """The guesses to try first."""
        return frozenset(motion for motion in self.uncertain if motion.is_expected)

    @property
    def moving(self) -> list[Motion]:
        """The uncertain operations that move pods."""
        return [motion for motion in self.uncertain if motion.kind in _MOVING_KINDS]

    @property
    def can_try_all_combinations(self) -> bool:
        """Whether so few operations move pods that `combinations` can list them all."""
        return len(self.moving) <= _MAX_EXHAUSTED

    def combinations(self, *, is_exhaustive: bool = False) -> list[Guesses]:
        """Return the other states in which some operations move pods, and none that only frees capacity finishes."""
        moving = self.moving
        sizes = range(1, len(moving) + 1) if is_exhaustive else _combined_sizes(len(moving))
        states = (self._only_taking.union(some) for size in sizes for some in combinations(moving, size))
        return [guesses for guesses in states if guesses != self.expected]

    def crowded_cluster(self) -> Cluster | None:
        """Return a state that stands for those which `combinations` leaves out, if there are any.

        Each node has the pods that it has either before or after the operations that move pods.
        """
        if len(self.moving) <= _MAX_COMBINED:
            return None
        finished = self._only_taking.union(self.moving)
        before, after = (self._finished_with(guesses).objects for guesses in (self._only_taking, finished))
        return self._with_objects([*after, *stand_ins_for_moved_pods(before, after)], self._lingering(finished))

    @property
    def _only_taking(self) -> Guesses:
        """The operations that take capacity without moving pods."""
        return frozenset(each for each in self.uncertain if each.takes_capacity and each.kind not in _MOVING_KINDS)

    def cluster(self, guesses: Guesses, kept_pods: Iterable[Key] = ()) -> Cluster:
        """Return a state, with the note on what it assumes. The `kept_pods` never free their capacity."""
        finish = _keeping(self._finish(guesses), kept_pods)
        if not (finish.motions or finish.stalled):
            return self._with_objects(self._cluster.objects, finish.lingering) if finish.lingering else self.present
        cluster = self._with_objects(self._result_of(finish).objects, finish.lingering)
        note = assumed_finished(finish.operations, finish.first_attempts.victims) if finish.motions else None
        return at_rest_with_finding(cluster, note) if note else cluster

    def timed_cluster(self, guesses: Guesses, timing: Timing) -> Cluster:
        """Return a state for a timed run. Stand-ins keep the capacity of its `ending_pods` until their time."""
        finish = self._finish(guesses)
        if not (finish.motions or finish.stalled):
            return self._with_objects(self._cluster.objects, finish.lingering, timing)
        finished = self._result_of(_keeping(finish, (pod_key(ending.pod) for ending in timing.ending_pods.values())))
        return self._with_objects(finished.objects, finish.lingering, timing)

    def race_with(self, run_change: RunChange) -> Finding | None:
        """Return what goes wrong with a change only if it does not wait, or if other pods get other nodes first."""
        finish = self._finish(self.expected)
        if not (rivals := _rivals(finish.motions)):
            return None
        finished = self._finished_with(self.expected)
        afterward = run_change(self._with_objects(finished.objects).session, [])
        stuck_anyway = {*finished.stuck, *afterward.affected_workloads}
        at_once = run_change(self.present.session, [finish])
        if problem := _further_problem(at_once, stuck_anyway, finished.victim_count + len(afterward.evictions)):
            rivals.sort(key=lambda motion: motion.subject not in at_once.affected_workloads)
            return competing_motions(rivals, problem)
        is_tight = slack_of(afterward.simulator) < ENOUGH_SLACK
        for number in range(1, (self._options.orders or _ORDERS) if is_tight else 1):
            order = numbered_order(self._options, number)
            other = finished_cluster(self._cluster.session, self._options, finish, order)
            result = run_change(self._with_objects(other.objects).session, [])
            if problem := _further_problem(result, stuck_anyway, len(afterward.evictions)):
                return deciding_placement(rivals, problem)
        return None

    def race_with_untried_pods(self, run_change: RunChange) -> Finding | None:
        """Return what goes wrong with a change only because the scheduler decides the pods of the input first."""
        calls_extenders = self._cluster.transport is not None
        if calls_extenders or not (self._has_due_pods and (attempts := self._first_attempts).places):
            return None
        afterward = run_change(self.present.session, [BindFirst(attempts)])
        if not (afterward.affected_workloads or afterward.evictions):
            return None
        at_once = run_change(self.present.session, [attempts])
        problem = _further_problem(afterward, at_once.affected_workloads, len(at_once.evictions))
        return scheduled_first([key for key, _ in attempts.places], problem) if problem else None

    @property
    def _has_due_pods(self) -> bool:
        records = self._cluster.records
        return records.time.is_known and any(is_untried(records, pod) for pod in untried_pods(records))

    def _finish(self, guesses: Guesses) -> Finish:
        motions = tuple(motion for motion in self._motions if motion.is_certain or motion in guesses)
        rollouts = (motion for motion in self.uncertain if motion.kind is MotionKind.ROLLOUT and not motion.is_idle)
        stalled = tuple(motion for motion in rollouts if motion not in guesses)
        first_attempts = self._first_attempts if motions or stalled else FirstAttempts()
        return Finish(self._cluster.records, motions, stalled, first_attempts, self._lingering(guesses), self._soon)

    def _lingering(self, guesses: Guesses) -> tuple[tuple[Key, Lingering], ...]:
        ways: dict[Key, Lingering] = {}
        for motion in self.trusted:
            if (motion in guesses) != motion.is_expected:
                way = Lingering.RETURNS if motion.kind is MotionKind.RETURN else Lingering.KEEPS_CAPACITY
                ways.update({key: ways.get(key, way) | way for key in motion.pods})
        return tuple(ways.items())

    def _finished_with(self, guesses: Guesses) -> FinishedCluster:
        return self._result_of(self._finish(guesses))

    def _result_of(self, finish: Finish) -> FinishedCluster:
        if finish not in self._finished:
            self._finished[finish] = finished_cluster(self._cluster.session, self._options, finish)
        return self._finished[finish]

    @cached_property
    def _first_attempts(self) -> FirstAttempts:
        return FirstAttempts.of(self._cluster.records, self._cluster.session, self._options)

    @cached_property
    def present(self) -> Cluster:
        """The input, in which the controllers of the question's own workloads go on."""
        return self._with_objects(self._cluster.objects) if self._continued else self._cluster

    def _with_objects(
        self,
        objects: Sequence[TopLevel],
        lingering: Sequence[tuple[Key, Lingering]] = (),
        timing: Timing | None = None,
    ) -> Cluster:
        """Return the cluster as if it had been read later. If it was changed after loading, that history stays."""
        cluster = self._cluster
        settings = cluster.session.autoscaling
        objects = as_object_list(objects)
        loaded_objects = objects if settings.loaded.objects is cluster.objects else settings.loaded.objects
        loaded = LoadedCluster(
            loaded_objects, cluster.headers, self._continued, is_at_rest=True, lingering=lingering, timing=timing
        )
        return cluster.with_objects(objects, autoscaling=replace(settings, loaded=loaded), is_at_rest=True)


def _keeping(finish: Finish, pods: Iterable[Key]) -> Finish:
    ways = dict(finish.lingering)
    for key in pods:
        ways[key] = ways.get(key, Lingering.KEEPS_CAPACITY) | Lingering.KEEPS_CAPACITY
    return with_fields(finish, lingering=tuple(ways.items()))


def _rivals(motions: Sequence[Motion]) -> list[Motion]:
    return [motion for motion in motions if motion.resumes_controller or motion.takes_capacity]


def _further_problem(result: SimulationResult, stuck_anyway: Collection[WorkloadKey], victim_count: int) -> str:
    """Describe a workload that is stuck, or a pod that is preempted, beyond what another simulation has shown."""
    if stuck := [key for key in result.affected_workloads if key not in stuck_anyway]:
        return f"{stuck[0].in_words} would not get all its pods"
    if len(result.evictions) > victim_count:
        return f"pod {result.evictions[-1].victim} would be preempted"
    return ""


def _combined_sizes(count: int) -> Sequence[int]:
    """Return how many of `count` operations finish in the states to try."""
    if count <= _MAX_COMBINED:
        return range(1, count + 1)
    return (1, count - 1, count) if count <= _MAX_SINGLED_OUT else (count,)
