"""Find out by simulation which suspect blocks a workload, and propose to correct that suspect.

A suspect is a setting that may be at fault, together with the edit that corrects it. A suspect is either a difference
from an earlier version ("the memory request was 1Gi") or a guess ("`bach` may mean `batch`"). If a trial with the edit
unblocks the workload, the suspect is a culprit. For example, if a release changes five fields of shop/web and its pods
become unschedulable, bisection finds the one field to change back.

Slips, which are suspects that look like mistakes, are tried separately from changes that look intended, because the
user would rather keep an intended change.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import groupby, islice
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.needs import is_need
from kschedctl.diagnosis.advice.question import FailedSimulation, Failures, TrialQuestion
from kschedctl.diagnosis.advice.sources.milder_edits import milder_edit
from kschedctl.diagnosis.advice.sources.workload_steps import widened_to_peers
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import deletion_clause, patch_changes, pod_deletions
from kschedctl.diagnosis.causes.stages.registry import cause_of_reason
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.diagnosis.causes.steps.suspect import WITNESSES, Suspect, naming_owner, together
from kschedctl.diagnosis.causes.suspects.bisection import smallest_set
from kschedctl.diagnosis.causes.suspects.differences import in_one_patch
from kschedctl.errors import UsageError
from kschedctl.objects.digests.template_digest import RESTARTED, SIMULATED_RESTART
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import Operation, add_with_parents, apply_patch
from kschedctl.objects.text.phrases import join_sentences
from kschedctl.objects.text.similar_names import is_similar
from kschedctl.simulation.stages import BlockCode
from kschedctl.simulation.workloads.operator_updates import earlier_pods
from kschedctl.whatif.changes.changes import Change, Cordon
from kschedctl.whatif.changes.immutable_patches import is_recreated_by
from kschedctl.whatif.changes.object_changes import JsonPatch

_MAX_GUESSES: Final = 6
_MAX_WORKLOADS: Final = 6
_FOR_NEW_PODS: Final = ("LimitRange", "ResourceClaimTemplate", "RuntimeClass")
"""The kinds whose changes do not reach a pod that exists."""
_RESTART_ANNOTATION: Final = ("spec", "template", "metadata", "annotations", RESTARTED)


def _corrections_of_culprit(
    trials: Trials, simulation: FailedSimulation, key: WorkloadKey, earlier: Steps, *, intended: bool
) -> Iterator[ChangeStep]:
    """Yield the correction of the first suspect that blocks workload `key`, after a smaller edit if one is enough.

    `intended` selects the suspects that look intended instead of the slips. Each trial includes the `earlier` steps.
    """
    question = trials.question
    before = trials.failures([simulation], earlier) if trials.has_run(simulation, earlier) else None

    def passes(suspect: Suspect, *, may_wait_for_volume: bool = True) -> bool:
        """Return whether the workload has its pods without preemption once a suspect is corrected."""
        with_correction = (*earlier, suspect_step(suspect, key, question))
        steps = (*with_correction, *_forced_rollouts(suspect, question))
        is_affordable = trials.runs_left or trials.has_run(simulation, steps)
        if not is_affordable or trials.refuses(with_correction):
            return False
        with suppress(UsageError):  # Two values may be valid only together, so that undoing one of them fails.
            trial = trials.failures([simulation], steps)
            result = trial.results[0]
            if _undoes_repair(suspect, trial):
                return False
            own_pods = [pod for pod in result.tasks if pod.workload == key]
            has_pods = (
                own_pods
                or key.kind == "Pod"
                or result.api_state.descendant_pods(key)
                or key in earlier_pods(result.api_state, result.spec.manifests)
            )
            # A volume that stops every rollout is a second problem, and does not clear the suspect.
            is_solved = key not in trial.blocked or (
                may_wait_for_volume and before is not None and trial.reaches_volumes(before, frozenset([key]))
            )
            return bool(has_pods) and is_solved and not any(pod.victims for pod in own_pods)
        return False

    suspects = question.what_changed.suspects(key)
    if before is not None and _is_blocked_at_any_count(before, key):
        suspects = [suspect for suspect in suspects if suspect.evidence[0].path != "/spec/replicas"]
    tried_slips = []
    if intended:
        tried_slips = [suspect for suspect in suspects if suspect.is_difference and not suspect.looks_meant]
    suspects = [suspect for suspect in suspects if suspect.looks_meant == intended]
    if intended:  # A need comes last, since its undoing would hide an edit that is at fault.
        suspects.sort(key=lambda suspect: is_need(suspect.evidence[0], question.causes.values()))
    culprit = next(passing_suspects(trials, key, suspects, passes, tried_slips), None)
    if culprit is None:
        return
    document = question.what_changed.document(culprit.evidence[0].owner)
    if intended and (milder := milder_edit(culprit, document, question.causes.get(key), passes)):
        milder = milder if milder.evidence[0].owner == key else naming_owner(milder)
        yield replace(suspect_step(milder, key, question), risk=Risk.TRADE_OFF)  # No worse than the undoing.
        if not passes(culprit, may_wait_for_volume=False):
            return  # The undoing would pass only because nothing then rolls out.
    yield suspect_step(culprit, key, question)


def _undoes_repair(suspect: Suspect, trial: Failures) -> bool:
    """Return whether correcting a suspect would take back a repair that the release makes.

    That is so if the release changes a workload that has pending pods today, and the trial leaves it blocked again.
    """
    definitions = trial.definitions
    owners = (Reference(*field.owner) for field in suspect.evidence if field.owner in trial.blocked)
    return any(definitions.file_of(owner) and definitions.pending_pods(owner) for owner in owners)


def _is_blocked_at_any_count(failures: Failures, key: WorkloadKey) -> bool:
    """Return whether a workload's problem is independent of its replica count, so that scaling back is no fix.

    Fewer replicas would then only avoid creating the pod or PVC that a rule rejects, or hide an unready pod.
    """
    reasons = [pod.blocked for pod in failures.pods if pod.workload == key]
    if reasons and all(reason and reason.code == BlockCode.EARLIER_REPLICA for reason in reasons):
        return True
    return any(cause_of_reason(reason, key).is_lasting for reason in reasons if reason)


def passing_suspects(
    trials: Trials,
    key: WorkloadKey,
    suspects: Iterable[Suspect],
    passes: Callable[[Suspect], bool],
    tried_differences: Sequence[Suspect] = (),
) -> Iterator[Suspect]:
    """Yield the suspects of workload `key` whose correction `passes`, in the given order.

    Guesses are alternatives, so each is tried alone. Consecutive differences are bisected, and the smallest set that
    passes is yielded as one suspect. That set may include `tried_differences`, but must have a new difference too.
    """
    guesses_left = _MAX_GUESSES
    is_allowed_by_id: dict[int, bool] = {}

    def is_allowed(suspect: Suspect) -> bool:
        if id(suspect) not in is_allowed_by_id:
            is_allowed_by_id[id(suspect)] = _may_correct(trials, key, suspect)
        return is_allowed_by_id[id(suspect)]

    def pass_together(differences: Sequence[Suspect]) -> bool:
        allowed = list(filter(is_allowed, differences))
        return bool(allowed) and passes(_as_one_suspect(allowed, key))

    for are_differences, group in groupby(suspects, key=attrgetter("is_difference")):
        if not are_differences:
            for guess in islice(group, guesses_left):
                guesses_left -= 1
                if is_allowed(guess) and passes(guess):
                    yield guess
            continue
        differences = list(group)
        needed = smallest_set([*differences, *tried_differences], pass_together)
        # Once the trials run out, every smaller set seems to fail.
        is_minimal = trials.runs_left > 0 or len(needed) <= 1
        if is_minimal and any(suspect in differences for suspect in needed):
            yield _as_one_suspect(needed, key)
        tried_differences = [*tried_differences, *differences]


def _may_correct(trials: Trials, key: WorkloadKey, suspect: Suspect) -> bool:
    """Return whether the correction of a suspect is valid and sensible enough to be worth a trial."""
    question = trials.question
    step = suspect_step(suspect, key, question)
    undoes_users_cordon = any(
        isinstance(change, Cordon) and change.nodes in question.closed_nodes for change in step.changes
    )
    return (
        question.definitions.can_make(step.changes)
        and not question.what_changed.copies_typo(key, step.changes, step.evidence)
        and not undoes_users_cordon
        and not trials.refuses((step,))
    )


def _as_one_suspect(differences: Sequence[Suspect], key: WorkloadKey) -> Suspect:
    """Combine differences. If other objects are edited too, the instructions for workload `key` get its name."""
    if all(suspect.evidence[0].owner == key for suspect in differences):
        return together(list(differences))
    return together(
        [naming_owner(suspect) if suspect.evidence[0].owner == key else suspect for suspect in differences]
    )


def _patches(suspect: Suspect, question: TrialQuestion) -> Iterator[tuple[WorkloadKey, Sequence[Operation]]]:
    """Yield each object that a suspect patches, with all edits of that object merged into one JSON Patch."""
    by_owner = group_pairs((edit.evidence[0].owner, edit) for edit in suspect.edits if not edit.changes)
    for owner, edits in by_owner.items():
        operations = [operation for edit in edits for operation in edit.operations]
        if len(edits) > 1:
            yield owner, in_one_patch(question.what_changed.document(owner), operations)
        else:
            yield owner, operations


def suspect_step(suspect: Suspect, key: WorkloadKey, question: TrialQuestion) -> ChangeStep:
    """Return the step that corrects a suspect of a workload."""
    definitions = question.definitions
    changes: tuple[Change, ...] = ()
    for target, operations in _patches(suspect, question):
        changes += tuple(patch_changes(Reference(*target), operations, definitions))
    changes += tuple(change for edit in suspect.edits for change in edit.changes)
    owners = {field.owner for field in suspect.evidence}
    if any(other.kind in _FOR_NEW_PODS for other in owners):
        deletions = pod_deletions(definitions.pending_pods(Reference(*key)))
        changes += tuple(deletion for deletion in deletions if deletion not in changes)
    kind = suspect.kind or _default_kind(suspect)
    step = ChangeStep(
        kind,
        suspect.text,
        changes=changes,
        subject=f"{key} {kind}",
        workloads=frozenset([key]),
        evidence=suspect.evidence,
    )
    places = (str(key),) if owners == {key} else ()
    consequence = join_sentences(suspect.note or _default_consequence(step), deletion_clause(changes))
    return replace(step, consequence=consequence, places=places)


def _default_kind(suspect: Suspect) -> FixKind:
    """Classify a correction by whether the current value looks intended, and where the proposed value is from."""
    field = suspect.evidence[0]
    if not suspect.looks_meant:
        return FixKind.REVERT if field.source else FixKind.TYPO
    if field.owner.kind == "Node" and field.source == WITNESSES:
        return FixKind.SETTING  # The node's earlier value is only inferred from its running pods.
    return FixKind.UNDO


def _default_consequence(step: ChangeStep) -> str:
    """Return the warning to print with a correction: what the user should check first, or must also do."""
    field = step.evidence[0]
    if field.owner.kind == "PersistentVolume" and any(map(is_recreated_by, step.changes)):
        return "an existing PV must be set to Retain and recreated"
    if step.kind is FixKind.RESERVATION:
        return step.kind.consequence
    is_typo = step.kind is FixKind.TYPO or is_similar(field.now, field.before)
    if field.owner.kind == "Node" and field.path and step.kind != FixKind.SETTING:
        noun = "taint" if field.path.startswith("/spec/taints") else "label" if "/labels" in field.path else "setting"
        doubt = "" if is_typo else f"Before you do, find out why the {noun} changed. "
        return f"{doubt}Also correct the {noun} in the node pool's configuration."
    if step.kind is FixKind.REVERT and field.owner not in step.workloads and not is_typo:
        return "other workloads may rely on that change, so first find out why it was made"
    is_guessed_amount = step.kind == FixKind.TYPO and "/resources/" in field.path and field.now[:1].isdecimal()
    return "the unit is a guess, so check actual usage" if is_guessed_amount else step.kind.consequence


def _forced_rollouts(suspect: Suspect, question: TrialQuestion) -> Iterator[ChangeStep]:
    """Yield a `kubectl rollout restart` step for each workload whose pod template the suspect changes back.

    These steps are only for the trial. Restoring the running template cancels the rollout, so no new pod would be
    tested, and an innocent change would seem to be the culprit.
    """
    reverted_workloads = {
        field.owner for field in suspect.evidence if field.path.startswith("/spec/template/") and field.source
    }
    for owner, operations in _patches(suspect, question):
        if owner in reverted_workloads and owner.kind in ("Deployment", "StatefulSet", "DaemonSet"):
            document = question.what_changed.document(owner)
            in_metadata = [op for op in operations if op["path"].startswith("/spec/template/metadata")]
            operation = add_with_parents(apply_patch(document, in_metadata), SIMULATED_RESTART, *_RESTART_ANNOTATION)
            yield ChangeStep(FixKind.ROLLOUT, changes=(JsonPatch(Reference(*owner).path, (operation,)),))


def slip_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose to correct the settings that block workloads and look like mistakes, such as a misspelled label."""
    return _correction_steps(trials, failures, intended=False)


