"""Apply redaction rules recursively to an object."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, TypeVar, cast

import msgspec
from msgspec.structs import replace

from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.sources.parsing.field_types import FieldType, field_types
from kschedctl.sources.redaction.field_policy import FIELD_RULES, REFERENCES, unclassified_fields
from kschedctl.sources.redaction.values import RedactionScope, object_name

_S = TypeVar("_S", bound=msgspec.Struct)


Rule = Callable[[Any, RedactionScope], Any]
"""A function that replaces the names in a struct's own fields. Its nested structs are already rewritten."""


def rewrite(api_struct: _S, redaction_scope: RedactionScope, rules_by_type: dict[type, Rule]) -> _S:
    """Return the struct with the rules applied, innermost structs first."""
    rewritten_fields: dict[str, Any] = {
        field_name: _redact_strings(getattr(api_struct, field_name), redaction_scope)
        for field_name in unclassified_fields(type(api_struct))
    }
    for field_name, referenced_type in REFERENCES.get(type(api_struct), {}).items():
        if reference := getattr(api_struct, field_name):
            rewritten_fields[field_name] = object_name(KIND_BY_TYPE[referenced_type], reference, redaction_scope)
    for field_name, field_rule in FIELD_RULES.get(type(api_struct), {}).items():
        if isinstance(field_value := getattr(api_struct, field_name), tuple):
            rewritten_fields[field_name] = tuple(field_rule(member, redaction_scope) for member in field_value)
        elif field_value is not None:
            rewritten_fields[field_name] = field_rule(field_value, redaction_scope)
    for field in _struct_fields(type(api_struct)):
        if (field_value := getattr(api_struct, field.name)) is not None:
            rewritten_fields[field.name] = field.map_members(
                field_value, lambda member: rewrite(member, redaction_scope, rules_by_type)
            )
    if rewritten_fields:
        api_struct = replace(api_struct, **rewritten_fields)
    rule = rules_by_type.get(type(api_struct))
    return cast(_S, rule(api_struct, redaction_scope)) if rule else api_struct


def _redact_strings(field_value: Any, redaction_scope: RedactionScope) -> Any:
    """Replace the strings in a value and drop nested generic data."""
    match field_value:
        case str():
            return redaction_scope.names.text(field_value)
        case tuple():
            return tuple(_redact_strings(member, redaction_scope) for member in field_value)
        case dict():
            return {
                key: _redact_strings(member, redaction_scope)
                for key, member in field_value.items()
                if isinstance(member, str)
            }
        case _:
            return field_value


@cache
def _struct_fields(type_: type[msgspec.Struct]) -> tuple[FieldType, ...]:
    """Return the fields that hold structs, directly or in a container."""
    return tuple(field for field in field_types(type_) if field.struct is not None)
