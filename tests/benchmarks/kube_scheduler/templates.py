"""Objects as kubectl prints them. Each is serialized once with placeholders, which keeps large clusters cheap.

`__name__` stands for a string, `__int_name__` for a number and `__time__` for a timestamp.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from functools import cache
from typing import Any, NamedTuple

Data = dict[str, Any]

ZONE = "topology.kubernetes.io/zone"
HOSTNAME = "kubernetes.io/hostname"
ENV_COUNT = 14
IMAGE_COUNT = 40
_IMAGE = "registry.example.com/__app__:__tag__"
_APP = {"app": "__app__"}
_REVISION = _APP | {"pod-template-hash": "__hash__"}
_RESOURCES = {"limits": {"memory": "__memory__"}, "requests": {"cpu": "__cpu__", "memory": "__memory__"}}
_TOKEN = "kube-api-access-__token__"
_MOUNTS = [{"mountPath": "/var/run/secrets/kubernetes.io/serviceaccount", "name": _TOKEN, "readOnly": True}]
_CONDITIONS = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")


class Traits(NamedTuple):
    """The properties of a workload that change the structure of its objects."""

    spread: bool = False
    anti_affinity: bool = False
    is_daemon_set: bool = False


Template = Callable[[Traits], Data]


@cache
def format_string(template: Template, traits: Traits) -> str:
    """Return a List item as a format string for the % operator."""
    text = json.dumps(template(traits), sort_keys=True)
    return re.sub(r"__(\w+?)__", r"%(\1)s", re.sub(r'"?__int_(\w+?)__"?', r"%(\1)d", text))


def node(_: Traits) -> Data:
    labels = {
        "eks.amazonaws.com/nodegroup": "__type__",
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/os": "linux",
        "node.kubernetes.io/instance-type": "__type__",
        HOSTNAME: "__name__",
        ZONE: "__zone__",
    }
    size = {"cpu": "__cpu__", "ephemeral-storage": "76224326324", "memory": "__memory__", "pods": "110"}
    images = [{"names": [f"__image{i}__"], "sizeBytes": f"__int_size{i}__"} for i in range(IMAGE_COUNT)]
    ready = [{"status": "True", "type": "Ready"}]
    data = _object("v1", "Node", {}, labels=labels)
    del data["metadata"]["namespace"]
    return data | {"status": {"allocatable": size, "capacity": size, "conditions": ready, "images": images}}


def replica_set(traits: Traits) -> Data:
    template = {"metadata": {"labels": _REVISION}, "spec": _pod_spec(traits)}
    spec = {"replicas": "__int_replicas__", "selector": {"matchLabels": _REVISION}, "template": template}
    return _object("apps/v1", "ReplicaSet", spec, labels=_REVISION, ownerReferences=_owned_by("Deployment"))


def service(_: Traits) -> Data:
    return _object("v1", "Service", {"selector": _APP})


def disruption_budget(_: Traits) -> Data:
    spec = {"maxUnavailable": 1, "selector": {"matchLabels": _APP}}
    status = {"desiredHealthy": "__int_desired__", "disruptionsAllowed": 1}
    status |= dict.fromkeys(("currentHealthy", "expectedPods"), "__int_replicas__")
    return _object("policy/v1", "PodDisruptionBudget", spec) | {"status": status}


def pending_pod(traits: Traits) -> Data:
    spec = _pod_spec(traits) | {"priority": 0, "schedulerName": "default-scheduler"}
    spec["containers"][0]["volumeMounts"] = _MOUNTS
    toleration = {"effect": "NoExecute", "operator": "Exists", "tolerationSeconds": 300}
    spec["tolerations"] = [toleration | {"key": f"node.kubernetes.io/{key}"} for key in ("not-ready", "unreachable")]
    token = {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}}
    root_ca = {"configMap": {"items": [{"key": "ca.crt", "path": "ca.crt"}], "name": "kube-root-ca.crt"}}
    spec["volumes"] = [{"name": _TOKEN, "projected": {"sources": [token, root_ca]}}]
    labels, owner = (_APP, "DaemonSet") if traits.is_daemon_set else (_REVISION, "ReplicaSet")
    return _object("v1", "Pod", spec, labels=labels, ownerReferences=_owned_by(owner))


def running_pod(traits: Traits) -> Data:
    pod = pending_pod(traits)
    pod["spec"]["nodeName"] = "__node__"
    condition = {"lastProbeTime": None, "lastTransitionTime": "__time__", "status": "True"}
    container = {
        "allocatedResources": _RESOURCES["requests"],
        "containerID": "containerd://__container__",
        "image": _IMAGE,
        "name": "main",
        "ready": True,
        "resources": _RESOURCES,
        "restartCount": 0,
        "state": {"running": {"startedAt": "__time__"}},
        "volumeMounts": _MOUNTS,
    }
    pod["status"] = {
        "conditions": [condition | {"type": name} for name in _CONDITIONS],
        "containerStatuses": [container],
        "phase": "Running",
        "qosClass": "Burstable",
        "startTime": "__time__",
    }
    return pod


def bare_pod(traits: Traits) -> Data:
    pod = running_pod(traits)
    del pod["metadata"]["ownerReferences"]
    return pod


def preemptor(traits: Traits) -> Data:
    pod = pending_pod(traits)
    pod["spec"]["priority"] = 1000
    del pod["metadata"]["ownerReferences"]
    return pod


def _object(api_version: str, kind: str, spec: Data, **metadata: Any) -> Data:
    metadata |= {
        "creationTimestamp": "__time__",
        "name": "__name__",
        "namespace": "__namespace__",
        "uid": "__uid__",
    }
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def _owned_by(kind: str) -> list[Data]:
    return [
        {
            "apiVersion": "apps/v1",
            "controller": True,
            "kind": kind,
            "name": "__owner__",
            "uid": "__owner_uid__",
        }
    ]


def _pod_spec(traits: Traits) -> Data:
    container: Data = {
        "env": [{"name": f"OPTION_{i}", "value": f"__env{i}__"} for i in range(ENV_COUNT)],
        "image": _IMAGE,
        "name": "main",
        "ports": [{"containerPort": 8080, "name": "http", "protocol": "TCP"}],
        "resources": _RESOURCES,
    }
    for probe, path in (("livenessProbe", "/livez"), ("readinessProbe", "/readyz")):
        request = {"path": path, "port": 8080, "scheme": "HTTP"}
        container[probe] = {"httpGet": request, "periodSeconds": 10, "timeoutSeconds": 1}
    spec: Data = {"containers": [container]}
    peers = {"labelSelector": {"matchLabels": _APP}}
    if traits.spread:
        constraint = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
        spec["topologySpreadConstraints"] = [peers | constraint]
    if traits.anti_affinity:
        term = {"podAffinityTerm": peers | {"topologyKey": HOSTNAME}, "weight": 100}
        spec["affinity"] = {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}
    return spec
