"""ResourceQuotas limit new replicas and replacement pods."""

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m


def start(cluster, hard):
    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", 2, m.pod_spec(1000)))
    cluster.apply(m.quota(hard))
    cluster.add_nodes("b1")
    return cluster.snapshot()


def test_quota_limits_scaling(cluster):
    prediction = start(cluster, {"pods": "3"}).predict("simulate", "--scale", f"{cluster.namespace}/deployment/web=5")
    cluster.kubectl("scale", "deployment/web", "--replicas=5")
    cluster.expect(web=Pods(running=3))
    prediction.check(passed=False, pending=0)
    prediction.compare("new pods", prediction.report["placed"], 1)


@pytest.mark.parametrize(
    ("cpu", "pods"), [("4500m", Pods(running=4)), ("20", Pods(running=8, pending=1))], ids=["quota", "nodes"]
)
def test_capacity_is_limited_by_quota_or_nodes(cluster, cpu, pods):
    prediction = start(cluster, {"requests.cpu": cpu}).predict("capacity", "deployment/web", "-n", cluster.namespace)
    cluster.kubectl("scale", "deployment/web", "--replicas=9")
    cluster.expect(web=pods)
    prediction.compare("additional replicas", prediction.report["sets"], pods.running - 2)


@pytest.mark.parametrize("limit", [2, 1], ids=["full", "exceeded"])
def test_drain_passes_with_full_quota_and_fails_with_exceeded_quota(cluster, limit):
    snapshot = start(cluster, {"pods": str(limit)})
    drain = snapshot.predict("drain", "a1")
    drainable = snapshot.gate({"drainable": "a1"})
    assert cluster.drain("a1") == "drained"
    cluster.expect(web=Pods(running=limit))
    drain.check(passed=limit == 2, pending=0)
    drain.check_nodes("web", cluster.nodes_of("web"))
    drainable.check(passed=limit == 2)
