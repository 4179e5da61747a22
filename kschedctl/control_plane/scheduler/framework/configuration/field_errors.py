"""Field errors, prefixed with their path: `<path>: <Kind>[: <value>][: <detail>]`."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects import field_errors as texts
from kschedctl.objects.name_validation import label_key_problems


def invalid(field_path: str, field_value: object, error_detail: str) -> str:
    """Return the text of an `Invalid value` error."""
    return f"{field_path}: {texts.invalid_value(field_value, error_detail)}"


def unsupported(field_path: str, field_value: str, supported_values: Sequence[str]) -> str:
    """Return the text of an `Unsupported value` error."""
    return f"{field_path}: {texts.unsupported_value(field_value, supported_values)}"


def required(field_path: str, error_detail: str = "") -> str:
    """Return the text of a `Required value` error."""
    return f"{field_path}: {texts.required_value(error_detail)}"


def duplicate(field_path: str, field_value: str) -> str:
    """Return the text of a `Duplicate value` error."""
    return f"{field_path}: {texts.duplicate_value(field_value)}"


def forbidden(field_path: str, error_detail: str) -> str:
    """Return the text of a `Forbidden` error."""
    return f"{field_path}: {texts.forbidden(error_detail)}"


def validate_label_name(field_path: str, field_value: str) -> list[str]:
    """Return the texts for a value that must be a label key, one for each rule it breaks."""
    return [invalid(field_path, field_value, problem) for problem in label_key_problems(field_value)]
