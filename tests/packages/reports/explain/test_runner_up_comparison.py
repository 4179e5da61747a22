"""Each plugin's explanation of why the selected node beat the next best."""

import pytest

from kschedctl.reports.explain.build import compare_with_runner_up
from tests.support.builders import decide, node, pod, profile, session

SSD = {
    "weight": 40,
    "preference": {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]},
}
FAST = {
    "weight": 5,
    "preference": {"matchExpressions": [{"key": "speed", "operator": "In", "values": ["high", "top"]}]},
}
PREFERRING = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [SSD, FAST]}}
IMAGE = {"names": ["example.com/app:1"], "sizeBytes": 600 * 2**20}


def compared(*objects, **candidate):
    result = compare_with_runner_up(decide(session(*objects), pod("new", **candidate)))
    assert result is not None
    return result.selected, result.runner_up, {gap.plugin: (gap.points, gap.why) for gap in result.gaps}


@pytest.mark.parametrize(
    ("objects", "candidate", "plugin", "why"),
    [
        pytest.param(
            [node("n1"), node("n2"), pod("a", "n2", cpu="2", memory="1Gi")],
            {"cpu": "1", "memory": "1Gi"},
            "NodeResourcesFit",
            "LeastAllocated prefers emptier nodes; requested: cpu 25% vs 75%; memory 12% vs 25%",
            id="room",
        ),
        pytest.param(
            [node("n1"), node("n2", taints=["spot=yes:PreferNoSchedule"])],
            {},
            "TaintToleration",
            "n2 has taint spot=yes:PreferNoSchedule",
            id="soft taint",
        ),
        pytest.param(
            [node("n1", labels={"disk": "ssd"}), node("n2", labels={"speed": "top"})],
            {"affinity": PREFERRING},
            "NodeAffinity",
            "n1 has disk=ssd, weight 40; n2 has speed In [high, top], weight 5",
            id="preference",
        ),
        pytest.param(
            [node("n1", images=[IMAGE]), node("n2")],
            {"containers": [{"name": "main", "image": "example.com/app:1"}]},
            "ImageLocality",
            "n1 already has example.com/app:1",
            id="image",
        ),
    ],
)
def test_each_plugin_explains_its_score_difference(objects, candidate, plugin, why):
    selected, runner_up, gaps = compared(*objects, **candidate)
    assert (selected, runner_up) == ("n1", "n2")
    assert gaps[plugin][1] == why
    assert gaps[plugin][0] > 0


def test_plugin_differences_sum_to_total_score_difference():
    decision = decide(
        session(node("n1"), node("n2", taints=["a:PreferNoSchedule"]), pod("a", "n1", cpu="3", memory="1Gi")),
        pod("new", cpu="1", memory="1Gi"),
    )
    result = compare_with_runner_up(decision)
    assert result is not None
    low, high = sorted(decision.scores.totals.tolist())
    assert sum(gap.points for gap in result.gaps) == high - low
    assert [gap.points for gap in result.gaps] == sorted((gap.points for gap in result.gaps), reverse=True)


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param([node("n1"), node("n2")], id="equal"),
        pytest.param([node("n1")], id="alone"),
        pytest.param([node("n1", cordoned=True)], id="nowhere"),
    ],
)
def test_no_comparison_for_tied_single_or_infeasible_nodes(objects):
    assert compare_with_runner_up(decide(session(*objects), pod("new"))) is None


def test_runner_up_is_second_node_in_score_table():
    objects = [node("n1", labels={"disk": "ssd"}), node("n10"), node("n2")]
    assert compared(*objects, affinity=PREFERRING)[1] == "n2"


def scoring(strategy, *resources):
    args = {
        "scoringStrategy": {
            "type": strategy,
            "resources": [{"name": name, "weight": weight} for name, weight in resources],
        }
    }
    return profile("NodeResourcesFit", args)


@pytest.mark.parametrize(
    ("config", "why"),
    [
        pytest.param(
            None,
            "LeastAllocated prefers emptier nodes; requested: cpu 50% vs 75%; memory 25% vs 50%",
            id="by default",
        ),
        pytest.param(
            scoring("LeastAllocated", ("memory", 1)),
            "LeastAllocated prefers emptier nodes; requested: memory 25% vs 50%",
            id="memory alone",
        ),
        pytest.param(
            scoring("LeastAllocated", ("example.com/gpu", 9), ("cpu", 1)),
            "LeastAllocated prefers emptier nodes; requested: example.com/gpu 25% vs 75%; cpu 50% vs 75%",
            id="a scalar resource that the pod asks for",
        ),
        pytest.param(
            scoring("LeastAllocated", ("example.com/fpga", 9), ("cpu", 1)),
            "LeastAllocated prefers emptier nodes; requested: cpu 50% vs 75%",
            id="one that it does not ask for",
        ),
        pytest.param(
            scoring("LeastAllocated", ("ephemeral-storage", 9), ("cpu", 1)),
            "LeastAllocated prefers emptier nodes; requested: ephemeral-storage 10% vs 40%; cpu 50% vs 75%",
            id="a named one that it does not ask for",
        ),
    ],
)
def test_only_resources_in_scoring_strategy_are_mentioned(config, why):
    """Cited amounts match scoring: cpu and memory use defaults for missing requests, and other resources do not."""
    more = {"example.com/gpu": "4", "example.com/fpga": "4", "ephemeral-storage": "10Gi"}
    used = {"example.com/gpu": "1", "example.com/fpga": "3", "ephemeral-storage": "4Gi"}
    here = {"ephemeral-storage": "1Gi"}
    objects = [
        node("n1", more=more),
        node("n2", more=more),
        pod("a", "n1", cpu="1", memory="1Gi", more=here),
        pod("b", "n2", cpu="2", memory="3Gi", more=used | {"example.com/gpu": "2"}),
    ]
    asked = session(*objects, config=config)
    result = compare_with_runner_up(decide(asked, pod("new", cpu="1", memory="1Gi", more={"example.com/gpu": "1"})))
    assert result is not None
    assert {gap.plugin: gap.why for gap in result.gaps}["NodeResourcesFit"] == why


def test_preferred_added_affinity_is_attributed_to_the_profile():
    preference = {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["a"]}]}
    added = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 7, "preference": preference}]}
    config = profile("NodeAffinity", {"addedAffinity": added})
    asked = session(node("n1"), node("n2", labels={"pool": "a"}), config=config)
    result = compare_with_runner_up(decide(asked, pod("new")))
    assert {gap.plugin: gap.why for gap in result.gaps}["NodeAffinity"] == "n2 has pool=a, weight 7 of the profile"
