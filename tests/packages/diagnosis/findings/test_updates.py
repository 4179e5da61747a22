"""Updates that the API server or Kueue refuses, and versions of add-ons, each with a healthy twin."""

from copy import deepcopy

import pytest

from kschedctl.control_plane.kueue.quota_tree import build_queues
from kschedctl.errors import UnsupportedError
from kschedctl.objects.kueue import Cohort, CohortSpec
from kschedctl.objects.meta import ObjectMeta
from kschedctl.products.add_on_versions import KUEUE
from tests.support import cli
from tests.support import manifests as m
from tests.support.findings import BASE, SPEC, YES, live_deployment, outcome
from tests.support.input_files import write_list

REJECTED = 1, {"apply-rejected"}
CLAIMS = {"resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}]}


def container(**fields):
    return {"containers": [SPEC["containers"][0] | fields]}


def variables(**values):
    return [{"name": name, "value": value} for name, value in values.items()]


def stored_pod():
    """Return a bare pod with the API server's defaults, an injected variable and an injected sidecar."""
    spec = container(args=["serve"], env=variables(MODE="a", ROLE="injected"), imagePullPolicy="IfNotPresent")
    spec["containers"].insert(0, {"name": "proxy", "image": "proxy:1"})
    pod = m.pod("tool", spec | {"nodeName": "a1", "dnsPolicy": "ClusterFirst"})
    pod["metadata"]["uid"] = "1"
    return pod


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        pytest.param({"env": variables(MODE="a"), "stdinOnce": False, "image": "app:2"}, YES, id="unchanged"),
        pytest.param({"args": ["debug"]}, REJECTED, id="args"),
        pytest.param({"resources": {"requests": {"cpu": "0.5"}}}, YES, id="spelling"),
        pytest.param({"resources": {"requests": {"cpu": "1"}}}, REJECTED, id="requests"),
        pytest.param({"env": {"MODE": "a"}}, REJECTED, id="map"),
    ],
)
def test_bare_pod_may_change_only_its_image(run_on, fields, expected):
    release = m.pod("tool", container(**{"args": ["serve"], **fields}))
    assert outcome(run_on, "simulate", [*BASE, stored_pod()], [release], "--no-fixes") == expected


def test_redaction_drops_the_digests_and_keeps_the_version(in_tmp_path):
    write_list("c.json", [*BASE, stored_pod(), *kueue("0.19.2")])
    plain, redacted = (cli.run("snapshot", "convert", "c.json", "-o", "-", *flags).stdout for flags in ((), REDACT))
    assert "kschedctlDigests" in plain
    assert "kschedctlDigests" not in redacted
    assert KUEUE.version_in(next(word for word in redacted.split('"') if "/kueue:" in word)) == (0, 19, 2)


REDACT = "--redact", "names"


@pytest.mark.parametrize(
    ("value", "fields", "expected"),
    [(80, {"newerField": [1]}, REJECTED), ("80", {"newerField": [1]}, (2, {"apply-may-fail"})), ("80", {}, YES)],
)
def test_types_are_checked_in_kinds_that_are_not_simulated(run_on, value, fields, expected):
    settings = m.manifest("v1", "ConfigMap", "a", m.NAMESPACE, data={"port": value}, **fields)
    assert outcome(run_on, "simulate", BASE, [settings, m.deployment("api", 1, SPEC)]) == expected


def kueue(version, namespace="kueue-system"):
    controller = live_deployment("kueue", m.pod_spec(1, image=f"registry.k8s.io/kueue/kueue:v{version}"))
    flavor = {"name": "any", "resources": [{"name": name, "nominalQuota": "1Ti"} for name in ("cpu", "memory")]}
    spec = {"namespaceSelector": {}, "resourceGroups": [{"coveredResources": ["cpu", "memory"], "flavors": [flavor]}]}
    group = "kueue.x-k8s.io/v1beta2"
    return [
        m.manifest(group, "ResourceFlavor", "any"),
        m.manifest(group, "ClusterQueue", "all", spec=spec),
        *(m.manifest(group, "LocalQueue", name, m.NAMESPACE, spec={"clusterQueue": "all"}) for name in "ab"),
        *(obj | {"metadata": obj["metadata"] | {"namespace": namespace}} for obj in controller),
    ]


def queued(obj, queue="a", **annotations):
    obj = deepcopy(obj)
    obj["metadata"] |= {"labels": {"kueue.x-k8s.io/queue-name": queue}, "annotations": annotations}
    return obj


@pytest.mark.parametrize(
    ("release", "is_refused"),
    [
        (queued(m.stateful_set("db", 3, SPEC)), True),
        (queued(m.stateful_set("db", 0, SPEC)), False),
        (queued(m.stateful_set("db", 2, m.pod_spec(600))), True),
        (queued(m.stateful_set("db", 2, m.pod_spec(500, image="db:2")), "b"), False),
        (queued(m.deployment("web", 1, SPEC), "b"), True),
        (queued(m.deployment("web", 2, SPEC)), False),
    ],
)
def test_kueue_refuses_updates(run_on, release, is_refused):
    web, *rest = live_deployment()
    without_pods = queued(m.stateful_set("db", 2, SPEC)) | {"status": {"observedGeneration": 1}}
    cluster = [*BASE, *kueue("0.17.8"), without_pods, queued(web), *rest]
    assert ("apply-rejected" in outcome(run_on, "simulate", cluster, [release], "--orders", "1")[1]) == is_refused


