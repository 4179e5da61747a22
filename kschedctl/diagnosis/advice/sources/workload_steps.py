"""Propose steps for a whole question from the fixes that were found for one of its pending pods.

For example, a drain leaves twelve Deployments pending because of the same spread constraint. One pod of one Deployment
is searched for a fix, a trial confirms that fix for all its replicas, and the patch is then repeated in the other
eleven. Each generator yields alternative proposals, which the caller tests against the whole question.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, islice
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.pod_trial import Confirm
from kschedctl.diagnosis.advice.question import FailedSimulation, Failures, PodToFix
from kschedctl.diagnosis.advice.sources.question_steps import MAX_WORKLOADS
from kschedctl.diagnosis.advice.trials import Trials, without_preemption
from kschedctl.diagnosis.advice.workload_changes import change_step, patch_changes
from kschedctl.diagnosis.advice.workload_trial import WorkloadTrial
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.diagnosis.causes.steps.candidate_fix import CandidateFix
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk, Trait
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps, changes_of
from kschedctl.objects.patches.json_patch import Operation, to_document, value_at
from kschedctl.objects.text.phrases import join_sentences
from kschedctl.whatif.changes.changes import AddNode, Delete
from kschedctl.whatif.changes.object_changes import JsonPatch

_MAX_LAST_RESORTS: Final = 2
"""A screen shows one step and one alternative."""
_MAX_CANDIDATES: Final = 3
"""How many of the candidates that fit are worth a trial of the whole question, besides those of the cause."""


def pod_steps(blocked: PodToFix, definitions: Definitions, trials: Trials | None) -> Iterator[ChangeStep]:
    """Propose the candidates of the one pod that a question is about, sized for its workload if there are trials."""
    if trials is None:
        fixes = _fitting(blocked, blocked.group_fixes or ())
    else:
        trial = WorkloadTrial(trials, FailedSimulation(trials.question.main), blocked)
        fixes = _fitting(blocked, list(filter(None, map(trial.confirm, trial.own_candidates()))), trial.confirm)
    unwritable = []
    for fix in fixes:
        if blocked.target.can_apply(fix.steps):
            yield change_step(fix, blocked.target, definitions)
        else:
            unwritable.append(fix)
    # A cause that names the object which gives the pod a setting has better advice for that setting.
    cause = trials.question.causes.get(blocked.workload) if trials else None
    if unwritable and (cause is None or cause.owner is None or key_of_named(cause.owner) == blocked.workload):
        yield _step_without_patch(unwritable[0], blocked, definitions)


def _step_without_patch(fix: CandidateFix, blocked: PodToFix, definitions: Definitions) -> ChangeStep:
    """Return the last resort for a candidate that edits something which the pod has, and its template lacks."""
    note = (
        f"The template of {blocked.target.target.key.in_words} does not have that setting, so there is no patch. "
        "Look for it in the admission webhooks and policies that change these pods."
    )
    first = replace(fix.steps[0], consequence=note, is_last_resort=True, is_manual=True)
    return change_step(replace(fix, steps=(first, *fix.steps[1:])), blocked.target, definitions)


def disruptive_alternatives(blocked: PodToFix, trials: Trials) -> Iterator[ChangeStep]:
    """Propose the cause's disruptive alternatives with which all replicas of the question's workload are scheduled."""
    for candidate in blocked.disruptive_alternatives:
        if blocked.target.can_apply((candidate,)):
            trial = WorkloadTrial(trials, FailedSimulation(trials.question.main), blocked)
            fix = trial.confirm(CandidateFix((candidate,), is_from_cause=True))
            if fix and blocked.pod_trial and fix.verification.unscheduled_replicas == 0:
                yield change_step(blocked.pod_trial.priced(fix), blocked.target, trials.question.definitions)


def _fitting(blocked: PodToFix, own: Sequence[CandidateFix], confirm: Confirm | None = None) -> Iterator[CandidateFix]:
    """Yield the cause's `own` candidates, then those with which the pod fits, and the last resorts if need be."""
    if (trial := blocked.pod_trial) is None:
        yield from own
        return
    fixes = []
    for fix in chain(map(trial.priced, own), trial.passing(trial.candidates, own, confirm)):
        fixes.append(fix)
        yield fix
    # Any stuck rollout gets another strategy as a candidate, which counts only once it is confirmed.
    if all(FixKind.REQUEST in fix.kinds or (confirm is None and fix.kinds == [FixKind.ROLLOUT]) for fix in fixes):
        # The pod may need all that it requests, so larger nodes stand beside a cut.
        candidates = (steps for steps in trial.last_resorts if not fixes or steps[0].kind is FixKind.NEW_NODE)
        last_resorts = trial.passing(candidates, confirm=confirm)
        yield from islice(
            (fix for fix in last_resorts if not fix.verification.unscheduled_replicas), _MAX_LAST_RESORTS
        )


