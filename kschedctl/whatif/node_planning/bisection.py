"""Find the fewest nodes that pass a test, with few trials. More nodes usually pass too, but not always."""

from __future__ import annotations

from collections.abc import Callable

ProblemWith = Callable[[int], object]
"""Returns what fails with a number of nodes, or None."""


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
