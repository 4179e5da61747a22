"""JSON Patch (RFC 6902), as far as suggestions need it: `add`, `replace` and `remove`."""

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


def pointer(*tokens: str | int) -> str:
    """A path (RFC 6901): `/spec/nodeSelector/example.com~1disk`."""
    return "".join(f"/{str(token).replace('~', '~0').replace('/', '~1')}" for token in tokens)


def add_op(value: Any, *tokens: str | int) -> Operation:
    """Return an `add` operation."""
    return {"op": "add", "path": pointer(*tokens), "value": value}


def replace_op(value: Any, *tokens: str | int) -> Operation:
    """Return a `replace` operation."""
    return {"op": "replace", "path": pointer(*tokens), "value": value}


def describe_operation(operation: Operation) -> str:
    """Describe an operation, as in `remove spec.nodeSelector.disk`."""
    *parents, last = split_pointer(operation["path"])
    is_append = operation["op"] == "add" and last == "-"
    tokens = parents if is_append else (*parents, last)
    field_path = "".join(f".{token}" if token.isidentifier() else f"[{token}]" for token in tokens).lstrip(
        "."
    )
    if operation["op"] == "remove":
        return f"remove {field_path}"
    value = json.dumps(operation["value"])
    return f"{field_path}: append {value}" if is_append else f"{field_path}: {value}"


def remove_op(*tokens: str | int) -> Operation:
    """Return a `remove` operation."""
    return {"op": "remove", "path": pointer(*tokens)}


def removed_index(operation: Operation) -> int:
    """Return the list index that an operation removes, or -1."""
    last = operation["path"].rpartition("/")[2]
    return int(last) if operation["op"] == "remove" and last.isdecimal() else -1


def add_with_parents(data: Any, value: Any, *tokens: str | int) -> Operation:
    """Return an `add` operation that also creates the parents missing from `data`."""
    parent = data
    for depth, token in enumerate(tokens[:-1]):
        child = parent[token] if isinstance(token, int) else parent.get(token)
        if child is None:
            return add_op(_nested(value, tokens[depth + 1 :]), *tokens[: depth + 1])
        parent = child
    return add_op(value, *tokens)


def add_labels(obj: KubeObject, labels: Mapping[str, str]) -> tuple[Operation, ...]:
    """Return the operations that set some labels of an object."""
    return tuple(merge_add(to_document(obj), add_op(dict(labels), "metadata", "labels")))


def _nested(value: Any, tokens: Sequence[str | int]) -> Any:
    for token in reversed(tokens):
        value = [value] if token in (0, "-") else {token: value}
    return value


def merge_add(data: Any, operation: Operation) -> Iterator[Operation]:
    """Rewrite an `add` of an object or list that now exists so that it merges instead."""
    value, path = operation.get("value"), operation["path"]
    existing = _value_at(data, path) if operation["op"] == "add" and isinstance(value, (dict, list)) else None
    if isinstance(value, list) and isinstance(existing, list):
        yield from ({"op": "add", "path": f"{path}/-", "value": entry} for entry in value)
    elif isinstance(value, dict) and isinstance(existing, dict):
        for key, child in value.items():
            yield from merge_add(data, {"op": "add", "path": path + pointer(key), "value": child})
    else:
        yield operation


def _value_at(data: Any, path: str) -> Any:
    """Return the value at a path, or None."""
    for token in split_pointer(path):
        try:
            data = data[int(token)] if isinstance(data, list) else data[token]
        except (LookupError, ValueError):
            return None
    return data


def split_pointer(path: str) -> list[str]:
    """Split and unescape a JSON pointer."""
    return [token.replace("~1", "/").replace("~0", "~") for token in path.split("/")[1:]]


def apply_patch(data: Any, operations: Iterable[Operation]) -> Any:
    """Return a patched copy. Raise LookupError if a path does not exist."""
    result = deepcopy(data)
    for operation in operations:
        apply_operation(result, operation)
    return result


def apply_operation(data: Any, operation: Operation) -> None:
    """Apply an operation in place. Raise LookupError if its path does not exist."""
    *parents, last = split_pointer(operation["path"])
    parent = data
    for token in parents:
        parent = parent[int(token)] if isinstance(parent, list) else parent[token]
    if operation["op"] == "remove":
        del parent[int(last) if isinstance(parent, list) else last]
    elif not isinstance(parent, list):
        parent[last] = deepcopy(operation["value"])
    elif operation["op"] == "replace":
        parent[int(last)] = deepcopy(operation["value"])
    else:
        parent.insert(len(parent) if last == "-" else int(last), deepcopy(operation["value"]))


def to_document(obj: KubeObject) -> Any:
    """Return an object's scheduling fields as JSON-like data, keeping list order."""
    if isinstance(obj, Pod):
        obj = msgspec.structs.replace(obj, spec=without_manifest(obj.spec))
    data = msgspec.json.decode(msgspec.json.encode(obj))
    if isinstance(obj, (Pod, Node)):
        data.setdefault("spec", {})  # the real object always has a spec, which a patch must not replace
    return data
