"""Translate a fix for one pod into changes to the objects that a user can edit, and describe their consequences.

The trial for one pod works with edits such as "add a toleration to this pod". If the pod belongs to a StatefulSet,
the user must instead patch the StatefulSet's template, and then delete the pending pod, which would keep the old spec.
The results are `Change` objects, which a simulation can apply and a report can print as commands.

An object is called live if it is only in the cluster, and not in the user's manifest files.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals, pod_ordinal
from kschedctl.control_plane.workloads.workload import uses_on_delete_strategy
from kschedctl.diagnosis.advice.change_commands import commands_of_change, edits_claim_templates
from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.advice.patch_target import PatchTarget
from kschedctl.diagnosis.causes.steps.candidate import pod_patches
from kschedctl.diagnosis.causes.steps.candidate_fix import CandidateFix, PodDisplacement
from kschedctl.diagnosis.causes.steps.edits import (
    Edit,
    ObjectCreation,
    ObjectPatch,
    ObjectReplacement,
    PodEviction,
    PodPatch,
    Reference,
)
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.apps import CronJob, DaemonSet, Job, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import Operation, add_op, apply_patch, to_document
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.text.phrases import format_names, join_sentences, plural
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.workloads.stateful_set_pods import StatefulSetPods
from kschedctl.whatif.changes.changes import Change, Cordon, Delete, EvictPod, LabelNodes, TaintNodes
from kschedctl.whatif.changes.immutable_patches import is_recreated_by, with_recreation
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch, reference_key

_KEEP_PENDING_PODS: Final = ("StatefulSet", "ReplicaSet", "ReplicationController")
"""The controllers that may not replace a pending pod when their template changes."""


def change_step(fix: CandidateFix, target: PatchTarget, definitions: Definitions) -> ChangeStep:
    """Merge the steps of a candidate into one step whose changes apply to the objects that define the pod.

    The step has no changes if the candidate edits a pod that has no template to patch.
    """
    changes, manual = _all_changes(fix, target, definitions)
    # If one change to an object gets no command, then no change to that object does.
    manual_targets = {change_target(change) for change in (*manual, *_unsafe_alone(changes, definitions))}
    if target.owner:  # The owner would undo a direct edit.
        manual_targets.update(target.targets)
    manual_targets.discard(None)
    workload_name = str(target.target.key)
    changed_objects = filter(None, map(change_target, changes))
    changes_workload = any(changed.path == target.target.path for changed in changed_objects)
    return ChangeStep(
        fix.steps[0].kind,
        fix.text,
        changes=tuple(changes),
        subject=f"{workload_name} {fix.steps[0].kind}",
        risk=fix.risk,
        consequence=join_sentences(*_consequences(fix, target, changes)),
        losses=frozenset(loss for step in fix.steps for loss in step.losses),
        change_in=_change_in(fix, target) or fix.steps[0].change_in,
        origin=fix,
        harms=frozenset(harm for step in fix.steps for harm in step.harms),
        is_assumed=any(step.is_assumed for step in fix.steps),
        is_last_resort=fix.steps[0].is_last_resort,
        places=(workload_name,) if changes_workload else (),
        evidence=tuple(evidence for step in fix.steps if step.explicit_changes for evidence in step.evidence),
        manual_changes=tuple(
            change for change in changes if change in manual or change_target(change) in manual_targets
        ),
    )


def _all_changes(
    fix: CandidateFix, target: PatchTarget, definitions: Definitions
) -> tuple[list[Change], list[Change]]:
    """Return all changes of a candidate, and separately the changes that the user must make without a command."""
    templates = target.targets if target.can_apply(fix.steps) else ()
    if not templates and pod_patches(fix.steps):
        return [], []
    template_patches = {template: iter(target.patches(fix.steps, template) or ()) for template in templates}
    patched_nodes: dict[Reference, Node] = {}
    changes: list[Change] = []
    manual_changes: list[Change] = []
    for step in fix.steps:
        step_changes = list(step.explicit_changes)
        if not step_changes:
            for edit in step.edits:
                step_changes += _changes_for_edit(edit, template_patches, patched_nodes, definitions)
        if step.kind == FixKind.DEVICES:  # An existing pod would keep the ResourceClaims that were generated for it.
            step_changes += _pod_recreations(target, definitions)
        if any(map(edits_claim_templates, step_changes)):  # The StatefulSet recreates its PVCs from the new template.
            step_changes = list(map(_as_pvc_deletion, step_changes))
        changes += step_changes
        if step.needs_person:
            manual_changes += step_changes
    return merged_changes(changes), manual_changes


def _as_pvc_deletion(change: Change) -> Change:
    pvc = change_target(change)
    return Delete(pvc.path) if pvc and pvc.kind == "PersistentVolumeClaim" and is_recreated_by(change) else change


def _unsafe_alone(changes: Sequence[Change], definitions: Definitions) -> list[Change]:
    """Return the deletions and recreations of live objects, if some patch of a live object has no command.

    Their commands must be withheld too. Running them without that patch would do harm, or nothing at all.
    """
    live = [change for change in changes if _is_live(change, definitions)]
    if all(commands_of_change(live_change, definitions) for live_change in live if isinstance(live_change, JsonPatch)):
        return []
    return [live_change for live_change in live if isinstance(live_change, Delete) or is_recreated_by(live_change)]


def _changes_for_edit(
    edit: Edit,
    template_patches: Mapping[Reference, Iterator[Sequence[Operation]]],
    patched_nodes: dict[Reference, Node],
    definitions: Definitions,
) -> Iterator[Change]:
    """Yield the changes that carry out one edit. Call this for the edits of a candidate in their order.

    `template_patches` has the candidate's pod patches, translated for each object that defines the pod. Each
    `PodPatch` consumes the next one. `patched_nodes` tracks the nodes as the earlier edits have left them.
    """
    match edit:
        case PodPatch():
            for target, remaining in template_patches.items():
                yield from patch_changes(target, next(remaining), definitions)
        case ObjectPatch(target, operations):
            yield from object_changes(target, operations, patched_nodes, definitions)
        case ObjectCreation(objects):
            yield from map(_addition, objects)
        case ObjectReplacement(obj):
            addition = _addition(obj)
            yield Delete(addition.reference)
            yield addition
        case PodEviction(target=target):
            pod = definitions.live_object(target)
            is_running = isinstance(pod, Pod) and pod.spec.node_name and not pod.is_terminating
            yield EvictPod(target.path) if is_running else Delete(target.path)


def object_changes(
    target: Reference, operations: Sequence[Operation], patched_nodes: dict[Reference, Node], definitions: Definitions
) -> list[Change]:
    """Like `patch_changes`, but cordon, label or taint a live Node if possible. See `_node_changes`."""
    is_live_node = target.kind == "Node" and definitions.file_of(target) is None
    node_changes = _node_changes(target, operations, patched_nodes, definitions) if is_live_node else []
    return node_changes or patch_changes(target, operations, definitions)


def _addition(obj: TopLevel) -> AddObject:
    return AddObject({key: value for key, value in to_document(obj).items() if key != "status"})


def _pod_recreations(target: PatchTarget, definitions: Definitions) -> list[Change]:
    """Return the changes that recreate a workload's pending pods with the same spec.

    A controller's pods are deleted. A live bare pod gets a patch that clears its status, which stands for recreation.
    """
    if target.target.kind != "Pod":
        return pod_deletions(definitions.pending_pods(target.target))
    is_live = definitions.file_of(target.target) is None and definitions.live_object(target.target)
    return [JsonPatch(target.target.path, (add_op({}, "status"),))] if is_live else []


def pod_deletions(pods: Iterable[Pod]) -> list[Change]:
    """Return the changes that delete some pods."""
    return [Delete(Reference("Pod", pod.namespace, pod.name).path) for pod in pods]


def with_unstarted_pods_deleted(changes: Sequence[Change], key: WorkloadKey, definitions: Definitions) -> list[Change]:
    """Extend the changes of a pod template. A StatefulSet replaces no pod that has a node but has yet to start."""
    pods = definitions.cluster.descendant_pods(key) if changes and key.kind == "StatefulSet" else ()
    unstarted = [pod for pod in pods if pod.status.phase == "Pending"]
    return merged_changes([*changes, *pod_deletions(_not_replaced(unstarted, Reference(*key), definitions))])


def _not_replaced(pods: list[Pod], owner: Reference, definitions: Definitions) -> list[Pod]:
    """Leave out the pods that a live StatefulSet deletes as soon as its template changes.

    The other pods would wait until those are ready, which may take a quorum that no simulation shows.
    """
    stateful_set = None if definitions.file_of(owner) else definitions.live_object(owner)
    if not (pods and isinstance(stateful_set, StatefulSet) and definitions.admission):
        return pods
    api_state = ApiState([stateful_set, *definitions.cluster.descendant_pods(owner.key, finished=True)])
    api_state.configure(definitions.admission.session)
    sync = StatefulSetPods(api_state, stateful_set).next_sync(desired_ordinals(stateful_set), is_available=is_ready)
    return [pod for pod in pods if pod_ordinal(pod.name) not in sync.outdated]


def merged_changes(changes: Sequence[Change]) -> list[Change]:
    """Join all patches of the same object, and move pod deletions to the end, without duplicates.

    The deletions come last so that the replacement pods are created from the patched templates.
    """
    merged: list[Change] = []
    patch_positions: dict[str, int] = {}
    operations_so_far: dict[str, tuple[Operation, ...]] = {}
    deletions = []
    for change in changes:
        if isinstance(change, Delete) and change in merged:
            continue
        if is_pod_deletion(change):
            deletions.append(change)
        elif not isinstance(change, JsonPatch):
            merged.append(change)
        elif change.reference in patch_positions:
            operations_so_far[change.reference] += tuple(change.operations)
            merged[patch_positions[change.reference]] = JsonPatch(
                change.reference, operations_so_far[change.reference]
            )
        else:
            patch_positions[change.reference] = len(merged)
            operations_so_far[change.reference] = tuple(change.operations)
            merged.append(change)
    return [*merged, *dict.fromkeys(deletions)]


def is_pod_deletion(change: Change) -> bool:
    """Return whether a change deletes a pod."""
    return isinstance(change, Delete) and reference_key(change.reference).kind == "Pod"


def _is_live(change: Change, definitions: Definitions) -> bool:
    """Return whether a change edits an object that none of the user's manifest files defines."""
    return (target := change_target(change)) is not None and definitions.file_of(target) is None


