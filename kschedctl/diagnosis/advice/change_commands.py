"""Derive the shell commands of a fix from its changes, so that what is printed is what was simulated.

`Cordon("n6", False)` becomes `kubectl uncordon n6`. The command for a patch depends on where the object is defined,
which `Definitions` knows: a manifest gets `kubectl patch --local`, a live object is patched in the cluster, and an
immutable object is saved and recreated. If no command is safe, there is none, and the report has only the instruction.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.advice import kubectl
from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.advice.patch_commands import patch_command
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.nodes.node_selection import SELECTOR_CHARS
from kschedctl.objects.patches.json_patch import (
    Operation,
    apply_patch,
    pointer,
    split_pointer,
    to_document,
    value_at,
)
from kschedctl.objects.patches.patch_preconditions import with_preconditions
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change, Cordon, Delete, EvictPod, LabelNodes, Scale, TaintNodes
from kschedctl.whatif.changes.immutable_patches import is_allowed_pod_update, is_recreated_by
from kschedctl.whatif.changes.known_fields import has_whole_template, known_document
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch


def commands_of_step(step: ChangeStep, definitions: Definitions, earlier: Sequence[Change] = ()) -> list[list[str]]:
    """Return the commands for each change of a step, after the `earlier` changes. One to make by hand has none."""
    is_all_manual = all(instruction.needs_person for instruction in step.instructions)
    commands_per_change: list[list[str]] = []
    for index, change in enumerate(step.changes):
        if is_all_manual or change in step.manual_changes:
            commands_per_change.append([])
            continue
        before, after = step.changes[:index], step.changes[index + 1 :]
        commands = _stateful_set_pvc_commands(change, definitions, before)
        commands_per_change.append(commands or commands_of_change(change, definitions, after, [*earlier, *before]))
    return commands_per_change


def commands_of_change(
    change: Change, definitions: Definitions, later_changes: Sequence[Change] = (), earlier: Sequence[Change] = ()
) -> list[str]:
    """Return the commands for one change, or none if kubectl cannot make it safely or a controller would undo it."""
    target = change_target(change)
    if target is None:
        return []
    target = replace(target, group=_custom_api_group(target, definitions))
    live_object = definitions.live_object(target)
    match change:
        case JsonPatch():
            file = definitions.file_of(target)
            if file is None:
                return _live_patch_commands(target, live_object, _document_after(earlier, target, definitions), change)
            for_manifest, for_live, live_document = definitions.split(change)
            commands = [patch_command(target, live_document, for_live)] if for_live else []
            is_patchable = file not in definitions.unpatchable_files and not definitions.overriding_file(change)
            can_patch_file = bool(for_manifest) and is_patchable
            return [*commands, kubectl.patch_file(file, for_manifest)] if can_patch_file else commands
        case AddObject(manifest):
            return [kubectl.create(target, manifest)]
        case Delete(reference):
            added_later = {later.reference for later in later_changes if isinstance(later, AddObject)}
            is_created_again = reference in added_later or definitions.file_of(target) is not None
            return [_delete_command(target, live_object, is_created_again=is_created_again)]
        case EvictPod():
            return [_with_backup_of_bare_pod(target, live_object, kubectl.evict(target))]
        case Scale(_, replicas):
            return [kubectl.kubectl("scale", target, f"--replicas={replicas}")]
        case Cordon(node, cordoned):
            return [kubectl.kubectl("cordon" if cordoned else "uncordon", *_node_words(node))]
        case LabelNodes(node, key, None):
            return [kubectl.kubectl("label", "nodes", *_node_words(node), f"{key}-")]
        case LabelNodes(node, key, value):
            flags = ["--overwrite"] if live_object and key in live_object.metadata.labels else []
            return [kubectl.kubectl("label", "nodes", *_node_words(node), f"{key}={value}", *flags)]
        case TaintNodes(node, taint, remove):
            return [kubectl.kubectl("taint", "nodes", *_node_words(node), f"{taint}-" if remove else str(taint))]
    return []


def _node_words(target: str) -> list[str]:
    """Nodes that a step has yet to add have no name, so its changes select them by a label."""
    return ["-l", target] if SELECTOR_CHARS.search(target) else [target]


def edits_claim_templates(change: Change) -> bool:
    """Return whether a change patches a StatefulSet's volumeClaimTemplates, and nothing else."""
    return isinstance(change, JsonPatch) and all(
        operation["path"].startswith("/spec/volumeClaimTemplates") for operation in change.operations
    )


