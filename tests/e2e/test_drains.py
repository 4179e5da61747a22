"""`kschedctl drain` against `kubectl drain`. Every pod starts on node a1."""

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m
from tests.support.node_agents import UNREADY_IMAGE

WEB = m.deployment("web", 2, m.pod_spec(1000))


def start(cluster, *objects, spare_cpu=4000):
    cluster.add_nodes("a1")
    cluster.apply(*objects)
    cluster.add_nodes("b1", cpu=spare_cpu)


def drain(cluster, outcome, *flags):
    prediction = cluster.snapshot().predict("drain", "a1", *flags)
    assert cluster.drain("a1", flags=flags) == outcome
    return prediction


def test_pods_move_and_the_daemon_set_pod_stays(cluster):
    start(cluster, WEB, m.workload("DaemonSet", "agent", m.pod_spec(100)))
    cluster.add_nodes("c1", tainted=True)
    prediction = drain(cluster, "drained")
    cluster.expect(web=Pods(running=2), agent=Pods(running=2))
    assert cluster.nodes_of("web") == ["b1", "b1"]
    prediction.check(passed=True, pending=0)
    prediction.check_nodes("web", ["b1", "b1"])


def test_drain_leaves_pod_pending_if_replacement_does_not_fit(cluster):
    start(cluster, WEB, spare_cpu=1500)
    prediction = drain(cluster, "drained")
    cluster.expect(web=Pods(running=1, pending=1))
    prediction.check(passed=False, pending=1)


def test_pdb_allows_one_eviction_at_a_time(cluster):
    start(cluster, WEB, m.pdb("web", maxUnavailable=1))
    prediction = drain(cluster, "drained")
    cluster.expect(web=Pods(running=2))
    prediction.check(passed=True, pending=0)
    prediction.check_nodes("web", cluster.nodes_of("web"))


@pytest.mark.smoke
def test_pdb_blocks_while_a_replacement_is_pending(cluster):
    start(cluster, WEB, m.pdb("web", maxUnavailable=1), spare_cpu=500)
    prediction = drain(cluster, "blocked")
    cluster.expect(web=Pods(running=1, pending=1))
    prediction.check(passed=False, pending=1)


@pytest.mark.parametrize(
    "rule", [{"minAvailable": 2}, {"minAvailable": "51%"}, {}], ids=["all", "rounded-up", "no-rule"]
)
def test_pdb_with_zero_allowed_disruptions_blocks_drain(cluster, rule):
    start(cluster, WEB, m.pdb("web", **rule))
    prediction = drain(cluster, "blocked")
    assert cluster.nodes_of("web") == ["a1", "a1"]
    prediction.check(passed=False, pending=0)


def test_pdb_that_fails_to_sync_blocks_drain(cluster):
    """maxUnavailable needs the scale subresource, which a Job lacks, so the PDB fails to sync."""
    template = {"metadata": {"labels": {"app": "batch"}}, "spec": m.pod_spec(500, restartPolicy="Never")}
    start(
        cluster,
        m.manifest("batch/v1", "Job", "batch", m.NAMESPACE, spec={"parallelism": 2, "template": template}),
    )
    cluster.expect(batch=Pods(running=2))
    cluster.apply(m.pdb("batch", maxUnavailable=1))
    status = cluster.kubectl("get", "pdb/batch", "-o=jsonpath={.status.expectedPods} {.status.conditions[0].reason}")
    assert status == "0 SyncFailed"
    prediction = cluster.snapshot().with_old_jobs().predict("drain", "a1")
    assert cluster.drain("a1") == "blocked"
    prediction.check(passed=False, pending=0)


def test_pod_selected_by_two_pdbs_cannot_be_evicted(cluster):
    # A pod event resyncs only one of the pod's PDBs, so the pods must be ready before the PDBs exist.
    start(cluster, WEB)
    cluster.expect(web=Pods(running=2))
    cluster.apply(m.pdb("web", maxUnavailable=2), m.pdb("web", "second", maxUnavailable=2))
    prediction = drain(cluster, "failed")
    assert cluster.nodes_of("web") == ["a1", "a1"]
    prediction.check(passed=False, pending=0)


@pytest.mark.parametrize(("policy", "outcome"), [("IfHealthyBudget", "blocked"), ("AlwaysAllow", "drained")])
def test_unhealthy_pod_eviction_policy_decides_if_unready_pods_drain(cluster, policy, outcome):
    web = m.deployment("web", 2, m.pod_spec(1000, image=UNREADY_IMAGE))
    start(cluster, web, m.pdb("web", minAvailable=1, unhealthyPodEvictionPolicy=policy))
    cluster.exceed_progress_deadline("web")
    prediction = drain(cluster, outcome)
    cluster.expect(web=Pods(running=2))
    prediction.check(passed=outcome == "drained", pending=0)


def test_bare_pod_needs_force(cluster):
    start(cluster, WEB, m.pod("debug", m.pod_spec(100)))
    without_force = drain(cluster, "failed")
    cluster.expect(web=Pods(running=2), debug=Pods(running=1))
    with_force = drain(cluster, "drained", "--force")
    cluster.expect(web=Pods(running=2))
    without_force.check(passed=False)
    with_force.check(passed=True, pending=0)


@pytest.mark.parametrize(
    ("flag", "workload"),
    [
        ("--delete-emptydir-data", m.deployment("web", 1, m.pod_spec(100, volumes=[{"name": "a", "emptyDir": {}}]))),
        ("--ignore-daemonsets", m.workload("DaemonSet", "agent", m.pod_spec(100))),
    ],
)
def test_drain_fails_without_a_flag_that_a_pod_needs(cluster, flag, workload):
    start(cluster, workload)
    without_flag = drain(cluster, "failed", f"{flag}=false")
    with_flag = drain(cluster, "drained", flag)
    without_flag.check(passed=False)
    with_flag.check(passed=True, pending=0)


def test_pod_selector_skips_the_protected_pod(cluster):
    start(cluster, WEB, m.deployment("api", 1, m.pod_spec(1000)), m.pdb("api", minAvailable=1))
    prediction = drain(cluster, "drained", "--pod-selector", "app=web")
    cluster.expect(web=Pods(running=2), api=Pods(running=1))
    assert (cluster.nodes_of("web"), cluster.nodes_of("api")) == (["b1", "b1"], ["a1"])
    prediction.check(passed=True, pending=0)
    prediction.check_nodes("web", ["b1", "b1"])
    prediction.check_nodes("api", [])


def test_disable_eviction_bypasses_the_pdb(cluster):
    start(cluster, WEB, m.pdb("web", minAvailable=2))
    prediction = drain(cluster, "drained", "--disable-eviction")
    cluster.expect(web=Pods(running=2))
    prediction.check(passed=True, pending=0)
    prediction.check_nodes("web", cluster.nodes_of("web"))


def test_already_pending_pod_does_not_fail_the_drain(cluster):
    start(cluster, WEB, m.deployment("stuck", 1, m.pod_spec(100, nodeSelector={"pool": "retired"})))
    prediction = drain(cluster, "drained")
    cluster.expect(web=Pods(running=2), stuck=Pods(pending=1))
    prediction.check(passed=True)
