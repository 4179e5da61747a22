"""The string formats of a CRD's schema, after kube-openapi's `strfmt`. The API server ignores any other name."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from datetime import date
from ipaddress import IPv4Address, IPv6Address
from itertools import cycle
from typing import Final

from kschedctl.control_plane.admission.validation.addresses import parse_cidr

_TIME: Final = re.compile(r"([01]\d|2[0-3]):[0-5]\d:[0-5]\d(.\d+)?(z|[+-]\d\d:\d\d)", re.ASCII)
_GO_DURATION: Final = re.compile(r"[-+]?(0|((\d+(\.\d*)?|\.\d+)(ns|[uµμ]s|ms|s|m|h))+)")
_WORDED_DURATION: Final = re.compile(
    r"\d\s*((ns|us|µs|ms|s|m|h|hr|d|w|wk)(?![a-zµ])|nano|micro|milli|sec|min|hour|day|week)", re.IGNORECASE
)
_HOST_CHARACTER: Final = r"[^\x00-#%-*,-/:;?@\[-\]_{}\x7f]"
"""A letter, a digit or a symbol, but no punctuation."""
_HOSTNAME: Final = re.compile(
    rf"{_HOST_CHARACTER}-?{_HOST_CHARACTER}*|({_HOST_CHARACTER}((-|{_HOST_CHARACTER})*{_HOST_CHARACTER})?\.)+[^\W\d_]{{2,}}"
)
_URI: Final = re.compile(r"\*|(?:[a-zA-Z][-+.a-zA-Z0-9]*:(?://(?P<host>[^/?]*))?|/)[^\x00-\x1f\x7f]*")
_HOST_AND_PORT: Final = re.compile(r"(.*@)?(\[.*\]|[^ :\\^`{|}]*)(:\d*)?")
_MAILBOX: Final = r'([^\s"(),:;<>@\[\\\].]+(\.[^\s"(),:;<>@\[\\\].]+)*|".+")@[^\s"(),:;<>@\\.]+(\.[^\s"(),:;<>@\\.]+)*'
_MAC: Final = re.compile(r"[0-9a-f]{2}([-:])([0-9a-f]{2}\1)+[0-9a-f]{2}|([0-9a-f]{4}\.)+[0-9a-f]{4}", re.IGNORECASE)
_CARD: Final = re.compile(
    r"4\d{12}(\d{3})?|5[1-5]\d{14}|(222[1-9]|22[3-9]\d|2[3-6]\d\d|27[01]\d|2720)\d{12}|6(011|5\d\d)\d{12}|3[47]\d{13}"
    r"|3(0[0-5]|[68]\d)\d{11}|(2131|1800|35\d{3})\d{11}|6[27]\d{14}"
)
_CHANNEL: Final = r"\s*(0|[1-9]\d?|1\d\d|2[0-4]\d|25[0-5])\s*"


def is_judged(name: str) -> bool:
    """Return whether the API server validates a format."""
    return name.replace("-", "") in _FORMATS


def has_format(text: str, name: str) -> bool:
    """Return whether the API server accepts a text for a format."""
    try:
        return not is_judged(name) or bool(_FORMATS[name.replace("-", "")](text))
    except ValueError:
        return False


def _pattern(pattern: str) -> Callable[[str], object]:
    return lambda text: re.fullmatch(pattern, text)


def _uuid(version: str = "[0-9a-f]", variant: str = "[0-9a-f]") -> Callable[[str], object]:
    groups = ("[0-9a-f]{8}", "[0-9a-f]{4}", version + "[0-9a-f]{3}", variant + "[0-9a-f]{3}", "[0-9a-f]{12}")
    return _pattern("(?i)" + "-?".join(groups))


def _is_date(text: str) -> bool:
    return bool(re.fullmatch(r"\d{4}-\d\d-\d\d", text) and date.fromisoformat(text.replace("0000", "2000")))


def _is_date_time(text: str) -> bool:
    day, time, *_ = text.lower().split("t")
    return _is_date(day) and bool(_TIME.fullmatch(time))


def _is_hostname(text: str) -> bool:
    is_short = len(text.encode()) <= 255 and all(len(label.encode()) <= 63 for label in text.split("."))
    return is_short and bool(_HOSTNAME.fullmatch(text))


def _is_uri(text: str) -> bool:
    match = _URI.fullmatch(text)
    return match is not None and bool(_HOST_AND_PORT.fullmatch(match["host"] or ""))


def _is_mac(text: str) -> bool:
    return bool(_MAC.fullmatch(text)) and len(re.sub("[-:.]", "", text)) in (12, 16, 40)


def _is_isbn10(text: str) -> bool:
    code = re.sub(r"[\s-]", "", text)
    digits = (10 if digit == "X" else int(digit) for digit in code)
    return bool(re.fullmatch(r"\d{9}[\dX]", code)) and sum(i * digit for i, digit in enumerate(digits, 1)) % 11 == 0


def _is_isbn13(text: str) -> bool:
    code = re.sub(r"[\s-]", "", text)
    weighted = (int(digit) * weight for digit, weight in zip(code, cycle((1, 3))))
    return bool(re.fullmatch(r"\d{13}", code)) and sum(weighted) % 10 == 0


def _is_card_number(text: str) -> bool:
    number = re.sub(r"\D", "", text)
    weighted = (int(digit) * weight for digit, weight in zip(reversed(number), cycle((1, 2))))
    return bool(_CARD.fullmatch(number)) and sum(sum(divmod(value, 10)) for value in weighted) % 10 == 0


_FORMATS: Final[Mapping[str, Callable[[str], object]]] = {
    "bsonobjectid": _pattern("[0-9a-fA-F]{24}"),
    "byte": _pattern(r"([A-Za-z0-9+/]{4})*[A-Za-z0-9+/]{2}(==|[A-Za-z0-9+/][A-Za-z0-9+/=])"),
    "cidr": parse_cidr,
    "creditcard": _is_card_number,
    "date": _is_date,
    "datetime": _is_date_time,
    "duration": lambda text: _GO_DURATION.fullmatch(text) or _WORDED_DURATION.search(text),
    "email": _pattern(rf"\s*({_MAILBOX}(\s*\(.*\))?|[^<]*<{_MAILBOX}>)\s*"),
    "hexcolor": _pattern("#?([0-9a-fA-F]{3}){1,2}"),
    "hostname": _is_hostname,
    "ipv4": lambda text: parse_cidr(f"{text}/32") and ("." in text or IPv4Address(text)),
    "ipv6": IPv6Address,
    "isbn": lambda text: _is_isbn10(text) or _is_isbn13(text),
    "isbn10": _is_isbn10,
    "isbn13": _is_isbn13,
    "mac": _is_mac,
    "rgbcolor": _pattern(rf"rgb\({_CHANNEL},{_CHANNEL},{_CHANNEL}\)"),
    "ssn": _pattern(r"\d{3}[- ]\d\d[- ]\d{4}"),
    "uri": _is_uri,
    "uuid": _uuid(),
    "uuid3": _uuid("3"),
    "uuid4": _uuid("4", "[89ab]"),
    "uuid5": _uuid("5", "[89ab]"),
}
"""By name without dashes. Each returns something false, or raises ValueError, for a text that is not in its format."""
