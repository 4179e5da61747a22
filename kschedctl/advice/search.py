"""The entry points of the search for fixes, and the order in which fixes are preferred.

The user's command is called the question, and a trial repeats one of its simulations with the changes of a fix. If a
drain leaves the pods of web and api pending, `FixSearch.for_question` finds what makes the whole drain pass, such as
"Add 2 nodes". `FixSearch.for_workload` lists what would help web alone, such as a smaller CPU request.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import dropwhile, islice, product
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.admission_steps import quota_steps, request_steps
from kschedctl.advice.alternatives import MISTAKE_KINDS, alternative_fixes, is_alternative
from kschedctl.advice.answers import CommandAnswer, within
from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.cause_steps import cause_steps
from kschedctl.advice.confirmation import Confirmation
from kschedctl.advice.fix import CandidateFix, Fix, FixReach, placed_on
from kschedctl.advice.limit_range_steps import limit_range_steps
from kschedctl.advice.new_node_steps import headroom_steps, node_steps
from kschedctl.advice.pdb_steps import overlap_steps, pdb_fixes, pdb_steps
from kschedctl.advice.pool_size_steps import pool_size_steps
from kschedctl.advice.proposed_fixes import proposed_fixes
from kschedctl.advice.question import FailedSimulation, Failures, PodToFix, QuestionFailures
from kschedctl.advice.question_steps import (
    autoscale_step,
    autoscaler_steps,
    binding_mode_steps,
    deadlock_steps,
    pool_selector_steps,
    stale_pod_steps,
    surge_steps,
    uncordon_steps,
)
from kschedctl.advice.reserved_nodes import reserved_node_step
from kschedctl.advice.start_steps import node_name_steps, old_revision_steps, recreate_steps
from kschedctl.advice.step_search import StepGenerator, build_fix, proposals
from kschedctl.advice.suspect_steps import culprit_candidates, slip_steps, undo_steps
from kschedctl.advice.trials import MAX_CYCLES, MIN_RUNS, Trials
from kschedctl.advice.workload_steps import preemptor_steps, workload_repairs, workload_steps
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.costs import fix_cost
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.causes.suspect import SuspectField
from kschedctl.objects.loss import LossKind
from kschedctl.objects.quantity import parse_quantity
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.orders import OrderComparison, Question
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.workloads.workload import WorkloadKey

_MAX_OPTION_COMBINATIONS: Final = 12

_GENERATORS: Final[tuple[StepGenerator, ...]] = (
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
"""The generators by preference: correct mistakes, fix what more nodes cannot, add capacity, accept a trade-off."""
_GENERATORS_FOR_ORDERS: Final[tuple[StepGenerator, ...]] = (
    binding_mode_steps,
    autoscaler_steps,
    pool_size_steps,
    node_steps,
)
"""The generators for a question that passes in some orders of events, which shows that its workloads can run."""


class FixSearch:
    """Finds the fixes for one question. All methods draw on the same limited number of `trials`."""

    def __init__(self, trials: Trials) -> None:
        self.trials = trials
        self.beyond_edits = set[WorkloadKey]()
        """The workloads for which a failed check offered steps, none of which made the question pass."""
        self._autoscaler_proposals: dict[Question, list[Steps]] = {}

    def for_question(self, question_failures: QuestionFailures) -> list[Fix]:
        """Return the fixes for all that fails, best first. There are none if the question is too costly to repeat."""
        trials = self.trials
        is_too_costly = trials.question.find_failures_cycles > MAX_CYCLES or trials.runs_left < MIN_RUNS
        if is_too_costly or question_failures.passes:
            return []
        if question_failures.options:
            return self._fix_from_options(question_failures.options)

        simulations = question_failures.simulations
        blocked_workloads = trials.failures(simulations).blocked.union(question_failures.refused)
        # If only the cluster has recorded a refusal, no trial can show that a fix ends it.
        unverified_workloads = trials.question.recorded_refusals
        fixable_workloads = blocked_workloads - unverified_workloads

        def helps(fix: Fix) -> bool:
            all_stay_blocked = bool(blocked_workloads) and fixable_workloads <= fix.remaining
            return bool(fix.steps) and not all_stay_blocked

        fixes = self._generated_fixes(simulations) if simulations or question_failures.refused else []
        fixes = list(filter(helps, fixes))
        corrects_mistake = any(fix.is_complete and fix.steps[0].kind in MISTAKE_KINDS for fix in fixes[:1])
        if not corrects_mistake:
            trials.allow(MAX_CYCLES)
            proposed = list(filter(helps, proposed_fixes(trials, simulations, _GENERATORS)))
            fixes = _proposed_first(proposed, fixes)

        answer = CommandAnswer(passes=not unverified_workloads, remaining=unverified_workloads)
        return [within(self._ready_for_report(fix, fixable_workloads), answer) for fix in fixes]

    def _generated_fixes(self, simulations: Sequence[FailedSimulation]) -> list[Fix]:
        """Return the best fix that the generators reach, with its alternatives if it makes the question pass."""
        main_fix = self._with_smallest_quotas(simulations, build_fix(self.trials, simulations, _GENERATORS))
        if not main_fix.is_complete:
            return [main_fix]
        fixes = [main_fix, *alternative_fixes(self.trials, simulations, main_fix)]
        reserved_nodes_fix = self._fix_with_reserved_nodes(simulations, main_fix)
        if reserved_nodes_fix is not None:
            fixes.insert(0, reserved_nodes_fix)
        if main_fix.harms and main_fix.steps[0].kind is not FixKind.REVERT:
            # Safe fixes that work in every order move ahead of the harmful one.
            fixes.sort(key=lambda fix: fix.risk is not Risk.SAFE or fix.depends_on_order)
        fixes.sort(key=_only_restores_lowered_requests, reverse=True)
        return fixes

    def _with_smallest_quotas(self, simulations: Sequence[FailedSimulation], fix: Fix) -> Fix:
        """Work out the quotas of a fix again, if a later step changes the pods for which they were raised.

        For a request of `600` in place of `600m`, the quota blocks the pod first, and rises by 600 cpu. Only then does
        the request prove to be at fault.
        """
        later_steps = dropwhile(lambda step: step.kind is not FixKind.QUOTA, fix.steps)
        if not (fix.is_complete and any(step.evidence or step.kind is FixKind.REQUEST for step in later_steps)):
            return fix
        self.trials.allow(MAX_CYCLES)
        other_steps = tuple(step for step in fix.steps if step.kind is not FixKind.QUOTA)
        if self.trials.attempt(simulations, other_steps) is None:
            return fix
        resized_fix = build_fix(self.trials, simulations, [quota_steps], other_steps)
        return resized_fix if resized_fix.is_complete else fix

    def _fix_from_options(self, options_per_failure: Sequence[Steps]) -> list[Fix]:
        """Fix failed expectations that offer their own steps, by picking one step for each failure.

        Return a list with the first combination that makes the question pass, or an empty list.
        """
        trials = self.trials
        for steps in islice(product(*options_per_failure), _MAX_OPTION_COMBINATIONS):
            with candidate_errors():
                if trials.runs_left and not trials.refuses(steps) and trials.ask_question(steps).passes:
                    helped_workloads = frozenset(key for step in steps for key in step.workloads)
                    return [self._ready_for_report(Fix(steps, reach=FixReach.QUESTION), helped_workloads)]
        # With several failures, the trials do not show which of them has no working option.
        if len(options_per_failure) == 1 and trials.runs_left:
            for step in options_per_failure[0]:
                self.beyond_edits.update(step.workloads)
        return []

    def _ready_for_report(self, fix: Fix, blocked_workloads: frozenset[WorkloadKey]) -> Fix:
        """Return the fix with the workloads that it unblocks, and with the definitions that its commands need."""
        return replace(fix, helps=blocked_workloads - fix.remaining, definitions=self.trials.question.definitions)

    def _fix_with_reserved_nodes(self, simulations: Sequence[FailedSimulation], ordinary_fix: Fix) -> Fix | None:
        """Return a fix that adds a few tainted nodes instead of the many of `ordinary_fix`, if that always works."""
        step = reserved_node_step(ordinary_fix, self.trials.failures(simulations))
        if step is None:
            return None

        def propose_once(_: Trials, failures: Failures) -> Iterator[Steps]:
            if not failures.steps:
                yield (step,)

        self.trials.allow(MAX_CYCLES)  # Counting the ordinary nodes has used up most of the trials.
        fix = build_fix(self.trials, simulations, [propose_once])
        return fix if fix.is_complete and not fix.depends_on_order else None

    def for_all_orders(self, comparison: OrderComparison) -> Fix | None:
        """Return a fix for a question that fails in some orders of events, if one works in all orders tried."""
        simulation = FailedSimulation(
            comparison.question, lambda pod: not pod.was_pending, own_problem=comparison.question.problem
        )
        in_failing_order = [self.trials.in_order(simulation, comparison.failure)]
        fix = build_fix(self.trials, in_failing_order, _GENERATORS_FOR_ORDERS)
        if not fix.is_complete or fix.depends_on_order:
            return None
        blocked_workloads = self.trials.failures(in_failing_order).blocked
        return self._ready_for_report(replace(fix, scope="result"), blocked_workloads)

    def for_pdbs(self, simulation: FailedSimulation) -> list[Fix]:
        """Return the fixes that let a drain evict the pods which a PDB blocks."""
        return [fix for fix in pdb_fixes(self.trials, self.trials.failures([simulation])) if fix.removes_cause]

    def for_workload(self, confirmation: Confirmation, scale_up: ScaleUpOutcome | None = None) -> list[CandidateFix]:
        """Return the fixes for one blocked workload, best first.

        Args:
            confirmation: Has the workload's pod, and checks by a trial whether a candidate helps all replicas.
            scale_up: A preview of the nodes that the cluster's autoscalers would add.
        """
        blocked = confirmation.blocked
        confirmed = (confirmation.confirm(candidate) for candidate in confirmation.own_candidates())
        fixes_of_cause = [fix for fix in confirmed if fix is not None]
        if blocked.pod_search is None:
            return fixes_of_cause
        reverts = list(culprit_candidates(self.trials, confirmation.simulation, blocked.workload, blocked.pod))
        best_fixes = blocked.pod_search.run(confirmation.confirm, [*reverts, *fixes_of_cause])
        # The report names a faulty change as the cause, so its revert is listed even if it ranks too low.
        fixes = _without_duplicates([*best_fixes, *reverts], confirmation)
        if fixes and fixes[0].risk is Risk.DISRUPTIVE:
            # With no better fix, the cause's advice must lead, and not the removal of a sandbox.
            fixes = [fix for fix in fixes if not fix.steps[0].loses(LossKind.SANDBOX)]

        # The correction of a mistake stays first, even if an autoscaler could make up for the mistake.
        corrections = []
        if fixes and fixes[0].steps[0].kind in MISTAKE_KINDS:
            correction = fixes.pop(0)
            corrections.append(correction)
            fixes = [fix for fix in fixes if is_alternative(fix.steps[0], correction.steps[0])]

        autoscaler_fix = None if scale_up is None else self._autoscaler_fix(confirmation, scale_up)
        if autoscaler_fix is None:
            return [*corrections, *fixes]
        autoscaler_fix = replace(autoscaler_fix, cost=fix_cost(autoscaler_fix.steps, blocked.pod_search.costs))
        still_useful = [fix for fix in fixes if FixKind.NEW_NODE not in fix.kinds and not fix.steps[0].is_last_resort]
        return [*corrections, autoscaler_fix, *still_useful]

    def _autoscaler_fix(self, confirmation: Confirmation, scale_up: ScaleUpOutcome) -> CandidateFix | None:
        """Return the first fix with which an autoscaler adds nodes for all replicas of the workload, if any."""
        for candidate in self._autoscaler_candidates(confirmation, scale_up):
            fix = confirmation.confirm(candidate)
            if fix is not None and not fix.verification.unscheduled_replicas:
                return fix
        return None

    def _autoscaler_candidates(self, confirmation: Confirmation, scale_up: ScaleUpOutcome) -> Iterator[CandidateFix]:
        """Yield "let the autoscaler add nodes" if the preview shows that to be enough, and then higher pool limits."""
        blocked = confirmation.blocked
        node_names = sorted({pod.node for pod in scale_up.scheduled if pod.node and _is_pod_of(blocked, pod)})
        schedules_all_pods = bool(node_names) and not any(_is_pod_of(blocked, pod) for pod in scale_up.unscheduled)
        already_counts_new_nodes = self.trials.question.session.autoscaling.enabled
        if schedules_all_pods and scale_up.scale_up.nodes and not already_counts_new_nodes:
            step = CandidateStep.from_step(autoscale_step(scale_up))
            yield CandidateFix((step,), verification=placed_on(node_names))
        for steps in self._cached_autoscaler_proposals(confirmation.simulation):
            if steps[0].kind is FixKind.POOL_LIMIT:
                yield CandidateFix(tuple(CandidateStep.from_step(step) for step in steps))

    def _cached_autoscaler_proposals(self, simulation: FailedSimulation) -> list[Steps]:
        """Return what `autoscaler_steps` proposes. That takes trials, and is the same for every blocked workload."""
        cache = self._autoscaler_proposals
        if simulation.question not in cache and self.trials.runs_left >= MIN_RUNS:
            failures = self.trials.attempt([simulation], ())
            cache[simulation.question] = list(proposals(autoscaler_steps, self.trials, failures)) if failures else []
        return cache.get(simulation.question, [])


def _proposed_first(proposed: list[Fix], generated: list[Fix]) -> list[Fix]:
    """Prefer the fixes that start with a proposal, since they remove the cause and keep what the user has changed."""
    if complete := [fix for fix in proposed if fix.is_complete]:
        complete.sort(key=lambda fix: len(fix.steps))
        undoing = [fix for fix in generated if fix.is_complete and fix.steps[0].kind is FixKind.UNDO]
        return [*complete, *undoing]
    if any(fix.is_complete for fix in generated):
        return generated
    return proposed[:1] or generated


def _without_duplicates(fixes: Sequence[CandidateFix], confirmation: Confirmation) -> list[CandidateFix]:
    """Drop each fix that has the same effect as an earlier one, however it is worded."""
    fix_by_effect: dict[object, CandidateFix] = {}
    for fix in fixes:
        step = confirmation.step(fix)
        effect = _effect_key(step) if step is not None else fix.text
        fix_by_effect.setdefault(effect, fix)
    return list(fix_by_effect.values())


def _effect_key(step: ChangeStep) -> object:
    """Return a key that is equal for steps that make the same changes.

    Patches are compared by the values that they write, whatever their order and the deletions that go with them.
    """
    patches = [change for change in step.changes if isinstance(change, JsonPatch)]
    if not patches or not all(isinstance(change, JsonPatch | Delete) for change in step.changes):
        return repr(step.changes)
    return frozenset(
        (patch.reference, operation["path"], repr(operation.get("value")))
        for patch in patches
        for operation in patch.operations
    )


def _is_pod_of(blocked: PodToFix, pod: TrackedPod) -> bool:
    """Return whether a simulated pod is the blocked pod itself, or another replica of its workload."""
    return pod.workload == blocked.workload or pod.name == blocked.pod.full_name


def _only_restores_lowered_requests(fix: Fix) -> bool:
    """Return whether all that a fix does is to undo cuts in CPU or memory requests. Such a fix is listed first.

    A lower request raises the utilization that an HPA sees, so the HPA may add more replicas than fit. The cut was
    meant to save capacity, so adding nodes would defeat its purpose.
    """
    if any(step.kind is not FixKind.UNDO for step in fix.steps):
        return False
    restored_fields = [field for step in fix.steps for field in step.evidence]
    return bool(restored_fields) and all(_is_lowered_request(field) for field in restored_fields)


def _is_lowered_request(field: SuspectField) -> bool:
    if not field.path.endswith(("/requests/cpu", "/requests/memory")) or not field.now or not field.before:
        return False
    return parse_quantity(field.now) < parse_quantity(field.before)
