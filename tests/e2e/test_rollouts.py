"""Rollouts of Deployments, DaemonSets and StatefulSets."""

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m
from tests.support.node_agents import pod_path
from tests.support.server_cases import WITH_UNREACHABLE_NODE

NEW_IMAGE = "example.com/app:2"
NO_SURGE = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
SURGE_ONLY = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}


@pytest.fixture(autouse=True)
def two_nodes(cluster):
    cluster.add_nodes("a1", "b1")


def roll_out(cluster, workload, *flags, snapshot=None):
    path = cluster.write(workload)
    prediction = (snapshot or cluster.snapshot()).predict("simulate", "-f", path, *flags)
    cluster.kubectl("apply", "-f", path)
    return prediction


def expect_updated(cluster, count):
    def images():
        return [pod["spec"]["containers"][0]["image"] for pod in cluster.pods() if "nodeName" in pod["spec"]]

    cluster.settle(lambda: images().count(NEW_IMAGE) == count, f"{count} updated pods")


@pytest.mark.parametrize(
    ("cpu", "strategy"),
    [
        pytest.param(1500, {}, id="surge-fits"),
        pytest.param(3000, NO_SURGE, id="no-surge"),
        pytest.param(3000, {"type": "Recreate"}, id="recreate"),
    ],
)
def test_deployment_rolls_out(cluster, cpu, strategy):
    cluster.apply(m.deployment("web", 2, m.pod_spec(cpu), strategy=strategy))
    prediction = roll_out(cluster, m.deployment("web", 2, m.pod_spec(cpu, image=NEW_IMAGE), strategy=strategy))
    expect_updated(cluster, 2)
    cluster.expect(web=Pods(running=2))
    prediction.check(passed=True, pending=0)
    prediction.compare("new pods", prediction.report["placed"], 2)


@pytest.mark.parametrize(
    "flags",
    [
        pytest.param((), id="default", marks=pytest.mark.smoke),
        pytest.param(("--rollout", "rolling"), id="rolling"),
    ],
)
def test_rollout_is_stuck_if_surge_pod_does_not_fit(cluster, flags):
    cluster.apply(m.deployment("web", 2, m.pod_spec(3000)))
    prediction = roll_out(cluster, m.deployment("web", 2, m.pod_spec(3000, image=NEW_IMAGE)), *flags)
    cluster.expect(web=Pods(running=2, pending=1))
    expect_updated(cluster, 0)
    prediction.check(passed=False, pending=1)


def test_rollout_is_stuck_on_anti_affinity_to_old_pods(cluster):
    cluster.apply(m.deployment("web", 2, m.pod_spec(100, **m.one_per_node("web"))))
    prediction = roll_out(cluster, m.deployment("web", 2, m.pod_spec(100, image=NEW_IMAGE, **m.one_per_node("web"))))
    cluster.expect(web=Pods(running=2, pending=1))
    prediction.check(passed=False, pending=1)


def test_quota_rejects_the_surge_pod(cluster):
    cluster.apply(m.deployment("web", 2, m.pod_spec(100)))
    cluster.apply(m.quota({"pods": "2"}))
    prediction = roll_out(cluster, m.deployment("web", 2, m.pod_spec(100, image=NEW_IMAGE)))
    cluster.kubectl("wait", "deployment/web", "--for=condition=ReplicaFailure", "--timeout=-1s")
    cluster.expect(web=Pods(running=2))
    expect_updated(cluster, 0)
    prediction.check(passed=False, pending=0)


def test_env_change_starts_a_rollout(cluster):
    cluster.apply(m.deployment("web", 2, m.pod_spec(3000, env={"LOG": "info"})))
    prediction = roll_out(
        cluster, m.deployment("web", 2, m.pod_spec(3000, env={"LOG": "debug"})), snapshot=cluster.dump()
    )
    cluster.expect(web=Pods(running=2, pending=1))
    prediction.check(passed=False, pending=1)


def test_env_change_against_a_snapshot_fails_or_has_a_caveat(cluster):
    cluster.apply(m.deployment("web", 2, m.pod_spec(3000, env={"LOG": "info"})))
    prediction = roll_out(cluster, m.deployment("web", 2, m.pod_spec(3000, env={"LOG": "debug"})))
    cluster.expect(web=Pods(running=2, pending=1))
    has_caveat = any(caveat["weight"] != "note" for caveat in prediction.report["cluster"]["caveats"])
    prediction.compare("may be stuck", has_caveat or not prediction.result.passed, True)


