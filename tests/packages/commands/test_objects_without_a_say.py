"""Small cases of the law in `tests/laws/test_no_say.py`, each with a twin in which the object does have a say."""

import pytest

from kschedctl.control_plane.workloads import expand
from kschedctl.control_plane.workloads.revisions import outdated_pods
from tests.support import cli
from tests.support import manifests as m
from tests.support.autoscaled_nodes import karpenter
from tests.support.input_files import write_files
from tests.support.own_formats import scenario
from tests.support.running_workloads import on_nodes, running
from tests.support.whatif import objects

pytestmark = pytest.mark.usefixtures("in_tmp_path")
N1, N2 = m.node("n1", "a"), m.node("n2", "b")
IN_ZONE_A = {"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": ["a"]}]}
PREFERENCE = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": IN_ZONE_A}]}
PREFERS_N1 = m.pod_spec(100, affinity={"nodeAffinity": PREFERENCE})
REJECTION = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}


def codes(result):
    return {finding["code"] for finding in result.report["findings"]}


def hopeless(namespace):
    workload = on_nodes(m.deployment("hopeless", 1, m.pod_spec(900_000)), "")
    return [obj | {"metadata": obj["metadata"] | {"namespace": namespace}} for obj in workload]


@pytest.mark.parametrize(
    ("cluster", "workload", "is_noted"),
    [
        ([N1, N2], m.deployment("web", 2, PREFERS_N1), True),
        ([N1, N2], m.stateful_set("web", 2, PREFERS_N1), True),
        ([N1, N2, *on_nodes(m.deployment("web", 1, PREFERS_N1), "n1")], m.deployment("web", 2, PREFERS_N1), True),
        ([N1, N2], m.deployment("web", 2, m.pod_spec(100)), False),
        ([N1, m.node("n2", tainted=True)], m.deployment("web", 2, PREFERS_N1), False),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_new_replicas_on_one_node_get_the_note_of_an_update(cluster, workload, is_noted):
    result = cli.ask_json("simulate --no-fixes --allow-caveat no-pods", cluster, [workload])

    assert ("replicas-end-together" in codes(result), result.exit_code) == (is_noted, 0)


@pytest.mark.parametrize("namespace", [m.NAMESPACE, "neighbor"])
def test_gate_names_only_the_pending_pods_of_its_namespaces(namespace):
    result = cli.ask("gate --no-fixes", [N1, *hopeless(namespace)], [m.deployment("web", 1, m.pod_spec(100))])

    assert ("hopeless" in result.text) == (namespace == m.NAMESPACE)


@pytest.mark.parametrize("is_reserved", [True, False])
def test_open_control_plane_serves_as_workers_if_the_others_are_reserved(is_reserved):
    control_plane = m.node("n1")
    control_plane["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = ""
    filler = on_nodes(m.deployment("filler", 1, m.pod_spec(3000)), "n1")
    cluster = [control_plane, m.node("n2", cpu=1000, tainted=is_reserved), *filler]

    report = cli.ask_json("simulate", cluster, [m.deployment("web", 1, m.pod_spec(3000))]).report

    assert any(change["object"]["name"] == "n1" for fix in report["fixes"] for change in fix["changes"]) == is_reserved


@pytest.mark.parametrize("command", ["drain n1", "gate", "gate drainable.json"])
@pytest.mark.parametrize("is_awaited", [True, False])
def test_answer_rests_on_the_autoscaler_only_for_its_own_pods(command, is_awaited):
    web = m.deployment("web", 1, m.pod_spec(3000))
    nodes = [m.node("n1"), m.node("n2", cpu=2000 if is_awaited else 4000)]
    cluster = [*nodes, *karpenter(nodes, 9), *on_nodes(web, "n1"), *hopeless("neighbor")]
    release = [m.deployment("new", 1, m.pod_spec(3000))] if command == "gate" else []
    write_files(drainable=scenario({"drainable": "n1"}))

    result = cli.ask_json(f"{command} --autoscale --no-fixes", cluster, release)

    assert ("autoscaler-not-modeled" in codes(result)) == is_awaited


@pytest.mark.parametrize("command", ["explain", "check"])
@pytest.mark.parametrize(("new_nodes", "is_stuck"), [(2, False), (1, True)])
def test_stateful_set_goes_on_once_all_its_replicas_fit(command, new_nodes, is_stuck):
    spec = m.pod_spec(3000)
    database = m.stateful_set("db", 2, spec) | {"status": {"replicas": 1, "observedGeneration": 1}}
    pending = running(database, "db-0", spec, "")
    pending["status"]["conditions"] = [REJECTION]
    cluster = [N1, *on_nodes(m.deployment("filler", 1, spec), "n1"), database, pending]

    report = cli.ask_json(f"{command} --add-node like=n1={new_nodes} --no-fixes", cluster).report

    assert any(entry["during"] in (None, "now") for entry in report["blocked"]) == is_stuck


@pytest.mark.parametrize("has_old_pod", [True, False])
def test_pod_on_a_new_node_starts_no_daemon_set_rollout(has_old_pod):
    spec = m.pod_spec(100)
    agent = m.workload("DaemonSet", "agent", spec) | {"status": {"observedGeneration": 1}}
    agent["metadata"]["annotations"] = {"deprecated.daemonset.template.generation": "3"}
    generations = {"n1": "1" if has_old_pod else "2", "n2": "2"}
    pods = [
        running(agent, f"agent-{node}", spec, node, {"pod-template-generation": n, "controller-revision-hash": n})
        for node, n in generations.items()
    ]
    simulated = expand(objects([agent])[0], nodes=objects([m.node("n3")])).pods

    outdated = outdated_pods(objects([agent])[0], (), lambda _: [*objects(pods), *simulated])

    assert [pod.name for pod in outdated] == ["agent-n1"] * has_old_pod


@pytest.mark.parametrize("is_changed", [True, False])
def test_unchanged_manifest_keeps_the_autoscalers_refusal(is_changed):
    nodes = [m.node("n1")]
    cluster = [*nodes, *karpenter(nodes, 9), *on_nodes(m.deployment("web", 2, m.pod_spec(3000)), "n1", "")]
    pod = {"apiVersion": "v1", "kind": "Pod", "namespace": m.NAMESPACE, "name": cluster[-1]["metadata"]["name"]}
    refusal = m.manifest("v1", "Event", "refusal", m.NAMESPACE, involvedObject=pod, source={"component": "karpenter"})
    refusal |= {"type": "Warning", "reason": "FailedScheduling", "message": "Failed to schedule pod, no instance type"}
    live = m.priority_class("high", 9, preemptionPolicy="PreemptLowerPriority")
    live["metadata"]["uid"] = "uid-of-high"
    release = [m.priority_class("high", 9, globalDefault=is_changed)]

    report = cli.ask_json("simulate --autoscale --no-fixes", [*cluster, refusal, live], release).report

    assert (report["verdict"] == "no") != is_changed


@pytest.mark.parametrize("is_new", [True, False])
def test_run_of_an_unchanged_cron_job_loses_no_margin(is_new):
    job = {"template": {"spec": m.pod_spec(3000, restartPolicy="Never")}}
    cron_job = m.manifest("batch/v1", "CronJob", "nightly", m.NAMESPACE)
    cron_job["spec"] = {"schedule": "@daily", "jobTemplate": {"spec": job}}
    cluster = [N1, m.node("n2", cpu=2000), *on_nodes(m.deployment("api", 1, m.pod_spec(100)), "n2")]
    release = [cron_job, m.deployment("web", 1, m.pod_spec(100))]

    report = cli.ask_json("gate --no-fixes", cluster if is_new else [*cluster, cron_job], release).report

    assert bool(report["scenarios"][0]["impact"]["lostMargins"]) == is_new
