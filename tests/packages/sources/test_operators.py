"""The pods of custom resources have the counts and sizes that their operators give them."""

import io
import json

import pytest

from kschedctl import KschedError
from kschedctl.whatif.manifests import load_manifests
from tests.support import cli
from tests.support.builders import ZONE, node, pod
from tests.support.custom_resources import CPU, MAIN, STORAGE, custom, damaged, totals
from tests.support.own_formats import catalogue, caveats, scenario

NODES = [node("a", "a", cpu="32", memory="128Gi"), node("b", "b", cpu="32", memory="128Gi"), pod("dns", "a")]
CLUSTER = [*NODES, STORAGE]
SIMULATE = "simulate -c cluster.json -f release.json"
TEMPLATE = {"metadata": {"labels": {"app": "x"}}, "spec": {"containers": [MAIN]}}
MOUNTING = {"spec": {"containers": [MAIN | {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}]}}
CLAIM = {"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}}


def ray(**group):
    return {
        "headGroupSpec": {"template": TEMPLATE},
        "workerGroupSpecs": [{"groupName": "g", "template": TEMPLATE} | group],
    }


def spark(conf=None, **spec):
    conf = {f"spark.{key}": value for key, value in (conf or {}).items()}
    return custom("sparkoperator.k8s.io", "SparkApplication", sparkConf=conf, **spec)


def knative(**scales):
    container = {"image": "app", "resources": CPU, "readinessProbe": {"httpGet": {"path": "/"}}}
    metadata = {"annotations": {f"autoscaling.knative.dev/{k.replace('_', '-')}": v for k, v in scales.items()}}
    template = {"metadata": metadata, "spec": {"containerConcurrency": 5, "containers": [container]}}
    return custom("serving.knative.dev", "Service", template=template)


def job_set(annotations=None, template=TEMPLATE, **spec):
    job = {
        "name": "w",
        "replicas": 3,
        "template": {"spec": {"parallelism": 4, "completions": 2, "template": template}},
    }
    return custom("jobset.x-k8s.io", "JobSet", annotations, replicatedJobs=[job], **spec)


def leaders(annotations=None, **group):
    group = {"size": 2, "workerTemplate": TEMPLATE} | group
    return custom("leaderworkerset.x-k8s.io", "LeaderWorkerSet", annotations, replicas=3, leaderWorkerTemplate=group)


def postgres(**spec):
    return custom("postgresql.cnpg.io", "Cluster", instances=3, resources=CPU, storage={"size": "1Gi"}, **spec)


def prometheus(**spec):
    return custom("monitoring.coreos.com", "Prometheus", replicas=2, resources=CPU, **spec)


ROLLOUT = custom("argoproj.io", "Rollout", replicas=2, template=TEMPLATE, strategy={"canary": {}})
WITH_CLAIMS = {
    "clone set": (
        custom("apps.kruise.io", "CloneSet", template=MOUNTING, volumeClaimTemplates=[CLAIM]),
        1,
        1000,
        0,
    ),
    "job set claims": (job_set(template=MOUNTING, volumeClaimPolicies=[{"templates": [CLAIM]}]), 6, 6000, 0),
    "leader claims": (leaders(workerTemplate=MOUNTING, volumeClaimTemplates=[CLAIM]), 6, 6000, 0),
    "postgres": (postgres(walStorage={"size": "1Gi"}), 3, 3000, 0),
    "prometheus shards": (prometheus(shards=2, storage={"volumeClaimTemplate": CLAIM}), 4, 4040, 200),
}
SIZES = WITH_CLAIMS | {
    "ray default": (custom("ray.io", "RayCluster", **ray()), 1, 1000, 0),
    "ray minimum": (
        custom("ray.io", "RayCluster", **ray(replicas=1, minReplicas=2, numOfHosts=2)),
        5,
        5000,
        4 * 256,
    ),
    "ray maximum": (custom("ray.io", "RayCluster", **ray(replicas=9, maxReplicas=2)), 3, 3000, 2 * 256),
    "ray group suspended": (custom("ray.io", "RayCluster", **ray(replicas=9, suspend=True)), 1, 1000, 0),
    "ray autoscaler": (custom("ray.io", "RayCluster", enableInTreeAutoscaling=True, **ray()), 1, 1500, 512),
    "ray job": (custom("ray.io", "RayJob", rayClusterSpec=ray(replicas=1)), 3, 2500, 200 + 256),
    "ray job sidecar": (
        custom("ray.io", "RayJob", rayClusterSpec=ray(), submissionMode="SidecarMode"),
        1,
        1500,
        200,
    ),
    "ray service": (custom("ray.io", "RayService", rayClusterConfig=ray(replicas=2)), 3, 3000, 2 * 256),
    "spark conf": (spark({"executor.instances": "2", "executor.cores": "4"}), 3, 9000, 3 * 1408),
    "spark minimum": (spark(dynamicAllocation={"enabled": True, "minExecutors": 3}), 4, 4000, 4 * 1408),
    "spark off-heap": (
        spark({"memory.offHeap.enabled": "true", "memory.offHeap.size": "1048576"}),
        2,
        2000,
        2817,
    ),
    "pyspark": (spark({"executor.pyspark.memory": "100"}, type="Python"), 2, 2000, 2 * 1433 + 100),
    "spark sidecar": (spark(executor={"sidecars": [MAIN]}), 2, 3000, 2816),
    "knative zero": (knative(min_scale="0"), 1, 1025, 0),
    "knative camel case": (knative(minScale="2"), 2, 2050, 0),
    "knative initial": (knative(initial_scale="4", min_scale="2"), 4, 4100, 0),
    "job set suspended": (job_set(suspend=True), 0, 0, 0),
    "job set exclusive": (job_set({"alpha.jobset.sigs.k8s.io/exclusive-topology": ZONE}), 4, 4000, 0),
    "leaders exclusive": (leaders({"leaderworkerset.sigs.k8s.io/exclusive-topology": ZONE}), 4, 4000, 0),
    "postgres anti-affinity": (postgres(affinity={"podAntiAffinityType": "required"}), 2, 2000, 0),
    "prometheus patched": (
        prometheus(thanos={"resources": CPU}, containers=[MAIN | {"name": "prometheus"}]),
        2,
        4020,
        100,
    ),
    "alertmanager": (custom("monitoring.coreos.com", "Alertmanager", replicas=3), 3, 30, 750),
    "rollout": (ROLLOUT, 2, 2000, 0),
}
"""A resource, its scheduled pods, and their requests in millicores and MiB."""


@pytest.mark.parametrize("name", SIZES)
@pytest.mark.usefixtures("without_fixes")
def test_custom_resources_expand_to_expected_pod_counts_and_requests(ask, name):
    report = ask(SIMULATE, cluster=CLUSTER, release=SIZES[name][0])[1]
    assert totals(report) == SIZES[name][1:]
    assert not {"unknown-fields", "kinds-not-evaluated", "custom-fields-ignored", "custom-rollout"} & {
        *caveats(report)
    }


@pytest.mark.parametrize("name", WITH_CLAIMS)
@pytest.mark.parametrize("command", ["simulate -f", "explain", "gate gate.json -f"])
def test_generated_pvcs_need_a_storage_class(ask, name, command):
    files = {"cluster": NODES, "release": SIZES[name][0], "gate": scenario({"schedulable": "manifests"})}
    assert ask(f"{command} release.json -c cluster.json", **files)[0] == 1


def test_argo_rollout_workload_ref_uses_the_deployment_template(ask):
    deployment = custom("apps", "Deployment", replicas=0, selector={"matchLabels": {"app": "x"}}, template=TEMPLATE)
    rollout = custom("argoproj.io", "Rollout", replicas=6, workloadRef={"kind": "Deployment", "name": "x"})
    assert totals(ask(SIMULATE, cluster=CLUSTER, release=[rollout, deployment])[1]) == (6, 6000, 0)
    assert totals(ask(SIMULATE, cluster=[*CLUSTER, deployment], release=rollout)[1]) == (6, 6000, 0)
    with pytest.raises(cli.NoAnswerError, match="Deployment/x not found"):
        ask(SIMULATE, cluster=CLUSTER)


@pytest.mark.parametrize(
    ("name", "running", "owner", "has_caveat"),
    [
        ("rollout", "x-abc", "Rollout/x", False),
        ("postgres", "x-1", "Cluster/x", False),
        ("postgres", "x-7", "Cluster/x", False),
        ("postgres", "renamed", "Cluster/x", True),
        ("alertmanager", "alertmanager-x-0", "StatefulSet/alertmanager-x", False),
        ("leader claims", "x-0-1", "StatefulSet/x-0", False),
    ],
)
def test_applying_a_custom_resource_replaces_its_running_pods(ask, name, running, owner, has_caveat):
    reference = dict(zip(("kind", "name"), owner.split("/"), strict=True))
    report = ask(SIMULATE, cluster=[*CLUSTER, pod(running, "a", cpu="5", owner=reference)], release=SIZES[name][0])[1]
    pods, cpu, memory = SIZES[name][1:]
    kept_cpu = 5000 * pods if name == "alertmanager" else 0  # its manifest sets no CPU request
    assert totals(report) == (pods, cpu + kept_cpu, memory)
    assert ("custom-rollout" in caveats(report)) is has_caveat


@pytest.mark.parametrize(
    "resource",
    [
        spark({"kubernetes.executor.podTemplateFile": "/pod.yaml"}),
        postgres(plugins=[{"name": "backup"}]),
        prometheus(hostNetwork=True),
        prometheus() | {"metadata": {"name": "x", "labels": {"kueue.x-k8s.io/queue-name": "q"}}},
    ],
)
def test_unsimulated_custom_resource_field_is_a_caveat(ask, resource):
    assert "custom-fields-ignored" in caveats(ask(SIMULATE, cluster=CLUSTER, release=resource)[1])


@pytest.mark.parametrize("command", ["simulate", "gate gate.json", "capacity", "plan --catalogue types.json"])
def test_headline_mentions_uncounted_custom_resources(ask, command):
    release = [pod("web", cpu="9"), custom("example.com", "Fleet")]
    ask(SIMULATE, cluster=CLUSTER, release=release, gate=scenario({"maxPending": 0}), types=catalogue("a"))
    assert "not counted" in cli.run(*command.split(), "-c", "cluster.json", "-f", "release.json", "-q").stdout


@pytest.mark.parametrize("name", ["ray autoscaler", "spark minimum", "knative zero"])
def test_replicas_max_with_an_operator_autoscaler_is_a_caveat(ask, name):
    report = ask(f"{SIMULATE} --replicas max", cluster=CLUSTER, release=SIZES[name][0])[1]
    assert any("own autoscaler" in c["message"] for c in report["cluster"]["caveats"] if c["weight"] != "note")


@pytest.mark.slow("alertmanager", "clone set", "job set exclusive", "spark conf")
@pytest.mark.parametrize("name", SIZES)
def test_wrong_field_types_in_custom_resources_are_input_errors(name):
    rejected = 0
    for document in damaged(SIZES[name][0]):
        try:
            load_manifests(["-"], stdin=io.BytesIO(json.dumps(document).encode()))
        except KschedError:
            rejected += 1
    assert rejected


@pytest.mark.parametrize(
    ("resource", "owner", "label"),
    [
        (knative(), "ReplicaSet/{}-00001-deployment-5d8f", "serving.knative.dev/service"),
        (spark(), "Pod/{}-driver", "sparkoperator.k8s.io/app-name"),
        (custom("ray.io", "RayJob", rayClusterSpec=ray()), "RayCluster/{}-raycluster-b7k2x", "app"),
        (custom("ray.io", "RayService", rayClusterConfig=ray()), "RayCluster/{}-b7k2x", "app"),
    ],
)
@pytest.mark.parametrize(
    ("name", "namespace", "has_caveat"),
    [("x", "default", True), ("x-y", "default", False), ("x", "other", False)],
)
def test_old_operator_pods_that_are_not_replaced_are_a_caveat(
    ask, resource, owner, label, name, namespace, has_caveat
):
    reference = dict(zip(("kind", "name"), owner.format(name).split("/"), strict=True))
    old = pod("old", "a", owner=reference, labels={label: name}, namespace=namespace)
    report = ask(SIMULATE, cluster=[*CLUSTER, old], release=resource)[1]
    assert ("custom-rollout" in caveats(report)) is has_caveat
