"""A live read lists PodMetrics once, and does without them if that fails."""

import pytest

from kschedctl.live import usage as live_usage
from kschedctl.objects.pod import Pod
from tests.support import manifests as m
from tests.support.live.server import PODS, Reply, items, status, take
from tests.support.running_workloads import running
from tests.support.usage import container, deployment, pod_metrics

METRICS = "/apis/metrics.k8s.io/v1beta1/pods"
SHOP_METRICS = "/apis/metrics.k8s.io/v1beta1/namespaces/shop/pods"
POD = running(deployment("api", 1), "api-1", {"containers": [container()]}, "a1")
SAMPLES = items("PodMetrics", pod_metrics(POD, main=(120, 700)), pod_metrics(m.pod("gone", {}), main=(1, 1)))
FORBIDDEN = status(403, "Forbidden", "pods.metrics.k8s.io is forbidden")


@pytest.fixture(autouse=True)
def cluster_with_metrics_api(server):
    groups = [{"name": "metrics.k8s.io", "versions": [{"version": "v1beta1"}]}]
    server.always("/apis", Reply(200, {"groups": groups}))
    for path in (PODS, "/api/v1/namespaces/shop/pods"):
        server.always(path, items("Pod", POD))


@pytest.fixture
def patient(monkeypatch):
    """Wait for a response however slow the machine is."""
    monkeypatch.setattr(live_usage, "METRICS_WAIT_SECONDS", 60)


def sampled(snapshot):
    return {name: sample.amounts("cpu") for _, name, sample in snapshot.usage.entries()}


def test_samples_of_the_listed_pods_are_kept(admin, server, patient):
    server.always(METRICS, SAMPLES)

    assert sampled(take(admin)) == {"api-1": {"main": 120}}
    assert server.paths(METRICS) == [{}]


@pytest.mark.parametrize("only_namespace", [False, True])
def test_role_for_one_namespace_gets_its_samples(admin, server, patient, only_namespace):
    server.always(METRICS, FORBIDDEN)
    server.always(SHOP_METRICS, SAMPLES)

    assert sampled(take(admin, namespace="shop", only_namespace=only_namespace)) == {"api-1": {"main": 120}}
    assert len(server.paths(METRICS)) == (0 if only_namespace else 1)


def test_failure_is_not_retried_and_leaves_no_trace(admin, server, patient):
    failures = [
        FORBIDDEN,
        Reply(404, b"404 page not found"),
        Reply(503, b"service unavailable"),
        Reply(429, {}),
        Reply(401, {}),
        Reply(200, b"<html>"),
        Reply(200, SAMPLES.body, cut=True),
        items("PodMetrics"),
        items("PodMetrics", {"containers": 1}),
    ]
    server.plan(METRICS, SAMPLES, *failures)
    healthy = take(admin)

    for count, _ in enumerate(failures, 2):
        snapshot = take(admin)
        assert (snapshot.header, snapshot.objects, sampled(snapshot)) == (healthy.header, healthy.objects, {})
        assert len(server.paths(METRICS)) == count


def test_read_ends_while_the_metrics_api_hangs(admin, server, monkeypatch):
    monkeypatch.setattr(live_usage, "METRICS_WAIT_SECONDS", 0)
    server.hang(METRICS)

    snapshot = take(admin)

    assert Pod in map(type, snapshot.objects)
    assert not snapshot.usage


def test_cluster_without_the_api_is_not_asked(admin, server):
    server.always("/apis", Reply(200, {"groups": [{"name": "apps", "versions": [{"version": "v1"}]}]}))

    assert not take(admin).usage
    assert server.paths(METRICS) == []
