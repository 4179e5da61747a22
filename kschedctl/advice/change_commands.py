"""Derive the shell commands of a fix from its changes, so that what is printed is what was simulated."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.fix_admission import FixAdmission
from kschedctl.advice.patch_commands import patch_command
from kschedctl.apiserver.request import AdmissionResponse, Admitted, Refused
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.step import ChangeStep
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.json_patch import (
    Operation,
    add_op,
    apply_patch,
    pointer,
    remove_op,
    split_pointer,
    to_document,
    value_at,
)
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.simulation.store import Store
from kschedctl.sources.content import KUSTOMIZE_PREFIX
from kschedctl.whatif.changes.changes import AddNode, Change, Cordon, Delete, EvictPod, LabelNodes, Scale, TaintNodes
from kschedctl.whatif.changes.immutable_patches import is_allowed_pod_update, is_recreated_by, with_recreation
from kschedctl.whatif.changes.known_fields import has_whole_template, known_document
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch, manifest_index, reference_key
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.pod_template import template_path


def change_target(change: Change) -> Reference | None:
    """Return the one object that a change edits, adds or deletes."""
    match change:
        case JsonPatch() | AddObject() | Delete() | EvictPod():
            return Reference(*reference_key(change.reference))
        case Scale(workload):
            return Reference(*reference_key(workload))
        case Cordon() | LabelNodes() | TaintNodes():
            return Reference("Node", "", change.nodes)
    return None


def edits_claim_templates(change: Change) -> bool:
    """Return whether a change patches volumeClaimTemplates, and nothing else."""
    return isinstance(change, JsonPatch) and all(
        operation["path"].startswith("/spec/volumeClaimTemplates") for operation in change.operations
    )


class Definitions(Struct, frozen=True, dict=True):
    """Where objects are defined: in the release, or else in the cluster as it was loaded."""

    release: ManifestSet
    cluster: Store
    base: ManifestSet | None = None
    """The base revision of the release, if there is one."""
    admission: FixAdmission | None = None
    """Decides about the writes of a fix. None admits all."""

    def refuses(self, changes: Sequence[Change]) -> bool:
        """Return whether the API server would refuse one of a fix's changes."""
        return self._answer(changes) is Refused

    def may_refuse(self, changes: Sequence[Change]) -> bool:
        """Return whether the input does not show that it accepts them all."""
        return self._answer(changes) is not Admitted

    def _answer(self, changes: Sequence[Change]) -> type[AdmissionResponse]:
        targets = filter(None, map(self.live_object, filter(None, map(change_target, changes))))
        return self.admission.answer(list(map(self.as_sent, changes)), targets) if self.admission else Admitted

    def as_sent(self, change: Change) -> Change:
        """Mark a patch of a live object's immutable fields, which its commands or the user make by recreating it."""
        if not isinstance(change, JsonPatch) or manifest_index(self.release.objects, change.reference) is not None:
            return change
        return with_recreation(change)

    def file_of(self, target: Reference) -> str | None:
        """Return the file that defines an object, if the release has it."""
        index = manifest_index(self.release.objects, target.path)
        places = self.release.source_locations
        return places[index].file if places and index is not None else None

    def live_object(self, target: Reference) -> TopLevel | None:
        """Return an object of the cluster."""
        kind = find_kind(target.kind)
        return None if kind is None else self.cluster.find(kind.type, target.name, target.namespace)

    def has(self, target: Reference) -> bool:
        """Return whether a change can name an object. One that the simulation created has only a made-up name."""
        return self.live_object(target) is not None or manifest_index(self.release.objects, target.path) is not None

    def can_make(self, changes: Sequence[Change]) -> bool:
        """Return whether `--changes` can make some changes."""
        targets = (
            Reference("Node", "", change.like)
            if isinstance(change, AddNode) and change.like
            else change_target(change)
            for change in changes
            if not isinstance(change, AddObject)
        )
        return bool(changes) and all(map(self.has, filter(None, targets))) and all(map(self._fits_manifest, changes))

    def _fits_manifest(self, change: Change) -> bool:
        """Return False for the removal of a field that only the live object has."""
        index = manifest_index(self.release.objects, change.reference) if isinstance(change, JsonPatch) else None
        if index is None or (document := self._written.get(id(self.release.objects[index]))) is None:
            return True
        first = self.as_patch(change)[0]
        return first["op"] != "remove" or value_at(document, first["path"]) is not None

    @cached_property
    def _written(self) -> Mapping[int, Any]:
        return self.release.documents_by_id()

    def pending_pods(self, workload: Reference) -> list[Pod]:
        """Return the pods of a workload that wait for a node in the cluster."""
        pods = self.cluster.descendant_pods(WorkloadKey(workload.kind, workload.namespace, workload.name))
        return [pod for pod in pods if not (pod.spec.node_name or pod.is_terminating)]

    def step_commands(self, step: ChangeStep) -> list[list[str]]:
        """Return the commands of each change of a step."""
        is_manual = all(instruction.needs_person for instruction in step.instructions)
        return [
            []
            if is_manual or change in step.manual_changes
            else self._claim_renewal(change, step.changes[:index]) or self.commands(change, step.changes[index + 1 :])
            for index, change in enumerate(step.changes)
        ]

    def _claim_renewal(self, change: Change, earlier: Sequence[Change]) -> list[str]:
        """Let a StatefulSet recreate an unbound PVC from a template that is right, or that was corrected `earlier`.

        `kubectl replace --force` would hang, because the controller creates the PVC before kubectl sees it gone.
        """
        claim = change_target(change)
        if claim is None or claim.kind != "PersistentVolumeClaim" or not is_recreated_by(change):
            return []
        corrected = filter(None, map(change_target, filter(edits_claim_templates, earlier)))
        for stateful_set in (*corrected, *self._sets_that_create(claim, self.as_patch(change))):
            for pod in self.pending_pods(stateful_set):
                if claim.name.endswith(f"-{pod.name}"):
                    deletion = kubectl.after_backup(claim, kubectl.kubectl("delete", claim, "--wait=false"))
                    return [deletion, kubectl.delete_pending(Reference("Pod", pod.namespace, pod.name))]
        return []

    def _sets_that_create(self, claim: Reference, operations: Sequence[Operation]) -> Iterator[Reference]:
        """Yield the StatefulSet whose template for an unbound PVC already has all that a patch sets."""
        live = self.live_object(claim)
        if not isinstance(live, PersistentVolumeClaim) or live.status.phase == "Bound":
            return
        for stateful_set in self.cluster.all(StatefulSet):
            for template in stateful_set.spec.volume_claim_templates:
                prefix = f"{template.name}-{stateful_set.name}"
                if (stateful_set.namespace, prefix) != (claim.namespace, claim.name.rpartition("-")[0]):
                    continue
                document = to_document(template)
                if all(value_at(document, operation["path"]) == operation.get("value") for operation in operations):
                    yield Reference("StatefulSet", claim.namespace, stateful_set.name)

    def commands(self, change: Change, later: Sequence[Change] = ()) -> list[str]:
        """Return the commands that make a change before the `later` ones.

        There are none if kubectl cannot make it, or if it would be undone.
        """
        if (target := change_target(change)) is None:
            return []
        target = replace(target, group=self._group_of(target))
        match change:
            case JsonPatch():
                return self._patch_commands(target, change)
            case AddObject(manifest):
                return [kubectl.create(target, manifest)]
            case Delete() if isinstance(pod := self.live_object(target), Pod) and pod.spec.node_name:
                return [self._saving_bare_pod(target, kubectl.kubectl("delete", target, "--wait=false"))]
            case Delete() if target.kind == "Pod":
                return [self._saving_bare_pod(target, kubectl.delete_pending(target), "--ignore-not-found")]
            case Delete() if target.kind == "NodeClaim":  # Karpenter creates the next one, so no copy is saved
                return [kubectl.kubectl("delete", target, "--wait=false")]
            case Delete(reference):
                # Waiting can hang if a controller recreates the object under the same name.
                is_replaced = any(
                    isinstance(later_change, AddObject) and later_change.reference == reference
                    for later_change in later
                )
                flags = [] if is_replaced else ["--wait=false"]
                return [kubectl.after_backup(target, kubectl.kubectl("delete", target, *flags))]
            case EvictPod():
                return [self._saving_bare_pod(target, kubectl.evict(target))]
            case Scale(_, replicas):
                return [kubectl.kubectl("scale", target, f"--replicas={replicas}")]
            case Cordon(node, cordoned):
                return [kubectl.kubectl("cordon" if cordoned else "uncordon", node)]
            case LabelNodes(node, key, value):
                old_labels = obj.metadata.labels if (obj := self.live_object(target)) else {}
                flags = ["--overwrite"] if key in old_labels else []
                return [kubectl.kubectl("label", "nodes", node, f"{key}={value}", *flags)]
            case TaintNodes(node, taint, remove):
                return [kubectl.kubectl("taint", "nodes", node, f"{taint}-" if remove else str(taint))]
        return []

    def _saving_bare_pod(self, target: Reference, command: str, *get_flags: str) -> str:
        pod = self.live_object(target)
        return command if pod and pod.metadata.controller else kubectl.after_backup(target, command, *get_flags)

    def as_patch(self, change: Change) -> Sequence[Operation]:
        """Return what a change does to one object as a JSON Patch, or nothing if it has no such form."""
        match change:
            case JsonPatch(_, operations):
                return operations
            case Scale(_, replicas):
                return [add_op(replicas, "spec", "replicas")]
            case Cordon(_, cordoned):
                return [add_op(cordoned, "spec", "unschedulable")]
            case LabelNodes(_, key, value):
                return [add_op(value, "metadata", "labels", key)]
            case TaintNodes(name, taint, remove=True) if node := self.cluster.find(Node, name):
                return (
                    [remove_op("spec", "taints", node.spec.taints.index(taint))] if taint in node.spec.taints else []
                )
        return []

    def _group_of(self, target: Reference) -> str:
        """Return the API group of a custom resource, since other operators may use the name of its kind too."""
        kind = find_kind(target.kind)
        api_version = kind.api_versions[0] if kind else "v1"
        if not self.has(target):  # it may be a custom resource, for which the cluster has only a stand-in
            owners = (
                obj.metadata.controller for workload_type in WORKLOAD_TYPES for obj in self.cluster.all(workload_type)
            )
            matches = (owner for owner in owners if owner and (owner.kind, owner.name) == (target.kind, target.name))
            api_version = next((match.api_version for match in matches), api_version)
        return "" if is_upstream_group(api_version) else api_version.rpartition("/")[0]

    @cached_property
    def _unpatchable_files(self) -> set[str | None]:
        """The inputs that `kubectl patch --local` cannot read again, or in which it would patch several objects."""
        places = (*self.release.source_locations, *(skipped.place for skipped in self.release.skipped_objects))
        return {
            file
            for file, count in Counter(place.file or "" for place in places).items()
            if count > 1 or file == "stdin" or file.startswith((KUSTOMIZE_PREFIX, "/dev/", "/proc/"))
        }

    def _patch_commands(self, target: Reference, change: JsonPatch) -> list[str]:
        if (file := self.file_of(target)) is not None:
            return [] if file in self._unpatchable_files else [kubectl.patch_file(file, change.operations)]
        obj = self.live_object(target)
        if target.kind == "Pod" and not all(map(is_allowed_pod_update, change.operations)):
            # Deleting a running pod would bypass its PDB.
            is_kept = isinstance(obj, Pod) and (obj.spec.node_name or obj.metadata.controller)
            return [] if is_kept else [kubectl.recreate(target, change.operations)]
        if is_recreated_by(change):
            if isinstance(obj, PersistentVolume) and obj.spec.claim_ref:  # deleting it may delete its data
                return []
            return [kubectl.recreate(target, change.operations)]
        # A Job's template is immutable, and an owner reverts what it controls.
        if (target.kind, target.group) == ("Job", "") or (obj and obj.metadata.controller):
            return []
        if any("/volumeClaimTemplates" in operation["path"] for operation in change.operations):
            can_recreate = isinstance(obj, StatefulSet) and edits_claim_templates(change)
            return [kubectl.recreate(target, change.operations)] if can_recreate else []
        edits_volumes = any(operation["path"].startswith(_volumes_path(target)) for operation in change.operations)
        if obj and edits_volumes and not has_whole_template(obj, known_document(obj, {})):
            return _commands_by_volume_name(target, obj, change.operations)
        if obj is None:
            return [kubectl.patch(target, change.operations)]
        return [patch_command(target, known_document(obj, {}), change.operations)]


def _volumes_path(target: Reference) -> str:
    return pointer(*template_path(target.kind), "spec", "volumes")


def _commands_by_volume_name(target: Reference, obj: TopLevel, operations: Sequence[Operation]) -> list[str]:
    """A snapshot omits mounts and some volumes. So an index may mean another volume, and a removal needs a person."""
    path = _volumes_path(target)
    in_volumes = [operation for operation in operations if operation["path"].startswith(path)]
    others = [operation for operation in operations if operation not in in_volumes]
    if any(operation["op"] == "remove" for operation in in_volumes):
        return []
    document = to_document(obj)
    before = value_at(document, path) or ()
    patch: object = [volume for volume in value_at(apply_patch(document, in_volumes), path) if volume not in before]
    for field in reversed(split_pointer(path)):
        patch = {field: patch}
    command = kubectl.kubectl("patch", target, "--type=strategic", "-p", kubectl.compact_json(patch))
    return [kubectl.patch(target, others), command] if others else [command]
