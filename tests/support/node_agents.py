"""Stand-ins for the kubelet and a zonal CSI provisioner. No container runs."""

from tests.support.manifests import CSI_DRIVER, ZONE, zonal_volume

UNREADY_IMAGE = "example.com/never-ready:1"
"""A pod with this image runs but fails its readiness probe."""
EXCLUSIVE_VOLUME_LABEL = "example.com/exclusive-volume"
"""A pod with this label does not start while a pod on another node uses one of its PVCs."""

_RACES = (404, 409)  # the object changed after it was listed; the next sync retries


def pod_path(pod):
    return "/api/v1/namespaces/{namespace}/pods/{name}".format(**pod["metadata"])


def condition(item, type_):
    return next((entry for entry in item["status"].get("conditions", []) if entry["type"] == type_), {})


def is_ready(item):
    return condition(item, "Ready").get("status") == "True"


def is_terminating(item):
    return "deletionTimestamp" in item["metadata"]


def sync(plane, csi_driver=CSI_DRIVER) -> bool:
    """Start and stop the pods of Ready nodes and provision volumes. Return whether there was any work."""
    nodes = {node["metadata"]["name"]: node for node in plane.items("/api/v1/nodes") if is_ready(node)}
    worked = False
    pods = plane.items("/api/v1/pods")
    for pod in pods:
        if _waits_for_volume(pod, pods):
            continue
        if pod["spec"].get("nodeName") in nodes and (is_terminating(pod) or pod["status"]["phase"] == "Pending"):
            (_stop_pod if is_terminating(pod) else start_pod)(plane, pod)
            worked = True
    for claim in plane.items("/api/v1/persistentvolumeclaims"):
        node = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
        if node in nodes and claim["status"]["phase"] == "Pending":
            volume = zonal_volume(claim, nodes[node]["metadata"]["labels"][ZONE])
            volume["spec"]["csi"]["driver"] = csi_driver
            plane.request("POST", "/api/v1/persistentvolumes", volume, allow=_RACES)
            worked = True
    return worked


def _waits_for_volume(pod, pods):
    if is_terminating(pod) or EXCLUSIVE_VOLUME_LABEL not in pod["metadata"].get("labels", {}):
        return False
    claims = [volume for volume in pod["spec"]["volumes"] if "persistentVolumeClaim" in volume]
    others = (other["spec"] for other in pods if other["spec"].get("nodeName") != pod["spec"].get("nodeName"))
    return any(volume in claims for spec in others for volume in spec.get("volumes", ()))


def remove_pod(plane, pod):
    options = {"gracePeriodSeconds": 0, "preconditions": {"uid": pod["metadata"]["uid"]}}
    plane.request("DELETE", pod_path(pod), options, allow=_RACES)


def _stop_pod(plane, pod):
    if pod["metadata"].get("finalizers"):  # the Job controller may be waiting for a final phase
        plane.request("PATCH", f"{pod_path(pod)}/status", {"status": {"phase": "Failed"}}, allow=_RACES)
    remove_pod(plane, pod)


def start_pod(plane, pod):
    started = pod["metadata"]["creationTimestamp"]
    ready = all(container["image"] != UNREADY_IMAGE for container in pod["spec"]["containers"])
    readiness = {"type": "Ready", "status": str(ready), "lastTransitionTime": started}
    conditions = [entry for entry in pod["status"].get("conditions", []) if entry["type"] != "Ready"]
    pod["status"] |= {"phase": "Running", "startTime": started, "conditions": [*conditions, readiness]}
    plane.request("PUT", f"{pod_path(pod)}/status", pod, allow=_RACES)
