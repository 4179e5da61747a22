"""What `check` takes for a workload, what it takes for normal, and what it says about the cluster as a whole."""

import json

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, annotated, cron_job, gate, labeled, patched
from tests.support.check_clusters import app, etcd, nodes, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ROLE = {"node-role.kubernetes.io/control-plane": ""}
OPERATOR = {"apiVersion": "example.com/v1", "kind": "Storefront", "name": "main", "controller": True}
NOWHERE = {"nodeSelector": {"tier": "gone"}}


def open_risks(report):
    risks = (risk for risk in report["risks"] if not (risk["expected"] or risk["accepted"] or risk["known"]))
    return {(risk["workload"]["name"], risk["event"], risk["effect"]) for risk in risks}


def weight(report, code):
    return [finding["weight"] for finding in report["findings"] if finding["code"] == code]


def owned(objects):
    return [patched(objects[0], metadata={"ownerReferences": [OPERATOR]}), *objects[1:]]


def workloads(build):
    return [
        running(build("web", 2, m.pod_spec(100)), "a1", "b1"),
        running(build("cart", 1, m.pod_spec(100, **NOWHERE)), "a1"),
    ]


@pytest.mark.parametrize("build", [m.deployment, m.stateful_set])
def test_owner_changes_no_risk_and_every_name_is_an_argument(build):
    web, cart = workloads(build)
    cluster = [*nodes(), *owned(web), *owned(cart)]
    report = Case("check", cluster).report()

    assert ("cart", "pod-deletion", "down") in open_risks(report)
    assert open_risks(report) == open_risks(Case("check", [*nodes(), *web, *cart]).report())
    for entry in report["workloads"]:
        name = "{namespace}/{kind}/{name}".format(**entry["workload"])
        assert all(Case(f"{command} {name}", cluster).report()["verdict"] for command in ("explain", "capacity"))


def test_baseline_under_the_owners_name_and_annotation_still_match():
    cart = owned(workloads(m.deployment)[1])
    baseline = Case("check", [*nodes(), *cart]).report()
    for risk in baseline["risks"]:
        risk["workload"] |= {"kind": "Storefront", "name": "main"}
    accepted = [annotated(cart[0], {"kschedctl.dev/accept-risks": "all"}), *cart[1:]]

    assert not open_risks(Case("check --baseline old.json", [*nodes(), *cart], old=baseline).report())
    assert not open_risks(Case("check", [*nodes(), *accepted]).report())


def scaled_to_zero(pod):
    target = {"scaleTargetRef": {"name": "daily"}}
    scaler = m.manifest("keda.sh/v1alpha1", "ScaledObject", "daily", m.NAMESPACE, spec=target)
    return [m.deployment("daily", 0, m.pod_spec(100, **pod)), scaler]


@pytest.mark.parametrize("idle", [lambda pod: [cron_job(pod=pod)], scaled_to_zero], ids=["CronJob", "KEDA"])
@pytest.mark.parametrize(
    ("pod", "risks"),
    [
        ({}, set()),
        ({"nodeSelector": {m.HOSTNAME: "a1"}}, {("daily", "node-loss", "degraded")}),
        (NOWHERE, {("daily", "rollout", "down")}),
    ],
)
def test_next_run_of_a_workload_without_pods_is_tried(idle, pod, risks):
    report = Case("check", [*nodes(), *app("web", "a1", "b1"), *idle(pod)]).report()

    assert open_risks(report) == risks
    assert [entry["tried"] for entry in report["workloads"]] == [True, True]


def test_workload_of_another_scheduler_is_not_counted_as_coming_back():
    cluster = [*nodes(), *app("web", "a1", "b1"), *app("batch", "a1", "b1", pod={"schedulerName": "volcano"})]
    tried = {entry["workload"]["name"]: entry["tried"] for entry in Case("check", cluster).report()["workloads"]}

    assert tried == {"web": True, "batch": False}
    assert "1 would come back" in cli.run("check", "-c", "cluster.json").text


@pytest.mark.parametrize(("deadline", "is_stuck"), [("10:00:20", False), ("09:59:10", False), ("09:50:00", True)])
def test_terminating_pod_is_stuck_only_after_some_minutes(deadline, is_stuck):
    ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": "2026-05-01T10:00:00Z"}
    *objects, old, new = running(m.deployment("web", 1, m.pod_spec(3000)), "a1", "")
    old = patched(old, metadata={"deletionTimestamp": f"2026-05-01T{deadline}Z"})
    objects = [patched(obj, spec={"replicas": 1}) for obj in objects]
    report = Case("check", [patched(m.node("a1"), status={"conditions": [ready]}), *objects, old, new]).report()

    assert (("web", "now", "stuck") in open_risks(report)) == is_stuck


def control_plane(*names):
    return [
        *(labeled(node, ROLE) if node["metadata"]["name"] in names else node for node in nodes()),
        *map(etcd, names),
    ]


