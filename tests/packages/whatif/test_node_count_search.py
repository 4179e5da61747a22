"""The search for the fewest nodes that reach a target is correct for any gain per node, and needs few tries."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kschedctl.control_plane.workloads.limits import SUPPORTED_NODES
from kschedctl.whatif.capacity.node_count import NodeCountResult, fewest_nodes


def tries_for(gains, target, now=0, shapes=1):
    """Return the search result and the node counts tried. As in a real fill, counting stops at the target."""
    tried = []

    def sets_with(count):
        tried.append(count)
        return min(target, now + gains(count))

    return fewest_nodes(sets_with, target, now, shapes), tried


@pytest.mark.parametrize(
    ("per_node", "target", "now", "nodes", "most_tries"),
    [(1, 1, 0, 1, 1), (1, 200, 0, 200, 4), (3, 200, 17, 61, 4), (10, 4000, 0, 400, 5), (1, 5000, 0, 5000, 6)],
)
def test_search_needs_few_tries_if_every_node_adds_equal_capacity(per_node, target, now, nodes, most_tries):
    result, tried = tries_for(lambda count: per_node * count, target, now)

    assert result.nodes == nodes
    assert len(tried) <= most_tries


@given(
    st.lists(st.integers(0, 5), min_size=1, max_size=80),
    st.integers(1, 150),
    st.integers(0, 20),
    st.integers(1, 3),
)
def test_search_returns_the_minimum_node_count(gains, target, now, shapes):
    def total(count):
        return sum(gains[i % len(gains)] for i in range(count))

    wanted = now + target
    result, tried = tries_for(total, wanted, now, shapes)

    assert len(tried) <= 40
    if result.nodes is None:
        assert total(result.max_tried) < target
    else:
        assert total(result.nodes) >= target > total(result.nodes - 1)
        assert result.max_tried == max(tried)


@pytest.mark.parametrize("shapes", [1, 3])
def test_search_gives_up_if_nodes_add_no_capacity(shapes):
    result, tried = tries_for(lambda count: 0, 7, 2, shapes)

    assert result == NodeCountResult(None, max(tried))
    assert 8 * shapes < result.max_tried <= 16 * shapes


def test_search_stops_at_the_supported_cluster_size():
    result, tried = tries_for(lambda count: count // 10, 10_000)

    assert result == NodeCountResult(None, SUPPORTED_NODES)
    assert len(tried) <= 8