def _custom_api_group(target: Reference, definitions: Definitions) -> str:
    """Return the API group of a custom resource, or an empty string for a built-in kind.

    Commands name the group because kinds are not unique. Volcano, for example, has a Job of its own.
    """
    kind = find_kind(target.kind)
    api_version = kind.api_versions[0] if kind else "v1"
    if not definitions.has(target):
        api_version = _api_version_as_owner(target, definitions.cluster, default=api_version)
    return "" if is_upstream_group(api_version) else api_version.rpartition("/")[0]


def _api_version_as_owner(target: Reference, cluster: Store, default: str) -> str:
    """Return the apiVersion of an object that is known only from the ownerReferences of a workload."""
    for workload_type in WORKLOAD_TYPES:
        for workload in cluster.all(workload_type):
            owner = workload.metadata.controller
            if owner and owner.kind == target.kind and owner.name == target.name:
                return owner.api_version
    return default


def _delete_command(target: Reference, live_object: TopLevel | None, *, is_created_again: bool) -> str:
    """Return the command that deletes an object, after saving a copy unless a controller will replace the object.

    Waiting for a deletion can hang if a controller reuses the name. So the command waits only if the fix or the
    release creates the object again, and needs the name to be free.
    """
    delete_without_waiting = kubectl.kubectl("delete", target, "--wait=false")
    if isinstance(live_object, Pod) and live_object.spec.node_name:
        return _with_backup_of_bare_pod(target, live_object, delete_without_waiting)
    if target.kind == "Pod":
        return _with_backup_of_bare_pod(target, live_object, kubectl.delete_pending(target), "--ignore-not-found")
    if target.kind == "NodeClaim":  # Karpenter creates the next one.
        return delete_without_waiting
    command = kubectl.kubectl("delete", target) if is_created_again else delete_without_waiting
    return kubectl.after_backup(target, command)


def _with_backup_of_bare_pod(target: Reference, live_pod: TopLevel | None, command: str, *get_flags: str) -> str:
    """Put a backup in front of a command that removes a pod, unless a controller is known to replace the pod."""
    if live_pod and live_pod.metadata.controller:
        return command
    return kubectl.after_backup(target, command, *get_flags)


def _stateful_set_pvc_commands(
    change: Change, definitions: Definitions, earlier_changes: Sequence[Change]
) -> list[str]:
    """Return commands that delete a PVC and its pending pod, so that their StatefulSet creates both again.

    This is for a PVC's deletion after `earlier_changes` of the StatefulSet's template, and for a change of its
    immutable fields to what the template already has. For any other change, the list is empty. The usual
    `kubectl replace --force` would hang here, because the controller creates the PVC before kubectl sees it gone.
    """
    pvc = change_target(change)
    is_deleted = isinstance(change, Delete) or is_recreated_by(change)
    if pvc is None or pvc.kind != "PersistentVolumeClaim" or not is_deleted:
        return []
    stateful_sets = [change_target(earlier) for earlier in earlier_changes if edits_claim_templates(earlier)]
    if isinstance(change, JsonPatch):
        stateful_sets += _stateful_sets_with_correct_template(pvc, definitions.as_patch(change), definitions)
    for stateful_set in filter(None, stateful_sets):
        for pod in definitions.pending_pods(stateful_set):
            if pvc.name.endswith(f"-{pod.name}"):
                delete_pvc = kubectl.after_backup(pvc, kubectl.kubectl("delete", pvc, "--wait=false"))
                delete_pod = kubectl.delete_pending(Reference("Pod", pod.namespace, pod.name))
                return [delete_pvc, delete_pod]
    return []


