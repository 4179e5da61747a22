"""Apply redaction rules recursively to an object."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, TypeVar, cast

import msgspec
from msgspec import inspect
from msgspec.structs import replace

from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.sources.redaction.field_policy import REFERENCES, unclassified_fields
from kschedctl.sources.redaction.values import RedactionScope, object_name

_S = TypeVar("_S", bound=msgspec.Struct)


Rule = Callable[[Any, RedactionScope], Any]
"""A function that replaces the names in a struct's own fields. Its nested structs are already rewritten."""


def rewrite(value: _S, scope: RedactionScope, rules: dict[type, Rule]) -> _S:
    """Return the struct with the rules applied, innermost structs first."""
    changes: dict[str, Any] = {
        name: _redact_strings(getattr(value, name), scope) for name in unclassified_fields(type(value))
    }
    for name, target in REFERENCES.get(type(value), {}).items():
        if reference := getattr(value, name):
            changes[name] = object_name(KIND_BY_TYPE[target], reference, scope)
    for name in _struct_fields(type(value)):
        child = getattr(value, name)
        if isinstance(child, tuple):
            changes[name] = tuple(rewrite(member, scope, rules) for member in child)
        elif isinstance(child, dict):
            changes[name] = {key: rewrite(member, scope, rules) for key, member in child.items()}
        elif child is not None:
            changes[name] = rewrite(child, scope, rules)
    if changes:
        value = replace(value, **changes)
    rule = rules.get(type(value))
    return cast(_S, rule(value, scope)) if rule else value


def _redact_strings(value: Any, scope: RedactionScope) -> Any:
    """Replace the strings in a value and drop nested generic data."""
    match value:
        case str():
            return scope.names.text(value)
        case tuple():
            return tuple(_redact_strings(member, scope) for member in value)
        case dict():
            return {
                key: _redact_strings(member, scope)
                for key, member in value.items()
                if isinstance(member, str)
            }
        case _:
            return value


@cache
def _struct_fields(type_: type[msgspec.Struct]) -> tuple[str, ...]:
    """Return the names of the fields that hold structs or tuples of structs."""
    info = inspect.type_info(type_)
    fields = info.fields if isinstance(info, inspect.StructType) else ()
    return tuple(field.name for field in fields if _holds_struct(field.type))


def _holds_struct(type_: inspect.Type) -> bool:
    match type_:
        case inspect.StructType():
            return True
        case inspect.VarTupleType():
            return _holds_struct(type_.item_type)
        case inspect.DictType():
            return _holds_struct(type_.value_type)
        case inspect.UnionType():
            return any(map(_holds_struct, type_.types))
        case _:
            return False
