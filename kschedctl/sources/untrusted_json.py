"""Parse untrusted JSON, raising ValueError for every kind of failure."""

from __future__ import annotations

import json
import re
from typing import Any, Final

_SURROGATE: Final = re.compile("[\ud800-\udfff]")
_MAYBE_SURROGATE: Final = re.compile(rb"\\u[dD][89a-fA-F]|\xed[\xa0-\xbf]")
"""Matches bytes that may encode a lone surrogate."""


def parse_json(text: str | bytes) -> Any:
    """Parse JSON, replacing lone surrogates with U+FFFD as Go does.

    Raises:
        ValueError: The JSON is invalid or nested too deeply.
    """
    content = text.encode("utf-8", "surrogatepass") if isinstance(text, str) else text
    try:
        value = json.loads(content)
        return _replace_surrogates(value) if _MAYBE_SURROGATE.search(content) else value
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def _replace_surrogates(value: Any) -> Any:
    """Replace lone surrogates recursively."""
    match value:
        case str():
            return _SURROGATE.sub("\ufffd", value)
        case dict():
            return {_replace_surrogates(key): _replace_surrogates(item) for key, item in value.items()}
        case list():
            return [_replace_surrogates(item) for item in value]
        case _:
            return value
