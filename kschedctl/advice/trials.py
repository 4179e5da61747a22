"""Ask a question again with the changes of a fix, within one budget. Nothing else alters a trial."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.question import FailedSimulation, Failures, QuestionFailures, TrialInputs, WholeQuestion
from kschedctl.causes.steps.step import Steps, changes_of
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.autoscaler_changes import with_autoscaler_changes
from kschedctl.whatif.changes.change_entries import change_entry
from kschedctl.whatif.changes.object_changes import cluster_changes, with_patches
from kschedctl.whatif.changes.patch_formats import PatchPathError
from kschedctl.whatif.orders import Attempt, Question, attempts, compare_orders, is_worth_repeating
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec

# Work is estimated in scheduling cycles and not timed, so that the result is the same on every machine.
MAX_CYCLES: Final = 8000
_PODS_STARTED_PER_CYCLE: Final = 100
_MAX_RUNS: Final = 60
MIN_RUNS: Final = 4
"""Fewer simulations are of no use to a search."""
RUNS_FOR_ORDERS: Final = 8


def trial_options(options: SchedulingOptions) -> SchedulingOptions:
    """Return scheduler options without what only a report needs."""
    return replace(options, every_failure=False, score_single=False, reuse=True, timings=None)


class Trials:
    """The simulations of one question. `pod_count` is how many pods its main one schedules."""

    def __init__(self, question: WholeQuestion, pod_count: int, first: SimulationResult | None = None) -> None:
        self.question = question
        self._runs_left = _MAX_RUNS
        self._cycles_left = MAX_CYCLES
        self._run_cycles = self._cycles(pod_count)
        self._inputs: dict[str, TrialInputs] = {}
        self._results: dict[tuple[Question, str], SimulationResult] = {}
        if first is not None:
            self._results[question.main, _key(())] = first

    def _cycles(self, pod_count: int) -> int:
        return 1 + pod_count + len(self.question.session.loaded_pods) // _PODS_STARTED_PER_CYCLE

    @property
    def runs_left(self) -> int:
        """How many more simulations the budget allows."""
        return max(0, min(self._runs_left, self._cycles_left // self._run_cycles))

    def allow(self, cycles: int) -> None:
        """Replace what is left of the budget."""
        self._runs_left = _MAX_RUNS
        self._cycles_left = cycles

    def spend(self, runs: int) -> None:
        """Count simulations, also those that a generator of steps runs itself."""
        self._runs_left -= runs
        self._cycles_left -= runs * self._run_cycles

    def has_run(self, simulation: FailedSimulation, steps: Steps) -> bool:
        """Return whether a result is known, and so costs nothing."""
        return (simulation.question, _key(steps)) in self._results

    def refuses(self, steps: Steps) -> bool:
        """Return whether the API server would refuse one of the changes. That costs no simulation."""
        return self.question.definitions.refuses(changes_of(steps))

    def failures(self, simulations: Sequence[FailedSimulation], steps: Steps = ()) -> Failures:
        """Return the results of some simulations with steps that are known to apply."""
        results = [self.result(simulation.question, steps) for simulation in simulations]
        return Failures(self.question, self._inputs_with(steps), steps, simulations, results)

    def attempt(self, simulations: Sequence[FailedSimulation], steps: Steps) -> Failures | None:
        """Like `failures`, for steps that have not run yet. Return None if they are refused, or give no result."""
        if self.refuses(steps):
            return None
        with candidate_errors():
            try:
                return self.failures(simulations, steps)
            except PatchPathError:
                if not steps[1:]:  # otherwise two steps edit one field, or one needs a step that was left out
                    raise
        return None

    def result(self, question: Question, steps: Steps) -> SimulationResult:
        """Simulate a question with some steps."""
        if (key := (question, _key(steps))) not in self._results:
            inputs = self._inputs_with(steps)
            self.spend(1)
            result = self._results[key] = question.run(inputs.session, self.question.options, inputs.spec)
            self._run_cycles = max(self._run_cycles, self._cycles(len(result.tasks)))
        return self._results[key]

    def ask_question(self, steps: Steps) -> QuestionFailures:
        """Ask the whole question with some steps."""
        self._cycles_left -= self.question.find_failures_cycles
        return self.question.find_failures(self.result(self.question.main, steps), self._inputs_with(steps))

    def other_orders(self, simulations: Sequence[FailedSimulation], steps: Steps) -> list[FailedSimulation]:
        """Return a simulation that only passes in the order of the input, in an order in which it fails."""
        inputs = self._inputs_with(steps)
        options = self.question.options
        for simulation in simulations[:1] if self.runs_left >= RUNS_FOR_ORDERS else ():
            unordered = simulation.unordered or simulation.question
            question = replace(unordered, problem=simulation.problem)
            first = self.result(unordered, steps)
            comparison = compare_orders(question, inputs.session, options, inputs.spec, first, counts_failures=False)
            if comparison is None:
                self.spend(RUNS_FOR_ORDERS if is_worth_repeating(first, passes=True) else 0)
                break
            self.spend(comparison.orders.index(comparison.failure.order))
            return [self.in_order(simulation, comparison.failure, steps)]
        return []

    def in_order(self, simulation: FailedSimulation, failure: Attempt, steps: Steps = ()) -> FailedSimulation:
        """Return a simulation in the order of events of a failed attempt."""
        unordered = simulation.unordered or simulation.question
        ordered = Question(partial(_run_in_order, unordered, failure.order))
        if failure.result is not None:
            self._results[ordered, _key(steps)] = failure.result
        return replace(simulation, question=ordered, unordered=unordered)

    def _inputs_with(self, steps: Steps) -> TrialInputs:
        if (key := _key(steps)) not in self._inputs:
            question = self.question
            changes = [question.definitions.as_sent(change) for step in steps for change in step.changes]
            release = with_patches(question.definitions.release, changes, question.pod_templates)
            spec = replace(
                question.spec,
                manifests=list(filter(question.applies, release.objects)),
                release=release,
                changes=[*question.spec.changes, *cluster_changes(release.objects, changes)],
            )
            self._inputs[key] = TrialInputs(with_autoscaler_changes(question.session, changes), spec, release)
        return self._inputs[key]


def _key(steps: Steps) -> str:
    return repr([change_entry(change) for step in steps for change in step.changes])


def _run_in_order(
    question: Question, order: EventOrder, session: Session, options: SchedulingOptions, spec: SimulationSpec
) -> SimulationResult:
    (attempt,) = attempts(question, session, options, spec, [order])
    return attempt.result or question.run(session, options, spec)
