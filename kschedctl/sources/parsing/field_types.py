"""Inspect struct fields one level at a time, since a load uses few of the types."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from enum import Enum, auto
from functools import cache, reduce
from operator import or_
from types import UnionType
from typing import Any, Union, get_args, get_origin

from msgspec import Struct
from msgspec.structs import fields

_fields = cache(fields)  # it evaluates all annotations on each call


class ContainerKind(Enum):
    """The container type of a field."""

    LIST = auto()
    MAP = auto()


class FieldType(Struct, frozen=True):
    """A field of a struct.

    Attributes:
        name: The attribute name.
        encode_name: The JSON key.
        optional: Whether it can be None.
        container: The container type, or None for a single value.
        member: The type of the value or of the container's elements, without None.
    """

    name: str
    encode_name: str
    optional: bool
    container: ContainerKind | None
    member: Any

    @property
    def struct(self) -> type[Struct] | None:
        """The member type if it is a struct, otherwise None."""
        return self.member if isinstance(self.member, type) and issubclass(self.member, Struct) else None

    def map_members(self, field_value: Any, transform: Callable[[Any], Any]) -> Any:
        """Return a value of this field with `transform` applied to it, or to each element of its container."""
        if self.container is ContainerKind.LIST:
            return tuple(map(transform, field_value))
        if self.container is ContainerKind.MAP:
            return {key: transform(member) for key, member in field_value.items()}
        return transform(field_value)


def field_types(type_: type[Struct]) -> Iterator[FieldType]:
    """Yield the fields of a struct, in order."""
    for field in _fields(type_):
        is_optional, member_type = _without_null(field.type)
        container_kind = None
        if (generic_origin := get_origin(member_type)) in (tuple, list):
            container_kind = ContainerKind.LIST
            member_type = _without_null(get_args(member_type)[0])[1]
        elif generic_origin is dict:
            container_kind = ContainerKind.MAP
            member_type = _without_null(get_args(member_type)[1])[1]
        yield FieldType(field.name, field.encode_name, is_optional, container_kind, member_type)


def _without_null(type_: Any) -> tuple[bool, Any]:
    """Return whether a type is optional, and the type without None."""
    if get_origin(type_) not in (Union, UnionType):
        return False, type_
    non_null_types = tuple(union_member for union_member in get_args(type_) if union_member is not type(None))
    return len(non_null_types) < len(get_args(type_)), reduce(or_, non_null_types)
