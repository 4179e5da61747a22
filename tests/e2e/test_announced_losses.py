"""Paste every step that a situation offers, and watch the ready pods and the PVCs: each loss was announced.

A situation is built anew for each of its steps. `-rP` prints what each step announced and what it lost.
"""

import itertools

import pytest

from tests.e2e.cluster import Cluster, Pods
from tests.support import cli, node_agents
from tests.support import manifests as m
from tests.support.cases import job, patched

MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
SHARED_SPEC = m.CLAIM_SPEC | {"accessModes": ["ReadWriteMany"]}
CLAIM = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=SHARED_SPEC)
DELETING = {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete", "whenDeleted": "Delete"}}
WORKLOADS = {
    "rolling": lambda spec: m.deployment("web", 2, spec),
    "recreate": lambda spec: m.deployment("web", 2, spec, strategy={"type": "Recreate"}),
    "one-replica": lambda spec: m.deployment("web", 1, spec),
    "one-stateful-replica": lambda spec: m.stateful_set("web", 1, spec, zonal=True),
    "when-scaled-delete": lambda spec: m.stateful_set("web", 2, spec, zonal=True, **DELETING),
    "terminating-claim": lambda spec: m.deployment("web", 1, spec | MOUNT),
    "bare-pod": lambda spec: m.pod("web", spec),
    "job": lambda spec: job("web", pod=spec),
}
RESTARTABLE = list(WORKLOADS)[:-3]
"""No edit helps the others: their pods are immutable, or cannot be replaced."""


def start(cluster, name, total_cpu=3600, **fields):
    """Run a workload on node a1, and return its manifest."""
    replicas = WORKLOADS[name]({})["spec"].get("replicas", 1)
    workload = WORKLOADS[name](m.pod_spec(total_cpu // replicas, **fields))
    cluster.add_nodes("a1")
    cluster.apply(m.storage_class(), *([CLAIM] if name == "terminating-claim" else []), workload)
    cluster.settle(lambda: len(cluster.nodes_of("web")) == replicas)
    for volume in cluster.plane.items("/api/v1/persistentvolumes"):
        path = f"/api/v1/persistentvolumes/{volume['metadata']['name']}"
        cluster.plane.request("PATCH", path, {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})
    if name == "terminating-claim":
        cluster.kubectl("delete", "pvc", "data", "--wait=false")
    return workload


def neighbor_lacks_room(cluster, name):
    start(cluster, name)
    classes = m.priority_class("patient", 10, preemptionPolicy="Never"), m.priority_class("urgent", 100)
    cluster.apply(*classes, m.deployment("api", 1, m.pod_spec(2000, priorityClassName="patient")))
    return "explain", "deploy/api", "--suggest"


def replica_lacks_room(cluster, name):
    workload = start(cluster, name)
    cluster.apply(patched(workload, spec={"replicas": workload["spec"]["replicas"] + 1}))
    return "explain", "--suggest"


def rollout_lacks_room(cluster, name):
    workload = start(cluster, name)
    cluster.apply(patched(workload, spec={"template": {"metadata": {"labels": {"version": "2"}}}}))
    return "explain", "--suggest"


def volume_out_of_reach(cluster, name):
    start(cluster, name)
    cluster.add_nodes("b1")
    cluster.delete_nodes("a1")
    return "explain", "--suggest"


def replicas_together(cluster, name):
    start(cluster, name, 1000)
    cluster.add_nodes("a2", "a3")
    return "check", "--fail-on", "interrupted"


def pods_return_after_drain(cluster, name):
    start(cluster, name, 500, tolerations=[{"operator": "Exists"}])
    cluster.add_nodes("a2", cpu=1000)
    return "drain", "a1"


def only_node_is_drained(cluster, name):
    start(cluster, name)
    if name != "bare-pod":  # which needs --force
        cluster.apply(m.pdb("web", minAvailable=2))
    if name == "job":
        return "drain", "a1", "-c", str(cluster.snapshot().with_old_jobs().path)
    return "drain", "a1"


def selector_is_changed(cluster, name):
    labels = {"version": "2"}
    changes = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}}}
    return "gate", "-f", cluster.write(patched(start(cluster, name, 1000), spec=changes))


def with_pod_fields(workload, **fields):
    return patched(workload, spec={"template": {"spec": fields}})


def template_has_typo(cluster, name):
    workload = start(cluster, name, 1000, nodeSelector={"pool": "general"})
    cluster.apply(with_pod_fields(workload, nodeSelector={"pool": "genral"}))
    return ("explain",)


def image_is_missing(cluster, name):
    cluster.apply(with_pod_fields(start(cluster, name, 1000), **m.pod_spec(500, image=node_agents.UNREADY_IMAGE)))
    (pod,) = (pod for pod in cluster.pods() if not node_agents.is_ready(pod))
    status = {"containerStatuses": [{"name": "main", "state": {"waiting": {"reason": "ImagePullBackOff"}}}]}
    cluster.plane.request("PATCH", f"{node_agents.pod_path(pod)}/status", {"status": status})
    return ("explain",)


def job_is_changed(cluster, name):
    return "gate", "-f", cluster.write(with_pod_fields(start(cluster, name), **m.pod_spec(500)))


def zone_came_later(cluster, name):
    start(cluster, name, 1000, **m.zone_spread("web", matchLabelKeys=["pod-template-hash"]))
    cluster.add_nodes("b1")
    return "explain", "deploy/web"


