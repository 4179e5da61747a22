"""`capacity` says how much the requests can grow, even if few replicas do."""

import pytest

from tests.support import cli
from tests.support.check_clusters import NODES, app, nodes, write

pytestmark = pytest.mark.usefixtures("in_tmp_path")

PROXY = app("proxy", "a1", "b1", cpu=10)


def singles(count_per_node):
    return [obj for node in NODES for index in range(count_per_node) for obj in app(f"app-{node}-{index}", node)]


def overview(*objects):
    write("cluster.json", *nodes(), *objects)
    return cli.run("capacity", "-c", "cluster.json", "-o", "json", exit_codes=cli.ANY_VERDICT).report


@pytest.mark.parametrize(("count", "percent", "after_loss"), [(4, 100, 50), (6, 33, 0), (7, 14, None)])
def test_requests_can_grow_without_any_growing_workload(count, percent, after_loss):
    report = overview(*singles(count))
    (pool,) = report["pools"]

    assert pool["requestGrowth"] == {
        "resource": "cpu",
        "percent": percent,
        "percentByTotals": percent,
        "percentAfterNodeLoss": after_loss,
    }
    assert bool(pool["growthAfterNodeLoss"]) == bool(report["growthAfterNodeLoss"]) == (after_loss is None)


def test_growth_of_a_small_proxy_in_a_full_pool_is_uncertain():
    report = overview(*singles(7), *PROXY)

    assert report["verdict"] == "unknown"
    assert "growth-covers-little" in {finding["code"] for finding in report["findings"]}


@pytest.mark.parametrize("workloads", [singles(1), app("web", *NODES, cpu=1500)], ids=["mostly-free", "replicated"])
def test_growth_that_hides_no_full_pool_is_firm(workloads):
    assert overview(*workloads, *PROXY)["verdict"] == "yes"
