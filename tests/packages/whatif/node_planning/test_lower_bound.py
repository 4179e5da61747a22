"""The relaxation never costs more than a packing that works."""

import numpy as np
import pytest

from kschedctl.whatif.node_planning.lower_bound import PackingProblem, cost_lower_bound
from tests.support.node_planning import random_packing


def problem(**changes):
    """Build a problem with two node types (cpu and pods), ten equivalent pods, and no existing capacity."""
    known = {
        "price": np.array([1.0, 3.0]),
        "shape": np.array([0, 1]),
        "limit": [None, None],
        "room": np.array([[4.0, 110.0], [16.0, 110.0]]),
        "count": np.array([10]),
        "request": np.array([[2.0, 1.0]]),
        "most": np.array([[2, 8]]),
        "free": np.zeros(2),
        "at_home": np.array([0]),
        "evictable": False,
    }
    return PackingProblem(**known | changes)


@pytest.mark.parametrize(
    ("changes", "nodes", "cost"),
    [
        pytest.param({}, [1, 1], 4, id="one large for eight, one small for two"),
        pytest.param({"limit": [None, 0]}, [5, 0], 5, id="a shape that cannot be had"),
        pytest.param({"most": np.array([[1, 1]])}, [10, 0], 10, id="pods that keep away from their kind"),
        pytest.param({"most": np.array([[0, 8]])}, [0, 2], 6, id="pods that do not go to a shape"),
        pytest.param({"at_home": np.array([9]), "free": np.array([4.0, 9.0])}, [0, 1], 3, id="room that is there"),
        pytest.param(
            {"at_home": np.array([9]), "free": np.array([4.0, 9.0]), "evictable": True},
            [0, 1],
            3,
            id="room that is there, and pods that may be evicted",
        ),
        pytest.param({"price": np.array([1.0, 9.0])}, [5, 0], 5, id="a dear shape"),
    ],
)
def test_lower_bound_gives_the_expected_node_counts_and_cost(changes, nodes, cost):
    bound = cost_lower_bound(problem(**changes))

    assert bound.nodes.tolist() == nodes
    assert bound.cost == pytest.approx(cost, abs=1e-4)


def test_no_lower_bound_if_pods_cannot_be_placed():
    assert cost_lower_bound(problem(most=np.array([[0, 0]]))) is None
    assert cost_lower_bound(problem(limit=[1, 0])) is None


@pytest.mark.parametrize("seed", range(20))
def test_lower_bound_never_exceeds_the_cheapest_packing(seed):
    fields, cheapest = random_packing(seed, 5)
    bound = cost_lower_bound(problem(**fields))

    assert 0 < bound.cost <= cheapest + 1e-6
