"""The overview and `check` tell load from what is not: single replicas, fixed stores and placeholders."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.autoscaled_nodes import karpenter, node_group_name
from tests.support.cases import Case, gate, labeled, patched
from tests.support.check_clusters import app, hpa, nodes, running
from tests.support.cluster_autoscaler import group, status
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [m.node(name) for name in "ab"]
WEB = app("web", "a", "b", cpu=1000)
CLOUD_POOL = {"eks.amazonaws.com/nodegroup": "main"}


def singles(**cpu_by_node):
    sizes = [(node, cpu) for node, cpus in cpu_by_node.items() for cpu in cpus]
    return [obj for index, (node, cpu) in enumerate(sizes) for obj in app(f"single{index}", node, cpu=cpu)]


def low_priority(image="pause:3.10", priority=-1):
    spec = m.pod_spec(3000, image=image, priorityClassName="low", priority=priority)
    return [m.priority_class("low", priority), *running(m.deployment("spare", 2, spec), "a", "b")]


def store(name="store", **rules):
    return running(m.stateful_set(name, 2, m.pod_spec(1000, **rules)), "a", "b")


def only_pool(*workloads):
    (pool,) = Case("capacity", [*NODES, *workloads]).report()["pools"]
    return pool


@pytest.mark.parametrize(
    ("workloads", "amount", "percent"),
    [
        pytest.param(singles(a=[1000], b=[1000]), 6000, 300, id="nothing grows"),
        pytest.param(app("web", "a", "b", cpu=2500), 0, 0, id="gaps"),
        pytest.param(singles(a=[3500], b=[500, 500]), 3500, 78, id="one large pod"),
        pytest.param(app("web", "a", cpu=1000, pod={"nodeSelector": {m.HOSTNAME: "a"}}), 3000, 300, id="selector"),
        pytest.param([*WEB, hpa(1, 2)], 6000, 300, id="at the HPA's maximum"),
        pytest.param([*WEB, *low_priority()], 6000, 300, id="placeholders"),
        pytest.param([], 8000, None, id="empty"),
    ],
)
def test_usable_room(workloads, amount, percent):
    room = only_pool(*workloads)["room"]

    assert (room["resource"], room["amount"], room["percent"]) == ("cpu", amount, percent)


@pytest.mark.parametrize("cpu", [300, 700, 1100])
def test_room_for_one_size_is_what_the_scheduler_places(cpu):
    web = app("web", *"aab", cpu=cpu)
    count = Case("capacity deploy/web -n shop", [*NODES, *web]).report()["sets"]

    assert only_pool(*web)["room"]["requests"]["pods"] == count


@pytest.mark.parametrize(
    ("workloads", "survives", "lacks_capacity"),
    [
        (singles(a=[3000], b=[2000]), False, True),
        (singles(a=[2000], b=[2000]), True, False),
        (store(**m.one_per_node("store")), False, False),
        ([*singles(a=[1000], b=[1000]), *low_priority()], True, False),
        (app("web", "a", pod={"schedulerName": "other"}), None, False),
    ],
)
def test_node_loss_is_tried_although_nothing_grows(workloads, survives, lacks_capacity):
    pool = only_pool(*workloads)

    assert pool["growth"] is None
    assert (pool["nodeLoss"]["survives"], pool["nodeLoss"]["lacksCapacity"]) == (survives, lacks_capacity)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workloads", "percent"),
    [
        ([*WEB, *low_priority()], 300),
        ([*WEB, *low_priority(image="batch:1")], 0),
        ([*WEB, *low_priority(priority=0)], 0),
        ([*WEB, *low_priority(), m.quota({"pods": "6"})], 100),
        ([*app("web", "a", "b", cpu=1000, pod={"priorityClassName": "low", "priority": -1}), *low_priority()], 0),
        ([*WEB, *store(**m.one_per_node("store"))], 200),
        ([*WEB, *store()], 100),
        (
            [
                *store("web", **m.one_per_node("web")),
                patched(hpa(1, 9), spec={"scaleTargetRef": {"kind": "StatefulSet"}}),
            ],
            0,
        ),
    ],
)
def test_overview_and_expectation_agree_on_what_is_load(workloads, percent):
    cluster = [*NODES, *workloads]

    assert Case("capacity", cluster).report()["growth"]["percent"] == percent
    assert gate({"growth": f"{percent}%"}, cluster).report()["verdict"] == "yes"
    assert gate({"growth": f"{percent + 1}%"}, cluster).report()["verdict"] == "no"


@pytest.mark.parametrize(
    ("name", "workload"), [("deploy/spare", low_priority()), ("sts/store", store(**m.one_per_node("store")))]
)
def test_named_workload_grows(name, workload):
    assert gate({"growth": f"shop/{name}=50 %"}, [*NODES, *workload]).report()["verdict"] == "no"


def test_pods_without_requests_are_counted():
    bare = {"containers": [{"name": "main", "image": "tool:1"}]}

    assert only_pool(*running(m.deployment("tool", 1, bare), "a"), *singles(a=[100]))["podsWithoutRequests"] == 1


def test_pool_that_cannot_lose_a_node_leads_although_another_is_fuller():
    pools = {"big": "abcd", "small": "ef"}
    cluster = [labeled(m.node(name), {"pool": pool}) for pool, names in pools.items() for name in names]
    cluster += app("web", *"abcd" * 3, cpu=900, pod={"nodeSelector": {"pool": "big"}})
    cluster += app("api", *"ef" * 3, cpu=700, pod={"nodeSelector": {"pool": "small"}})
    case = Case("capacity --orders 1", cluster)

    assert [pool["nodeLoss"]["survives"] for pool in case.report()["pools"]] == [True, False]
    assert "pool small cannot lose a node" in cli.run(*case.arguments, "-q").stdout


@pytest.mark.parametrize(("labels", "verdict"), [(CLOUD_POOL, "yes"), ({"pool": "main"}, "unknown")])
def test_single_database_is_a_doubt_only_outside_a_cloud_pool(labels, verdict):
    database = running(m.stateful_set("db", 1, m.pod_spec(100), zonal=True), "a1")
    cluster = [*(labeled(node, labels) for node in nodes()), m.storage_class(), *database, *app("web", "a1", "b1")]
    case = Case("check --allow-caveat kind-absent", cluster)

    assert case.report()["verdict"] == verdict
    assert "1 would stay down after a zone loss" in cli.run(*case.arguments).text


@pytest.mark.parametrize(("fail_on", "verdict"), [("down", "yes"), ("blocks-maintenance", "unknown")])
def test_commands_agree_on_a_node_that_the_autoscaler_replaces(fail_on, verdict):
    """A drained node stays in its group, so only then is the zone of the new node in doubt."""
    cluster = [labeled(m.node(f"{zone}1", zone), CLOUD_POOL) for zone in "ab"]
    cluster += [
        m.storage_class(),
        status(group(node_group_name("main"), 2)),
        *running(m.stateful_set("db", 1, m.pod_spec(100), zonal=True), "a1"),
    ]

    (pool,) = Case("capacity", cluster).report()["pools"]
    report = Case(f"check --fail-on {fail_on} --allow-caveat kind-absent", cluster).report()

    assert [pool["nodeLoss"][key] for key in ("failingNodes", "survivesWithAutoscaler")] == [["a1"], True]
    assert {entry["event"]: entry["targets"] for entry in report["scaleUps"]} == {"node-loss": ["a1"], "drain": ["a1"]}
    assert report["verdict"] == verdict


def test_karpenter_launches_no_node_into_a_lost_zone_in_any_order():
    cluster = nodes()
    cluster += [*karpenter(cluster, None), *app("web", "a1", "a2", "b1", "b2", cpu=3000)]

    assert Case("check --orders 7 --no-fixes", cluster).report()["risks"] == []


def test_without_preemption_placeholders_keep_their_nodes():
    report = Case("simulate --grow 50% --no-preemption", [*NODES, *WEB, *low_priority()]).report()

    assert [entry["workload"]["name"] for entry in report["blocked"]] == ["web"]


@pytest.mark.parametrize(("new_host", "is_lost"), [("a", False), ("b", True)])
def test_margin_is_not_lost_if_timing_decides_before_and_after(new_host, is_lost):
    """`large` survives the loss of node a only if no smaller pod gets to node b first."""
    cluster = [m.node(name, cpu=cpu) for name, cpu in {"a": 4000, "b": 2000, "c": 1000, "d": 1000}.items()]
    cluster += [*app("large", "a", cpu=2000), *app("small", "a", cpu=1000)]
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": [new_host]}]}
    preference = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": term}]}
    release = [m.deployment("api", 1, m.pod_spec(1000, affinity={"nodeAffinity": preference}))]

    (scenario,) = Case("gate", cluster, release).report()["scenarios"]

    assert bool(scenario["impact"]["lostMargins"]) == is_lost


def two_pools(web_cpu):
    """Return a pool that is nearly full but does not grow, and one that runs `web`."""
    cluster = [labeled(m.node(name), {"pool": "apps" if name in "cd" else "addons"}) for name in "abcd"]
    web = app("web", "c", "d", cpu=web_cpu, pod={"nodeSelector": {"pool": "apps"}})
    return [*cluster, *singles(a=[3800], b=[3800]), *web]


def test_headline_names_the_pool_of_the_workload_that_cannot_grow():
    case = Case("capacity --orders 1 --no-fixes", two_pools(2500))

    assert case.report()["verdict"] == "no"
    assert "Pool apps" in cli.run(*case.arguments, "-q").stdout


def test_since_leads_with_the_pool_that_has_changed():
    write_list("earlier.json", two_pools(400))
    case = Case("capacity --orders 1 --since earlier.json --allow-caveat growth-covers-little", two_pools(1000))

    assert [len(pool["workloads"]) for pool in case.report()["since"]["pools"]] == [0, 1]
    assert "Pool apps went from 10% to 25%" in cli.run(*case.arguments, "-q").stdout


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--autoscale"])
def test_imagined_growth_piles_up_no_pods(options):
    spec = {"containers": [{"name": "app", "image": "example.com/app:1"}]}
    objects = [*NODES, *WEB, *running(m.deployment("free", 40, spec), *"ab" * 20)]

    report = Case(f"capacity --orders 1 {options}", objects).report()

    assert report["pools"][0]["podsWithoutRequests"]
    assert "no-requests" not in {finding["code"] for finding in report["findings"]}
