"""Access unvalidated data safely."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, Final

from kschedctl.sources.line_map import FieldPath

_EMPTY_MAPPING: Final[Mapping[str, Any]] = MappingProxyType({})


def value_at(data: Any, path: FieldPath) -> Any:
    """Return the value at a path of mappings, or None."""
    for step in path:
        data = data.get(step) if isinstance(data, Mapping) else None
    return data


def mapping_at(data: Mapping[str, Any], *path: str | int) -> Mapping[str, Any]:
    """Return the mapping at a path, or an empty one if the value is missing or not a mapping."""
    value = value_at(data, path)
    return value if isinstance(value, Mapping) else _EMPTY_MAPPING
