"""The steps that come from the candidates for one pod. Each covers all workloads with the same setting."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from kschedctl.advice.confirmation import Confirmation
from kschedctl.advice.fix import CandidateFix
from kschedctl.advice.question import FailedSimulation, Failures
from kschedctl.advice.question_steps import MAX_WORKLOADS
from kschedctl.advice.trials import Trials
from kschedctl.advice.workload_changes import patch_changes
from kschedctl.causes.owners import deployment_source
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FixKind, Risk, Trait
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.json_patch import Operation, to_document, value_at
from kschedctl.objects.phrases import format_names, join_sentences
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.orders import Question
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.workload import replica_count


def workload_repairs(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Apply the best fix for each cause, if it corrects the workloads instead of making up for missing capacity."""
    are_few = len(failures.workloads) <= MAX_WORKLOADS
    for keys in failures.workloads_by_cause[:MAX_WORKLOADS]:
        for key in keys if are_few else dict.fromkeys([keys[0], keys[-1]]):
            for fix, confirmation in _candidates(trials, failures, key):
                kind = fix.steps[0].kind
                is_for_capacity = Trait.CAPACITY in kind.traits and not fix.steps[0].evidence
                if is_for_capacity or (kind == FixKind.ROLLOUT and len(failures.workloads) > 1):
                    break
                if kind == FixKind.ROLLOUT and _has_one_replica_and_a_pool(failures, key):
                    break  # an outage in every rollout is worse than repairing the pool
                if kind == FixKind.TOLERATION and trials.question.what_changed.has_new_taint(key):
                    break  # a new taint is meant to keep pods off those nodes
                if step := _confirmed_step(fix, confirmation):
                    yield from for_cause(step, key, keys, failures, alone=are_few)
                    break


def _has_one_replica_and_a_pool(failures: Failures, key: WorkloadKey) -> bool:
    result, pod = failures.workloads[key]
    workload = result.api_state.ownership.workload(key)
    return bool(pod.no_scale_up_reasons) and workload is not None and replica_count(workload) == 1


def workload_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Apply any fix for one of the first workloads. Those that evict or preempt pods come last."""
    for key in list(failures.workloads)[-MAX_WORKLOADS:]:
        keys = next(keys for keys in failures.workloads_by_cause if key in keys)
        candidates = _candidates(trials, failures, key)
        for fix, confirmation in sorted(candidates, key=lambda pair: Trait.DISPLACES in pair[0].steps[0].kind.traits):
            if fix.steps[0].kind != FixKind.NEW_NODE and (step := _confirmed_step(fix, confirmation)):
                yield from for_cause(
                    step, key, [] if Trait.CAPACITY in step.kind.traits else keys, failures, alone=True
                )


def preemptor_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Lower the requests of a DaemonSet until it preempts no pod. It would take the same share of a new node."""
    for simulation, result in failures.failing[:1]:
        preemptors = {pod.workload for pod in result.tasks if pod.victims and pod.workload.kind == "DaemonSet"}
        if not preemptors:
            return
        question = Question(partial(_without_preemption, simulation.question))
        if (waiting := trials.attempt([FailedSimulation(question)], failures.steps)) is None:
            return
        for (step,) in workload_steps(trials, waiting):
            if step.kind is FixKind.REQUEST and step.workloads <= preemptors:
                yield (replace(step, workloads=frozenset()),)  # it is the victims that it helps


def _without_preemption(
    question: Question, session: Session, options: SchedulingOptions, spec: SimulationSpec
) -> SimulationResult:
    return question.run(session, replace(options, preemption=False), spec)


def nodes_may_help(trials: Trials, failures: Failures) -> bool:
    """Return False if many workloads fail, and no new node helps the one that stands for their main cause."""
    if len(failures.workloads) <= MAX_WORKLOADS:
        return True
    candidates = _candidates(trials, failures, failures.workloads_by_cause[0][0])
    return any(fix.steps[0].kind == FixKind.NEW_NODE for fix, _ in candidates)


