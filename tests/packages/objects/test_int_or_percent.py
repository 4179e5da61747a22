import pytest

from kschedctl.objects.int_or_percent import scaled_value


@pytest.mark.parametrize(
    ("value", "total", "up", "expected"),
    [
        (3, 10, True, 3),
        ("25%", 10, True, 3),
        ("25%", 10, False, 2),
        ("0%", 10, True, 0),
        ("100%", 4, False, 4),
    ],
)
def test_percentage_is_scaled_and_rounded_up_or_down_as_requested(value, total, up, expected):
    assert scaled_value(value, total, round_up=up) == expected
