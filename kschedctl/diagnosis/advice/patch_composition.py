"""Adjust JSON Patches that were each written against the original objects, so that they apply one after another.

If one step removes `/spec/taints/0` and another `/spec/taints/1`, the second must become `/spec/taints/0`. If two
steps each create the missing `/spec/tolerations`, the second must append to the list instead of overwriting it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.edits import ControllerEffect, Edit, ObjectPatch, PodPatch, Reference
from kschedctl.objects.patches.json_patch import Operation, apply_operation, merge_add, removed_index

DocumentGetter = Callable[[Reference | None], Any]
"""Returns a mutable JSON copy of an object. None stands for the pod."""


class ComposedPatches(Struct, frozen=True):
    """The result of `compose_patches`.

    Attributes:
        steps: The steps, with patches that apply one after another.
        documents: Each patched object after all steps, as JSON-like data. The key of the blocked pod is None.
    """

    steps: CandidateSteps
    documents: dict[Reference | None, Any]


def compose_patches(steps: Iterable[CandidateStep], get_document: DocumentGetter) -> ComposedPatches:
    """Adjust patches so that they apply in sequence. Raise LookupError if a path does not exist."""
    documents: dict[Reference | None, _PatchedDocument] = {}

    def apply_and_adjust(target: Reference | None, operations: Sequence[Operation]) -> tuple[Operation, ...]:
        if target not in documents:
            documents[target] = _PatchedDocument(get_document(target))
        adjusted_operations: list[Operation] = []
        for operation in operations:
            adjusted_operations += documents[target].apply(operation)
        return tuple(adjusted_operations)

    def adjust_edit(edit: Edit) -> Edit:
        match edit:
            case PodPatch(operations):
                return PodPatch(apply_and_adjust(None, operations))
            case ObjectPatch(target, operations):
                return ObjectPatch(target, apply_and_adjust(target, operations))
            case ControllerEffect(ObjectPatch(target, operations)):
                return ControllerEffect(ObjectPatch(target, apply_and_adjust(target, operations)))
        return edit

    adjusted_steps = tuple(replace(step, edits=tuple(map(adjust_edit, step.edits))) for step in steps)
    return ComposedPatches(adjusted_steps, {target: document.data for target, document in documents.items()})


class _PatchedDocument:
    """A document that tracks removed list entries, so that later indexes can be adjusted."""

    def __init__(self, document: Any) -> None:
        self.data = document
        self._removed_indexes_by_path: dict[str, set[int]] = defaultdict(set)

    def apply(self, operation: Operation) -> Iterator[Operation]:
        """Apply an operation that was written for the original document, and yield the operations that this took."""
        path = self._adjusted_path(operation["path"])
        for adjusted_operation in merge_add(self.data, {**operation, "path": path}):
            apply_operation(self.data, adjusted_operation)
            yield adjusted_operation
        original_index = removed_index(operation)
        if original_index >= 0:
            list_path = operation["path"].rpartition("/")[0]
            self._removed_indexes_by_path[list_path].add(original_index)

    def _adjusted_path(self, path: str) -> str:
        """Return the path with each list index lowered by the number of earlier entries that have been removed."""
        original_path = adjusted_path = ""
        for path_token in path.split("/")[1:]:
            removed_indexes = self._removed_indexes_by_path.get(original_path)
            original_path += f"/{path_token}"
            if removed_indexes and path_token.isdecimal():
                path_token = str(int(path_token) - sum(index < int(path_token) for index in removed_indexes))
            adjusted_path += f"/{path_token}"
        return adjusted_path
