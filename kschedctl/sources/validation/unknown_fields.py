"""Find misspelled or misplaced fields in manifests.

Decoding ignores undeclared fields, so a typo would silently change the pod. The API server rejects such a manifest;
kschedctl warns.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from functools import cache
from typing import Any, Final

from msgspec import Struct

from kschedctl.errors import Place
from kschedctl.objects.meta import KubeObject, OpaqueField
from kschedctl.objects.node import Node, NodeStatus
from kschedctl.objects.pod_volumes import EphemeralVolumeSource
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.sources.parsing.field_types import ContainerKind, FieldType, field_types
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.pasted_text import odd_space_in

_Type = type[KubeObject]

_STATUS: Final = "status"
"""Not checked, because controllers of any version write it. That of a Node is, because people type it."""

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


def unknown_fields(raw_object: Any, type_: _Type) -> Iterator[tuple[FieldPath, str | None]]:
    """Yield the path of each field that the type does not define, with a suggested correction if there is one."""
    if not _has_only_known_fields(raw_object, type_):
        yield from _find_unknown_fields(raw_object, type_, (), ())


def unknown_field_text(raw_object: Any, type_: _Type) -> str | None:
    """Describe the first unknown field, for callers that treat it as an error."""
    for path, hint in unknown_fields(raw_object, type_):
        return f"{path_text(path)}: unknown field" + (f"; {hint}" if hint else "")
    return None


def _has_only_known_fields(raw_value: Any, type_: _Type) -> bool:
    """Return whether the type defines all of these fields. This fast pass does not track field paths."""
    if isinstance(raw_value, dict):
        known_fields = _known_fields_of(type_)
        for field_name, nested_value in raw_value.items():
            field = known_fields.get(field_name)
            if field is None or (field.type is not None and not _has_only_known_fields(nested_value, field.type)):
                return False
        return True
    if isinstance(raw_value, list):
        return all(_has_only_known_fields(nested_value, type_) for nested_value in raw_value)
    return not isinstance(raw_value, Mapping)


def _find_unknown_fields(
    raw_value: Any, type_: _Type, path: FieldPath, ancestors: tuple[tuple[_Type, FieldPath], ...]
) -> Iterator[tuple[FieldPath, str | None]]:
    """Walk data and its type in parallel. `ancestors` holds the enclosing types and their paths, outermost first."""
    if isinstance(raw_value, list):
        for i, nested_value in enumerate(raw_value):
            yield from _find_unknown_fields(nested_value, type_, (*path, i), ancestors)
    elif isinstance(raw_value, Mapping):
        ancestors = (*ancestors, (type_, path))
        known_fields = _known_fields_of(type_)
        for field_name, nested_value in raw_value.items():
            field = known_fields.get(field_name)
            if field is None:
                hint = _unknown_field_hint(str(field_name), ancestors)
                if hint or type_ is not NodeStatus:  # a newer kubelet may report more
                    yield (*path, field_name), hint
            elif field.type is not None:
                yield from _find_unknown_fields(nested_value, field.type, (*path, field_name), ancestors)


@cache
def _known_fields_of(type_: _Type) -> dict[str, _Field]:
    """Return all valid fields of a type."""
    decoded_fields = {field.encode_name: _field_info(field) for field in field_types(type_)}
    ignored_fields = dict.fromkeys(type_.unread_fields.split(), _Field())
    if type_ is EphemeralVolumeSource:
        decoded_fields["volumeClaimTemplate"] = _Field(PersistentVolumeClaim)
    if "kind" in decoded_fields and "metadata" in decoded_fields:
        decoded_fields[_STATUS] = _Field(NodeStatus if type_ is Node else None)
    if type_ is NodeStatus:  # its parts declare only what is read
        decoded_fields = dict.fromkeys(decoded_fields, _Field())
    return decoded_fields | ignored_fields


def _field_info(field: FieldType) -> _Field:
    if field.container is ContainerKind.MAP or (field.struct and issubclass(field.struct, OpaqueField)):
        return _Field()
    struct = field.struct
    is_list = field.container is ContainerKind.LIST
    return _Field(struct if struct is not None and issubclass(struct, KubeObject) else None, is_list=is_list)


def _unknown_field_hint(field_name: str, ancestors: tuple[tuple[_Type, FieldPath], ...]) -> str | None:
    """Suggest a similarly named sibling, or a field with this name elsewhere in the object."""
    if odd_space := odd_space_in(field_name):
        return f"it has {odd_space}, so type its spaces again"
    sibling_fields = _known_fields_of(ancestors[-1][0])
    if (typo_match := _closest_field_name(field_name, sibling_fields, _TYPO_CUTOFF)) is not None:
        return f'did you mean "{typo_match}"?'
    locations = [
        (distance + len(field_path), ".".join((*_path_segments(path), *field_path)))
        for distance, (type_, path) in enumerate(reversed(ancestors))
        if (field_path := _path_to_field(field_name, type_)) is not None
    ]
    if locations:
        _, nearest_location = min(locations)
        return f"it belongs at {nearest_location}"
    similar_name = _closest_field_name(field_name, sibling_fields, _SIMILARITY_CUTOFF)
    return None if similar_name is None else f'did you mean "{similar_name}"?'


def _closest_field_name(field_name: str, known_fields: Mapping[str, _Field], cutoff: float) -> str | None:
    names_by_lowercase = {known_name.lower(): known_name for known_name in known_fields}
    close_matches = get_close_matches(field_name.lower(), names_by_lowercase, n=1, cutoff=cutoff)
    return names_by_lowercase[close_matches[0]] if close_matches else None


def _path_to_field(field_name: str, root_type: _Type) -> tuple[str, ...] | None:
    """Return the shortest path from a type to a field with this name."""
    queue: deque[tuple[_Type, tuple[str, ...]]] = deque([(root_type, ())])
    visited_types = {root_type}
    while queue:
        type_, field_path = queue.popleft()
        for key, field in _known_fields_of(type_).items():
            if key == field_name:
                return (*field_path, field_name)
            if field.type is not None and field.type not in visited_types:
                visited_types.add(field.type)
                queue.append((field.type, (*field_path, f"{key}[]" if field.is_list else key)))
    return None


def _path_segments(path: FieldPath) -> Iterator[str]:
    """Return the segments of a path, with indices attached as in `containers[0]`."""
    for i, path_segment in enumerate(path):
        if isinstance(path_segment, str):
            next_segment = path[i + 1] if i + 1 < len(path) else None
            yield f"{path_segment}[{next_segment}]" if isinstance(next_segment, int) else path_segment
