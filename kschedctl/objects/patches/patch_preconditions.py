"""Add `test` operations to a JSON Patch, so that it fails if a list has changed since the object was read.

Without them, a patch of `/tolerations/1/value` would edit whichever toleration is second by the time it is pasted.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from copy import deepcopy
from typing import Any, Final

from kschedctl.objects.patches.json_patch import Operation, apply_operation, pointer, split_pointer, value_at

_STORED_WHOLE: Final = frozenset({"tolerations", "affinity", "topologySpreadConstraints"})
"""A snapshot has all that is below these fields. Elsewhere, the real entry may have more than we know."""


def with_preconditions(document: Any, operations: Sequence[Operation]) -> list[Operation]:
    """Return the operations, with a test of each list entry before the first one that relies on its position."""
    document = deepcopy(document)
    guarded: list[Operation] = []
    tested: list[object] = []
    for operation in operations:
        for path, entry in _entries_relied_on(document, operation):
            if not any(entry is earlier for earlier in tested):
                tested.append(entry)
                guarded += (
                    {"op": "test", "path": at, "value": deepcopy(value)} for at, value in _identity(path, entry)
                )
        guarded.append(operation)
        with suppress(LookupError, TypeError):  # The field is not stored, or only another change adds it.
            apply_operation(document, operation)
    return guarded


def overwrites_list(document: Any, operation: Operation) -> bool:
    """Return whether an operation replaces a whole list, and so would undo any later edit of that list."""
    return isinstance(operation.get("value"), list) and isinstance(value_at(document, operation["path"]), list)


def _entries_relied_on(document: Any, operation: Operation) -> list[tuple[str, Any]]:
    """Return the named list entries on an operation's path, and the innermost entry or list that it changes."""
    tokens = split_pointer(operation["path"])
    entries: list[tuple[str, Any]] = []
    for depth, token in enumerate(tokens):
        parent = pointer(*tokens[:depth])
        path = parent + pointer(token)
        entry = value_at(document, path)
        is_entry = token.isdecimal() and isinstance(value_at(document, parent), list) and entry is not None
        if is_entry and (isinstance(entry, dict) or not entries or _name_path(entries[-1][1])):
            entries.append((path, entry))
    if not entries and overwrites_list(document, operation):
        return [(operation["path"], value_at(document, operation["path"]))]
    return [(path, entry) for path, entry in entries[:-1] if _name_path(entry)] + entries[-1:]


def _name_path(entry: Any) -> str:
    return next((path for path in ("/name", "/metadata/name") if value_at(entry, path)), "")


def _identity(path: str, value: Any) -> Iterator[tuple[str, Any]]:
    """Yield the paths and values by which an entry is recognized: its name, or else all that is known of it."""
    if name_path := _name_path(value):
        yield path + name_path, value_at(value, name_path)
    elif _STORED_WHOLE.intersection(split_pointer(path)):
        yield path, value
    elif isinstance(value, dict):
        for key, child in value.items():
            yield from _identity(path + pointer(key), child)
    elif isinstance(value, list) and any(isinstance(child, dict) for child in value):
        for index, child in enumerate(value):
            yield from _identity(path + pointer(index), child)
    else:
        yield path, value
