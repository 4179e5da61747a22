"""Resource quantities as exact decimals, matching apimachinery's `resource.Quantity`.

A quantity has two possible representations. The *small* one is an int64 mantissa with a power of ten, and the
*big* one is an unbounded decimal. They agree on ordinary values, but differ in overflow and in rounding
inexact negative numbers. Both are needed to match the scheduler on extreme values.
"""

from __future__ import annotations

import re
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from typing import Final

from msgspec import Struct
from msgspec.structs import force_setattr

from kschedctl.objects.go.semantics import INT64_MAX, INT64_MIN, clamp_int64, truncating_div, wrap_int64

FORMAT_ERROR: Final = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
SUFFIX_ERROR: Final = "unable to parse quantity's suffix"
NUMERIC_ERROR: Final = "unable to parse numeric part of quantity"


class QuantityError(ValueError):
    """A string is not a valid quantity. The message matches the API server's."""


class QuantityFormat(Enum):
    """The family of suffixes a quantity is printed with."""

    DECIMAL = "DecimalSI"
    BINARY = "BinarySI"
    EXPONENT = "DecimalExponent"


_DECIMAL_SUFFIXES = {
    "n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18,
}  # fmt: skip
_BINARY_SUFFIXES = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}
_DECIMAL_NAMES = {exponent: suffix for suffix, exponent in _DECIMAL_SUFFIXES.items()}
_BINARY_NAMES = ["", *_BINARY_SUFFIXES]

_NANO = -9
_MAX_INT64_DIGITS = 18
"""The number of digits that always fit in an int64."""
MAX_DIGITS: Final = 10_000
"""The maximum length of a quantity. The API server has no limit, but takes minutes on longer input."""
_MAX_EXPONENT = 1000
"""Larger exponents are clamped. They all overflow anyway, and computing 10^2147483647 would hang."""

# Possessive quantifiers (`*+`) prevent backtracking over digits that could match either number or suffix.
_QUANTITY_PATTERN = re.compile(r"([+-]?)([0-9]*+)(?:\.([0-9]*+))?([eEinumkKMGTP]*+[+-]?[0-9]*+)", re.ASCII)


class Quantity(Struct, frozen=True, eq=False):
    """An exact amount, `mantissa * 10^exponent`. Equality, ordering and hashing use the numeric value."""

    mantissa: int
    exponent: int
    family: QuantityFormat = QuantityFormat.DECIMAL
    is_big_decimal: bool = False
    """Whether apimachinery stores the quantity as an arbitrary-precision decimal."""
    text: str | None = None
    """The original string, if apimachinery would print it unchanged."""
    nano: int = 0
    """The exact value times 10^9, derived from the other fields."""

    def __post_init__(self) -> None:
        force_setattr(self, "nano", self.mantissa * 10 ** (self.exponent - _NANO))

    @property
    def is_zero(self) -> bool:
        """Whether the value is 0."""
        return self.mantissa == 0

    def value(self) -> int:
        """Return the value as int64, rounded up."""
        return self._scaled_value(0)

    def milli_value(self) -> int:
        """Return a thousand times the value as int64, rounded up."""
        return self._scaled_value(-3)

    def saturated_value(self, exponent: int = 0) -> int:
        """Return the value in units of 10^exponent, rounded away from zero and limited to the int64 range."""
        return clamp_int64(_divide_away_from_zero(self.nano, 10 ** (exponent - _NANO)))

    def _scaled_value(self, target_exponent: int) -> int:
        exponent_shift = self.exponent - target_exponent
        if self.is_big_decimal:
            return _scale_big(self.mantissa, exponent_shift)
        if exponent_shift >= 0:
            scaled_mantissa = _scale_up(self.mantissa, exponent_shift)
            return wrap_int64(scaled_mantissa if scaled_mantissa is not None else 0)
        return _divide_away_from_zero(self.mantissa, 10**-exponent_shift)

    def rounded_up_to_milli(self) -> Quantity:
        """Return the value rounded away from zero to a whole milli, as the API server stores it."""
        if self.exponent >= -3:
            return self
        mantissa = _divide_away_from_zero(self.mantissa, 10 ** (-3 - self.exponent))
        return Quantity(mantissa, -3, self.family, self.is_big_decimal)

    def __add__(self, other: Quantity) -> Quantity:
        quantity_format = other.family if self.is_zero else self.family
        if not self.is_big_decimal and not other.is_big_decimal:
            if other.is_zero:
                return Quantity(self.mantissa, self.exponent, quantity_format)
            if self.is_zero:
                return Quantity(other.mantissa, other.exponent, quantity_format)
            exponent = min(self.exponent, other.exponent)
            left = _scale_up_checked(self.mantissa, self.exponent - exponent)
            right = _scale_up_checked(other.mantissa, other.exponent - exponent)
            if left is not None and right is not None and INT64_MIN <= left + right <= INT64_MAX:
                return Quantity(left + right, exponent, quantity_format)
        exponent = min(self.exponent, other.exponent)
        mantissa = self.mantissa * 10 ** (self.exponent - exponent)
        mantissa += other.mantissa * 10 ** (other.exponent - exponent)
        return Quantity(mantissa, exponent, quantity_format, is_big_decimal=True)

    def __neg__(self) -> Quantity:
        return Quantity(-self.mantissa, self.exponent, self.family, self.is_big_decimal)

    def __sub__(self, other: Quantity) -> Quantity:
        return self + -other

    def __eq__(self, other: object) -> bool:
        return self.nano == other.nano if isinstance(other, Quantity) else NotImplemented

    def __ne__(self, other: object) -> bool:  # a Struct would compare by identity
        return not self == other

    def __lt__(self, other: Quantity) -> bool:
        return self.nano < other.nano

    def __le__(self, other: Quantity) -> bool:
        return self.nano <= other.nano

    def __hash__(self) -> int:
        return hash(self.nano)

    def __str__(self) -> str:
        return self.text or _canonical_string(self)

    def __repr__(self) -> str:
        return f"Quantity({str(self)!r})"


