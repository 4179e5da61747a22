"""Builders of objects that a controller has created."""

from tests.consistency import manifests as m


def owned(obj, owner, day=1):
    reference = {key: owner[key] for key in ("apiVersion", "kind")} | {"name": owner["metadata"]["name"]}
    created = f"2026-01-{day:02}T00:00:00Z"
    obj["metadata"] |= {"ownerReferences": [reference | {"controller": True}], "creationTimestamp": created}
    return obj


def running(owner, name, spec, node="a1", labels=None):
    """Return a pod of a workload. It is pending if `node` is empty."""
    pod = m.pod(name, spec | {"nodeName": node}) | {"status": {"phase": "Running" if node else "Pending"}}
    pod["metadata"]["labels"] = owner["spec"]["template"]["metadata"]["labels"] | (labels or {})
    return owned(pod, owner)
