"""Decode the text of a file. Windows tools write UTF-16, or UTF-8 with a byte order mark."""

from __future__ import annotations

import json


def decode_text(content: bytes, errors: str = "strict") -> str:
    """Return the text without its byte order mark. `errors` is passed to `bytes.decode`."""
    return content.decode(json.detect_encoding(content), errors)


def has_byte_order_mark(first_bytes: bytes) -> bool:
    """Return whether a file starts with a mark. Without one it is UTF-8, or binary data that resembles UTF-16."""
    return json.detect_encoding(first_bytes) in ("utf-8-sig", "utf-16", "utf-32")
