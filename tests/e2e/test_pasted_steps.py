"""The first next step of the default screen is accepted as it is printed, and clears the problem."""

import json
from pathlib import Path

import pytest
import yaml

from tests.e2e.cluster import Pods
from tests.support import cli
from tests.support import manifests as m
from tests.support.node_agents import UNREADY_IMAGE
from tests.support.printed_steps import first_step, make_edits

MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
GENERAL = m.pod_spec(500, nodeSelector={"pool": "general"})
BATCH = m.pod_spec(500, nodeSelector={"pool": "batch"})
TOLERANT = BATCH | {"tolerations": [m.POOL_TAINT]}
MISSPELLED = m.pod_spec(500, nodeSelector={"pool": "genral"})
RESTRICTED = "pod-security.kubernetes.io/enforce=restricted"


@pytest.fixture(autouse=True)
def narrow_terminal(cluster, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.chdir(cluster.directory)
    cluster.add_nodes("a1")


def web(spec, kind="Deployment", replicas=1):
    if kind == "Pod":
        return m.pod("web", spec)
    if kind == "DaemonSet":
        return m.workload(kind, "web", spec)
    return (m.stateful_set if kind == "StatefulSet" else m.deployment)("web", replicas, spec)


def claim(name="data", **fields):
    return m.manifest("v1", "PersistentVolumeClaim", name, m.NAMESPACE, spec=m.CLAIM_SPEC | fields)


def read_step(cluster, *arguments):
    """Ask about the live cluster. `-rP` shows the screens of a run."""
    cluster.settle()
    result = cli.run(*arguments)
    print(result.stdout)
    assert not result.passed
    return first_step(result.stdout)


def paste(cluster, *arguments):
    step = read_step(cluster, *(arguments or ("explain", "-n", cluster.namespace)))
    assert "kubectl --context" in step.script, "the screen has no command"
    cluster.shell(step.script)
    cluster.settle()  # its node update requeues the pods


def expect_rollout(cluster, kind="Deployment", replicas=1, **others):
    if kind != "Pod":
        cluster.kubectl("rollout", "status", f"{kind}/web")
    cluster.expect(web=Pods(running=replicas), **others)


def wait_for_refusal(cluster):
    cluster.kubectl("wait", "deployment/web", "--for=condition=ReplicaFailure")


def node_affinity(key, value):
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}


WRONG_SPECS = {
    "selector": ("Deployment", MISSPELLED),
    "selector-of-stateful-set": ("StatefulSet", MISSPELLED),
    "selector-of-pod": ("Pod", MISSPELLED),
    "selector-key": ("Deployment", m.pod_spec(500, nodeSelector={"topology.kubernetes.io/zne": "a"})),
    "affinity": ("Deployment", m.pod_spec(500, affinity=node_affinity("pool", "genral"))),
    "topology-key": ("Deployment", m.pod_spec(500, **m.zone_spread("web", topologyKey="topology.kubernetes.io/zne"))),
    "request": ("Deployment", m.pod_spec(4200)),
    "request-of-daemon-set": ("DaemonSet", m.pod_spec(4200)),
    "request-of-stateful-set": ("StatefulSet", m.pod_spec(4200)),
}


@pytest.mark.parametrize(("kind", "spec"), WRONG_SPECS.values(), ids=WRONG_SPECS)
def test_new_workload(cluster, kind, spec):
    cluster.apply(web(spec, kind))
    paste(cluster)
    expect_rollout(cluster, kind)


@pytest.mark.parametrize(
    ("kind", "tolerations"),
    [("Deployment", []), ("Pod", []), ("StatefulSet", [{"key": "spot", "operator": "Exists"}])],
)
def test_missing_toleration(cluster, kind, tolerations):
    cluster.add_nodes("c1", tainted=True)
    cluster.apply(web(BATCH | {"tolerations": tolerations}, kind))
    paste(cluster)
    expect_rollout(cluster, kind)


