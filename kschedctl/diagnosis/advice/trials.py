"""Run trials. A trial repeats a simulation of the user's question with the steps of a proposed fix.

For example, if draining n3 leaves a pod pending, the trial of "Uncordon n6" is the same drain with n6 uncordoned. A
trial differs from the user's run only by changes that `--changes` can make, so the user can reproduce the result.
Results are cached. The trials of a question have a limit of their own, and are charged to the command's budget too.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.diagnosis.advice.best_effort import candidate_errors
from kschedctl.diagnosis.advice.question import FailedSimulation, Failures, FixOutcome, TrialInputs, TrialQuestion
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps, changes_of
from kschedctl.parallel.meter import CycleMeter, metered
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.change_entries import change_entry
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.patch_formats import PatchPathError
from kschedctl.whatif.orders import Attempt, Question, attempts, compare_orders, is_worth_repeating
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec

# Work is counted in scheduling cycles and not timed, so that the result is the same on every machine.
MAX_CYCLES: Final = 8000
_RESERVE_FACTOR: Final = 3
"""The reserve, as a multiple of a budget. It lets the first fix be verified in full, which can take many runs."""
_PODS_STARTED_PER_CYCLE: Final = 100
_MAX_RUNS: Final = 60
MIN_RUNS: Final = 4
"""Fewer simulations are of no use to a search."""
RUNS_FOR_ORDERS: Final = 8


def trial_options(options: SchedulingOptions) -> SchedulingOptions:
    """Return scheduler options without what only a report needs."""
    return replace(options, every_failure=False, score_single=False, reuse=True, timings=None)


class Trials:
    """Runs and caches the trials of one question, and counts their cost. Callers check `runs_left` themselves.

    `pod_count` is how many pods the main simulation schedules. `first` is its result without a fix, if that is known.
    """

    def __init__(self, question: TrialQuestion, pod_count: int, first: SimulationResult | None = None) -> None:
        self.question = question
        self.allow(MAX_CYCLES)
        self._cycles_per_run = self._estimate_cycles(pod_count)
        self._inputs: dict[str, TrialInputs] = {}
        self._results: dict[tuple[Question, str], SimulationResult] = {}
        self._outcomes: dict[str, FixOutcome] = {}
        if first is not None:
            self._results[question.main, self._cache_key(())] = first

    def _estimate_cycles(self, pod_count: int) -> int:
        """Estimate the cost of a simulation that sets up the cluster's pods and then schedules `pod_count` pods."""
        return 1 + pod_count + len(self.question.session.loaded_pods) // _PODS_STARTED_PER_CYCLE

    @property
    def runs_left(self) -> int:
        """How many more simulations the budget allows."""
        return max(0, min(self._runs_left, self._cycles_left // self._cycles_per_run))

    @property
    def lacks_cycles(self) -> bool:
        """Whether a search has too few cycles to go on, or to verify any fix. A longer search gets more."""
        is_too_large = self.question.find_failures_cycles > MAX_CYCLES * current_budget().trial_factor
        return is_too_large or self._cycles_left < MIN_RUNS * self._cycles_per_run

    def allow(self, cycles: int) -> None:
        """Start a new budget of `cycles` scheduling cycles, and discard the rest of the old one."""
        cycles *= current_budget().trial_factor
        self._runs_left = _MAX_RUNS
        self._cycles_left = cycles
        self._reserve = self._reserve_left = _RESERVE_FACTOR * cycles

    def close_reserve(self) -> None:
        """Charge the budget for all verifications, now that the first fix is known."""
        self._cycles_left -= self._reserve - self._reserve_left
        self._reserve = self._reserve_left = 0

    @contextmanager
    def _verifying(self) -> Iterator[CycleMeter]:
        """Charge the cycles of the command's checks, or of other orders, to the reserve and then the budget."""
        with metered() as meter:
            yield meter
        current_budget().charge(meter.cycles)
        covered = min(meter.cycles, self._reserve_left)
        self._reserve_left -= covered
        self._cycles_left -= meter.cycles - covered

    def spend(self, runs: int) -> None:
        """Charge `runs` simulations to the budget, for code that runs simulations of its own."""
        self._runs_left -= runs
        self._charge(runs * self._cycles_per_run)

    def _charge(self, cycles: int) -> None:
        self._cycles_left -= cycles
        current_budget().charge(cycles)

    def has_run(self, simulation: FailedSimulation, steps: Steps) -> bool:
        """Return whether a result is known, and so costs nothing."""
        return (simulation.question, self._cache_key(steps)) in self._results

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
                # Several steps may edit the same field, or need a step that was left out. One step must apply.
                if len(steps) < 2:
                    raise
        return None

    def result(self, question: Question, steps: Steps) -> SimulationResult:
        """Simulate a question with some steps."""
        if (key := (question, self._cache_key(steps))) not in self._results:
            inputs = self._inputs_with(steps)
            self._runs_left -= 1
            with metered() as meter:
                try:
                    result = self._results[key] = question.run(inputs.session, self.question.options, inputs.spec)
                finally:  # a run that does not converge is the dearest of all
                    self._charge(self._estimate_cycles(meter.cycles))
            self._cycles_per_run = max(self._cycles_per_run, self._estimate_cycles(len(result.tasks)))
        return self._results[key]

    def outcome(self, steps: Steps) -> FixOutcome:
        """Run the main simulation with some steps, and check its result as the command does."""
        if (key := self._cache_key(steps)) not in self._outcomes:
            result = self.result(self.question.main, steps)
            with self._verifying() as meter:
                self._outcomes[key] = self.question.find_failures(result, self._inputs_with(steps))
            current_budget().allow_for_question(self._cycles_per_run + meter.cycles)
        return self._outcomes[key]

    def ask(self, changes: Sequence[Change]) -> FixOutcome:
        """Like `outcome`, as the `ask` of a command that does nothing but the main simulation and its checks."""
        return self.outcome((ChangeStep(FixKind.EDIT, changes=tuple(changes)),))

    def has_failing_order(self, changes: Sequence[Change]) -> bool:
        """Return whether the main simulation, which passes with some changes, fails in another order of events."""
        steps = (ChangeStep(FixKind.EDIT, changes=tuple(changes)),)
        return bool(self.other_orders([FailedSimulation(self.question.main)], steps))

    def remember(self, changes: Sequence[Change], result: SimulationResult) -> None:
        """Take the result of another simulation as that of the main one with some changes."""
        self._results[self.question.main, self._cache_key((ChangeStep(FixKind.EDIT, changes=tuple(changes)),))] = (
            result
        )

    def can_try(self, simulation: FailedSimulation, steps: Steps) -> bool:
        """Return whether a trial is either cached or within the budget."""
        return self.runs_left >= MIN_RUNS or self.has_run(simulation, steps)

    def other_orders(self, simulations: Sequence[FailedSimulation], steps: Steps) -> list[FailedSimulation]:
        """Check whether the first of `simulations`, which passes with `steps`, fails in another order of events.

        Return a list of just that simulation, pinned to the failing order. The list is empty if all orders agree, or
        if the budget does not allow the check.
        """
        inputs = self._inputs_with(steps)
        if not simulations or self.runs_left < RUNS_FOR_ORDERS:
            return []
        simulation = simulations[0]
        original = simulation.unordered or simulation.question
        outcome = self._outcomes.get(self._cache_key(steps))
        further_problem = outcome.further_problem if outcome and original is self.question.main else None

        def problem(result: SimulationResult) -> str:
            return simulation.problem(result) or (further_problem(result) if further_problem else "")

        question = replace(original, problem=problem)
        in_input_order = self.result(original, steps)
        with self._verifying():
            comparison = compare_orders(
                question, inputs.session, self.question.options, inputs.spec, in_input_order, counts_failures=False
            )
        if comparison is None:
            if is_worth_repeating(in_input_order, passes=True):  # Otherwise no other order was simulated.
                self._runs_left -= RUNS_FOR_ORDERS
            return []
        self._runs_left -= comparison.orders.index(comparison.failure.order)
        return [self.in_order(simulation, comparison.failure, steps)]

    def in_order(self, simulation: FailedSimulation, failure: Attempt, steps: Steps = ()) -> FailedSimulation:
        """Return a copy of a simulation that always runs in the order of a failed attempt, whose result is cached."""
        ordered = in_order_of_events(simulation, failure.order)
        if failure.result is not None:
            self._results[ordered.question, self._cache_key(steps)] = failure.result
        return ordered

    def _inputs_with(self, steps: Steps) -> TrialInputs:
        """Return the question's inputs with the changes of some steps."""
        if (key := self._cache_key(steps)) not in self._inputs:
            question = self.question
            changes = [question.definitions.as_sent(change) for step in steps for change in step.changes]
            unchanged = TrialInputs(question.session, question.spec, question.definitions.release)
            self._inputs[key] = unchanged.with_changes(changes, question.applies, question.pod_templates)
        return self._inputs[key]

    def _cache_key(self, steps: Steps) -> str:
        """Identify steps by their changes, so that steps which differ only in wording share a trial."""
        return repr([change_entry(self.question.definitions.as_sent(change)) for change in changes_of(steps)])


def in_order_of_events(simulation: FailedSimulation, order: EventOrder) -> FailedSimulation:
    """Return a copy of a simulation that always runs in one order."""
    unordered = simulation.unordered or simulation.question
    return replace(simulation, question=Question(partial(_run_in_order, unordered, order)), unordered=unordered)


def _run_in_order(
    question: Question, order: EventOrder, session: Session, options: SchedulingOptions, spec: SimulationSpec
) -> SimulationResult:
    """Simulate in the given order of events. Fall back to the input's order if that attempt has no result."""
    (attempt,) = attempts(question, session, options, spec, [order])
    return attempt.result or question.run(session, options, spec)


def without_preemption(question: Question) -> Question:
    """Return a simulation in which the pods that would preempt others stay pending."""
    return Question(lambda session, options, spec: question.run(session, replace(options, preemption=False), spec))
