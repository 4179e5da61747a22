"""Go durations such as `1m30s`: parsed from a configuration and printed as kube-scheduler prints them."""

from __future__ import annotations

import re
from decimal import Decimal
from typing import Final

from kschedctl.objects.go.semantics import INT64_MAX, quote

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
        sign = "-" if self < 0 else ""
        abs_nanoseconds = abs(int(self))
        if abs_nanoseconds < 10**9:
            unit = next(name for name in ("s", "ns", "µs", "ms") if _is_printed_in_unit(name, abs_nanoseconds))
            return f"{sign}{_format_decimal(abs_nanoseconds, _NANOSECONDS_PER_UNIT[unit])}{unit}"
        minutes, nanoseconds = divmod(abs_nanoseconds, _NANOSECONDS_PER_UNIT["m"])
        hours, minutes = divmod(minutes, 60)
        duration_text = f"{_format_decimal(nanoseconds, _NANOSECONDS_PER_UNIT['s'])}s"
        if hours or minutes:
            duration_text = f"{minutes}m{duration_text}"
        return f"{sign}{hours}h{duration_text}" if hours else f"{sign}{duration_text}"


def parse_duration(duration_text: str) -> Duration:
    """Return the duration written in Go's form: signed decimal numbers, each with a unit.

    Raises:
        ValueError: Not a duration; the text is Go's.
    """
    sign = -1 if duration_text.startswith("-") else 1
    unparsed_text = duration_text[1:] if duration_text[:1] in ("-", "+") else duration_text
    if unparsed_text == "0":
        return Duration(0)
    if not unparsed_text:
        raise ValueError(f"time: invalid duration {quote(duration_text)}")
    total_nanoseconds = 0
    while unparsed_text:
        number_and_unit = _NUMBER_AND_UNIT.match(unparsed_text)
        if number_and_unit is None or not number_and_unit[1].strip("."):
            raise ValueError(f"time: invalid duration {quote(duration_text)}")
        if not number_and_unit[2]:
            raise ValueError(f"time: missing unit in duration {quote(duration_text)}")
        if number_and_unit[2] not in _NANOSECONDS_PER_UNIT:
            raise ValueError(f"time: unknown unit {quote(number_and_unit[2])} in duration {quote(duration_text)}")
        total_nanoseconds += int(Decimal(number_and_unit[1]) * _NANOSECONDS_PER_UNIT[number_and_unit[2]])
        unparsed_text = unparsed_text[number_and_unit.end() :]
    if total_nanoseconds > INT64_MAX:
        raise ValueError(f"time: invalid duration {quote(duration_text)}")
    return Duration(sign * total_nanoseconds)


def _is_printed_in_unit(unit: str, nanoseconds: int) -> bool:
    """Return whether a duration below a second is printed in this unit; zero is printed in seconds."""
    if unit == "s":
        return nanoseconds == 0
    return 0 < nanoseconds < _NANOSECONDS_PER_UNIT[unit] * 1000


def _format_decimal(nanoseconds: int, unit: int) -> str:
    whole_units, fraction = divmod(nanoseconds, unit)
    fraction_digits = f"{fraction:0{len(str(unit)) - 1}d}".rstrip("0") if unit > 1 else ""
    return f"{whole_units}.{fraction_digits}" if fraction_digits else str(whole_units)