@pytest.mark.parametrize(
    ("version", "fields", "annotations", "is_unknown"),
    [
        ("0.19.2", {}, {}, False),
        ("0.20.8", {}, {}, False),
        ("0.21.0", {}, {}, True),
        ("0.17.8", CLAIMS, {}, False),
        ("0.18.0", CLAIMS, {}, True),
        ("0.18.0", {}, {"kueue.x-k8s.io/admission-gated-by": "example.com/a"}, False),
        ("0.19.0", {}, {"kueue.x-k8s.io/admission-gated-by": "example.com/a"}, True),
    ],
)
def test_changed_default_of_kueue_is_unknown_if_it_concerns_the_job(run_on, version, fields, annotations, is_unknown):
    template = {"spec": SPEC | fields | {"restartPolicy": "Never"}}
    job = queued(m.manifest("batch/v1", "Job", "train", m.NAMESPACE, spec={"template": template}), **annotations)
    codes = outcome(run_on, "simulate", [*BASE, *kueue(version)], [job], "--orders", "1")[1]
    assert ("queue-feature-ignored" in codes) == is_unknown


def is_kueue_unknown(run_on, cluster, release):
    _, codes = outcome(run_on, "simulate", [*BASE, *cluster], release, "--orders", "1", "--no-fixes")
    return "queue-feature-ignored" in codes


@pytest.mark.parametrize(
    ("version", "api", "is_unknown"),
    [("0.20.0", "v1beta1", True), ("0.20.0", "v1beta2", False), ("0.19.2", "v1beta1", False)],
)
def test_kueue_stops_serving_an_api_version(run_on, version, api, is_unknown):
    flavor = m.manifest(f"kueue.x-k8s.io/{api}", "ResourceFlavor", "spot")
    assert is_kueue_unknown(run_on, kueue(version), [flavor]) == is_unknown


@pytest.mark.parametrize(
    ("name", "count", "is_labeled", "is_unknown"),
    [
        ("default", 2, False, True),
        ("default", 1, False, False),
        ("default", 2, True, False),
        ("high", 2, False, False),
    ],
)
def test_default_priority_class_of_kueue_matters_if_jobs_compete(run_on, name, count, is_labeled, is_unknown):
    cluster = kueue("0.20.0")
    cluster[1]["spec"]["resourceGroups"][0]["flavors"][0]["resources"][0]["nominalQuota"] = "500m"
    for class_name, value in ((name, 100), ("low", 0)):
        cluster.append(m.manifest("kueue.x-k8s.io/v1beta2", "WorkloadPriorityClass", class_name, value=value))
    spec = {"template": {"spec": SPEC | {"restartPolicy": "Never"}}}
    jobs = [queued(m.manifest("batch/v1", "Job", f"train-{i}", m.NAMESPACE, spec=spec)) for i in range(count)]
    for job in jobs if is_labeled else ():
        job["metadata"]["labels"]["kueue.x-k8s.io/priority-class"] = "low"
    assert is_kueue_unknown(run_on, cluster, jobs) == is_unknown


@pytest.mark.parametrize(("size", "is_unknown"), [(2, False), (3, True)])
def test_kueue_fixes_the_size_of_a_leader_worker_set(run_on, size, is_unknown):
    spec = {"replicas": 1, "leaderWorkerTemplate": {"size": size, "workerTemplate": {"spec": SPEC}}}
    group = queued(m.manifest("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", "llm", m.NAMESPACE, spec=spec))
    live = [m.stateful_set(name, 1, SPEC) for name in ("llm", "llm-0")]
    assert is_kueue_unknown(run_on, [*kueue("0.20.0"), *live], [group]) == is_unknown


@pytest.mark.parametrize("is_queued", [True, False])
def test_kueue_charges_more_for_spark(run_on, is_queued):
    spec = {"type": "Scala", "image": "spark:4", "driver": {"cores": 1}, "executor": {"cores": 1, "instances": 1}}
    spark = m.manifest("sparkoperator.k8s.io/v1beta2", "SparkApplication", "pi", m.NAMESPACE, spec=spec)
    assert is_kueue_unknown(run_on, kueue("0.20.0"), [queued(spark) if is_queued else spark]) == is_queued


def test_long_chain_of_cohorts_is_unsupported():
    cohorts = [
        Cohort(metadata=ObjectMeta(name=f"c{i}"), spec=CohortSpec(parent_name=f"c{i + 1}")) for i in range(2000)
    ]
    assert build_queues((), cohorts[:100], {}) == {}
    with pytest.raises(UnsupportedError):
        build_queues((), cohorts, {})


def test_newer_kueue_does_not_concern_a_workload_without_a_queue(run_on):
    assert outcome(run_on, "simulate", [*BASE, *kueue("0.21.0")], [m.deployment("api", 1, SPEC)]) == YES


@pytest.mark.parametrize(
    ("version", "namespace", "is_unknown"),
    [("0.18.0", m.NAMESPACE, True), ("0.18.0", "queues", False), ("0.14.0", m.NAMESPACE, False)],
)
def test_kueue_may_ignore_a_job_in_its_own_namespace(run_on, version, namespace, is_unknown):
    spec = {"suspend": True, "template": {"spec": SPEC | {"restartPolicy": "Never"}}}
    job = queued(m.manifest("batch/v1", "Job", "train", m.NAMESPACE, spec=spec))
    assert is_kueue_unknown(run_on, kueue(version, namespace), [job]) == is_unknown
