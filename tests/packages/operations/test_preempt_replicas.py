"""`preempt` answers for all replicas of a workload."""

import json
from contextlib import closing
from pathlib import Path

import pytest

from kschedctl import Cluster, preempt, preempt_existing, preempt_pending
from tests.support import cli
from tests.support import manifests as m
from tests.support.extender_server import Server
from tests.support.extenders import extender, with_extenders
from tests.support.extenders import names as node_names

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LEDGER = m.pod("ledger", m.pod_spec(2000, nodeName="a1"))
CLUSTER = [m.node("a1", cpu=4000), m.priority_class("urgent", 1000), LEDGER]
"""Two replicas fit beside the ledger, and four without it."""
SPEC = m.pod_spec(1000, priorityClassName="urgent")
KINDS = ["Deployment", "StatefulSet", "ReplicaSet", "Job", "CronJob", "Rollout"]


def kiosk(replicas, kind="Deployment"):
    job_spec = {"parallelism": replicas, "template": {"spec": SPEC | {"restartPolicy": "Never"}}}
    if kind == "Job":
        return m.manifest("batch/v1", kind, "kiosk", m.NAMESPACE, spec=job_spec)
    if kind == "CronJob":
        cron_spec = {"schedule": "0 * * * *", "jobTemplate": {"spec": job_spec}}
        return m.manifest("batch/v1", kind, "kiosk", m.NAMESPACE, spec=cron_spec)
    workload = m.workload(kind, "kiosk", SPEC, replicas=replicas)
    return workload | {"apiVersion": "argoproj.io/v1alpha1"} if kind == "Rollout" else workload


def owned(pod, owner):
    name = owner["metadata"]["name"]
    reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": name, "controller": True}
    return pod | {"metadata": pod["metadata"] | {"labels": {"app": name}, "ownerReferences": [reference]}}


def victims(report):
    return [victim["name"] for preemptor in report["replicas"]["preemptors"] for victim in preemptor["victims"]]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("replicas", "verdict", "outcome", "names"),
    [(2, "yes", "Scheduled", []), (3, "yes", "Preempts", ["ledger"]), (5, "no", "Unschedulable", ["ledger"])],
)
def test_later_replicas_count(kind, replicas, verdict, outcome, names):
    result = cli.ask_json("preempt --no-fixes", CLUSTER, [kiosk(replicas, kind)])

    report = result.report
    assert (result.exit_code, report["verdict"], victims(report)) == (int(verdict == "no"), verdict, names)
    assert (report["replicas"]["wanted"], report["replicas"]["fitting"]) == (replicas, min(replicas, 4))
    assert (report["outcome"], [victim["name"] for victim in report["victims"]]) == (outcome, names)
    assert (report["podOutcome"], report["podVictims"]) == ("Scheduled", [] if names else None)


@pytest.mark.parametrize("others", [[], [m.deployment("web", 2, m.pod_spec(10))]], ids=["alone", "several"])
@pytest.mark.parametrize("option", ["", "-q", "-o wide", "-o yaml", "-o markdown", "-o html", "-q -o json"])
def test_every_format_names_the_victim(option, others):
    assert "ledger" in cli.ask(f"preempt --graph graph.dot {option}", CLUSTER, [*others, kiosk(3)]).text
    assert "ledger" in Path("graph.dot").read_text()


def test_daemon_set_has_victims_on_every_node():
    cluster = [*CLUSTER, m.node("a2", cpu=4000), m.pod("cache", m.pod_spec(2000, nodeName="a2"))]
    agent = m.workload("DaemonSet", "agent", m.pod_spec(3000, priorityClassName="urgent"))

    assert sorted(victims(cli.ask_json("preempt", cluster, [agent]).report)) == ["cache", "ledger"]


@pytest.mark.parametrize("command", ["preempt", "explain"])
def test_replica_count_may_come_from_an_autoscaler_or_the_live_workload(command):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "kiosk"}
    spec = {"scaleTargetRef": target, "minReplicas": 3, "maxReplicas": 4}
    autoscaler = m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "kiosk", m.NAMESPACE, spec=spec)
    manifest = m.workload("Deployment", "kiosk", SPEC)
    live = m.deployment("kiosk", 3, m.pod_spec(10, priorityClassName="urgent"))

    assert cli.ask_json(command, CLUSTER, [manifest, autoscaler]).report["replicas"]["preempted"] == 1
    assert cli.ask_json(command, [*CLUSTER, live], [manifest]).report["replicas"]["preempted"] == 1


