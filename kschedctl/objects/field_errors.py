"""Field error messages in apimachinery's wording. Callers prepend the field path."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from kschedctl.objects.go_semantics import quote

_GO_JSON_ESCAPES = str.maketrans({"<": r"\u003c", ">": r"\u003e", "&": r"\u0026"})
"""The extra characters that Go's JSON encoder escapes."""


def invalid_value(value: object, detail: str) -> str:
    """Format an `Invalid value` error. Strings are quoted, other values are JSON, and () is `null`."""
    if isinstance(value, str):
        formatted = quote(value)
    elif value == ():
        formatted = "null"
    else:
        formatted = _go_json(value)
    return f"Invalid value: {formatted}: {detail}"


def invalid_pointer(value: str, detail: str) -> str:
    """Format an `Invalid value` error for a `*string` field, which the API server prints as JSON."""
    return f"Invalid value: {_go_json(value)}: {detail}"


def _go_json(value: object) -> str:
    return msgspec.json.encode(value).decode().translate(_GO_JSON_ESCAPES)


def unsupported_value(value: str, supported: Sequence[str]) -> str:
    """Format an `Unsupported value` error, listing `supported` in the order given."""
    return f"Unsupported value: {quote(value)}: supported values: {', '.join(map(quote, supported))}"


def required_value(detail: str = "") -> str:
    """Format a `Required value` error."""
    return f"Required value: {detail}" if detail else "Required value"


def forbidden(detail: str) -> str:
    """Format a `Forbidden` error."""
    return f"Forbidden: {detail}"


def duplicate_value(value: str) -> str:
    """Format a `Duplicate value` error."""
    return f"Duplicate value: {quote(value)}"


def not_found(value: str, detail: str = "") -> str:
    """Format a `Not found` error."""
    return f"Not found: {quote(value)}: {detail}" if detail else f"Not found: {quote(value)}"


def too_long(limit: int) -> str:
    """Format a `Too long` error for a limit in bytes. The value is not shown."""
    return f"Too long: may not be more than {limit} bytes"


def too_many(count: int, limit: int) -> str:
    """Format a `Too many` error for a list."""
    return f"Too many: {count}: must have at most {limit} items"
