"""Apply redaction rules recursively to an object."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, TypeVar, cast

import msgspec
from msgspec import inspect
from msgspec.structs import replace

from kschedctl.objects.kinds import BY_TYPE
from kschedctl.sources.redaction.harmless import REFERENCES, opaque_fields
from kschedctl.sources.redaction.values import Scope, object_name

_S = TypeVar("_S", bound=msgspec.Struct)


Rule = Callable[[Any, Scope], Any]
"""A function that replaces the names in a struct's own fields. Its nested structs are already rewritten."""


def rewrite(value: _S, scope: Scope, rules: dict[type, Rule]) -> _S:
    """Return the struct with the rules applied, innermost structs first."""
    changes: dict[str, Any] = {
        name: _opaque(getattr(value, name), scope) for name in opaque_fields(type(value))
    }
    for name, target in REFERENCES.get(type(value), {}).items():
        if reference := getattr(value, name):
            changes[name] = object_name(BY_TYPE[target], reference, scope)
    for name in _nested(type(value)):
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


def _opaque(value: Any, scope: Scope) -> Any:
    """Replace the strings in a value and drop nested generic data."""
    match value:
        case str():
            return scope.names.text(value)
        case tuple():
            return tuple(_opaque(member, scope) for member in value)
        case dict():
            return {key: _opaque(member, scope) for key, member in value.items() if isinstance(member, str)}
        case _:
            return value


@cache
def _nested(type_: type[msgspec.Struct]) -> tuple[str, ...]:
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
