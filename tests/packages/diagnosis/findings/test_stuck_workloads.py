"""`explain` without arguments lists every workload that is short of pods, and nothing that is stale or transient."""

import json
from pathlib import Path

import pytest

from kschedctl import Cluster, explain_stuck
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.call_limit import max_calls
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WEB, WEB_RS = s.deployment("web")
DB = s.observed(m.stateful_set("db", 3, s.SPEC))
ONE_DB = s.observed(m.stateful_set("db", 1, s.SPEC))
AGENT = s.observed(m.workload("DaemonSet", "agent", s.SPEC), desiredNumberScheduled=1)
CRON = s.aged(m.manifest("batch/v1", "CronJob", "cron", m.NAMESPACE, spec={"jobTemplate": {"spec": {}}}), 600)
FAILED = [s.condition("Failed", "True", "BackoffLimitExceeded", "Job has reached the specified backoff limit")]
STALLED = [s.condition("Progressing", "False", "ProgressDeadlineExceeded", "has timed out progressing.")]
CREATING = s.pod("web-1", WEB_RS, waiting="ContainerCreating", age=5)
FLOCK = m.manifest("example.com/v1", "Flock", "birds", m.NAMESPACE)
DOWN = s.node("a2") | {"spec": {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]}}
RECREATED, RECREATED_RS = s.deployment("web", strategy={"type": "Recreate"})
OLD_RS = s.aged(RECREATED_RS, 90, RECREATED) | {"spec": RECREATED_RS["spec"] | {"replicas": 0}}


def refused(obj, **fields):
    return s.event(obj, "FailedCreate", f"Error creating: {s.DENIED}", **fields)


def changed(workload, age):
    entry = {"time": s.ago(age), "fieldsV1": {"f:spec": {"f:template": {}}}}
    return workload | {"metadata": workload["metadata"] | {"managedFields": [entry]}}


def rejected(name, age):
    pod = s.pod(name, WEB_RS, age=age)
    return pod | {"status": {"phase": "Failed", "reason": "UnexpectedAdmissionError"}}