def node_is_dead(cluster, name):
    start(cluster, name, terminationGracePeriodSeconds=1)
    cluster.add_nodes("a2")
    cluster.make_unreachable("a1")
    cluster.expect(web=Pods(terminating=1))
    return ("explain",)


def old_pod_holds_volume(cluster, name):
    cluster.add_nodes("a1")
    workload = WORKLOADS[name](m.pod_spec(3600, **MOUNT))
    cluster.apply(m.storage_class(), patched(CLAIM, spec=m.CLAIM_SPEC), workload)
    cluster.settle(lambda: cluster.nodes_of("web"))
    cluster.add_nodes("a2")
    labels = {"labels": {node_agents.EXCLUSIVE_VOLUME_LABEL: "true"}}
    cluster.apply(patched(workload, spec={"template": {"metadata": labels}}))
    return ("explain",)


SITUATIONS = {
    old_pod_holds_volume: ["one-replica"],
    neighbor_lacks_room: WORKLOADS,
    replica_lacks_room: RESTARTABLE,
    rollout_lacks_room: ["rolling", "one-replica"],
    volume_out_of_reach: ["one-stateful-replica"],
    replicas_together: ["rolling", "recreate"],
    pods_return_after_drain: RESTARTABLE,
    only_node_is_drained: WORKLOADS,
    selector_is_changed: ["rolling", "recreate", "one-replica"],
    template_has_typo: ["rolling", "recreate", "one-replica", "when-scaled-delete"],
    image_is_missing: ["rolling", "one-replica"],
    job_is_changed: ["job"],
    zone_came_later: ["rolling"],
    node_is_dead: ["one-stateful-replica"],
}


def offered_steps(cluster, arguments):
    """Return the kinds, commands and announced losses of each step that changes the cluster."""
    cluster.settle()
    report = cli.run(*arguments, "-n", cluster.namespace, "-o", "json").report
    offers = []
    for fix in report["fixes"]:
        changes = [change for change in fix["changes"] if change["file"] is None]
        if commands := [command for change in changes for command in change["commands"]]:
            offers.append((fix["kinds"], commands, [loss for step in fix["steps"] for loss in step["losses"]]))
    if drain := report.get("passesWith"):
        offers.append((drain["addedFlags"], [drain["command"]], drain["losses"]))
    causes = (entry["cause"] for entry in report["blocked"])
    offers += (("rollback", cause["commands"], []) for cause in causes if cause["nextStepTested"])
    if (uneven := (report.get("running") or {}).get("uneven")) and uneven["restart"]:
        offers.append(("restart", uneven["wording"]["commands"], []))
    return offers


def bound_claims(cluster):
    claims = cluster.plane.items(f"/api/v1/namespaces/{cluster.namespace}/persistentvolumeclaims")
    return {claim["metadata"]["uid"]: claim["metadata"]["name"] for claim in claims if claim["spec"].get("volumeName")}


def is_serving(cluster):
    return any(node_agents.is_ready(pod) and not node_agents.is_terminating(pod) for pod in cluster.pods("web"))


def observed_losses(cluster, commands, monkeypatch):
    """Run commands, and return the names of the PVCs that went, with `web` if it had no ready pod at some time."""
    claims = bound_claims(cluster)
    serving = [is_serving(cluster)]
    start_pod = node_agents.start_pod

    def look_and_start(plane, pod):  # An outage ends only here, so none is missed.
        serving.append(is_serving(cluster))
        start_pod(plane, pod)

    with monkeypatch.context() as patches:
        patches.setattr(node_agents, "start_pod", look_and_start)
        cluster.shell("\n".join(commands))
        for _ in range(3):  # the garbage collector and the PVC's finalizer follow the workload's controller
            cluster.settle()
    remaining = bound_claims(cluster)
    lost = {name for uid, name in claims.items() if uid not in remaining}
    return lost | {"web"} if serving[0] and not (all(serving) and is_serving(cluster)) else lost


@pytest.mark.parametrize(
    ("situation", "workload"), [(situation, name) for situation, names in SITUATIONS.items() for name in names]
)
def test_step_announces_what_it_loses(control_plane, situation, workload, tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(control_plane.kubeconfig))
    for index in itertools.count():
        with Cluster(control_plane, tmp_path) as cluster:
            offers = offered_steps(cluster, situation(cluster, workload))
            kinds, commands, losses = offers[index]
            announced = {loss["name"].rpartition("/")[2] for loss in losses if loss["kind"] != "volume"}
            observed = observed_losses(cluster, commands, monkeypatch)
        print(f"{kinds}: announced {sorted(announced)}, lost {sorted(observed)}")
        assert observed == announced, commands
        if index + 1 == len(offers):
            break


def test_patch_by_index_fails_once_the_list_has_changed(cluster):
    cluster.add_nodes("c1", tainted=True)
    cluster.apply(m.deployment("web", 1, m.pod_spec(500, tolerations=[m.POOL_TAINT | {"value": "bacth"}])))
    _, (command,), _ = offered_steps(cluster, ["explain"])[0]
    tolerations = [m.POOL_TAINT | {"key": "team"}, m.POOL_TAINT | {"value": "bacth"}]
    cluster.apply(m.deployment("web", 1, m.pod_spec(500, tolerations=tolerations)))

    with pytest.raises(RuntimeError, match="exited with 1"):
        cluster.shell(command)
