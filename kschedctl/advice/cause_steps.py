"""The steps for workloads whose pods do not reach the scheduler."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from functools import partial
from itertools import chain, islice
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.change_commands import Definitions
from kschedctl.advice.question import Failures, WholeQuestion
from kschedctl.advice.suspect_steps import passing_suspects, suspect_step
from kschedctl.advice.trials import Trials
from kschedctl.advice.workload_changes import patch_changes
from kschedctl.causes.stages.admission import PolicyDenied
from kschedctl.causes.stages.base import StageCause
from kschedctl.causes.stages.registry import cause_of_reason
from kschedctl.causes.steps.candidate import pod_patches
from kschedctl.causes.steps.edits import ObjectPatch, Reference
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.causes.suspect import Suspect
from kschedctl.errors import UsageError
from kschedctl.objects.json_patch import (
    Operation,
    add_with_parents,
    apply_patch,
    pointer,
    pointer_tokens,
    remove_op,
    value_at,
)
from kschedctl.objects.pod import Pod
from kschedctl.simulation.stages import BlockReason
from kschedctl.whatif.changes.known_fields import known_document
from kschedctl.whatif.changes.object_changes import AddObject, reference_key
from kschedctl.whatif.evaluation.candidates import template_pod
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.workloads.manifest_set import names_of
from kschedctl.workloads.pod_template import template_path

_MAX_WORKLOADS: Final = 6


def refused_workloads(trials: Trials, failures: Failures) -> Mapping[WorkloadKey, BlockReason]:
    """Return what admission refuses in the failing simulations. Without any, only the checks show a refusal."""
    if not failures.simulations:
        return trials.ask_question(failures.steps).refused
    return {pod.workload: pod.blocked for pod in failures.pods if pod.blocked and pod.is_denied}


def cause_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Yield the steps that get a workload past its refusal: what undoes a suspect, then the cause's candidates."""
    refused = refused_workloads(trials, failures)
    for key, reason in islice(refused.items(), _MAX_WORKLOADS):
        cause = cause_of_reason(reason, key)
        helps = partial(_helps, trials, failures, cause, refused.keys())
        steps = chain(_corrections(trials, cause, helps), filter(helps, _candidate_steps(trials.question, cause)))
        yield from ((step,) for step in steps)


def _helps(trials: Trials, failures: Failures, cause: StageCause, refused: Set[WorkloadKey], step: ChangeStep) -> bool:
    if trials.runs_left and failures.definitions.can_make(step.changes):
        with suppress(UsageError):  # two values may be valid only together
            return _gets_further(trials, failures, step, cause, refused)
    return False


def _gets_further(
    trials: Trials, failures: Failures, step: ChangeStep, cause: StageCause, refused: Set[WorkloadKey]
) -> bool:
    steps = (*failures.steps, step)
    if trials.refuses(steps) or (not failures.simulations and trials.ask_question(steps).simulations):
        return False
    left = refused_workloads(trials, trials.failures(failures.simulations, steps))
    if not left.keys() <= refused:
        return False
    if (reason := left.get(cause.workload)) is not None:  # what one rule demands may uncover the next rule
        return not step.evidence and reason.code != cause.reason.code
    return _gets_pods(trials, steps, cause.workload)


def _corrections(trials: Trials, cause: StageCause, helps: Callable[[ChangeStep], bool]) -> Iterator[ChangeStep]:
    question = trials.question
    key = cause.workload
    settings = cause.reason.settings
    suspects = [*question.what_changed.suspects(key, with_images=True), *question.what_changed.removals(key, settings)]
    paths = [setting.path for setting in settings]
    if isinstance(cause, PolicyDenied):
        suspects += question.what_changed.label_changes(key)
        suspects += question.what_changed.misspelled_labels(key, settings)
    proven = question.what_changed.proven(key)
    suspects.sort(key=lambda suspect: not (suspect in proven or _is_near(suspect, paths)))
    as_step = partial(suspect_step, key=key, question=question)
    return map(as_step, passing_suspects(trials, key, suspects, lambda suspect: helps(as_step(suspect))))


def _candidate_steps(question: WholeQuestion, cause: StageCause) -> Iterator[ChangeStep]:
    key = cause.workload
    definitions = question.definitions
    for step in cause.candidates():
        added = (reference_key(change.reference) for change in step.explicit_changes if isinstance(change, AddObject))
        if any(_is_managed(definitions, target) for target in added):
            continue
        patches = {edit.target: edit.operations for edit in step.edits if isinstance(edit, ObjectPatch)}
        if operations := _template_patch(question, key, chain(*pod_patches((step,)))):
            patches[Reference(*key)] = tuple(operations)
        changes = chain(step.explicit_changes, *(patch_changes(*patch, definitions) for patch in patches.items()))
        places = (str(key),) if Reference(*key) in patches else ()
        description = replace(step, workloads=frozenset([key])).description_fields()
        yield ChangeStep(changes=tuple(changes), places=places, **description)


def _is_managed(definitions: Definitions, key: WorkloadKey) -> bool:
    """Return whether a release creates an object too late, or prunes it. One made by hand would conflict with it."""
    revisions = filter(None, (definitions.release, definitions.base))
    records = (record for revision in revisions for record in names_of(revision.skipped_objects))
    return any(f"{key.kind}/{key.name}" in record.names for record in records)


def _template_patch(question: WholeQuestion, key: WorkloadKey, pod_patch: Iterable[Operation]) -> list[Operation]:
    """Set or remove fields of a pod template. Adding a parent that exists would overwrite its other fields."""
    document = question.what_changed.document(key)
    definitions = question.definitions
    if definitions.file_of(Reference(*key)) is None and (live := definitions.live_object(Reference(*key))):
        document = known_document(live, {})
    is_built_in = key.kind in (kind.__name__ for kind in (Pod, *WORKLOAD_TYPES))
    operations = []
    for operation in pod_patch if document and is_built_in else ():
        tokens = (*template_path(key.kind), *pointer_tokens(operation["path"]))
        if operation["op"] == "remove":
            if value_at(document, pointer(*tokens)) is None:
                continue  # it is a default, such as the request that follows from a limit
            operations.append(remove_op(*tokens))
        else:
            value = operation["value"]
            operations.append(add_with_parents(document, list(value) if isinstance(value, tuple) else value, *tokens))
        document = apply_patch(document, operations[-1:])
    return operations


def _gets_pods(trials: Trials, steps: Steps, key: WorkloadKey) -> bool:
    """Return whether a workload's next pod is admitted. Undoing an innocent change only avoids the rollout."""
    result = trials.result(trials.question.main, steps)
    workload = result.api_state.ownership.workload(key)
    if workload is None or any(pod.workload == key for pod in result.tasks):
        return True
    pods = template_pod(workload, result.api_state.nodes).pods[:1]
    return not any(isinstance(result.session.admit(pod), AdmissionRejection) for pod in pods)


def _is_near(suspect: Suspect, paths: Sequence[str]) -> bool:
    return any(path.rpartition("/")[0] in suspect.evidence[0].path for path in paths)
