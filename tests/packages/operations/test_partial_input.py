"""With one namespace of a cluster, records give the causes, and the unread rest gives neither a yes nor a no."""

import json
from pathlib import Path

import pytest

from kschedctl.diagnosis.causes.recorded.reason_kinds import REASON_KINDS
from kschedctl.diagnosis.causes.recorded.rejection import recorded_rejection
from kschedctl.simulation.recorded.records import Records
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import parsed
from tests.support.check_clusters import app
from tests.support.namespace_snapshots import namespace_snapshot

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NO_CPU = "0/1 nodes are available: 1 Insufficient cpu."
TAINT = "node(s) had untolerated taint(s)"
SELECTOR = "node(s) didn't match Pod's node affinity/selector"
VOLUME = "node(s) didn't match PersistentVolume's node affinity"
RUNNING = [*(s.aged(obj, 60) for obj in app("web", "a1", "a1")), m.quota({"requests.cpu": "1600m"})]


def cause_of(reasons):
    (pod,) = parsed(s.pod("web", on=""))
    return recorded_rejection(pod, f"0/9 nodes are available: {reasons}.", Records([pod]))


@pytest.mark.parametrize(
    ("reasons", "code"),
    [
        (f"1 Insufficient cpu, 8 {TAINT}", "InsufficientResource"),
        (f"1 Too many pods, 8 {VOLUME}", "TooManyPods"),
        (f"1 {TAINT}, 8 {VOLUME}", "VolumeTopology"),
        (f"1 node(s) were unschedulable, 8 {SELECTOR}", "Cordoned"),
        (f"1 {TAINT}, 8 {SELECTOR}", "NodeAffinity"),
        ("9 node(s) lack {a license}", "unschedulable"),
    ],
)
def test_reason_of_the_closest_nodes_leads(reasons, code):
    assert cause_of(reasons).code == code


def test_every_reason_has_words_and_advice():
    for kind in REASON_KINDS:
        cause = cause_of(f"9 {kind.prefix}cpu")
        assert cause.text().startswith("all 9 nodes ")
        assert cause.advice()


@pytest.mark.parametrize("nodes", [[], [s.node("a1")]], ids=["no nodes", "nodes that look empty"])
def test_recorded_rejection_is_a_firm_no(nodes):
    result = cli.ask_json(
        "explain big -n shop",
        namespace_snapshot([s.unschedulable("big", None, NO_CPU)], nodes),
        exit_codes=cli.ANY_VERDICT,
    )
    report = result.report
    assert (result.exit_code, report["fromRecord"], report["event"]["message"]) == (1, True, NO_CPU)
    assert report["blocked"][0]["cause"]["type"] == "InsufficientResource"


def test_redacted_record_is_still_a_no():
    result = cli.ask_json(
        "explain big -n shop", namespace_snapshot([s.unschedulable("big", None)]), exit_codes=cli.ANY_VERDICT
    )
    assert result.exit_code == 1


@pytest.mark.parametrize(("options", "node_names"), [("--add-node like=a1", ["a1"]), ("", ["a1", "b1"])])
def test_record_does_not_outlast_a_new_node(options, node_names):
    nodes = [s.node(name) for name in node_names]
    report = cli.ask_json(
        f"explain big {options} -n shop",
        namespace_snapshot([s.unschedulable("big", None, NO_CPU)], nodes),
        exit_codes=cli.ANY_VERDICT,
    ).report
    assert (report["verdict"], report["fromRecord"]) == ("unknown", False)


def test_pod_that_does_not_start_is_a_firm_no():
    deployment, replica_set = s.deployment("web")
    objects = [deployment, replica_set, s.pod("web-1", replica_set, waiting="ImagePullBackOff")]
    result = cli.ask_json("explain deploy/web -n shop", namespace_snapshot(objects), exit_codes=cli.ANY_VERDICT)
    assert (result.exit_code, result.report["blocked"][0]["stage"]) == (1, "start")


def test_healthy_namespace_passes_for_certain():
    result = cli.ask_json("explain -n shop", namespace_snapshot(RUNNING), exit_codes=cli.ANY_VERDICT)
    assert result.exit_code == 0


def test_healthy_workload_has_its_pods_but_no_verdict_on_another():
    report = cli.ask_json("explain deploy/web -n shop", namespace_snapshot(RUNNING), exit_codes=cli.ANY_VERDICT).report
    assert (report["verdict"], report["running"]["nodes"]) == ("unknown", {"a1": 2})


MISSING_CLAIM = [{"name": "data", "persistentVolumeClaim": {"claimName": "absent"}}]
RELEASES = {
    "quota": (m.deployment("new", 1, m.pod_spec(700)), "no"),
    "missing PVC": (m.deployment("new", 1, m.pod_spec(10, volumes=MISSING_CLAIM)), "no"),
    "healthy": (m.deployment("new", 2, m.pod_spec(10)), "unknown"),
    "ordered replicas with PVCs": (m.stateful_set("db", 3, m.pod_spec(10), zonal=True), "unknown"),
    "quota that old pods free": (
        m.deployment("web", 2, m.pod_spec(400), strategy={"rollingUpdate": {"maxSurge": 2}}),
        "unknown",
    ),
    "nodeName": (m.pod("pinned", m.pod_spec(10, nodeName="a1")), "unknown"),
    "DaemonSet": (m.workload("DaemonSet", "agent", m.pod_spec(10)), "unknown"),
    "unread class": (m.deployment("new", 1, m.pod_spec(10, priorityClassName="high")), "unknown"),
}


