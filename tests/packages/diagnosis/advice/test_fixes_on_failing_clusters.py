"""A fix for a cluster that is in trouble passes, and a change that misses the cause does not."""

import pytest

from tests.support import manifests as m
from tests.support.findings import unknown_codes
from tests.support.running_workloads import on_nodes, running

SIMULATE = "simulate -c c.json -f m.json --kubernetes-version 1.34"
OPTIONS = "--allow-caveat no-pods"


def rolling(max_unavailable):
    return {
        "type": "RollingUpdate",
        "rollingUpdate": {"maxSurge": 1 - max_unavailable, "maxUnavailable": max_unavailable},
    }


@pytest.mark.parametrize("max_unavailable", [0, 1])
@pytest.mark.usefixtures("certain_answers")
def test_pod_that_no_event_requeues_is_retried(ask, max_unavailable):
    old = m.deployment("web", 2, m.pod_spec(100, **m.one_per_node("web")))
    new = m.deployment("web", 2, m.pod_spec(200), strategy=rolling(max_unavailable))
    cluster = [m.node("a"), m.node("b"), *on_nodes(old, "a", "b")]
    assert ask(f"{SIMULATE} {OPTIONS}", c=cluster, m=[new])[0] == 1 - max_unavailable


def volume(name, **claim_ref):
    spec = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteMany"], "nfs": {"server": "nas", "path": "/"}}
    spec["claimRef"] = {"namespace": m.NAMESPACE, "name": "data", **claim_ref}
    return m.manifest("v1", "PersistentVolume", name, spec=spec)


def released(name):
    spec = {"volumeName": name, "accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=spec, status={"phase": "Pending"})
    claim["metadata"]["uid"] = "new"
    pod = m.pod("app", m.pod_spec(100, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]))
    return [m.node("a"), volume(name, uid="old") | {"status": {"phase": "Released"}}, claim, pod]


@pytest.mark.parametrize(
    ("name", "claim_ref", "exit_code"),
    [("pvc-old", {}, 0), ("pvc-old", {"uid": "old"}, 1), ("static", {}, 1), ("static", {"uid": "new"}, 0)],
)
def test_released_volume_binds_once_its_stale_uid_is_gone(ask, name, claim_ref, exit_code):
    assert ask(SIMULATE, c=released(name), m=[volume(name, **claim_ref)])[0] == exit_code


@pytest.mark.parametrize("claim_ref", [None, {"uid": None}])
def test_patch_frees_a_released_volume(ask, claim_ref):
    patch = {"kind": "PersistentVolume", "metadata": {"name": "static"}, "spec": {"claimRef": claim_ref}}
    assert ask("simulate -c c.json --patch p.json", c=released("static"), p=patch)[0] == 0


def autoscaler(cutoff, cpu=100):
    spec = m.pod_spec(cpu, image="registry.k8s.io/autoscaling/cluster-autoscaler:v1.34.0")
    spec["containers"][0]["args"] = [f"--expendable-pods-priority-cutoff={cutoff}"]
    return m.deployment("autoscaler", 1, spec)


GROUPS = {
    "apiVersion": "kschedctl.dev/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "a", "minSize": 0, "maxSize": 3, "nodeSelector": {m.ZONE: "a"}}],
}


@pytest.mark.slow
@pytest.mark.parametrize("flag", ["-f", "--patch"])
@pytest.mark.parametrize(("cutoff", "cpu", "exit_code"), [(-20, 100, 0), (-12, 100, 1), (-20, 9000, 1)])
def test_changed_autoscaler_flags_apply_once_its_pod_runs(ask, flag, cutoff, cpu, exit_code):
    cluster = [
        m.node("a"),
        *on_nodes(autoscaler(-10), "a"),
        m.pod("filler", m.pod_spec(3000, nodeName="a", priority=-15)),
        m.pod("job", m.pod_spec(3000, priority=0, preemptionPolicy="Never")),
    ]
    command = f"simulate -c c.json {flag} m.json --autoscale --node-groups g.json"
    code, report = ask(command, c=cluster, m=autoscaler(cutoff, cpu), g=GROUPS)
    assert code == exit_code
    assert ("priority -15 is below" in str(report)) == bool(exit_code)


