"""Access unvalidated data safely."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, Final

from kschedctl.sources.line_map import FieldPath

_EMPTY_MAPPING: Final[Mapping[str, Any]] = MappingProxyType({})


def value_at(raw_data: Any, path: FieldPath) -> Any:
    """Return the value at a path of mappings, or None."""
    for path_segment in path:
        raw_data = raw_data.get(path_segment) if isinstance(raw_data, Mapping) else None
    return raw_data


def mapping_at(raw_data: Mapping[str, Any], *path: str | int) -> Mapping[str, Any]:
    """Return the mapping at a path, or an empty one if the value is missing or not a mapping."""
    nested_value = value_at(raw_data, path)
    return nested_value if isinstance(nested_value, Mapping) else _EMPTY_MAPPING
