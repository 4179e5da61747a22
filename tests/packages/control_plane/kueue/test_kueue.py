"""Kueue's admission in every command."""

import gzip
import json
from collections import Counter
from pathlib import Path

import pytest

from kschedctl.conformance.golden_files import BUNDLED_KUEUE_CASES
from tests.support import cli
from tests.support import kueue as q
from tests.support import manifests as m
from tests.support.own_formats import catalogue, caveats, scenario
from tests.support.report_fixes import workload_fixes

NODES = [m.node("a", "a", 8000), m.node("b", "b", 8000), m.manifest("v1", "Namespace", m.NAMESPACE)]
NODES.append(m.pod("dns", m.pod_spec(0, nodeName="a"), "kube-system"))
SIMULATE = "simulate -c cluster.json -f release.json"
PREEMPTS = {"preemption": {"withinClusterQueue": "LowerPriority"}}
ZONES = [q.flavor(f"zone-{zone}", nodeLabels={m.ZONE: zone}) for zone in "ab"]


def cluster(*objects, queue=None):
    return [*NODES, q.flavor(), queue or q.cluster_queue(), q.local_queue(), q.priority_class(), *objects]


def holds(report):
    counts = Counter()
    for workload in filter(lambda workload: workload["blockedBy"], report["workloads"]):
        counts[workload["blockedBy"]["code"]] += workload["wanted"] - workload["placed"]
    return counts


def nodes(report):
    return Counter(pod["node"] for pod in report["pods"] if pod["node"])


def ray_cluster(workers):
    template = {"spec": m.pod_spec(1000)}
    groups = [{"groupName": "g", "replicas": workers, "template": template}]
    spec = {"suspend": True, "headGroupSpec": {"template": template}, "workerGroupSpecs": groups}
    return q.queued(m.manifest("ray.io/v1", "RayCluster", "ray", m.NAMESPACE, spec=spec))


def leader_worker_set(groups, size):
    spec = {"replicas": groups, "leaderWorkerTemplate": {"size": size, "workerTemplate": {"spec": m.pod_spec(1000)}}}
    return q.queued(m.manifest("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", "llm", m.NAMESPACE, spec=spec))


def cron_job(pods):
    job = q.job(pods=pods)
    template = {"metadata": {"labels": job["metadata"]["labels"]}, "spec": job["spec"]}
    return m.manifest(
        "batch/v1", "CronJob", "daily", m.NAMESPACE, spec={"schedule": "@daily", "jobTemplate": template}
    )


def pod_group(size, total):
    metadata = {
        "labels": {q.QUEUE: "main", "kueue.x-k8s.io/pod-group-name": "group"},
        "annotations": {"kueue.x-k8s.io/pod-group-total-count": str(total)},
    }
    pods = [m.pod(f"p{index}", m.pod_spec(1000)) for index in range(size)]
    return [pod | {"metadata": pod["metadata"] | metadata} for pod in pods]


@pytest.mark.parametrize(
    ("release", "scheduled", "held"),
    [
        (q.job(pods=4), 4, 0),
        (q.job(pods=5), 0, 5),
        (q.job(pods=5, suspend=False), 0, 5),
        (q.job(pods=5, queue=None, suspend=False), 5, 0),
        (q.job(pods=5, queue=None), 0, 0),
        (cron_job(4), 4, 0),
        (cron_job(5), 0, 5),
        (q.queued(m.deployment("web", 6, m.pod_spec(1000))), 4, 2),
        (q.queued(m.stateful_set("db", 4, m.pod_spec(1000))), 4, 0),
        (q.queued(m.stateful_set("db", 5, m.pod_spec(1000), podManagementPolicy="Parallel")), 0, 5),
        (q.queued(m.pod("solo", m.pod_spec(5000))), 0, 1),
        (pod_group(4, 4), 4, 0),
        (pod_group(5, 5), 0, 5),
        (pod_group(2, 3), 0, 2),
        (ray_cluster(3), 4, 0),
        (ray_cluster(4), 0, 5),
        (leader_worker_set(2, 3), 3, 3),
    ],
)
def test_each_kind_is_admitted_in_its_own_units(ask, release, scheduled, held):
    code, report = ask(SIMULATE, cluster=cluster(), release=release)
    assert (code, nodes(report).total(), holds(report).total()) == (int(held > 0), scheduled, held)
    assert not [code for code in caveats(report) if code.startswith(("queue", "custom-fields"))]