def test_changed_priority_expander_applies(ask):
    def priorities(zone):
        name = "cluster-autoscaler-priority-expander"
        return m.manifest("v1", "ConfigMap", name, "kube-system", data={"priorities": f"10: [{zone}]"})

    groups = [{"name": zone, "minSize": 0, "maxSize": 3, "nodeSelector": {m.ZONE: zone}} for zone in "ab"]
    cluster = [priorities("a"), m.pod("job", m.pod_spec(3000))]
    cluster += [obj for z in "ab" for obj in (m.node(z, z), m.pod(z, m.pod_spec(3000, nodeName=z)))]
    files = {"c": cluster, "g": GROUPS | {"groups": groups, "flags": ["--expander=priority"]}}
    for zone in "ab":
        _, report = ask(f"{SIMULATE} --autoscale --node-groups g.json", m=[priorities(zone)], **files)
        assert report["pods"][0]["node"].startswith(zone)


def scoped_quota(class_name):
    quota = m.quota({"pods": "9"})
    expression = {"scopeName": "PriorityClass", "operator": "In", "values": [class_name]}
    quota["spec"]["scopeSelector"] = {"matchExpressions": [expression]}
    return quota


def agent(class_name, cpu=100):
    return m.deployment("agent", 1, m.pod_spec(cpu, priorityClassName=class_name))


@pytest.mark.parametrize(
    ("change", "is_fixed"),
    [(agent("own"), True), (agent("high", 200), False), (scoped_quota("high"), True), (scoped_quota("own"), False)],
)
def test_recorded_refusal_ends_with_its_cause(ask, change, is_fixed):
    deployment, replica_set, _ = on_nodes(agent("high"), "a")
    message = "insufficient quota to match these scopes: [{PriorityClass In [high]}]"
    condition = {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": message}
    replica_set["status"] = {"replicas": 0, "conditions": [condition]}
    cluster = [m.node("a"), m.priority_class("high", 9), m.priority_class("own", 8), deployment, replica_set]
    _, report = ask(SIMULATE, c=cluster, m=[change])
    assert unknown_codes(report) == (set() if is_fixed else {"recorded-create-failure"})


@pytest.mark.parametrize(("holder", "is_fixed"), [("wiki-1-a", True), ("backup", False)])
def test_bound_pod_starts_once_the_holder_of_its_volume_is_gone(ask, holder, is_fixed):
    new = m.deployment("wiki", 1, m.pod_spec(200))
    _, *old_objects = on_nodes(m.deployment("wiki", 1, m.pod_spec(100)), "a")
    replica_set = on_nodes(new, "b")[1]
    replica_set["metadata"] |= {"name": "wiki-2", "uid": "wiki-2"}
    stuck = running(replica_set, "wiki-2-b", m.pod_spec(200), "b") | {"status": {"phase": "Pending"}}
    stuck["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    event = m.manifest(
        "v1",
        "Event",
        "attach",
        m.NAMESPACE,
        type="Warning",
        reason="FailedAttachVolume",
        message=f'Multi-Attach error for volume "v" Volume is already used by pod(s) {holder}',
        involvedObject={"kind": "Pod", "namespace": m.NAMESPACE, "name": "wiki-2-b"},
        lastTimestamp="2026-01-01T01:00:00Z",
    )
    backup = m.pod("backup", m.pod_spec(100, nodeName="a"))
    cluster = [m.node("a"), m.node("b"), new, *old_objects, replica_set, stuck, backup, event]
    fix = m.deployment("wiki", 1, m.pod_spec(200), strategy={"type": "Recreate"})
    _, report = ask(SIMULATE, c=cluster, m=[fix])
    assert [rollout["updated"] for rollout in report["rollouts"]] == [1]
    assert (report["verdict"], unknown_codes(report)) == ("yes" if is_fixed else "no", set())
