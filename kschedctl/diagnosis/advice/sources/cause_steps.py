"""Propose steps for workloads whose pods the API server rejects, so that the pods never reach the scheduler.

For example, shop/web names a ServiceAccount that does not exist. One source of steps is the suspects, which are
settings that have recently changed or look misspelled: "change serviceAccountName back to web". The other is the
diagnosed cause itself: "create the ServiceAccount". A step is proposed only if a simulation shows that it helps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from functools import partial
from itertools import chain, islice
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import names_of
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.sources.suspect_steps import passing_suspects, suspect_step
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import patch_changes
from kschedctl.diagnosis.causes.stages.admission import PolicyDenied
from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.diagnosis.causes.stages.quota import QuotaExceeded
from kschedctl.diagnosis.causes.stages.registry import cause_of_reason
from kschedctl.diagnosis.causes.steps.candidate import pod_patches
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.diagnosis.causes.steps.suspect import Suspect
from kschedctl.errors import UsageError
from kschedctl.objects.patches.json_patch import Operation, fitted_patch, split_pointer
from kschedctl.objects.well_known import VERSION_LABELS
from kschedctl.simulation.stages import BlockReason
from kschedctl.whatif.changes.object_changes import AddObject, reference_key
from kschedctl.whatif.evaluation.candidates import template_pod
from kschedctl.whatif.template_proposals import in_template

_MAX_WORKLOADS: Final = 6


def refused_workloads(trials: Trials, failures: Failures) -> Mapping[WorkloadKey, BlockReason]:
    """Return the workloads that admission rejects, each with the reason.

    If no simulation has failed, the rejections come from the command's other checks.
    """
    if not failures.simulations:
        return trials.outcome(failures.steps).refused
    return {pod.workload: pod.blocked for pod in failures.pods if pod.blocked and pod.is_denied}


def cause_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Yield the steps that get a workload past its refusal: what undoes a suspect, then the cause's candidates."""
    refused = refused_workloads(trials, failures)
    for key, reason in islice(refused.items(), _MAX_WORKLOADS):
        cause = cause_of_reason(reason, key)
        helps = partial(_helps, trials, failures, cause, refused.keys())
        steps = chain(_corrections(trials, cause, helps), filter(helps, candidate_steps(failures.definitions, cause)))
        yield from ((step,) for step in steps)


