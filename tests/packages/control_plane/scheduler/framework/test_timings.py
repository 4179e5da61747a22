"""Measuring the time spent in plugins."""

import pytest

from kschedctl.control_plane.scheduler.framework.plugin import Plugin
from kschedctl.control_plane.scheduler.framework.timings import (
    BUCKET_BOUNDS,
    DurationHistogram,
    Timings,
    timed_registry,
)
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from tests.support.builders import node, pod, session


class Clock:
    """A clock that the test advances explicitly."""

    def __init__(self):
        self.at = 0.0

    def __call__(self):
        return self.at


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
def timings(clock):
    return Timings(clock)


def takes(clock, seconds, inner=lambda: None):
    """Return a function that takes `seconds` and calls `inner` halfway through."""

    def call():
        clock.at += seconds / 2
        inner()
        clock.at += seconds / 2
        return seconds

    return call


def test_plugin_time_excludes_nested_plugin_calls(clock, timings):
    filtering = timings.wrap("Filter", "Fit", takes(clock, 1.0))
    preempting = timings.wrap("PostFilter", "Preemption", takes(clock, 4.0, filtering))
    preempting()
    filtering()
    totals = {key: (series.count, series.total) for key, series in timings.plugins.items()}
    assert totals == {("Filter", "Fit"): (2, 2.0), ("PostFilter", "Preemption"): (1, 4.0)}


def test_plugin_call_that_raises_is_still_timed(clock, timings):
    def fail():
        clock.at += 2.0
        raise KeyError("nothing")

    with pytest.raises(KeyError):
        timings.wrap("Score", "Bad", fail)()
    assert timings.plugins["Score", "Bad"].total == 2.0


def test_extension_point_time_sums_its_plugins_per_attempt(clock, timings):
    for seconds in (1.0, 2.0):
        timings.wrap("Filter", "A", takes(clock, seconds))()
        timings.wrap("Filter", "B", takes(clock, 0.5))()
        timings.record_attempt("p", "scheduled", 9.0)
    timings.record_attempt("p", "unschedulable", 1.0)
    points = timings.points["p", "Filter"]
    assert (points.count, points.total) == (2, 4.0)
    assert {key: series.count for key, series in timings.attempts.items()} == {
        ("p", "scheduled"): 2,
        ("p", "unschedulable"): 1,
    }


@pytest.mark.parametrize(
    ("seconds", "bucket"),
    [
        pytest.param(0.0, 0, id="nothing"),
        pytest.param(BUCKET_BOUNDS[3], 3, id="on a bound"),
        pytest.param(BUCKET_BOUNDS[3] * 1.01, 4, id="above it"),
        pytest.param(BUCKET_BOUNDS[-1] * 2, None, id="beyond all"),
    ],
)
def test_duration_is_counted_in_the_first_histogram_bucket_that_fits(seconds, bucket):
    series = DurationHistogram()
    series.observe(seconds)
    assert series.buckets == [int(i == bucket) for i in range(len(BUCKET_BOUNDS))]


def test_timed_plugins_keep_their_names_and_extension_points(timings):
    measured = timed_registry(IN_TREE, timings)
    assert list(measured) == list(IN_TREE)
    assert measured.points == IN_TREE.points
    assert all(issubclass(measured[name], IN_TREE[name]) for name in IN_TREE)


def test_only_methods_that_a_plugin_implements_are_timed(timings):
    plugin = timed_registry(IN_TREE, timings)["NodeName"]
    assert plugin.filter is not IN_TREE["NodeName"].filter
    assert plugin.score is Plugin.score


def test_plugins_are_not_timed_by_default():
    loaded = session([node("n1"), pod("a", cpu="1")])
    plugins = [plugin for framework in loaded.scheduler.frameworks.values() for plugin in framework.plugins]
    assert [type(plugin) for plugin in plugins] == [IN_TREE[plugin.name] for plugin in plugins]
