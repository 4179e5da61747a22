"""Try the suspects of a workload. The fewest that unblock it are its cause, and give a step."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import groupby, islice
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.fix import CandidateFix, placed_on
from kschedctl.advice.harms import judged
from kschedctl.advice.question import FailedSimulation, Failures, WholeQuestion
from kschedctl.advice.trials import MIN_RUNS, Trials
from kschedctl.advice.workload_changes import deletion_clause, patch_changes, pod_deletions
from kschedctl.advice.workload_steps import for_cause
from kschedctl.causes.bisection import smallest_set
from kschedctl.causes.differences import in_one_patch
from kschedctl.causes.owners import deployment_source
from kschedctl.causes.stages.registry import cause_of_reason
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.costs import fix_cost
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.causes.suspect import WITNESSES, Suspect, naming_owner, together
from kschedctl.errors import UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.json_patch import Operation, add_with_parents, apply_patch
from kschedctl.objects.phrases import join_sentences
from kschedctl.objects.pod import Pod
from kschedctl.objects.similar_names import is_similar
from kschedctl.simulation.stages import BlockCode
from kschedctl.whatif.changes.changes import Change, Cordon
from kschedctl.whatif.changes.immutable_patches import is_recreated_by
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey

_MAX_GUESSES: Final = 6
_MAX_WORKLOADS: Final = 6
_FOR_NEW_PODS: Final = ("LimitRange", "ResourceClaimTemplate", "RuntimeClass")
"""The kinds whose changes do not reach a pod that exists."""
_RESTART_ANNOTATION: Final = ("spec", "template", "metadata", "annotations", "kubectl.kubernetes.io/restartedAt")


def culprits(
    trials: Trials, simulation: FailedSimulation, key: WorkloadKey, earlier: Steps, *, meant: bool
) -> Iterator[tuple[Suspect, SimulationResult]]:
    """Yield the slips that block a workload, or else the changes that look `meant`, with the trials that undo them."""
    question = trials.question

    def passing_trial(suspect: Suspect) -> SimulationResult | None:
        steps = (*earlier, suspect_step(suspect, key, question), *_restarts(suspect, question))
        if not (trials.runs_left or trials.has_run(simulation, steps)) or trials.refuses(steps[: len(earlier) + 1]):
            return None
        with suppress(UsageError):  # two values may be valid only together
            trial = trials.failures([simulation], steps)
            result = trial.results[0]
            if _undoes_repair(suspect, trial):
                return None
            own_pods = [pod for pod in result.tasks if pod.workload == key]
            has_pods = own_pods or key.kind == "Pod" or result.api_state.descendant_pods(key)
            if has_pods and key not in trial.blocked and not any(pod.victims for pod in own_pods):
                return result
        return None

    suspects = question.what_changed.suspects(key)
    if trials.has_run(simulation, earlier) and _is_blocked_at_any_count(trials.failures([simulation], earlier), key):
        suspects = [suspect for suspect in suspects if suspect.evidence[0].path != "/spec/replicas"]
    slips = [suspect for suspect in suspects if meant and suspect.is_difference and not suspect.looks_meant]
    suspects = [suspect for suspect in suspects if suspect.looks_meant == meant]
    for culprit in passing_suspects(trials, key, suspects, lambda suspect: passing_trial(suspect) is not None, slips):
        if (result := passing_trial(culprit)) is not None:
            yield culprit, result


def _undoes_repair(suspect: Suspect, trial: Failures) -> bool:
    """Return whether a suspect is the release's change to a workload whose pods are pending without it."""
    definitions = trial.definitions
    owners = (Reference(*field.owner) for field in suspect.evidence if field.owner in trial.blocked)
    return any(definitions.file_of(owner) and definitions.pending_pods(owner) for owner in owners)


def _is_blocked_at_any_count(failures: Failures, key: WorkloadKey) -> bool:
    """Return whether fewer replicas would only avoid the pod or PVC that a rule refuses, or hide an unready pod."""
    reasons = [pod.blocked for pod in failures.pods if pod.workload == key]
    if reasons and all(reason and reason.code == BlockCode.EARLIER_REPLICA for reason in reasons):
        return True
    return any(cause_of_reason(reason, key).is_lasting for reason in reasons if reason)


