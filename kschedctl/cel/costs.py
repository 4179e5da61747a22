"""The API server's CEL cost table, for the functions implemented here.

Traversing a string costs a tenth of its length. Functions that are not in the table cost 1.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, Final

from kschedctl.cel.loops import ITERATION_FUNCTION
from kschedctl.cel.operators import EQUAL, ORDERED, UNEQUAL

CostFunction = Callable[..., float]
"""Computes a call's cost from its arguments."""

_STRING_TRAVERSAL_FACTOR: Final = 0.1
_REGEX_LENGTH_FACTOR: Final = 0.25
"""The cost factor per character of a regular expression, multiplied by the string's traversal cost."""
_LIST_CREATION_COST: Final = 11
"""The base cost of a call that creates a list."""


def call_cost(function: str, arguments: tuple[Any, ...]) -> float:
    """Return the cost of a call."""
    cost_function = _COST_BY_FUNCTION.get(function)
    return 1 if cost_function is None else cost_function(*arguments)


def _size(operand: Any) -> int:
    """Return the length of a string or list. Quantities and versions, encoded as maps and bytes, count as 1."""
    return len(operand) if isinstance(operand, str | list) else 1


def _string_traversal_cost(operand: Any, *_: Any) -> int:
    return math.ceil(_size(operand) * _STRING_TRAVERSAL_FACTOR)


def _list_traversal_cost(values: Any, *_: Any) -> float:
    """Return the cost of traversing a list, including nested strings and lists."""
    if isinstance(values, list):
        return sum(map(_list_traversal_cost, values))
    return int(len(values) * _STRING_TRAVERSAL_FACTOR) if isinstance(values, str) else 1


def _regex_cost(text: str, pattern: str, *_: Any) -> float:
    return math.ceil((1 + len(text)) * _STRING_TRAVERSAL_FACTOR) * math.ceil(len(pattern) * _REGEX_LENGTH_FACTOR)


def _comparison_cost(operands: list[Any]) -> float:
    return math.ceil(min(map(_size, operands)) * _STRING_TRAVERSAL_FACTOR)


def _set_operation_cost(cost_factor: int) -> CostFunction:
    return lambda left, right: 1 + cost_factor * len(left) * len(right)


def _self_compare_cost(values: list[Any], *_: Any) -> float:
    """Return the cost of comparing every pair of list elements."""
    cost_factor = 2 + _STRING_TRAVERSAL_FACTOR if values and isinstance(values[0], str) else 2
    return _LIST_CREATION_COST + int(cost_factor * len(values) ** 2)


def _slice_cost(list_items: list[Any], start: int, end: int) -> float:
    return _LIST_CREATION_COST + max(min(end, len(list_items)) - start, 0)


def _copy_cost(list_items: list[Any], depth: int = 1) -> float:
    return _LIST_CREATION_COST + abs(depth) * len(list_items)


def _range_cost(length: int) -> float:
    return _LIST_CREATION_COST + max(length, 0)


def _zero_cost(_: Any) -> float:
    return 0


_COST_BY_FUNCTION: Final[Mapping[str, CostFunction]] = MappingProxyType(
    {
        "quantity": _string_traversal_cost,
        "isQuantity": _string_traversal_cost,
        "semver": _string_traversal_cost,
        "isSemver": _string_traversal_cost,
        "isSorted": _list_traversal_cost,
        "sum": _list_traversal_cost,
        "min": _list_traversal_cost,
        "max": _list_traversal_cost,
        "includes": _list_traversal_cost,
        "find": _regex_cost,
        "findAll": _regex_cost,
        "slice": _slice_cost,
        "reverse": _copy_cost,
        "flatten": _copy_cost,
        "distinct": _self_compare_cost,
        "sort": _self_compare_cost,
        "lists.range": _range_cost,
        "sets.contains": _set_operation_cost(1),
        "sets.intersects": _set_operation_cost(1),
        "sets.equivalent": _set_operation_cost(2),
        ITERATION_FUNCTION: _zero_cost,
        EQUAL: _comparison_cost,
        UNEQUAL: _comparison_cost,
        ORDERED: _zero_cost,  # the CEL library performs the comparison itself
    }
)
