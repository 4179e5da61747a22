"""What a question says about a workload's present state, each with a healthy twin."""

import json
from pathlib import Path

import pytest

from commands import main
from tests.support import manifests as m
from tests.support.findings import BASE, NODES, PROBE, SPEC, live_deployment, report_of
from tests.support.input_files import input_options, write_list
from tests.support.report_json import read_report
from tests.support.running_workloads import running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CONTROL_PLANE = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}


JSON_OPTIONS = ("-n", m.NAMESPACE, "-o", "json")


def code_and_reports(result):
    report = read_report(result.out or "{}")
    return result.code, report.get("items", [report])


def objects_of(report, code):
    return [[obj["name"] for obj in finding["objects"]] for finding in report["findings"] if finding["code"] == code]


def tainted(name, taint):
    return m.node(name) | {"spec": {"taints": [taint]}}


@pytest.mark.parametrize("question", ["gate", "simulate"])
@pytest.mark.parametrize(
    ("node", "fields", "is_reported"),
    [
        (m.node("b1", tainted=True), {}, True),
        (m.node("b1"), {"nodeSelector": {"pool": "none"}}, True),
        (m.node("b1", tainted=True), {"tolerations": [m.POOL_TAINT]}, False),
        (m.node("b1", tainted=True), {"nodeSelector": {"pool": "general"}}, False),
        (tainted("b1", CONTROL_PLANE), {}, False),
        (tainted("b1", {"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}), {}, False),
    ],
)
@pytest.mark.rotates("question")
def test_release_reports_nodes_that_a_daemon_set_may_miss(run_on, question, node, fields, is_reported):
    code, report = report_of(run_on, question, [*BASE, node], [PROBE, m.workload("DaemonSet", "agent", SPEC | fields)])
    assert (code, objects_of(report, "daemonset-skips-nodes")) == (0, [["agent"]] * is_reported)


@pytest.mark.parametrize("question", ["gate", "simulate"])
def test_release_fails_if_taints_keep_a_daemon_set_off_all_its_nodes(run_on, question):
    agent = m.workload("DaemonSet", "agent", SPEC | {"nodeSelector": {"pool": "batch"}})
    code, report = report_of(run_on, question, [*BASE, m.node("b1", tainted=True)], [PROBE, agent])
    assert (code, objects_of(report, "daemonset-runs-nowhere")) == (1, [["agent"]])


@pytest.mark.parametrize(
    ("fields", "nodes", "is_reported"),
    [
        ({}, ["a1", "a2"], True),
        ({"nodeSelector": {"pool": "general"}}, ["a1", "a2"], True),
        ({}, ["a1", "a2", "b1"], False),  # the taint came later, and does not evict
    ],
)
def test_explain_reports_every_node_that_a_daemon_set_skips(run, fields, nodes, is_reported):
    agent = m.workload("DaemonSet", "agent", SPEC | fields)
    pods = [running(agent, f"agent-{node}", SPEC | fields, node) for node in nodes]
    code, (report,) = code_and_reports(
        run(
            "explain",
            "ds/agent",
            "--node",
            "b1",
            *input_options([*BASE, m.node("b1", tainted=True), agent, *pods]),
            *JSON_OPTIONS,
        )
    )
    assert (code, objects_of(report, "daemonset-skips-nodes")) == (0, [["agent"]] * is_reported)
    assert "affinity" not in str([[reason["text"] for reason in report["reasons"]], report["stories"]]).lower()


def preemption(victim="web-1-x7k2p", **fields):
    """Return a cluster in which a pod of `web` was preempted by `crunch`."""
    crunch = m.pod("crunch", SPEC | {"nodeName": "a2", "priority": 5000})
    crunch["metadata"] |= {"uid": "0" * 32, "creationTimestamp": "2026-03-02T10:00:00Z"}
    event = m.manifest("v1", "Event", "preempted", m.NAMESPACE, type="Normal", reason="Preempted")
    event["involvedObject"] = {"apiVersion": "v1", "kind": "Pod", "namespace": m.NAMESPACE, "name": victim}
    event |= {"message": f"Preempted by pod {'0' * 32} on node a2", "lastTimestamp": "2026-03-02T10:00:00Z"}
    return [*BASE, *live_deployment(), crunch, event | fields]


RELATED = {"related": {"apiVersion": "v1", "kind": "Pod", "namespace": m.NAMESPACE, "name": "crunch"}}


@pytest.mark.parametrize(
    ("cluster", "objects"),
    [
        (preemption(), [["web", "crunch"]]),
        (preemption(message="", **RELATED), [["web", "crunch"]]),
        (preemption(message="Preempted by a pod on node a2"), [["web"]]),
        (preemption("web-1-canary-x7k2p"), []),
        (preemption(lastTimestamp="2026-03-02T08:00:00Z"), []),
    ],
)
def test_recent_preemption_is_reported_once_the_replacement_runs(run, cluster, objects):
    code, (report,) = code_and_reports(run("explain", "deploy/web", *input_options(cluster), *JSON_OPTIONS))
    assert (code, objects_of(report, "recently-preempted")) == (0, objects)


@pytest.mark.parametrize(
    ("kind", "name", "victim", "is_own"),
    [
        ("StatefulSet", "db", "db-3", True),
        ("StatefulSet", "db", "db-backup", False),
        ("Job", "train", "train-3-x7k2p", True),
        ("ReplicaSet", "w" * 70, "w" * 58 + "x7k2p", True),
    ],
)
def test_preempted_pod_is_traced_by_name_without_its_controller_in_the_input(run, kind, name, victim, is_own):
    pod = running(m.workload(kind, name, SPEC), "replacement", SPEC) | {"status": {"phase": "Running"}}
    pod["metadata"]["labels"] = {}
    _, (report,) = code_and_reports(
        run("explain", "replacement", *input_options([*preemption(victim), pod]), *JSON_OPTIONS)
    )
    assert objects_of(report, "recently-preempted") == [[name, "crunch"]] * is_own


@pytest.mark.parametrize("fields", [{}, RELATED])
def test_redacted_snapshot_keeps_the_preemption(run, capsys, fields):
    write_list("dump.json", preemption(**fields))
    with pytest.raises(SystemExit):
        main.run(["snapshot", "convert", "dump.json", "--redact", "names", "-o", "c.json"])
    capsys.readouterr()
    text = Path("c.json").read_text()
    assert "crunch" not in text
    assert "web" not in text.replace("webhook", "")
    (name,) = (item["metadata"] for item in json.loads(text)["items"] if item["kind"] == "Deployment")
    _, (report,) = code_and_reports(
        run("explain", f"{name['namespace']}/deploy/{name['name']}", "-c", "c.json", *JSON_OPTIONS)
    )
    assert list(map(len, objects_of(report, "recently-preempted"))) == [2]


@pytest.mark.parametrize(("replicas", "start", "name"), [(2, 0, "db-2"), (2, 5, "db-7"), (0, 0, "db-0")])
def test_additional_replica_of_a_stateful_set_is_the_next_ordinal(run, replicas, start, name):
    owner = m.stateful_set("db", replicas, SPEC, ordinals={"start": start})
    pods = [running(owner, f"db-{start + index}", SPEC) for index in range(replicas)]
    code, (report,) = code_and_reports(run("explain", "sts/db", *input_options([*BASE, owner, *pods]), *JSON_OPTIONS))
    assert (code, report["pod"]["name"], report["pod"]["runningOn"]) == (0, name, None)


@pytest.mark.parametrize(
    ("nodes", "flags", "is_lost"),
    [
        (["a1", "a1"], ["--remove-node", "a1"], True),
        (["a1", "a1"], ["--fail-domain", f"{m.HOSTNAME}=a1", "--fail-mode", "unreachable"], True),
        (["a1", "b1"], ["--remove-node", "a1", "--remove-node", "b1"], True),
        (["a1", "b1"], ["--remove-node", "a1"], False),
        (["a1"], ["--remove-node", "a1"], False),
        (["a1", "a1"], ["--drain", "a1"], False),
    ],
)
def test_simulated_failure_stops_all_replicas(run, nodes, flags, is_lost):
    owner = m.workload("ReplicaSet", "web", SPEC, replicas=len(nodes))
    pods = [running(owner, f"web-{index}", SPEC, node) for index, node in enumerate(nodes)]
    code, (report,) = code_and_reports(
        run("simulate", *flags, *input_options([*BASE, m.node("b1"), owner, *pods]), *JSON_OPTIONS)
    )
    assert (code, objects_of(report, "all-replicas-lost")) == (0, [["web"]] * is_lost)


@pytest.mark.parametrize("verb", ["explain", "preempt"])
def test_healthy_namespace_passes_whatever_is_pending_elsewhere(run, verb):
    elsewhere = m.pod("large", m.pod_spec(9000), "other")
    assert code_and_reports(run(verb, *input_options([*BASE, elsewhere]), *JSON_OPTIONS)) == (0, [])
    assert (
        code_and_reports(run(verb, *input_options([*NODES, elsewhere]), *JSON_OPTIONS))[0] == 2
    )  # the namespace is probably misspelled


@pytest.mark.parametrize(
    ("label", "is_traced"),
    [("cuda.driver.major", True), ("gpu.compute.major", True), ("mig-3g.20gb.count", True), ("gpu.present", False)],
)
def test_missing_gpu_label_is_traced_to_feature_discovery(run_on, label, is_traced):
    agent = m.workload("DaemonSet", "gpu-feature-discovery", SPEC)
    crashing = running(agent, "gpu-feature-discovery-a1", SPEC)
    crashing["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    pod = m.pod("train", SPEC | {"nodeSelector": {f"nvidia.com/{label}": "9"}})
    report = report_of(run_on, "explain", [*BASE, agent, crashing], [pod], "--no-fixes")[1]
    assert ((report["cause"]["object"] or {}).get("name") == "gpu-feature-discovery") == is_traced


def arch(operator, value):
    expression = {"key": "kubernetes.io/arch", "operator": operator, "values": [value]}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    return {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}}


def limits(resources):
    return {"containers": [SPEC["containers"][0] | {"resources": {"limits": resources}}]}


@pytest.mark.parametrize("question", ["explain", "simulate"])
@pytest.mark.parametrize(
    ("fields", "is_refused"),
    [
        (limits({"nvidia.com/gpu": "1"}), True),
        (limits({"cpu": "17"}), True),
        ({"nodeSelector": {"kubernetes.io/arch": "arm64"}}, True),
        (arch("In", "arm64"), True),
        (arch("NotIn", "amd64"), True),
        (arch("In", "amd64") | limits({"cpu": "16"}) | {"nodeSelector": {"kubernetes.io/os": "linux"}}, False),
    ],
)
def test_platform_is_the_only_cause_if_fargate_has_no_such_node(run_on, question, fields, is_refused):
    release = [m.deployment("api", 1, SPEC | fields | {"schedulerName": "fargate-scheduler"})]
    code, report = report_of(run_on, question, BASE, release, "--platform", "eks")
    blockers = [finding["code"] for finding in report["findings"] if finding["weight"] == "blocker"]
    assert (code, blockers) == (is_refused, ["platform-unsupported"] * is_refused)


def test_pod_that_fargate_already_refuses_fails_no_other_release(run_on):
    stuck = m.pod("stuck", limits({"cpu": "17"}) | {"schedulerName": "fargate-scheduler", "priority": 0})
    stuck["metadata"] |= {"uid": "1", "creationTimestamp": "2026-03-02T10:00:00Z"}
    assert report_of(run_on, "simulate", [*BASE, stuck], [PROBE], "--platform", "eks", "--ignore-pending")[0] == 0
    assert report_of(run_on, "simulate", [*BASE, stuck], [PROBE], "--platform", "eks")[0] != 0


def test_taints_of_nodes_that_a_daemon_set_does_not_select_are_not_blamed(run_on):
    agent = m.workload("DaemonSet", "agent", SPEC | {"nodeSelector": {"pool": "future"}})
    _, report = report_of(run_on, "gate", [*BASE, m.node("b1", tainted=True)], [PROBE, agent])
    assert objects_of(report, "daemonset-runs-nowhere") == []
