"""Repeat the drains and losses that a scenario has failed. One of them costs far less than the whole scenario."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.diagnosis.advice.question import FailedSimulation
from kschedctl.diagnosis.advice.trials import in_order_of_events, trial_options
from kschedctl.objects.grouping import group_pairs
from kschedctl.reports.grouping import taking_turns
from kschedctl.simulation.pods.tracked_pod import TrackedPod, pod_count
from kschedctl.simulation.session import Session
from kschedctl.whatif.orders import Question
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FatalFailure
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.scenarios.context import ScenarioInputs
from kschedctl.whatif.scenarios.growth import run_expected_growth
from kschedctl.whatif.scenarios.upgradable import run_upgrade
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec

MAX_TRIALS: Final = 3
"""The failed drains or zones of one expectation that are worked on together. The others come up again if need be."""


class _FailedLoss(NamedTuple):
    """A loss in one order of events, and how many pending pods reject a candidate.

    It `is_conclusive` unless it fails without the change too. Then only several orders can prove it worse.
    """

    simulation: FailedSimulation
    min_pending: int = 0
    is_conclusive: bool = True


class FailedLosses:
    """The losses that have failed so far, each in its order of events. A candidate fix meets these first.

    They only reject a candidate. Whether it passes is for the whole scenario to say. `before` is the scenario
    without the change, if its failures are excused.
    """

    def __init__(self, inputs: ScenarioInputs, expectations: Expectations, before: SimulationSpec | None) -> None:
        self._session = inputs.base_session
        self._before = before
        self._nodes = frozenset(inputs.base_session.cluster.nodes.names)
        self._options = inputs.options
        self._expectations = expectations
        self._losses: list[_FailedLoss] = []

    def learn(self, outcomes: Sequence[ExpectationResult], result: SimulationResult) -> None:
        """Remember the losses that fail in some outcomes, unless they are excused."""
        for outcome in outcomes:
            counted = (each for each in outcome.findings if self._has_nodes(each.failed) and not each.is_excusable)
            for findings in list(group_pairs((each.failed, each) for each in counted).values())[:MAX_TRIALS]:
                failed = replace(outcome, findings=tuple(findings))
                simulations = disruption_simulations(failed, self._expectations, result)
                self._losses[:0] = (self._failed_loss(simulation, findings) for simulation in simulations)

    def _failed_loss(self, simulation: FailedSimulation, findings: Sequence[Violation]) -> _FailedLoss:
        if self._before is None:
            return _FailedLoss(simulation)
        count_before = _pending_count(
            simulation.question.run(self._session, trial_options(self._options), self._before)
        )
        if not count_before and all(each.change == "new" for each in findings):
            return _FailedLoss(simulation)
        blamed_count = sum(part.pods for each in findings for part in each.parts or [each])
        return _FailedLoss(simulation, max(blamed_count, count_before + 1), is_conclusive=False)

    def learn_doubts(self, outcomes: Sequence[ExpectationResult]) -> None:
        """Remember the losses that fail in a few orders only, for a caller that rejects those too."""
        doubts = (doubt.comparison for outcome in outcomes for doubt in outcome.loss_doubts if not doubt.is_shared)
        for doubt in doubts:
            if self._has_nodes(doubt.question.failed):
                simulation = FailedSimulation(doubt.question, own_problem=doubt.question.problem)
                self._losses.insert(0, _FailedLoss(in_order_of_events(simulation, doubt.failure.order)))

    def _has_nodes(self, names: Sequence[str]) -> bool:
        """A node that a fix has added may have another name next time."""
        return bool(names) and self._nodes.issuperset(names)

    def failing(
        self, session: Session, spec: SimulationSpec, *, only_conclusive: bool = False
    ) -> list[FailedSimulation]:
        """Return the latest losses that still fail with some inputs, if one of them is no better than before."""
        losses = [loss for loss in self._losses if loss.is_conclusive or not only_conclusive][: 2 * MAX_TRIALS]
        results = (
            (loss, loss.simulation.question.run(session, trial_options(self._options), spec)) for loss in losses
        )
        failing = [(loss, _pending_count(result)) for loss, result in results if loss.simulation.problem(result)]
        is_rejected = any(count >= loss.min_pending for loss, count in failing)
        return [loss.simulation for loss, _ in failing if is_rejected]


def _pending_count(result: SimulationResult) -> int:
    return pod_count(result.simulator.newly_unscheduled)


def disruption_simulations(
    outcome: ExpectationResult, expectations: Expectations, result: SimulationResult
) -> Iterator[FailedSimulation]:
    """Yield the simulations that repeat the failed upgrade, growth, drains or losses of one expectation."""
    if outcome.upgrade is not None:
        if outcome.smallest_surge is None:
            assert expectations.upgradable is not None
            yield FailedSimulation(Question(partial(run_upgrade, expectations.upgradable)))
        return
    if outcome.grown is not None and not outcome.grown.succeeds:
        yield FailedSimulation(Question(partial(run_expected_growth, expectations)))
    # A node that an autoscaler has added may have another name next time.
    autoscaled = {new_node.node.name for new_node in result.api_state.scale_up.nodes}
    disrupted = (violation for violation in outcome.findings if violation.drained or violation.failed)
    violations = [violation for violation in disrupted if autoscaled.isdisjoint(violation.drained or violation.failed)]
    largest_first = sorted(violations, key=lambda violation: -violation.size)
    by_size = taking_turns(largest_first, lambda violation: violation.cause)
    trials = {v.drained or v.failed: v for v in by_size}
    for names, violation in list(trials.items())[:MAX_TRIALS]:
        if violation.drained:
            disruption = Disruption(DisruptionKind.DRAIN, names)
        else:
            disruption = Disruption.loss_of(names, result.api_state, expectations.fail_mode)
        simulation = FailedSimulation(Question(disruption.after_changes))
        if outcome.settled is not None:
            simulation = in_order_of_events(simulation, outcome.settled.spec.order)
        if violation.failed and expectations.except_pinned:
            failure = FatalFailure(names, nodes=tuple(disruption.nodes(result.simulator)))
            simulation = replace(simulation, counts=partial(_is_movable, failure, result))
        yield simulation


def _is_movable(failure: FatalFailure, result: SimulationResult, pod: TrackedPod) -> bool:
    return not failure.pins(pod, result.api_state)
