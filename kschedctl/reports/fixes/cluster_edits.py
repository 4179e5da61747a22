"""Report a step as edits of a handwritten cluster's files, which kubectl cannot change."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.objects.patches.json_patch import apply_patch, fitted_patch
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.reports.fixes.edits import as_json, manifest_edit
from kschedctl.reports.fixes.model import ManifestEdit
from kschedctl.sources.manifests.manifest_edits import document_lines, text_edits
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.sources.parsing.provenance import ManifestDocument
from kschedctl.whatif.changes.changes import Change, Cordon, Delete, EvictPod
from kschedctl.whatif.changes.object_changes import AddObject


class _NoEditError(Exception):
    """No edit of the file has the effect that was tested."""


class ClusterEditor:
    """Follows the steps of one fix, each of which edits the files as the earlier ones leave them."""

    def __init__(self, definitions: Definitions) -> None:
        self._definitions = definitions
        self._documents = definitions.cluster_documents
        self._edited: dict[Reference, Any] = {}

    def edits(self, changes: Sequence[Change]) -> list[ManifestEdit]:
        """Return the edits for a step's changes to the cluster, or none unless edits can make them all."""
        if not self._documents:
            return []
        try:
            return [edit for change in changes for edit in self._edits_of(change)]
        except _NoEditError:
            return []

    def _edits_of(self, change: Change) -> list[ManifestEdit]:
        target = change_target(change)
        if target is None:
            return []
        if isinstance(change, AddObject):
            return [self._addition(target, change)]
        document = self._documents.get(target.key)
        if document is None:
            if target.kind == "Pod" and isinstance(change, Delete) and self._edited:
                return []  # the next run creates the pod from the edited workload
            raise _NoEditError
        if self._has_written_dependents(target):
            raise _NoEditError
        if isinstance(change, Delete | EvictPod):
            return [_removal(target, document)]
        return self._field_edits(target, document, change)

    def _has_written_dependents(self, target: Reference) -> bool:
        """No controller updates the pods that the file spells out."""
        pods = self._definitions.cluster.descendant_pods(target.key) if target.kind != "Pod" else ()
        return any(Reference("Pod", pod.namespace, pod.name).key in self._documents for pod in pods)

    def _addition(self, target: Reference, change: AddObject) -> ManifestEdit:
        last = list(self._documents.values())[-1]
        return ManifestEdit(
            object=named(target.key),
            file=last.position.file,
            parent=path_text(last.path[:-1]),
            added=document_lines(change.manifest, beside=last),
            is_cluster_input=True,
        )

    def _field_edits(self, target: Reference, document: ManifestDocument, change: Change) -> list[ManifestEdit]:
        operations = self._definitions.as_patch(change)
        # A written status, such as that of a PDB or a quota, would contradict the new spec.
        if not operations or (document.data.get("status") and target.kind not in ("Node", "Pod")):
            raise _NoEditError
        before = self._edited.get(target) or as_json(document.data)
        # The patch is for the completed object, so the file may lack a field's parents.
        if len(fitted := fitted_patch(before, operations)) < len(operations):
            raise _NoEditError
        after = self._edited[target] = as_json(apply_patch(before, fitted))
        if isinstance(change, Cordon) and not change.cordoned and (taints := after["spec"].get("taints")):
            after["spec"]["taints"] = [taint for taint in taints if taint.get("key") != CORDON_TAINT]
        return [
            replace(manifest_edit(edit, named(target.key), document.position.file), is_cluster_input=True)
            for edit in text_edits(document, before, after)
        ]


def _removal(target: Reference, document: ManifestDocument) -> ManifestEdit:
    if document.data["metadata"].get("ownerReferences"):  # the test includes its replacement
        raise _NoEditError
    return ManifestEdit(
        object=named(target.key),
        file=document.position.file,
        line=document.place.line,
        removed=[f"{{kind: {target.kind}, metadata: {{name: {target.name}}}, ...}}"],
        is_cluster_input=True,
    )