UPDATES = {
    "unit": (m.pod_spec(500), m.pod_spec(500_000)),
    "request": (m.pod_spec(500), m.pod_spec(9000)),
    "selector": (GENERAL, MISSPELLED),
    "toleration": (TOLERANT, BATCH),
    "surge": (m.pod_spec(2000), m.pod_spec(2000, image="app:2")),
    "affinity": (GENERAL, GENERAL | {"affinity": node_affinity(m.ZONE, "far-away")}),
}


@pytest.mark.parametrize(("before", "after"), UPDATES.values(), ids=UPDATES)
def test_stuck_rollout(cluster, before, after):
    cluster.add_nodes("c1", tainted=True)
    cluster.apply(web(before, replicas=2))
    cluster.apply(web(after, replicas=2))
    paste(cluster)
    expect_rollout(cluster, replicas=2)


@pytest.mark.parametrize(
    "change",
    [
        "cordon a1 a2",
        "label nodes a1 a2 pool-",
        "label nodes a1 a2 pool=genral --overwrite",
        "taint nodes a1 a2 repair=yes:NoSchedule",
    ],
)
def test_changed_nodes(cluster, change):
    cluster.add_nodes("a2")
    cluster.apply(web(GENERAL, replicas=2))
    cluster.kubectl(*change.split())
    cluster.settle()
    cluster.apply(web(GENERAL, replicas=3))
    paste(cluster)
    expect_rollout(cluster, replicas=3)


def test_too_few_domains(cluster):
    cluster.apply(web(m.pod_spec(500, **m.zone_spread("web", minDomains=2)), replicas=2))
    paste(cluster)
    expect_rollout(cluster, replicas=2)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_request_of_several_replicas(cluster, kind):
    cluster.add_nodes("a2", cpu=3000)
    cluster.apply(web(m.pod_spec(5000), kind, replicas=2))
    paste(cluster)
    expect_rollout(cluster, kind, replicas=2)


def test_request_that_defaults_to_the_limit(cluster):
    container = {"name": "main", "image": "app", "resources": {"limits": {"cpu": "8"}}}
    cluster.apply(web({"containers": [container]}, replicas=2))
    paste(cluster)
    expect_rollout(cluster, replicas=2)


@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet"])
def test_host_port_of_a_daemon_set(cluster, kind):
    spec = m.pod_spec(100)
    spec["containers"][0]["ports"] = [{"containerPort": 9100, "hostPort": 9100}]
    cluster.apply(m.workload("DaemonSet", "agent", spec))
    cluster.apply(web(spec, kind))
    paste(cluster)
    expect_rollout(cluster, kind, agent=Pods(running=1))


def test_anti_affinity_with_too_few_zones(cluster):
    cluster.add_nodes("a2", "a3", "b1")
    term = {"labelSelector": m.selector("web"), "topologyKey": m.ZONE}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster.apply(web(m.pod_spec(500, affinity=affinity), replicas=3))
    paste(cluster)
    expect_rollout(cluster, replicas=3)


def test_wrong_unit_under_a_quota(cluster):
    cluster.apply(m.quota({"requests.cpu": "1500m"}))
    cluster.apply(web(m.pod_spec(600), replicas=2))
    cluster.apply(web(m.pod_spec(600_000, image="app:2"), replicas=2))
    wait_for_refusal(cluster)
    paste(cluster)
    expect_rollout(cluster, replicas=2)


LIMITS = {"limits": [{"type": "Container", "min": {"cpu": "600m"}}]}
REFUSALS = {
    "quota": (m.quota({"pods": "1", "requests.cpu": "500m"}), GENERAL),
    "limit-range": (m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec=LIMITS), GENERAL),
    "priority-class": (m.priority_class("business", 9), GENERAL | {"priorityClassName": "busines"}),
    "service-account": (
        m.manifest("v1", "ServiceAccount", "api", m.NAMESPACE),
        GENERAL | {"serviceAccountName": "checkout"},
    ),
}


@pytest.mark.parametrize(("rule", "spec"), REFUSALS.values(), ids=REFUSALS)
def test_refused_pods(cluster, rule, spec):
    cluster.apply(rule)
    cluster.apply(web(spec, replicas=2))
    wait_for_refusal(cluster)
    paste(cluster)
    expect_rollout(cluster, replicas=2)


