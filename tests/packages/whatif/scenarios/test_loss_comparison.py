"""Only a clear difference between the same orders of events is put down to a change."""

import pytest

from kschedctl.whatif.scenarios.loss_comparison import is_clearly_more


@pytest.mark.parametrize(
    ("rises", "falls", "ties", "expected"),
    [
        (1, 0, 0, True),
        (0, 0, 10, False),
        (3, 0, 7, False),
        (4, 0, 6, True),
        (8, 2, 0, False),
        (9, 1, 0, True),
        (0, 9, 1, False),
    ],
)
def test_sign_test(rises, falls, ties, expected):
    after = [2] * rises + [0] * falls + [1] * ties

    assert is_clearly_more([1] * len(after), after) == expected
