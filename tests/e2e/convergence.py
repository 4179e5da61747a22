"""Decide whether a cluster has converged, from its state and not from elapsed time."""

import uuid

from tests.support import manifests as m
from tests.support import node_agents
from tests.support.node_agents import EXCLUSIVE_VOLUME_LABEL, condition, is_ready, is_terminating, pod_path

WORKLOAD_PATHS = (
    *(
        f"/apis/apps/v1/namespaces/{{}}/{kind}"
        for kind in ("deployments", "replicasets", "statefulsets", "daemonsets")
    ),
    "/apis/batch/v1/namespaces/{}/jobs",
)
PDB_PATH = "/apis/policy/v1/namespaces/{}/poddisruptionbudgets"
QUOTA_PATH = "/api/v1/namespaces/{}/resourcequotas"
POD_PATH = "/api/v1/namespaces/{}/pods"


def has_converged(plane, namespace) -> bool:
    """Check that all statuses are current, and that no object changes while the queues are worked off."""
    before = _versions(plane, namespace)
    if before is None:
        return False
    sync_scheduler(plane)
    plane.wait("empty work queues", plane.queues_are_empty)
    return _versions(plane, namespace) == before


def sync_scheduler(plane) -> None:
    """Wait until the scheduler has seen every change made so far to nodes and pods.

    Watch events arrive in order, so it has once it binds a new pod that selects a new node label.
    """
    node = next(filter(is_ready, plane.items("/api/v1/nodes")))["metadata"]["name"]
    name = f"probe-{uuid.uuid4()}"
    label = {"example.com/probe": name}
    plane.request("PATCH", f"/api/v1/nodes/{node}", {"metadata": {"labels": label}})
    spec = m.pod_spec(0, nodeSelector=label, tolerations=[{"operator": "Exists"}])
    del spec["containers"][0]["resources"]
    probe = plane.request("POST", POD_PATH.format("default"), m.pod(name, spec, "default")).json()
    try:
        plane.wait("the scheduler", lambda: "nodeName" in plane.request("GET", pod_path(probe)).json()["spec"])
    finally:
        node_agents.remove_pod(plane, probe)


def _versions(plane, namespace):
    """Return the resource versions in a namespace, or None if a component has yet to react to a change."""
    if node_agents.sync(plane):
        return None
    pods, pdbs, quotas = (plane.items(path.format(namespace)) for path in (POD_PATH, PDB_PATH, QUOTA_PATH))
    workloads = [item for path in WORKLOAD_PATHS for item in plane.items(path.format(namespace))]
    if (
        all(map(_pod_is_current, pods))
        and all(_workload_is_current(workload, pods) for workload in workloads)
        and all(_pdb_is_current(pdb, pods) for pdb in pdbs)
        and all(quota["status"].get("hard") == quota["spec"]["hard"] for quota in quotas)
    ):
        objects = (*pods, *pdbs, *quotas, *workloads)
        return {item["metadata"]["uid"]: item["metadata"]["resourceVersion"] for item in objects}
    return None


def _pod_is_current(pod):
    may_wait_on_node = pod["spec"].get("nodeName") and EXCLUSIVE_VOLUME_LABEL in pod["metadata"].get("labels", {})
    if pod["status"]["phase"] != "Pending" or may_wait_on_node:
        return True
    return condition(pod, "PodScheduled").get("status") == "False" and not pod["status"].get("nominatedNodeName")


def _workload_is_current(workload, pods):
    status = workload["status"]
    if "parallelism" in workload["spec"]:  # a Job has no observedGeneration
        return status.get("ready") == _count_ready(workload, pods)
    # StatefulSets and DaemonSets count a terminating pod for as long as it is Ready; the others do not.
    expected = _count_ready(workload, pods, terminating="updateStrategy" in workload["spec"])
    ready = status.get("readyReplicas", status.get("numberReady", 0))
    return status.get("observedGeneration") == workload["metadata"]["generation"] and ready == expected


def _pdb_is_current(pdb, pods):
    if condition(pdb, "DisruptionAllowed").get("reason") == "SyncFailed":
        return True
    status = pdb["status"]
    return (
        status.get("observedGeneration") == pdb["metadata"]["generation"]
        and status["currentHealthy"] == _count_ready(pdb, pods)
        and not status.get("disruptedPods")
    )


def _count_ready(item, pods, *, terminating=False):
    labels = item["spec"]["selector"]["matchLabels"].items()
    selected = [pod for pod in pods if labels <= pod["metadata"].get("labels", {}).items()]
    return sum(is_ready(pod) and (terminating or not is_terminating(pod)) for pod in selected)