def passing_suspects(
    trials: Trials,
    key: WorkloadKey,
    suspects: Iterable[Suspect],
    passes: Callable[[Suspect], bool],
    failed: Sequence[Suspect] = (),
) -> Iterator[Suspect]:
    """Yield what passes, in the order of the `suspects`. Guesses exclude each other, but differences are bisected.

    `failed` are differences that were tried before, and so count only together with one of the suspects.
    """
    question = trials.question
    guesses = iter(range(_MAX_GUESSES))
    is_allowed: dict[int, bool] = {}

    def is_possible(suspect: Suspect) -> bool:
        if id(suspect) not in is_allowed:
            step = suspect_step(suspect, key, question)
            reopens = any(
                isinstance(change, Cordon) and change.nodes in question.closed_nodes for change in step.changes
            )
            is_allowed[id(suspect)] = (
                question.definitions.can_make(step.changes)
                and not question.what_changed.copies_typo(key, step.changes, step.evidence)
                and not reopens
                and not trials.refuses((step,))
            )
        return is_allowed[id(suspect)]

    def joined(differences: Sequence[Suspect]) -> Suspect:
        is_mixed = any(suspect.evidence[0].owner != key for suspect in differences)
        return together(
            [
                naming_owner(suspect) if is_mixed and suspect.evidence[0].owner == key else suspect
                for suspect in differences
            ]
        )

    def pass_together(differences: Sequence[Suspect]) -> bool:
        possible = list(filter(is_possible, differences))
        return bool(possible) and passes(joined(possible))

    for are_differences, group in groupby(suspects, key=attrgetter("is_difference")):
        if not are_differences:
            yield from (
                suspect for suspect, _ in zip(group, guesses, strict=False) if is_possible(suspect) and passes(suspect)
            )
            continue
        differences = list(group)
        needed = smallest_set([*differences, *failed], pass_together)
        # Once the trials run out, every smaller set seems to fail.
        if any(suspect in differences for suspect in needed) and (trials.runs_left or not needed[1:]):
            yield joined(needed)
        failed = [*failed, *differences]


def _patches(suspect: Suspect, question: WholeQuestion) -> Iterator[tuple[WorkloadKey, Sequence[Operation]]]:
    by_owner = group_pairs((edit.evidence[0].owner, edit) for edit in suspect.edits if not edit.changes)
    for owner, edits in by_owner.items():
        operations = [operation for edit in edits for operation in edit.operations]
        yield owner, in_one_patch(question.what_changed.document(owner), operations) if edits[1:] else operations


def suspect_step(suspect: Suspect, key: WorkloadKey, question: WholeQuestion) -> ChangeStep:
    """Return the step that corrects a suspect of a workload."""
    step = _correction(suspect, key, question)
    return replace(step, consequence=join_sentences(step.consequence, deletion_clause(step.changes)))


def _correction(suspect: Suspect, key: WorkloadKey, question: WholeQuestion) -> ChangeStep:
    """Return the step that corrects a suspect. Its consequence does not yet mention the pending pods to delete."""
    definitions = question.definitions
    evidence = suspect.evidence[0]
    owner = Reference(*evidence.owner)
    changes: tuple[Change, ...] = ()
    for target, operations in _patches(suspect, question):
        changes += tuple(patch_changes(Reference(*target), operations, definitions))
    changes += tuple(change for edit in suspect.edits for change in edit.changes)
    owners = {field.owner for field in suspect.evidence}
    if any(other.kind in _FOR_NEW_PODS for other in owners):
        deletions = pod_deletions(definitions.pending_pods(Reference(*key)))
        changes += tuple(deletion for deletion in deletions if deletion not in changes)
    meant_kind = FixKind.SETTING if (owner.kind, evidence.source) == ("Node", WITNESSES) else FixKind.UNDO
    kind = suspect.kind or (meant_kind if suspect.looks_meant else FixKind.REVERT if evidence.source else FixKind.TYPO)
    live_object = definitions.live_object(owner) if definitions.file_of(owner) is None else None
    source = deployment_source(live_object) if live_object else ""
    if live_object and (controller := live_object.metadata.controller):
        source = f"{controller.kind} {controller.name}"
    step = ChangeStep(
        kind,
        suspect.text,
        changes=changes,
        subject=f"{key} {kind}",
        workloads=frozenset([key]),
        evidence=suspect.evidence,
    )
    places = (str(key),) if owners == {key} else ()
    return replace(step, consequence=suspect.note or _note(step), change_in=source, places=places)


