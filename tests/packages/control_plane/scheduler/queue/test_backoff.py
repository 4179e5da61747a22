"""Backoff after failed scheduling attempts."""

import pytest

from kschedctl.control_plane.scheduler.queue.backoff import Backoff
from kschedctl.control_plane.scheduler.queue.clock import SECOND


def at(seconds):
    return round(seconds * SECOND)


@pytest.mark.parametrize(
    ("initial", "maximum", "seconds"),
    [
        pytest.param(1, 10, [0, 1, 2, 4, 8, 10, 10], id="doubled up to ten seconds"),
        pytest.param(2, 60, [0, 2, 4, 8, 16, 32, 60], id="as configured"),
        pytest.param(5, 5, [0, 5, 5, 5], id="never more than the first"),
        pytest.param(1, 0, [0, 0, 0], id="none at all"),
    ],
)
def test_backoff_doubles_per_failure_up_to_the_maximum(initial, maximum, seconds):
    backoff = Backoff(initial, maximum)
    assert [backoff.calculate_backoff_duration(n) for n in range(len(seconds))] == [s * SECOND for s in seconds]


def test_backoff_stays_at_the_maximum_after_many_failures():
    assert Backoff().calculate_backoff_duration(10_000) == 10 * SECOND


@pytest.mark.parametrize(
    ("failed", "now", "over"),
    [
        pytest.param(12.3, 13.9, False, id="within the second in which it ends"),
        pytest.param(12.3, 14.0, True, id="after that second"),
        pytest.param(0.0, 1.0, False, id="exactly then is not after"),
        pytest.param(0.0, 2.0, True, id="the flush of second 2"),
    ],
)
def test_backoff_expiry_is_rounded_up_to_the_next_second(failed, now, over):
    backoff = Backoff()
    assert backoff.has_ended(backoff.expiry(at(failed), 1), at(now)) is over


def test_backoff_expiry_is_exact_without_pop_from_backoff_queue():
    backoff = Backoff(pop_from_backoff_q=False)
    expiry = backoff.expiry(at(12.3), 1)
    assert [backoff.has_ended(expiry, at(now)) for now in (13.29, 13.3, 13.31)] == [False, False, True]


def test_pod_that_never_failed_has_no_backoff():
    backoff = Backoff()
    assert backoff.has_ended(backoff.expiry(at(5), 0), at(5))