INITIALIZING = CREATING | {
    "status": CREATING["status"] | {"initContainerStatuses": [{"name": "init", "state": {"running": {}}}]}
}
STUCK = {
    "kubelet": (
        [WEB, WEB_RS, rejected("a", 2), rejected("b", 1), s.pod("c", WEB_RS, age=0, phase="Pending")],
        [("web", "start", "kubelet-rejected", 1)],
    ),
    "ReplicaFailure": (s.deployment("web", 2, failure=s.DENIED), [("web", "create", "failed-create", 2)]),
    "StatefulSet refused": ([DB, refused(DB)], [("db", "create", "failed-create", 3)]),
    "DaemonSet refused": ([AGENT, refused(AGENT)], [("agent", "create", "failed-create", 1)]),
    "Job refused": ([s.job("j"), refused(s.job("j"))], [("j", "create", "failed-create", 1)]),
    "CronJob refused": ([CRON, refused(CRON)], [("cron", "create", "failed-create", 1)]),
    "quota, no Event": ([s.job("j"), m.quota({"limits.cpu": "1"})], [("j", "create", "quota-exceeded", 1)]),
    "no PriorityClass": (
        [s.job("j", spec=m.pod_spec(100, priorityClassName="gone"))],
        [("j", "create", "admission-rejected", 1)],
    ),
    "failed Job": ([s.job("j", conditions=FAILED)], [("j", "start", "job-failed", 1)]),
    "image": (
        [WEB, WEB_RS, s.pod("web-1", WEB_RS, age=0, waiting="ImagePullBackOff")],
        [("web", "start", "not-started", 1)],
    ),
    "crash": (
        [WEB, WEB_RS, s.pod("web-1", WEB_RS, waiting="CrashLoopBackOff", phase="Running")],
        [("web", "start", "not-started", 1)],
    ),
    "attach": ([WEB, WEB_RS, CREATING, s.event(CREATING, "FailedAttachVolume")], [("web", "start", "not-started", 1)]),
    "silent": ([s.pod("p", waiting="ContainerCreating")], [("p", "start", "not-started", 1)]),
    "node down": (
        [DOWN, WEB, WEB_RS, s.pod("web-1", WEB_RS, on="a2", ready=False)],
        [("web", "start", "node-not-ready", 1)],
    ),
    "order": ([DB, s.pod("db-0", DB, ready=False)], [("db", "create", "earlier-replica", 2)]),
    "terminating": (
        [ONE_DB, s.pod("db-0", ONE_DB, deletionTimestamp=s.ago(20))],
        [("db", "create", "old-pod-terminating", 1)],
    ),
    "Recreate": (
        [RECREATED, OLD_RS, s.pod("web-1", OLD_RS, deletionTimestamp=s.ago(20))],
        [("web", "create", "old-pod-terminating", 1)],
    ),
    "probe": (
        [*s.deployment("web", conditions=STALLED), s.pod("web-1", WEB_RS, ready=False)],
        [("web", "start", "rollout-stuck", 1)],
    ),
}
UNCERTAIN = {
    "suspended Job": [s.job("j", suspend=True)],
    "no record": [DB],
    "custom controller": [refused(FLOCK)],
}
HEALTHY = {
    "just created": [s.pod(f"p{i}", on="", age=0, spec=m.pod_spec(100 + i)) for i in range(5)],
    "one rejection": [WEB, WEB_RS, rejected("a", 1), s.pod("c", WEB_RS, age=0, ready=False)],
    "admitted since": [WEB, WEB_RS, rejected("a", 3), rejected("b", 2), s.pod("c", WEB_RS, age=1)],
    "slow pull after a retry": [WEB, WEB_RS, CREATING, s.event(CREATING, "FailedMount", age=4.9)],
    "init container runs": [WEB, WEB_RS, INITIALIZING, s.event(CREATING, "FailedAttachVolume")],
    "recovered": [*s.deployment("web", failure=s.DENIED), s.pod("web-1", WEB_RS), refused(WEB_RS)],
    "scaled to zero": s.deployment("web", 0, failure=s.DENIED),
    "spec is newer": [
        s.aged(WEB, 60, generation=2),
        s.deployment("web", failure=s.DENIED)[1],
    ],
    "template is newer": [changed(DB, 2), refused(DB, age=3)],
    "object is newer": [s.job("j", age=2), refused(s.job("j"), age=3)],
    "other UID": [s.aged(s.job("j", age=2), 2, uid="new"), refused(s.job("j"), uid="old")],
    "pod is newer": [DB, s.pod("db-0", DB, age=1), refused(DB, age=3)],
    "Job is newer": [CRON, refused(CRON, age=9), s.job("j", 5, CRON, succeeded=1)],
    "old failed Job": [s.job("j", 900, conditions=[FAILED[0] | {"lastTransitionTime": s.ago(800)}])],
    "later run": [CRON, s.job("j", 30, CRON, conditions=FAILED), s.job("k", 9, CRON, succeeded=1)],
    "Job backoff": [s.job("j", failed=2)],
    "just bound": [WEB, WEB_RS, s.pod("web-1", WEB_RS, age=1, waiting="ContainerCreating"), s.event(CREATING, "Fail")],
    "next in order": [DB, s.pod("db-0", DB, age=1, ready=False)],
    "just deleted": [ONE_DB, s.pod("db-0", ONE_DB, deletionTimestamp=s.ago(0))],
    "rollout finished": [*s.deployment("web", conditions=STALLED), s.pod("web-1", WEB_RS)],
    "pods not in the input": [s.observed(DB, replicas=3), refused(DB)],
    "handwritten": [m.deployment("web", 3, s.SPEC), m.stateful_set("db", 3, s.SPEC)],
    "DaemonSet on a lost node": [DOWN, AGENT, s.pod("agent-1", AGENT, on="a2", ready=False)],
}


def cluster_file(objects):
    write_list("c.json", [s.node("a1"), s.pod("running"), *objects])
    return "c.json"


def shortfalls(path):
    return [report.shortfall for report in explain_stuck(Cluster.load(path)) if report.shortfall]


@pytest.mark.parametrize("name", STUCK)
def test_stuck_workload_is_reported_from_files_and_from_a_redacted_snapshot(run, name):
    objects, expected = STUCK[name]
    path = cluster_file(objects)
    rows = [
        (shortfall.workload.name, shortfall.blocked_by.stage, shortfall.blocked_by.code, shortfall.count)
        for shortfall in shortfalls(path)
    ]
    assert rows == expected
    run("snapshot", "convert", path, "-o", "s.json", "--redact", "names")
    assert [shortfall.blocked_by.code for shortfall in shortfalls("s.json")] == [code for _, _, code, _ in expected]
    done = run("explain", "-c", path)
    assert (done.code, done.out[0]) == (1, "✗")


@pytest.mark.parametrize("name", UNCERTAIN)
def test_state_that_may_be_intended_is_an_unknown(run, name):
    path = cluster_file(UNCERTAIN[name])
    assert [report.verdict for report in explain_stuck(Cluster.load(path))] == ["unknown"]
    assert run("explain", "-c", path).code == 2
    assert run("explain", "-c", path, "--allow-caveat", "workload-waiting").code == 0