def _note(step: ChangeStep) -> str:
    field = step.evidence[0]
    if field.owner.kind == "PersistentVolume" and any(map(is_recreated_by, step.changes)):
        return "an existing PV must be set to Retain and recreated"
    if step.kind is FixKind.RESERVATION:
        return step.kind.consequence
    is_typo = step.kind is FixKind.TYPO or is_similar(field.now, field.before)
    if field.owner.kind == "Node" and field.path and step.kind != FixKind.SETTING:
        doubt = "" if is_typo else "First find out why the nodes changed. "
        noun = "taint" if field.path.startswith("/spec/taints") else "label" if "/labels" in field.path else "setting"
        return f"{doubt}Also correct the {noun} in the node pool's configuration."
    if step.kind is FixKind.REVERT and field.owner not in step.workloads and not is_typo:
        return "other workloads may rely on that change, so first find out why it was made"
    is_guessed_amount = step.kind == FixKind.TYPO and "/resources/" in field.path and field.now[:1].isdecimal()
    return "the unit is a guess, so check actual usage" if is_guessed_amount else step.kind.consequence


def _restarts(suspect: Suspect, question: WholeQuestion) -> Iterator[ChangeStep]:
    """Yield the steps that keep rollouts going. Otherwise any edit would seem to help that only calls one off."""
    rolling = {field.owner for field in suspect.evidence if field.path.startswith("/spec/template/") and field.source}
    for owner, operations in _patches(suspect, question):
        if owner in rolling and owner.kind in ("Deployment", "StatefulSet", "DaemonSet"):
            document = question.what_changed.document(owner)
            in_metadata = [op for op in operations if op["path"].startswith("/spec/template/metadata")]
            operation = add_with_parents(apply_patch(document, in_metadata), "now", *_RESTART_ANNOTATION)
            yield ChangeStep(FixKind.ROLLOUT, changes=(JsonPatch(Reference(*owner).path, (operation,)),))


def slip_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Correct what looks like a mistake."""
    return _steps(trials, failures, meant=False)


def undo_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Undo a change that looks meant."""
    return _steps(trials, failures, meant=True)


def _steps(trials: Trials, failures: Failures, *, meant: bool) -> Iterator[Steps]:
    """Try the workloads that have suspects. Those that lack pods come before those that only wait."""
    what_changed = trials.question.what_changed
    simulation_of = dict[WorkloadKey, FailedSimulation]()
    for simulation, _ in failures.failing:
        simulation_of = (
            dict.fromkeys(sorted(trials.failures([simulation], failures.steps).blocked), simulation) | simulation_of
        )
    keys = list(dict.fromkeys([*(pod.workload for pod in failures.pods), *simulation_of]))
    suspected = (key for key in keys if any(suspect.looks_meant == meant for suspect in what_changed.suspects(key)))
    for key in islice(suspected, 1 if meant else _MAX_WORKLOADS):
        for culprit, _ in islice(culprits(trials, simulation_of[key], key, failures.steps, meant=meant), 1):
            yield from for_cause(suspect_step(culprit, key, trials.question), key, keys, failures, alone=True)


def culprit_candidates(
    trials: Trials, simulation: FailedSimulation, key: WorkloadKey, pod: Pod
) -> Iterator[CandidateFix]:
    """Yield the first culprit of each kind as a confirmed fix for one workload."""
    for meant in (False, True) if trials.runs_left >= MIN_RUNS else ():
        for culprit, result in islice(culprits(trials, simulation, key, (), meant=meant), 1):
            nodes = dict.fromkeys(task.node or "" for task in result.tasks if task.workload == key)
            step = _correction(culprit, key, trials.question)
            candidate = CandidateStep.from_step(step)
            steps = (judged(candidate, step.changes, {key: pod}, trials.question.definitions.cluster, result),)
            yield CandidateFix(steps, fix_cost(steps), placed_on(nodes, 0))