@pytest.mark.parametrize(
    ("objects", "release", "code"),
    [
        (cluster(), q.job(queue="typo"), "kueue-no-local-queue"),
        (cluster(), q.job(priority="typo"), "kueue-no-priority-class"),
        (cluster(), q.job(cpu=5000), "kueue-exceeds-maximum"),
        (cluster(*q.running_job("old", "aa")), q.job(pods=3), "kueue-quota-in-use"),
        (cluster(queue=q.cluster_queue(stopPolicy="Hold")), q.job(), "kueue-cluster-queue-inactive"),
        (cluster(queue=q.cluster_queue(namespaceSelector=None)), q.job(), "kueue-namespace-mismatch"),
        (
            cluster(*q.waiting_job("big", 9), queue=q.cluster_queue(queueingStrategy="StrictFIFO")),
            q.job(),
            "kueue-behind-head",
        ),
        (cluster(q.local_queue("default")), q.job(cpu=5000, queue=None), "kueue-exceeds-maximum"),
    ],
)
@pytest.mark.usefixtures("without_fixes")
def test_all_commands_agree_on_why_a_job_is_held(ask, objects, release, code):
    exit_code, report = ask(SIMULATE, cluster=objects, release=release, gate=scenario({"schedulable": "manifests"}))
    assert (exit_code, set(holds(report))) == (1, {code})
    for command in ("explain", "preempt"):
        exit_code, report = ask(f"{command} release.json -c cluster.json")
        assert (exit_code, report["blockedBy"]["code"], report["kueue"]["code"]) == (1, code, code)
    assert ask("gate gate.json -c cluster.json -f release.json")[0] == 1
    assert ask("plan -c cluster.json -f release.json --catalogue types.json", types=catalogue("a"))[0] == 1


@pytest.mark.parametrize(("workers", "code"), [(15, 0), (16, 1)])
def test_roles_that_the_quota_admits_must_also_fit_the_nodes_together(ask, workers, code):
    files = {"cluster": cluster(queue=q.cluster_queue(cpu=99)), "release": ray_cluster(workers)}
    assert ask("explain release.json -c cluster.json", **files)[0] == ask(SIMULATE)[0] == code


@pytest.mark.usefixtures("certain_answers")
def test_healthy_job_passes_a_gate(ask):
    objects = cluster(*q.running_job("old", "aa"), *q.waiting_job("big", 9))
    files = {"cluster": objects, "release": q.job(pods=2), "gate": scenario({"schedulable": "manifests"})}
    assert ask("gate gate.json -c cluster.json -f release.json", **files)[0] == 0


def test_admitted_pods_get_the_node_selector_and_tolerations_of_their_flavor(ask):
    flavor = q.flavor("pool", nodeLabels={"pool": "batch"}, tolerations=[m.POOL_TAINT])
    objects = cluster(flavor, m.node("c", cpu=2000, tainted=True), queue=q.cluster_queue(cpu={"pool": 8}))
    code, report = ask(SIMULATE, cluster=objects, release=q.job(pods=3))
    assert (code, nodes(report), holds(report)) == (1, {"c": 2}, {"unschedulable": 1})
    code, report = ask("explain release.json -c cluster.json", release=q.job(cpu=3000))
    assert (code, report["outcome"], report["kueue"]["admitted"]) == (1, "Unschedulable", True)


