"""Rebuild the manifest of the last server-side apply from `managedFields`, as far as its next one can remove it."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from kschedctl.sources.applied.field_managers import deploy_tools_of, tool_entries

_Tree = Mapping[str, Any]


def applied_configuration(source: Mapping[str, Any] | msgspec.Raw | memoryview) -> dict[str, Any]:
    """Return the fields of a live object that only its deploy tool owns, or nothing if that applies on the client."""
    if not isinstance(source, Mapping) and b'"Apply"' not in bytes(source):
        return {}
    try:
        document = source if isinstance(source, Mapping) else msgspec.json.decode(source)
        own_entries, other_entries = tool_entries(document, deploy_tools_of(document)[0])
        if any(entry.get("operation") != "Apply" for entry in own_entries):
            return {}
        fields = _owned(document, own_entries[0]["fieldsV1"], [entry["fieldsV1"] for entry in other_entries])
        return {name: document[name] for name in ("apiVersion", "kind") if name in document} | dict(fields)
    except (AttributeError, LookupError, TypeError, ValueError, RecursionError):  # no known tool, or malformed
        return {}


def _owned(value: Any, own: _Tree, others: Sequence[_Tree]) -> Any:
    """In a tree of `fieldsV1`, `f:` names a field and `k:` the keys of a list entry. A leaf is owned as a whole."""
    if not own:
        return value
    members = []
    for token, children in own.items():
        shared = [other[token] for other in others if token in other]
        if shared and not children:
            continue
        prefix, _, text = token.partition(":")
        if prefix == "f" and isinstance(value, dict) and text in value:
            members.append((text, _owned(value[text], children, shared)))
        elif prefix == "k" and isinstance(value, list):
            keys = json.loads(text).items()
            members += ((text, _owned(item, children, shared)) for item in value if keys <= item.items())
    return [member for _, member in members] if isinstance(value, list) else dict(members)
