"""`explain` starts from the pods that exist."""

from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.check_cases.common import CLAIM, MOUNT
from tests.support.input_files import write_list
from tests.support.placed_workloads import EVICTED_STATUS, LOW_MEMORY, eviction_event, placed, replica_set

A1, B1 = NODES = [m.node("a1", "a"), m.node("b1", "b")]
LATE_B1 = B1 | {"metadata": B1["metadata"] | {"creationTimestamp": "2026-01-03T00:00:00Z"}}
PLAIN = m.pod_spec(100)
NO_REQUESTS = {"containers": [{"name": "main", "image": "app"}]}
HARD = m.pod_spec(100, **m.zone_spread("web"))
ZONE_A = {"weight": 100, "preference": {"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": ["a"]}]}}
PREFERS_A = PLAIN | {"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [ZONE_A]}}}
TOGETHER = ["a1"] * 4
APART = ["a1", "b1"]
BACKGROUND = placed(APART, PLAIN, "other")
WEB = "explain shop/deploy/web"

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def soft(app="web", **fields):
    return m.pod_spec(100, **m.zone_spread(app, whenUnsatisfiable="ScheduleAnyway", **fields))


def run(command, cluster, *release):
    """Return the exit code, the JSON report and the screen on one line."""
    result = cli.ask_json(command, cluster, release, exit_codes=cli.ANY_VERDICT)
    screen = cli.ask(command, cluster, release, exit_codes=[result.exit_code])
    return result.exit_code, result.stdout and result.report, screen.text


def codes(report):
    return {finding["code"] for finding in report["findings"]}


UNEVEN = {
    "nodes-ruled-out": ([A1, m.node("b1", "b", 50)], soft(), False, None),
    "unknown-topology-key": (NODES, soft(topologyKey="zone"), False, "topologyKey"),
    "selector-misses-pods": (NODES, soft("wbe"), False, "labelSelector"),
    "nodes-came-later": ([A1, LATE_B1], PLAIN, False, "restart"),
    "score-outweighs": (NODES, PREFERS_A, False, "topologySpreadConstraints"),
    "no-requests": (NODES, NO_REQUESTS, True, None),
    "rollout-counted-old-pods": ([*NODES, replica_set("web", "0", 0, PLAIN)], HARD, True, "matchLabelKeys"),
    "replicas-removed": (NODES, HARD, True, "restart"),
    "unknown": (NODES, PLAIN, False, "restart"),
}
"""By cause: the other objects, the pod spec, whether it is a guess, and the tested step or the field that it sets."""


@pytest.mark.parametrize("cause", UNEVEN)
@pytest.mark.usefixtures("certain_answers")
def test_uneven_pods_get_their_cause_and_a_tested_step(cause):
    others, spec, is_guess, step = UNEVEN[cause]
    code, report, screen = run(WEB, [*others, *placed(TOGETHER, spec)])

    uneven = report["running"]["uneven"]
    assert (code, uneven["cause"], uneven["guess"], "probably" in screen) == (0, cause, is_guess, is_guess)
    paths = [operation["path"] for fix in uneven["fixes"] for operation in fix["changes"][0]["patch"]]
    assert ("restart" if uneven["restart"] else paths[0].rpartition("/")[2] if paths else None) == step
    assert "uneven-spread" in codes(report)


@pytest.mark.parametrize("cause", UNEVEN)
@pytest.mark.usefixtures("certain_answers")
def test_even_pods_raise_no_alarm(cause):
    code, report, screen = run(WEB, [*NODES, *placed(APART * 2, UNEVEN[cause][1])])

    assert (code, report["running"]["nodes"], report["running"]["uneven"]) == (0, {"a1": 2, "b1": 2}, None)
    assert screen.startswith("✓ shop/web has 4 of 4 pods ready")
    assert "Next step" not in screen


@pytest.mark.parametrize(
    "objects",
    [
        placed(TOGETHER, PLAIN, strategy={"type": "Recreate"}),
        placed(TOGETHER, PLAIN, paused=True),
        [*placed(TOGETHER, PLAIN, strategy={"rollingUpdate": {"maxUnavailable": 0}}), m.quota({"pods": "4"})],
        placed(TOGETHER, PLAIN | {"nodeSelector": {m.ZONE: "a"}}),
    ],
    ids=["outage", "paused", "stuck", "pinned"],
)
def test_no_restart_is_advised_that_would_not_help(objects):
    uneven = run(WEB, [*NODES, *objects])[1]["running"]["uneven"]

    assert (uneven["restart"], uneven["fixes"]) == (None, [])


@pytest.mark.parametrize(
    ("objects", "is_healthy"),
    [
        (placed(APART, m.pod_spec(3000)), True),
        (placed(APART, PLAIN | m.one_per_node("web")), True),
        ([*placed(APART, PLAIN), m.quota({"pods": "2"})], True),
        ([*placed(APART, PLAIN), m.quota({"pods": "1"})], False),
        (placed(APART, PLAIN | {"nodeSelector": {"disk": "ssd"}}), False),
    ],
)
def test_workload_without_headroom_asks_for_nothing_unless_a_replacement_fails(objects, is_healthy):
    code, report, screen = run(WEB, [*NODES, *objects])

    assert (code, report["running"]["lacksOnlyHeadroom"]) == (0 if is_healthy else 1, is_healthy)
    assert (screen[0], "Next step" in screen) == (("✓", False) if is_healthy else ("✗", True))
    assert "2 of 2 pods ready" in screen


def job(parallelism):
    template = {"spec": m.pod_spec(1500, restartPolicy="Never")}
    return m.manifest("batch/v1", "Job", "web", m.NAMESPACE, spec={"parallelism": parallelism, "template": template})


def cron_job(parallelism):
    spec = {"schedule": "0 * * * *", "jobTemplate": {"spec": job(parallelism)["spec"]}}
    return m.manifest("batch/v1", "CronJob", "web", m.NAMESPACE, spec=spec)


MANIFESTS = {
    "Deployment": lambda count: [m.deployment("web", count, m.pod_spec(1500))],
    "StatefulSet": lambda count: [m.stateful_set("web", count, m.pod_spec(1500))],
    "Job": lambda count: [job(count)],
    "CronJob": lambda count: [cron_job(count)],
    "quota": lambda count: [m.quota({"pods": "6"}), m.deployment("web", count, PLAIN)],
    "scale-up": lambda count: [m.quota({"pods": "4"}), m.deployment("other", count, PLAIN)],
}


@pytest.mark.parametrize("kind", MANIFESTS)
@pytest.mark.parametrize(("count", "verdict"), [(4, "yes"), (6, "no")])
def test_manifest_counts_the_replicas_that_fit(kind, count, verdict):
    code, report, _ = run("explain --no-fixes", [*NODES, *BACKGROUND], *MANIFESTS[kind](count))

    assert (code, report["podOutcome"], report["verdict"]) == (int(verdict == "no"), "Scheduled", verdict)
    assert (report["replicas"]["fitting"], report["replicas"]["wanted"]) == (4, count)


@pytest.mark.slow
@pytest.mark.usefixtures("certain_answers")
def test_workloads_of_one_file_are_counted_together():
    release = [m.deployment(name, count, m.pod_spec(1500)) for name, count in [("a", 4), ("b", 4), ("c", 5)]]
    code, report, screen = run("explain --no-fixes", [*NODES, *BACKGROUND], *release)

    assert (code, [item["verdict"] for item in report["items"]]) == (1, ["yes", "no", "no"])
    assert (report["summary"]["scheduled"], report["summary"]["wanted"], screen[0]) == (4, 13, "✗")


def test_replicas_that_preempt_fail():
    cluster = [*NODES, m.priority_class("high", 100), *placed(["a1"], m.pod_spec(3000), "other")]
    report = run("explain", cluster, m.deployment("web", 2, m.pod_spec(3000, priorityClassName="high")))[1]

    assert (report["verdict"], report["replicas"]["preempted"]) == ("no", 1)


def with_disk():
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC | {"volumeName": "pvc-1"})
    claim["metadata"] |= {"uid": "1", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    objects = [A1, m.node("b1", "a"), m.storage_class(), claim | {"status": {"phase": "Bound"}}]
    spec = PLAIN | {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
    objects += [m.manifest("storage.k8s.io/v1", "CSINode", name, spec={"drivers": []}) for name in APART]
    return [*objects, m.zonal_volume(claim, "a"), *BACKGROUND], spec


def test_single_replica_with_a_disk_is_healthy():
    cluster, spec = with_disk()
    code, report, screen = run(WEB, [*cluster, *placed(["a1"], spec)])

    assert (code, report["running"]["lacksOnlyHeadroom"], "Next step" in screen) == (0, True, False)


def test_replicas_that_cannot_share_their_disk_fail():
    cluster, spec = with_disk()
    code, report, _ = run("explain", cluster, m.deployment("web", 2, spec))

    assert (code, report["verdict"], report["replicas"]["fitting"]) == (1, "no", 1)
    assert run("explain", cluster, m.deployment("web", 1, spec))[1]["verdict"] == "yes"


@pytest.mark.parametrize(("spec", "node", "words"), [(PLAIN, "b1", "move to b1"), (PREFERS_A, "a1", "return there")])
def test_running_pod_leads_with_its_own_node(spec, node, words):
    code, report, screen = run("explain shop/web-1-0 --no-fixes", [*NODES, *placed(TOGETHER, spec)])

    assert (code, report["selectedNode"]) == (0, node)
    assert f"shop/web-1-0 runs on a1, and would {words}" in screen


def test_preempt_of_a_running_pod_names_its_past_victims():
    event = eviction_event("gone", "Preempted", related={"kind": "Pod", "namespace": "shop", "name": "web-1-0"})
    cluster = [*NODES, *placed(APART, PLAIN), event]

    victims = [run(f"preempt shop/web-1-{index}", cluster)[1]["pastVictims"] for index in range(2)]
    assert victims == [["shop/gone"], []]


@pytest.mark.parametrize(
    ("event", "words"),
    [
        (("Preempted", "Preempted by pod u1 on node a1"), "was preempted"),
        (("Evicted", LOW_MEMORY, "kubelet"), "low on memory"),
        (("Evicted", 'Usage of EmptyDir volume "tmp" exceeds the limit "1Gi". ', "kubelet"), "local storage"),
        (("Evicted", "Evicted pod: Underutilized", "karpenter"), "Karpenter"),
        (("ScaleDown", "deleting pod for node scale down"), "Cluster Autoscaler"),
        (("EvictedByVPA",), "VerticalPodAutoscaler"),
        (("RemoveDuplicates", "", "sigs.k8s.io.descheduler"), "descheduler"),
        (("TaintManagerEviction", "Marking for deletion Pod shop/web-1-x"), "NoExecute"),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_pod_that_is_gone_is_explained_from_its_event(event, words):
    cluster = [*NODES, *placed(APART, PLAIN), eviction_event("web-1-x", *event)]
    code, report, screen = run("explain pod/web-1-x -n shop", cluster)

    assert (code, report["outcome"], report["pod"]["owner"]["name"]) == (0, "Evicted", "web")
    assert words in screen
    code, report, screen = run("explain", cluster)
    assert (code, "recently-evicted" in codes(report), words in screen) == (0, True, True)


@pytest.mark.parametrize(
    "event",
    [
        eviction_event("web-1-x", "TaintManagerEviction", "Cancelling deletion of Pod shop/web-1-x"),
        eviction_event("web-1-0", "ScaleDown", lastTimestamp="2026-01-05T00:00:00Z"),
    ],
)
def test_eviction_that_did_not_happen_is_not_reported(event):
    assert "recently-evicted" not in codes(run("explain", [*NODES, *placed(APART, PLAIN), event])[1])


def test_evicted_pod_fails_while_its_workload_is_stuck():
    cluster = [*NODES, *placed([*APART, ""], m.pod_spec(3000)), eviction_event("web-1-x", "Evicted")]
    code, report, _ = run("explain shop/web-1-x", cluster)

    assert (code, report["blocked"][0]["stage"]) == (1, "schedule")
    assert run("explain other/web-1-x", cluster)[0] == 2


@pytest.mark.parametrize("output", ["wide", "markdown", "html", "name", "yaml"])
def test_snapshot_keeps_the_message_of_an_eviction_unless_it_is_redacted(output):
    evicted = m.pod("report", PLAIN | {"nodeName": "a1"}) | {"status": EVICTED_STATUS}
    write_list("list.json", [*NODES, *BACKGROUND, evicted])
    cli.run("snapshot", "convert", "list.json", "--to", "snapshot", "-o", "kept.json")
    cli.run("snapshot", "convert", "list.json", "--redact", "names", "-o", "redacted.json")

    result = cli.run("explain", "shop/report", "-c", "kept.json", "-o", output, exit_codes=[1])
    assert ("<none>" if output == "name" else "5Gi") in result.stdout
    assert "was using" not in Path("redacted.json").read_text()


@pytest.mark.parametrize("command", ["explain", "simulate", "gate"])
@pytest.mark.parametrize(
    ("spec", "replicas", "taken", "is_noted"),
    [
        (NO_REQUESTS, 20, 100, True),
        (NO_REQUESTS, 1, 4000, True),
        (NO_REQUESTS, 2, 100, False),
        (PLAIN, 20, 100, False),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_missing_requests_are_noted_if_they_matter(command, spec, replicas, taken, is_noted):
    cluster = [*NODES, *placed(APART, m.pod_spec(taken), "other")]
    code, report, _ = run(command, cluster, m.deployment("web", replicas, spec))

    assert (code, "no-requests" in codes(report)) == (0, is_noted)


@pytest.mark.parametrize(
    ("before", "spec", "is_noted"), [(APART, PREFERS_A, True), (["a1", "a1"], PREFERS_A, False), (APART, PLAIN, False)]
)
@pytest.mark.usefixtures("certain_answers")
def test_gate_notes_replicas_that_a_rollout_brings_together(before, spec, is_noted):
    cluster = [*NODES, *placed(before, m.pod_spec(200))]
    code, report, _ = run("gate", cluster, m.deployment("web", 2, spec))

    assert (code, "replicas-end-together" in codes(report)) == (0, is_noted)


def test_pods_after_a_simulated_change_are_a_prediction():
    template = next(iter(UNEVEN.values()))[1]
    code, report, screen = run(f"{WEB} --scale shop/deploy/web=4", [*NODES, *placed(APART, template)])

    assert (code, report["running"]["ready"]) == (0, 4)
    assert "would have 4 of 4 pods ready" in screen


def agent(cpu, **fields):
    return m.workload("DaemonSet", "agent", m.pod_spec(cpu, **fields))


def test_daemon_set_manifest_counts_all_its_pods():
    exit_code, report, _ = run("explain", [*NODES, *BACKGROUND], agent(100))

    assert (exit_code, report["replicas"]["wanted"], report["replicas"]["fitting"]) == (0, 2, 2)


def test_daemon_set_manifest_gets_a_fix_for_all_its_full_nodes():
    busy = [*placed(["a1"], m.pod_spec(2600), "api"), *placed(["b1"], m.pod_spec(3000), "db")]

    exit_code, report, _ = run("explain", [*NODES, m.node("c1", "c"), *busy], agent(1500))

    assert (exit_code, report["blocked"][0]["pods"], report["fixes"][0]["proof"]) == (1, 2, "passes")


def test_daemon_set_manifest_without_a_node_says_so():
    result = cli.ask("explain", NODES, [agent(100, nodeSelector={"role": "genral"})], exit_codes=[2])

    assert "DaemonSet shop/agent" in result.stderr


def test_manifest_notes_replicas_that_share_a_new_volume():
    driver = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={"attachRequired": True})
    cluster = [A1, m.node("a2", "a"), m.storage_class(), driver]

    exit_code, report, _ = run("explain", cluster, CLAIM, m.deployment("web", 2, PLAIN | MOUNT))

    assert (exit_code, "new-pvc-shared" in codes(report)) == (2, True)


def test_failed_pod_gets_its_own_message_and_a_command():
    status = {"phase": "Failed", "reason": "DeadlineExceeded", "message": "Pod was active for too long"}
    failed = m.pod("once", PLAIN | {"nodeName": "a1"}) | {"status": status}
    _, _, screen = run("explain pod/once -n shop", [*NODES, failed])

    assert status["message"] in screen
    assert "kubectl describe pod once -n shop" in screen