def quota_holder_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Yield the deletions with which the diagnosis would free a quota from unstarted or surplus pods."""
    for key, cause in trials.question.causes.items():
        if isinstance(cause, QuotaExceeded) and key in failures.blocked:
            yield from ((step,) for step in candidate_steps(failures.definitions, cause))


def _helps(
    trials: Trials, failures: Failures, cause: StageCause, refused_before: Set[WorkloadKey], step: ChangeStep
) -> bool:
    """Return whether a step can be simulated within the budget, and then gets the workload past its rejection."""
    # `can_make` is false if the step has no changes, or needs an object or field that the input lacks.
    if trials.runs_left and failures.definitions.can_make(step.changes):
        with suppress(UsageError):  # Two values may be valid only together, so that changing one of them fails.
            return _gets_further(trials, failures, step, cause, refused_before)
    return False


def _gets_further(
    trials: Trials, failures: Failures, step: ChangeStep, cause: StageCause, refused_before: Set[WorkloadKey]
) -> bool:
    """Simulate a step, and return whether the rejection in `cause` ends without another workload being rejected."""
    steps = (*failures.steps, step)
    if trials.refuses(steps):
        return False
    if not failures.simulations and trials.outcome(steps).simulations:
        return False  # The step breaks a simulation that used to pass.
    still_refused = refused_workloads(trials, trials.failures(failures.simulations, steps))
    if not still_refused.keys() <= refused_before:
        return False
    reason = still_refused.get(cause.workload)
    if reason is not None:
        # Meeting one rule may uncover the next rule, which is progress. But the correction of a suspect (a step with
        # evidence) claims to have found the fault, and so must end the rejection altogether.
        return not step.evidence and reason.code != cause.reason.code
    return _admits_next_pod(trials, steps, cause.workload)


def _corrections(trials: Trials, cause: StageCause, helps: Callable[[ChangeStep], bool]) -> Iterator[ChangeStep]:
    """Return the corrections of a rejected workload's suspects that pass `helps`. Each is tested only on demand.

    Proven suspects, and suspects next to a field that the rejection names, are tried first.
    """
    question = trials.question
    key = cause.workload
    settings = cause.reason.settings
    suspects = [*question.what_changed.suspects(key, with_images=True), *question.what_changed.removals(key, settings)]
    paths = [setting.path for setting in settings]
    if isinstance(cause, PolicyDenied):
        suspects += question.what_changed.label_changes(key)
        suspects += question.what_changed.misspelled_labels(key, settings)
    suspects = [suspect for suspect in suspects if not _is_version_of_claim_template(suspect)]
    proven = question.what_changed.proven(key)
    suspects.sort(key=lambda suspect: not (suspect in proven or _is_near(suspect, paths)))
    as_step = partial(suspect_step, key=key, question=question)
    return map(as_step, passing_suspects(trials, key, suspects, lambda suspect: helps(as_step(suspect))))


def _is_version_of_claim_template(suspect: Suspect) -> bool:
    """Return whether a suspect is a label that follows the version of a chart, so that no user can set it back."""
    tokens = split_pointer(suspect.evidence[0].path)
    return "volumeClaimTemplates" in tokens and "labels" in tokens and tokens[-1] in VERSION_LABELS


def candidate_steps(definitions: Definitions, cause: StageCause) -> Iterator[ChangeStep]:
    """Yield the cause's own candidate fixes as untested steps, with edits of the pod moved to its template."""
    key = cause.workload
    workload = Reference(*key)
    for candidate in cause.candidates():
        additions = (change for change in candidate.explicit_changes if isinstance(change, AddObject))
        if any(_is_managed_by_release(definitions, reference_key(addition.reference)) for addition in additions):
            continue
        patches = {edit.target: edit.operations for edit in candidate.edits if isinstance(edit, ObjectPatch)}
        pod_operations = chain.from_iterable(pod_patches((candidate,)))
        if template_operations := _template_patch(definitions, key, pod_operations):
            patches[workload] = tuple(template_operations)
        changes = list(candidate.explicit_changes)
        for target, operations in patches.items():
            changes += patch_changes(target, operations, definitions)
        places = (str(key),) if workload in patches else ()
        description = replace(candidate, workloads=frozenset([key])).description_fields()
        yield ChangeStep(changes=tuple(changes), places=places, **description)


def _is_managed_by_release(definitions: Definitions, key: WorkloadKey) -> bool:
    """Return whether the release or its base revision lists an object among its skipped objects.

    The release then creates that object too late, or prunes it. A copy made by hand would conflict with the release.
    """
    revisions = filter(None, (definitions.release, definitions.base))
    records = (record for revision in revisions for record in names_of(revision.skipped_objects))
    return any(f"{key.kind}/{key.name}" in record.names for record in records)


def _template_patch(definitions: Definitions, key: WorkloadKey, pod_patch: Iterable[Operation]) -> list[Operation]:
    """Translate a pod's JSON Patch into one for its workload. The result is empty for a custom or unknown workload."""
    document = definitions.document(Reference(*key))
    return fitted_patch(document, in_template(key, pod_patch)) if document else []


def _admits_next_pod(trials: Trials, steps: Steps, key: WorkloadKey) -> bool:
    """Return whether admission would accept a new pod of a workload that is no longer reported as rejected.

    Undoing an innocent change cancels the rollout, so that no pod is created and none is rejected. In that case, a pod
    is built from the template and sent through admission here.
    """
    result = trials.result(trials.question.main, steps)
    workload = result.api_state.ownership.workload(key)
    if workload is None or any(pod.workload == key for pod in result.tasks):
        return True
    pods = template_pod(workload, result.api_state.nodes).pods[:1]
    return not any(isinstance(result.session.admit(pod), AdmissionRejection) for pod in pods)


def _is_near(suspect: Suspect, paths: Sequence[str]) -> bool:
    """Return whether a suspect's field lies under the parent of one of the `paths` that a rejection names."""
    return any(path.rpartition("/")[0] in suspect.evidence[0].path for path in paths)