def _scale_up(mantissa: int, digits: int) -> int | None:
    """Return `mantissa * 10^digits` before wrapping, or None if apimachinery returns 0 on this overflow."""
    scaled_mantissa: int = mantissa * 10**digits
    if digits in (0, 1, 2, 3, 6, 9) or INT64_MIN <= scaled_mantissa <= INT64_MAX:
        return scaled_mantissa
    return None


def _scale_up_checked(mantissa: int, digits: int) -> int | None:
    scaled_mantissa: int = mantissa * 10**digits
    return scaled_mantissa if INT64_MIN <= scaled_mantissa <= INT64_MAX else None


def _divide_away_from_zero(mantissa: int, divisor: int) -> int:
    """Return the quotient, rounded away from zero."""
    quotient = (abs(mantissa) + divisor - 1) // divisor
    return quotient if mantissa >= 0 else -quotient


def _scale_big(mantissa: int, exponent_shift: int) -> int:
    if exponent_shift >= 0:
        return wrap_int64(mantissa * 10**exponent_shift)
    divisor = 10**-exponent_shift
    if INT64_MIN <= mantissa < INT64_MAX and -exponent_shift < 19:
        # The 64-bit path truncates and then adds one, which is off by one for negative numbers.
        quotient = truncating_div(mantissa, divisor)
        return quotient + 1 if mantissa != quotient * divisor else quotient
    quotient, remainder = divmod(mantissa, divisor)
    return wrap_int64(quotient + 1 if remainder else quotient)


ZERO: Final = Quantity(0, 0, text="0")


@lru_cache(maxsize=65536, typed=True)
def parse_quantity(raw_quantity: str | int | float, max_length: int = MAX_DIGITS) -> Quantity:
    """Parse a quantity from a JSON string or number.

    Raises:
        QuantityError: The value is malformed or longer than `max_length` characters.
    """
    quantity_text = raw_quantity.strip() if isinstance(raw_quantity, str) else _number_text(raw_quantity)
    if len(quantity_text) > max_length:
        raise QuantityError(f"quantities of more than {max_length:,} digits are not supported")
    match = _QUANTITY_PATTERN.fullmatch(quantity_text)
    if not quantity_text or match is None:
        raise QuantityError(FORMAT_ERROR)
    sign, integer_digits, fraction_digits, suffix = match.groups(default="")
    base, exponent, quantity_format = _interpret_suffix(suffix)
    digits = integer_digits.lstrip("0") or "0"
    is_negative = sign == "-"
    if base == 10:
        exponent10 = exponent - len(fraction_digits)
        mantissa10 = digits + fraction_digits
        if len(mantissa10) <= _MAX_INT64_DIGITS and exponent10 >= _NANO:
            is_canonical = exponent10 % 3 == 0 and not mantissa10.endswith("000") and mantissa10[0] != "0"
            kept_text = quantity_text if is_canonical else None
            return _int64_quantity(int(mantissa10), exponent10, quantity_format, is_negative, kept_text)
    elif not fraction_digits and 15 - len(digits) - exponent * 3 // 10 - 1 >= 0:
        is_canonical = int(digits) % 8 != 0
        kept_text = quantity_text if is_canonical else None
        return _int64_quantity(int(digits) << exponent, 0, quantity_format, is_negative, kept_text)
    if not integer_digits and not fraction_digits:
        raise QuantityError(NUMERIC_ERROR)
    magnitude = int(Decimal(digits + fraction_digits))
    return _big_decimal_quantity(magnitude, len(fraction_digits), base, exponent, quantity_format, is_negative)


