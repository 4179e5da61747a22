"""NodeResourcesBalancedAllocation."""

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.framework.versions import SUPPORTED
from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from tests.support.builders import column, decide, node, pod, profile, session

NAME = "NodeResourcesBalancedAllocation"
GPU = "example.com/gpu"


def resources(*names):
    return profile(NAME, {"resources": [{"name": name, "weight": 1} for name in names]})


def score(used, asked, *, memory="8Gi", config=None, version=V1_36):
    old = pod("old", "n1", **used) if used else []
    asked_of = session(node("n1", memory=memory, more={GPU: "4"}), old, config=config, version=version)
    return column(decide(asked_of, pod("p", **asked)), NAME)


@pytest.mark.parametrize(
    ("used", "asked", "expected"),
    [
        pytest.param({"cpu": "1", "memory": "2Gi"}, {"cpu": "1", "memory": "1Gi"}, 71, id="worse"),
        pytest.param({"memory": "4Gi"}, {"cpu": "1", "memory": "0"}, 81, id="better"),
        pytest.param({"cpu": "3500m"}, {"cpu": "500m"}, 72, id="worse, at the limit"),
        pytest.param({}, {"cpu": "2", "memory": "4Gi"}, 75, id="unchanged"),
    ],
)
def test_score_reflects_the_change_in_cpu_and_memory_balance(used, asked, expected):
    assert score(used, asked) == {"n1": expected}


def test_utilization_above_100_percent_is_capped():
    """3,900 of 4,000 are in use and the pod adds 500. The filter is disabled, so the node is still scored."""
    config = profile(plugins={"filter": {"disabled": [{"name": "NodeResourcesFit"}]}})
    assert score({"cpu": "3900m"}, {"cpu": "500m"}, config=config) == {"n1": 74}


def test_single_resource_always_gets_the_neutral_score():
    assert score({"cpu": "1"}, {"cpu": "1"}, config=resources("cpu")) == {"n1": 75}


def test_three_resources_are_scored_by_standard_deviation():
    used = {"cpu": "1", "memory": "2Gi"}
    asked = {"cpu": "500m", "memory": "1Gi", "more": {GPU: "1"}}
    assert score(used, asked, memory="16Gi", config=resources("cpu", "memory", GPU)) == {"n1": 76}


def test_pod_without_requests_is_not_scored():
    assert score({"cpu": "1"}, {}) is None


@pytest.mark.parametrize("version", SUPPORTED, ids=str)
def test_pod_without_requests_scores_zero_if_pre_score_is_disabled(version):
    config = profile(plugins={"preScore": {"disabled": [{"name": NAME}]}})
    assert score({"cpu": "1"}, {}, config=config, version=version) == {"n1": 0}
    assert score({}, {"cpu": "2", "memory": "4Gi"}, config=config, version=version) != {"n1": 0}


def test_unrequested_extended_resource_does_not_affect_the_score():
    used = {"cpu": "1", "memory": "2Gi"}
    asked = {"cpu": "1", "memory": "1Gi"}
    assert score(used, asked, config=resources("cpu", "memory", GPU)) == {"n1": 71}


def test_score_in_1_34_is_the_balance_after_placement():
    used = {"cpu": "1", "memory": "2Gi"}
    asked = {"cpu": "1", "memory": "1Gi"}
    assert score(used, asked, version=V1_34) == {"n1": 93}


@pytest.mark.parametrize(
    ("version", "outcome"),
    [
        pytest.param(V1_36, Outcome.SCHEDULED, id="equally bad before and after"),
        pytest.param(V1_34, Outcome.ERROR, id="1.34: no score at all"),
    ],
)
def test_overflowed_requests_fail_scoring_in_1_34_but_not_1_36(version, outcome):
    """Requested memory has overflowed to a negative value on a node with one byte."""
    old = [pod(f"old{i}", "n1", memory="5E") for i in range(2)]
    alone = profile(plugins={"score": {"disabled": [{"name": "NodeResourcesFit"}]}})
    loaded = session(node("n1", memory="1"), old, config=alone, version=version)
    assert decide(loaded, pod("p", cpu="100m")).outcome is outcome


def test_pod_level_requests_count_in_the_score():
    level = {"cpu": "1", "memory": "0", "resources": {"requests": {"cpu": "2", "memory": "4Gi"}}}
    assert score({}, level) == {"n1": 75}
