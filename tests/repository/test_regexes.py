"""No regular expression backtracks without end. `tests.benchmarks.regexes` measures how each one grows."""

import pytest

from tests.benchmarks.regexes import matches, patterns

PATTERNS = [pytest.param(pattern, searched, id=name) for name, pattern, searched in patterns()]
EVENT_PATTERNS = [
    case for case in PATTERNS if case.id.startswith("kschedctl.diagnosis.findings.checks") and case.values[1]
]


def apply_to_repetitive_text(pattern, searched, length):
    for call in matches(pattern, searched, length):
        call()


@pytest.mark.parametrize(("pattern", "searched"), PATTERNS)
def test_pattern_is_not_cubic(pattern, searched):
    """Cubic or exponential backtracking would need over 10^12 steps, so the watchdog would fail the test."""
    apply_to_repetitive_text(pattern, searched, 20_000)


@pytest.mark.parametrize(
    ("pattern", "searched"),
    [
        case if case in EVENT_PATTERNS else pytest.param(*case.values, id=case.id, marks=pytest.mark.slow)
        for case in PATTERNS
    ],
)
def test_pattern_is_not_quadratic(pattern, searched):
    """Quadratic backtracking would need over 10^10 steps. Anyone who can write an Event chooses its text."""
    apply_to_repetitive_text(pattern, searched, 150_000)