@pytest.mark.parametrize(
    ("members", "survives", "verdict"),
    [
        (["a1"], "nodes", "no"),
        (["a1", "b1"], "nodes", "no"),
        (["a2"], "nodes", "yes"),
        (["a1", "a2", "b1"], "nodes", "yes"),
        (["a1", "a2", "b1"], "zones", "no"),
        ([], "zones", "yes"),
    ],
)
def test_no_pod_is_replaced_without_the_control_plane(members, survives, verdict):
    cluster = [*control_plane(*members), *app("web", "a1", "a1")]
    report = Case("check", cluster).report()

    assert gate({"survives": {survives: 1}}, cluster).report()["verdict"] == verdict
    assert weight(report, "control-plane-lost") == ["note"] * bool(members)
    assert report["verdict"] != "no"


def test_failure_as_a_change_stops_the_control_plane_too():
    cluster = [*control_plane("a1"), *app("web", "a1", "b1")]
    reports = [Case(f"simulate --fail-domain {m.ZONE}={zone}", cluster).report() for zone in "ab"]

    assert [weight(report, "control-plane-lost") for report in reports] == [["blocker"], []]


@pytest.mark.parametrize(
    ("hosts", "flags", "weights"),
    [
        (["a1"], "", ["unknown"]),
        (["a1"], "--fail-mode gone", []),
        (["a1", "b1"], "", ["note"]),
        (["a1"], "--fail-on stuck", ["note"]),
    ],
)
def test_assumed_fail_mode_weighs_as_much_as_its_effect(hosts, flags, weights):
    cluster = [*nodes(), *running(m.stateful_set("db", len(hosts), m.pod_spec(100)), *hosts)]

    assert weight(Case(f"check {flags}", cluster).report(), "fail-mode-assumed") == weights


@pytest.mark.parametrize(("selector", "is_possible"), [(ROLE, True), ({"edge": "yes"}, False)])
def test_replica_on_each_control_plane_node_waits_for_its_node(selector, is_possible):
    hosts = ["a1", "a2", "b1"]
    cluster = [labeled(node, selector) if node["metadata"]["name"] in hosts else node for node in nodes()]
    cluster += app("api", *hosts, pod=m.one_per_node("api") | {"nodeSelector": selector})
    report = Case("drain a1", cluster).report()

    assert (report["completes"], weight(report, "replica-waits-for-node")) == (is_possible, ["note"] * is_possible)


@pytest.mark.parametrize(("selector", "is_possible"), [(ROLE, True), ({"edge": "yes"}, False)])
def test_replica_that_has_left_a_control_plane_node_waits_for_it(selector, is_possible):
    first, *others = (labeled(node, selector) for node in nodes()[:3])
    hosts = [node["metadata"]["name"] for node in others]
    pods = app("api", *hosts, "", pod=m.one_per_node("api") | {"nodeSelector": selector})
    report = Case("drain a1 --no-fixes", [first | {"spec": {"unschedulable": True}}, *others, *pods]).report()

    assert (report["completes"], weight(report, "replica-waits-for-node")) == (is_possible, ["note"] * is_possible)


def test_platform_restores_its_guard_pods_between_the_steps_of_an_upgrade():
    guards = [
        labeled(m.pod(f"guard-{name}", m.pod_spec(10, nodeName=name), "openshift-etcd"), {"app": "guard"})
        for name in ("a1", "a2", "b1")
    ]
    pdb = patched(m.pdb("guard", minAvailable=2), metadata={"namespace": "openshift-etcd"})
    cluster = [*nodes(), *guards, pdb, *app("web", "a1", "b1")]

    assert not open_risks(Case("check", cluster).report())
    assert Case("drain '*' --replace --platform openshift", cluster).report()["completes"]
    assert not Case("drain '*' --replace", cluster).report()["completes"]


def database(*hosts):
    objects = running(m.stateful_set("db", len(hosts), m.pod_spec(100), zonal=True), *hosts)
    return [m.node("a1", "a"), m.node("b1", "b"), m.storage_class(), *objects]


@pytest.mark.parametrize(("hosts", "is_possible"), [(["a1", "b1"], True), (["a1"], False)])
def test_replica_may_wait_for_an_upgrade_in_place_while_another_runs(hosts, is_possible):
    assert Case("drain '*' --replace --platform openshift", database(*hosts)).report()["completes"] == is_possible


@pytest.mark.parametrize(("platform", "weights"), [("eks", ["unknown"]), ("gke", [])])
def test_upgrade_is_uncertain_if_the_pool_chooses_the_zone_of_a_volume(platform, weights):
    report = Case(f"drain general --replace --platform {platform}", database("a1")).report()

    assert weight(report, "upgrade-zones-assumed") == weights


@pytest.mark.parametrize(("flags", "verdict"), [("", "yes"), ("--orders 1", "unknown")])
def test_plain_upgrade_is_a_firm_yes(flags, verdict):
    cluster = [*nodes(), *app("web", "a1", "b1"), m.pdb("web", maxUnavailable=1)]

    assert Case(f"drain general --replace {flags}", cluster).report()["verdict"] == verdict


