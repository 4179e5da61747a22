"""What waits in the input starts once a change admits it, whatever its kind."""

import json

import pytest

from tests.support import cli
from tests.support import kueue as q
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.findings import BASE

pytestmark = pytest.mark.usefixtures("in_tmp_path")
WAITS = [{"type": "QuotaReserved", "status": "False", "reason": "Pending", "message": "insufficient unused quota"}]
QUEUES = [q.flavor(), q.cluster_queue(cpu=1), q.local_queue()]


def ask(command, objects, release):
    return cli.ask_json(
        f"{command} --no-fixes", [*BASE, *QUEUES, *objects], release, exit_codes=cli.ANY_VERDICT
    ).report


def ray_job(count):
    owner = m.manifest("ray.io/v1", "RayJob", "train", m.NAMESPACE)
    return [q.workload(owner, m.pod_spec(3000), count, conditions=WAITS)]


def gated_pod(name):
    spec = m.pod_spec(3000)
    pod = q.queued(m.pod(name, spec | {"schedulingGates": [{"name": "kueue.x-k8s.io/admission"}]}))
    return [pod, q.workload(pod, spec, conditions=WAITS)]


@pytest.mark.parametrize("waiting", [ray_job, lambda count: q.waiting_job("train", count, 3000)])
@pytest.mark.parametrize(("count", "quota", "expected"), [(3, 9, "unknown"), (2, 9, "yes"), (3, 2, "yes")])
def test_admitted_pods_must_fit(waiting, count, quota, expected):
    assert ask("gate", waiting(count), [q.cluster_queue(cpu=quota)])["verdict"] == expected


@pytest.mark.parametrize(("quota", "expected"), [(9, 2), (3, 1), (2, 0)])
def test_admitted_pods_lose_their_gate(quota, expected):
    report = ask("simulate", [*gated_pod("first"), *gated_pod("second")], [q.cluster_queue(cpu=quota)])

    assert sum(bool(pod["node"]) for pod in report["pods"]) == expected


@pytest.mark.parametrize(
    ("held_queue", "new_queue", "expected"), [("", "", "unknown"), ("", "main", "yes"), ("gone", "", "yes")]
)
def test_held_job_without_a_queue_shows_that_kueue_manages_such_jobs(held_queue, new_queue, expected):
    held = q.job("held", queue=held_queue)
    workload = q.workload(held, held["spec"]["template"]["spec"], queue=held_queue)
    new = q.job("new", cpu=100, queue=new_queue, suspend=False)

    assert ask("gate", [held, workload], [new])["verdict"] == expected


MANAGES_ALL = {"manageJobsWithoutQueueName": True}


@pytest.mark.parametrize(
    ("settings", "queue", "expected"),
    [
        ({}, "", "yes"),
        (MANAGES_ALL, "", "unknown"),
        (MANAGES_ALL, "main", "yes"),
        (MANAGES_ALL | {"managedJobsNamespaceSelector": {"matchLabels": {"batch": "true"}}}, "", "yes"),
        (
            {"resources": {"transformations": [{"input": "cpu", "outputs": {"example.com/credits": 1}}]}},
            "main",
            "unknown",
        ),
        ({"resources": {"transformations": [{"input": "example.com/gpu"}]}}, "main", "yes"),
    ],
)
@pytest.mark.parametrize("is_exported", [False, True])
def test_configuration_in_the_input_is_read(is_exported, settings, queue, expected):
    text = json.dumps({"apiVersion": "config.kueue.x-k8s.io/v1beta2", "kind": "Configuration"} | settings)
    config_map = m.manifest("v1", "ConfigMap", "kueue", m.NAMESPACE, data={"controller_manager_config.yaml": text})
    live, written = ([config_map], []) if is_exported else ([], [config_map])

    assert ask("gate", live, [*written, q.job(cpu=100, queue=queue, suspend=False)])["verdict"] == expected


def configured(version="v1beta2", **settings):
    text = json.dumps({"apiVersion": f"config.kueue.x-k8s.io/{version}", "kind": "Configuration"} | settings)
    return m.manifest("v1", "ConfigMap", "kueue", m.NAMESPACE, data={"controller_manager_config.yaml": text})


def started_job(pods_ready, minutes=60):
    job, workload, pod = q.running_job("first", ["a1"], 100)
    workload["status"]["conditions"] = [
        s.condition("QuotaReserved", "True", "QuotaReserved", age=minutes),
        s.condition("PodsReady", pods_ready, "WaitForStart", age=minutes),
    ]
    return [job, workload, pod]


BLOCKED = "waiting for all admitted workloads to be in PodsReady condition"


@pytest.mark.parametrize(
    ("evidence", "pods_ready", "expected"),
    [
        ([configured(waitForPodsReady={"blockAdmission": True})], "False", "unknown"),
        ([configured(waitForPodsReady={"blockAdmission": True})], "True", "yes"),
        ([configured(waitForPodsReady={"timeout": "5m"})], "False", "yes"),
        ([configured("v1beta1", waitForPodsReady={"enable": True})], "False", "unknown"),
        ([configured("v1beta1", waitForPodsReady={"enable": True, "blockAdmission": False})], "False", "yes"),
        (q.waiting_job("second", 1, 100, BLOCKED), "False", "unknown"),
        ([], "False", "yes"),
    ],
)
def test_unready_workload_can_block_all_admissions(evidence, pods_ready, expected):
    report = ask("gate", [*started_job(pods_ready), *evidence], [q.job(cpu=100)])

    assert report["verdict"] == expected
    assert ("queue-feature-ignored" in {each["code"] for each in report["findings"]}) == (expected == "unknown")


@pytest.mark.parametrize(
    ("has_gate", "is_elastic", "expected"), [(True, True, "unknown"), (True, False, "yes"), (False, True, "yes")]
)
def test_elastic_job_is_uncertain_under_its_feature_gate(has_gate, is_elastic, expected):
    job = q.job(cpu=100)
    job["metadata"]["annotations"] = {"kueue.x-k8s.io/elastic-job": "true"} if is_elastic else {}

    assert (
        ask("gate", [configured(featureGates={"ElasticJobsViaWorkloadSlices": has_gate})], [job])["verdict"]
        == expected
    )


@pytest.mark.parametrize(("settings", "expected"), [({"fairSharing": {}}, "unknown"), ({}, "yes")])
def test_configured_fair_sharing_matters_in_a_contested_cohort(settings, expected):
    queues = [q.cluster_queue(cpu=1, cohortName="all"), q.cluster_queue("other", 1, cohortName="all")]
    waiting = q.waiting_job("large", 2, 1000)
    running = q.running_job("first", ["a1"], 500)
    objects = [*BASE, q.flavor(), *queues, q.local_queue(), *running, *waiting, configured(**settings)]

    assert cli.ask_json("gate --no-fixes", objects, [q.job(cpu=100)]).report["verdict"] == expected


@pytest.mark.parametrize(("minutes", "is_doubted"), [(1, False), (3, True)])
def test_workload_that_is_starting_blocks_no_admission(minutes, is_doubted):
    objects = [s.node("d1"), *started_job("False", minutes), configured(waitForPodsReady={"blockAdmission": True})]

    report = ask("gate", objects, [q.job(cpu=100)])

    assert ("queue-feature-ignored" in {each["code"] for each in report["findings"]}) == is_doubted
