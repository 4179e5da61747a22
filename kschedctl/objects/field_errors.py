"""Field error messages in apimachinery's wording. Callers prepend the field path."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from kschedctl.objects.go.semantics import quote

REQUIRED_VALUE = "Required value"
NOT_FOUND = "Not found"
"""The API server starts each message with the type of its error."""

_GO_JSON_ESCAPES = str.maketrans({"<": r"\u003c", ">": r"\u003e", "&": r"\u0026"})
"""The extra characters that Go's JSON encoder escapes."""


def invalid_value(field_value: object, detail: str) -> str:
    """Format an `Invalid value` error. Strings are quoted, other values are JSON, and () is `null`."""
    if isinstance(field_value, str):
        formatted_value = quote(field_value)
    elif field_value == ():
        formatted_value = "null"
    else:
        formatted_value = go_json(field_value)
    return f"Invalid value: {formatted_value}: {detail}"


def invalid_pointer(field_value: str, detail: str) -> str:
    """Format an `Invalid value` error for a `*string` field, which the API server prints as JSON."""
    return f"Invalid value: {go_json(field_value)}: {detail}"


def go_json(field_value: object) -> str:
    """Encode a value like Go's `json.Marshal`."""
    return msgspec.json.encode(field_value).decode().translate(_GO_JSON_ESCAPES)


def unsupported_value(field_value: str, supported_values: Sequence[str]) -> str:
    """Format an `Unsupported value` error, listing `supported_values` in the order given."""
    return f"Unsupported value: {quote(field_value)}: supported values: {', '.join(map(quote, supported_values))}"


def required_value(detail: str = "") -> str:
    """Format a `Required value` error."""
    return f"{REQUIRED_VALUE}: {detail}" if detail else REQUIRED_VALUE


def forbidden(detail: str) -> str:
    """Format a `Forbidden` error."""
    return f"Forbidden: {detail}"


def duplicate_value(field_value: str) -> str:
    """Format a `Duplicate value` error."""
    return f"Duplicate value: {quote(field_value)}"


def not_found(field_value: str, detail: str = "") -> str:
    """Format a `Not found` error."""
    return f"{NOT_FOUND}: {quote(field_value)}: {detail}" if detail else f"{NOT_FOUND}: {quote(field_value)}"


def too_long(limit: int) -> str:
    """Format a `Too long` error for a limit in bytes. The value is not shown."""
    return f"Too long: may not be more than {limit} bytes"


def too_many(item_count: int, limit: int) -> str:
    """Format a `Too many` error for a list."""
    return f"Too many: {item_count}: must have at most {limit} items"