def patch_changes(target: Reference, operations: Sequence[Operation], definitions: Definitions) -> list[Change]:
    """Return the patch of an object, followed by the changes that make the patch reach its pending pods.

    A Deployment replaces its pods by itself. But the pending pods of a StatefulSet must be deleted, and the existing
    Jobs of a CronJob need the same patch. If a release that got stuck has left an object that its edited manifest
    cannot update, that object is deleted first.
    """
    obj = definitions.live_object(target)
    is_live = definitions.file_of(target) is None
    patch = JsonPatch(target.path, tuple(operations))
    if (
        not is_live
        and with_recreation(patch).recreate
        and _is_unused(obj, definitions)
        and definitions.refuses([patch])
    ):
        return [Delete(target.path), patch]
    changes: list[Change] = [patch]
    if isinstance(obj, Pod) and is_live and (owner := obj.metadata.controller):
        # The input lacks the owner's template, so each identical pending pod of that owner is patched instead.
        siblings = definitions.pending_pods(Reference(owner.kind, obj.namespace, owner.name))
        identical = [pod for pod in siblings if pod is not obj and pod.spec == obj.spec]
        changes += [JsonPatch(Reference("Pod", pod.namespace, pod.name).path, tuple(operations)) for pod in identical]
        return changes
    if not any("/spec/template/" in operation["path"] for operation in operations):
        return changes
    if isinstance(obj, CronJob):
        if is_live:
            changes += _job_changes(target, operations, definitions)
    elif target.kind in _KEEP_PENDING_PODS or (isinstance(obj, DaemonSet) and uses_on_delete_strategy(obj)):
        changes += pod_deletions(_not_replaced(definitions.pending_pods(target), target, definitions))
    return changes