def _stateful_sets_with_correct_template(
    pvc: Reference, operations: Sequence[Operation], definitions: Definitions
) -> Iterator[Reference]:
    """Yield the StatefulSet of an unbound PVC, if its template already has every value that the operations set."""
    live_pvc = definitions.live_object(pvc)
    if not isinstance(live_pvc, PersistentVolumeClaim) or live_pvc.status.phase == "Bound":
        return
    name_without_ordinal = pvc.name.rpartition("-")[0]  # Such a PVC is named TEMPLATE-STATEFULSET-ORDINAL.
    for stateful_set in definitions.cluster.all(StatefulSet):
        if stateful_set.namespace != pvc.namespace:
            continue
        for template in stateful_set.spec.volume_claim_templates:
            if f"{template.name}-{stateful_set.name}" != name_without_ordinal:
                continue
            document = to_document(template)
            if all(value_at(document, operation["path"]) == operation.get("value") for operation in operations):
                yield Reference("StatefulSet", pvc.namespace, stateful_set.name)


def _document_after(changes: Sequence[Change], target: Reference, definitions: Definitions) -> Any:
    """Return an object as a command finds it once those before it have run."""
    try:
        return definitions.document(target, changes)
    except LookupError:  # The patches apply only after the user's own changes.
        return definitions.document(target)


def _live_patch_commands(
    target: Reference, live_object: TopLevel | None, document: Any, patch: JsonPatch
) -> list[str]:
    """Return the commands that patch an object in the cluster, or that recreate it if the fields are immutable.

    Return none if recreating the object could do harm, or if its controller would undo the patch.
    """
    operations = patch.operations
    recreation = kubectl.recreate(target, with_preconditions(document, operations))
    has_controller = live_object is not None and live_object.metadata.controller is not None
    if target.kind == "Pod" and not all(is_allowed_pod_update(operation) for operation in operations):
        # Deleting a running pod would bypass its PDB, and a controller would bring back the old spec.
        is_running = isinstance(live_object, Pod) and bool(live_object.spec.node_name)
        return [] if is_running or has_controller else [recreation]
    if is_recreated_by(patch):
        may_hold_data = isinstance(live_object, PersistentVolume) and bool(live_object.spec.claim_ref)
        return [] if may_hold_data else [recreation]
    has_immutable_template = target.kind == "Job" and not target.group
    if has_immutable_template or has_controller:
        return []
    if any("/volumeClaimTemplates" in operation["path"] for operation in operations):
        can_recreate = isinstance(live_object, StatefulSet) and edits_claim_templates(patch)
        return [recreation] if can_recreate else []
    if live_object is None:
        return [kubectl.patch(target, operations)]
    edits_volumes = any(operation["path"].startswith(_volumes_path(target)) for operation in operations)
    if edits_volumes and not has_whole_template(live_object, known_document(live_object, {})):
        return _commands_by_volume_name(target, document, operations)
    return [patch_command(target, document, operations)]


def _volumes_path(target: Reference) -> str:
    """Return the JSON Pointer to an object's pod volumes, such as `/spec/template/spec/volumes`."""
    return pointer(*template_path(target.kind), "spec", "volumes")


def _commands_by_volume_name(target: Reference, document: Any, operations: Sequence[Operation]) -> list[str]:
    """Return a strategic merge patch for the edited volumes, after a command for any other operations.

    A snapshot omits some volumes, so an index may mean another volume in the real cluster. A strategic merge patch
    goes by name instead. A removal gets no commands, because the snapshot also omits the mounts that must go too.
    """
    volumes_path = _volumes_path(target)
    volume_operations = [operation for operation in operations if operation["path"].startswith(volumes_path)]
    other_operations = [operation for operation in operations if operation not in volume_operations]
    if any(operation["op"] == "remove" for operation in volume_operations):
        return []
    old_volumes = value_at(document, volumes_path) or ()
    new_volumes = value_at(apply_patch(document, volume_operations), volumes_path)
    merge_patch: object = [volume for volume in new_volumes if volume not in old_volumes]
    for field in reversed(split_pointer(volumes_path)):
        merge_patch = {field: merge_patch}
    volume_command = kubectl.kubectl("patch", target, "--type=strategic", "-p", kubectl.compact_json(merge_patch))
    return (
        [patch_command(target, document, other_operations), volume_command] if other_operations else [volume_command]
    )
