"""Builders of running workloads with their PodMetrics. Cpu is in millicores, and memory in Mi."""

from tests.support import manifests as m
from tests.support.running_workloads import on_nodes

SAMPLE_TIME = "2026-02-04T17:12:30Z"
SAMPLED = "sampled Feb 4, 17:12 UTC"


def container(name="main", *, cpu=100, memory=1024, limit=None, **fields):
    resources = {"requests": {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}}
    if limit is not None:
        resources["limits"] = {"memory": f"{limit}Mi"}
    return {"name": name, "image": "example.com/app:1", "resources": resources, **fields}


def deployment(name, replicas, *containers, **spec):
    return m.deployment(name, replicas, {"containers": list(containers or [container()]), **spec})


def app(name, nodes, *containers, **spec):
    """Return a Deployment, its ReplicaSet, and a pod on each of the nodes."""
    return on_nodes(deployment(name, len(nodes), *containers, **spec), *nodes)


def node(name, memory=7168):
    result = m.node(name)
    result["status"]["allocatable"]["memory"] = f"{memory}Mi"
    return result


def pod_metrics(pod, time=SAMPLE_TIME, **usage):
    """Return a pod's sample. Each keyword is a container's name with its cpu and memory."""
    containers = [
        {"name": name, "usage": {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}} for name, (cpu, memory) in usage.items()
    ]
    name, namespace = (pod["metadata"][key] for key in ("name", "namespace"))
    fields = {"timestamp": time, "window": "15s", "containers": containers}
    return m.manifest("metrics.k8s.io/v1beta1", "PodMetrics", name, namespace, **fields)


def samples(objects, time=SAMPLE_TIME, **usage):
    """Return the same sample for each pod among some objects."""
    return [pod_metrics(obj, time, **usage) for obj in objects if obj["kind"] == "Pod"]


def using(objects, **usage):
    """Return some objects with the same sample for each of their pods."""
    return [*objects, *samples(objects, **usage)]
