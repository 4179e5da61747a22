"""Builders of clusters in which something is under way. Ages are minutes before `recorded_states.NOW`.

Each of the three `NODES` has three slots for a pod of `SLOT` millicores.
"""

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched

SLOT = 1200
NODES = [s.node(name) for name in ("a1", "b1", "c1")]
OLD = 600
SURGE = {"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 0}}
HOURS = 6 * 3600
IN_PLACE = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}


def spec(cpu=SLOT, tag=1, **fields):
    return m.pod_spec(cpu, image=f"example.com/app:{tag}", **fields)


def hosts(count, first=0):
    """Return nodes for some pods, in turn."""
    return [NODES[(first + index) % 3]["metadata"]["name"] for index in range(count)]


def revision(deployment, name, pod_spec, nodes, age=OLD, **pod_fields):
    """Return a ReplicaSet of a Deployment, and a pod on each of some nodes."""
    app = deployment["metadata"]["name"]
    labels = {"app": app, "pod-template-hash": name}
    template = {"metadata": {"labels": labels}, "spec": pod_spec}
    fields = {"replicas": len(nodes), "selector": {"matchLabels": labels}, "template": template}
    replica_set = m.manifest("apps/v1", "ReplicaSet", f"{app}-{name}", m.NAMESPACE, spec=fields)
    replica_set = s.observed(replica_set, age, deployment, replicas=len(nodes))
    pods = (s.pod(f"{app}-{name}-{i}", replica_set, node, age, **pod_fields) for i, node in enumerate(nodes))
    return [replica_set, *pods]


def deployment(name, nodes, cpu=SLOT, replicas=None, **fields):
    """Return a Deployment with ready pods on some nodes."""
    manifest = m.deployment(name, len(nodes) if replicas is None else replicas, spec(cpu), **fields)
    live = s.observed(manifest, OLD, replicas=len(nodes))
    return [live, *revision(live, "old", spec(cpu), nodes)]


def rolling(name, replicas, old_nodes, new_nodes, old_cpu=SLOT, *, is_ready=True, age=1):
    """Return a Deployment in the middle of a rollout with two surge pods."""
    manifest = m.deployment(name, replicas, spec(tag=2), strategy=SURGE)
    live = s.observed(manifest, OLD, replicas=len(old_nodes) + len(new_nodes))
    new = revision(live, "new", spec(tag=2), new_nodes, age, ready=is_ready)
    return [live, *revision(live, "old", spec(old_cpu), old_nodes), *new]


def stateful_set(name, nodes, replicas=None, age=OLD, **fields):
    """Return a StatefulSet with ready pods on some nodes."""
    manifest = m.stateful_set(name, len(nodes) if replicas is None else replicas, spec(), **fields)
    live = s.observed(manifest, OLD, replicas=len(nodes))
    return [live, *(s.pod(f"{name}-{i}", live, node, age) for i, node in enumerate(nodes))]


def job(name, nodes, age, **fields):
    """Return a Job that runs a pod on each of some nodes."""
    live = patched(s.job(name, age, spec=spec(), active=len(nodes)), spec={"parallelism": len(nodes), **fields})
    return [live, *(s.pod(f"{name}-{i}", live, node, age) for i, node in enumerate(nodes))]


def deleted(obj, age=-0.5):
    """Return an object that is being deleted. By default, the grace period of a pod has not ended."""
    return patched(obj, metadata={"deletionTimestamp": s.ago(age)})


def pods_deleted(objects, age=-0.5):
    return [deleted(obj, age) if obj["kind"] == "Pod" else obj for obj in objects]


def in_namespace(name, objects):
    return [patched(obj, metadata={"namespace": name}) for obj in objects]


def unready(pod, age=None):
    """Return a running pod that lost its readiness some minutes ago, or at an unknown time."""
    condition = {"type": "Ready", "status": "False"} | ({} if age is None else {"lastTransitionTime": s.ago(age)})
    return patched(pod, status={"conditions": [condition]})


def pulling(pod, message, age):
    """Return a pod of some age whose image pull has failed."""
    state = {"waiting": {"reason": "ErrImagePull", "message": message}}
    status = {"phase": "Pending", "containerStatuses": [{"name": "main", "state": state}]}
    return patched(unready(pod), metadata={"creationTimestamp": s.ago(age)}, status=status)


def counted_pdb(app, expected, healthy, blocked_for=1, reason="InsufficientPods", **rule):
    """Return a PDB with the status of a disruption controller."""
    desired = rule.get("minAvailable", expected - rule.get("maxUnavailable", 0))
    allowed = max(healthy - desired, 0)
    status = {"expectedPods": expected, "desiredHealthy": desired, "currentHealthy": healthy}
    conditions = [s.condition("DisruptionAllowed", str(allowed > 0), reason, age=blocked_for)]
    return s.aged(m.pdb(app, **rule), OLD) | {
        "status": status | {"disruptionsAllowed": allowed, "conditions": conditions}
    }


def tainted_node(name, key, age=OLD, **taint):
    """Return a fourth node with one taint. That of a cordon also makes it unschedulable."""
    fields = {
        "taints": [{"key": key, "effect": "NoSchedule", **taint}],
        "unschedulable": key.endswith("/unschedulable"),
    }
    return patched(s.node(name, age), spec=fields)


def web(replicas, tag=1, **pod_fields):
    """Return the manifest of a release."""
    return m.deployment("web", replicas, spec(tag=tag, **pod_fields))


def worker(replicas, grace=HOURS, cpu=1200, tag=1, **fields):
    return m.deployment("worker", replicas, spec(cpu, tag, terminationGracePeriodSeconds=grace), **fields)


def workers(count, grace=HOURS, replicas=None):
    live = s.observed(worker(count if replicas is None else replicas, grace), OLD, replicas=count)
    return [live, *revision(live, "old", live["spec"]["template"]["spec"], hosts(count))]


def ask(command, cluster, release=(), **files):
    """Return the JSON report of a command on the `NODES` and further objects."""
    cluster = [*NODES, m.pdb("none", minAvailable=1), *cluster]
    result = cli.ask_json(command, cluster, release, "--no-fixes", exit_codes=cli.ANY_VERDICT, **files)
    assert result.stdout, result.stderr
    return result.report


def named_by(code, report):
    findings = (finding for finding in report["findings"] if finding["code"] == code)
    return [obj["name"] for finding in findings for obj in finding["objects"]]


def assert_answer(report, expected):
    """Expect "yes", "no", or an unknown that depends on the object of that name."""
    if expected in ("yes", "no"):
        assert (report["verdict"], named_by("under-way", report)) == (expected, [])
    else:
        assert (report["verdict"], named_by("under-way", report)) == ("unknown", [expected])
