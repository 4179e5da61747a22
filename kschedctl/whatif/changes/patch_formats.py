"""Apply the three patch types of `kubectl patch` to a document, and find the fields that each overwrites."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from kschedctl.control_plane.apiserver.partial_document import PartialDocument, is_omitted
from kschedctl.errors import UsageError
from kschedctl.objects.digests.template_digest import CONTAINER_LISTS
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import Operation, apply_operation, check_path, split_pointer
from kschedctl.objects.patches.merge_patch import merge_patch
from kschedctl.objects.patches.strategic_merge import (
    DIRECTIVE,
    StrategicMergeError,
    is_directive,
    merge_key,
    strategic_merge,
)
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.whatif.changes.decoding import check_field_names

_MAX_INDEX_DIGITS: Final = 3


class PatchPathError(UsageError):
    """A JSON Patch names a field or a list entry that the object does not have."""


class Original(Struct, frozen=True):
    """The object to patch.

    Attributes:
        document: Its known fields.
        kind: Its type. None for a custom resource with pod templates.
        is_complete: Whether the document is its manifest.
        failure: How errors start.
    """

    document: Mapping[str, Any]
    kind: type[TopLevel] | None
    is_complete: bool
    failure: str


Patcher = Callable[[Original], PartialDocument]


def with_merge_patch(original: Original, patch: Mapping[str, Any]) -> PartialDocument:
    """Apply a JSON merge patch."""
    patch = _addressed(original, patch)
    check_field_names(original.kind, original.document, patch, original.failure)
    return PartialDocument(original.document, merge_patch(original.document, patch), tuple(_leaves(patch, ())))


def _leaves(patch: Any, path: FieldPath) -> Iterator[FieldPath]:
    if isinstance(patch, dict):
        yield from (leaf for name, value in patch.items() for leaf in _leaves(value, (*path, name)))
    else:
        yield path


def with_strategic_patch(original: Original, patch: Mapping[str, Any]) -> PartialDocument:
    """Apply a strategic merge patch.

    Raises:
        UsageError: It is malformed, or the object is a custom resource.
    """
    old = original.document
    if not is_upstream_group(old["apiVersion"]):
        message = f"{original.failure}: custom resources do not support strategic merge patches"
        raise UsageError(message, hint="Use --patch, or json-patch in a file of changes.")
    if patch.get(DIRECTIVE) == "delete":
        raise UsageError(f"{original.failure}: a patch cannot delete its object", hint="Use --delete.")
    patch = _addressed(original, patch)
    check_field_names(original.kind, old, _named_fields(patch), original.failure)
    try:
        new = strategic_merge(old, patch, is_complete=original.is_complete)
    except StrategicMergeError as error:
        raise UsageError(f"{original.failure}: {path_text(error.path)}: {error}") from error
    return PartialDocument(old, new, tuple(_overwritten(patch, old, new, ())))


def _addressed(original: Original, patch: Mapping[str, Any]) -> Any:
    """Spell out the type of a patch, whose `kind` may be a short name."""
    return _copy({**patch, **{name: original.document[name] for name in ("apiVersion", "kind")}})


def _named_fields(patch: Any) -> Any:
    """Replace each directive with the field that it names, if any."""
    if isinstance(patch, list):
        return list(map(_named_fields, patch))
    if not isinstance(patch, dict):
        return patch
    lists = {name.partition("/")[2]: None for name in patch if is_directive(name) and "/" in name}
    return lists | {name: _named_fields(value) for name, value in patch.items() if not is_directive(name)}


def _overwritten(fragment: Any, old: Any, new: Any, path: FieldPath) -> Iterator[FieldPath]:
    if isinstance(fragment, dict) and isinstance(new, dict) and DIRECTIVE not in fragment:
        for name in (name for name in fragment if not is_directive(name)):
            old_value = old.get(name) if isinstance(old, dict) else None
            yield from _overwritten(fragment[name], old_value, new.get(name), (*path, name))
    elif (
        isinstance(fragment, list) and (key := merge_key(path)) is not None and {DIRECTIVE: "replace"} not in fragment
    ):
        for entry in (entry for entry in fragment if isinstance(entry, dict)):
            old_index = _index_of(old, key, entry)
            if (index := _index_of(new, key, entry)) is None:
                yield *path, -1  # it is deleted
            elif old_index is None and path[-1] in CONTAINER_LISTS:  # the input omits no container
                yield *path, index
            else:
                yield from _overwritten(entry, old_index is not None and old[old_index], new[index], (*path, index))
    else:
        yield path


def _index_of(entries: Any, key: str, wanted: Mapping[str, Any]) -> int | None:
    pairs = enumerate(entries if isinstance(entries, list) else ())
    return next((i for i, entry in pairs if isinstance(entry, dict) and entry.get(key) == wanted.get(key)), None)


def with_json_patch(original: Original, operations: Sequence[Operation]) -> PartialDocument:
    """Apply a JSON Patch. A path into a field that the input omits is taken to exist.

    Raises:
        PatchPathError: A path does not exist.
    """
    old = _copy(original.document)
    new = _copy(old)
    paths = []
    for operation in operations:
        tokens = split_pointer(operation["path"])
        path = tuple(int(name) if name.isdecimal() and len(name) <= _MAX_INDEX_DIGITS else name for name in tokens)
        if original.kind and not original.is_complete:
            for document in (old, new):
                _add_omitted_parents(document, original.kind, path, operation)
        try:
            check_path(new, operation, is_complete=original.is_complete)
        except LookupError as error:
            message = f"{original.failure}: cannot {operation['op']} {operation['path']}: path not found"
            raise PatchPathError(message, hint="Correct the path, or add its parent first.") from error
        parent = new
        for name in tokens[:-1]:
            parent = parent[int(name) if isinstance(parent, list) else name]
        if isinstance(parent, list) and (operation["op"] == "remove" or path[-1] == "-"):
            path = (*path[:-1], -1 if operation["op"] == "remove" else len(parent))
        paths.append(path)
        apply_operation(new, operation)
    check_field_names(original.kind, original.document, new, original.failure)
    return PartialDocument(old, new, tuple(paths))


def _add_omitted_parents(parent: Any, kind: type[TopLevel], path: FieldPath, operation: Operation) -> None:
    for depth, name in enumerate(path, 1):
        is_last = depth == len(path)
        may_exist = is_omitted(kind, path[:depth])
        if isinstance(parent, list) and isinstance(name, int):
            size = name if is_last and operation["op"] == "add" else name + 1
            parent += [None] * (size - len(parent) if may_exist else 0)
            if name >= len(parent):
                return
        elif isinstance(parent, dict) and (may_exist or name in parent):
            if is_last and operation["op"] != "remove":
                return
            parent.setdefault(name := str(name), None)
        else:
            return
        if parent[name] is None and not is_last:
            parent[name] = [] if path[depth] == "-" or isinstance(path[depth], int) else {}
        parent = parent[name]


def _copy(document: Mapping[str, Any]) -> Any:
    return json.loads(json.dumps(document))  # unlike a deep copy, this separates YAML aliases
