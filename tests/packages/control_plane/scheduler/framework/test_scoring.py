"""Scores, weights, totals, shared normalization and Go's division."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.framework.int64_arithmetic import truncated_divide
from kschedctl.control_plane.scheduler.framework.normalize_score import (
    default_normalize_score,
    default_normalize_score_reversed,
)
from tests.support.builders import column, decide, node, pod, profile, session


@pytest.mark.parametrize(
    ("normalize", "scores", "normalized"),
    [
        pytest.param(default_normalize_score_reversed, [0, 1, 3], [100, 67, 0], id="reversed"),
        pytest.param(default_normalize_score_reversed, [0, 0], [100, 100], id="reversed, all 0"),
        pytest.param(default_normalize_score, [0, 30, 70, 80], [0, 37, 87, 100], id="plain"),
        pytest.param(default_normalize_score, [0, 0], [0, 0], id="plain, all 0"),
        pytest.param(default_normalize_score, [10, 40, 0], [25, 100, 0], id="plain, 3 of them"),
        pytest.param(default_normalize_score, [], [], id="none"),
    ],
)
def test_scores_are_normalized_as_a_share_of_the_maximum(normalize, scores, normalized):
    assert normalize(np.array(scores, np.int64)).tolist() == normalized


@given(st.integers(-(2**62), 2**62), st.integers(-(2**31), 2**31).filter(bool))
def test_division_truncates_toward_zero(dividend, divisor):
    sign = -1 if (dividend < 0) != (divisor < 0) else 1
    expected = sign * (abs(dividend) // abs(divisor))
    assert truncated_divide(np.array([dividend]), np.array([divisor])).tolist() == [expected]
    assert truncated_divide(np.array([dividend]), divisor).tolist() == [expected]


SOFT = ["a:PreferNoSchedule"]


def weighted(score, *, multi_point=()):
    return profile(plugins={"score": {"enabled": score}, "multiPoint": {"enabled": list(multi_point)}})


def test_total_score_is_the_sum_of_weighted_plugin_scores():
    decision = decide(session(node("n1"), node("n2", taints=SOFT)), pod("p", cpu="1", memory="2Gi"))
    assert decision.scores is not None
    columns = {c.plugin: c.weighted for c in decision.scores.columns}
    assert decision.scores.totals.tolist() == np.sum(list(columns.values()), axis=0).tolist()
    assert list(columns) == [
        "TaintToleration",
        "NodeResourcesFit",
        "DynamicResources",
        "NodeResourcesBalancedAllocation",
        "ImageLocality",
    ]


@pytest.mark.parametrize(
    ("entry", "weight"),
    [
        pytest.param({"name": "TaintToleration", "weight": 7}, 7, id="given"),
        pytest.param({"name": "TaintToleration"}, 1, id="named without a weight"),
    ],
)
def test_plugin_score_is_multiplied_by_its_configured_weight(entry, weight):
    loaded = session(node("n1"), config=weighted([entry]))
    assert column(decide(loaded, pod("p")), "TaintToleration", "weighted") == {"n1": 100 * weight}


def test_all_nodes_tie_at_zero_without_score_plugins():
    config = profile(plugins={"score": {"disabled": [{"name": "*"}]}})
    decision = decide(session(node("n1"), node("n2"), config=config), pod("p"))
    assert decision.scores is not None
    assert decision.scores.totals.tolist() == [0, 0]
    assert len(decision.ties) == 2


def test_single_feasible_node_is_selected_without_scoring():
    decision = decide(session(node("n1"), node("n2", cordoned=True), score_single=False), pod("p"))
    assert (decision.selected_node, decision.scores) == ("n1", None)


def test_score_without_its_pre_score_fails_the_pod():
    config = profile(plugins={"preScore": {"disabled": [{"name": "TaintToleration"}]}})
    decision = decide(session(node("n1"), node("n2"), config=config), pod("p"))
    assert decision.outcome is Outcome.ERROR
    assert decision.message == (
        'running Score plugins: plugin "TaintToleration" failed with: '
        'failed to read "PreScoreTaintToleration" from cycleState: not found'
    )


def test_node_affinity_scores_zero_if_its_pre_score_is_disabled():
    config = profile(plugins={"preScore": {"disabled": [{"name": "NodeAffinity"}]}})
    assert column(decide(session(node("n1"), config=config), pod("p")), "NodeAffinity") == {"n1": 0}


def test_feasible_nominated_node_wins_over_higher_scoring_nodes():
    loaded = session(node("n1", taints=SOFT), node("n2"))
    decision = decide(loaded, pod("p", nominated="n1"))
    assert decision.selected_node == "n1"


def test_infeasible_nominated_node_falls_back_to_other_nodes():
    loaded = session(node("n1", cordoned=True), node("n2"))
    assert decide(loaded, pod("p", nominated="n1")).selected_node == "n2"
