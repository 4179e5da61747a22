"""JSON Patch (RFC 6902), as far as suggestions need it: `add`, `replace` and `remove`."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any

import msgspec

from kschedctl.objects.meta import KubeObject
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.written import as_read

Operation = Mapping[str, Any]
"""A mapping with `op`, `path` and, except for `remove`, `value`."""


def pointer(*tokens: str | int) -> str:
    """A path (RFC 6901): `/spec/nodeSelector/example.com~1disk`."""
    return "".join(f"/{str(token).replace('~', '~0').replace('/', '~1')}" for token in tokens)


def add(value: Any, *tokens: str | int) -> Operation:
    """Return an `add` operation."""
    return {"op": "add", "path": pointer(*tokens), "value": value}


def put(value: Any, *tokens: str | int) -> Operation:
    """Return a `replace` operation."""
    return {"op": "replace", "path": pointer(*tokens), "value": value}


def in_words(operation: Operation) -> str:
    """Describe an operation, as in `remove spec.nodeSelector.disk`."""
    *parents, last = tokens_of(operation["path"])
    end = operation["op"] == "add" and last == "-"
    tokens = parents if end else (*parents, last)
    place = "".join(f".{token}" if token.isidentifier() else f"[{token}]" for token in tokens).lstrip(".")
    if operation["op"] == "remove":
        return f"remove {place}"
    value = json.dumps(operation["value"])
    return f"{place}: append {value}" if end else f"{place}: {value}"


def remove(*tokens: str | int) -> Operation:
    """Return a `remove` operation."""
    return {"op": "remove", "path": pointer(*tokens)}


def place_removed(operation: Operation) -> int:
    """Return the list index that an operation removes, or -1."""
    last = operation["path"].rpartition("/")[2]
    return int(last) if operation["op"] == "remove" and last.isdecimal() else -1


def add_within(data: Any, value: Any, *tokens: str | int) -> Operation:
    """Return an `add` operation that also creates the parents missing from `data`."""
    at = data
    for depth, token in enumerate(tokens[:-1]):
        inner = at[token] if isinstance(token, int) else at.get(token)
        if inner is None:
            return add(_nested(value, tokens[depth + 1 :]), *tokens[: depth + 1])
        at = inner
    return add(value, *tokens)


def add_labels(obj: KubeObject, labels: Mapping[str, str]) -> tuple[Operation, ...]:
    """Return the operations that set some labels of an object."""
    return tuple(fitted(document_of(obj), add(dict(labels), "metadata", "labels")))


def _nested(value: Any, tokens: Sequence[str | int]) -> Any:
    for token in reversed(tokens):
        value = [value] if token in (0, "-") else {token: value}
    return value


def fitted(data: Any, operation: Operation) -> Iterator[Operation]:
    """Rewrite an `add` of an object or list that now exists so that it merges instead."""
    value, path = operation.get("value"), operation["path"]
    existing = _at(data, path) if operation["op"] == "add" and isinstance(value, (dict, list)) else None
    if isinstance(value, list) and isinstance(existing, list):
        yield from ({"op": "add", "path": f"{path}/-", "value": entry} for entry in value)
    elif isinstance(value, dict) and isinstance(existing, dict):
        for key, inner in value.items():
            yield from fitted(data, {"op": "add", "path": path + pointer(key), "value": inner})
    else:
        yield operation


def _at(data: Any, path: str) -> Any:
    """Return the value at a path, or None."""
    for token in tokens_of(path):
        try:
            data = data[int(token)] if isinstance(data, list) else data[token]
        except (LookupError, ValueError):
            return None
    return data


def tokens_of(path: str) -> list[str]:
    """Split and unescape a JSON pointer."""
    return [token.replace("~1", "/").replace("~0", "~") for token in path.split("/")[1:]]


def patched(data: Any, operations: Iterable[Operation]) -> Any:
    """Return a patched copy. Raise LookupError if a path does not exist."""
    result = deepcopy(data)
    for operation in operations:
        do(result, operation)
    return result


def do(data: Any, operation: Operation) -> None:
    """Apply an operation in place. Raise LookupError if its path does not exist."""
    *parents, last = tokens_of(operation["path"])
    at = data
    for token in parents:
        at = at[int(token)] if isinstance(at, list) else at[token]
    if operation["op"] == "remove":
        del at[int(last) if isinstance(at, list) else last]
    elif not isinstance(at, list):
        at[last] = deepcopy(operation["value"])
    elif operation["op"] == "replace":
        at[int(last)] = deepcopy(operation["value"])
    else:
        at.insert(len(at) if last == "-" else int(last), deepcopy(operation["value"]))


def document_of(obj: KubeObject) -> Any:
    """Return an object's scheduling fields as JSON-like data, keeping list order."""
    if isinstance(obj, Pod):
        obj = msgspec.structs.replace(obj, spec=as_read(obj.spec))
    data = msgspec.json.decode(msgspec.json.encode(obj))
    if isinstance(obj, (Pod, Node)):
        data.setdefault("spec", {})  # the real object always has a spec, which a patch must not replace
    return data