@pytest.mark.parametrize("kind", ["ReplicaSet", "StatefulSet", "Job"])
def test_pending_replicas_count_by_name_in_a_list_and_in_python(kind):
    workload = kiosk(3, kind)
    cluster = [*CLUSTER, workload, *(owned(m.pod(f"kiosk-{index}", SPEC), workload) for index in range(3))]

    for selection in (f"{kind}/kiosk", "-l app=kiosk", "", "-q"):
        assert "ledger" in cli.ask(f"preempt -n {m.NAMESPACE} {selection}", cluster).text
    assert cli.ask_json(f"preempt -n {m.NAMESPACE} kiosk-0", cluster).report["replicas"] is None
    loaded = Cluster.load("cluster.json")
    for report in (preempt_existing(loaded, "kiosk", m.NAMESPACE, kind), next(preempt_pending(loaded))):
        assert [victim.name for victim in report.replicas.victims] == ["ledger"]


def test_replicas_that_a_change_adds_have_their_victims_named():
    command = f"preempt -q -n {m.NAMESPACE} deployment/kiosk --scale deployment/kiosk=3"

    assert "ledger" in cli.ask(command, [*CLUSTER, kiosk(1)]).text


def test_victim_of_a_later_replica_is_checked_and_followed():
    template = {"spec": m.pod_spec(2000, restartPolicy="Never")}
    job = m.manifest("batch/v1", "Job", "ledger", m.NAMESPACE, spec={"backoffLimit": 0, "template": template})
    pdb = m.pdb("ledger", minAvailable=1)
    cli.ask("preempt", [*CLUSTER[:2], job, owned(LEDGER, job), pdb], [kiosk(3)])

    (report,) = preempt(Cluster.load("cluster.json"), "release.json")

    assert report.verdict == "unknown"  # the Job fails
    assert [(victim.owner, victim.breaks_budget) for victim in report.replicas.victims] == [("Job/ledger", True)]


@pytest.mark.parametrize("command", ["preempt", "explain"])
def test_limit_on_generated_pods_gives_no_plain_pass(command, monkeypatch):
    monkeypatch.setattr("kschedctl.control_plane.workloads.limits.MAX_GENERATED_PODS", 2)

    assert cli.ask_json(command, CLUSTER, [kiosk(5)]).report["verdict"] == "unknown"


@pytest.mark.parametrize("command", ["preempt", "explain"])
def test_roles_of_one_pod_each_are_scheduled_together(command):
    role = {"replicas": 1, "template": {"spec": m.pod_spec(1500, priorityClassName="urgent")}}
    spec = {"pytorchReplicaSpecs": {"Master": role, "Worker": role}}
    job = m.manifest("kubeflow.org/v1", "PyTorchJob", "train", m.NAMESPACE, spec=spec)

    assert cli.ask_json(command, CLUSTER, [job]).report["items"][0]["replicas"]["preempted"] == 1
    assert cli.ask(command, [*CLUSTER, m.node("a2")], [job]).exit_code == 0


@pytest.mark.parametrize("command", ["preempt", "explain"])
@pytest.mark.parametrize(("replicas", "verdict"), [(2, "yes"), (3, "no")])
def test_members_beyond_the_minimum_of_a_gang_count(command, replicas, verdict):
    policy = {"schedulingPolicy": {"gang": {"minCount": 2}}}
    group = m.manifest("scheduling.k8s.io/v1beta1", "PodGroup", "train", m.NAMESPACE, spec=policy)
    workload = m.deployment("train", replicas, m.pod_spec(1000, schedulingGroup={"podGroupName": "train"}))

    result = cli.ask_json(f"{command} --feature-gates GenericWorkload=true", CLUSTER, [group, workload])

    assert result.report["verdict"] == verdict


@pytest.mark.parametrize("command", ["preempt", "explain"])
def test_extenders_decide_about_all_replicas(command):
    with closing(Server()) as server:
        server.answers = {"filter": node_names("a1"), "prioritize": [], "preempt": {}}
        Path("scheduler.json").write_text(json.dumps(with_extenders(extender(server.url))))
        question = f"{command} --no-fixes --scheduler-config scheduler.json --extender-recording calls.jsonl"
        release = [m.deployment("web", 3, m.pod_spec(1000))]

        report = cli.ask_json(f"{question} --allow-extenders", CLUSTER, release).report
        cli.ask(f"{question} --allow-extenders", CLUSTER, [m.deployment("web", 1, m.pod_spec(1000))])
    from_one_pod = cli.ask_json(question, CLUSTER, release).report

    assert (report["verdict"], report["replicas"]["fitting"]) == ("no", 2)
    assert (from_one_pod["verdict"], from_one_pod["replicas"]) == ("unknown", None)