@pytest.mark.parametrize("name", HEALTHY)
def test_stale_records_and_transient_states_stay_green(run, name):
    done = run("explain", "-c", cluster_file(HEALTHY[name]))
    assert (done.code, done.out[0]) == (0, "✓")


def test_work_grows_with_the_number_of_stuck_pods_and_not_with_its_square(run):
    def explain(count):
        deployment, replica_set = s.deployment("web", count)
        pods = [s.pod(f"web-{i}", replica_set, waiting="ImagePullBackOff" if i % 2 else None) for i in range(count)]
        path = cluster_file([deployment, replica_set, *pods])
        assert run("explain", "deploy/web", "-n", "shop", "-c", path, "-q").code == 1

    explain(300)  # imports the modules
    with max_calls(400_000) as calls_for_half:
        explain(300)
    with max_calls(2 * calls_for_half()):
        explain(600)


def incident():
    """Return a cluster with 30 workloads that are stuck for 7 causes."""
    objects = [m.storage_class(), s.pvc("data"), s.event(s.pvc("data"), "ProvisioningFailed", "VolumeLimitExceeded")]
    for i in range(12):
        quota_text = f"exceeded quota: team, requested: cpu={i + 1}, used: cpu=40, limited: cpu=40"
        objects += s.deployment(f"checkout-{i}", 3, failure=quota_text if i % 3 else s.DENIED)
    for i in range(9):
        deployment, replica_set = s.deployment(f"search-{i}")
        pod = s.pod(f"search-{i}-x", replica_set, waiting="ContainerCreating")
        objects += [deployment, replica_set, pod, s.event(pod, "FailedCreatePodSandBox", f"{s.NO_IP} {i}")]
    for i in range(6):
        deployment, replica_set = s.deployment(f"trainer-{i}", 2, m.pod_spec(9000 + i))
        objects += [deployment, replica_set, *(s.pod(f"trainer-{i}-{j}", replica_set, on="") for j in range(2))]
    gated = s.pod("gated", on="", spec=m.pod_spec(100, schedulingGates=[{"name": "example.com/approval"}]))
    return [*objects, gated, DB, s.pod("db-0", DB, on="", spec=s.with_pvc("data")), s.job("j", conditions=FAILED)]


def test_many_workloads_fit_one_screen(run, golden):
    done = run("explain", "-c", cluster_file(incident()))
    assert done.code == 1
    golden(Path(__file__).parents[3] / "gallery" / "commands" / "stuck-workloads.txt", done.out)


@pytest.mark.parametrize("output", ["wide", "markdown", "html"])
def test_other_formats_name_every_workload_and_escape_recorded_text(run, output):
    hostile = s.deployment("odd", failure="\x1b[2J<script>alert(1)</script>")
    out = run("explain", "-c", cluster_file([*incident(), *hostile]), "-o", output, "--no-fixes").out
    assert all(f"checkout-{i}" in out for i in range(12))
    # Fixes must escape the text too. A small cluster keeps their search short.
    oversized = s.pod("trainer", on="", spec=m.pod_spec(9000))
    out += run("explain", "-c", cluster_file([oversized, *hostile]), "-o", output).out
    assert "\x1b" not in out
    assert output == "wide" or "<script>alert" not in out


def test_saved_list_can_be_viewed(run):
    Path("r.json").write_text(run("explain", "-c", cluster_file(incident()), "-o", "json").out)
    assert "checkout-11" in run("view", "r.json", "-o", "markdown").out


def test_named_workload_starts_with_the_pods_that_it_lacks(run):
    deployment, replica_set = s.deployment("web", 3, failure=s.DENIED)
    path = cluster_file([deployment, replica_set, s.pod("web-1", replica_set, on=""), DB, refused(DB)])
    done = run("explain", "deploy/web", "-n", "shop", "-c", path, "-o", "json")
    pending, missing, additional = json.loads(done.out)["items"]
    assert (done.code, pending["pod"]["name"], missing["shortfall"]["count"]) == (1, "web-1", 2)
    assert (additional["pod"]["workload"]["name"], additional["verdict"]) == ("web", "unknown")


def test_overview_of_pods_that_fit_shows_that_the_cluster_does_not_schedule_them(run):
    pods = [s.pod(f"p{i}", on="", spec=m.pod_spec(100 + i)) for i in range(5)]
    attempt = s.event(pods[3], "FailedScheduling", "Binding rejected", component="default-scheduler")
    done = run("explain", "-c", cluster_file([*pods, attempt]))
    assert (done.code, done.out[0]) == (2, "!")
    assert "Binding rejected" in " ".join(done.out.split())