def test_pod_security(cluster):
    cluster.kubectl("label", "namespace", cluster.namespace, RESTRICTED)
    cluster.apply(web(GENERAL | {"securityContext": {"fsGroup": 7}}))
    wait_for_refusal(cluster)
    paste(cluster)
    expect_rollout(cluster)
    assert cluster.pods("web")[0]["spec"]["securityContext"]["fsGroup"] == 7


ON_LOST_NODE = claim()
ON_LOST_NODE["metadata"]["annotations"] = {"volume.kubernetes.io/selected-node": "gone"}
CLAIMS = {
    "missing": [],
    "misspelled-class": [claim(storageClassName="zonl")],
    "missing-class": [claim(storageClassName="fast")],
    "misspelled-name": [claim("datas")],
    "lost-node": [ON_LOST_NODE],
}


@pytest.mark.parametrize("claims", CLAIMS.values(), ids=CLAIMS)
def test_unusable_pvc(cluster, claims):
    cluster.apply(m.storage_class(), *claims, web(m.pod_spec(500, **MOUNT)))
    paste(cluster)
    expect_rollout(cluster)


def test_rollback_skips_a_revision_that_never_ran(cluster):
    cluster.apply(web(m.pod_spec(500)))
    cluster.apply(web(m.pod_spec(9000)))
    cluster.apply(web(m.pod_spec(500, image=UNREADY_IMAGE)))
    (pod,) = (pod for pod in cluster.pods() if pod["spec"]["containers"][0]["image"] == UNREADY_IMAGE)
    container = {"name": "main", "image": UNREADY_IMAGE, "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    patch = json.dumps({"status": {"containerStatuses": [container]}})
    cluster.kubectl("patch", "pod", pod["metadata"]["name"], "--subresource=status", "-p", patch)
    paste(cluster)
    expect_rollout(cluster)


def test_misspelled_class_in_a_claim_template(cluster):
    template = {"metadata": {"name": "data"}, "spec": m.CLAIM_SPEC | {"storageClassName": "zonl"}}
    cluster.apply(m.storage_class(), m.stateful_set("web", 2, m.pod_spec(500), volumeClaimTemplates=[template]))
    cluster.settle()
    (step,) = cli.run("explain", "-n", cluster.namespace, "-o", "json").report["fixes"][0]["steps"]
    cluster.shell("\n".join(step["commands"]))  # too long for the default screen
    cluster.settle()
    expect_rollout(cluster, "StatefulSet", replicas=2)


def test_stateful_set_pod_of_an_old_revision(cluster):
    cluster.apply(web(m.pod_spec(9000), "StatefulSet"))
    cluster.apply(web(m.pod_spec(500), "StatefulSet"))
    paste(cluster)
    expect_rollout(cluster, "StatefulSet")


def test_daemon_set_on_a_full_node(cluster):
    cluster.apply(m.deployment("api", 1, m.pod_spec(3900)))
    cluster.add_nodes("b1", cpu=8000)
    cluster.apply(web(m.pod_spec(500), "DaemonSet"))
    paste(cluster)
    expect_rollout(cluster, "DaemonSet", 2, api=Pods(running=1))


HPA = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}, "maxReplicas": 5}
BLOCKED_DRAINS = {
    "one-replica": [web(GENERAL), m.pdb("web", minAvailable=1)],
    "hpa": [
        web(GENERAL),
        m.pdb("web", minAvailable=1),
        m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=HPA),
    ],
    "all-replicas": [web(GENERAL, replicas=2), m.pdb("web", minAvailable="100%")],
    "none-unavailable": [web(GENERAL, replicas=2), m.pdb("web", maxUnavailable=0)],
    "unready": [web(m.pod_spec(500, image=UNREADY_IMAGE), replicas=2), m.pdb("web", minAvailable=1)],
    "two-pdbs": [web(GENERAL, replicas=2), m.pdb("web", minAvailable=1), m.pdb("web", "spare", minAvailable=1)],
}


