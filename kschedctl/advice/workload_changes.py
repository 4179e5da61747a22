"""Express a candidate for one pod as public changes to the objects that define it, and say what to expect."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from kschedctl.advice.change_commands import Definitions, change_target
from kschedctl.advice.fix import CandidateFix, Fix, FixReach
from kschedctl.advice.patch_target import PatchTarget
from kschedctl.causes.steps.candidate import pod_patches
from kschedctl.causes.steps.edits import (
    Edit,
    ObjectCreation,
    ObjectPatch,
    ObjectReplacement,
    PodEviction,
    PodPatch,
    Reference,
)
from kschedctl.causes.steps.kinds import FixKind, StepLoss
from kschedctl.causes.steps.step import ChangeStep, StepDescription
from kschedctl.objects.apps import CronJob, DaemonSet
from kschedctl.objects.json_patch import Operation, add_op, apply_patch, to_document
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names, join_sentences, plural
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.whatif.changes.changes import Change, Cordon, Delete, EvictPod, LabelNodes, TaintNodes
from kschedctl.whatif.changes.immutable_patches import is_recreated_by
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch, reference_key
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.daemon_set_update import uses_on_delete_strategy

_KEEP_PENDING_PODS: Final = ("StatefulSet", "ReplicaSet", "ReplicationController")
"""The controllers that may not replace a pending pod when their template changes."""


def in_workload_objects(fixes: Iterable[CandidateFix], target: PatchTarget, definitions: Definitions) -> Iterator[Fix]:
    """Yield the candidates that can be made in the objects that define the pod, and that admission lets through."""
    for fix in fixes:
        if target.can_apply(fix.steps):
            step = change_step(fix, target, definitions)
            if not definitions.refuses(step.changes):
                yield Fix(
                    (step,),
                    cost=fix.cost,
                    verification=fix.verification,
                    trial_risk=fix.trial_risk,
                    reach=fix.reach,
                    depends_on_order=fix.depends_on_order,
                    scope="workload",
                    definitions=definitions,
                    target=target,
                    candidates=fix.steps,
                )


def one_pod_fixes(fixes: Iterable[CandidateFix], target: PatchTarget, definitions: Definitions) -> list[Fix]:
    """Return the fixes for a question about one pod, which one scheduling cycle answers unless it has replicas."""
    reach = FixReach.QUESTION if target.target.kind == "Pod" and not target.owner else FixReach.ONE_POD
    return [replace(fix, reach=reach) for fix in in_workload_objects(fixes, target, definitions)]


def change_step(fix: CandidateFix, target: PatchTarget, definitions: Definitions) -> ChangeStep:
    """Return a candidate as one step. It has no changes if its pod has no template that could be patched."""
    changes, manual = _all_changes(fix, target, definitions)
    manual_targets = {
        *map(change_target, [*manual, *_unsafe_alone(changes, definitions)]),
        *(target.targets if target.owner else ()),
    } - {None}
    name = str(WorkloadKey(target.target.kind, target.target.namespace, target.target.name))
    is_own_change = any(
        (changed_object := change_target(change)) and changed_object.path == target.target.path for change in changes
    )
    return ChangeStep(
        fix.steps[0].kind,
        fix.text,
        changes=tuple(changes),
        subject=f"{name} {fix.steps[0].kind}",
        risk=fix.risk,
        consequence=join_sentences(*_consequences(fix, target, changes)),
        loss=_loss(fix),
        change_in=_change_in(fix, target) or fix.steps[0].change_in,
        substeps=tuple(StepDescription(**step.description_fields()) for step in fix.steps),
        harms=frozenset(harm for step in fix.steps for harm in step.harms),
        is_assumed=any(step.is_assumed for step in fix.steps),
        is_last_resort=fix.steps[0].is_last_resort,
        places=(name,) if is_own_change else (),
        evidence=tuple(evidence for step in fix.steps if step.explicit_changes for evidence in step.evidence),
        manual_changes=tuple(
            change for change in changes if change in manual or change_target(change) in manual_targets
        ),
    )


def _loss(fix: CandidateFix) -> StepLoss | None:
    """Return the worst loss among the steps of a candidate and the pods that it evicts."""
    losses = {step.loss for step in fix.steps}
    evicts = not {FixKind.MOVE, FixKind.EVICT}.isdisjoint(fix.kinds)
    if evicts and not all(pod.is_recreated for pod in fix.verification.evicted_pods):
        losses.add(StepLoss.POD)
    return next(
        (loss for loss in (StepLoss.DATA, StepLoss.POD, StepLoss.JOB_PROGRESS, StepLoss.OUTAGE) if loss in losses),
        None,
    )


def _all_changes(
    fix: CandidateFix, target: PatchTarget, definitions: Definitions
) -> tuple[list[Change], list[Change]]:
    """Return the changes of a candidate, and those that the user must make without a command."""
    changes = list[Change]()
    manual = list[Change]()
    nodes: dict[Reference, Node] = {}  # as the steps so far leave them
    targets = target.targets if target.can_apply(fix.steps) else ()
    patches = {listed_target: iter(target.patches(fix.steps, listed_target) or ()) for listed_target in targets}
    for step in fix.steps if patches or not pod_patches(fix.steps) else ():
        own = list(step.explicit_changes) or [
            change for edit in step.edits for change in _changes(edit, patches, nodes, definitions)
        ]
        if step.kind == FixKind.DEVICES:  # a pod keeps its generated claims
            own += _renewals(target, definitions)
        changes += own
        manual += own if step.needs_person else []
    return merged_changes(changes), manual


def _unsafe_alone(changes: Sequence[Change], definitions: Definitions) -> list[Change]:
    """If a patch has no command, return the deletions and recreations, which would do harm or nothing without it."""
    live = [change for change in changes if _is_live(change, definitions)]
    if all(definitions.commands(live_change) for live_change in live if isinstance(live_change, JsonPatch)):
        return []
    return [live_change for live_change in live if isinstance(live_change, Delete) or is_recreated_by(live_change)]


def _changes(
    edit: Edit,
    patches: Mapping[Reference, Iterator[Sequence[Operation]]],
    nodes: dict[Reference, Node],
    definitions: Definitions,
) -> Iterator[Change]:
    match edit:
        case PodPatch():
            for target, remaining in patches.items():
                yield from patch_changes(target, next(remaining), definitions)
        case ObjectPatch(target, operations) if target.kind == "Node" and definitions.file_of(target) is None:
            yield from _node_changes(target, operations, nodes, definitions) or [JsonPatch(target.path, operations)]
        case ObjectPatch(target, operations):
            yield from patch_changes(target, operations, definitions)
        case ObjectCreation(objects):
            yield from map(_addition, objects)
        case ObjectReplacement(obj):
            yield Delete((addition := _addition(obj)).reference)
            yield addition
        case PodEviction(target=target):
            pod = definitions.live_object(target)
            is_running = isinstance(pod, Pod) and pod.spec.node_name and not pod.is_terminating
            yield EvictPod(target.path) if is_running else Delete(target.path)


def _addition(obj: TopLevel) -> AddObject:
    return AddObject({key: value for key, value in to_document(obj).items() if key != "status"})


def _renewals(target: PatchTarget, definitions: Definitions) -> list[Change]:
    """Return what replaces the pending pods without changing their spec."""
    if target.target.kind != "Pod":
        return pod_deletions(definitions.pending_pods(target.target))
    is_live = definitions.file_of(target.target) is None and definitions.live_object(target.target)
    return [JsonPatch(target.target.path, (add_op({}, "status"),))] if is_live else []


def pod_deletions(pods: Iterable[Pod]) -> list[Change]:
    """Return the changes that delete some pods."""
    return [Delete(Reference("Pod", pod.namespace, pod.name).path) for pod in pods]


def merged_changes(changes: Sequence[Change]) -> list[Change]:
    """Patch each object once, and then delete each pod once."""
    merged: dict[object, Change] = {}
    for index, change in enumerate(sorted(changes, key=_is_pod_deletion)):
        if isinstance(change, JsonPatch) and isinstance(earlier := merged.get(change.reference), JsonPatch):
            change = JsonPatch(change.reference, (*earlier.operations, *change.operations))
        merged[
            change.reference if isinstance(change, JsonPatch) else change if _is_pod_deletion(change) else index
        ] = change
    return list(merged.values())


def _is_pod_deletion(change: Change) -> bool:
    return isinstance(change, Delete) and reference_key(change.reference).kind == "Pod"


def _is_live(change: Change, definitions: Definitions) -> bool:
    return (target := change_target(change)) is not None and definitions.file_of(target) is None


def patch_changes(target: Reference, operations: Sequence[Operation], definitions: Definitions) -> list[Change]:
    """Return a patch, and what keeps pending pods from staying as they are."""
    obj = definitions.live_object(target)
    is_live = definitions.file_of(target) is None
    changes: list[Change] = [JsonPatch(target.path, tuple(operations))]
    if isinstance(obj, Pod) and is_live and (owner := obj.metadata.controller):  # the input lacks that owner
        pods = definitions.pending_pods(Reference(owner.kind, obj.namespace, owner.name))
        twins = (Reference("Pod", pod.namespace, pod.name) for pod in pods if pod.spec == obj.spec and pod is not obj)
        return [*changes, *(JsonPatch(twin.path, tuple(operations)) for twin in twins)]
    if not any("/spec/template/" in operation["path"] for operation in operations):
        return changes
    if isinstance(obj, CronJob):
        return [*changes, *(_job_changes(target, operations, definitions) if is_live else ())]
    keeps_pods = target.kind in _KEEP_PENDING_PODS or (isinstance(obj, DaemonSet) and uses_on_delete_strategy(obj))
    return [*changes, *pod_deletions(definitions.pending_pods(target) if keeps_pods else ())]


def _job_changes(cron_job: Reference, operations: Sequence[Operation], definitions: Definitions) -> Iterator[Change]:
    """Repeat a CronJob's patch for its Jobs with pending pods, which have their own copies of the template."""
    job_operations = [
        {**operation, "path": operation["path"].removeprefix("/spec/jobTemplate")} for operation in operations
    ]
    for owner in filter(None, dict.fromkeys(pod.metadata.controller for pod in definitions.pending_pods(cron_job))):
        yield from patch_changes(Reference(owner.kind, cron_job.namespace, owner.name), job_operations, definitions)


