"""What work reports in addition to its return value. A worker process returns both, so none is lost."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final, TypeVar

R = TypeVar("R")

_COLLECTED: Final = ContextVar[list[object] | None]("side_results", default=None)


@contextmanager
def collecting() -> Iterator[list[object]]:
    """Yield a list of what the work in the block reports, without that of a collection within it."""
    side_results: list[object] = []
    token = _COLLECTED.set(side_results)
    try:
        yield side_results
    finally:
        _COLLECTED.reset(token)


def is_collecting() -> bool:
    """Return whether anything would receive a side result."""
    return _COLLECTED.get() is not None


def report(*side_results: object) -> None:
    """Add picklable values to the current collection, if there is one."""
    if (collected := _COLLECTED.get()) is not None:
        collected.extend(side_results)


def with_side_results(function: Callable[..., R], *arguments: Any) -> tuple[R, Sequence[object]]:
    """Call a function in a worker process. Its parent passes the pair to `received`."""
    with collecting() as side_results:
        return function(*arguments), side_results


def received(pair: tuple[R, Sequence[object]]) -> R:
    """Report a worker's side results in this process, and return its result."""
    result, side_results = pair
    report(*side_results)
    return result