def _candidates(trials: Trials, failures: Failures, key: WorkloadKey) -> list[tuple[CandidateFix, Confirmation]]:
    """Return the candidates that schedule one pod of a workload, best first."""
    result, pod = failures.workloads[key]
    if (blocked := trials.question.blocked_pod(result, pod, True)) is None:
        return []
    simulation = next(simulation for simulation, failure in failures.failing if failure is result)
    confirmation = Confirmation(trials, simulation, blocked, failures.steps)
    own = confirmation.own_candidates()
    return [(fix, confirmation) for fix in (blocked.pod_search.run(known=own) if blocked.pod_search else own)]


def _confirmed_step(candidate: CandidateFix, confirmation: Confirmation) -> ChangeStep | None:
    fix = confirmation.confirm(candidate) if confirmation.step(candidate) else None
    if fix is None or fix.verification.unscheduled_replicas or fix.risk is Risk.DISRUPTIVE:
        return None
    return confirmation.step(fix)


def for_cause(
    step: ChangeStep, key: WorkloadKey, keys: Sequence[WorkloadKey], failures: Failures, *, alone: bool
) -> Iterator[Steps]:
    """Yield a workload's fix for all `keys` that have the same setting, and then perhaps for it alone."""
    step = replace(step, workloads=frozenset([key]))
    if shared_step := _for_same_setting(step, key, keys, failures):
        yield (shared_step,)
    if alone:
        yield (step,)


def _for_same_setting(
    step: ChangeStep, key: WorkloadKey, keys: Sequence[WorkloadKey], failures: Failures
) -> ChangeStep | None:
    """Return one step that makes the patch of workload `key` in all of `keys` that have the same setting."""
    patches = [change for change in step.changes if not isinstance(change, Delete)]
    if len(keys) < 2 or not all(
        isinstance(patch, JsonPatch) and patch.reference == Reference(*key).path for patch in patches
    ):
        return None
    operations = [operation for patch in patches if isinstance(patch, JsonPatch) for operation in patch.operations]
    definitions = failures.definitions
    documents = dict(_documents(keys, failures))
    if key not in documents or step.manual_changes:
        return None
    setting = _setting(documents[key], operations)
    sharing = [
        other for other in documents if other.kind == key.kind and _setting(documents[other], operations) == setting
    ]
    if len(sharing) < 2:
        return None
    references = [Reference(*other) for other in sharing]
    sources = set(map(deployment_source, filter(None, map(definitions.live_object, references))))
    restarts = "the rollouts restart their pods" if None in map(definitions.file_of, references) else ""
    return replace(
        step,
        changes=tuple(
            change for other in sharing for change in patch_changes(Reference(*other), operations, definitions)
        ),
        subject="",
        harms=frozenset(),  # the search judges it for all of them
        consequence=join_sentences(step.kind.consequence, restarts),
        change_in=format_names(sorted(filter(None, sources)), 2),
        workloads=frozenset(sharing),
        places=tuple(map(str, sharing)),
        evidence=tuple(replace(evidence, owner=other) for other in sharing for evidence in step.evidence),
    )


def _documents(keys: Sequence[WorkloadKey], failures: Failures) -> Iterator[tuple[WorkloadKey, Any]]:
    """Yield the workloads that a user can patch, as the failing simulations have them."""
    for key in sorted(keys):
        workload = failures.results[0].api_state.ownership.workload(key)
        if workload is not None and workload.metadata.controller is None and failures.definitions.has(Reference(*key)):
            yield key, to_document(workload)


def _setting(document: Any, operations: Sequence[Operation]) -> list[object]:
    """Return what a patch overwrites, and what identifies the list entries that it edits, such as a topologyKey."""
    setting: list[object] = []
    for operation in operations:
        parent_path = operation["path"].rpartition("/")[0]
        parent = value_at(document, parent_path)
        setting += [value_at(document, operation["path"]), parent is None]
        if isinstance(parent, dict) and parent_path.rpartition("/")[2].isdecimal():
            setting.append({name: value for name, value in parent.items() if name not in ("name", "labelSelector")})
    return setting
