"""Rules for a CronJob's schedule and time zone.

The API server parses schedules with robfig/cron, which unlike other parsers has no `L`, `#` or Sunday as 7.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.objects.go.semantics import parse_int, quote

_MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_WEEKDAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
_BOUNDS: Final = ((0, 59, ()), (0, 23, ()), (1, 31, ()), (1, 12, _MONTHS), (0, 6, _WEEKDAYS))
_DESCRIPTORS: Final = ("@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly")
_DURATION: Final = r"[-+]?(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+)"


def validate_schedule(schedule: Field, *, is_new: bool) -> Problems:
    """Follow upstream validateScheduleFormat. An existing CronJob may keep a time zone in its schedule."""
    if not schedule.text:
        yield schedule.required()
        return
    try:
        _parse(re.sub(r"^(CRON_)?TZ=\S* +", "", schedule.text))
    except ValueError as error:
        yield schedule.invalid(str(error))
    if is_new and "TZ" in schedule.text:
        yield schedule.invalid("cannot use TZ or CRON_TZ in schedule, use timeZone field instead")


def _parse(schedule: str) -> None:
    if schedule.startswith("@every "):
        if not re.fullmatch(_DURATION, duration := schedule.removeprefix("@every ")):
            raise ValueError(f"failed to parse duration {schedule}: time: invalid duration {quote(duration)}")
    elif schedule.startswith("@"):
        if schedule not in _DESCRIPTORS:
            raise ValueError(f"unrecognized descriptor: {schedule}")
    elif len(fields := schedule.split()) != len(_BOUNDS):
        raise ValueError(f"expected exactly 5 fields, found {len(fields)}: [{' '.join(fields)}]")
    else:
        for field, bounds in zip(fields, _BOUNDS, strict=True):
            for expression in filter(None, field.split(",")):
                _parse_range(expression, *bounds)


def _parse_range(expression: str, minimum: int, maximum: int, names: tuple[str, ...]) -> None:
    def parse_number(text: str, known_names: tuple[str, ...] = names) -> int:
        number = minimum + known_names.index(text.lower()) if text.lower() in known_names else parse_int(text)
        if number is None:
            raise ValueError(f"failed to parse int from {text}: strconv.Atoi: parsing {quote(text)}: invalid syntax")
        if number < 0:
            raise ValueError(f"negative number ({number}) not allowed: {text}")
        return number

    span, *steps = expression.split("/")
    ends = span.split("-")
    numbers = [minimum, maximum] if ends[0] in ("*", "?") else list(map(parse_number, ends))
    start = numbers[0]
    end = maximum if steps and len(numbers) == 1 else numbers[-1]
    for is_wrong, problem in (
        (len(numbers) > 2, "too many hyphens"),
        (len(steps) > 1, "too many slashes"),
        (start < minimum, f"beginning of range ({start}) below minimum ({minimum})"),
        (end > maximum, f"end of range ({end}) above maximum ({maximum})"),
        (start > end, f"beginning of range ({start}) beyond end of range ({end})"),
        (steps and parse_number(steps[0], ()) == 0, "step of range should be a positive number"),
    ):
        if is_wrong:
            raise ValueError(f"{problem}: {expression}")


def validate_time_zone(time_zone: Field) -> Problems:
    """Follow upstream validateTimeZone."""
    name = time_zone.text
    if time_zone.value == "":
        yield time_zone.invalid("timeZone must be nil or non-empty string")
    elif name.lower() == "local":
        yield time_zone.invalid("timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones")
    elif name and not _is_time_zone(name):
        yield time_zone.invalid(f"unknown time zone {name}")


def _is_time_zone(name: str) -> bool:
    """Look in the system's database, then in that of dateutil, as the former may be absent or lack aliases."""
    from zoneinfo import ZoneInfo

    with suppress(LookupError, ValueError, OSError):
        return bool(ZoneInfo(name))
    from dateutil.zoneinfo import get_zonefile_instance  # type: ignore[import-untyped]

    return name in get_zonefile_instance().zones
