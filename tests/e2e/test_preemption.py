"""Preemption: the node, the victims, and what happens to their replacements."""

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m


@pytest.fixture(autouse=True)
def full_nodes(cluster):
    """Run `batch` (priority 0) on a1 and `web` (priority 100) on b1."""
    cluster.add_nodes("a1")
    cluster.apply(
        m.priority_class("medium", 100),
        m.priority_class("high", 1000),
        m.priority_class("patient", 1000, preemptionPolicy="Never"),
        m.deployment("batch", 1, m.pod_spec(2500)),
    )
    cluster.add_nodes("b1")
    cluster.apply(m.deployment("web", 1, m.pod_spec(3000, priorityClassName="medium")))


def create_urgent_pod(cluster, priority_class="high"):
    path = cluster.write(m.pod("urgent", m.pod_spec(3500, priorityClassName=priority_class)))
    snapshot = cluster.snapshot()
    predictions = snapshot.predict("preempt", path), snapshot.predict("simulate", "-f", path)
    cluster.kubectl("create", "-f", path)
    return predictions


def pod_names(cluster):
    return {pod["metadata"]["name"] for pod in cluster.pods()}


def test_lowest_priority_pod_is_preempted(cluster):
    before = pod_names(cluster)
    preempt, simulate = create_urgent_pod(cluster)
    cluster.expect(urgent=Pods(running=1), web=Pods(running=1), batch=Pods(pending=1))
    preempt.check(passed=True)
    preempt.compare("node", [preempt.report["nominatedNode"]], cluster.nodes_of("urgent"))
    preempt.compare("victims", {pod["name"] for pod in preempt.report["victims"]}, before - pod_names(cluster))
    simulate.check(passed=False, pending=1)


def test_victim_moves_to_a_smaller_node(cluster):
    cluster.add_nodes("c1", cpu=3000)
    preempt, simulate = create_urgent_pod(cluster)
    cluster.expect(urgent=Pods(running=1), web=Pods(running=1), batch=Pods(running=1))
    assert cluster.nodes_of("batch") == ["c1"]
    preempt.compare("new node", [pod["node"] for pod in preempt.report["aftermath"]["victims"]], ["c1"])
    simulate.check(passed=True, pending=0)
    simulate.check_nodes("batch", ["c1"])


def test_pdb_steers_preemption_to_another_node(cluster):
    cluster.add_nodes("c1", cpu=3000)
    cluster.apply(m.pdb("batch", minAvailable=1))
    preempt, simulate = create_urgent_pod(cluster)
    cluster.expect(urgent=Pods(running=1), web=Pods(running=1), batch=Pods(running=1))
    assert (cluster.nodes_of("urgent"), cluster.nodes_of("web")) == (["b1"], ["c1"])
    preempt.compare("node", preempt.report["nominatedNode"], "b1")
    simulate.check(passed=True, pending=0)
    simulate.check_nodes("web", ["c1"])


def test_pod_with_preemption_policy_never_stays_pending(cluster):
    preempt, simulate = create_urgent_pod(cluster, "patient")
    cluster.expect(urgent=Pods(pending=1), web=Pods(running=1), batch=Pods(running=1))
    preempt.check(passed=False)
    simulate.check(passed=False, pending=1)


def test_replacement_of_a_drained_pod_preempts(cluster):
    prediction = cluster.snapshot().predict("drain", "b1")
    assert cluster.drain("b1") == "drained"
    cluster.expect(web=Pods(running=1), batch=Pods(pending=1))
    prediction.check(passed=False, pending=1)
    prediction.check_nodes("web", cluster.nodes_of("web"))