@pytest.mark.parametrize("objects", BLOCKED_DRAINS.values(), ids=BLOCKED_DRAINS)
def test_blocked_drain(cluster, objects):
    for obj in objects:  # a pod event updates only one of two PDBs, so the pods come first
        cluster.apply(obj)
    if objects is BLOCKED_DRAINS["unready"]:
        cluster.exceed_progress_deadline("web")
    cluster.add_nodes("b1")
    paste(cluster, "drain", "a1")
    cluster.expect(web=Pods(running=2))
    assert cluster.drain("a1") == "drained"


def test_pod_that_returns_to_the_drained_node(cluster):
    cluster.apply(web(GENERAL | {"tolerations": [{"operator": "Exists"}]}))
    cluster.add_nodes("b1", cpu=1000)
    paste(cluster, "drain", "a1")
    expect_rollout(cluster)
    assert cluster.drain("a1") == "drained"
    expect_rollout(cluster)
    assert set(cluster.nodes_of("web")) == {"b1"}


def next_to(app):
    term = {"labelSelector": m.selector(app), "topologyKey": "kubernetes.io/hostname"}
    return m.pod_spec(500, affinity={"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})


AWAITED = {"scaled-to-zero": m.deployment("api", 0, GENERAL), "cycle": m.deployment("api", 1, next_to("web"))}


@pytest.mark.parametrize("awaited", AWAITED.values(), ids=AWAITED)
def test_pod_affinity_that_waits_forever(cluster, awaited):
    cluster.apply(awaited, web(next_to("api")))
    paste(cluster)
    expect_rollout(cluster, api=Pods(running=1))


def test_replicas_on_one_node(cluster):
    cluster.apply(web(GENERAL, replicas=2))
    cluster.add_nodes("a2", "a3")
    paste(cluster, "check", "--fail-on", "interrupted", "-n", cluster.namespace)
    expect_rollout(cluster, replicas=2)
    assert len(set(cluster.nodes_of("web"))) == 2


@pytest.mark.parametrize(
    ("update", "suffix"), [*((update, "yaml") for update in UPDATES), ("toleration", "json"), ("unit", "json")]
)
def test_edited_release(cluster, update, suffix):
    before, after = UPDATES[update]
    cluster.add_nodes("c1", tainted=True)
    cluster.apply(web(before, replicas=2))
    release = web(after, replicas=2)
    release["metadata"]["namespace"] = cluster.namespace
    release["spec"]["template"]["metadata"]["labels"]["version"] = "2"
    file = f"release.{suffix}"
    Path(file).write_text(yaml.safe_dump(release) if suffix == "yaml" else json.dumps(release, indent=2))

    step = read_step(cluster, "gate", "-f", file)
    assert step.edits, "the screen has no edit"
    make_edits(step.edits)
    cluster.kubectl("apply", "-f", file)
    expect_rollout(cluster, replicas=2)


ABOVE_LIMIT = {"resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}}
REFUSED_SPECS = {
    "misspelled-value": ("Deployment", GENERAL | {"dnsPolicy": "clusterfirst"}),
    "two-errors": ("Deployment", GENERAL | {"restartPolicy": "Never", "activeDeadlineSeconds": 60}),
    "request-above-limit": ("StatefulSet", {"containers": [GENERAL["containers"][0] | ABOVE_LIMIT]}),
    "daemon-set-without-toleration": ("DaemonSet", BATCH),
}


@pytest.mark.parametrize(("kind", "spec"), REFUSED_SPECS.values(), ids=REFUSED_SPECS)
def test_edited_new_manifest(cluster, kind, spec):
    cluster.add_nodes("c1", tainted=True)
    release = web(spec, kind)
    release["metadata"]["namespace"] = cluster.namespace
    Path("release.yaml").write_text(yaml.safe_dump(release))

    make_edits(read_step(cluster, "gate", "-f", "release.yaml").edits)
    cluster.kubectl("apply", "-f", "release.yaml")
    expect_rollout(cluster, kind)