def test_node_that_is_down_is_the_cause(run):
    out = run("explain", "-c", cluster_file([DOWN, s.pod("p", on="a2", phase="Pending"), s.pod("q", on="a2")])).out
    assert "node a2 is not ready" in out.splitlines()[0]


def test_namespace_limits_the_list(run):
    assert run("explain", "-n", "other", "-c", cluster_file([DB, refused(DB)])).code == 0


@pytest.mark.parametrize(("taint", "codes"), [("unreachable", ["old-pod-terminating"]), ("not-ready", [])])
def test_pod_cannot_end_on_an_unreachable_node(tmp_path, taint, codes):
    node = s.node("a1")
    db = s.observed(m.stateful_set("db", 1, s.SPEC), replicas=1)
    node["spec"] = {"taints": [{"key": f"node.kubernetes.io/{taint}", "effect": "NoExecute"}]}
    pod = s.pod("db-0", db, deletionTimestamp=s.ago(1))
    path = tmp_path / "c.json"
    write_list(path, [node, db, pod])
    assert [report.shortfall.blocked_by.code for report in explain_stuck(Cluster.load(str(path)))] == codes


def test_step_for_a_pod_on_a_dead_node_releases_it(tmp_path):
    node = s.node("a1")
    node["spec"] = {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]}
    node["status"]["conditions"][0]["status"] = "Unknown"
    db = s.observed(m.stateful_set("db", 1, s.SPEC), replicas=1)
    path = tmp_path / "c.json"
    write_list(path, [node, db, s.pod("db-0", db, deletionTimestamp=s.ago(1))])
    (report,) = explain_stuck(Cluster.load(str(path)))
    assert "node.kubernetes.io/out-of-service" in report.shortfall.blocked_by.next_step


TOO_LARGE_TOGETHER = m.pod_spec(3000)
REFUSALS_ON_RECORD = {
    "webhook": s.DENIED,
    "quota that the input lacks": "exceeded quota: team, requested: cpu=3, used: cpu=40, limited: cpu=40",
}


def fixes_in(run, *arguments):
    report = json.loads(run(*arguments, "-o", "json").out)
    return [fix for item in report.get("items", [report]) for fix in item["fixes"]] + report.get("fixes", [])


@pytest.mark.parametrize("selection", [(), ("deploy/web", "-n", "shop")], ids=["all", "named"])
@pytest.mark.parametrize("refusal", REFUSALS_ON_RECORD)
def test_more_nodes_do_not_fix_a_refusal_that_only_the_cluster_has_recorded(run, refusal, selection):
    path = cluster_file(s.deployment("web", 5, TOO_LARGE_TOGETHER, failure=REFUSALS_ON_RECORD[refusal]))
    assert [fix for fix in fixes_in(run, "explain", *selection, "-c", path) if fix["helps"]] == []


def test_later_replicas_of_a_stateful_set_do_not_stand_in_for_its_recorded_refusal(run):
    database = s.observed(m.stateful_set("db", 5, TOO_LARGE_TOGETHER, namespace=m.NAMESPACE), replicas=0)
    path = cluster_file([database, refused(database)])
    assert [shortfall.blocked_by.code for shortfall in shortfalls(path)] == ["failed-create"]
    assert [fix for fix in fixes_in(run, "explain", "-c", path) if fix["helps"]] == []


def test_more_nodes_do_not_finish_a_rollout_whose_pod_is_not_ready(run):
    web, replica_set = s.deployment("web", 4, TOO_LARGE_TOGETHER, conditions=STALLED)
    path = cluster_file([web, replica_set, s.pod("web-1", replica_set, ready=False)])
    report = json.loads(run("explain", "deploy/web", "-n", "shop", "-c", path, "-o", "json").out)
    assert {fix["proof"] for fix in report["fixes"]} == {"partial"}


def test_fix_for_a_reproduced_refusal_also_adds_the_nodes_that_the_pods_need(run):
    failure = REFUSALS_ON_RECORD["quota that the input lacks"]
    path = cluster_file([*s.deployment("web", 5, TOO_LARGE_TOGETHER, failure=failure), m.quota({"requests.cpu": "1"})])
    first_fix = fixes_in(run, "explain", "-c", path)[0]
    assert (first_fix["proof"], set(first_fix["kinds"])) == ("passes", {"quota", "new-node"})
