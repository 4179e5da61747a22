"""Parse untrusted JSON, raising ValueError for every kind of failure."""

from __future__ import annotations

import json
import re
from typing import Any, Final

_SURROGATE: Final = re.compile("[\ud800-\udfff]")
_MAYBE_SURROGATE: Final = re.compile(rb"\\u[dD][89a-fA-F]|\xed[\xa0-\xbf]")
"""Matches bytes that may encode a lone surrogate."""


def parse_json(json_text: str | bytes) -> Any:
    """Parse JSON, replacing lone surrogates with U+FFFD as Go does.

    Raises:
        ValueError: The JSON is invalid or nested too deeply.
    """
    content = json_text.encode("utf-8", "surrogatepass") if isinstance(json_text, str) else json_text
    try:
        json_value = json.loads(content)
        return _replace_surrogates(json_value) if _MAYBE_SURROGATE.search(content) else json_value
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def _replace_surrogates(json_value: Any) -> Any:
    """Replace lone surrogates recursively."""
    match json_value:
        case str():
            return _SURROGATE.sub("\ufffd", json_value)
        case dict():
            return {_replace_surrogates(key): _replace_surrogates(nested) for key, nested in json_value.items()}
        case list():
            return [_replace_surrogates(nested) for nested in json_value]
        case _:
            return json_value
