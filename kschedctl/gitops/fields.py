"""Compare a resource with the classified fields of its schema."""

from __future__ import annotations

import re
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Any, Final

from kschedctl.gitops.documents import Object, merged
from kschedctl.products.gitops_fields import SPEC_FIELDS, SpecFields

_DURATIONS: Final = ("interval", "retryInterval", "timeout")
_STRING_MAPS: Final = ("substitute", "labels", "annotations")
_BOOLEANS: Final = ("prune", "force", "wait", "suspend", "optional", "disableHooks", "createNamespace", "recurse")
_STRINGS: Final = ("newTag", "version", "targetRevision", "path", "targetNamespace", "releaseName")


def unsupported_fields(resource: Object) -> Iterator[str]:
    """Describe each field that is unsupported, or newer than the schema."""
    for path, data, fields in _parts(resource):
        known_names = f"{fields.handled} {fields.no_effect}".split()
        for name, value in data.items():
            if name in fields.unsupported.split():
                if value:
                    yield f"{path}.{name} is not supported"
            elif name not in known_names and value is not None:
                hints = [f" (did you mean {match}?)" for match in get_close_matches(str(name), known_names, 1, 0.8)]
                yield f"{path}.{name} is an unknown field{''.join(hints)}"
            elif value and name in fields.choices and value not in fields.choices[name].split():
                yield f"{path}.{name}: {value} is not supported"


def invalid_fields(resource: Object) -> Iterator[str]:
    """Describe each field for which the API server would reject the resource."""
    if not re.fullmatch(r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?", str(resource["metadata"].get("name") or "")):
        yield "metadata.name must be a DNS subdomain name"
    for path, data, fields in _parts(resource):
        yield from (f"{path}.{name} is required" for name in fields.required.split() if data.get(name) is None)
        for name in f"{fields.handled} {fields.no_effect}".split():
            if data.get(name) is not None and (expected := _expected_type(name, data[name], fields)):
                yield f"{path}.{name} must be {expected}"


def without_sync_settings(data: Any, fields: SpecFields) -> Any:
    """Return a copy without the fields that have no effect, and without the objects that are then empty."""
    if not isinstance(data, dict):
        return data
    kept = {
        name: without_sync_settings(value, fields.children[name]) if name in fields.children else value
        for name, value in data.items()
        if name not in fields.no_effect.split()
    }
    return {name: value for name, value in kept.items() if value != {} or name not in fields.children}


def with_schema_spelling(data: Any, fields: SpecFields) -> Any:
    """Return a copy whose field names have the case of the schema, since Go's encoding/json ignores case.

    Go writes the keys of a map in sorted order, so of two spellings the later one wins.
    """
    if isinstance(data, list):
        return [with_schema_spelling(item, fields) for item in data]
    if not isinstance(data, dict):
        return data
    spellings = {name.lower(): name for name in f"{fields.handled} {fields.no_effect} {fields.unsupported}".split()}
    respelled: Object = {}
    for key in sorted(data, key=str):
        name = spellings.get(str(key).lower(), key)
        value = with_schema_spelling(data[key], fields.children[name]) if name in fields.children else data[key]
        respelled[name] = merged(respelled.get(name), value)
    return respelled


def _expected_type(name: str, value: object, fields: SpecFields) -> str:
    """Return the type that a field needs, if its value has another."""
    if name in fields.children and not isinstance(value, dict | list):
        return "an object or a list"
    if name in _DURATIONS and not re.fullmatch(r"(?:\d++(?:\.\d++)?(?:ms|s|m|h))++", str(value)):
        return "a duration, such as 10m"
    if name in _STRING_MAPS and isinstance(value, dict):
        return "" if all(isinstance(item, str | None) for item in value.values()) else "a map of strings"
    if name in _BOOLEANS and not isinstance(value, bool):
        return "true or false"
    return "a string" if name in _STRINGS and not isinstance(value, str) else ""


def _parts(resource: Object) -> Iterator[tuple[str, Object, SpecFields]]:
    """Yield the spec and each object in it, with its path and its fields."""
    pending = [("spec", resource.get("spec") or {}, SPEC_FIELDS[resource["kind"]])]
    for path, data, fields in pending:
        if isinstance(data, list):
            pending += ((f"{path}[{index}]", item, fields) for index, item in enumerate(data))
        elif isinstance(data, dict):
            yield path, data, fields
            pending += ((f"{path}.{name}", data.get(name), child) for name, child in fields.children.items())
