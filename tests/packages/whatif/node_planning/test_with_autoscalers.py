"""With `--autoscale`, a plan buys only what the autoscaler cannot add."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.autoscaled_nodes import AUTOSCALERS


@pytest.fixture(params=AUTOSCALERS)
def plan(request, in_tmp_path):
    """Plan with nodes of 4 cpu. The cluster has one, and its autoscaler may add `spare` more."""

    def run(release, spare, **offer):
        nodes = [m.node("n1")]
        template = m.node("new")
        template["metadata"]["labels"]["pool"] = "bought"
        shape = {"name": "std", "node": template, "pricePerHour": 1, **offer}
        cluster = [*nodes, *AUTOSCALERS[request.param](nodes, spare)]
        types = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": [shape]}
        report = cli.ask_json("plan --catalogue types.json --autoscale", cluster, release, types=types).report
        return report["found"], report["cost"]

    return run


@pytest.mark.parametrize(("spare", "cost"), [(0, 7), (2, 5), (6, 1), (7, 0)])
def test_plan_covers_only_what_exceeds_the_pool_limit(plan, spare, cost):
    assert plan([m.deployment("web", 16, m.pod_spec(2000))], spare) == (True, cost)


def test_catalogue_and_autoscaler_are_enough_only_together(plan):
    assert plan([m.deployment("web", 16, m.pod_spec(2000))], 4, limit=3) == (True, 3)


def test_plan_covers_only_pods_that_no_pool_can_run(plan):
    pinned = m.deployment("db", 1, m.pod_spec(4000, nodeSelector={"pool": "bought"}))

    assert plan([pinned, m.deployment("web", 16, m.pod_spec(2000))], 20) == (True, 1)


def test_plan_leaves_the_pool_to_pods_that_fit_nowhere_else(plan):
    running = m.pod("full", m.pod_spec(4000, nodeName="n1"))
    pinned = m.deployment("db", 2, m.pod_spec(3000, nodeSelector={"pool": "general"}))

    assert plan([running, m.deployment("api", 2, m.pod_spec(4000)), pinned], 2) == (True, 2)
