"""Find other ways to make the user's command (the question) pass, once the best fix is known.

If the best fix for a stuck rollout is "Add 1 node", a user who cannot add nodes also wants to hear that
"Set maxSurge: 0" works. An alternative is a single proposal that is enough by itself. Like the best fix, it is
verified by a trial, which repeats the simulation with its changes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.advice.cause_steps import cause_steps
from kschedctl.advice.fix import Fix, FixReach
from kschedctl.advice.limit_range_steps import limit_range_steps
from kschedctl.advice.new_node_steps import node_steps
from kschedctl.advice.pdb_steps import pdb_steps
from kschedctl.advice.question import FailedSimulation, Failures
from kschedctl.advice.question_steps import surge_steps
from kschedctl.advice.step_search import StepGenerator, fails_only_at_admission, proposals, with_observed_harms
from kschedctl.advice.suspect_steps import undo_steps
from kschedctl.advice.trials import Trials
from kschedctl.advice.workload_steps import nodes_may_help, workload_steps
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.edits import ObjectCreation
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.causes.steps.step import ChangeStep, highest_risk
from kschedctl.whatif.changes.changes import AddNode, Delete
from kschedctl.whatif.changes.object_changes import AddObject

_MAX_ALTERNATIVES: Final = 2

MISTAKE_KINDS: Final = (FixKind.REVERT, FixKind.TYPO)
"""The kinds of step that correct an apparent mistake. `UNDO`, by contrast, takes back a change that looks intended."""


def alternative_fixes(trials: Trials, simulations: Sequence[FailedSimulation], best_fix: Fix) -> Iterator[Fix]:
    """Yield up to two fixes that also make the question pass, each by another approach. None is disruptive."""
    failures = trials.failures(simulations)
    best_step = best_fix.steps[0]
    used_approaches = {_approach(step) for step in best_fix.steps}
    if FixKind.AUTOSCALE in used_approaches or FixKind.POOL_LIMIT in used_approaches:
        used_approaches.add(FixKind.NEW_NODE)  # An autoscaler already adds the nodes.
    fix_count = 0
    for generator in _generators(trials, failures, best_step, may_add_nodes=FixKind.NEW_NODE not in used_approaches):
        for steps in proposals(generator, trials, failures):
            approach = _approach(steps[0])
            if approach in used_approaches or not trials.runs_left or not is_alternative(steps[0], best_step):
                continue
            trial = trials.attempt(simulations, steps)
            if trial is None or trial.any_left or not trials.ask_question(steps).passes:
                continue
            used_approaches.add(approach)
            rated_steps = with_observed_harms(trials, steps, before=failures, after=trial)
            if highest_risk(rated_steps) is Risk.DISRUPTIVE:
                continue
            fails_in_another_order = bool(trials.other_orders(simulations, rated_steps))
            yield Fix(rated_steps, reach=FixReach.QUESTION, depends_on_order=fails_in_another_order)
            fix_count += 1
            if fix_count == _MAX_ALTERNATIVES:
                return


def _generators(
    trials: Trials, failures: Failures, best_step: ChangeStep, *, may_add_nodes: bool
) -> list[StepGenerator]:
    """Return the generators that are worth asking for an alternative to `best_step`, in order of preference."""
    if fails_only_at_admission(trials, failures):
        # Only a user who is told to undo an intended change needs another way past admission.
        return [cause_steps] if best_step.kind is FixKind.UNDO else []
    generators: list[StepGenerator] = [pdb_steps]
    if best_step.kind is not FixKind.REVERT:
        generators.append(limit_range_steps)
    if may_add_nodes and nodes_may_help(trials, failures):
        generators.append(node_steps)
    is_faulty_setting_known = bool(best_step.evidence) or best_step.kind is FixKind.TYPO
    if not is_faulty_setting_known:
        generators.append(undo_steps)
    if len(failures.workloads) == 1:
        generators.append(workload_steps)
    generators.append(surge_steps)
    return generators


def _approach(step: ChangeStep) -> str:
    """Return a key that is equal for steps which a user would see as the same idea. It is normally their kind."""
    if step.kind is FixKind.PDB:
        return step.text  # There are several distinct ways to change a PDB.
    if step.kind in MISTAKE_KINDS:
        return FixKind.TYPO
    return step.kind


def is_alternative(step: ChangeStep | CandidateStep, best_step: ChangeStep | CandidateStep) -> bool:
    """Return whether `step` is worth showing next to `best_step`.

    A last resort is so only beside another, except that larger nodes are the alternative to a lower request.

    If `best_step` corrects a mistake, a step that builds on the mistake is not either. For a misspelled
    storageClassName, one such step would create a StorageClass with the misspelled name.
    """
    if step.is_last_resort:
        keeps_request = step.kind is FixKind.NEW_NODE and best_step.kind is FixKind.REQUEST
        return best_step.is_last_resort or keeps_request
    if best_step.kind not in MISTAKE_KINDS:
        return True
    if step.kind is FixKind.TOLERATION:
        return not any("/tolerations" in field.path for field in best_step.evidence)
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
