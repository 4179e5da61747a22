"""Objects that the API server rejects: applied manifests, generated PVCs and replacement pods."""

import re

import pytest

from tests.e2e.cluster import Pods, expect_event
from tests.e2e.convergence import POD_PATH
from tests.support import manifests as m
from tests.support import server_cases as r
from tests.support.node_agents import condition


@pytest.fixture(autouse=True)
def first_node(cluster):
    cluster.add_nodes("a1")


@pytest.mark.parametrize("case", r.APPLIES)
def test_predicts_whether_kubectl_apply_is_rejected(cluster, case):
    live, applied, rejected = r.APPLIES[case]
    cluster.apply(*live)
    path = cluster.write(*applied, m.pod("extra", r.SPEC))
    prediction = cluster.snapshot().predict("simulate", "-f", path)
    if rejected:
        with pytest.raises(RuntimeError, match=r"is invalid|is forbidden|cannot unmarshal"):
            cluster.kubectl("apply", "-f", path)
    else:
        cluster.kubectl("apply", "-f", path)
    prediction.check_caveat("apply-rejected", expected=rejected)


def test_predicts_rejection_for_missing_namespace(cluster):
    path = cluster.write(m.deployment("web", 1, r.SPEC) | {"metadata": {"name": "web"}})
    prediction = cluster.snapshot().predict("simulate", "-f", path, "-n", "typo")
    with pytest.raises(RuntimeError, match='"typo" not found'):
        cluster.kubectl("apply", "-f", path, "-n", "typo")
    prediction.check_caveat("namespace-missing")


@pytest.mark.parametrize("level", ["baseline", "restricted"])
def test_predicts_pod_security_admission_rejections(cluster, level):
    cluster.kubectl("label", "namespace", cluster.namespace, f"pod-security.kubernetes.io/enforce={level}")
    snapshot = cluster.snapshot()
    path = f"{POD_PATH.format(cluster.namespace)}?dryRun=All"
    for strictest, specs in r.SECURITY_LEVELS.items():
        for spec in specs:
            response = cluster.plane.request("POST", path, m.pod("web", spec, None), allow=(403,))
            rejected = "violates PodSecurity" in response.text
            assert rejected == (strictest not in (level, "restricted")), spec
            prediction = snapshot.predict("simulate", "-f", cluster.write(m.deployment("web", 1, spec)))
            prediction.check_caveat("pod-security", expected=rejected)


@pytest.mark.parametrize("hard", r.STORAGE_QUOTAS, ids=["count", "size", "class"])
def test_storage_quota_limits_a_stateful_set(cluster, hard):
    cluster.apply(m.storage_class(), m.stateful_set("db", 1, r.SPEC, zonal=True))
    cluster.apply(m.quota(hard))
    snapshot = cluster.snapshot()
    scale = snapshot.predict("simulate", "--scale", f"{cluster.namespace}/statefulset/db=3")
    capacity = snapshot.predict("capacity", "statefulset/db", "-n", cluster.namespace)
    cluster.kubectl("scale", "statefulset/db", "--replicas=3")
    expect_event(cluster, "exceeded quota")
    cluster.expect(db=Pods(running=2))
    scale.check(passed=False, pending=0)
    scale.compare("new pods", scale.report["placed"], 1)
    capacity.compare("additional replicas", capacity.report["sets"], 1)


@pytest.mark.parametrize(
    ("policy", "message", "pending"),
    [
        pytest.param(m.quota({"persistentvolumeclaims": "1"}), "exceeded quota", 1, id="ephemeral-volume"),
        pytest.param(m.quota({"count/replicasets.apps": "1"}), "exceeded quota", 0, id="replica-sets"),
        pytest.param(r.limit_range("PersistentVolumeClaim", min={"storage": "2Gi"}), "minimum", 1, id="size"),
    ],
)
def test_quota_or_limit_range_blocks_a_rollout(cluster, policy, message, pending):
    volumes = {"volumes": [m.EPHEMERAL_VOLUME]}
    cluster.apply(m.storage_class(), m.deployment("web", 1, r.SPEC | volumes))
    cluster.expect(web=Pods(running=1))
    cluster.apply(policy)
    path = cluster.write(m.deployment("web", 1, r.NEW_SPEC | volumes))
    prediction = cluster.snapshot().predict("simulate", "-f", path)
    cluster.kubectl("apply", "-f", path)
    expect_event(cluster, message)
    assert len(cluster.pods()) == 1 + pending
    prediction.check(passed=False)


