"""Simulate one mix of new nodes against the requirements of a plan."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import partial
from math import inf
from typing import Final, NamedTuple

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.scheduler.loop import DecisionInspector
from kschedctl.simulation.session import Session
from kschedctl.whatif.arrays.replays import replay_new_pods
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.phases import with_new_nodes
from kschedctl.whatif.cuts import OrderBudget
from kschedctl.whatif.node_planning.packing_problem import NodeTypeInZone
from kschedctl.whatif.node_planning.requirements import FailedMix, PlanRequirements
from kschedctl.whatif.orders import Course, OrderComparison, Question, attempts, compare_orders, describe_unscheduled
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import LossJudge, fatal_again, fatal_failures
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate

_MAX_FATAL_NODES: Final = 8


class MixTrial(Struct, frozen=True):
    """What a mix leaves undone.

    Attributes:
        pods: The pods that count, other than DaemonSet pods.
        pods_for_new_nodes: Those of `pods` that neither existing nodes nor those of autoscalers take.
        unscheduled: The pods without a node, summed over all failures if `failed` is set.
        worst_case_unscheduled: The pods without a node after the worst failure, or all of `unscheduled`.
        failed: The first nodes or zones whose failure leaves pods unscheduled.
        blocker: A stuck rollout, or a failure that could not be simulated.
        held_back: The pods that wait for the `unscheduled` ones.
        weight: If these are the worst of several orders, the mean number of unscheduled pods as a share of theirs.
        failures: The simulated failures that leave pods unscheduled.
    """

    pods: list[TrackedPod]
    pods_for_new_nodes: list[TrackedPod]
    unscheduled: Sequence[TrackedPod] = ()
    worst_case_unscheduled: Sequence[TrackedPod] = ()
    failed: tuple[str, ...] = ()
    blocker: str = ""
    held_back: int = 0
    weight: float = 1
    failures: Sequence[FatalFailure] = ()


class SimulatedMix(NamedTuple):
    """A mix, with its trial and simulation in the order of the input."""

    mix: Ints
    trial: MixTrial
    result: SimulationResult

    @property
    def works(self) -> bool:
        """Whether it meets the requirements in that order."""
        return not (self.trial.unscheduled or self.trial.blocker)


class MixSimulator:
    """Runs the trials of one search. `headroom_changes` follow the new nodes.

    Attributes:
        judges: The trials of the losses, for each simulation that has survived them in all orders.
        tolerance: The losses that a mix must survive.
        excused: How many pods of each workload may stay unscheduled, because no mix has helped them.
        rare_failures: The mixes that have failed only in another order of events.
    """

    def __init__(
        self,
        base_session: Session,
        options: SchedulingOptions,
        requirements: PlanRequirements,
        columns: Sequence[NodeTypeInZone],
        headroom_changes: Sequence[Change],
        observer: Observer = SILENT,
    ) -> None:
        self._observer = observer
        self._base_session = base_session
        self._options = options
        self._requirements = requirements
        self._columns = columns
        self._headroom_changes = headroom_changes
        self._last_failed_order = 1
        self._last_judge: LossJudge | None = None
        self._verified_count = 0
        self._fatal_nodes: list[str] = []
        self.judges: dict[SimulationResult, LossJudge] = {}
        self.excused = Counter[WorkloadKey]()
        self.rare_failures: list[FailedMix] = []
        self.tolerance = FailureTolerance(
            requirements.survive_nodes,
            requirements.survive_zones,
            requirements.fail_mode,
            accepted=requirements.accepted_losses,
            except_pinned=requirements.except_pinned,
        )

    def simulate(
        self, node_mix: Ints, decision_inspector: DecisionInspector | None = None
    ) -> tuple[MixTrial, SimulationResult]:
        """Add the nodes of a mix, and return which pods still lack one."""
        trial, result = self._without_losses(node_mix, decision_inspector)
        if trial.unscheduled or trial.blocker or self._requirements.questions:
            return trial, result
        if failures := list(fatal_failures(result.simulator, self.tolerance)):
            self._remember(failures[0])
            trial = replace(
                trial,
                unscheduled=[pod for failure in failures for pod in failure.pending],
                worst_case_unscheduled=max((failure.pending for failure in failures), key=len),
                failed=failures[0].failed,
                blocker=failures[0].skip_reason,
                failures=failures,
            )
        return trial, result

    def passing(self, node_mix: Ints) -> tuple[MixTrial, SimulationResult] | None:
        """Like `simulate`, but give up at the first failure, and keep the trials of the losses for `failing_order`."""
        trial, result = self._without_losses(node_mix, None)
        if self.left_over(trial.unscheduled) or trial.blocker:
            return None
        # A loss that has ruled out another mix is the likeliest to rule out this one.
        known = (
            fatal_again(FatalFailure.of_node(name), result.simulator, self.tolerance) for name in self._fatal_nodes
        )
        if failure := next(filter(None, known), None) or next(self._judge_of(result).failures(self.tolerance), None):
            self._remember(failure)
            return None
        return trial, result

    def left_over(self, unscheduled: Sequence[TrackedPod]) -> list[TrackedPod]:
        """Return the unscheduled pods that are not `excused`."""
        by_workload = group_pairs((pod.workload, pod) for pod in unscheduled)
        return [pod for workload, pods in by_workload.items() for pod in pods[self.excused[workload] :]]

    def _remember(self, failure: FatalFailure) -> None:
        if len(failure.failed) == 1 and not failure.zones:
            self._fatal_nodes = list(dict.fromkeys([*failure.failed, *self._fatal_nodes]))[:_MAX_FATAL_NODES]

    def _judge_of(self, planned: SimulationResult) -> LossJudge:
        if self._last_judge is None or self._last_judge.settled is not planned.simulator:
            self._observer.progress("mixes verified in other orders", self._verified_count, None)
            self._verified_count += 1
            self._last_judge = LossJudge.after(planned, self.tolerance.mode)
            if self.tolerance.is_required:  # a cut would make the whole search worthless
                self._last_judge.budget = OrderBudget(self._options.orders, is_binding=False)
        return self._last_judge

    def addition(self, column: int, count: int) -> Change:
        """Return the change that adds nodes of one column."""
        offer = self._columns[column]
        return self._requirements.node_types[offer.node_type_index].add_nodes_change(offer.zone, count)

    def without_preemption(self, node_mix: Ints) -> SimulationResult:
        """Simulate a mix in which no pod preempts another."""
        options = replace(self._options, preemption=False)
        return simulate(self._base_session, options, self._spec_with(self._additions(node_mix)))

    def _additions(self, node_mix: Ints) -> list[Change]:
        return [self.addition(column, count) for column, count in enumerate(node_mix.tolist()) if count]

    def _spec_with(self, additions: Sequence[Change]) -> SimulationSpec:
        spec = self._requirements.spec
        return replace(spec, changes=(*with_new_nodes(spec.changes, additions), *self._headroom_changes))

    def _without_losses(
        self, node_mix: Ints, decision_inspector: DecisionInspector | None
    ) -> tuple[MixTrial, SimulationResult]:
        requirements = self._requirements
        additions = self._additions(node_mix)
        if requirements.questions:
            return self._ask_questions(additions)
        spec = self._spec_with(additions)
        make_inspector = None if decision_inspector is None else lambda _: decision_inspector
        known_results = () if additions else requirements.first_results
        result = next(iter(known_results), None) or simulate(
            self._base_session, self._options, spec, inspector=make_inspector
        )
        required_pods = filter(requirements.must_schedule, result.tasks)
        tracked_pods = [pod for pod in required_pods if not result.ignores(pod) or result.has_lost_place(pod)]
        pods = [pod for pod in tracked_pods if not is_daemon_set_pod(pod.pod)]
        autoscaled_names = (new_node.node.name for new_node in result.api_state.scale_up.nodes)
        other_node_names = {*self._base_session.cluster.nodes.names, *autoscaled_names}
        pods_for_new_nodes = [pod for pod in pods if pod.node not in other_node_names]
        trial_with = partial(MixTrial, pods, pods_for_new_nodes)
        if unscheduled := [pod for pod in tracked_pods if not pod.placed]:
            return trial_with(unscheduled, unscheduled), result
        if result.stuck_rollouts and requirements.must_schedule is None:
            rollout = result.stuck_rollouts[0]
            blocker = f"the rollout of {rollout.workload} is stuck: {rollout.stuck}"
            return trial_with(blocker=blocker), result
        return trial_with(), result

    def failing_order(self, planned: SimulationResult) -> OrderComparison | None:
        """Repeat a successful mix in other orders of events, until one fails."""
        judge = self._judge_of(planned)
        is_fatal = self.tolerance.is_exceeded_by
        losses = judge.required_losses(self.tolerance)
        if verdicts := judge.verdicts(losses, is_fatal, stops_early=True, first_order=self._last_failed_order):
            self._last_failed_order = verdicts[0].failed_orders[0]
            return judge.comparison(verdicts[0], self.tolerance)
        if not judge.confirms_origin and (comparison := self._failing_order_without_losses(planned)):
            return comparison
        self.judges[planned] = judge
        return None

    def _failing_order_without_losses(self, planned: SimulationResult) -> OrderComparison | None:
        question = planned_trial(planned, self._observer)
        if self.excused:
            question = replace(question, problem=self._problem_of_others, passed=Course.of(planned, passes=True))
        budget = OrderBudget(self._options.orders, is_binding=False)  # a cut would make the whole search worthless
        return compare_orders(
            question, self._base_session, self._options, planned.spec, None, counts_failures=False, budget=budget
        )

    def _problem_of_others(self, result: SimulationResult) -> str:
        pods = self.left_over(result.unscheduled)
        return describe_unscheduled(pods) if pods else ""

    def pending_in_order(self, comparison: OrderComparison, planned: SimulationResult) -> float:
        """Count the pods that a mix leaves pending in the order in which another mix has failed."""
        orders = [comparison.failure.order]
        (attempt,) = attempts(comparison.question, self._base_session, self._options, planned.spec, orders)
        return len(self.left_over(attempt.result.pending)) if attempt.result else inf

    def _ask_questions(self, node_additions: Sequence[Change]) -> tuple[MixTrial, SimulationResult]:
        requirements = self._requirements
        spec = replace(requirements.spec, changes=(*node_additions, *requirements.spec.changes))
        results = (not node_additions and requirements.first_results) or [
            question.run(self._base_session, self._options, spec) for question in requirements.questions
        ]
        pods_by_result = [
            [pod for pod in filter(requirements.must_schedule, result.unscheduled) if pod.pending]
            for result in results
        ]
        pods = [pod for result_pods in pods_by_result for pod in result_pods]
        held_back = sum(result.held_back + len(result.not_created) for result in results)
        return MixTrial(pods, pods, pods, max(pods_by_result, key=len), held_back=held_back), results[0]


def planned_trial(planned: SimulationResult, observer: Observer) -> Question:
    """Return a plan's simulation, to repeat in other orders. The cheapest plan is tight by design."""
    course = Course.of(planned, passes=True) if planned.succeeds else None
    return Question(passed=course, observer=observer, replay=replay_new_pods, passed_result=planned)


def pods_only_for_new_nodes(result: SimulationResult, pods_by_class: Sequence[Sequence[TrackedPod]]) -> Ints:
    """Count each class's pods, int64 (C,), of the workloads that got no node and whose rollout would free none."""
    exempt = {pod.workload for pod in result.tasks if pod.placed} | {rollout.workload for rollout in result.rollouts}
    waiting = {pod for pod in result.tasks if pod.workload not in exempt}
    return np.array([len(waiting.intersection(pods)) for pods in pods_by_class], np.int64)