def _is_unused(obj: TopLevel | None, definitions: Definitions) -> bool:
    """Return whether a live object has neither data nor work that its deletion would lose."""
    match obj:
        case PersistentVolumeClaim():
            return not obj.spec.volume_name
        case Pod():
            return not obj.spec.node_name
        case Job() if obj.status.succeeded:
            return False
        case Job() | StatefulSet():
            return not any(pod.spec.node_name for pod in definitions.cluster.pods_of(obj))
    return False


def _job_changes(cron_job: Reference, operations: Sequence[Operation], definitions: Definitions) -> Iterator[Change]:
    """Repeat a CronJob's patch for its Jobs with pending pods, which have their own copies of the template."""
    job_operations = [
        {**operation, "path": operation["path"].removeprefix("/spec/jobTemplate")} for operation in operations
    ]
    for owner in filter(None, dict.fromkeys(pod.metadata.controller for pod in definitions.pending_pods(cron_job))):
        yield from patch_changes(Reference(owner.kind, cron_job.namespace, owner.name), job_operations, definitions)


def _node_changes(
    target: Reference, operations: Sequence[Operation], patched_nodes: dict[Reference, Node], definitions: Definitions
) -> list[Change]:
    """Restate a Node's JSON Patch as cordon, label and taint changes. Return an empty list if that is impossible.

    A patch addresses a taint by its index, which may differ by the time that the user runs the command. The patched
    node is stored in `patched_nodes`, as the base for the next patch.
    """
    old = patched_nodes.get(target) or definitions.live_object(target)
    known_paths = ("/metadata/labels", "/spec/taints", "/spec/unschedulable")
    edits_known_paths = all(operation["path"].startswith(known_paths) for operation in operations)
    if not isinstance(old, Node) or not edits_known_paths:
        return []
    try:
        new = msgspec.convert(apply_patch(to_document(old), operations), Node)
    except LookupError:  # The patch was written for the node as the user's own changes leave it.
        return []
    patched_nodes[target] = new
    removes_label = any(key not in new.metadata.labels for key in old.metadata.labels)
    adds_taint = any(taint not in old.spec.taints for taint in new.spec.taints)
    if removes_label or adds_taint:
        return []

    changes: list[Change] = []
    if old.spec.unschedulable != new.spec.unschedulable:
        changes.append(Cordon(old.name, new.spec.unschedulable))
    for key, value in sorted(new.metadata.labels.items() - old.metadata.labels.items()):
        changes.append(LabelNodes(old.name, key, value))
    is_uncordoned = old.spec.unschedulable and not new.spec.unschedulable
    for taint in old.spec.taints:
        is_removed_by_uncordon = is_uncordoned and taint.key == CORDON_TAINT
        if taint not in new.spec.taints and not is_removed_by_uncordon:
            changes.append(TaintNodes(old.name, taint, remove=True))
    return changes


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
    clauses = [*(step.effect for step in steps), *_displacement_clauses(fix)]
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
    """Return the reminder to delete pending pods if the changes have a patch and pod deletions, or else ""."""
    patched = {change.reference for change in changes if isinstance(change, JsonPatch)}
    deleted = [change.reference for change in changes if isinstance(change, Delete) and is_pod_deletion(change)]
    count = len(set(deleted) - patched) if patched else 0  # A bare pod is deleted before its manifest is applied.
    pods = "pending pod, so that it is" if count == 1 else f"{plural(count, 'pending pod')}, so that they are"
    return f"Then delete the {pods} recreated with the change." if count else ""