def _node_changes(
    target: Reference, operations: Sequence[Operation], nodes: dict[Reference, Node], definitions: Definitions
) -> list[Change]:
    """Name the labels, taints and cordon that a patch changes, because list indexes do not outlast a snapshot."""
    node = nodes.get(target) or definitions.live_object(target)
    if not isinstance(node, Node) or not all(
        operation["path"].startswith(("/metadata/labels", "/spec/")) for operation in operations
    ):
        return []
    try:
        new = nodes[target] = msgspec.convert(apply_patch(to_document(node), operations), Node)
    except LookupError:  # it was written for the node as the question's own changes leave it
        return []
    is_uncordoned = node.spec.unschedulable and not new.spec.unschedulable
    return [
        *([Cordon(node.name, new.spec.unschedulable)] if node.spec.unschedulable != new.spec.unschedulable else []),
        *(
            LabelNodes(node.name, *label)
            for label in sorted(new.metadata.labels.items() - node.metadata.labels.items())
        ),
        *(
            TaintNodes(node.name, taint, remove=True)
            for taint in node.spec.taints
            if taint not in new.spec.taints and not (is_uncordoned and taint.key == CORDON_TAINT)
        ),
    ]


def _change_in(fix: CandidateFix, target: PatchTarget) -> str:
    """Name the owner, Helm release or GitOps source in which a change to the workload belongs, if there is one."""
    edited = [edit.target for step in fix.steps for edit in step.edits if isinstance(edit, ObjectPatch)]
    changed = [change_target(change) for step in fix.steps for change in step.explicit_changes]
    edits_workload = pod_patches(fix.steps) or target.target in (*edited, *changed)
    return (target.owner or target.source) if edits_workload and FixKind.GATE not in fix.kinds else ""


