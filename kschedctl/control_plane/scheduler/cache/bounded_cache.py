"""An LRU cache bounded by memory size."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Collection, Hashable, Mapping
from dataclasses import fields, is_dataclass
from typing import Any, Final, Generic, TypeVar

import numpy as np
from msgspec import Struct, structs

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")

MIB: Final = 1 << 20
_ENTRY_OVERHEAD_BYTES: Final = 2048
"""Approximate overhead of an entry in bytes, excluding its arrays."""


_SCALAR_TYPES: Final = frozenset((str, int, bool, float, type(None)))
"""Types to skip when looking for arrays. There can be one such value per node, as with label values."""
_LARGE_COLLECTION_SIZE: Final = 64


class BoundedCache(Generic[K, V]):
    """An LRU cache of at most `max_bytes` bytes. The newest entry is kept even if it exceeds the limit."""

    def __init__(self, max_bytes: int) -> None:
        self._max_bytes = max_bytes
        self._sized_values: OrderedDict[K, tuple[V, int]] = OrderedDict()
        self.nbytes = 0

    def __len__(self) -> int:
        return len(self._sized_values)

    def __contains__(self, key: K) -> bool:
        return key in self._sized_values

    def get(self, key: K) -> V | None:
        """Return the cached value and mark it as recently used, or return None."""
        sized_value = self._sized_values.get(key)
        if sized_value is None:
            return None
        self._sized_values.move_to_end(key)
        return sized_value[0]

    def put(self, key: K, value: V, nbytes: int) -> None:
        """Add or replace an entry whose arrays occupy `nbytes`."""
        self._subtract_size(self._sized_values.pop(key, None))
        self._sized_values[key] = (value, nbytes + _ENTRY_OVERHEAD_BYTES)
        self.nbytes += nbytes + _ENTRY_OVERHEAD_BYTES
        while self.nbytes > self._max_bytes and len(self._sized_values) > 1:
            self._subtract_size(self._sized_values.popitem(last=False)[1])

    def clear(self) -> None:
        """Remove all entries."""
        self._sized_values.clear()
        self.nbytes = 0

    def _subtract_size(self, sized_value: tuple[V, int] | None) -> None:
        if sized_value is not None:
            self.nbytes -= sized_value[1]


def array_bytes(*values: Any) -> int:
    """Return the total size of the distinct arrays nested in `values`.

    An array shared by several cache entries counts toward each of them, so a cache may evict early but never
    late.
    """
    total_bytes = 0
    visited_ids = set[int]()
    unvisited_values = list(values)
    while unvisited_values:
        value = unvisited_values.pop()
        if id(value) in visited_ids:
            continue
        visited_ids.add(id(value))
        if isinstance(value, np.ndarray):
            total_bytes += value.nbytes
        elif isinstance(value, (tuple, list)):
            unvisited_values += _non_scalar_values(value)
        elif isinstance(value, Mapping):
            unvisited_values += _non_scalar_values(value.values())
        elif isinstance(value, Struct):
            unvisited_values += structs.astuple(value)
        elif is_dataclass(value):
            unvisited_values += (getattr(value, field.name) for field in fields(value))
    return total_bytes


def _non_scalar_values(values: Collection[Any]) -> list[Any]:
    """Return the values that may contain arrays. A large collection is assumed to hold a single type."""
    if len(values) > _LARGE_COLLECTION_SIZE and next(iter(values)).__class__ in _SCALAR_TYPES:
        return []
    return [value for value in values if value.__class__ not in _SCALAR_TYPES]
