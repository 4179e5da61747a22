"""Recognize what a file holds before an option replaces it."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from kschedctl.errors import KschedError
from kschedctl.sources.files.content import Input
from kschedctl.sources.parsing.document import parse
from kschedctl.sources.snapshot_conversion import read_name_map
from kschedctl.sources.snapshots.list_writer import is_own_list
from kschedctl.sources.snapshots.snapshot import API_VERSION


class _Contents(NamedTuple):
    """The `apiVersion` and `kind` of each document, or None for one that is no object."""

    types: list[tuple[object, object] | None]
    has_structure: bool = False
    """Whether it is more than plain text: it has a mapping or a list, or may have one that does not parse."""
    is_valid: bool = False


def has_kind(kind: str, path: str) -> bool:
    """Return whether a file holds only documents of one of kschedctl's own kinds."""
    contents = _contents_of(path)
    return contents.is_valid and bool(contents.types) and all(type_ == (API_VERSION, kind) for type_ in contents.types)


def protected_content(path: str, own_kinds: Collection[str]) -> str | None:
    """Describe what would be lost with a file. Return None if an option that writes `own_kinds` may replace it."""
    contents = _contents_of(path)
    first_type = next(iter(contents.types), None)
    if any(first_type == (API_VERSION, kind) for kind in own_kinds):
        has_only_own_objects = all(type_ in (first_type, None) for type_ in contents.types)
        return None if has_only_own_objects else "manifests"
    if "List" in own_kinds and first_type == ("v1", "List") and is_own_list(path):
        return None
    if object_type := next(filter(None, contents.types), None):
        return f"a {object_type[1]}" if object_type[0] == API_VERSION else "manifests"
    if path.endswith((".yaml", ".yml")) and contents.has_structure:  # as a chart's values and templates do
        return "other YAML"
    if "names" not in own_kinds and read_name_map(path):
        return "the names of a redaction"
    return None


def _contents_of(path: str) -> _Contents:
    try:
        parsed = parse(Input(path), is_manifest=True)
    except KschedError:
        return _Contents([])
    fields: list[tuple[object, object] | None]
    fields = [(part.envelope.api_version, part.envelope.kind) if part.envelope else None for part in parsed.json]
    for document in parsed.yaml:
        data = document.data
        first = data[0] if isinstance(data, list) and data else data
        fields.append((first.get("apiVersion"), first.get("kind")) if isinstance(first, dict) else None)
    types = [pair if pair and all(pair) else None for pair in fields]
    has_collection = bool(parsed.json) or any(isinstance(document.data, dict | list) for document in parsed.yaml)
    return _Contents(types, has_collection or bool(parsed.problems), not parsed.problems)
