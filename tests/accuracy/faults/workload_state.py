"""Summarize how far a workload has rolled out."""

from tests.accuracy.faults.names import key, owner_key
from tests.support.node_agents import is_ready, is_terminating


def summarize(workload: dict, all_pods: list[dict]) -> dict:
    """Return the state of a workload, as records store it."""
    pods = [pod for pod in all_pods if _is_active(pod) and owner_key(pod) == key(workload)]
    running = [pod for pod in pods if "nodeName" in pod["spec"]]
    pending = [pod for pod in pods if "nodeName" not in pod["spec"]]
    status = workload["status"]
    wanted = status["desiredNumberScheduled"] if workload["kind"] == "DaemonSet" else workload["spec"]["replicas"]
    messages = {entry.get("message", "") for pod in pending for entry in pod["status"].get("conditions", [])}
    messages |= {entry["message"] for entry in status.get("conditions", []) if entry["type"] == "ReplicaFailure"}
    return {
        "wanted": wanted,
        "running": len(running),
        "pending": len(pending),
        "missing": max(0, wanted - len(pods)),
        "unready": sum(not is_ready(pod) for pod in running),
        "rolledOut": _is_rolled_out(workload, pods, wanted),
        "pods": sorted([pod["spec"].get("nodeName", ""), _image_tag(pod)] for pod in pods),
        "why": sorted(messages),
    }


def is_incomplete(state: dict) -> bool:
    """Check whether a workload's controller has yet to create or replace a pod."""
    return bool(state["missing"]) or not state["rolledOut"]


def is_stuck(state: dict) -> bool:
    return bool(state["pending"]) or is_incomplete(state)


def _is_rolled_out(workload, pods, wanted):
    spec = workload["spec"]
    status = workload["status"]
    if workload["kind"] == "Deployment":
        return bool(spec.get("paused")) or status.get("updatedReplicas", 0) == status.get("replicas", 0) == wanted
    if spec["updateStrategy"]["type"] == "OnDelete":
        return True
    if workload["kind"] == "DaemonSet":
        return status.get("updatedNumberScheduled", 0) == wanted == len(pods)
    partition = spec["updateStrategy"].get("rollingUpdate", {}).get("partition", 0)
    return len(pods) == wanted and all(
        pod["metadata"]["labels"]["controller-revision-hash"] == status["updateRevision"]
        for pod in pods
        if int(pod["metadata"]["name"].rsplit("-", 1)[1]) >= partition
    )


def _is_active(pod):
    return not is_terminating(pod) and pod["status"]["phase"] in ("Pending", "Running")


def _image_tag(pod):
    return pod["spec"]["containers"][0]["image"].rsplit(":", 1)[1]
