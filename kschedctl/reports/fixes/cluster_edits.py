"""Report a step as edits of a handwritten cluster's files, which kubectl cannot change."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.objects.patches.json_patch import Operation, apply_operation, split_pointer
from kschedctl.objects.well_known import CORDON_TAINT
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
        before = self._edited.get(target) or _patched(document.data, ())
        after = self._edited[target] = _patched(before, operations)
        if isinstance(change, Cordon) and not change.cordoned and (taints := after["spec"].get("taints")):
            after["spec"]["taints"] = [taint for taint in taints if taint.get("key") != CORDON_TAINT]
        return [
            ManifestEdit(
                object=named(target.key),
                file=document.position.file,
                line=edit.layout.line,
                last_line=edit.layout.last_line if edit.removed else None,
                parent=path_text(edit.parent),
                removed=edit.removed,
                added=edit.added,
                is_easy_to_find=edit.layout.is_easy_to_find,
                is_shared=edit.layout.is_shared,
                is_cluster_input=True,
            )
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


def _patched(data: Any, operations: Sequence[Operation]) -> Any:
    """Return a patched copy. The patch is for the completed object, so the file may lack a field's parents."""
    patched = json.loads(json.dumps(data))
    try:
        for operation in operations:
            *tokens, last_token = split_pointer(operation["path"])
            parent = patched
            for token, child_token in zip(tokens, [*tokens, last_token][1:], strict=True):
                if isinstance(parent, dict) and parent.get(token) is None:
                    parent[token] = [] if child_token == "-" or child_token.isdigit() else {}
                parent = parent[int(token) if isinstance(parent, list) else token]
            apply_operation(patched, operation)
    except (LookupError, TypeError) as error:
        raise _NoEditError from error
    return patched
