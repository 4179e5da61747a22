"""Access unvalidated data safely."""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping
from types import MappingProxyType
from typing import Any, Final

from kschedctl.sources.parsing.line_map import FieldPath

_EMPTY_MAPPING: Final[Mapping[str, Any]] = MappingProxyType({})

MAX_DEPTH = 256
"""The maximum nesting depth. Real manifests stay below 100."""
TOO_DEEP_MESSAGE = f"nested more than {MAX_DEPTH} levels deep"


def is_too_deep(data: object) -> bool:
    """Return whether data exceeds `MAX_DEPTH`, beyond which code that walks it could run out of stack."""
    level = [data]
    for _ in range(MAX_DEPTH + 1):
        containers = [value for value in level if isinstance(value, dict | list)]
        if not containers:
            return False
        level = [child for value in containers for child in (value.values() if isinstance(value, dict) else value)]
    return True


def value_at(raw_data: Any, path: FieldPath) -> Any:
    """Return the value at a path of mappings, or None."""
    for path_segment in path:
        raw_data = raw_data.get(path_segment) if isinstance(raw_data, Mapping) else None
    return raw_data


def mapping_at(raw_data: Mapping[str, Any], *path: str | int) -> Mapping[str, Any]:
    """Return the mapping at a path, or an empty one if the value is missing or not a mapping."""
    nested_value = value_at(raw_data, path)
    return nested_value if isinstance(nested_value, Mapping) else _EMPTY_MAPPING


def without_marks(document: Mapping[str, Any], keys: Container[str]) -> dict[str, Any]:
    """Return a copy of a manifest without some labels and annotations."""
    metadata = mapping_at(document, "metadata")
    marks = {
        field: {key: value for key, value in mapping_at(metadata, field).items() if key not in keys}
        for field in ("labels", "annotations")
    }
    return {**document, "metadata": {**metadata, **marks}}


def scalars_in(data: Any, path: FieldPath = ()) -> Iterator[tuple[FieldPath, Any]]:
    """Yield each string, number and boolean with its path."""
    if isinstance(data, dict | list | tuple):
        for key, child in data.items() if isinstance(data, dict) else enumerate(data):
            yield from scalars_in(child, (*path, key))
    elif data is not None:
        yield path, data


def overlay(base: Any, top: Any) -> Any:
    """Merge `top` over `base` recursively. Lists of the same length are merged by position."""
    if isinstance(base, dict) and isinstance(top, dict):
        return base | {name: overlay(base.get(name), value) for name, value in top.items()}
    if isinstance(base, list) and isinstance(top, list) and len(base) == len(top):
        return list(map(overlay, base, top))
    return top