def test_max_limit_request_ratio_error_matches_api_server(cluster):
    cluster.apply(r.limit_range(maxLimitRequestRatio={"cpu": "1.5"}))
    path = cluster.write(m.pod("web", r.with_resources(requests={"cpu": "1"}, limits={"cpu": "2"})))
    message = r"cpu max limit to request ratio per Container is 1500m, but provided ratio is 2\.000000"
    with pytest.raises(RuntimeError, match=message):
        cluster.kubectl("apply", "-f", path)
    prediction = cluster.snapshot().predict("simulate", "-f", path)
    prediction.check(passed=False)
    assert re.search(message, prediction.result.stdout)


@pytest.mark.parametrize("hard", [{"hugepages-2Mi": "2Mi"}, {"limits.cpu": "2"}], ids=["huge-pages", "overhead"])
def test_quota_counts_huge_pages_and_runtime_class_overhead(cluster, hard):
    fields = {"handler": "kata", "overhead": {"podFixed": {"cpu": "250m"}}}
    cluster.apply(m.quota(hard), m.manifest("node.k8s.io/v1", "RuntimeClass", "kata", **fields))
    spec = r.with_resources(limits={"cpu": "2", "hugepages-2Mi": "4Mi"}) | {"runtimeClassName": "kata"}
    path = cluster.write(m.pod("web", spec))
    prediction = cluster.snapshot().predict("simulate", "-f", path)
    with pytest.raises(RuntimeError, match="exceeded quota"):
        cluster.kubectl("apply", "-f", path)
    prediction.check(passed=False, pending=0)


def drain_fails(cluster, event, **pods):
    cluster.add_nodes("b1", cpu=2000)
    prediction = cluster.snapshot().predict("drain", "a1")
    assert cluster.drain("a1") == "drained"
    expect_event(cluster, event)
    cluster.expect(**pods)
    prediction.check(passed=False)


def test_drain_fails_if_priority_class_was_deleted(cluster):
    cluster.apply(m.priority_class("high", 1), m.deployment("web", 1, r.SPEC | {"priorityClassName": "high"}))
    cluster.expect(web=Pods(running=1))
    cluster.kubectl("delete", "priorityclass", "high")
    drain_fails(cluster, "no PriorityClass")


def test_drain_fails_if_replacement_violates_new_limit_range(cluster):
    cluster.apply(m.deployment("web", 1, m.pod_spec(1000)))
    cluster.apply(r.limit_range(default={"cpu": "500m"}))
    drain_fails(cluster, "must be less than or equal to cpu limit")


def test_replacement_pod_gets_current_limit_range_default(cluster):
    cluster.apply(r.limit_range(defaultRequest={"cpu": "1"}))
    cluster.apply(m.deployment("web", 1, r.with_resources()))
    cluster.apply(r.limit_range(defaultRequest={"cpu": "3"}))
    drain_fails(cluster, "Insufficient cpu", web=Pods(pending=1))


@pytest.mark.parametrize("case", r.EVICTED_JOBS)
def test_eviction_counts_toward_job_backoff_limit(cluster, case):
    fields, fails = r.EVICTED_JOBS[case]
    cluster.apply(r.job(**fields))
    cluster.expect(batch=Pods(running=1))
    cluster.add_nodes("b1")
    prediction = cluster.snapshot().with_old_jobs().predict("drain", "a1")
    assert cluster.drain("a1") == "drained"
    if fails:
        path = f"/apis/batch/v1/namespaces/{cluster.namespace}/jobs"
        cluster.wait("the Job to fail", lambda: condition(cluster.plane.items(path)[0], "Failed"))
    else:
        cluster.wait("the replacement", lambda: cluster.nodes_of("batch") == ["b1"])
    prediction.check_caveat("job-fails", expected=fails)


@pytest.mark.parametrize(
    "policy",
    [r.limit_range("Pod", max={"cpu": "1"}), m.quota({"count/deployments.apps": "0"})],
    ids=["pod-level-limit", "exceeded-unrelated-quota"],
)
def test_replacement_is_admitted_under_satisfied_or_unrelated_policy(cluster, policy):
    cluster.apply(m.deployment("web", 1, r.SPEC | {"resources": {"limits": {"cpu": "1"}}}))
    cluster.apply(policy)
    cluster.add_nodes("b1")
    prediction = cluster.snapshot().predict("drain", "a1")
    assert cluster.drain("a1") == "drained"
    cluster.expect(web=Pods(running=1))
    prediction.check(passed=True)


def test_drain_warns_if_runtime_class_was_deleted(cluster):
    cluster.apply(m.manifest("node.k8s.io/v1", "RuntimeClass", "kata", handler="kata"))
    cluster.apply(m.deployment("web", 1, r.SPEC | {"runtimeClassName": "kata"}))
    cluster.kubectl("delete", "runtimeclass", "kata")
    cluster.add_nodes("b1")
    prediction = cluster.snapshot().predict("drain", "a1")
    assert cluster.drain("a1") == "drained"
    expect_event(cluster, "RuntimeClass")
    prediction.check_caveat("runtime-class-missing")