def is_quantity(quantity_text: str | float) -> bool:
    """Return whether `parse_quantity` accepts a text."""
    try:
        parse_quantity(quantity_text)
    except QuantityError:
        return False
    return True


def _number_text(number: int | float) -> str:
    """Format a number as YAML-to-JSON conversion does."""
    if isinstance(number, int):
        return str(number)
    if 1e-6 <= abs(number) < 1e21 or number == 0:
        return format(Decimal(repr(number)).normalize(), "f")
    return repr(number)


def _interpret_suffix(suffix: str) -> tuple[int, int, QuantityFormat]:
    """Return the base, exponent and family of a suffix."""
    if suffix in _DECIMAL_SUFFIXES:
        return 10, _DECIMAL_SUFFIXES[suffix], QuantityFormat.DECIMAL
    if suffix in _BINARY_SUFFIXES:
        return 2, _BINARY_SUFFIXES[suffix], QuantityFormat.BINARY
    if suffix[0] in "eE" and re.fullmatch(r"[+-]?[0-9]{1,4000}", suffix[1:]):
        exponent = int(suffix[1:])
        if INT64_MIN <= exponent <= INT64_MAX:
            return 10, (exponent + 2**31) % 2**32 - 2**31, QuantityFormat.EXPONENT
    raise QuantityError(SUFFIX_ERROR)


def _int64_quantity(
    magnitude: int, exponent: int, quantity_format: QuantityFormat, is_negative: bool, quantity_text: str | None
) -> Quantity:
    mantissa = -magnitude if is_negative else magnitude
    return Quantity(mantissa, min(exponent, _MAX_EXPONENT), quantity_format, text=quantity_text)


def _big_decimal_quantity(
    magnitude: int, decimal_places: int, base: int, exponent: int, quantity_format: QuantityFormat, is_negative: bool
) -> Quantity:
    if not magnitude:
        return Quantity(0, 0, quantity_format, is_big_decimal=True)
    if base == 2:
        magnitude <<= exponent
        exponent = 0
    exponent_shift = min(exponent, _MAX_EXPONENT) - decimal_places - _NANO
    if exponent_shift >= 0:
        nano = magnitude * 10**exponent_shift
    elif -exponent_shift > len(str(Decimal(magnitude))) + 1:
        nano = 1
    else:
        nano = _divide_away_from_zero(magnitude, 10**-exponent_shift)
    nanos_per_unit = 10**9
    if quantity_format is QuantityFormat.BINARY and nano > INT64_MAX * nanos_per_unit:
        return Quantity(-INT64_MAX if is_negative else INT64_MAX, 0, quantity_format, is_big_decimal=True)
    if quantity_format is QuantityFormat.BINARY and nano < nanos_per_unit:
        quantity_format = QuantityFormat.DECIMAL
    return Quantity(-nano if is_negative else nano, _NANO, quantity_format, is_big_decimal=True)


def _canonical_string(quantity: Quantity) -> str:
    if quantity.is_zero:
        return "0"
    if quantity.family is QuantityFormat.BINARY and abs(quantity.nano) >= 1024 * 10**9 and quantity.nano % 10**9 == 0:
        return _canonical_binary(quantity.nano // 10**9)
    mantissa = quantity.mantissa
    exponent = quantity.exponent
    while mantissa % 10 == 0:
        mantissa //= 10
        exponent += 1
    mantissa *= 10 ** (exponent % 3)
    exponent -= exponent % 3
    if quantity.family is QuantityFormat.EXPONENT or exponent not in _DECIMAL_NAMES:
        return f"{_format_integer(mantissa)}e{exponent}" if exponent else _format_integer(mantissa)
    return f"{_format_integer(mantissa)}{_DECIMAL_NAMES[exponent]}"


def _canonical_binary(value: int) -> str:
    suffix_index = 0
    while value % 1024 == 0 and suffix_index < len(_BINARY_NAMES) - 1:
        value //= 1024
        suffix_index += 1
    return f"{_format_integer(value)}{_BINARY_NAMES[suffix_index]}"


def _format_integer(number: int) -> str:
    """Format an integer of any length. `str` rejects more than 4,300 digits."""
    return f"{Decimal(number):f}"
