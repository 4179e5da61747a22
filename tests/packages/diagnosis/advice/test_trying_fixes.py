"""A fix that is applied to a cluster in trouble resumes what is stuck."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import run_with_fix
from tests.support.report_fixes import is_complete, question_fixes

pytestmark = pytest.mark.usefixtures("in_tmp_path")

FULL = "exceeded quota: team, requested: {0}=1, used: {0}=0, limited: {0}=0"
DB = s.observed(m.stateful_set("db", 2, s.SPEC, zonal=True))


def simulate(cluster, fix):
    report = run_with_fix("simulate -o json", cluster, fix).report
    codes = [finding["code"] for finding in report["findings"] if finding["code"].startswith("recorded")]
    return sum(workload["placed"] for workload in report["workloads"]), report["verdict"] != "no", codes


def refused(obj, message):
    return [obj, s.event(obj, "FailedCreate", message)]


@pytest.mark.parametrize(
    ("objects", "resource", "count"),
    [
        (s.deployment("web", 2, failure=FULL.format("pods")), "pods", 2),
        (refused(s.job("j"), FULL.format("pods")), "pods", 1),
        ([m.storage_class(), *refused(DB, FULL.format("persistentvolumeclaims"))], "persistentvolumeclaims", 2),
    ],
)
def test_raised_quota_lets_refused_pods_be_created(objects, resource, count):
    cluster = [*objects, m.quota({resource: "0"})]
    assert f"{resource} from 0 to {count}" in " ".join(run_with_fix("explain -A", cluster).stdout.split())
    assert simulate(cluster, [m.quota({resource: str(count)})]) == (count, True, [])
    assert simulate(cluster, [m.quota({resource: "0"})]) == (0, True, [])
    assert simulate(cluster, [m.quota({resource: str(count - 1), "services": "1"})])[:2] == (count - 1, False)


@pytest.mark.parametrize(("limit", "placed", "is_open"), [("2", 2, False), ("1", 1, True)])
def test_gate_checks_whether_a_raised_quota_is_enough(limit, placed, is_open):
    cluster = [*s.deployment("web", 2, failure=FULL.format("pods")), m.quota({"pods": "0"})]
    report = run_with_fix("gate -o json", cluster, [m.quota({"pods": limit})]).report
    assert report["scenarios"][0]["simulation"]["placed"] == placed
    assert any(finding["code"] == "workload-unfinished" for finding in report["findings"]) == is_open


def test_missing_priority_class_is_created():
    job = s.job("j", spec=m.pod_spec(100, priorityClassName="high"))
    assert simulate([job], [m.priority_class("high", 10)]) == (1, True, [])
    assert simulate([job], [m.priority_class("other", 10)]) == (0, True, [])


@pytest.mark.parametrize(("resource", "code"), [("cpu", "recorded-injection"), ("memory", "recorded-create-failure")])
def test_defaults_end_only_the_refusal_that_they_cover(resource, code):
    objects = s.deployment("web", failure="failed quota: team: must specify requests.cpu for: proxy")
    limits = [{"type": "Container", "defaultRequest": {resource: "1"}}]
    fix = m.manifest("v1", "LimitRange", "defaults", m.NAMESPACE, spec={"limits": limits})
    assert simulate([*objects, m.quota({"requests.cpu": "9"})], [fix]) == (1, True, [code])


@pytest.mark.parametrize("strategy", [{"type": "Recreate"}, {"rollingUpdate": {"maxUnavailable": 1}}])
@pytest.mark.parametrize(("cpu", "fits"), [(3000, True), (5000, False)])
def test_new_strategy_keeps_the_pending_pod_of_a_stuck_rollout(strategy, cpu, fits):
    old_spec = m.pod_spec(2000)
    new_spec = m.pod_spec(cpu)
    web, replica_set = s.deployment("web")
    objects = [web | {"spec": m.deployment("web", 1, new_spec)["spec"]}]
    for name, spec in (("old", old_spec), ("new", new_spec)):
        metadata = replica_set["metadata"] | {"name": f"web-{name}", "uid": name}
        owner = replica_set | {"metadata": metadata, "spec": m.deployment("web", 1, spec)["spec"]}
        pod = s.pod(name, owner) | {"spec": spec | {"nodeName": "a1"}}
        objects += [owner, pod if name == "old" else pod | {"spec": spec, "status": {"phase": "Pending"}}]
    fix = [m.deployment("web", 1, new_spec, strategy=strategy)]
    assert simulate(objects, fix)[:2] == (int(fits), fits)
    assert run_with_fix("simulate --ignore-pending", objects, fix).passed == fits


def waiting_stateful_set(reported_replicas=1, **pod_fields):
    db = s.observed(m.stateful_set("db", 3, m.pod_spec(5000)), replicas=reported_replicas)
    return [db, s.pod("db-0", db, **({"on": ""} | pod_fields))]


@pytest.mark.parametrize("changes", ["", "--delete pod/db-0"])
@pytest.mark.parametrize(("cpu", "placed"), [(5000, 1), (10000, 2), (15000, 3)])
@pytest.mark.usefixtures("certain_answers")
def test_replicas_that_waited_for_a_fixed_one_are_tried(changes, cpu, placed):
    result = run_with_fix(
        f"simulate -o json -n {m.NAMESPACE} {changes}",
        waiting_stateful_set(),
        [m.node("b1", cpu=cpu)],
    )
    assert (result.report["placed"], result.report["verdict"]) == (placed, "yes" if placed == 3 else "no")


@pytest.mark.parametrize("command", ["gate", "simulate --ignore-pending"])
@pytest.mark.parametrize(("cpu", "is_open"), [(5000, True), (15000, False)])
def test_waiting_replicas_outside_the_question_are_a_caveat(command, cpu, is_open):
    report = run_with_fix(f"{command} -o json", waiting_stateful_set(), [m.node("b1", cpu=cpu)]).report
    assert any(finding["code"] == "workload-unfinished" for finding in report["findings"]) == is_open


def test_replicas_that_only_the_input_lacks_are_not_created():
    assert simulate(waiting_stateful_set(reported_replicas=3), [m.node("b1", cpu=5000)]) == (1, True, [])


def test_fix_for_an_unbound_pvc_changes_its_template_too():
    db = s.observed(m.stateful_set("db", 2, s.SPEC, zonal=True), replicas=1)
    storage_class = m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner"}
    spec = {"accessModes": m.CLAIM_SPEC["accessModes"], "capacity": {"storage": "900Mi"}, "storageClassName": "zonal"}
    volumes = [
        m.manifest("v1", "PersistentVolume", name, spec=spec) | {"status": {"phase": "Available"}} for name in "ab"
    ]
    cluster = [db, s.pod("db-0", db, on="", spec=s.with_pvc("data-db-0")), s.pvc("data-db-0"), storage_class, *volumes]
    cluster[1]["metadata"]["ownerReferences"][0]["uid"] = "db"
    fix = question_fixes(run_with_fix("simulate -o json", cluster).report)[0]
    assert (is_complete(fix), [change["kind"] for change in fix["steps"]]) == (True, ["claim"])
    (command,) = fix["steps"][0]["commands"]  # one chain, because the PVC alone must not be recreated
    assert command.index("--cascade=orphan -f - && ") < command.index("delete pvc data-db-0")


def gateway(cpu, port=1883, **fields):
    spec = m.pod_spec(cpu)
    spec["containers"][0]["ports"] = [{"containerPort": 1883, "hostPort": port}]
    return m.deployment("gw", 1, spec, **fields)


def running_gateway(port=1883):
    deployment, replica_set = s.deployment("gw", 1, gateway(3000, port)["spec"]["template"]["spec"])
    return [deployment, replica_set, s.pod("gw-abc-1", replica_set)]


@pytest.mark.parametrize(("port", "risk"), [(1883, "trade-off"), (0, "safe")])
def test_new_node_is_a_trade_off_if_a_host_port_moves(port, risk):
    fixes = question_fixes(run_with_fix("simulate -o json", running_gateway(port), [gateway(3100, port)]).report)
    assert [change["risk"] for fix in fixes for change in fix["steps"] if change["kind"] == "new-node"] == [risk]


def test_strategy_that_resumes_a_rollout_is_a_change():
    _, old_set, old_pod = running_gateway()
    deployment, new_set = s.deployment("gw", 1, gateway(3100)["spec"]["template"]["spec"])
    new_set["metadata"]["name"] = "gw-def"
    cluster = [deployment, old_set, old_pod, new_set, s.pod("gw-def-1", new_set, on="")]
    for strategy, changed in [({"strategy": {"type": "Recreate"}}, 1), ({}, 0)]:
        report = run_with_fix("gate -o json", cluster, [gateway(3100, **strategy)]).report
        assert len(report["scenarios"][0]["impact"]["workloads"]) == changed


def test_priority_that_schedules_every_pod_leaves_no_workload_behind():
    web = s.deployment("web", 1, m.pod_spec(3950))
    cluster = [m.priority_class("agents", 1000), m.node("b1", cpu=8000), *web, s.pod("web-abc-1", web[1])]
    report = run_with_fix("gate -o json", cluster, [m.workload("DaemonSet", "agent", m.pod_spec(200))]).report
    fix = question_fixes(report["scenarios"][0])[0]
    assert (fix["steps"][0]["kind"], is_complete(fix), fix["remaining"]) == ("priority", False, [])
