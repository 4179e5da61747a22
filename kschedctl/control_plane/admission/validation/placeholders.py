"""Values that a pipeline may still replace. They are not judged."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum, validate_optional_enum
from kschedctl.sources.parsing.placeholder_text import is_placeholder
from kschedctl.sources.parsing.untyped_data import scalars_in

MAY_BE_REPLACED: Final = "it is valid only if a pipeline replaces the word in capitals"
_CAPITALS: Final = re.compile(r"(?<![a-zA-Z])[A-Z]{3}[A-Z0-9]*(?:_[A-Z0-9]+)*")
_API_WORDS: Final = re.compile("TCP|UDP|SCTP|ICMP|HTTPS?2?|GRPC|TLS|FQDN|CREATE|UPDATE|PATCH|DELETE|CONNECT")
"""Protocols and operations are written in capitals, whether or not a field allows them."""


def with_marked_capitals(value: Any, only_in: Any = ...) -> Any:
    """Return data in which each word in capitals, such as `DOMAIN`, looks like the variable that it may be.

    With `only_in`, a text is marked only if those data have it in the same place. Of a key, only a prefix is marked.
    """
    if isinstance(value, dict):
        return {
            with_marked_capitals(key) if "/" in str(key) else key: with_marked_capitals(member, _part(only_in, key))
            for key, member in value.items()
        }
    if isinstance(value, list):
        return [with_marked_capitals(item, _part(only_in, index)) for index, item in enumerate(value)]
    if not isinstance(value, str) or only_in not in (..., value):
        return value
    return _CAPITALS.sub(lambda word: word[0] if _API_WORDS.fullmatch(word[0]) else f"${{{word[0]}}}", value)


def _part(data: Any, key: Any) -> Any:
    if isinstance(data, list):
        return data[key] if isinstance(key, int) and key < len(data) else None
    return data.get(key) if isinstance(data, dict) else data if data is ... else None


def unless_placeholder(validate: Callable[[Field], Problems], field: Field) -> Problems:
    """Validate a field whose value is final, with all its parts."""
    parts = scalars_in(field.value) if isinstance(field.value, dict | list) else ()
    if not (is_placeholder(field.text) or any(is_placeholder(f"{path[-1]} {value}") for path, value in parts)):
        yield from validate(field)


def validate_optional(validate: Callable[[Field], Problems], field: Field) -> Problems:
    """Validate a field whose value is final, and not its zero value."""
    if field.value:
        yield from unless_placeholder(validate, field)


def validate_explicit(validate: Callable[[Field], Problems], field: Field) -> Problems:
    """Validate a field that is a pointer in Go, so that an empty value does not select its default."""
    if field.is_set:
        yield from unless_placeholder(validate, field)


def validate_present(validate: Callable[[Field], Problems], field: Field) -> Problems:
    """Check that a text is not empty, and validate it if it is final."""
    yield from unless_placeholder(validate, field) if field.text else [field.required()]


def validate_explicit_choice(field: Field, *choices: str) -> Problems:
    """Check that a field is unset, a placeholder or one of some values."""
    return unless_placeholder(lambda literal: validate_enum(literal, choices), field)


def validate_required_choice(field: Field, *choices: str) -> Problems:
    """Check that a field is a placeholder or one of some values."""
    yield from validate_choice(field, *choices) if field.text else [field.required(choices=choices)]


def validate_choice(field: Field, *choices: str) -> Problems:
    """Check that a field is empty, a placeholder or one of some values."""
    return unless_placeholder(lambda literal: validate_optional_enum(literal, choices), field)


def literal_entries(entries: Field) -> Field:
    """Return a map without the entries that have a placeholder."""
    pairs = entries.mapping.items()
    return entries.with_value({key: text for key, text in pairs if not is_placeholder(f"{key} {text}")})