def _eviction_outcome(displacement: PodDisplacement) -> str:
    if displacement.target_node:
        return f"restarts on {displacement.target_node}"
    return "is down until the autoscaler adds a node" if displacement.new_node else "stays pending"


def _displacement_clauses(fix: CandidateFix) -> Iterator[str]:
    """Say what happens to the pods that a fix evicts or preempts."""
    result = fix.verification
    edits = (edit for step in fix.steps if step.kind in (FixKind.MOVE, FixKind.EVICT) for edit in step.edits)
    evicted = {f"{edit.target.namespace}/{edit.target.name}" for edit in edits if isinstance(edit, PodEviction)}
    for displacement in result.evicted_pods:
        if displacement.pod in evicted and displacement.is_recreated:  # The others are losses.
            _, _, pod_name = displacement.pod.rpartition("/")
            yield f"pod {pod_name} {_eviction_outcome(displacement)}"
    if result.victims:
        yield f"it preempts {format_names(result.victims, 2)}{_outcome_for_victims(fix)}"


def _outcome_for_victims(fix: CandidateFix) -> str:
    """Return the clause that follows the names of the preempted pods."""
    result = fix.verification
    if result.stranded_victims == len(result.victims):
        return ", which cannot be rescheduled on the present nodes"
    if result.stranded_victims:
        return f", of which {result.stranded_victims:,} cannot be rescheduled on the present nodes"
    return ", which can be rescheduled" if result.rescheduled_victims == len(result.victims) else ""
