"""No regular expression backtracks without end. `tests.benchmarks.regexes` also finds quadratic growth."""

import pytest

from tests.benchmarks.regexes import LONG, matches, patterns


@pytest.mark.parametrize(
    ("pattern", "searched"),
    [pytest.param(pattern, searched, id=name) for name, pattern, searched in patterns()],
)
def test_pattern_finishes_on_long_repetitive_text(pattern, searched):
    """Cubic or exponential backtracking would need over 10^12 steps, so the watchdog would fail the test."""
    for call in matches(pattern, searched, LONG):
        call()
