"""Human-readable resource amounts, such as `1.2` cpu or `3.5Gi` of memory."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from decimal import Decimal
from functools import lru_cache
from typing import Final

_BINARY: Final = ("", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei")
_IN_BYTES: Final = frozenset(("memory", "ephemeral-storage", "storage"))
_ABSURD: Final = 10**30
"""Larger amounts use scientific notation. Their digits are unreadable, and a float overflows at 10**308."""
STORAGE_OF_CLASS: Final = "storage of class "
"""The pseudo-resource prefix for a StorageClass's provisioning capacity. The class name follows it."""
ATTACHMENTS_OF: Final = "attachments of "
"""The pseudo-resource prefix for a CSI driver's volume attachments."""
_BYTES_OF: Final = ("hugepages-", STORAGE_OF_CLASS)


def amount_text(resource: str, amount: int) -> str:
    """Format an amount given in scheduler units (millicores for cpu, whole units otherwise)."""
    return _text(resource, amount, 0)


def amount_texts(resource: str, amounts: Iterable[int]) -> list[str]:
    """Format amounts that appear together, so that different amounts never look equal.

    Amounts that would round to the same text use smaller units, down to bytes: `7168Mi` and `7167Mi` instead
    of `7Gi` twice. Equal amounts always get equal text.
    """
    ordered = list(amounts)
    usual = [_text(resource, amount, 0) for amount in ordered]
    if len(set(usual)) == len(set(ordered)):
        return usual
    finer = dict.fromkeys(ordered, 0)
    while True:
        texts = {amount: _text(resource, amount, steps) for amount, steps in finer.items()}
        count = Counter(texts.values())
        equal = [amount for amount, text in texts.items() if count[text] > 1]
        if not equal:
            return [texts[amount] for amount in ordered]
        for amount in equal:
            finer[amount] += 1


def subtraction_texts(resource: str, larger: int, smaller: int) -> list[str]:
    """Format two amounts so that their difference adds up: `2312Mi` and `2048Mi`, not `2.3Gi` and `2Gi`."""
    amounts, unit = (larger, smaller), _usual_step(larger - smaller)
    if all(amount * 10 % 1024 ** _usual_step(amount) == 0 for amount in amounts):  # nothing is rounded
        return amount_texts(resource, amounts)
    return [_text(resource, amount, max(0, _usual_step(amount) - unit)) for amount in amounts]


def amount_phrase(resource: str, amount: int, *, more: bool = False) -> str:
    """Name an amount and its resource: `2 cpu`, `7Gi more memory`, `1 byte of memory`."""
    gap = " more " if more else " "
    if amount == 1 and resource.startswith(ATTACHMENTS_OF):
        return f"1{gap}attachment of {resource.removeprefix(ATTACHMENTS_OF)}"
    if 0 < amount < 1024 and (resource in _IN_BYTES or resource.startswith(_BYTES_OF)):
        return f"{amount}{gap}{'byte' if amount == 1 else 'bytes'} of {resource}"
    return f"{amount_text(resource, amount)}{gap}{resource}"


@lru_cache(maxsize=2**16)  # large reports repeat a few amounts many times
def _text(resource: str, amount: int, finer: int) -> str:
    """Format an amount in the unit `finer` steps below the usual one."""
    if abs(amount) >= _ABSURD:
        return f"{Decimal(amount):f}" if finer else f"{Decimal(amount):.1e}"
    if resource == "cpu":
        return _milli_text(amount)
    if resource in _IN_BYTES or resource.startswith(_BYTES_OF):
        return _bytes_text(amount, finer)
    return str(amount)


def _milli_text(amount: int) -> str:
    whole, rest = divmod(abs(amount), 1000)
    return f"{_sign(amount)}{whole}{f'.{rest:03}'.rstrip('0').rstrip('.')}"


def _bytes_text(amount: int, finer: int) -> str:
    """Format bytes with a binary suffix and at most one decimal: `512Mi`, `3.5Gi`."""
    step = max(0, _usual_step(abs(amount)) - finer)
    if not step:
        unit = "" if not amount else " byte" if abs(amount) == 1 else " bytes"
        return f"{amount}{unit}"
    return f"{_sign(amount)}{f'{abs(amount) / 1024**step:.1f}'.removesuffix('.0')}{_BINARY[step]}"


def _usual_step(size: int) -> int:
    """Return the unit in which the number is at least 1, as rounded, and below 1024."""
    step = 0
    while step < len(_BINARY) - 1 and round(size / 1024**step, 1) >= 1024:
        step += 1
    return step


def _sign(amount: int) -> str:
    return "-" if amount < 0 else ""
