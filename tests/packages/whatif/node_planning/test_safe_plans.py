"""Plans keep what the cluster survives today, and name the bare minimum beside that."""

import pytest

from kschedctl.whatif.scenarios import margins
from tests.support import manifests as m
from tests.support.cases import Case, labeled, patched
from tests.support.check_clusters import NODES, app
from tests.support.node_pools import POOL, RECREATE, SHAPES, TYPE, move, shape

pytestmark = pytest.mark.usefixtures("in_tmp_path")

IN_ONE_ZONE = [labeled(node, {m.ZONE: "a"}) for node in POOL]
WEB = app("web", *NODES, cpu=1500, strategy=RECREATE)
DATA_NODES = [labeled(m.node(name, tainted=True), {"pool": "data", TYPE: "medium"}) for name in ("d1", "d2")]
ON_DATA = {"nodeSelector": {"pool": "data"}, "tolerations": [{"operator": "Exists"}]}
STORE = [*DATA_NODES, *app("store", "d1", "d2", pod=ON_DATA | m.one_per_node("store"), strategy=RECREATE)]


def resized(options="", objects=WEB, target="medium", nodes=IN_ONE_ZONE, **fields):
    return move(target, objects, f"plan --orders 2 {options}", nodes=nodes, **fields).run()


def shrunk(options="", objects=WEB):
    return Case(f"plan --shrink --orders 2 {options}", [*IN_ONE_ZONE, *objects]).run()


def pool_size(report):
    if report["kind"] == "NodePlan":
        return report["replacement"]["options"][0]["count"]
    return len(POOL) - len(report["nodes"])


def names(workloads):
    return [workload["name"] for workload in workloads]


both_plans = pytest.mark.parametrize("ask", [resized, shrunk])


@both_plans
def test_report_has_the_safe_plan_and_only_names_the_minimum(ask):
    report = ask().report
    assert "safePlan" not in report
    assert [pool_size(ask(options).report) for options in ("", "--survive today", "--survive none")] == [3, 3, 2]
    assert report["safety"]["minimum"]["nodes"] == 2


@both_plans
def test_large_cluster_gets_the_same_plan(ask, monkeypatch):
    size = pool_size(ask().report)
    monkeypatch.setattr(margins, "MAX_PODS", 0)
    assert pool_size(ask().report) == size


@both_plans
def test_minimum_that_is_safe_has_nothing_beside_it(ask):
    report = ask(objects=app("web", "a1", "a2", cpu=100, pod=m.one_per_node("web"))).report
    assert (pool_size(report), report["safety"]["minimum"]) == (3, None)


def test_cluster_that_survives_no_loss_today_has_no_safety_to_keep():
    pinned = app("web", "a1", pod={"nodeSelector": {m.HOSTNAME: "a1"}})
    assert shrunk(objects=pinned).report["safety"]["asToday"] is False
    assert resized(objects=[*pinned, *STORE]).report["safety"]["asToday"] is False


@both_plans
@pytest.mark.parametrize("survive", ["nodes=1", "today"])
def test_failure_of_another_pool_is_only_noted(ask, survive):
    report = ask(f"--survive {survive}", [*WEB, *STORE]).report
    assert (report["found"], pool_size(report), names(report["safety"]["alreadyFailing"])) == (True, 3, ["store"])


def test_failure_in_the_pool_itself_must_be_survived_if_that_is_asked():
    spread = app("web", *NODES, pod=m.one_per_node("web"), strategy=RECREATE)
    assert pool_size(resized("--survive nodes=1", spread).report) == 5


def test_long_list_skips_the_dear_types_and_verifies_only_the_best():
    dear = [shape(f"dear{number}", 8, 1 + number) for number in range(40)]
    report = resized(target="", shapes=[*dear, *SHAPES]).report
    pool = report["replacement"]
    assert [option["verified"] for option in pool["options"]] == [True] + [False] * 9
    assert (pool["options"][0]["cost"], len(pool["notCompared"])) == (0.5, 33)


@pytest.mark.parametrize(("cpu", "node_type"), [(1000, "medium"), (6000, "large")])
def test_catalogue_type_joins_the_pool_that_the_pods_need(cpu, node_type):
    spec = m.pod_spec(cpu, **ON_DATA, **m.one_per_node("store"))
    catalogue = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": SHAPES}
    case = Case(
        "plan new.json --catalogue types.json", [*POOL, *STORE], types=catalogue, new=m.deployment("new", 1, spec)
    )
    assert [(row["count"], row["shape"], row["pool"]) for row in case.report()["nodes"]] == [(1, node_type, "data")]


@pytest.mark.parametrize("name", ["<none>", "pool/<none>", "{key}={value}:{effect}".format(**m.POOL_TAINT)])
def test_pool_without_a_label_is_found_by_its_printed_name(name):
    nodes = [m.node(node, zone, tainted=node.startswith("b")) for node, zone in NODES.items()]
    for node in nodes:
        del node["metadata"]["labels"]["pool"]
    removed = resized(objects=[], target="1", pool=name, nodes=nodes).report["replacement"]["removed"]
    assert removed == (["a2"] if "none" in name else ["b2"])


EKS_POOL = [labeled(node, {"eks.amazonaws.com/nodegroup": "general"}) for node in POOL]


@pytest.mark.parametrize(
    ("pods", "replicas", "verdict"), [(234, 100, "yes"), (234, 120, "unknown"), (None, 8, "unknown")]
)
def test_pod_limit_of_a_managed_group_is_capped_or_unknown(pods, replicas, verdict):
    wide = shape("wide", 16, 1, pods=pods, field="capacity")
    if pods is None:
        del wide["node"]["status"]["capacity"]["pods"]
    web = app("web", *list(NODES) * (replicas // 4), cpu=10, strategy=RECREATE)
    assert move("wide:1", web, "simulate --orders 1", nodes=EKS_POOL, shapes=[wide]).report()["verdict"] == verdict


@pytest.mark.parametrize(
    ("label", "gpus", "verdict"), [("present", 1, "yes"), ("product", 1, "unknown"), ("present", 0, "no")]
)
def test_gpu_labels_follow_the_device(label, gpus, verdict):
    labels = {f"nvidia.com/gpu.{label}": "x"}
    new_type = patched(shape("gpu", 8, 1), node={"status": {"allocatable": {"nvidia.com/gpu": gpus}}})
    nodes = [labeled(node, labels) for node in POOL]
    case = move(
        "gpu:2", app("web", "a1", pod={"nodeSelector": labels}), "simulate --orders 1", nodes=nodes, shapes=[new_type]
    )
    assert case.report()["verdict"] == verdict
