"""Name the fields of a document as an apply does: a list entry by its keys, and not by its position."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.objects.patches.strategic_merge import merge_key

EntryKey = tuple[tuple[str, Any], ...]
"""The fields that identify a list entry, with their values. A patch uses only the first."""
Token = str | EntryKey
KeyedPath = tuple[Token, ...]

_SECOND_KEYS: Final = {
    "containerPort": ("protocol", "TCP"),
    "port": ("protocol", "TCP"),
    "topologyKey": ("whenUnsatisfiable", ""),
}
"""What a server-side apply adds to a patch's merge key, with its default."""
_WHOLE_ENTRIES: Final = ("volumes", "resourceClaims")
"""Each of their entries has one source, which a manifest that names the entry replaces."""


def members_of(value: object, path: KeyedPath, *, is_built_in: bool) -> dict[Token, Any] | None:
    """Return the parts of a value that merge separately, in order, or None if it is written as a whole.

    The schema of a custom resource is not known, so each of its lists counts as one value.
    """
    if isinstance(value, Mapping):
        is_entry = len(path) > 1 and not isinstance(path[-1], str)
        return None if is_entry and path[-2] in _WHOLE_ENTRIES else dict(value)
    if not (isinstance(value, list | tuple) and is_built_in):
        return None
    key = merge_key(tuple(token for token in path if isinstance(token, str)))
    if not key or not all(isinstance(entry, Mapping) and isinstance(entry.get(key), str | int) for entry in value):
        return None
    members: dict[Token, Any] = {_entry_key(entry, key): entry for entry in value}
    return members if len(members) == len(value) else None


def _entry_key(entry: Mapping[str, Any], key: str) -> EntryKey:
    if key not in _SECOND_KEYS:
        return ((key, entry[key]),)
    second_key, default = _SECOND_KEYS[key]
    return (key, entry[key]), (second_key, str(entry.get(second_key) or default))


def patched_member(members: Mapping[Token, Any], token: Token) -> Token | None:
    """Return the member that a strategic merge patch takes for `token`. It compares only an entry's first key."""
    if token in members:
        return token
    if isinstance(token, str):
        return None
    return next((other for other in members if other[0] == token[0]), None)


def field_name(path: KeyedPath) -> str:
    """Write a path for a message, from the pod spec if it is in one, such as `containers[app].resources.requests`."""
    spec_ends = [index + 2 for index in range(len(path) - 2) if path[index : index + 2] == ("template", "spec")]
    tokens = path[max(spec_ends, default=0) :]
    return "".join(f".{token}" if isinstance(token, str) else f"[{token[0][1]}]" for token in tokens).removeprefix(".")
