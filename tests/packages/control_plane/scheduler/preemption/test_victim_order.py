"""The vectorized victim order equals the order from Go's sort, row by row."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, parse_start_time
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.framework.versions.v1_37 import VERSION as V1_37
from kschedctl.control_plane.scheduler.preemption.victim_order import ranked_victims, sort_by_importance
from kschedctl.objects.go.sort import go_sort
from tests.support.builders import node, pod, session
from tests.support.hypothesis_profiles import examples

STARTS = (None, "2026-01-01T00:00:00Z", "2026-01-01T02:00:00+02:00", "2026-01-01T00:00:00.000000001Z")

pods_of_a_row = st.lists(st.tuples(st.sampled_from((0, 1, 2)), st.sampled_from(STARTS)), min_size=1, max_size=40)


def as_go_sorts(pods, *, clock):
    """Sort `(priority, start)` pairs as Go does and return their positions, most important first.

    If `clock` is set, the clock is read at every comparison of pods without a start time. Otherwise it is
    read once per pod, in order.
    """

    def less(x, y):
        p, s = pods[x]
        q, t = pods[y]
        if p != q:
            return p > q
        if parse_start_time(s) == parse_start_time(t) == NO_START_TIME:
            return clock or x < y
        return parse_start_time(s) < parse_start_time(t)

    order = list(range(len(pods)))
    go_sort(order, less)
    return order


@examples(50)
@given(rows=st.lists(pods_of_a_row, min_size=1, max_size=4))
@pytest.mark.parametrize("version", [V1_36, V1_37], ids=str)
def test_vectorized_victim_order_matches_go_sort_per_node(version, rows):
    nodes = [node(f"n{i}") for i in range(len(rows))]
    pods = [
        pod(f"p{i:02d}-{j:02d}", f"n{i}", priority=priority, start=start)
        for i, row in enumerate(rows)
        for j, (priority, start) in enumerate(row)
    ]
    cluster = session(nodes, pods).cluster
    at = np.repeat(np.arange(len(rows)), [len(row) for row in rows])
    victims = sort_by_importance(cluster, ranked_victims(np.arange(len(pods)), at), version.facts)
    first = np.searchsorted(at, np.arange(len(rows)))
    expected = [
        int(first[i]) + place for i, row in enumerate(rows) for place in as_go_sorts(row, clock=version is V1_36)
    ]
    assert victims.pods.tolist() == expected


def test_sorting_no_victims_returns_an_empty_list():
    cluster = session(node("n1")).cluster
    none = np.zeros(0, np.int64)
    assert sort_by_importance(cluster, ranked_victims(none, none), V1_37.facts).pods.tolist() == []


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        pytest.param("1970-01-01T00:00:01Z", 1_000_000_000, id="seconds"),
        pytest.param("1970-01-01T02:00:00+02:00", 0, id="another zone is the same instant"),
        pytest.param("1970-01-01T00:00:00.5Z", 500_000_000, id="fractions"),
        pytest.param(None, NO_START_TIME, id="none"),
        pytest.param("yesterday", NO_START_TIME, id="no time at all"),
        pytest.param("2024-02-30T00:00:00Z", NO_START_TIME, id="no such day"),
        pytest.param("0001-01-01T00:00:00Z", -(2**63), id="before what nanoseconds can tell"),
        pytest.param("9999-01-01T00:00:00Z", NO_START_TIME - 1, id="after it"),
    ],
)
def test_start_time_is_parsed_to_clamped_utc_nanoseconds(text, expected):
    assert parse_start_time(text) == expected
