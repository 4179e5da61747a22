"""Node mixes. A fresh simulation verifies each mix, and no mix beats the lower bound."""

import random

import pytest

from kschedctl.whatif.orders import Question
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.simulate import settled_session
from tests.support.builders import node as a_node
from tests.support.builders import profile
from tests.support.node_planning import counts, from_scratch, node_type, plan_nodes
from tests.support.whatif import fatal_losses, node, workload

ZONE = "topology.kubernetes.io/zone"


def test_no_nodes_are_added_if_everything_fits():
    shapes = [node_type("small", 4, 1)]
    fleet = plan_nodes([node("n1", cpu="4")], [workload("Deployment", "web", 3)], shapes)

    assert fleet.meets_requirements
    assert (fleet.mix, fleet.cost, fleet.lower_bound) == ((0,), 0, pytest.approx(0))


def test_cheaper_of_two_node_types_is_chosen():
    shapes = [node_type("small", 4, 1), node_type("large", 16, 3)]
    fleet = plan_nodes([], [workload("Deployment", "web", 16, cpu="1")], shapes)

    assert counts(fleet, shapes) == {("large", ""): 1}
    assert fleet.lower_bound == pytest.approx(3, abs=1e-3)


def test_scoring_by_a_resource_that_no_node_has_does_not_crash():
    """The resource first appears during scoring, which is skipped while there is only one node."""
    args = {"scoringStrategy": {"type": "MostAllocated", "resources": [{"name": "nobody.has/this", "weight": 1}]}}
    enabled = [{"name": name} for name in ("PrioritySort", "DefaultBinder", "NodeResourcesFit")]
    config = profile(
        "NodeResourcesFit", args, plugins={"multiPoint": {"disabled": [{"name": "*"}], "enabled": enabled}}
    )
    shapes = [node_type("small", 4, 1)]
    release = [
        workload("Deployment", "other", 1, pod={"schedulerName": "of-somebody-else"}),
        *(workload("Deployment", name, 1, cpu=cpu) for name, cpu in (("web", "1"), ("db", "2"))),
    ]
    fleet = plan_nodes([node("n1", cpu="4")], release, shapes, config)

    assert counts(fleet, shapes) == {}
    assert not fleet.meets_requirements


def test_node_type_with_limit_zero_is_not_chosen():
    shapes = [node_type("small", 4, 1), node_type("large", 16, 3, limit=0)]
    fleet = plan_nodes([], [workload("Deployment", "web", 16, cpu="1")], shapes)

    assert counts(fleet, shapes) == {("small", ""): 4}


def test_pod_too_large_for_every_node_type_is_reported_unplaceable():
    shapes = [node_type("small", 4, 1)]
    release = [workload("Deployment", "web", 2, cpu="1"), workload("Deployment", "huge", 1, cpu="9")]
    fleet = plan_nodes([], release, shapes)

    assert not fleet.meets_requirements
    assert [task.workload.name for task in fleet.unplaceable_pods] == ["huge"]
    assert fleet.lower_bound is None
    assert counts(fleet, shapes) == {("small", ""): 1}


def test_extra_node_is_added_to_survive_a_node_or_zone_failure():
    shapes = [node_type("small", 4, 1, zones=("a", "b"))]
    release = [workload("Deployment", "web", 4, cpu="1")]

    alone = plan_nodes([], release, shapes)
    assert alone.cost == 1
    for requirements, unit in (
        ({"survive_nodes": 1}, FailureUnit.NODES),
        ({"survive_zones": 1}, FailureUnit.ZONES),
    ):
        fleet = plan_nodes([], release, shapes, **requirements)
        assert fleet.meets_requirements
        assert fleet.cost == 2
        result = from_scratch([], release, shapes, fleet.mix, fleet.columns)
        assert not list(fatal_losses(unit, settled_session(result), 1))


def random_release(rng):
    for at in range(rng.randint(2, 6)):
        name = f"w{at}"
        labels = {"matchLabels": {"app": name}}
        more = {}
        if rng.random() < 0.3:
            more["topologySpreadConstraints"] = [
                {
                    "maxSkew": 1,
                    "topologyKey": ZONE,
                    "whenUnsatisfiable": "DoNotSchedule",
                    "labelSelector": labels,
                }
            ]
        yield workload("Deployment", name, rng.randint(1, 8), cpu=f"{rng.choice((250, 500, 1000, 1500))}m", pod=more)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(6))
def test_plan_schedules_all_pods_and_respects_the_lower_bound(seed):
    rng = random.Random(seed)
    shapes = [
        node_type(f"s{at}", rng.choice((4, 8, 16)), rng.randint(2, 9) / 4, zones=("a", "b")[: rng.randint(1, 2)])
        for at in range(rng.randint(1, 3))
    ]
    cluster = [a_node("old", "a", cpu="2")]
    release = list(random_release(rng))
    fleet = plan_nodes(cluster, release, shapes, max_trials=60)

    assert fleet.meets_requirements
    assert fleet.cost >= fleet.lower_bound
    result = from_scratch(cluster, release, shapes, fleet.mix, fleet.columns)
    assert all(task.placed for task in result.tasks)
    for place, count in enumerate(fleet.mix if fleet.search_finished else ()):
        if count:  # with one node fewer, pods stay pending
            less = [n - (at == place) for at, n in enumerate(fleet.mix)]
            result = from_scratch(cluster, release, shapes, less, fleet.columns)
            assert not all(task.placed for task in result.tasks)


def test_a_fix_tries_no_mix_that_is_too_small_for_the_pods_without_a_node():
    shapes = [node_type("large", 8, 1.0, zones=("a", "b", "c"))]
    release = [workload("Deployment", "batch", 3, cpu="7")]
    plan = plan_nodes(
        [node("small", cpu="2")], release, shapes, questions=[Question()], must_schedule=lambda pod: True
    )
    assert (sum(plan.mix), plan.unscheduled_pods, plan.trials) == (3, [], 2)
