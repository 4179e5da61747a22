"""Find misspelled or misplaced fields in manifests.

Decoding ignores undeclared fields, so a typo would silently change the pod. The API server rejects such a manifest;
kschedctl warns.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, Final

from msgspec import Struct

from kschedctl.errors import Place
from kschedctl.objects.meta import KubeObject, OpaqueField
from kschedctl.objects.pod_volumes import EphemeralVolumeSource
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.sources.field_types import ContainerKind, FieldType, field_types
from kschedctl.sources.line_map import FieldPath, path_text

_Type = type[KubeObject]

_STATUS: Final = "status"
"""Not checked, because controllers of any version write it."""

_TYPO_CUTOFF: Final = 0.9
"""The similarity above which a name counts as a typo rather than a misplaced field."""
_SIMILARITY_CUTOFF: Final = 0.7


class UnknownField(Struct, frozen=True):
    """A field that the API does not have.

    Attributes:
        index: The index of its object in `LoadedObjects.objects`.
        place: Its location.
        hint: A suggested correction, if any.
    """

    index: int
    place: Place
    hint: str | None

    def __str__(self) -> str:
        return f"{self.place}: unknown field" + (f"; {self.hint}" if self.hint else "")


class _Field(Struct, frozen=True):
    """The struct type of a field, if it is checked, and whether the field is a collection."""

    type: _Type | None = None
    is_list: bool = False


def unknown_fields(data: Any, type_: _Type) -> Iterator[tuple[FieldPath, str | None]]:
    """Yield the path of each field that the type does not define, with a suggested correction if there is one."""
    if not _has_only_known_fields(data, type_):
        yield from _walk(data, type_, (), ())


def unknown_field_text(data: Any, type_: _Type) -> str | None:
    """Describe the first unknown field, for callers that treat it as an error."""
    for path, hint in unknown_fields(data, type_):
        return f"{path_text(path)}: unknown field" + (f"; {hint}" if hint else "")
    return None


def _has_only_known_fields(value: Any, type_: _Type) -> bool:
    """Return whether the type defines all of these fields. This fast pass does not track field paths."""
    if isinstance(value, dict):
        known_fields = _fields(type_)
        for name, item in value.items():
            field = known_fields.get(name)
            if field is None or (field.type is not None and not _has_only_known_fields(item, field.type)):
                return False
        return True
    if isinstance(value, list):
        return all(_has_only_known_fields(item, type_) for item in value)
    return not isinstance(value, Mapping)


def _walk(
    value: Any, type_: _Type, path: FieldPath, ancestors: tuple[tuple[_Type, FieldPath], ...]
) -> Iterator[tuple[FieldPath, str | None]]:
    """Walk data and its type in parallel. `ancestors` holds the enclosing types and their paths, outermost first."""
    if isinstance(value, list):
        for i, item in enumerate(value):
            yield from _walk(item, type_, (*path, i), ancestors)
    elif isinstance(value, Mapping):
        ancestors = (*ancestors, (type_, path))
        known_fields = _fields(type_)
        for name, item in value.items():
            field = known_fields.get(name)
            if field is None:
                yield (*path, name), _hint(str(name), ancestors)
            elif field.type is not None:
                yield from _walk(item, field.type, (*path, name), ancestors)


@cache
def _fields(type_: _Type) -> dict[str, _Field]:
    """Return all valid fields of a type."""
    read = {field.encode_name: _field_info(field) for field in field_types(type_)}
    unread = dict.fromkeys(type_.unread_fields.split(), _Field())
    if type_ is EphemeralVolumeSource:
        read["volumeClaimTemplate"] = _Field(PersistentVolumeClaim)
    if "kind" in read and "metadata" in read:
        read[_STATUS] = _Field()
    return read | unread


def _field_info(field: FieldType) -> _Field:
    if field.container is ContainerKind.MAP or field.struct is OpaqueField:
        return _Field()
    struct, is_list = field.struct, field.container is ContainerKind.LIST
    return _Field(struct if struct is not None and issubclass(struct, KubeObject) else None, is_list=is_list)


def _hint(name: str, ancestors: tuple[tuple[_Type, FieldPath], ...]) -> str | None:
    """Suggest a similarly named sibling, or a field with this name elsewhere in the object."""
    siblings = _fields(ancestors[-1][0])
    if (typo_match := _closest(name, siblings, _TYPO_CUTOFF)) is not None:
        return f'did you mean "{typo_match}"?'
    locations = [
        (distance + len(field_path), ".".join((*_path_segments(path), *field_path)))
        for distance, (type_, path) in enumerate(reversed(ancestors))
        if (field_path := _path_to_field(name, type_)) is not None
    ]
    if locations:
        _, nearest = min(locations)
        return f"it belongs at {nearest}"
    similar = _closest(name, siblings, _SIMILARITY_CUTOFF)
    return None if similar is None else f'did you mean "{similar}"?'


def _closest(name: str, known_fields: Mapping[str, _Field], cutoff: float) -> str | None:
    from difflib import get_close_matches

    by_lower = {other.lower(): other for other in known_fields}
    close = get_close_matches(name.lower(), by_lower, n=1, cutoff=cutoff)
    return by_lower[close[0]] if close else None


def _path_to_field(name: str, top: _Type) -> tuple[str, ...] | None:
    """Return the shortest path from a type to a field with this name."""
    queue: deque[tuple[_Type, tuple[str, ...]]] = deque([(top, ())])
    seen = {top}
    while queue:
        type_, field_path = queue.popleft()
        for key, field in _fields(type_).items():
            if key == name:
                return (*field_path, name)
            if field.type is not None and field.type not in seen:
                seen.add(field.type)
                queue.append((field.type, (*field_path, f"{key}[]" if field.is_list else key)))
    return None


def _path_segments(path: FieldPath) -> Iterator[str]:
    """Return the segments of a path, with indices attached as in `containers[0]`."""
    for i, step in enumerate(path):
        if isinstance(step, str):
            position = path[i + 1] if i + 1 < len(path) else None
            yield f"{step}[{position}]" if isinstance(position, int) else step
