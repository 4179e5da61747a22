"""JSON Patch (RFC 6902), as far as fixes need it: `add`, `replace` and `remove`."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any

import msgspec

from kschedctl.objects.manifest_spec import without_manifest
from kschedctl.objects.meta import KubeObject
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod

Operation = Mapping[str, Any]
"""A mapping with `op`, `path` and, except for `remove`, `value`."""


def pointer(*path_tokens: str | int) -> str:
    """A path (RFC 6901): `/spec/nodeSelector/example.com~1disk`."""
    return "".join(f"/{str(path_token).replace('~', '~0').replace('/', '~1')}" for path_token in path_tokens)


def add_op(value: Any, *path_tokens: str | int) -> Operation:
    """Return an `add` operation."""
    return {"op": "add", "path": pointer(*path_tokens), "value": value}


def replace_op(value: Any, *path_tokens: str | int) -> Operation:
    """Return a `replace` operation."""
    return {"op": "replace", "path": pointer(*path_tokens), "value": value}


def describe_operation(operation: Operation) -> str:
    """Describe an operation, as in `remove spec.nodeSelector.disk`."""
    *parent_tokens, last_token = split_pointer(operation["path"])
    is_append = operation["op"] == "add" and last_token == "-"
    path_tokens = parent_tokens if is_append else (*parent_tokens, last_token)
    field_path = "".join(f".{token}" if token.isidentifier() else f"[{token}]" for token in path_tokens).lstrip(".")
    if operation["op"] == "remove":
        return f"remove {field_path}"
    value = json.dumps(operation["value"])
    return f"{field_path}: append {value}" if is_append else f"{field_path}: {value}"


def remove_op(*path_tokens: str | int) -> Operation:
    """Return a `remove` operation."""
    return {"op": "remove", "path": pointer(*path_tokens)}


def removed_index(operation: Operation) -> int:
    """Return the list index that an operation removes, or -1."""
    last_token = operation["path"].rpartition("/")[2]
    return int(last_token) if operation["op"] == "remove" and last_token.isdecimal() else -1


def add_with_parents(document: Any, value: Any, *path_tokens: str | int) -> Operation:
    """Return an `add` operation that also creates the parents missing from `document`."""
    parent = document
    for depth, path_token in enumerate(path_tokens[:-1]):
        child = parent[path_token] if isinstance(path_token, int) else parent.get(path_token)
        if child is None or isinstance(child, str | int | float):  # a scalar there is a mistake in the manifest
            return add_op(_nest_under_path(value, path_tokens[depth + 1 :]), *path_tokens[: depth + 1])
        parent = child
    return add_op(value, *path_tokens)


def fitted_patch(document: Any, operations: Iterable[Operation]) -> list[Operation]:
    """Adapt operations that were written without sight of a document, so that they apply to it.

    An `add` creates only the parents that are missing, because adding one that exists would overwrite its other
    fields. An operation is dropped if the document lacks its field, or for an `add`, a list entry on the way there.
    """
    fitted = []
    for operation in operations:
        tokens = pointer_tokens(operation["path"])
        if operation["op"] == "add":
            entries = (tokens[: depth + 1] for depth, token in enumerate(tokens[:-1]) if isinstance(token, int))
            if any(value_at(document, pointer(*entry)) is None for entry in entries):
                continue
            value = operation["value"]
            operation = add_with_parents(document, list(value) if isinstance(value, tuple) else value, *tokens)
        elif value_at(document, operation["path"]) is None:
            continue
        fitted.append(operation)
        document = apply_patch(document, [operation])
    return fitted


def add_labels(obj: KubeObject, labels: Mapping[str, str]) -> tuple[Operation, ...]:
    """Return the operations that set some labels of an object."""
    return tuple(merge_add(to_document(obj), add_op(dict(labels), "metadata", "labels")))


def _nest_under_path(value: Any, path_tokens: Sequence[str | int]) -> Any:
    for path_token in reversed(path_tokens):
        value = [value] if path_token in (0, "-") else {path_token: value}
    return value


def merge_add(document: Any, operation: Operation) -> Iterator[Operation]:
    """Rewrite an `add` of an object or list that now exists so that it merges instead."""
    value = operation.get("value")
    path = operation["path"]
    existing_value = value_at(document, path) if operation["op"] == "add" and isinstance(value, (dict, list)) else None
    if isinstance(value, list) and isinstance(existing_value, list):
        yield from ({"op": "add", "path": f"{path}/-", "value": list_element} for list_element in value)
    elif isinstance(value, dict) and isinstance(existing_value, dict):
        for key, child in value.items():
            yield from merge_add(document, {"op": "add", "path": path + pointer(key), "value": child})
    else:
        yield operation


def value_at(document: Any, path: str) -> Any:
    """Return the value at a path, or None."""
    for path_token in split_pointer(path):
        try:
            document = document[int(path_token)] if isinstance(document, list) else document[path_token]
        except (LookupError, TypeError, ValueError):
            return None
    return document


def split_pointer(path: str) -> list[str]:
    """Split and unescape a JSON pointer."""
    return [path_token.replace("~1", "/").replace("~0", "~") for path_token in path.split("/")[1:]]


def pointer_tokens(path: str) -> tuple[str | int, ...]:
    """Split a JSON pointer into keys and list indexes."""
    return tuple(int(token) if token.isdecimal() else token for token in split_pointer(path))


def apply_patch(document: Any, operations: Iterable[Operation]) -> Any:
    """Return a patched copy. Raise LookupError if a path does not exist."""
    patched_document = deepcopy(document)
    for operation in operations:
        apply_operation(patched_document, operation)
    return patched_document


def apply_operation(document: Any, operation: Operation) -> None:
    """Apply an operation in place. Raise LookupError if its path does not exist."""
    *parent_tokens, last_token = split_pointer(operation["path"])
    parent = document
    for path_token in parent_tokens:
        parent = parent[int(path_token)] if isinstance(parent, list) else parent[path_token]
    if operation["op"] == "remove":
        del parent[int(last_token) if isinstance(parent, list) else last_token]
    elif not isinstance(parent, list):
        parent[last_token] = deepcopy(operation["value"])
    elif operation["op"] == "replace":
        parent[int(last_token)] = deepcopy(operation["value"])
    else:
        parent.insert(len(parent) if last_token == "-" else int(last_token), deepcopy(operation["value"]))


def check_path(document: Any, operation: Operation, *, is_complete: bool) -> None:
    """Raise LookupError if RFC 6902 rejects an operation's path.

    Unless the document `is_complete`, it may lack a key that the real object has, so `replace` can add one.
    """
    *parent_tokens, last_token = split_pointer(operation["path"])
    for path_token in parent_tokens:
        document = _child(document, path_token)
    is_new_key = operation["op"] == "add" or (operation["op"] == "replace" and not is_complete)
    is_appended = operation["op"] == "add" and isinstance(document, list) and last_token in ("-", str(len(document)))
    if not (is_appended or (is_new_key and isinstance(document, dict))):
        _child(document, last_token)


def _child(parent: Any, path_token: str) -> Any:
    if isinstance(parent, dict):
        return parent[path_token]
    if isinstance(parent, list) and path_token.isdecimal() and len(path_token) < 10:
        return parent[int(path_token)]
    raise LookupError(path_token)


def to_document(obj: KubeObject) -> Any:
    """Return an object's scheduling fields as JSON-like data, keeping list order."""
    if isinstance(obj, Pod):
        obj = msgspec.structs.replace(obj, spec=without_manifest(obj.spec))
    document = msgspec.json.decode(msgspec.json.encode(obj))
    if isinstance(obj, (Pod, Node)):
        document.setdefault("spec", {})  # the real object always has a spec, which a patch must not replace
    return document
