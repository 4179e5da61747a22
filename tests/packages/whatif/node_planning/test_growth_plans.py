"""A plan for new pods holds in every order, and says what it buys and what becomes of each pool."""

import pytest

from kschedctl.whatif import simulate
from kschedctl.whatif.node_planning import cheapest_mix
from tests.support import manifests as m
from tests.support.autoscaled_nodes import karpenter
from tests.support.cases import Case, labeled
from tests.support.check_clusters import app, nodes
from tests.support.findings import unknown_codes
from tests.support.node_pools import shape
from tests.support.own_formats import catalogue

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [labeled(m.node(name), {"pool": "main", "node.kubernetes.io/instance-type": "m5"}) for name in "ab"]


@pytest.mark.parametrize(
    ("cpu", "orders", "cost", "tight_cost"), [(4000, 10, 1, 0), (4000, 1, 0, None), (8000, 10, 0, None)]
)
def test_plan_gets_a_node_for_a_pod_that_another_order_leaves_over(cpu, orders, cost, tight_cost):
    release = [m.deployment("large", 1, m.pod_spec(3500)), m.deployment("small", 1, m.pod_spec(1000))]
    report = Case(
        f"plan --grow 1% --orders {orders}", [m.node("big", cpu=cpu), m.node("little", cpu=1500)], release
    ).report()

    assert (report["cost"], report["tightCost"]) == (cost, tight_cost)
    assert "order-dependent" not in unknown_codes(report)


@pytest.mark.parametrize(("large_pods", "small_pods", "cost"), [(1, 2, 0.17), (1, 1, 0.1), (2, 3, 0.44)])
def test_margin_is_bought_in_the_cheapest_node_size(large_pods, small_pods, cost):
    cluster = [m.node(f"big{index}", cpu=2000) for index in range(large_pods)]
    cluster += [m.node(f"little{index}", cpu=700) for index in range(small_pods)]
    release = [m.deployment("large", large_pods, m.pod_spec(1800)), m.deployment("small", small_pods, m.pod_spec(600))]
    types = catalogue("") | {"shapes": [shape("small", 2, 0.1), shape("large", 4, 0.17)]}

    report = Case("plan --grow 1% --catalogue types.json --orders 10", cluster, release, types=types).report()

    assert report["cost"] == cost
    assert "order-dependent" not in unknown_codes(report)


@pytest.mark.parametrize(("percent", "requested", "survives"), [(50, 9000, False), (100, 12000, False)])
def test_plan_reports_the_type_the_pool_and_its_state(percent, requested, survives):
    report = Case(f"plan --grow {percent}%", [*NODES, *app("web", *"ab" * 3, cpu=1000)]).report()

    (added,) = report["nodes"]
    (pool,) = report["pools"]
    assert (added["count"], added["instanceType"], added["pool"]) == (1, "m5", "main")
    assert pool["before"]["cpu"] == {"requested": 6000, "allocatable": 8000}
    assert pool["after"]["cpu"] == {"requested": requested, "allocatable": 12000}
    assert pool["nodeLoss"]["survives"] is survives


@pytest.mark.parametrize(("percent", "node_count"), [(100, 2), (150, 3)])
def test_growth_of_single_replicas_is_estimated(percent, node_count):
    singles = [*app("one", "a", cpu=2000), *app("two", "b", cpu=2000)]
    growth = Case(f"plan --grow {percent}%", [*NODES, *singles]).report()["growth"]

    assert growth["share"] == 0
    assert [pool["nodesAfter"] for pool in growth["ifAllGrow"]] == [node_count]


def test_catalogue_type_joins_a_karpenter_pool(ask):
    cluster = nodes()
    cluster += [*karpenter(cluster, None), *app("web", "a1", "a2", "b1", "b2", cpu=3000)]
    shape = {"name": "new", "node": {"status": {"allocatable": {"cpu": "4", "memory": "16Gi", "pods": "50"}}}}
    _, report = ask("plan --grow 25% -c c.json --catalogue k.json", c=cluster, k=catalogue("a1") | {"shapes": [shape]})

    (added,) = report["nodes"]
    assert added["pool"]
    assert added["nodeZone"]


@pytest.mark.parametrize(
    ("is_large", "options", "survives"),
    [(False, "", True), (True, "", None), (True, "--orders 10", True), (True, "--survive nodes=1", True)],
)
def test_large_plan_calls_a_tight_node_loss_unknown_unless_asked(monkeypatch, is_large, options, survives):
    monkeypatch.setattr(cheapest_mix, "_MAX_PODS_IN_SMALL_PLAN", 0 if is_large else 500)
    cluster = [labeled(m.node(name), {"pool": "main"}) for name in "abcde"]
    cluster += [*app("web", *"abcde" * 2, cpu=1000), *app("api", *"abcd", cpu=500)]
    report = Case(f"plan --grow 20% --fail-mode gone {options}", cluster).report()

    assert (report["verdict"], report["pools"][0]["nodeLoss"]["survives"]) == ("yes", survives)


def test_plan_measures_the_cluster_once_for_its_growth(monkeypatch):
    bases = []
    measure = simulate.measure_basis
    monkeypatch.setattr(simulate, "measure_basis", lambda *call: bases.append(call) or measure(*call))
    Case("plan --grow 50%", [*NODES, *app("web", *"ab" * 3, cpu=1000)]).report()

    assert len(bases) == 1
