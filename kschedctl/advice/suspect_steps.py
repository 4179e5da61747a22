"""Try each suspect alone. One that unblocks a workload is its cause, and gives a step."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.change_commands import Definitions
from kschedctl.advice.change_step import ChangeStep, Steps
from kschedctl.advice.costs import fix_cost
from kschedctl.advice.fix_kinds import FIX_KINDS
from kschedctl.advice.fix_step import Reference
from kschedctl.advice.patch_target import deployment_source
from kschedctl.advice.question import FailedPart, Failures, WholeQuestion
from kschedctl.advice.screen import Suggestion
from kschedctl.advice.trials import MIN_RUNS, Trials
from kschedctl.advice.verifier import Verification
from kschedctl.advice.workload_changes import deletion_clause, patch_changes, pod_deletions
from kschedctl.advice.workload_steps import for_cause
from kschedctl.causes.suspect import WITNESSES, Suspect
from kschedctl.errors import UsageError
from kschedctl.objects.json_patch import add_with_parents, apply_patch
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.workloads import WorkloadKey

_MAX_SUSPECTS: Final = 6
_MAX_WORKLOADS: Final = 6
_RESTART_ANNOTATION: Final = ("spec", "template", "metadata", "annotations", "kubectl.kubernetes.io/restartedAt")


def culprits(
    trials: Trials, part: FailedPart, key: WorkloadKey, earlier: Steps, *, meant: bool
) -> Iterator[tuple[ChangeStep, list[str]]]:
    """Yield the corrections of a workload's slips, or else of the changes that look `meant`, with its pods' nodes."""
    question = trials.question
    suspects = (each for each in question.what_changed.suspects(key) if each.looks_meant == meant)
    for suspect in islice(suspects, _MAX_SUSPECTS):
        step = suspect_step(suspect, key, question.definitions)
        steps = (*earlier, step, *_restart(suspect, question))
        if not question.definitions.can_make(step.changes) or not (trials.runs_left or trials.has_run(part, steps)):
            continue
        if trials.refuses(steps[: len(earlier) + 1]):
            continue
        with suppress(UsageError):  # two values may be valid only together
            trial = trials.failures([part], steps)
            result = trial.results[0]
            own_pods = [pod for pod in result.tasks if pod.workload == key]
            if key not in trial.blocked and not any(pod.victims for pod in own_pods):
                yield step, list(dict.fromkeys(pod.node for pod in own_pods if pod.node))


def suspect_step(suspect: Suspect, key: WorkloadKey, definitions: Definitions) -> ChangeStep:
    """Return the step that corrects a suspect of a workload."""
    evidence = suspect.evidence[0]
    owner = Reference(*evidence.owner)
    changes = suspect.changes or tuple(patch_changes(owner, suspect.operations, definitions))
    if owner.kind in ("RuntimeClass", "LimitRange"):  # admission applies them only to new pods
        changes += tuple(pod_deletions(definitions.pending_pods(Reference(*key))))
    meant_kind = "setting" if (owner.kind, evidence.source) == ("Node", WITNESSES) else "undo"
    kind = meant_kind if suspect.looks_meant else "revert" if evidence.source else "typo"
    live_object = definitions.live_object(owner) if definitions.file_of(owner) is None else None
    source = deployment_source(live_object) if live_object else ""
    step = ChangeStep(
        kind, suspect.text, changes, f"{key} {kind}", workloads=frozenset([key]), evidence=suspect.evidence
    )
    effects = [_note(step), deletion_clause(changes), source and f"change it in {source}"]
    return replace(
        step, consequence="; ".join(filter(None, effects)), places=(str(key),) if evidence.owner == key else ()
    )


def _note(step: ChangeStep) -> str:
    field = step.evidence[0]
    if field.owner.kind == "Node" and step.kind != "setting":
        return "also set it where the nodes are configured"
    is_guessed_amount = step.kind == "typo" and "/resources/" in field.path and field.now[:1].isdecimal()
    return "the unit is a guess, so check actual usage" if is_guessed_amount else FIX_KINDS[step.kind].consequence


def _restart(suspect: Suspect, question: WholeQuestion) -> Steps:
    """Return a step that keeps a rollout going. Otherwise any edit would seem to help that only calls it off."""
    evidence = suspect.evidence[0]
    is_in_template = evidence.path.startswith("/spec/template/") and evidence.source
    if not is_in_template or evidence.owner.kind not in ("Deployment", "StatefulSet", "DaemonSet"):
        return ()
    document = apply_patch(question.what_changed.document(evidence.owner), suspect.operations)
    operation = add_with_parents(document, "now", *_RESTART_ANNOTATION)
    return (ChangeStep("rollout", changes=(JsonPatch(Reference(*evidence.owner).path, (operation,)),)),)


def slip_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Correct what looks like a mistake."""
    return _steps(trials, failures, meant=False)


def undo_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Undo a change that looks meant."""
    return _steps(trials, failures, meant=True)


def _steps(trials: Trials, failures: Failures, *, meant: bool) -> Iterator[Steps]:
    """Try the workloads that have suspects. Those that lack pods come before those that only wait."""
    what_changed, part_of = trials.question.what_changed, dict[WorkloadKey, FailedPart]()
    for part, _ in failures.failing:
        part_of = dict.fromkeys(sorted(trials.failures([part], failures.steps).blocked), part) | part_of
    keys = list(dict.fromkeys([*(pod.workload for pod in failures.pods), *part_of]))
    suspected = (key for key in keys if any(each.looks_meant == meant for each in what_changed.suspects(key)))
    for key in islice(suspected, 1 if meant else _MAX_WORKLOADS):
        for step, _ in islice(culprits(trials, part_of[key], key, failures.steps, meant=meant), 1):
            yield from for_cause(step, key, keys, failures, alone=True)


def culprit_candidates(trials: Trials, part: FailedPart, key: WorkloadKey) -> Iterator[Suggestion]:
    """Yield the first culprit of each kind as a confirmed fix for one workload."""
    for meant in (False, True) if trials.runs_left >= MIN_RUNS else ():
        for step, nodes in islice(culprits(trials, part, key, (), meant=meant), 1):
            steps = (replace(step, consequence=_note(step)).as_candidate(),)
            verification = Verification(next(iter(nodes), ""), tuple(nodes), unscheduled_replicas=0)
            yield Suggestion(steps, fix_cost(steps), verification)
