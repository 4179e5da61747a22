"""The search for fixes. It verifies them by asking the user's question again.

Steps are sought on the failing simulations, such as one drain of a gate. Once those pass, the whole question is asked
again, also in other orders of events, and whatever fails then is worked on next.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import islice, product
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.admission_steps import limit_range_steps, quota_steps, request_steps
from kschedctl.advice.answers import CommandAnswer, within
from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.cause_steps import cause_steps, refused_workloads
from kschedctl.advice.confirmation import Confirmation
from kschedctl.advice.fix import CandidateFix, Fix, FixReach, placed_on
from kschedctl.advice.harms import gives_way, judged
from kschedctl.advice.pdb_steps import overlap_steps, pdb_fixes, pdb_steps
from kschedctl.advice.pool_size_steps import pool_size_steps
from kschedctl.advice.question import FailedSimulation, Failures, PodToFix, QuestionFailures
from kschedctl.advice.question_steps import (
    autoscale_step,
    autoscaler_steps,
    binding_mode_steps,
    deadlock_steps,
    headroom_steps,
    node_steps,
    pool_selector_steps,
    stale_pod_steps,
    surge_steps,
    uncordon_steps,
)
from kschedctl.advice.reserved_nodes import reserved_node_step
from kschedctl.advice.start_steps import node_name_steps, old_revision_steps, recreate_steps
from kschedctl.advice.suspect_steps import culprit_candidates, slip_steps, undo_steps
from kschedctl.advice.trials import MAX_CYCLES, MIN_RUNS, RUNS_FOR_ORDERS, Trials
from kschedctl.advice.workload_steps import nodes_may_help, preemptor_steps, workload_repairs, workload_steps
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.costs import fix_cost
from kschedctl.causes.steps.edits import ObjectCreation
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.causes.steps.step import ChangeStep, Steps, highest_risk
from kschedctl.objects.quantity import parse_quantity
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.changes import AddNode, Delete
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch
from kschedctl.whatif.orders import OrderComparison, Question
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.workloads.workload import WorkloadKey

_MAX_ROUNDS: Final = 12
_MAX_ALTERNATIVES: Final = 2

_Generator = Callable[[Trials, Failures], Iterator[Steps]]
_GENERATORS: Final[tuple[_Generator, ...]] = (
    slip_steps,
    pdb_steps,
    overlap_steps,
    request_steps,
    quota_steps,
    limit_range_steps,
    stale_pod_steps,
    old_revision_steps,
    recreate_steps,
    uncordon_steps,
    pool_selector_steps,
    binding_mode_steps,
    autoscaler_steps,
    workload_repairs,
    deadlock_steps,
    pool_size_steps,
    node_steps,
    preemptor_steps,
    undo_steps,
    workload_steps,
    node_name_steps,
    surge_steps,
    headroom_steps,
    cause_steps,
)
"""In order of preference: slips, what adding nodes cannot replace, then capacity, then what has a trade-off."""
_FOR_OTHER_ORDERS: Final[tuple[_Generator, ...]] = (binding_mode_steps, autoscaler_steps, pool_size_steps, node_steps)
"""A question that passes in some orders has no wrong setting."""


class FixSearch:
    """Finds the fixes of one question: for all that fails, for one workload or PDB, or for all orders of events."""

    def __init__(self, trials: Trials) -> None:
        self.trials = trials
        self.beyond_edits = set[WorkloadKey]()
        """The workloads for which every option was tried, and has failed."""
        self._limit_steps: dict[Question, list[Steps]] = {}

    def for_question(self, question_failures: QuestionFailures) -> list[Fix]:
        """Return the best fix for a failed question, and then single changes that would do instead."""
        trials = self.trials
        if trials.question.find_failures_cycles > MAX_CYCLES or trials.runs_left < MIN_RUNS:
            return []
        if not (question_failures.simulations or question_failures.refused):
            return self._from_options(question_failures)
        fix = self._solve(question_failures.simulations, _GENERATORS)
        blocked = trials.failures(question_failures.simulations).blocked.union(question_failures.refused)
        if not fix.steps or (blocked and blocked <= fix.remaining):
            return []
        # A simulation that does not reproduce a refusal cannot verify a fix for it.
        unproven = trials.question.recorded_refusals - blocked
        answer = CommandAnswer(passes=not unproven, remaining=unproven)
        fixes = [fix, *self._alternatives(question_failures, fix)] if fix.is_complete else [fix]
        fixes[:0] = self._with_reserved_nodes(question_failures, fix) if fix.is_complete else ()
        if fix.harms and fix.steps[0].kind is not FixKind.REVERT:
            fixes.sort(key=lambda other: other.risk is not Risk.SAFE or other.depends_on_order)
        fixes.sort(key=lambda other: not _restores_lowered_request(other))
        return [within(self._finished(fix, blocked), answer) for fix in fixes]

    def _from_options(self, question_failures: QuestionFailures) -> list[Fix]:
        """Return the first choice of one step for each failure with which the whole question passes."""
        trials = self.trials
        for steps in islice(product(*question_failures.options), _MAX_ROUNDS) if question_failures.options else ():
            with candidate_errors():
                if trials.runs_left and not trials.refuses(steps) and trials.ask_question(steps).passes:
                    helped = frozenset(key for step in steps for key in step.workloads)
                    return [self._finished(Fix(steps, reach=FixReach.QUESTION), helped)]
        if (
            len(question_failures.options) == 1 and trials.runs_left
        ):  # with several failures, either may be the obstacle
            self.beyond_edits.update(key for step in question_failures.options[0] for key in step.workloads)
        return []

    def _finished(self, fix: Fix, blocked: frozenset[WorkloadKey]) -> Fix:
        definitions = self.trials.question.definitions
        return replace(fix, helps=blocked - fix.remaining, definitions=definitions)

    def _with_reserved_nodes(self, question_failures: QuestionFailures, ordinary: Fix) -> Iterator[Fix]:
        if (step := reserved_node_step(ordinary, self.trials.failures(question_failures.simulations))) is None:
            return
        self.trials.allow(MAX_CYCLES)  # counting the ordinary nodes has used up most of it
        fix = self._solve(
            question_failures.simulations, [lambda _, failures: iter([] if failures.steps else [(step,)])]
        )
        if fix.is_complete and not fix.depends_on_order:
            yield fix

    def for_all_orders(self, comparison: OrderComparison) -> Fix | None:
        """Return a fix with which a question that passes in some orders passes in all that were compared."""
        simulation = FailedSimulation(
            comparison.question, lambda pod: not pod.was_pending, own_problem=comparison.question.problem
        )
        simulations = [self.trials.in_order(simulation, comparison.failure)]
        fix = self._solve(simulations, _FOR_OTHER_ORDERS)
        is_verified = fix.is_complete and not fix.depends_on_order
        return (
            self._finished(replace(fix, scope="result"), self.trials.failures(simulations).blocked)
            if is_verified
            else None
        )

    def for_workload(self, confirmation: Confirmation, scale_up: ScaleUpOutcome | None = None) -> list[CandidateFix]:
        """Return the fixes for one workload, best first. `scale_up` is a preview of what the autoscalers do."""
        blocked = confirmation.blocked
        own = list(filter(None, map(confirmation.confirm, confirmation.own_candidates())))
        if blocked.pod_search is None:
            return own
        candidates = list(culprit_candidates(self.trials, confirmation.simulation, blocked.workload, blocked.pod))
        # A change that looks meant may rank too low for the list, but the cause names it.
        fixes = _distinct(
            [*blocked.pod_search.run(confirmation.confirm, [*candidates, *own]), *candidates], confirmation
        )
        slips = [fix for fix in fixes[:1] if fix.steps[0].kind in (FixKind.REVERT, FixKind.TYPO)]
        if slips:
            fixes[1:] = [fix for fix in fixes[1:] if _is_alternative(fix.steps[0], slips[0].steps[0])]
        for candidate in self._autoscaler_candidates(confirmation, scale_up):
            if (fix := confirmation.confirm(candidate)) and not fix.verification.unscheduled_replicas:
                fix = replace(fix, cost=fix_cost(fix.steps))
                others = (fix for fix in fixes[len(slips) :] if FixKind.NEW_NODE not in fix.kinds)
                return [*slips, fix, *(other for other in others if not other.steps[0].is_last_resort)]
        return fixes

    def for_pdbs(self, simulation: FailedSimulation) -> list[Fix]:
        """Return the fixes with which the pods of a PDB can leave the drained nodes."""
        return [fix for fix in pdb_fixes(self.trials, self.trials.failures([simulation])) if fix.removes_cause]

    def _autoscaler_candidates(
        self, confirmation: Confirmation, scale_up: ScaleUpOutcome | None
    ) -> Iterator[CandidateFix]:
        """Yield waiting for an autoscaler, and then raising the limits that stop it."""
        simulation = confirmation.simulation
        if scale_up is None:
            return
        is_own = partial(_is_pod_of, confirmation.blocked)
        nodes = tuple(sorted({pod.node for pod in scale_up.scheduled if pod.node and is_own(pod)}))
        is_counted = self.trials.question.session.autoscaling.enabled
        if nodes and scale_up.scale_up.nodes and not (is_counted or any(map(is_own, scale_up.unscheduled))):
            yield CandidateFix((CandidateStep.from_step(autoscale_step(scale_up)),), 0, placed_on(nodes))
        if simulation.question not in self._limit_steps and self.trials.runs_left >= MIN_RUNS:
            failures = self.trials.attempt([simulation], ())
            self._limit_steps[simulation.question] = (
                list(self._candidates(autoscaler_steps, failures)) if failures else []
            )
        for steps in self._limit_steps.get(simulation.question, ()):
            if steps[0].kind == FixKind.POOL_LIMIT:
                yield CandidateFix(tuple(map(CandidateStep.from_step, steps)))

    def _solve(self, simulations: Sequence[FailedSimulation], generators: Sequence[_Generator]) -> Fix:
        trials = self.trials
        first_simulations = simulations
        passed_once = False
        steps: Steps = ()
        for _ in range(_MAX_ROUNDS):
            if not (more_steps := self._with_next_steps(trials.failures(simulations, steps), generators)):
                break
            steps = more_steps
            if trials.failures(simulations, steps).any_left:
                continue
            question_failures = trials.ask_question(steps)
            is_refused = bool(question_failures.refused) and cause_steps in generators
            if question_failures.is_blocked and not (question_failures.simulations or is_refused):
                reach = FixReach.PARTIAL if question_failures.keeps_cause else FixReach.CAUSE
                return Fix(self._without_spare_steps(first_simulations, steps, is_complete=False), reach=reach)
            if question_failures.simulations or is_refused:
                simulations = question_failures.simulations
                passed_once = False
            elif (passed_once or (simulations and simulations[0].unordered)) and trials.runs_left < RUNS_FOR_ORDERS:
                passed_once = True
                break  # an order has failed before, and the others can no longer be tried
            elif failing_orders := trials.other_orders(simulations, steps):
                simulations = failing_orders
                passed_once = True
            else:
                return Fix(self._without_spare_steps(first_simulations, steps), reach=FixReach.QUESTION)
        if passed_once and trials.ask_question(steps).passes:
            return Fix(steps, reach=FixReach.QUESTION, depends_on_order=True)
        return self._partial_fix(first_simulations, simulations, steps)

    def _partial_fix(
        self, first_simulations: Sequence[FailedSimulation], simulations: Sequence[FailedSimulation], steps: Steps
    ) -> Fix:
        """Return the steps without those that only add a replica that cannot run."""
        if not steps:
            return Fix(())
        question_failures = self.trials.ask_question(steps)
        real_simulations = [
            simulation
            for simulation in (*simulations, *question_failures.simulations)
            if not simulation.is_hypothetical
        ]
        failures = self.trials.failures(real_simulations, steps)
        useful_steps = tuple(step for step in steps if all(step.scaled != pod.workload for pod in failures.pods))
        if len(useful_steps) < len(steps):
            return self._partial_fix(first_simulations, simulations, useful_steps)
        # The steps still help a workload whose pods they schedule, even if a check refuses it.
        refused = question_failures.refused.keys() - self.trials.failures(first_simulations).blocked
        return Fix(steps, reach=FixReach.PARTIAL, remaining=failures.blocked | refused)

    def _without_spare_steps(
        self, simulations: Sequence[FailedSimulation], steps: Steps, *, is_complete: bool = True
    ) -> Steps:
        """Drop each step that later ones have made unnecessary."""
        trials = self.trials
        for step in steps[:-1]:
            others = tuple(other for other in steps if other is not step)
            if not (step.text or steps[steps.index(step) + 1].text):
                continue  # the next step adds only the nodes that this one lacked
            if (
                trials.runs_left > RUNS_FOR_ORDERS
                and (failures := trials.attempt(simulations, others)) is not None
                and not failures.any_left
                and not (question_failures := trials.ask_question(others)).simulations
                and not question_failures.refused
                and not (is_complete and (question_failures.is_blocked or trials.other_orders(simulations, others)))
            ):
                steps = others
        return steps

    def _alternatives(self, question_failures: QuestionFailures, fix: Fix) -> Iterator[Fix]:
        """Yield the changes to a single failing workload, a PDB or the rollouts that are enough on their own."""
        trials = self.trials
        failures = self.trials.failures(question_failures.simulations)
        count = 0
        tried = {_approach(step) for step in fix.steps}
        if not tried.isdisjoint({FixKind.AUTOSCALE, FixKind.POOL_LIMIT}):
            tried.add(FixKind.NEW_NODE)
        generators: list[_Generator] = [cause_steps]
        if not self._is_only_refused(failures):
            generators = [pdb_steps, *([] if fix.steps[0].kind is FixKind.REVERT else [limit_range_steps])]
            generators += [node_steps] if FixKind.NEW_NODE not in tried and nodes_may_help(trials, failures) else []
            generators += [] if fix.steps[0].evidence or fix.steps[0].kind is FixKind.TYPO else [undo_steps]
            generators += [workload_steps, surge_steps] if len(failures.workloads) == 1 else [surge_steps]
        elif fix.steps[0].kind != FixKind.UNDO:  # a slip needs no alternative
            return
        for steps in (steps for generator in generators for steps in self._candidates(generator, failures)):
            if _approach(steps[0]) in tried or not trials.runs_left or not _is_alternative(steps[0], fix.steps[0]):
                continue
            if (
                (trial := trials.attempt(question_failures.simulations, steps))
                and not trial.any_left
                and trials.ask_question(steps).passes
            ):
                tried.add(_approach(steps[0]))
                if highest_risk(steps := self._judged(steps, failures, trial)) is Risk.DISRUPTIVE:
                    continue
                yield Fix(
                    steps,
                    reach=FixReach.QUESTION,
                    depends_on_order=bool(trials.other_orders(question_failures.simulations, steps)),
                )
                if (count := count + 1) == _MAX_ALTERNATIVES:
                    return

    def _with_next_steps(self, failures: Failures, generators: Sequence[_Generator]) -> Steps:
        """Return the steps with the first candidate that gets further, or nothing if none does.

        One that does harm stands only if no harmless one gets as far.
        """
        if cause_steps in generators and self._is_only_refused(failures):
            generators = [cause_steps]
        harmful: Failures | None = None
        for generator in generators:
            for new_steps in self._candidates(generator, failures):
                kept_steps = [step for step in failures.steps if not any(new.replaces(step) for new in new_steps)]
                trial = self.trials.attempt(failures.simulations, (*kept_steps, *new_steps))
                if trial is None or not (generator is cause_steps or trial.improves_on(failures, new_steps[0])):
                    continue
                new_steps = self._judged(new_steps, failures, trial)
                trial = replace(trial, steps=(*kept_steps, *new_steps))
                if highest_risk(new_steps) is Risk.DISRUPTIVE:
                    continue
                if gives_way(new_steps):
                    harmful = harmful or trial
                elif harmful is None or trial.blocked <= harmful.blocked:
                    return trial.steps
        return harmful.steps if harmful else ()

    def _judged(self, steps: Steps, earlier: Failures, trial: Failures) -> Steps:
        """Return the steps that a trial adds, with their harms. The candidates for one pod already have theirs."""
        question = trial.simulations[0].question if trial.simulations else self.trials.question.main
        before = self.trials.result(question, earlier.steps).api_state
        result = self.trials.result(question, trial.steps)
        pods = {pod.workload: pod.pod for pod in reversed(earlier.pods)}
        return tuple(
            step if step.harms or step.is_assumed else judged(step, step.changes, pods, before, result)
            for step in steps
        )

    def _is_only_refused(self, failures: Failures) -> bool:
        """Return whether no pod of a failure reaches a quota or the scheduler, so that no other step can help."""
        if not failures.simulations:
            return True
        return bool(failures.blocked) and failures.blocked <= refused_workloads(self.trials, failures).keys()

    def _candidates(self, generator: _Generator, failures: Failures) -> Iterator[Steps]:
        if self.trials.runs_left:
            with candidate_errors():
                yield from generator(self.trials, failures)


def _distinct(fixes: Sequence[CandidateFix], confirmation: Confirmation) -> list[CandidateFix]:
    """Drop each fix that writes the same values as an earlier one."""
    by_effect: dict[object, CandidateFix] = {}
    for fix in fixes:
        changes = step.changes if (step := confirmation.step(fix)) else ()
        patches = [change for change in changes if isinstance(change, JsonPatch)]
        edits = frozenset(
            (patch.reference, op["path"], repr(op.get("value"))) for patch in patches for op in patch.operations
        )
        is_patch = patches and all(isinstance(change, JsonPatch | Delete) for change in changes)
        by_effect.setdefault(edits if is_patch else repr(changes or fix.text), fix)
    return list(by_effect.values())


def _is_alternative(step: ChangeStep | CandidateStep, first: ChangeStep | CandidateStep) -> bool:
    """Return False for a last resort, and for a step that repeats or builds on a slip which `first` corrects."""
    if step.is_last_resort:
        return False
    if first.kind not in (FixKind.REVERT, FixKind.TYPO):
        return True
    if step.kind is FixKind.TOLERATION:
        return not any("/tolerations" in field.path for field in first.evidence)
    if step.kind is FixKind.CLAIM:
        return not _creates_object(step)
    return step.kind not in (FixKind.UNDO, FixKind.NEW_VOLUME, FixKind.NEW_CLASS)


def _creates_object(step: ChangeStep | CandidateStep) -> bool:
    """Return whether a step adds a new object. Deleting an object and creating it again does not count."""
    if isinstance(step, CandidateStep):
        return any(isinstance(edit, ObjectCreation) for edit in step.edits)
    added = {change.reference for change in step.changes if isinstance(change, AddObject)}
    deleted = {change.reference for change in step.changes if isinstance(change, Delete)}
    return bool(added - deleted) or any(isinstance(change, AddNode) for change in step.changes)


def _is_pod_of(blocked: PodToFix, pod: TrackedPod) -> bool:
    return pod.workload == blocked.workload or pod.name == blocked.pod.full_name


def _approach(step: ChangeStep) -> str:
    """Return what makes a step an alternative to another, and not the same one again."""
    return step.text if step.kind == FixKind.PDB else FixKind.TYPO if step.kind == FixKind.REVERT else step.kind


def _restores_lowered_request(fix: Fix) -> bool:
    """A request is lowered to save capacity. If an HPA turns that into a shortage, more nodes defeat its purpose."""
    fields = [field for step in fix.steps for field in step.evidence]
    return (
        bool(fields)
        and all(step.kind is FixKind.UNDO for step in fix.steps)
        and all(
            field.path.endswith(("/requests/cpu", "/requests/memory"))
            and field.now
            and field.before
            and parse_quantity(field.now) < parse_quantity(field.before)
            for field in fields
        )
    )
