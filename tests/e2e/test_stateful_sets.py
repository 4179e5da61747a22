"""StatefulSets with zonal volumes."""

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m


def start(cluster, replicas=1, cpu=1000, **fields):
    """Provision the volumes in zone a, then add a node in zone b."""
    cluster.add_nodes("a1")
    cluster.apply(m.storage_class(), m.stateful_set("db", replicas, m.pod_spec(cpu), zonal=True, **fields))
    cluster.expect(db=Pods(running=replicas))
    cluster.add_nodes("b1")


def scale(cluster, replicas):
    prediction = cluster.snapshot().predict("simulate", "--scale", f"{cluster.namespace}/statefulset/db={replicas}")
    cluster.kubectl("scale", "statefulset/db", f"--replicas={replicas}")
    return prediction


def test_drained_replica_is_rescheduled_in_its_volume_zone(cluster):
    start(cluster)
    cluster.add_nodes("a2", cpu=1500)
    prediction = cluster.snapshot().predict("drain", "a1")
    assert cluster.drain("a1") == "drained"
    cluster.expect(db=Pods(running=1))
    assert cluster.nodes_of("db") == ["a2"]
    prediction.check(passed=True, pending=0)
    prediction.check_nodes("db", ["a2"])


def test_drained_replicas_stay_pending_without_node_in_volume_zone(cluster):
    # With OrderedReady, the number of pending pods would depend on which eviction finishes first.
    start(cluster, replicas=2, podManagementPolicy="Parallel")
    prediction = cluster.snapshot().predict("drain", "a1")
    assert cluster.drain("a1") == "drained"
    cluster.expect(db=Pods(pending=2))
    prediction.check(passed=False, pending=2)


@pytest.mark.parametrize(("policy", "pending"), [("OrderedReady", 1), ("Parallel", 2)])
def test_pending_count_past_capacity_follows_pod_management_policy(cluster, policy, pending):
    start(cluster, cpu=3000, podManagementPolicy=policy)
    prediction = scale(cluster, 4)
    cluster.expect(db=Pods(running=2, pending=pending))
    prediction.check(passed=False, pending=pending)


def test_retained_pvc_pins_a_new_replica_to_its_zone(cluster):
    start(cluster, replicas=2)
    cluster.kubectl("scale", "statefulset/db", "--replicas=1")
    cluster.kubectl("cordon", "a1")
    cluster.expect(db=Pods(running=1))
    prediction = scale(cluster, 2)
    cluster.expect(db=Pods(running=1, pending=1))
    prediction.check(passed=False, pending=1)