def test_every_cause_has_a_row_and_a_wrong_setting_leads_the_groups():
    cluster = [
        *nodes(),
        *app("big", "a1", "a2", "b1", "b2", cpu=3000),
        *app("api", "a1", "b1", cpu=10),
        m.pdb("api", minAvailable=2),
    ]
    report = Case("check", cluster).report()
    rows = cli.run("check", "-c", "cluster.json", "--no-fixes").stdout.partition("EFFECT")[2]

    assert {risk["cause"]["code"] for risk in report["risks"] if risk["group"] == 0} == {"disruption-budget"}
    assert rows.index("shop/big") < rows.index("shop/api")  # the table has the worse effect first


def test_pool_counts_pod_slots_and_only_nodes_that_the_same_pods_can_use():
    tainted = {"taints": [m.POOL_TAINT]}
    small = [patched(node, status={"allocatable": {"pods": "3"}}) for node in nodes(b1=tainted, b2=tainted)]
    pools = Case("check", [*small, *app("web", "a1", "a1", "a2", "a2")]).report()["pools"]
    short = [pool for pool in pools if pool["after"]["requested"] > pool["after"]["allocatable"]]
    metrics = cli.run("check", "-c", "cluster.json", "-o", "prometheus").stdout

    assert [(pool["pool"], pool["nodes"], pool["resource"]) for pool in short] == [("general", 2, "pods")]
    assert 'kschedctl_pool_headroom_ratio{pool="general",resource="cpu"} 0.5\n' in metrics


def test_number_of_processes_changes_no_result():
    web, cart = workloads(m.deployment)
    case = Case("check --no-fixes", [*nodes(), *web, *cart, *app("big", "a1", "a2", "b1", cpu=3000), cron_job()])

    assert len({json.dumps(case.run("--jobs", jobs).report) for jobs in "13"}) == 1


@pytest.mark.parametrize("build", [m.deployment, m.stateful_set])
def test_stuck_workload_of_an_operator_is_listed_once_and_gets_no_command(build):
    cart = owned(running(build("cart", 1, m.pod_spec(100, nodeSelector={"pool": "generl"})), ""))
    report = Case("check", [*nodes(), *app("web", "a1", "b1"), *cart]).run().report
    own_changes = [
        change for fix in report["fixes"] for change in fix["changes"] if change["object"]["name"] == "cart"
    ]

    assert open_risks(report) == {("cart", "now", "stuck")}
    assert own_changes
    assert not any(change["commands"] for change in own_changes)
    assert "Storefront" in str(report["fixes"][0])


@pytest.mark.parametrize(("replicas", "weights"), [(2, ["unknown"]), (0, [])])
def test_workload_of_an_operator_without_pods_leaves_the_result_unknown(replicas, weights):
    objects = [*nodes(), *app("web", "a1", "b1"), *owned([m.stateful_set("db", replicas, m.pod_spec(100))])]

    assert weight(Case("check", objects).report(), "workload-pods-missing") == weights


@pytest.mark.parametrize(("members", "is_open"), [(["a1"], False), (["a1", "a2", "b1"], True)])
def test_pin_to_one_of_several_control_plane_nodes_is_a_risk(members, is_open):
    pinned = app("web", "a1", pod={"nodeSelector": {m.HOSTNAME: "a1"}})
    report = Case("check", [*control_plane(*members), *pinned]).report()

    assert (("web", "node-loss", "down") in open_risks(report)) == is_open


@pytest.mark.parametrize(("ready", "weights"), [("True", []), ("False", ["blocker"])])
def test_unready_member_does_not_count_for_the_quorum(ready, weights):
    *others, member = control_plane("a1", "a2", "b1")
    member = patched(member, status={"conditions": [{"type": "Ready", "status": ready}]})
    report = gate({"survives": {"nodes": 1}}, [*others, member, *app("web", "a1", "b1")]).report()

    assert weight(report, "control-plane-lost") == weights


@pytest.mark.parametrize("replicas", [1, 2])
def test_assumed_pods_do_not_count_twice_in_a_reported_pdb(replicas):
    status = {"expectedPods": replicas, "currentHealthy": replicas, "desiredHealthy": 1}
    pdb = patched(m.pdb("web", minAvailable=1), status=status | {"disruptionsAllowed": replicas - 1})
    report = Case("check", [*nodes(), m.deployment("web", replicas, m.pod_spec(100)), pdb]).report()

    assert (("web", "drain", "blocks-maintenance") in open_risks(report)) == (replicas == 1)


def test_failing_static_pod_is_named_as_a_pod():
    waiting = {"name": "app", "restartCount": 9, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}], "containerStatuses": [waiting]}
    objects = [*nodes(), patched(etcd("a1"), status=status)]

    assert open_risks(Case("check", objects).report()) == {("etcd-a1", "now", "stuck")}
    assert Case("explain kube-system/Pod/etcd-a1", objects).report()["pod"]["name"] == "etcd-a1"