@pytest.mark.parametrize("command", ["gate", "explain", "simulate"])
@pytest.mark.parametrize(("manifest", "verdict"), RELEASES.values(), ids=RELEASES)
def test_only_what_needs_no_node_decides(command, manifest, verdict):
    result = cli.ask_json(
        f"{command} --no-fixes -n shop", namespace_snapshot(RUNNING), [manifest], exit_codes=cli.ANY_VERDICT
    )
    assert result.report["verdict"] == verdict


def test_healthy_workload_is_not_blocked_beside_a_broken_one():
    release = [RELEASES["quota"][0], m.deployment("fine", 1, m.pod_spec(10))]
    report = cli.ask_json("gate -n shop", namespace_snapshot(RUNNING), release, exit_codes=cli.ANY_VERDICT).report
    assert [entry["workload"]["name"] for entry in report["blocked"]] == ["new"]


@pytest.mark.parametrize("command", ["drain a1", "explain node/a1", "simulate --cordon a1", "check", "plan --shrink"])
def test_question_about_nodes_names_the_permission(command):
    result = cli.ask_json(f"{command} -n shop", namespace_snapshot(RUNNING), exit_codes=cli.ANY_VERDICT)
    assert result.exit_code == 2
    assert "permission to list nodes" in result.stderr


NO_SURGE = {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}}
ROLLOUTS = {
    "the new pods exceed it": (700, NO_SURGE, "no"),
    "the new pods fill it": (500, NO_SURGE, "unknown"),
    "the last old pod exceeds it": (500, {}, "no"),
    "the last old pod fills it": (450, {}, "unknown"),
}


def rollout_report(command, nodes, cpu, fields, others=()):
    objects = [*(s.aged(obj, 60) for obj in app("web", "a1", "a1", "a1", cpu=150)), *others]
    snapshot = namespace_snapshot([*objects, m.quota({"requests.cpu": "1500m"})], nodes)
    Path("web.json").write_text(json.dumps(m.deployment("web", 3, m.pod_spec(cpu), **fields)))
    return cli.ask_json(f"{command} web.json --no-fixes -n shop", snapshot, exit_codes=cli.ANY_VERDICT).report


@pytest.mark.parametrize("command", ["simulate --strategic-patch", "simulate -f", "gate -f"])
@pytest.mark.parametrize(("cpu", "fields", "verdict"), ROLLOUTS.values(), ids=ROLLOUTS)
def test_quota_that_stops_a_rollout_partway_needs_no_nodes(command, cpu, fields, verdict):
    report = rollout_report(command, [], cpu, fields)

    assert report["verdict"] == verdict
    assert [entry["workload"]["name"] for entry in report["blocked"]] == ["web"] * (verdict == "no")
    assert rollout_report(command, [s.node("a1")], cpu, fields)["verdict"] == verdict


@pytest.mark.parametrize(("restart_policy", "verdict"), [("Always", "no"), ("Never", "unknown")])
def test_pod_that_may_finish_proves_no_lack_of_quota(restart_policy, verdict):
    other = m.pod("other", m.pod_spec(100, nodeName="a1", restartPolicy=restart_policy))

    assert rollout_report("simulate -f", [], 450, {}, [other])["verdict"] == verdict


def hook(cpu):
    job = m.manifest("batch/v1", "Job", "migrate", m.NAMESPACE)
    job["metadata"]["annotations"] = {"helm.sh/hook": "pre-install,pre-upgrade"}
    return job | {"spec": {"template": {"spec": m.pod_spec(cpu, restartPolicy="Never")}}}


LATER_STEPS = {
    "more replicas": ([m.deployment("web", 12, m.pod_spec(200))], 2400),
    "ordered replicas": ([m.stateful_set("db", 4, m.pod_spec(500))], 2800),
    "after a hook": ([hook(700), m.deployment("new", 4, m.pod_spec(500))], 2800),
    "surge pod": ([m.deployment("web", 3, m.pod_spec(700))], 2300),
}


@pytest.mark.parametrize(("release", "needed"), LATER_STEPS.values(), ids=LATER_STEPS)
def test_advised_quota_is_the_least_that_lets_every_step_pass(release, needed):
    def report(cpu):
        objects = [s.aged(obj, 60) for obj in app("web", "a1", "a1", "a1", "a1", cpu=200)]
        snapshot = namespace_snapshot([*objects, m.quota({"requests.cpu": f"{cpu}m"})])
        return cli.ask_json("gate --no-fixes -n shop", snapshot, release, exit_codes=cli.ANY_VERDICT).report

    assert f"{needed}m" in report(1600)["blocked"][0]["cause"]["nextStep"]
    assert report(needed - 1)["verdict"] == "no"
    assert report(needed)["verdict"] == "unknown"
