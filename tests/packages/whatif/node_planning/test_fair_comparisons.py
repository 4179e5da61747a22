"""Equal node types get equal counts, and small or limited pools get a plan that can be carried out."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.autoscaled_nodes import cluster_autoscaler
from tests.support.cases import Case, labeled
from tests.support.check_clusters import NODES, app, nodes
from tests.support.node_pools import GKE_POOL, POOL, RECREATE, SHAPES, TYPE, move, shape

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SAFE_PLAN = "plan --orders 1 --survive today"
_OTHER_REPLICAS = {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": "kubernetes.io/hostname"}
APART = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [_OTHER_REPLICAS]}}


def options(case):
    return case.run().report["replacement"]["options"]


@pytest.mark.parametrize(("price", "best"), [(0.19, "twin"), (0.21, "medium")])
def test_type_of_the_same_nominal_size_gets_the_same_count(price, best):
    shapes = [shape("medium", 4, 0.2), shape("twin", 4, price, field="capacity")]
    web = app("web", *list(NODES) * 3, cpu=955, strategy=RECREATE)
    rows = options(move("", web, SAFE_PLAN, nodes=GKE_POOL, shapes=shapes))
    assert (rows[0]["nodeType"], [row["count"] for row in rows]) == (best, [4, 4])


@pytest.mark.parametrize(
    ("cpu", "pods", "count", "is_swap"), [(8, 110, 4, True), (8, 50, 4, False), (3, 110, 4, False), (8, 110, 3, False)]
)
def test_swap_needs_as_much_of_everything(cpu, pods, count, is_swap):
    case = move(f"new:{count}", command=SAFE_PLAN, shapes=[shape("new", cpu, 1, pods=pods)])
    (row,) = case.report()["replacement"]["options"]
    assert row["swap"] is is_swap


@pytest.mark.parametrize(("spare", "best"), [(0, "medium"), (4, "small")])
def test_count_above_the_autoscalers_maximum_does_not_rank_first(spare, best):
    members = [labeled(m.node(name, "a"), {TYPE: "medium"}) for name in "xy"]
    objects = [*cluster_autoscaler(members, spare), *app("web", *"xxyy", cpu=1500, strategy=RECREATE)]
    shapes = [shape("small", 2, 0.05), shape("medium", 4, 0.2)]
    rows = options(move("", objects, "plan --orders 1", nodes=members, pool="general-a", shapes=shapes))
    assert rows[0]["nodeType"] == best


def test_growth_plan_has_the_autoscalers_maximum():
    members = nodes()[:2]
    cluster = [*members, *cluster_autoscaler(members, 1), *app("web", "a1", "a2", cpu=3000)]
    (pool,) = Case("plan --grow 100%", cluster).report()["pools"]
    assert pool["sizeLimits"] == [{"zone": "", "maximum": 3, "nodes": 4}]


def test_pool_that_already_lacks_capacity_keeps_what_it_has():
    cluster = [m.node("big", cpu=12000), m.node("used"), m.node("spare")]
    cluster += app("web", "big", "big", "big", "used", cpu=3900, strategy=RECREATE)
    safe = Case("plan --shrink --orders 1", cluster).report()
    assert (safe["safety"]["minimum"]["nodes"], safe["nodes"]) == (2, [])
    assert any("shop/web pending (due to cpu)" in group["text"] for group in safe["stays"])


def test_cluster_keeps_a_second_worker():
    cases = (move("", [], f"plan --orders 1 {option}", nodes=POOL[:2]) for option in ("--survive none", ""))
    assert [options(case)[0]["count"] for case in cases] == [1, 2]


def test_control_plane_keeps_its_size():
    members = [labeled(node, {"node-role.kubernetes.io/control-plane": ""}) for node in POOL[:3]]
    assert {row["count"] for row in options(move("", [], "plan --orders 1 --survive none", nodes=members))} == {3}
    assert "cannot shrink" in cli.run(*move("large:2", [], nodes=members).arguments, exit_codes=(2,)).stderr


@pytest.mark.parametrize(
    ("objects", "kind"),
    [
        (app("web", "a1", pod={"nodeSelector": {m.HOSTNAME: "a1"}}), "pinned"),
        ([*app("web", "a1"), m.pdb("web", maxUnavailable=0)], "drain"),
    ],
)
def test_obstacle_to_every_move_leaves_a_size_by_requests(objects, kind):
    (row,) = options(move("", objects, "plan --orders 1 --no-fixes", shapes=SHAPES[:1]))
    assert (row["obstacle"]["kind"], row["byRequests"]["count"]) == (kind, 2)


@pytest.mark.parametrize(("large_request", "verdict"), [(3000, "unknown"), (1500, "yes")])
def test_swap_is_uncertain_if_its_drains_can_fill_the_spare_node(large_request, verdict):
    first, second, third, _ = NODES
    objects = app("db", first, cpu=large_request, strategy=RECREATE)
    objects += app("web", second, second, third, third, cpu=1500, strategy=RECREATE)
    report = move("twin:4", objects, SAFE_PLAN, shapes=[shape("twin", 4, 0.1)]).run().report
    assert (report["replacement"]["options"][0]["swap"], report["verdict"]) == (True, verdict)


@pytest.mark.parametrize("node", NODES)
def test_fix_for_a_resized_pool_keeps_the_node_that_a_later_change_names(node):
    objects = app("web", *NODES, cpu=100, strategy=RECREATE, pod={"affinity": APART})
    result = Case(f"simulate --replace-pool general=4 --remove-node {node}", [*POOL, *objects]).run()
    assert "internal error" not in result.stderr
    assert result.report["fixes"][0]["proof"] == "passes"