def test_partial_admission_lowers_the_parallelism(ask):
    job = q.job(pods=10)
    job["metadata"]["annotations"] = {"kueue.x-k8s.io/job-min-parallelism": "2"}
    code, report = ask(SIMULATE, cluster=cluster(), release=job)
    assert (code, nodes(report).total(), holds(report)) == (0, 4, {})


def test_explain_says_which_quota_is_short_and_who_holds_it(ask):
    objects = cluster(*q.running_job("small", "a"), *q.running_job("large", "bb"), *q.waiting_job("next", 3))
    for arguments in ("", "job/next -n shop"):
        code, report = ask(f"explain {arguments} -c cluster.json", cluster=objects)
        [decision] = [item["kueue"] for item in report.get("items", [report])]
        [shortage] = decision["shortages"]
        assert (code, decision["workload"]["name"], decision["podsThatFit"]) == (1, "next", 1)
        assert (shortage["resource"], shortage["requested"], shortage["available"]) == ("cpu", 3000, 1000)
        users = [(user["workload"]["name"], user["amount"]) for user in decision["quotaUsers"]]
        assert users == [("large", 2000), ("small", 1000)]


def test_victims_lose_their_pods_before_the_preemptor_is_scheduled(ask):
    running = [*q.running_job("old", "ab", 6000), *q.running_job("spared", "a")]
    objects = cluster(*running, queue=q.cluster_queue(cpu=14, **PREEMPTS))
    code, report = ask(SIMULATE, cluster=objects, release=q.job(cpu=5000, priority="urgent"))
    assert (code, nodes(report).total(), holds(report)) == (1, 1, {"kueue-quota-in-use": 2})
    assert sorted(eviction["pod"] for eviction in report["evictions"]) == ["shop/old-0", "shop/old-1"]
    _, report = ask("preempt release.json -c cluster.json")
    assert (report["outcome"], report["podOutcome"]) == ("Preempts", "Scheduled")
    assert [victim["workload"]["name"] for victim in report["kueue"]["victims"]] == ["old"]
    assert len(report["victims"]) == 2
    assert holds(ask(f"{SIMULATE} --no-preemption")[1]) == {"kueue-quota-in-use": 1}


def test_victim_moves_to_another_flavor(ask):
    running = q.running_job("old", "aa", flavor_name="zone-a")
    for pod in running[2:]:
        pod["spec"]["nodeSelector"] = {m.ZONE: "a"}
    objects = cluster(*ZONES, *running, queue=q.cluster_queue(cpu={"zone-a": 2, "zone-b": 2}, **PREEMPTS))
    code, report = ask(SIMULATE, cluster=objects, release=q.job(priority="urgent", nodeSelector={m.ZONE: "a"}))
    assert (code, nodes(report)) == (0, {"a": 1, "b": 2})


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ("--drain a", 0),
        ("-f release.json", 1),
        ("-f release.json --delete shop/job/old", 0),
        ("-f release.json --scale shop/job/old=2", 0),
    ],
)
def test_running_job_keeps_its_quota_until_it_changes(ask, change, code):
    files = {"cluster": cluster(*q.running_job("old", "aaaa")), "release": q.job(pods=2)}
    assert ask(f"simulate -c cluster.json {change}", **files)[0] == code


@pytest.mark.parametrize(("change", "scheduled"), [("", 0), ("--delete shop/job/old", 3), ("-f release.json", 3)])
def test_waiting_job_starts_once_it_has_quota(ask, change, scheduled):
    files = {
        "cluster": cluster(*q.running_job("old", "aa"), *q.waiting_job("next", 3)),
        "release": q.cluster_queue(cpu=5),
    }
    code, report = ask(f"simulate -c cluster.json {change}", **files)
    assert (code, nodes(report).total()) == (0, scheduled)
    assert [pod["origin"] for pod in report["pods"]] == ["new"] * scheduled


