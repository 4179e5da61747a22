"""Values that a pipeline may still replace. They are not judged."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum, validate_optional_enum
from kschedctl.sources.parsing.untyped_data import scalars_in

_PLACEHOLDER: Final = re.compile(r"[$%<{\[]|__|(?<![a-zA-Z])[A-Z]{3}")
"""A variable, an encrypted value or a word in capitals."""


def is_placeholder(text: str) -> bool:
    """Return whether a pipeline may still replace a part of a text."""
    return _PLACEHOLDER.search(text) is not None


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