def _consequences(fix: CandidateFix, target: PatchTarget, changes: Sequence[Change]) -> list[str]:
    """Return what to expect from a fix for one workload, as clauses. `changes` are its public changes."""
    result = fix.verification
    # A step that only counts an autoscaler's nodes asks nothing of the reader.
    steps = (step for step in fix.steps if step.text or step.kind is not FixKind.AUTOSCALE)
    clauses = [*(step.effect for step in steps), *_displacements(fix)]
    clauses.append(deletion_clause(changes))
    if result.restarts and target.file is None:
        clauses.append(f"the rollout restarts {plural(result.restarts, 'pod')}")
    if target.needs_new_pod(fix.steps):
        is_job = target.target.kind in ("Job", "CronJob")
        clauses.append("the Job must be recreated and its progress is lost" if is_job else "the pod must be recreated")
    # The input does not show how many devices a plugin would advertise.
    if result.unscheduled_replicas and FixKind.DEVICE_PLUGIN not in fix.kinds:
        state = f"waiting for {result.waits_for}" if result.waits_for else "unscheduled"
        clauses.append(f"that leaves {plural(result.unscheduled_replicas, 'replica')} {state}")
    return list(dict.fromkeys(filter(None, clauses)))


def deletion_clause(changes: Sequence[Change]) -> str:
    """Name the pending pods that must be deleted after a patch, if there are any."""
    count = sum(map(_is_pod_deletion, changes)) if any(isinstance(change, JsonPatch) for change in changes) else 0
    pods = "pending pod" if count == 1 else plural(count, "pending pod")
    return f"Then delete its {pods}, which would keep the old spec." if count else ""


def _displacements(fix: CandidateFix) -> Iterator[str]:
    """Say what happens to the pods that a fix evicts or preempts."""
    result = fix.verification
    edits = (edit for step in fix.steps if step.kind in (FixKind.MOVE, FixKind.EVICT) for edit in step.edits)
    evicted = {f"{edit.target.namespace}/{edit.target.name}" for edit in edits if isinstance(edit, PodEviction)}
    for pod in (pod for pod in result.evicted_pods if pod.pod in evicted):
        outcome = "is down until the autoscaler adds a node" if pod.new_node else "stays pending"
        outcome = f"restarts on {pod.target_node}" if pod.target_node else outcome
        yield f"pod {pod.pod.rpartition('/')[2]} {outcome if pod.is_recreated else 'is not recreated'}"
    if result.victims:
        are_rescheduled = result.rescheduled_victims == len(result.victims)
        yield f"it preempts {format_names(result.victims, 2)}{', which can be rescheduled' * are_rescheduled}"
    if result.stranded_victims:
        yield f"{plural(result.stranded_victims, 'preempted pod')} cannot be rescheduled"
