"""The API server's CEL cost table, for the functions implemented here.

Traversing a string costs a tenth of its length. Functions that are not in the table cost 1.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, Final

from kschedctl.dra.cel_loops import ITERATION
from kschedctl.dra.cel_operators import EQUAL, ORDERED, UNEQUAL

Cost = Callable[..., float]
"""Computes a call's cost from its arguments."""

_WALK: Final = 0.1
_STEP: Final = 0.25
"""The cost factor per character of a regular expression, multiplied by the string's traversal cost."""
_LIST: Final = 11
"""The base cost of a call that creates a list."""


def cost_of(function: str, arguments: tuple[Any, ...]) -> float:
    """Return the cost of a call."""
    cost = _TABLE.get(function)
    return 1 if cost is None else cost(*arguments)


def _size(value: Any) -> int:
    """Return the length of a string or list. Quantities and versions, encoded as maps and bytes, count as 1."""
    return len(value) if isinstance(value, str | list) else 1


def _walked(value: Any, *_: Any) -> int:
    return math.ceil(_size(value) * _WALK)


def _each(values: Any, *_: Any) -> float:
    """Return the cost of traversing a list, including nested strings and lists."""
    if isinstance(values, list):
        return sum(map(_each, values))
    return int(len(values) * _WALK) if isinstance(values, str) else 1


def _searched(text: str, pattern: str, *_: Any) -> float:
    return math.ceil((1 + len(text)) * _WALK) * math.ceil(len(pattern) * _STEP)


def _compared(pair: list[Any]) -> float:
    return math.ceil(min(map(_size, pair)) * _WALK)


def _both(times: int) -> Cost:
    return lambda one, other: 1 + times * len(one) * len(other)


def _with_itself(values: list[Any], *_: Any) -> float:
    """Return the cost of comparing every pair of list elements."""
    factor = 2 + _WALK if values and isinstance(values[0], str) else 2
    return _LIST + int(factor * len(values) ** 2)


def _sliced(items: list[Any], start: int, end: int) -> float:
    return _LIST + max(min(end, len(items)) - start, 0)


def _copied(items: list[Any], depth: int = 1) -> float:
    return _LIST + abs(depth) * len(items)


def _generated(length: int) -> float:
    return _LIST + max(length, 0)


def _free(_: Any) -> float:
    return 0


_TABLE: Final[Mapping[str, Cost]] = MappingProxyType(
    {
        "quantity": _walked,
        "isQuantity": _walked,
        "semver": _walked,
        "isSemver": _walked,
        "isSorted": _each,
        "sum": _each,
        "min": _each,
        "max": _each,
        "includes": _each,
        "find": _searched,
        "findAll": _searched,
        "slice": _sliced,
        "reverse": _copied,
        "flatten": _copied,
        "distinct": _with_itself,
        "sort": _with_itself,
        "lists.range": _generated,
        "sets.contains": _both(1),
        "sets.intersects": _both(1),
        "sets.equivalent": _both(2),
        ITERATION: _free,
        EQUAL: _compared,
        UNEQUAL: _compared,
        ORDERED: _free,  # the CEL library performs the comparison itself
    }
)
