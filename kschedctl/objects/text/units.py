"""Human-readable resource amounts, such as `1200m` of cpu or `3.5Gi` of memory."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from decimal import Decimal
from functools import lru_cache
from typing import Final

from kschedctl.objects.quantity import Quantity, parse_quantity

_BINARY_SUFFIXES: Final = ("", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei")
_BYTE_RESOURCES: Final = frozenset(("memory", "ephemeral-storage", "storage"))
_SCIENTIFIC_THRESHOLD: Final = 10**30
"""Larger amounts use scientific notation. Their digits are unreadable, and a float overflows at 10**308."""
_MANY_MILLICORES: Final = 100_000
"""From here, a total has three digits without its fraction."""
CLASS_STORAGE_PREFIX: Final = "storage of class "
"""The pseudo-resource prefix for a StorageClass's provisioning capacity. The class name follows it."""
ATTACHMENTS_PREFIX: Final = "attachments of "
"""The pseudo-resource prefix for a CSI driver's volume attachments."""
_BYTE_RESOURCE_PREFIXES: Final = ("hugepages-", CLASS_STORAGE_PREFIX)


def format_resource_amount(resource: str, amount: int) -> str:
    """Format an amount given in scheduler units (millicores for cpu, whole units otherwise)."""
    return _format_in_unit(resource, amount, 0)


def format_total(resource: str, amount: int) -> str:
    """Format the size of a node or pool as people say it: 212 or 3.5 cpu. Cores are rounded to three digits."""
    if resource != "cpu" or not 1000 <= abs(amount) < _SCIENTIFIC_THRESHOLD:
        return format_resource_amount(resource, amount)
    return f"{amount / 1000:.0f}" if abs(amount) >= _MANY_MILLICORES else f"{amount / 1000:.3g}"


def format_sums(resource: str, amounts: Sequence[int]) -> list[str]:
    """Format sums over nodes or pods that appear together. From 1 cpu, they have no `m`: `2.4`, `5152`.

    Different amounts never look equal. The texts are rounded, so they do not suit a value that a user must set.
    """
    if resource != "cpu" or not 1000 <= max(map(abs, amounts)) < _SCIENTIFIC_THRESHOLD:
        return format_distinct_amounts(resource, amounts)
    rounded_texts = [format_total(resource, amount) for amount in amounts]
    if len(set(rounded_texts)) == len(set(amounts)):
        return rounded_texts
    return [f"{Decimal(amount) / 1000:f}" for amount in amounts]


def format_sums_with_units(resource: str, amounts: Sequence[int]) -> list[str]:
    """Like `format_sums`, for a sentence in which the resource's name does not follow the amount."""
    texts = format_sums(resource, amounts)
    if resource != "cpu":
        return texts
    return [f"{text} cpu" for text in texts]


def format_sum(resource: str, amount: int) -> str:
    """Format one sum over nodes or pods; see `format_sums`."""
    return format_sums(resource, [amount])[0]


