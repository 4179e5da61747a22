"""The pattern-based lower bound never exceeds a feasible packing, and is tighter than one that splits pods."""

import numpy as np
import pytest

from kschedctl.whatif.node_planning.column_generation import pattern_lower_bound
from kschedctl.whatif.node_planning.lower_bound import PackingProblem, cost_lower_bound
from tests.support.node_planning import random_packing


def problem(**changes):
    """Build a problem with one 4-core node type, ten 3-core pods, and no existing capacity."""
    known = {
        "price": np.array([1.0]),
        "shape": np.array([0]),
        "limit": [None],
        "room": np.array([[4.0, 110.0]]),
        "count": np.array([10]),
        "request": np.array([[3.0, 1.0]]),
        "most": np.array([[1]]),
        "free": np.zeros(2),
        "at_home": np.array([0]),
        "evictable": False,
    }
    return PackingProblem(**known | changes)


TWO = {
    "price": np.array([1.0, 1.9]),
    "shape": np.array([0, 1]),
    "limit": [None, None],
    "room": np.array([[4.0, 110.0], [8.0, 110.0]]),
    "most": np.array([[1, 2]]),
}
ONE_BY_ONE = {"most": np.array([[2]]), "request": np.array([[1.5, 1.0]])}


@pytest.mark.parametrize(
    ("changes", "nodes", "cost"),
    [
        pytest.param({}, [10], 10, id="pods are not cut"),
        pytest.param(ONE_BY_ONE, [5], 5, id="two on each node and a rest of nothing"),
        pytest.param(TWO, [0, 5], 9.5, id="the larger shape is cheaper"),
        pytest.param(TWO | {"limit": [None, 2]}, [6, 2], 9.8, id="and has a limit"),
        pytest.param({"free": np.array([6.0, 9.0]), "at_home": np.array([2])}, [8], 8, id="room that is there"),
        pytest.param(
            {"free": np.array([6.0, 9.0]), "at_home": np.array([1])},
            [9],
            9,
            id="of which one pod is too many",
        ),
    ],
)
def test_pattern_bound_gives_the_expected_node_counts_and_cost(changes, nodes, cost):
    result = pattern_lower_bound(problem(**changes))

    assert result.nodes.tolist() == nodes
    assert result.cost == pytest.approx(cost, abs=1e-3)


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param({"evictable": True}, id="pods that may be evicted"),
        pytest.param({"price": np.array([0.0])}, id="a shape that costs nothing"),
        pytest.param({"limit": [3]}, id="too few nodes to be had"),
    ],
)
def test_no_pattern_bound_with_evictions_free_types_or_too_few_nodes(changes):
    assert pattern_lower_bound(problem(**changes)) is None


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(20))
def test_pattern_bound_never_exceeds_the_cheapest_packing(seed):
    fields, cheapest = random_packing(seed, 7)
    asked = problem(**fields)
    result = pattern_lower_bound(asked)

    assert 0 < result.cost <= cheapest + 1e-6
    assert result.nodes @ asked.price >= cheapest - 1e-6
    assert cost_lower_bound(asked).cost <= cheapest + 1e-6
