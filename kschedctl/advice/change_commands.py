"""Derive the shell commands of a fix from its changes, so that what is printed is what was simulated."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from kschedctl.advice import kubectl
from kschedctl.advice.fix_commands import IMMUTABLE_KINDS, is_allowed_pod_update
from kschedctl.advice.fix_step import Reference
from kschedctl.advice.manifests import manifest_files
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change, Cordon, Delete, EvictPod, LabelNodes, TaintNodes
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch, manifest_index, reference_key
from kschedctl.whatif.manifests import ManifestSet

_GROUPS: Final = {"NodePool": "karpenter.sh"}
"""The API groups of the kinds whose name other operators use too."""


def change_target(change: Change) -> Reference | None:
    """Return the one object that a change edits, adds or deletes."""
    match change:
        case JsonPatch() | AddObject() | Delete() | EvictPod():
            key = reference_key(change.reference)
            return Reference(*key, group=_GROUPS.get(key.kind, ""))
        case Cordon() | LabelNodes() | TaintNodes():
            return Reference("Node", "", change.nodes)
    return None


class Definitions(Struct, frozen=True):
    """Where objects are defined: in the release, or else in the cluster as it was loaded."""

    release: ManifestSet
    cluster: Store

    def file_of(self, target: Reference) -> str | None:
        """Return the file that defines an object, if the release has it."""
        index = manifest_index(self.release.objects, target.path)
        return None if index is None else self.release.source_locations[index].file

    def live_object(self, target: Reference) -> TopLevel | None:
        """Return an object of the cluster."""
        kind = find_kind(target.kind)
        return None if kind is None else self.cluster.find(kind.type, target.name, target.namespace)

    def has(self, target: Reference) -> bool:
        """Return whether a user can change an object. One that the simulation created has only a made-up name."""
        return self.live_object(target) is not None or self.file_of(target) is not None

    def commands(self, change: Change) -> list[str]:
        """Return the commands that make a change. There are none if kubectl cannot, or if it would be undone."""
        if (target := change_target(change)) is None:
            return []
        match change:
            case JsonPatch():
                return self._patch_commands(target, change)
            case AddObject(manifest):
                return [kubectl.with_stdin(manifest, "create")]
            case Delete() if target.kind == "Pod":
                return [kubectl.delete_pending(target)]
            case Delete():
                return [kubectl.after_backup(target, kubectl.kubectl("delete", target))]
            case EvictPod():
                return [kubectl.evict(target)]
            case Cordon(node, cordoned):
                return [kubectl.kubectl("cordon" if cordoned else "uncordon", node)]
            case LabelNodes(node, key, value):
                return [kubectl.kubectl("label", "nodes", node, f"{key}={value}", "--overwrite")]
            case TaintNodes(node, taint, remove=True):
                return [kubectl.kubectl("taint", "nodes", node, f"{taint}-")]
        return []

    def _patch_commands(self, target: Reference, change: JsonPatch) -> list[str]:
        if (file := self.file_of(target)) is not None:
            can_patch = manifest_files(self.release).can_patch(file)
            return [kubectl.patch_file(file, change.operations)] if can_patch else []
        obj = self.live_object(target)
        if isinstance(obj, Pod) and not all(map(is_allowed_pod_update, change.operations)):
            # Deleting a running pod would bypass its PDB.
            is_replaceable = not (obj.spec.node_name or obj.metadata.controller)
            return [kubectl.recreate(target, change.operations)] if is_replaceable else []
        if target.kind in IMMUTABLE_KINDS:
            return [kubectl.recreate(target, change.operations)]
        # A Job's template and a StatefulSet's claim templates are immutable, and an owner reverts what it controls.
        is_immutable = target.kind == "Job" or any(
            "/volumeClaimTemplates" in each["path"] for each in change.operations
        )
        return [] if is_immutable or (obj and obj.metadata.controller) else [kubectl.patch(target, change.operations)]
