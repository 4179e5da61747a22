"""Go's arithmetic and formatting. Use these helpers wherever Python's behavior differs."""

from __future__ import annotations

import math
import re

INT64_MAX = 2**63 - 1
INT64_MIN = -(2**63)

_DECIMAL = re.compile(r"[+-]?[0-9]+")
_MAX_DIGITS = len(str(INT64_MAX))
_ESCAPES = {
    "\a": "\\a",
    "\b": "\\b",
    "\f": "\\f",
    "\n": "\\n",
    "\r": "\\r",
    "\t": "\\t",
    "\v": "\\v",
    '"': '\\"',
    "\\": "\\\\",
}


def truncating_div(a: int, b: int) -> int:
    """Divide integers, truncating toward zero.

    Raises:
        ZeroDivisionError: `b` is 0.
    """
    quotient = abs(a) // abs(b)
    return quotient if (a < 0) == (b < 0) else -quotient


def round_half_away(x: float) -> int:
    """Return the nearest integer; a half goes away from zero (`math.Round`)."""
    integer_part = math.trunc(x)
    if abs(x - integer_part) >= 0.5:
        integer_part += 1 if x > 0 else -1
    return integer_part


def wrap_int64(x: int) -> int:
    """Wrap an integer to int64, as two's complement overflow does."""
    return (x + 2**63) % 2**64 - 2**63


def clamp_int64(x: int) -> int:
    """Limit an integer to the int64 range."""
    return min(max(x, INT64_MIN), INT64_MAX)


def float_to_int64(x: float) -> int:
    """Return a float as int64, truncated; one that does not fit gives the smallest int64, as on amd64."""
    integer_part = math.trunc(x)
    return integer_part if INT64_MIN <= integer_part <= INT64_MAX else INT64_MIN


def parse_int(text: str, bits: int = 64) -> int | None:
    """Parse a decimal integer like `strconv.ParseInt`. Return None if it is malformed or out of range.

    Input of any length is safe.
    """
    if not _DECIMAL.fullmatch(text):
        return None
    digits = text.lstrip("+-").lstrip("0")
    if len(digits) > _MAX_DIGITS:
        return None
    parsed_integer = int(digits or "0") * (-1 if text[0] == "-" else 1)
    return parsed_integer if -(1 << bits - 1) <= parsed_integer < 1 << bits - 1 else None


def quote(text: str) -> str:
    """Quote a string like Go's `%q`."""
    return (
        '"'
        + "".join(
            _ESCAPES.get(character) or (character if character.isprintable() else _escaped(character))
            for character in text
        )
        + '"'
    )


def unquote(literal: str) -> str:
    """Read a string that `quote` or Go's JSON encoder has written. An unknown escape stays as it is."""
    escape = r'\\(?:[abfnrtv"\\]|x[0-9a-f]{2}|u(?!d[89a-f])[0-9a-f]{4}|U(?!0000)00(?:0[0-9a-f]|10)[0-9a-f]{4})'
    return re.sub(escape, lambda match: match[0].encode().decode("unicode_escape"), literal[1:-1])


def _escaped(char: str) -> str:
    code_point = ord(char)
    if code_point < 0x80:
        return f"\\x{code_point:02x}"
    return f"\\u{code_point:04x}" if code_point < 0x10000 else f"\\U{code_point:08x}"
