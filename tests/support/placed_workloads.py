"""Builders of Deployments whose pods run on given nodes, and of the traces that an eviction leaves."""

from tests.support import manifests as m

STARTED = "2026-01-02T00:00:00Z"
LOW_MEMORY = (
    "The node was low on resource: memory. Threshold quantity: 100Mi, available: 90Mi. "
    "Container main was using 5Gi, request is 128Mi, has larger consumption of memory. "
)
EVICTED_STATUS = {"phase": "Failed", "reason": "Evicted", "message": LOW_MEMORY}


def _owned_by(obj, kind, name):
    reference = {"apiVersion": "apps/v1", "kind": kind, "name": name, "controller": True}
    obj["metadata"] |= {"ownerReferences": [reference], "creationTimestamp": STARTED}
    return obj


def replica_set(name, revision, replicas, spec):
    labels = {"app": name, "pod-template-hash": revision}
    result = m.workload("ReplicaSet", f"{name}-{revision}", spec, replicas=replicas)
    result["spec"] |= {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}}
    return _owned_by(result, "Deployment", name)


def placed(nodes, spec, name="web", **fields):
    """Return a Deployment, its ReplicaSet and a pod for each entry of `nodes`. An empty entry is a pending pod."""
    objects = [m.deployment(name, len(nodes), spec, **fields), replica_set(name, "1", len(nodes), spec)]
    for index, node in enumerate(nodes):
        pod = m.pod(f"{name}-1-{index}", spec | {"nodeName": node})
        pod["metadata"]["labels"] = {"app": name, "pod-template-hash": "1"}
        pod["status"] = {"phase": "Running" if node else "Pending"}
        objects.append(_owned_by(pod, "ReplicaSet", f"{name}-1"))
    return objects


def eviction_event(pod, reason, message="", component="", **fields):
    involved = {"kind": "Pod", "namespace": m.NAMESPACE, "name": pod}
    event = m.manifest("v1", "Event", f"{pod}.1", m.NAMESPACE, involvedObject=involved, type="Normal", reason=reason)
    return event | {"message": message, "source": {"component": component}} | fields
