"""Plans set aside what more nodes cannot help, and nothing else."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, labeled, patched
from tests.support.check_clusters import NODES, app, nodes, running
from tests.support.node_pools import RECREATE, TYPE, move

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SPARE_NODE = "plan --survive nodes=1 --orders 1 --no-fixes"
GROWTH = "plan --orders 1 --no-fixes --grow"
WEB = app("web", *NODES, cpu=3000)


def on_hosts(*names):
    return {"nodeSelectorTerms": [{"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": names}]}]}


def requiring(*names):
    return {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": on_hosts(*names)}}}


def local_store(*hosts, spare=0):
    objects = running(m.stateful_set("db", len(hosts), m.pod_spec(100), zonal=True), *hosts)
    volumes = [obj for obj in objects if obj["kind"] == "PersistentVolume"]
    for volume, host in zip(volumes, hosts, strict=True):
        volume["spec"]["nodeAffinity"] = {"required": on_hosts(host)}
    spec = {key: value for key, value in volumes[0]["spec"].items() if key != "claimRef"}
    for index in range(spare):
        objects.append(
            m.manifest("v1", "PersistentVolume", f"spare-{index}", spec=spec, status={"phase": "Available"})
        )
    return [*objects, m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner"}]


def added(report):
    return sum(row["count"] for row in report["nodes"]) if report["found"] else None


def names(workloads):
    return [workload["name"] for workload in workloads]


@pytest.mark.parametrize("mode", ["gone", "unreachable"])
@pytest.mark.parametrize(
    "pinned",
    [
        pytest.param(local_store("a1", "a1", "b1"), id="local volume"),
        pytest.param(app("db", "a1", pod={"nodeSelector": {m.HOSTNAME: "a1"}}), id="selector"),
        pytest.param(app("db", "a1", pod=requiring("a1")), id="affinity"),
        pytest.param(app("db", "a1", pod={"nodeName": "a1"}), id="nodeName"),
    ],
)
def test_pinned_pod_is_set_aside_only_on_request(pinned, mode):
    cluster = [*nodes(), *WEB, *pinned]
    strict = Case(f"{SPARE_NODE} --fail-mode {mode}", cluster).report()
    rest = Case(f"{SPARE_NODE} --fail-mode {mode} --except-pinned", cluster).report()
    assert (added(strict), names(strict["safety"]["pinned"])) == (None, ["db"])
    assert (added(rest), names(rest["setAside"]["pinned"])) == (1, ["db"])


@pytest.mark.parametrize(("label", "count", "pinned"), [({"usb": "yes"}, 0, ["db"]), ({"pool": "db"}, 1, [])])
def test_label_pins_only_if_the_pools_new_nodes_lack_it(label, count, pinned):
    first, *others = nodes()
    cluster = [labeled(first, label), *others, *app("db", "a1", pod={"nodeSelector": label})]
    report = Case(f"{SPARE_NODE} --except-pinned", cluster).report()
    assert (added(report), names(report["setAside"]["pinned"])) == (count, pinned)


def test_node_name_in_a_template_pins():
    report = Case(f"{SPARE_NODE} --except-pinned", [*nodes(), *app("db", "a1", pod={"nodeName": "a1"})]).report()
    assert (added(report), names(report["setAside"]["pinned"])) == (0, ["db"])


def test_pod_with_two_hosts_is_not_pinned():
    cluster = [*nodes(), *app("db", "a1", "a2", cpu=3000, pod=requiring("a1", "a2"))]
    assert added(Case(f"{SPARE_NODE} --except-pinned", cluster).report()) is None


def test_shrinking_pins_no_pod():
    members = [*(labeled(node, {"usb": "yes"}) for node in nodes()[:2]), *nodes()[2:]]
    cluster = [*members, *app("db", "a1", pod={"nodeSelector": {"usb": "yes"}})]
    assert sorted(names(Case(f"{SPARE_NODE} --shrink --except-pinned", cluster).report()["nodes"])) == ["b1", "b2"]


@pytest.mark.parametrize(("unit", "count", "pinned"), [("nodes", 1, []), ("zones", 0, ["db"])])
def test_zonal_volume_is_pinned_only_to_its_zone(unit, count, pinned):
    store = running(m.stateful_set("db", 2, m.pod_spec(3000), zonal=True), "a1", "a2")
    report = Case(f"plan --survive {unit}=1 --except-pinned", [*nodes(), m.storage_class(), *store]).report()
    assert (added(report), names(report["setAside"]["pinned"])) == (count, pinned)


def test_spare_node_can_have_the_gpu_of_a_running_pod():
    gpu = {"nvidia.com/gpu": "1"}
    spec = m.pod_spec(100)
    spec["containers"][0]["resources"] = {"requests": gpu, "limits": gpu}
    first, *others = nodes()
    cluster = [patched(first, status={"allocatable": gpu}), *others, *running(m.deployment("llm", 1, spec), "a1")]
    assert added(Case(SPARE_NODE, cluster).report()) == 1


@pytest.mark.parametrize(("spare", "stores"), [(0, ["db"]), (1, ["db"]), (2, [])])
def test_store_grows_as_far_as_its_disks_go(spare, stores):
    report = Case(f"{GROWTH} 100%", [*nodes(), *WEB, *local_store("a1", "b1", spare=spare)]).report()
    assert (added(report), report["pods"], names(report["setAside"]["stores"])) == (4, 4 + spare, stores)


@pytest.mark.parametrize("selection", ["shop/sts/db", "app=db"])
def test_store_that_the_question_is_about_counts(selection):
    assert added(Case(f"{GROWTH} {selection}=100%", [*nodes(), *WEB, *local_store("a1", "b1")]).report()) is None


def test_pending_pods_that_nodes_help_get_them():
    report = Case(f"{GROWTH} 100%", [*nodes(), *WEB, *app("late", *[""] * 7, cpu=3000)]).report()
    assert (added(report), report["setAside"]["pending"]) == (18, [])


@pytest.mark.parametrize("command", ["plan --no-fixes", f"{GROWTH} shop/deploy/huge=100%"])
def test_pending_pod_that_the_question_is_about_counts(command):
    assert added(Case(command, [*nodes(), *WEB, *app("huge", "", cpu=99000)]).report()) is None


@pytest.mark.parametrize("options", ["50%", "shop=50%", "50% --shrink", "50% --replace-pool general=4"])
def test_every_plan_has_the_share_that_grew(options):
    cluster = [*nodes(), *app("web", "a1", "a2"), *app("single", "b1", cpu=3000)]
    assert Case(f"{GROWTH} {options}", cluster).report()["grownShare"] == 0.25


def test_instance_type_with_two_sizes_offers_both():
    members = [labeled(m.node(name, cpu=cpu), {TYPE: "k3s"}) for name, cpu in (("small", 2000), ("big", 8000))]
    (row,) = Case(f"{GROWTH} 50%", [*members, *app("web", "big", "big", cpu=3000)]).report()["nodes"]
    assert (row["like"], bool(row["size"])) == ("big", True)


@pytest.mark.parametrize(("cpu", "pools"), [(3000, ["other"]), (1000, [])])
def test_only_a_pool_without_a_spare_node_is_left_out(cpu, pools):
    others = [labeled(m.node(name), {"pool": "other"}) for name in "xy"]
    batch = app("batch", *"xy", cpu=cpu, pod={"nodeSelector": {"pool": "other"}}, strategy=RECREATE)
    report = move("large:3", [*others, *batch, *app("web", *NODES)], "plan --survive today").report()
    assert report["safety"]["failingPools"] == pools


@pytest.mark.parametrize(("cpu", "pools"), [(3000, ["other"]), (1000, [])])
def test_pool_without_a_spare_node_keeps_its_nodes_while_another_shrinks(cpu, pools):
    others = [labeled(m.node(name), {"pool": "other"}) for name in "xy"]
    batch = app("batch", "x", "y", cpu=cpu, pod={"nodeSelector": {"pool": "other"}}, strategy=RECREATE)
    web = app("web", *NODES, pod={"nodeSelector": {"pool": "general"}})

    report = Case("plan --shrink --survive today --orders 1", [*nodes(), *others, *batch, *web]).report()

    assert report["safety"]["failingPools"] == pools
    assert [removal["name"] in NODES for removal in report["nodes"]] == [True] * (len(NODES) - 2)


@pytest.mark.parametrize(("filler_cpu", "pools"), [(2800, ["other"]), (500, [])])
def test_pool_that_lacks_a_spare_node_in_some_orders_is_left_out(filler_cpu, pools):
    """If node x is lost, the small pod can take the only node that has room for the large one."""
    in_pool = {"pod": {"nodeSelector": {"pool": "other"}}, "strategy": RECREATE}
    others = [labeled(m.node(name), {"pool": "other"}) for name in "xyz"]
    rivals = [*app("large", "x", cpu=3000, **in_pool), *app("small", "x", cpu=1000, **in_pool)]
    fillers = [*app("on-y", "y", cpu=500, **in_pool), *app("on-z", "z", cpu=filler_cpu, **in_pool)]

    report = move("large:3", [*others, *rivals, *fillers, *app("web", *NODES)], "plan --survive today").report()

    assert report["safety"]["failingPools"] == pools


@pytest.mark.parametrize("command", ["simulate", "check", "drain a1", "capacity shop/deploy/web", "gate"])
def test_every_other_command_notes_the_share_that_grew(command):
    cluster = [*nodes(), *app("web", "a1", "a2"), *app("single", "b1", cpu=3000)]

    report = Case(f"{command} --grow 50% --orders 1 --no-fixes", cluster).report()

    (note,) = (caveat for caveat in report["findings"] if caveat["code"] == "grown-share")
    assert (note["weight"], "25%" in note["message"]) == ("note", True)
