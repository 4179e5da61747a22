"""Find the fewest nodes that pass a test, with few trials. More nodes usually pass too, but not always."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

_STEPS: Final = 100

ProblemWith = Callable[[int], object]
"""Returns what fails with a number of nodes, or None."""


def count_step(pool_size: int) -> int:
    """Return the smallest difference between two counts that is worth a trial. Orders of events differ by more."""
    return max(pool_size // _STEPS, 1)


def spare_count(pool_size: int) -> int:
    """Return the nodes to keep beyond the model's count. In a large pool, a second verification would take long."""
    return step if (step := count_step(pool_size)) > 1 else 0


def first_passing(problem_with: ProblemWith, count: int, highest: int) -> int | None:
    """Return the lowest count from `count` on that passes, which is usually close."""
    failing = count - 1
    step = 1
    while problem_with(count):
        if count >= highest:
            return None
        failing = count
        count = min(count + step, highest)
        step *= 2
    return passing_between(problem_with, failing, count)


def last_passing(problem_with: ProblemWith, passing: int, lowest: int) -> int:
    """Return the lowest count up to `passing` that passes, which is usually close."""
    step = 1
    while (count := max(passing - step, lowest)) < passing:
        if problem_with(count):
            return passing_between(problem_with, count, passing)
        passing = count
        step *= 2
    return passing


def passing_between(problem_with: ProblemWith, failing: int, passing: int) -> int:
    """Return the lowest count above `failing` that passes."""
    while passing - failing > 1:
        if problem_with(middle := (failing + passing) // 2):
            failing = middle
        else:
            passing = middle
    return passing