TAINTED = q.flavor(nodeTaints=[m.POOL_TAINT])
GATE_COMMAND = "gate gate.json -c cluster.json -f release.json"


def stuck_cluster(*objects, flavor=TAINTED, queue=None, **fields):
    job = q.job("next", 2, **fields)
    recorded = q.waiting_job("next", 2)[1]
    recorded["spec"]["podSets"][0]["template"] = job["spec"]["template"]
    return [*NODES, flavor, queue or q.cluster_queue(), q.local_queue(), q.priority_class(), job, recorded, *objects]


@pytest.mark.parametrize(
    ("objects", "fix"),
    [
        (stuck_cluster(), q.job("next", 2, tolerations=[m.POOL_TAINT])),
        (stuck_cluster(), q.flavor(nodeTaints=[m.POOL_TAINT], tolerations=[m.POOL_TAINT])),
        (stuck_cluster(flavor=q.flavor(nodeLabels={m.ZONE: "a"}), nodeSelector={m.ZONE: "b"}), q.job("next", 2)),
        (
            stuck_cluster(flavor=q.flavor(), queue=q.cluster_queue(namespaceSelector={"matchLabels": {"a": "b"}})),
            NODES[2] | {"metadata": {"name": m.NAMESPACE, "labels": {"a": "b"}}},
        ),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_fix_admits_a_job_whose_old_workload_waits(ask, objects, fix):
    code, report = ask("simulate -c cluster.json", cluster=objects)
    assert (code, [finding["code"] for finding in report["findings"] if finding["weight"] == "blocker"]) == (
        1,
        ["queue-stuck"],
    )
    code, report = ask(SIMULATE, release=fix, gate=scenario({"schedulable": "manifests"}))
    assert (code, nodes(report).total(), ask(GATE_COMMAND)[0]) == (0, 2, 0)
    if fix["kind"] == "Job":
        assert ask("explain release.json -c cluster.json")[0] == 0


def test_higher_priority_lets_a_waiting_job_preempt(ask):
    objects = stuck_cluster(*q.running_job("old", "aaaa"), flavor=q.flavor(), queue=q.cluster_queue(**PREEMPTS))
    _, report = ask(
        "explain release.json -c cluster.json", cluster=objects, release=q.job("next", 2, priority="urgent")
    )
    assert (report["kueue"]["admitted"], len(report["kueue"]["victims"])) == (True, 1)


@pytest.mark.parametrize(
    ("release", "is_reported"), [(q.cluster_queue(cpu=9), True), (m.deployment("web", 1, m.pod_spec(100)), False)]
)
@pytest.mark.usefixtures("certain_answers")
def test_job_that_still_waits_is_named_only_if_the_change_is_about_queues(ask, release, is_reported):
    files = {"cluster": stuck_cluster(), "release": release, "gate": scenario({"schedulable": "manifests"})}
    code, report = ask(SIMULATE, **files)
    codes = [finding["code"] for finding in report["findings"]]
    assert (code, "queue-waiting" in codes, ask(GATE_COMMAND)[0]) == (0, is_reported, 0)


@pytest.mark.parametrize("selector", [None, {m.ZONE: "a"}])
def test_applying_a_running_job_again_needs_no_more_quota(ask, selector):
    running = q.running_job("old", "aaaa", flavor_name="zone-a", nodeSelector=selector)
    added = {"labels": {"kueue.x-k8s.io/podset": "main"}, "annotations": {"kueue.x-k8s.io/workload": "job-old"}}
    running[0]["spec"]["template"]["metadata"] = added
    objects = cluster(*ZONES, *running, queue=q.cluster_queue(cpu={"zone-a": 4}))
    code, report = ask(SIMULATE, cluster=objects, release=q.job("old", 4))
    assert (code, report["pods"]) == (0, [])


def test_preemption_does_not_count_as_a_failure_of_the_job(ask):
    running = q.running_job("old", "a")
    running[0]["spec"]["backoffLimit"] = 0
    objects = cluster(*running, queue=q.cluster_queue(**PREEMPTS))
    _, report = ask(SIMULATE, cluster=objects, release=q.job(cpu=4000, priority="urgent"))
    assert [finding["code"] for finding in report["findings"] if finding["weight"] != "note"] == ["kueue-quota-in-use"]


def test_finished_hook_returns_its_quota(ask):
    hook = q.job("migrate", 4)
    hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-install,pre-upgrade"}
    code, report = ask(SIMULATE, cluster=cluster(), release=[hook, q.job(pods=4)])
    assert (code, holds(report)) == (0, {})


@pytest.mark.parametrize(("unavailable", "code"), [(0, 1), (1, 0)])
def test_rollout_of_a_queued_deployment_needs_quota_for_its_surge(ask, unavailable, code):
    strategy = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": unavailable}}
    old, new = (q.queued(m.deployment("web", 4, m.pod_spec(1000, image=tag), strategy=strategy)) for tag in "ab")
    replica_set = q.owned(m.workload("ReplicaSet", "web-1", m.pod_spec(1000, image="a"), replicas=4), old)
    replica_set["spec"] = old["spec"] | {"strategy": None}
    pods = [q.owned(m.pod(f"web-1-{i}", m.pod_spec(1000, image="a", nodeName="a")), replica_set) for i in range(4)]
    workloads = [q.workload(pod, pod["spec"], admitted_by="team") for pod in pods]
    running = [pod | {"status": {"phase": "Running"}} for pod in pods]
    assert ask(SIMULATE, cluster=cluster(old, replica_set, *running, *workloads), release=new)[0] == code


def test_explain_does_not_suggest_removing_the_gate_of_a_waiting_pod(ask):
    pod = q.queued(m.pod("solo", m.pod_spec(5000, schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])))
    code, report = ask("explain solo -n shop -c cluster.json", cluster=cluster(pod, q.workload(pod, pod["spec"])))
    assert (code, report["kueue"]["code"], workload_fixes(report)) == (1, "kueue-exceeds-maximum", [])


def test_draining_a_cluster_queue_stops_its_jobs(ask):
    release = q.cluster_queue(stopPolicy="HoldAndDrain")
    code, report = ask(SIMULATE, cluster=cluster(*q.running_job("old", "ab")), release=release)
    assert (code, holds(report)) == (1, {"kueue-cluster-queue-inactive": 2})


@pytest.mark.parametrize(
    ("release", "sets"), [(q.job(pods=50), 3), (q.queued(m.deployment("web", 1, m.pod_spec(1000))), 5)]
)
def test_capacity_ends_at_the_quota_and_a_job_has_one_flavor(ask, release, sets):
    objects = cluster(*ZONES, queue=q.cluster_queue(cpu={"zone-a": 2, "zone-b": 3}))
    _, report = ask("capacity release.json -c cluster.json", cluster=objects, release=release)
    assert report["sets"] == sets


@pytest.mark.parametrize(
    ("objects", "code"),
    [
        (NODES, "queue-not-evaluated"),
        (cluster(q.running_job("old", "a")[0]), "queue-not-evaluated"),
        (cluster(queue=q.cluster_queue() | {"status": {"reservingWorkloads": 2}}), "queue-not-evaluated"),
        (
            cluster(queue=q.cluster_queue(admissionChecksStrategy={"admissionChecks": [{"name": "dws"}]})),
            "queue-feature-ignored",
        ),
        (
            cluster(q.flavor("rack", topologyName="racks"), queue=q.cluster_queue(cpu={"rack": 4})),
            "queue-feature-ignored",
        ),
        (
            cluster(*q.running_job("old", "aaaa"), queue=q.cluster_queue(cohortName="all", fairSharing={"weight": 2})),
            "queue-feature-ignored",
        ),
        (cluster(queue=q.cluster_queue(cohortName="all", fairSharing={"weight": 2})), None),
    ],
)
def test_what_is_not_simulated_is_an_unknown_in_every_command(ask, objects, code):
    for command in (SIMULATE, "explain release.json -c cluster.json"):
        exit_code, report = ask(command, cluster=objects, release=q.job())
        assert (exit_code, [caveat for caveat in caveats(report) if caveat.startswith("queue")]) == (
            0,
            [code] * bool(code),
        )


def test_recorded_wait_outranks_the_simulation(ask):
    code, report = ask("explain -c cluster.json", cluster=cluster(*q.waiting_job("next", 1, message="not yet")))
    [item] = report.get("items", [report])
    assert (code, item["kueue"]["code"], item["kueue"]["recorded"]) == (1, "kueue-recorded-status", "not yet")
    assert "queue-differs" in caveats(item)


def test_order_of_arrival_can_change_the_verdict(ask):
    objects = cluster(*ZONES, queue=q.cluster_queue(cpu={"zone-a": 2, "zone-b": 2}))
    release = [q.job("pinned", 2, nodeSelector={m.ZONE: "a"}), q.job("free", 2)]
    code, report = ask(SIMULATE, cluster=objects, release=release)
    assert (code, "order-dependent" in caveats(report)) == (0, True)


@pytest.mark.parametrize("options", [[], ["--redact", "names"]])
def test_snapshot_gives_the_same_decision(ask, options):
    objects = cluster(
        q.local_queue("default"), *q.running_job("old", "aa", queue="default"), *q.waiting_job("next", 3)
    )
    _, before = ask("explain -c cluster.json", cluster=objects)
    Path("snapshot.json").write_text(cli.run("snapshot", "convert", "cluster.json", *options).stdout)
    _, after = ask("explain -c snapshot.json")
    decisions = [report.get("items", [report])[0]["kueue"] for report in (before, after)]
    assert [(decision["code"], decision["podsThatFit"], len(decision["quotaUsers"])) for decision in decisions] == [
        ("kueue-quota-in-use", 2, 1)
    ] * 2
    items = json.loads(Path("snapshot.json").read_text())["items"]
    queues = {item["metadata"]["name"] for item in items if item["kind"] == "LocalQueue"}
    assert {item["metadata"]["labels"][q.QUEUE] for item in items if item["kind"] == "Job"} == queues > {"default"}


def submit(ask, objects):
    jobs = [obj for obj in objects if obj["kind"] == "Job"]
    cluster = [*NODES, *(obj for obj in objects if obj not in jobs)]
    _, report = ask(f"{SIMULATE} --orders 1 --no-fixes", cluster=cluster, release=jobs)
    return report


def test_endless_preemption_is_reported(ask):
    recorded = json.loads(gzip.decompress(Path(__file__).with_name("endless-preemption.json.gz").read_bytes()))
    assert "queue-endless-preemption" in caveats(submit(ask, recorded.get("scenario", recorded)["objects"]))


def test_simulate_admits_the_jobs_that_kueue_admitted(ask):
    with gzip.open(BUNDLED_KUEUE_CASES) as lines:
        # A pod that violates a LimitRange is an input error.
        cases = [json.loads(line) for line in lines if b'"varies"' not in line and b"LimitRange" not in line][::2]
    assert len(cases) > 5
    for case in cases:
        objects = case["scenario"]["objects"]
        report = submit(ask, objects)
        held = {
            f"Job/{workload['namespace']}/{workload['name']}"
            for workload in report["workloads"]
            if (workload["blockedBy"] or {}).get("stage") in ("hold", "apply", "create")
        }
        expected = case["expected"]["workloads"]
        waiting = {key for key, entry in expected.items() if key.startswith("Job/") and "reason" in entry}
        assert held == waiting, case["scenario"]["name"]
