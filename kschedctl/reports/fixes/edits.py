"""Report the patches of manifests as edits of their files."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.causes.base import named
from kschedctl.errors import Place
from kschedctl.objects.patches.json_patch import apply_patch, describe_operation, pointer
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.fixes.model import ManifestEdit
from kschedctl.sources.files.content import KUSTOMIZE_PREFIX
from kschedctl.sources.manifests.manifest_edits import TextEdit, text_edits
from kschedctl.sources.manifests.repository import Repository
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.provenance import ManifestDocument
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import JsonPatch, manifest_index, manifest_operations, reference_key


class ReleaseEditor:
    """Follows the steps of one fix, each of which patches the manifests as the earlier ones leave them."""

    def __init__(self, release: ManifestSet) -> None:
        self._release = release
        self._patched_by_index: dict[int, Any] = {}

    def edits(self, changes: Sequence[Change]) -> list[ManifestEdit]:
        """Return the edits for those of the next changes that patch a manifest."""
        return [edit for change in changes if isinstance(change, JsonPatch) for edit in self._patch_edits(change)]

    def _patch_edits(self, patch: JsonPatch) -> Iterator[ManifestEdit]:
        index = manifest_index(self._release.objects, patch.reference)
        if index is None or (document := self._release.written_document(index)) is None:
            return
        key = reference_key(patch.reference)
        if merge := self._release.merges.get(key):
            patch = JsonPatch(patch.reference, merge.split(patch.operations)[0])
        owner = named(key)
        place = document.place
        file = place.file or ""
        before = self._patched_by_index.get(index) or as_json(document.data)
        patch = JsonPatch(patch.reference, manifest_operations(patch, before))
        try:
            after = self._patched_by_index[index] = as_json(apply_patch(before, patch.operations))
        except (LookupError, TypeError):  # it patches a field that a default or another change adds
            added = list(map(describe_operation, patch.operations))
            yield ManifestEdit(object=owner, file=file, template=place.template, line=place.line, added=added)
            return
        for edit in text_edits(document, before, after):
            reported = manifest_edit(edit, owner, file)
            if origin := _patched_at(document, patch, edit.parent) or _in_kustomization(file, owner, edit):
                elsewhere = replace(reported, file=origin.file or file, line=origin.line, last_line=None)
                yield replace(elsewhere, is_easy_to_find=False, is_shared=False)
            else:
                yield replace(reported, template=place.template)


def manifest_edit(edit: TextEdit, owner: NamedObject, file: str) -> ManifestEdit:
    """Report an edit of an object's text."""
    return ManifestEdit(
        object=owner,
        file=file,
        line=edit.layout.line,
        last_line=edit.layout.last_line if edit.removed else None,
        parent=path_text(edit.parent),
        removed=edit.removed,
        added=edit.added,
        is_easy_to_find=edit.layout.is_easy_to_find,
        is_shared=edit.layout.is_shared,
    )


def _in_kustomization(file: str, owner: NamedObject, edit: TextEdit) -> Place | None:
    """Return the line of a manifest or a patch that has the entry which an edit of Kustomize's output replaces."""
    if not (file.startswith(KUSTOMIZE_PREFIX) and len(edit.removed) == 1):
        return None
    return Repository().line_in_kustomization(file, owner.kind, owner.name, edit.removed[0])


def _patched_at(document: ManifestDocument, fix_patch: JsonPatch, parent: FieldPath) -> Place | None:
    """Return the user's change that wrote what a fix edits under `parent`."""
    paths = [operation["path"] for operation in fix_patch.operations]
    return document.patched_at(
        [path for path in paths if path.startswith(f"{pointer(*parent)}/")] or [pointer(*parent)]
    )


def as_json(data: Any) -> Any:
    """Return a copy that has lists for tuples, and in which YAML aliases are separate values."""
    return json.loads(json.dumps(data))
