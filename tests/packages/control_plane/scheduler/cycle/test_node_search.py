"""Node sampling: how many nodes are evaluated, and where the search starts."""

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.node_search import (
    find_nodes_that_pass_filters,
    num_feasible_nodes_to_find,
)
from kschedctl.control_plane.scheduler.cycle.options import Sampling
from tests.support.builders import decide, enter, node, pod, profile, rejections, session


@pytest.mark.parametrize(
    ("nodes", "percentage", "target"),
    [
        pytest.param(0, 0, 0, id="none"),
        pytest.param(99, 5, 99, id="a small cluster is looked at whole"),
        pytest.param(100, 0, 100, id="100"),
        pytest.param(250, 0, 120, id="48 % of 250"),
        pytest.param(1000, 0, 420, id="42 % of 1000"),
        pytest.param(5000, 0, 500, id="10 % of 5000"),
        pytest.param(6000, 0, 300, id="at least 5 %"),
        pytest.param(300, 1, 100, id="at least 100 nodes"),
        pytest.param(5000, 100, 5000, id="all"),
        pytest.param(150, 70, 105, id="given"),
    ],
)
def test_number_of_nodes_to_find_follows_the_upstream_formula(nodes, percentage, target):
    assert num_feasible_nodes_to_find(nodes, percentage) == target


@pytest.mark.parametrize(
    ("passing", "start", "target", "examined", "feasible"),
    [
        pytest.param([0, 1, 2, 3], 0, None, [0, 1, 2, 3], [0, 1, 2, 3], id="all"),
        pytest.param([0, 1, 2, 3], 2, None, [2, 3, 0, 1], [2, 3, 0, 1], id="from the start on and around"),
        pytest.param([0, 1, 2, 3], 0, 2, [0, 1], [0, 1], id="the node too many counts nowhere"),
        pytest.param([0, 2, 3], 0, 1, [0, 1], [0], id="refused nodes before it count"),
        pytest.param([1], 0, 1, [0, 1, 2, 3], [1], id="the target met by the last: all are looked at"),
        pytest.param([], 3, 2, [3, 0, 1, 2], [], id="none passes"),
        pytest.param([0, 1, 2, 3], 9, 2, [1, 2], [1, 2], id="the start wraps"),
    ],
)
def test_search_wraps_around_and_stops_at_enough_feasible_nodes(passing, start, target, examined, feasible):
    passed = np.zeros(4, bool)
    passed[passing] = True
    result = find_nodes_that_pass_filters(np.arange(4), passed, start, target)
    assert result.examined.tolist() == examined
    assert result.feasible.tolist() == feasible


def test_search_visits_only_the_nodes_allowed_by_pre_filter():
    passed = np.ones(6, bool)
    result = find_nodes_that_pass_filters(np.array([1, 3, 5]), passed, 4, None)
    assert result.examined.tolist() == [3, 5, 1]


def test_search_over_no_nodes_examines_nothing():
    assert find_nodes_that_pass_filters(np.array([], np.int64), np.ones(3, bool), 2, 1).examined.tolist() == []


def nodes(count, bad=0):
    """Build `count` nodes, of which the first `bad` are cordoned."""
    return [node(f"n{i:03}", cordoned=i < bad) for i in range(count)]


def test_start_index_advances_by_the_number_of_evaluated_nodes():
    loaded = session(nodes(200), config=profile(percentageOfNodesToScore=50), sampling=Sampling.UPSTREAM)
    candidate = enter(loaded, pod("p"))
    starts = []
    for _ in range(3):
        decision = loaded.scheduler.decide(candidate, loaded.cluster)
        assert (decision.evaluated, len(decision.feasible)) == (100, 100)
        starts.append(loaded.cluster.next_start)
    assert starts == [100, 0, 100]


def test_start_index_is_unchanged_after_evaluating_all_nodes():
    loaded = session(nodes(150, bad=120), sampling=Sampling.UPSTREAM)
    loaded.cluster.advance_start(7)
    decision = decide(loaded, pod("p"))
    assert (decision.evaluated, len(decision.feasible)) == (150, 30)
    assert loaded.cluster.next_start == 7


@pytest.mark.parametrize(
    ("common", "own", "seen"),
    [
        pytest.param(100, None, 300, id="that of the configuration"),
        pytest.param(100, 0, 144, id="0 in the profile is adaptive"),
        pytest.param(None, 40, 120, id="that of the profile"),
    ],
)
def test_profile_percentage_of_nodes_to_score_overrides_the_global(common, own, seen):
    config = profile(**({} if own is None else {"percentageOfNodesToScore": own}))
    if common is not None:
        config["percentageOfNodesToScore"] = common
    decision = decide(session(nodes(300), config=config, sampling=Sampling.UPSTREAM), pod("p"))
    assert len(decision.feasible) == seen


def test_search_stops_at_first_feasible_node_without_score_plugins():
    config = profile(plugins={"score": {"disabled": [{"name": "*"}]}})
    decision = decide(session(nodes(5, bad=2), config=config, sampling=Sampling.UPSTREAM), pod("p"))
    assert decision.selected_node == "n002"
    assert decision.evaluated == 3


def test_feasible_nominated_node_is_selected_without_a_search():
    loaded = session(nodes(150), sampling=Sampling.UPSTREAM)
    decision = decide(loaded, pod("p", nominated="n077"))
    assert (decision.selected_node, decision.evaluated, loaded.cluster.next_start) == ("n077", 1, 0)


NO_PORTS_STATE = profile(plugins={"preFilter": {"disabled": [{"name": "NodePorts"}]}})
"""With this profile, any node that reaches the NodePorts filter fails the cycle."""


@pytest.mark.parametrize("nominated", ["", "n000"], ids=["alone", "after a nominated node that is refused"])
def test_filter_error_advances_start_index_by_nodes_already_evaluated(nominated):
    loaded = session(nodes(5, bad=2), config=NO_PORTS_STATE, sampling=Sampling.UPSTREAM)
    decision = decide(loaded, pod("p", nominated=nominated))
    assert decision.outcome is Outcome.ERROR
    assert loaded.cluster.next_start == 2


def test_filter_error_on_only_the_nominated_node_is_ignored():
    """The search is limited to a cordoned node, which never reaches the failing filter."""
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n000"]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    plugins = {
        "preFilter": {"disabled": [{"name": "NodePorts"}]},
        "filter": {"disabled": [{"name": "NodeAffinity"}]},
    }
    loaded = session(nodes(3, bad=1), config=profile(plugins=plugins))
    decision = decide(loaded, pod("p", nominated="n002", affinity={"nodeAffinity": required}))
    rest = "UnschedulableAndUnresolvable : node(s) didn't satisfy plugin(s) [NodeAffinity]"
    assert decision.outcome is Outcome.UNSCHEDULABLE
    assert rejections(decision)["n001"] == rejections(decision)["n002"] == rest
