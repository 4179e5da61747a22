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
_ENTRY: Final = 2048
"""Approximate overhead of an entry in bytes, excluding its arrays."""


_WITHOUT_ARRAYS: Final = frozenset((str, int, bool, float, type(None)))
"""Types to skip when looking for arrays. There can be one such value per node, as with label values."""
_MANY: Final = 64


class BoundedCache(Generic[K, V]):
    """An LRU cache of at most `most` bytes. The newest entry is kept even if it exceeds the limit."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._kept: OrderedDict[K, tuple[V, int]] = OrderedDict()
        self.nbytes = 0

    def __len__(self) -> int:
        return len(self._kept)

    def __contains__(self, key: K) -> bool:
        return key in self._kept

    def get(self, key: K) -> V | None:
        """Return the cached value and mark it as recently used, or return None."""
        found = self._kept.get(key)
        if found is None:
            return None
        self._kept.move_to_end(key)
        return found[0]

    def put(self, key: K, value: V, nbytes: int) -> None:
        """Add or replace an entry whose arrays occupy `nbytes`."""
        self._drop(self._kept.pop(key, None))
        self._kept[key] = (value, nbytes + _ENTRY)
        self.nbytes += nbytes + _ENTRY
        while self.nbytes > self._most and len(self._kept) > 1:
            self._drop(self._kept.popitem(last=False)[1])

    def clear(self) -> None:
        """Remove all entries."""
        self._kept.clear()
        self.nbytes = 0

    def _drop(self, entry: tuple[V, int] | None) -> None:
        if entry is not None:
            self.nbytes -= entry[1]


def array_bytes(*values: Any) -> int:
    """Return the total size of the distinct arrays nested in `values`.

    An array shared by several cache entries counts toward each of them, so a cache may evict early but never
    late.
    """
    total, met, left = 0, set[int](), list(values)
    while left:
        value = left.pop()
        if id(value) in met:
            continue
        met.add(id(value))
        if isinstance(value, np.ndarray):
            total += value.nbytes
        elif isinstance(value, (tuple, list)):
            left += _with_arrays(value)
        elif isinstance(value, Mapping):
            left += _with_arrays(value.values())
        elif isinstance(value, Struct):
            left += structs.astuple(value)
        elif is_dataclass(value):
            left += (getattr(value, each.name) for each in fields(value))
    return total


def _with_arrays(values: Collection[Any]) -> list[Any]:
    """Return the values that may contain arrays. A large collection is assumed to hold a single type."""
    if len(values) > _MANY and next(iter(values)).__class__ in _WITHOUT_ARRAYS:
        return []
    return [each for each in values if each.__class__ not in _WITHOUT_ARRAYS]
