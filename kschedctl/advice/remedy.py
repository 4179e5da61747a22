"""Search for the changes that make a whole question pass, and verify them by asking it again.

Steps are sought on the parts that fail, such as one drain of a gate. Once those pass, the whole question is asked
again, also in other orders of events, and whatever fails then is worked on next.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.change_commands import Definitions
from kschedctl.advice.remedy_parts import FailedPart, Failures, Generator, RemedyStep, WorkloadFixes
from kschedctl.advice.remedy_steps import (
    autoscaler_steps,
    deadlock_steps,
    headroom_steps,
    node_steps,
    nodes_may_help,
    pdb_steps,
    pool_selector_steps,
    quota_steps,
    surge_steps,
    uncordon_steps,
    workload_repairs,
    workload_steps,
)
from kschedctl.advice.stale_pods import stale_pod_steps
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.autoscaler_changes import with_autoscaler_changes
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import PatchPathError, cluster_changes
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.whatif.orders import Question, attempts, compare_orders
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.workloads import WorkloadKey

# Work is estimated in scheduling cycles and not timed, so that the result is the same on every machine.
_MAX_CYCLES: Final = 8000
_PODS_STARTED_PER_CYCLE: Final = 100
_MIN_RUNS: Final = 4
_MAX_RUNS: Final = 60
_RUNS_FOR_ORDERS: Final = 8
_MAX_ROUNDS: Final = 12
_MAX_ALTERNATIVES: Final = 2

_GENERATORS: Final[tuple[Generator, ...]] = (
    pdb_steps,
    quota_steps,
    stale_pod_steps,
    uncordon_steps,
    pool_selector_steps,
    autoscaler_steps,
    workload_repairs,
    deadlock_steps,
    node_steps,
    workload_steps,
    surge_steps,
    headroom_steps,
)
"""In order of preference: what adding nodes cannot replace, then capacity, then what has a trade-off."""


class Review(Struct, frozen=True):
    """What a command makes of a simulation. `is_blocked` is set if it also fails for a reason that has no part."""

    parts: Sequence[FailedPart] = ()
    is_blocked: bool = False

    @property
    def passes(self) -> bool:
        """Whether the answer is yes."""
        return not (self.parts or self.is_blocked)


class TrialInputs(Struct, frozen=True):
    """The inputs of a question with a fix, as `--changes` would make them."""

    session: Session
    spec: SimulationSpec
    release: ManifestSet


class WholeQuestion(Struct, frozen=True):
    """What the user asked.

    Attributes:
        main: The simulation that the command runs first.
        definitions: The release and the cluster, without any fix.
        patched_release: Returns the release with the patches among some changes.
        review: Checks the result of `main` as the command does.
        workload_fixes: Returns the fixes for one workload.
        review_cycles: The scheduling cycles that a review takes.
        misconfigured: The workloads for which more nodes would only work around a wrong setting.
    """

    session: Session
    options: SchedulingOptions
    spec: SimulationSpec
    main: Question
    definitions: Definitions
    patched_release: Callable[[Sequence[Change]], ManifestSet]
    review: Callable[[SimulationResult, TrialInputs], Review]
    workload_fixes: WorkloadFixes
    review_cycles: int = 0
    misconfigured: frozenset[WorkloadKey] = frozenset()


class Remedy(Struct, frozen=True):
    """Changes that were verified together.

    Attributes:
        steps: The changes.
        is_complete: Whether the question passes with them.
        remaining: The workloads that still lack pods.
        depends_on_order: Whether it passes in some orders of events only.
        helps: The workloads that are blocked without it, and not with it.
    """

    steps: tuple[RemedyStep, ...]
    is_complete: bool
    remaining: frozenset[WorkloadKey] = frozenset()
    depends_on_order: bool = False
    helps: frozenset[WorkloadKey] = frozenset()


def affordable_runs(result: SimulationResult, session: Session) -> int:
    """Return how often a search may repeat a simulation, or 0 if that is too few to be of use."""
    runs = _MAX_CYCLES // _cycles(result, session)
    return min(runs, _MAX_RUNS) if runs >= _MIN_RUNS else 0


def _cycles(result: SimulationResult, session: Session) -> int:
    return 1 + len(result.tasks) + len(session.loaded_pods) // _PODS_STARTED_PER_CYCLE


def find_remedies(question: WholeQuestion, first: SimulationResult, review: Review) -> list[Remedy]:
    """Return the best remedy for a failed question, and then single changes that would do instead."""
    if not review.parts or question.review_cycles > _MAX_CYCLES or not affordable_runs(first, question.session):
        return []
    search = _Search(question, first)
    remedy = search.solve(review)
    blocked = search.blocked_workloads(review)
    if not remedy.steps or (blocked and blocked <= remedy.remaining):
        return []
    remedies = [remedy, *search.alternatives(review, remedy)] if remedy.is_complete else [remedy]
    return [replace(each, helps=blocked - each.remaining) for each in remedies]


class _Search:
    def __init__(self, question: WholeQuestion, first: SimulationResult) -> None:
        self._question = question
        self._runs_left, self._cycles_left = _MAX_RUNS, _MAX_CYCLES
        self._results: dict[tuple[int, ...], tuple[object, SimulationResult]] = {(id(question.main),): ((), first)}
        self._inputs: dict[tuple[int, ...], tuple[object, TrialInputs]] = {}
        self._run_cycles = _cycles(first, question.session)

    def blocked_workloads(self, review: Review) -> frozenset[WorkloadKey]:
        return self._failures(review.parts, ()).blocked

    def solve(self, review: Review) -> Remedy:
        steps: tuple[RemedyStep, ...] = ()
        parts = first_parts = review.parts
        passed_once = False
        for _ in range(_MAX_ROUNDS):
            if not (more_steps := self._with_next_steps(parts, steps)):
                break
            steps = more_steps
            if self._failures(parts, steps).any_left:
                continue
            review = self._review(steps)
            if review.is_blocked and not review.parts:
                return Remedy(self._without_spare_steps(first_parts, steps, is_complete=False), is_complete=False)
            if review.parts:
                parts, passed_once = review.parts, False
            elif passed_once and self._runs_affordable < _RUNS_FOR_ORDERS:
                break  # an order has failed before, and the others can no longer be tried
            elif order_parts := self._other_orders(parts, steps):
                parts, passed_once = order_parts, True
            else:
                return Remedy(self._without_spare_steps(first_parts, steps), is_complete=True)
        if passed_once and self._review(steps).passes:
            return Remedy(steps, is_complete=True, depends_on_order=True)
        return self._partial_remedy(parts, steps)

    def _partial_remedy(self, parts: Sequence[FailedPart], steps: tuple[RemedyStep, ...]) -> Remedy:
        """Return the steps without those that only add a replica that cannot run."""
        if not steps:
            return Remedy((), is_complete=False)
        real_parts = [part for part in (*parts, *self._review(steps).parts) if not part.is_hypothetical]
        failures = self._failures(real_parts, steps)
        useful_steps = tuple(step for step in steps if all(step.scaled != pod.workload for pod in failures.pods))
        if len(useful_steps) < len(steps):
            return self._partial_remedy(parts, useful_steps)
        return Remedy(steps, is_complete=False, remaining=failures.blocked)

    def _without_spare_steps(
        self, parts: Sequence[FailedPart], steps: tuple[RemedyStep, ...], *, is_complete: bool = True
    ) -> tuple[RemedyStep, ...]:
        """Drop each step that later ones have made unnecessary."""
        for step in steps[:-1]:
            others = tuple(other for other in steps if other is not step)
            if not (step.text or steps[steps.index(step) + 1].text):
                continue  # the next step adds only the nodes that this one lacked
            if (
                self._runs_affordable > _RUNS_FOR_ORDERS
                and (failures := self._try(parts, others)) is not None
                and not failures.any_left
                and not (review := self._review(others)).parts
                and not (is_complete and (review.is_blocked or self._other_orders(parts, others)))
            ):
                steps = others
        return steps

    def _passes(self, parts: Sequence[FailedPart], steps: tuple[RemedyStep, ...]) -> bool:
        failures = self._try(parts, steps)
        return failures is not None and not failures.any_left and self._review(steps).passes

    def alternatives(self, review: Review, remedy: Remedy) -> Iterator[Remedy]:
        """Yield the changes to a single failing workload, a PDB or the rollouts that are enough on their own."""
        failures, count = self._failures(review.parts, ()), 0
        tried = {_approach(step) for step in remedy.steps}
        if not tried.isdisjoint({"autoscale", "pool-limit"}):
            tried.add("new-node")
        generators = [pdb_steps, *([node_steps] if "new-node" not in tried and nodes_may_help(failures) else [])]
        generators += [workload_steps, surge_steps] if len(failures.workloads) == 1 else [surge_steps]
        for steps in (steps for generator in generators for steps in self._candidates(generator, failures)):
            if _approach(steps[0]) not in tried and self._runs_affordable and self._passes(review.parts, steps):
                tried.add(_approach(steps[0]))
                yield Remedy(steps, True, depends_on_order=bool(self._other_orders(review.parts, steps)))
                if (count := count + 1) == _MAX_ALTERNATIVES:
                    return

    @property
    def _runs_affordable(self) -> int:
        return max(0, min(self._runs_left, self._cycles_left // self._run_cycles))

    def _spend(self, runs: int) -> None:
        self._runs_left -= runs
        self._cycles_left -= runs * self._run_cycles

    def _with_next_steps(self, parts: Sequence[FailedPart], steps: tuple[RemedyStep, ...]) -> tuple[RemedyStep, ...]:
        """Return the steps with the first candidate that gets further, or nothing if none does."""
        failures = self._failures(parts, steps)
        for generator in _GENERATORS:
            for new_steps in self._candidates(generator, failures):
                kept_steps = (step for step in steps if not any(new.replaces(step) for new in new_steps))
                more_steps = (*kept_steps, *new_steps)
                if (trial := self._try(parts, more_steps)) is not None and trial.improves_on(failures, new_steps[0]):
                    return more_steps
        return ()

    def _candidates(self, generator: Generator, failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
        if self._runs_affordable:
            with candidate_errors():
                yield from generator(replace(failures, max_runs=self._runs_affordable))

    def _try(self, parts: Sequence[FailedPart], steps: tuple[RemedyStep, ...]) -> Failures | None:
        """Like `_failures`, for steps that have not run yet. Return None if they give no result."""
        with candidate_errors():
            try:
                return self._failures(parts, steps)
            except PatchPathError:
                if not steps[1:]:  # otherwise two steps edit one field, or one needs a step that was left out
                    raise
        return None

    def _failures(self, parts: Sequence[FailedPart], steps: tuple[RemedyStep, ...]) -> Failures:
        question, inputs = self._question, self._inputs_with(steps)
        return Failures(
            inputs.session,
            question.options,
            inputs.spec,
            question.definitions,
            parts,
            [self._result(part.question, steps) for part in parts],
            question.workload_fixes,
            self._spend,
            question.misconfigured,
        )

    def _inputs_with(self, steps: tuple[RemedyStep, ...]) -> TrialInputs:
        if (key := tuple(map(id, steps))) not in self._inputs:
            question, changes = self._question, [change for step in steps for change in step.changes]
            release, spec = question.patched_release(changes), question.spec
            spec = replace(
                spec, manifests=release.objects, changes=[*spec.changes, *cluster_changes(release.objects, changes)]
            )
            inputs = TrialInputs(with_autoscaler_changes(question.session, changes), spec, release)
            self._inputs[key] = (steps, inputs)  # keeps the ids of the key in use
        return self._inputs[key][1]

    def _result(self, question: Question, steps: tuple[RemedyStep, ...]) -> SimulationResult:
        if (key := (id(question), *map(id, steps))) not in self._results:
            inputs = self._inputs_with(steps)
            self._spend(1)
            result = question.run(inputs.session, self._question.options, inputs.spec)
            self._run_cycles = max(self._run_cycles, _cycles(result, inputs.session))
            self._results[key] = (question, result)
        return self._results[key][1]

    def _review(self, steps: tuple[RemedyStep, ...]) -> Review:
        self._cycles_left -= self._question.review_cycles
        return self._question.review(self._result(self._question.main, steps), self._inputs_with(steps))

    def _other_orders(self, parts: Sequence[FailedPart], steps: tuple[RemedyStep, ...]) -> list[FailedPart]:
        """Return a part that only passes in the order of the input, in an order in which it fails."""
        inputs, options = self._inputs_with(steps), self._question.options
        for part in parts[:1] if self._runs_affordable >= _RUNS_FOR_ORDERS else ():
            unordered = part.unordered or part.question
            question, first = replace(unordered, problem=part.problem), self._result(unordered, steps)
            comparison = compare_orders(question, inputs.session, options, inputs.spec, first, counts_failures=False)
            if comparison is None:
                self._spend(_RUNS_FOR_ORDERS)
                break
            failure = comparison.failure
            self._spend(comparison.orders.index(failure.order))
            ordered = Question(partial(_in_order, question, failure.order))
            if failure.result is not None:
                self._results[id(ordered), *map(id, steps)] = (ordered, failure.result)
            return [replace(part, question=ordered, unordered=unordered)]
        return []


def _approach(step: RemedyStep) -> str:
    """Return what makes a step an alternative to another, and not the same one again."""
    return step.text if step.kind == "pdb" else step.kind


def _in_order(
    question: Question, order: EventOrder, session: Session, options: SchedulingOptions, spec: SimulationSpec
) -> SimulationResult:
    (attempt,) = attempts(question, session, options, spec, [order])
    return attempt.result or question.run(session, options, spec)