def format_quantity(resource: str, quantity: Quantity | str | float) -> str:
    """Format an exact quantity of a resource or quota key. Only cpu changes, to the unit of all other cpu figures."""
    if resource not in ("cpu", "requests.cpu", "limits.cpu"):
        return str(quantity)
    parsed_quantity = quantity if isinstance(quantity, Quantity) else parse_quantity(quantity)
    return format_resource_amount("cpu", -(-parsed_quantity.nano // 10**6))


def format_distinct_amounts(resource: str, amounts: Iterable[int]) -> list[str]:
    """Format amounts that appear together, so that different amounts never look equal.

    Amounts that would round to the same text use smaller units, down to bytes: `7168Mi` and `7167Mi` instead
    of `7Gi` twice. Equal amounts always get equal text.
    """
    amount_list = list(amounts)
    default_texts = [_format_in_unit(resource, amount, 0) for amount in amount_list]
    if len(set(default_texts)) == len(set(amount_list)):
        return default_texts
    extra_precision = dict.fromkeys(amount_list, 0)
    while True:
        text_by_amount = {amount: _format_in_unit(resource, amount, step) for amount, step in extra_precision.items()}
        text_counts = Counter(text_by_amount.values())
        colliding_amounts = [amount for amount, text in text_by_amount.items() if text_counts[text] > 1]
        if not colliding_amounts:
            return [text_by_amount[amount] for amount in amount_list]
        for amount in colliding_amounts:
            extra_precision[amount] += 1


def format_request(resource: str, amount: int, *others: int) -> list[str]:
    """Format one pod's request and the amounts beside it."""
    return format_distinct_amounts(resource, (amount, *others))


def format_in_one_unit(resource: str, amounts: Sequence[int]) -> list[str]:
    """Format a request, and then the amounts that one table cell compares it with, as kubectl and a headline do.

    Those amounts of cpu have one unit, since `1 to 1500m` reads as 1m. Beside them, a whole request is `2 cpu`.
    """
    if resource != "cpu" or max(map(abs, amounts)) >= _SCIENTIFIC_THRESHOLD:
        return format_distinct_amounts(resource, amounts)
    if not any(amount % 1000 for amount in amounts):
        return [str(amount // 1000) for amount in amounts]
    request, *others = amounts
    request_text = f"{request}m" if request % 1000 else f"{request // 1000} cpu"
    return [request_text, *(f"{amount}m" if amount else "0" for amount in others)]


def format_subtraction(resource: str, larger_amount: int, smaller_amount: int) -> list[str]:
    """Format two amounts so that their difference adds up: `2312Mi` and `2048Mi`, not `2.3Gi` and `2Gi`."""
    amounts = (larger_amount, smaller_amount)
    unit = _default_unit_index(larger_amount - smaller_amount)
    if all(amount * 10 % 1024 ** _default_unit_index(amount) == 0 for amount in amounts):  # nothing is rounded
        return format_distinct_amounts(resource, amounts)
    return [_format_in_unit(resource, amount, max(0, _default_unit_index(amount) - unit)) for amount in amounts]


def amount_phrase(resource: str, amount: int, *, more: bool = False) -> str:
    """Name an amount and its resource: `500m cpu`, `7Gi more memory`, `1 byte of memory`."""
    separator = " more " if more else " "
    if amount == 1 and resource.startswith(ATTACHMENTS_PREFIX):
        return f"1{separator}attachment of {resource.removeprefix(ATTACHMENTS_PREFIX)}"
    if 0 < amount < 1024 and (resource in _BYTE_RESOURCES or resource.startswith(_BYTE_RESOURCE_PREFIXES)):
        return f"{amount}{separator}{'byte' if amount == 1 else 'bytes'} of {resource}"
    return f"{format_resource_amount(resource, amount)}{separator}{resource}"


@lru_cache(maxsize=2**16)  # large reports repeat a few amounts many times
def _format_in_unit(resource: str, amount: int, extra_precision: int) -> str:
    """Format an amount in the unit `extra_precision` steps below the usual one."""
    if abs(amount) >= _SCIENTIFIC_THRESHOLD:
        return f"{Decimal(amount):f}" if extra_precision else f"{Decimal(amount):.1e}"
    if resource == "cpu":
        # The canonical form of a quantity, which is what kubectl shows for a request.
        return f"{amount}m" if amount % 1000 else str(amount // 1000)
    if resource in _BYTE_RESOURCES or resource.startswith(_BYTE_RESOURCE_PREFIXES):
        return _format_bytes(amount, extra_precision)
    return str(amount)


def _format_bytes(amount: int, extra_precision: int) -> str:
    """Format bytes with a binary suffix and at most one decimal: `512Mi`, `3.5Gi`."""
    unit_index = max(0, _default_unit_index(abs(amount)) - extra_precision)
    if not unit_index:
        unit = "" if not amount else " byte" if abs(amount) == 1 else " bytes"
        return f"{amount}{unit}"
    sign = "-" if amount < 0 else ""
    return f"{sign}{f'{abs(amount) / 1024**unit_index:.1f}'.removesuffix('.0')}{_BINARY_SUFFIXES[unit_index]}"


def _default_unit_index(byte_count: int) -> int:
    """Return the unit in which the number is at least 1, as rounded, and below 1024."""
    unit_index = 0
    while unit_index < len(_BINARY_SUFFIXES) - 1 and round(byte_count / 1024**unit_index, 1) >= 1024:
        unit_index += 1
    return unit_index