def undo_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose to undo a change that blocks a workload but looks intended."""
    return _correction_steps(trials, failures, intended=True)


def _correction_steps(trials: Trials, failures: Failures, *, intended: bool) -> Iterator[Steps]:
    """Yield the correction of one culprit for each of the first few blocked workloads that have suspects."""

    def has_suspects(key: WorkloadKey) -> bool:
        return any(suspect.looks_meant == intended for suspect in what_changed.suspects(key))

    what_changed = trials.question.what_changed
    # Each workload is tested in the first simulation that blocks it.
    simulation_of: dict[WorkloadKey, FailedSimulation] = {}
    for simulation, _ in failures.failing:
        blocked = sorted(trials.failures([simulation], failures.steps).blocked)
        simulation_of = dict.fromkeys(blocked, simulation) | simulation_of
    # Workloads with pending pods come before workloads that only wait for a rollout or an eviction.
    with_pending_pods = [pod.workload for pod in failures.pods]
    keys = list(dict.fromkeys([*with_pending_pods, *simulation_of]))
    max_workloads = 1 if intended else _MAX_WORKLOADS
    for key in islice(filter(has_suspects, keys), max_workloads):
        for step in _corrections_of_culprit(trials, simulation_of[key], key, failures.steps, intended=intended):
            yield from widened_to_peers(step, key, keys, failures, also_alone=True)
