"""Group values by key."""

from collections.abc import Iterable, Mapping
from typing import TypeVar

K = TypeVar("K")
V = TypeVar("V")


def group_pairs(pairs: Iterable[tuple[K, V]]) -> dict[K, list[V]]:
    """Collect the values of `(key, value)` pairs by key, in the order of their appearance."""
    values_by_key: dict[K, list[V]] = {}
    for key, value in pairs:
        values_by_key.setdefault(key, []).append(value)
    return values_by_key


def sum_by_key(amount_maps: Iterable[Mapping[K, int]]) -> dict[K, int]:
    """Add up the amounts of each key, in the order of their appearance. Totals of zero or less are kept."""
    totals: dict[K, int] = {}
    for amount_map in amount_maps:
        for key, amount in amount_map.items():
            totals[key] = totals.get(key, 0) + amount
    return totals
