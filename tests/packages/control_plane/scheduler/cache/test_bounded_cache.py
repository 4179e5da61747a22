"""The cache stays within its size limit and evicts the least recently used entry first."""

from dataclasses import dataclass
from typing import Any

import numpy as np
import pytest
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.bounded_cache import BoundedCache, array_bytes

KB = 1024


def kept(cache: BoundedCache[str, int | None]) -> str:
    """Return the cached keys without marking them as used."""
    return "".join(key for key in "abcd" if key in cache)


def test_least_recently_used_entry_is_evicted_first():
    cache = BoundedCache[str, int | None](40 * KB)
    for key in "abc":
        cache.put(key, 1, 10 * KB)
    assert cache.get("a") == 1

    cache.put("d", 1, 10 * KB)

    assert kept(cache) == "acd"
    assert cache.nbytes <= 40 * KB


def test_newest_entry_is_kept_even_if_it_exceeds_the_limit():
    cache = BoundedCache[str, int | None](40 * KB)
    cache.put("a", 1, KB)
    cache.put("b", 2, 100 * KB)
    assert (kept(cache), cache.get("b"), cache.get("a")) == ("b", 2, None)


def test_put_replaces_the_value_of_an_existing_key():
    cache = BoundedCache[str, int | None](40 * KB)
    cache.put("a", 1, 30 * KB)
    cache.put("b", 1, 0)
    cache.put("a", 2, 30 * KB)
    assert (kept(cache), cache.get("a")) == ("ab", 2)


def test_none_can_be_cached_and_clear_empties_the_cache():
    cache = BoundedCache[str, int | None](40 * KB)
    cache.put("a", None, 0)
    assert "a" in cache
    assert cache.get("a") is None
    cache.clear()
    assert (len(cache), cache.nbytes) == (0, 0)


@dataclass
class State:
    columns: Any


class Counts(Struct):
    columns: Any


ARRAY = np.zeros(8, np.int64)


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        pytest.param(ARRAY, 64, id="an array"),
        pytest.param((ARRAY, [ARRAY]), 64, id="the same one twice"),
        pytest.param({"a": np.zeros(3, bool), "b": "text"}, 3, id="in a mapping"),
        pytest.param(State((np.zeros(5, bool), State(None))), 5, id="in a dataclass"),
        pytest.param([Counts(ARRAY), Counts(ARRAY)], 64, id="in structs, once"),
        pytest.param(None, 0, id="none"),
    ],
)
def test_array_bytes_counts_each_nested_array_once(value: Any, expected: int):
    assert array_bytes(value) == expected


def test_array_bytes_handles_reference_cycles():
    state = State([ARRAY])
    state.columns.append(state)
    assert array_bytes(state) == 64