@pytest.mark.parametrize("source", ["snapshot", "dump"])
def test_unchanged_manifest_starts_no_rollout(cluster, source):
    """The API server adds defaults to the stored template. They are not a change."""
    web = m.deployment(
        "web",
        2,
        m.pod_spec(3000, env={"LOG": "info"}, volumes=[{"name": "config", "configMap": {"name": "web"}}]),
    )
    container = web["spec"]["template"]["spec"]["containers"][0]
    container |= {"ports": [{"containerPort": 8080}], "readinessProbe": {"httpGet": {"port": 8080}}}
    container["env"].append({"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}})
    cluster.apply(web)
    prediction = roll_out(cluster, web, snapshot=getattr(cluster, source)())
    cluster.expect(web=Pods(running=2))
    prediction.check(passed=True, pending=0)


def test_recreate_with_larger_request_leaves_pods_pending(cluster):
    cluster.apply(m.deployment("web", 4, m.pod_spec(2000), strategy={"type": "Recreate"}))
    prediction = roll_out(cluster, m.deployment("web", 4, m.pod_spec(2500), strategy={"type": "Recreate"}))
    cluster.expect(web=Pods(running=2, pending=2))
    prediction.check(passed=False, pending=2)


def test_daemon_set_rolls_out_on_full_nodes(cluster):
    cluster.apply(m.workload("DaemonSet", "agent", m.pod_spec(3000)))
    prediction = roll_out(cluster, m.workload("DaemonSet", "agent", m.pod_spec(3000, image=NEW_IMAGE)))
    expect_updated(cluster, 2)
    cluster.expect(agent=Pods(running=2))
    prediction.check(passed=True, pending=0)
    prediction.check_nodes("agent", cluster.nodes_of("agent"))


def test_daemon_set_rollout_is_stuck_if_surge_pod_does_not_fit(cluster):
    cluster.apply(m.workload("DaemonSet", "agent", m.pod_spec(3000), updateStrategy=SURGE_ONLY))
    updated = m.workload("DaemonSet", "agent", m.pod_spec(3000, image=NEW_IMAGE), updateStrategy=SURGE_ONLY)
    prediction = roll_out(cluster, updated)
    cluster.expect(agent=Pods(running=2, pending=1))
    prediction.check(passed=False, pending=1)


def test_daemon_set_rollout_stops_at_the_first_pending_pod(cluster):
    cluster.apply(m.workload("DaemonSet", "agent", m.pod_spec(500)), m.deployment("web", 2, m.pod_spec(3000)))
    prediction = roll_out(cluster, m.workload("DaemonSet", "agent", m.pod_spec(1500)))
    cluster.expect(agent=Pods(running=1, pending=1), web=Pods(running=2))
    prediction.check(passed=False, pending=1)


def test_stateful_set_partition_limits_the_rollout(cluster):
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"partition": 1}}
    cluster.apply(m.stateful_set("db", 2, m.pod_spec(3000), updateStrategy=strategy))
    prediction = roll_out(cluster, m.stateful_set("db", 2, m.pod_spec(3000, image=NEW_IMAGE), updateStrategy=strategy))
    expect_updated(cluster, 1)
    cluster.expect(db=Pods(running=2))
    prediction.check(passed=True, pending=0)
    prediction.compare("new pods", prediction.report["placed"], 1)


@pytest.mark.parametrize("case", WITH_UNREACHABLE_NODE)
def test_predicts_whether_unreachable_node_stalls_rollout(cluster, case):
    kind, fields, stuck = WITH_UNREACHABLE_NODE[case]
    spread = m.zone_spread("web", nodeTaintsPolicy="Honor")
    cluster.apply(m.workload(kind, "web", m.pod_spec(500, **spread), **fields))
    cluster.expect(web=Pods(running=2))
    cluster.make_unreachable("b1")
    for pod in cluster.pods():
        if pod["spec"].get("nodeName") == "b1":  # the node controller does this after missed heartbeats
            status = {"conditions": [{"type": "Ready", "status": "False"}]}
            cluster.plane.request("PATCH", f"{pod_path(pod)}/status", {"status": status})
    cluster.settle(lambda: kind == "DaemonSet" or "b1" not in cluster.nodes_of("web"))
    prediction = roll_out(cluster, m.workload(kind, "web", m.pod_spec(500, image=NEW_IMAGE, **spread), **fields))
    expect_updated(cluster, 0 if stuck else fields.get("replicas", 1))
    prediction.check(passed=not stuck)
