"""Plans are compared with today's nodes, prices and requests, and name what keeps them from an answer."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, labeled, patched
from tests.support.check_clusters import NODES, app
from tests.support.node_pools import POOL, RECREATE, SHAPES, TYPE, move, shape

pytestmark = pytest.mark.usefixtures("in_tmp_path")

PLAN = "plan --orders 1"
DATABASE = app("db", "a1", pod={"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]})


def local_volume(node):
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": [node]}]}
    spec = {"capacity": {"storage": "1Gi"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    bound = {"phase": "Bound"}
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec={"volumeName": "disk"}, status=bound)
    return [
        m.manifest("v1", "PersistentVolume", "disk", spec=spec, status=bound),
        patched(claim, metadata={"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}),
    ]


@pytest.mark.parametrize(("other_price", "best"), [(0.3, ("", 0.55)), (0.25, ("other", 0.5))])
def test_mixed_pool_moves_only_to_a_cheaper_type(other_price, best):
    nodes = [POOL[0], labeled(m.node("b1", "b", cpu=8000), {TYPE: "large"})]
    web = app("web", "a1", "b1", "b1", cpu=3000, strategy=RECREATE)
    report = move("", web, PLAN, nodes=nodes, shapes=[*SHAPES[1:], shape("other", 8, other_price)]).report()
    option = report["replacement"]["options"][0]
    assert (option["nodeType"], option["cost"]) == best


@pytest.mark.parametrize(("volumes", "kind"), [([], "not-collected"), (local_volume("a1"), "local")])
def test_volumes_that_stop_every_move_are_not_held_against_a_type(volumes, kind):
    options = move("", [*DATABASE, *volumes], PLAN, shapes=SHAPES[:2]).run().report["replacement"]["options"]
    small = next(option for option in options if option["nodeType"] == "small")
    assert (small["obstacle"]["kind"], small["byRequests"]["count"]) == (kind, 2)


def test_pdb_that_only_waits_for_a_pending_pod_is_not_the_cause():
    objects = [*app("web", *NODES, cpu=3000), m.pdb("web", maxUnavailable=1)]
    report = move("small:4", objects, f"{PLAN} --no-fixes").run().report
    assert report["verdict"] == "no"
    assert "drain-blocked-by-pdb" not in {caveat["code"] for caveat in report["cluster"]["caveats"]}


def test_nodes_without_a_price_are_listed():
    catalogue = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": SHAPES}
    objects = [*POOL, m.node("odd", cpu=5000), *app("web", "a1")]
    assert Case(f"{PLAN} --shrink --catalogue types.json", objects, types=catalogue).report()["unpriced"] == ["odd"]


@pytest.mark.parametrize(("options", "count"), [("", 0), ("--survive none", 2)])
def test_drainable_is_what_a_plan_without_the_protections_removes(options, count):
    annotations = {"cluster-autoscaler.kubernetes.io/scale-down-disabled": "true"}
    protected = [patched(node, metadata={"annotations": annotations}) for node in POOL]
    web = app("web", *NODES, cpu=1200)
    report = Case(f"plan --shrink --orders 3 {options}", [*protected, *web]).run().report
    unprotected = Case(f"plan --shrink --orders 3 {options}", [*POOL, *web]).report()
    assert (report["drainable"], report["drainableEstimate"]) == (len(unprotected["nodes"]), None) == (count, None)


@pytest.mark.parametrize(("change", "accepted"), [("--scale deploy/web=6 -n shop", ["db"]), ("", [])])
def test_volume_in_a_lost_zone_does_not_stop_the_plan_for_another_workload(change, accepted):
    objects = [*POOL, *DATABASE, *local_volume("a1"), *app("web", *NODES, cpu=1500)]
    report = Case(f"{PLAN} --survive zones=1 {change}", objects).report()
    assert [workload["name"] for workload in report["safety"]["alreadyFailing"]] == accepted
    assert report["found"] is bool(accepted)
