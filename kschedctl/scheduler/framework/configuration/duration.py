"""Go durations such as `1m30s`: parsed from a configuration and printed as kube-scheduler prints them."""

from __future__ import annotations

import re
from decimal import Decimal
from typing import Final

from kschedctl.objects.go_semantics import INT64_MAX, quote

_NANOSECONDS_PER_UNIT: Final = {
    "ns": 1,
    "us": 10**3,
    "µs": 10**3,
    "μs": 10**3,
    "ms": 10**6,
    "s": 10**9,
    "m": 60 * 10**9,
    "h": 3600 * 10**9,
}
_NUMBER_AND_UNIT = re.compile(r"([0-9]*\.?[0-9]*)([^0-9.]*)")


class Duration(int):
    """A duration in nanoseconds, formatted as in Go."""

    __slots__ = ()

    @classmethod
    def from_seconds(cls, seconds: int) -> Duration:
        """Return the duration of whole seconds."""
        return cls(seconds * 10**9)

    def __str__(self) -> str:
        """Format like Go: `10s`, `1m30s`, `1h0m0s`, `1.5ms`, `0s`."""
        sign, magnitude = ("-" if self < 0 else ""), abs(int(self))
        if magnitude < 10**9:
            unit = next(u for u in ("s", "ns", "µs", "ms") if _is_printed_in_unit(u, magnitude))
            return f"{sign}{_format_decimal(magnitude, _NANOSECONDS_PER_UNIT[unit])}{unit}"
        minutes, nanoseconds = divmod(magnitude, _NANOSECONDS_PER_UNIT["m"])
        hours, minutes = divmod(minutes, 60)
        text = f"{_format_decimal(nanoseconds, _NANOSECONDS_PER_UNIT['s'])}s"
        if hours or minutes:
            text = f"{minutes}m{text}"
        return f"{sign}{hours}h{text}" if hours else f"{sign}{text}"


def parse_duration(text: str) -> Duration:
    """Return the duration written in Go's form: signed decimal numbers, each with a unit.

    Raises:
        ValueError: Not a duration; the text is Go's.
    """
    sign = -1 if text.startswith("-") else 1
    rest = text[1:] if text[:1] in ("-", "+") else text
    if rest == "0":
        return Duration(0)
    if not rest:
        raise ValueError(f"time: invalid duration {quote(text)}")
    total = 0
    while rest:
        part = _NUMBER_AND_UNIT.match(rest)
        if part is None or not part[1].strip("."):
            raise ValueError(f"time: invalid duration {quote(text)}")
        if not part[2]:
            raise ValueError(f"time: missing unit in duration {quote(text)}")
        if part[2] not in _NANOSECONDS_PER_UNIT:
            raise ValueError(f"time: unknown unit {quote(part[2])} in duration {quote(text)}")
        total += int(Decimal(part[1]) * _NANOSECONDS_PER_UNIT[part[2]])
        rest = rest[part.end() :]
    if total > INT64_MAX:
        raise ValueError(f"time: invalid duration {quote(text)}")
    return Duration(sign * total)


def _is_printed_in_unit(unit: str, nanoseconds: int) -> bool:
    """Return whether a duration below a second is printed in this unit; zero is printed in seconds."""
    if unit == "s":
        return nanoseconds == 0
    return 0 < nanoseconds < _NANOSECONDS_PER_UNIT[unit] * 1000


def _format_decimal(nanoseconds: int, unit: int) -> str:
    whole, fraction = divmod(nanoseconds, unit)
    digits = f"{fraction:0{len(str(unit)) - 1}d}".rstrip("0") if unit > 1 else ""
    return f"{whole}.{digits}" if digits else str(whole)