def workload_repairs(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose the best fix for each of the most common causes, if that fix corrects a fault in the workloads."""
    are_few = len(failures.workloads) <= MAX_WORKLOADS
    for peers in failures.workloads_by_cause[:MAX_WORKLOADS]:
        # Among many workloads with the same cause, only the first and the last are searched.
        samples = peers if are_few else list(dict.fromkeys([peers[0], peers[-1]]))
        for key in samples:
            for fix, trial in _candidates(trials, failures, key):
                first = fix.steps[0]
                is_shared_strategy = first.kind is FixKind.ROLLOUT and len(failures.workloads) > 1
                if is_shared_strategy or (Trait.CAPACITY in first.kind.traits and not first.evidence):
                    break  # Later sources size these for all workloads.
                if step := _confirmed_step(fix, trial, failures.steps):
                    yield from widened_to_peers(step, key, peers, failures, also_alone=are_few)
                    break


def workload_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose every confirmed fix, other than ordinary new nodes, for the first few workloads that fail."""
    for key in list(failures.workloads)[-MAX_WORKLOADS:]:  # That dictionary is in reverse order.
        same_cause = next(group for group in failures.workloads_by_cause if key in group)
        for fix, trial in sorted(_candidates(trials, failures, key), key=_displaces_pods):
            if fix.steps[0].kind == FixKind.NEW_NODE and not fix.steps[0].is_last_resort:
                continue  # `node_steps` adds nodes of the existing sizes.
            if step := _confirmed_step(fix, trial, failures.steps):
                yield from _for_equal_workloads(step, key, same_cause, failures)


def _for_equal_workloads(
    step: ChangeStep, key: WorkloadKey, same_cause: Sequence[WorkloadKey], failures: Failures
) -> Iterator[Steps]:
    """Yield a step for the workloads that share its setting. A cut of one of them alone would be arbitrary."""
    if step.kind is FixKind.REQUEST and not step.evidence:
        requests = _requests_of(key, failures)
        equals = [other for other in same_cause if _requests_of(other, failures) == requests]
        if shared := list(widened_to_peers(step, key, equals, failures, also_alone=False)):
            return iter([(replace(steps[0], consequence=step.consequence),) for steps in shared])
    # Any other fix for capacity is sized for one workload.
    peers = [] if Trait.CAPACITY in step.kind.traits else same_cause
    return widened_to_peers(step, key, peers, failures, also_alone=True)


def _requests_of(key: WorkloadKey, failures: Failures) -> object:
    _, pod = failures.workloads[key]
    return pod.record.pod_class.requests if pod.record else key


def with_nodes_joined(steps: Steps) -> Steps:
    """Merge the last step into an earlier one, if both add the same larger nodes.

    The search adds such nodes round by round, but a user should read "add 3 nodes" once.
    """
    *earlier, last = steps
    for index, step in enumerate(earlier):
        if (joined := _joined_node_step(step, last)) is not None:
            return (*earlier[:index], joined, *earlier[index + 1 :])
    return steps


def _joined_node_step(first: ChangeStep, second: ChangeStep) -> ChangeStep | None:
    """Return one step that adds the nodes of both, or None if they cannot be joined."""
    add_larger_nodes = all(step.kind is FixKind.NEW_NODE and step.is_last_resort for step in (first, second))
    if not add_larger_nodes or second.origin is None:
        return None
    with_node_count = second.origin.steps[0].with_node_count
    additions = [change for change in (*first.changes, *second.changes) if isinstance(change, AddNode)]
    node_types = {(addition.like, repr(addition.allocatable)) for addition in additions}
    if with_node_count is None or len(node_types) != 1:
        return None
    candidate = with_node_count(sum(addition.count for addition in additions))
    origin = replace(second.origin, steps=(candidate,))
    workloads = first.workloads | second.workloads
    return replace(first, text=candidate.text, changes=candidate.explicit_changes, origin=origin, workloads=workloads)


def _displaces_pods(candidate: tuple[CandidateFix, WorkloadTrial]) -> bool:
    """Return whether a fix evicts or preempts pods. As a sort key, this puts such fixes last."""
    fix, _ = candidate
    return Trait.DISPLACES in fix.steps[0].kind.traits


def preemptor_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose lower requests for a DaemonSet that preempts pods, since it would take the same share of a new node."""
    if not failures.any_left:
        return
    simulation, result = failures.failing[0]
    preemptors = {pod.workload for pod in result.tasks if pod.victims and pod.workload.kind == "DaemonSet"}
    if not preemptors:
        return
    # Without preemption, the DaemonSet's own pods stay pending, so the usual search finds requests that fit.
    question = without_preemption(simulation.question)
    trial = trials.attempt([FailedSimulation(question)], failures.steps)
    if trial is None:
        return
    for (step,) in workload_steps(trials, trial):
        if step.kind is FixKind.REQUEST and step.workloads <= preemptors:
            yield (replace(step, workloads=frozenset()),)  # The step helps the victims, and not the DaemonSet.


def _candidates(trials: Trials, failures: Failures, key: WorkloadKey) -> list[tuple[CandidateFix, WorkloadTrial]]:
    """Return the fixes for one pod of a workload, each with the object that tests it for all replicas."""
    result, pod = failures.workloads[key]
    if (blocked := trials.question.blocked_pod(result, pod, True)) is None:
        return []
    simulation = next(simulation for simulation, failure in failures.failing if failure is result)
    trial = WorkloadTrial(trials, simulation, blocked, failures.steps)
    own = trial.own_candidates()
    fixes = islice(_fitting(blocked, own), len(own) + _MAX_CANDIDATES)
    return [(fix, trial) for fix in fixes]


def _confirmed_step(candidate: CandidateFix, trial: WorkloadTrial, earlier: Steps) -> ChangeStep | None:
    """Test a candidate and return it as a step, or None if it fails, leaves a replica pending or is disruptive."""
    step = trial.step(candidate)
    # A workload keeps its candidates from round to round, but only new nodes can help a second time.
    made_changes = [change for change in changes_of(earlier) if not isinstance(change, AddNode)]
    if step is None or all(change in made_changes for change in step.changes):
        return None
    fix = trial.confirm(candidate)
    if fix is None or fix.verification.unscheduled_replicas or fix.risk is Risk.DISRUPTIVE:
        return None
    return trial.step(fix)


def widened_to_peers(
    step: ChangeStep, key: WorkloadKey, peers: Sequence[WorkloadKey], failures: Failures, *, also_alone: bool
) -> Iterator[Steps]:
    """Yield the step for workload `key`, extended to the `peers` that have the same faulty setting, if any do.

    With `also_alone`, the step for just that workload follows as a second proposal.
    """
    step = replace(step, workloads=frozenset([key]))
    if shared_step := _for_same_setting(step, key, peers, failures):
        yield (shared_step,)
    if also_alone:
        yield (step,)


def _for_same_setting(
    step: ChangeStep, key: WorkloadKey, peers: Sequence[WorkloadKey], failures: Failures
) -> ChangeStep | None:
    """Return one step that makes the patch of workload `key` in all of `peers` that have the same setting."""
    patches = [change for change in step.changes if not isinstance(change, Delete)]
    only_patches_workload = all(
        isinstance(patch, JsonPatch) and patch.reference == Reference(*key).path for patch in patches
    )
    if len(peers) < 2 or not only_patches_workload:
        return None
    operations = [operation for patch in patches if isinstance(patch, JsonPatch) for operation in patch.operations]
    definitions = failures.definitions
    documents = dict(_patchable_documents(peers, failures))
    if key not in documents or step.manual_changes:
        return None
    setting = _setting_fingerprint(documents[key], operations)
    sharing = [
        other
        for other in documents
        if other.kind == key.kind and _setting_fingerprint(documents[other], operations) == setting
    ]
    if len(sharing) < 2:
        return None
    patches_live_object = any(definitions.file_of(Reference(*other)) is None for other in sharing)
    restarts = "the rollouts restart their pods" if patches_live_object else ""
    return replace(
        step,
        changes=tuple(
            change for other in sharing for change in patch_changes(Reference(*other), operations, definitions)
        ),
        subject="",
        harms=frozenset(),  # The search works out the harms again for all the workloads.
        consequence=join_sentences(step.kind.consequence, restarts),
        change_in="",
        workloads=frozenset(sharing),
        places=tuple(map(str, sharing)),
        evidence=tuple(replace(evidence, owner=other) for other in sharing for evidence in step.evidence),
    )


def _patchable_documents(keys: Sequence[WorkloadKey], failures: Failures) -> Iterator[tuple[WorkloadKey, Any]]:
    """Yield the workloads that a user can patch, as the failing simulations have them."""
    for key in sorted(keys):
        workload = failures.results[0].api_state.ownership.workload(key)
        if workload is not None and workload.metadata.controller is None and failures.definitions.has(Reference(*key)):
            yield key, to_document(workload)


def _setting_fingerprint(document: Any, operations: Sequence[Operation]) -> list[object]:
    """Return a fingerprint of the fields that a patch edits. Workloads with equal fingerprints can share the patch.

    The fingerprint has each overwritten value, and whether its parent is missing. A list index may mean another entry
    in another workload, so the entry's other fields, such as a topologyKey, are included too.
    """
    setting: list[object] = []
    for operation in operations:
        parent_path = operation["path"].rpartition("/")[0]
        parent = value_at(document, parent_path)
        setting += [value_at(document, operation["path"]), parent is None]
        if isinstance(parent, dict) and parent_path.rpartition("/")[2].isdecimal():
            setting.append({name: value for name, value in parent.items() if name not in ("name", "labelSelector")})
    return setting
