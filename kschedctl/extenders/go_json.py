"""JSON decoding that mimics Go: case-insensitive keys, trailing data ignored, and Go's error messages."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final

from kschedctl.extenders.transport import ExtenderCallError
from kschedctl.objects.go_semantics import INT64_MAX, INT64_MIN

_JSON: Final = json.JSONDecoder()
_WHITESPACE: Final = " \t\r\n"
_JSON_TYPE_NAMES: Final[Mapping[type, str]] = {
    dict: "object",
    list: "array",
    str: "string",
    bool: "bool",
    int: "number",
    float: "number",
}


def decode_first_value(body: bytes) -> Any:
    """Decode the first JSON value and ignore the rest. Raise CallError if it is missing or malformed."""
    text = body.decode(errors="replace").lstrip(_WHITESPACE)
    if not text:
        raise ExtenderCallError("EOF")
    try:
        return _JSON.raw_decode(text)[0]
    except json.JSONDecodeError as error:
        position = error.pos + len(text[error.pos :]) - len(text[error.pos :].lstrip(_WHITESPACE))
        if position >= len(text) or error.msg.startswith("Unterminated"):
            raise ExtenderCallError("unexpected EOF") from None
        raise ExtenderCallError(f"invalid character {text[position]!r} in the reply: {error.msg}") from None
    except RecursionError:
        raise ExtenderCallError("exceeded max depth") from None


def expect_type(value: Any, expected_type: type, go_type: str) -> Any:
    """Return `value` if it is None or of type `expected_type`. Otherwise raise CallError."""
    if value is None or type(value) is expected_type:
        return value
    raise ExtenderCallError(
        f"json: cannot unmarshal {_JSON_TYPE_NAMES[type(value)]} into Go value of type {go_type}"
    )


def get_field(
    value: Mapping[str, Any], name: str, expected_type: type, struct_name: str, go_type: str
) -> Any:
    """Look up a field case-insensitively. The last non-null match wins, and None means absent.

    Raises:
        CallError: The value has the wrong type.
    """
    lower_name, match = name.lower(), None
    for key, item in value.items():
        if key.lower() == lower_name and item is not None:
            match = item
    fits_int64 = type(match) is not int or INT64_MIN <= match <= INT64_MAX
    if match is None or (type(match) is expected_type and fits_int64):
        return match
    target = f"Go struct field {struct_name}.{name} of type {go_type}"
    raise ExtenderCallError(f"json: cannot unmarshal {_JSON_TYPE_NAMES[type(match)]} into {target}")
