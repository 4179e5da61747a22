"""Snapshots that were taken during a rollout, or while a quota kept pods from being created."""

from functools import partial

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m


@pytest.mark.parametrize("change", [{"image": "example.com/app:2"}, {"env": {"A": "b"}}], ids=["image", "env"])
@pytest.mark.parametrize("pending", [0, 1], ids=["quota", "nodes"])
def test_reapplying_stuck_rollout_is_still_predicted_to_fail(cluster, change, pending):
    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", 2, m.pod_spec(1500)))
    cluster.apply(m.quota({"pods": str(2 + pending)}))
    updated = m.deployment("web", 2, m.pod_spec(1500, **change))
    cluster.apply(updated)
    prediction = cluster.snapshot().predict("simulate", "-f", cluster.write(updated))
    cluster.apply(updated)
    cluster.expect(web=Pods(running=2, pending=pending))
    prediction.check(passed=False, pending=pending)


@pytest.mark.parametrize("kind", [m.deployment, m.stateful_set])
@pytest.mark.parametrize("cpu", [4000, 8000])
def test_new_node_resumes_a_rollout(cluster, kind, cpu):
    cluster.add_nodes("a1", cpu=2000)
    cluster.apply(kind("web", 2, m.pod_spec(500)))
    updated = kind("web", 2, m.pod_spec(3000))
    stuck = cpu == 4000
    cluster.apply(updated)
    snapshot = cluster.snapshot()
    node = m.node("b1", "b", cpu)
    alone = snapshot.predict("simulate", "-f", cluster.write(node))
    applied = snapshot.predict("simulate", "-f", cluster.write(node, updated))
    cluster.add_nodes("b1", cpu=cpu)
    cluster.settle(lambda: cluster.nodes_of("web").count("b1") == 2 - stuck)
    cluster.expect(web=Pods(running=2 - (stuck and kind is m.stateful_set), pending=stuck))
    applied.check(passed=not stuck, pending=stuck)
    alone.check(passed=not stuck, pending=stuck)


@pytest.mark.parametrize(
    ("kind", "held"),
    [("StatefulSet", {"rollingUpdate": {"partition": 1}}), ("DaemonSet", {"type": "OnDelete"})],
    ids=["partition", "on-delete"],
)
def test_new_strategy_resumes_a_rollout(cluster, kind, held):
    def web(cpu, strategy):
        fields = {"replicas": 2} if kind == "StatefulSet" else {}
        return m.workload(kind, "web", m.pod_spec(cpu), updateStrategy=strategy, **fields)

    cluster.add_nodes("a1", cpu=2000)
    cluster.apply(web(500, held))
    cluster.apply(web(3000, held))
    cluster.add_nodes("b1")
    cluster.settle(lambda: cluster.nodes_of("web") == ["a1", "b1"])
    resumed = web(3000, {"type": "RollingUpdate"})
    prediction = cluster.snapshot().predict("simulate", "-f", cluster.write(resumed))
    cluster.apply(resumed)
    cluster.expect(web=Pods(running=1, pending=1))
    prediction.check(passed=False, pending=1)


def test_raised_quota_releases_missing_pods(cluster):
    cluster.add_nodes("a1")
    cluster.apply(m.quota({"pods": "1"}))
    cluster.apply(m.deployment("web", 2, m.pod_spec(3000)))
    raised = m.quota({"pods": "2"})
    prediction = cluster.snapshot().predict("simulate", "-f", cluster.write(raised))
    cluster.apply(raised)
    cluster.expect(web=Pods(running=1, pending=1))
    prediction.check(passed=False, pending=1)


@pytest.mark.parametrize("kind", [m.deployment, partial(m.stateful_set, podManagementPolicy="Parallel")])
def test_rollback_needs_no_free_capacity(cluster, kind):
    cluster.add_nodes("a1")
    original = kind("web", 2, m.pod_spec(2000))
    cluster.apply(original)
    cluster.apply(kind("web", 2, m.pod_spec(3000)))
    prediction = cluster.snapshot().predict("simulate", "-f", cluster.write(original))
    cluster.apply(original)
    cluster.expect(web=Pods(running=2))
    prediction.check(passed=True, pending=0)
