"""Admission and rollout cases that run both in process and against a real control plane."""

from tests.support import manifests as m

SPEC = m.pod_spec(100)
NEW_SPEC = m.pod_spec(100, image="example.com/app:2")

WITH_UNREACHABLE_NODE = {
    "rolling": ("Deployment", {"replicas": 2}, False),
    "recreate": ("Deployment", {"replicas": 2, "strategy": {"type": "Recreate"}}, True),
    "stateful-set": ("StatefulSet", {"replicas": 2}, True),
    "daemon-set": ("DaemonSet", {}, True),
    "two-unavailable": ("DaemonSet", {"updateStrategy": {"rollingUpdate": {"maxUnavailable": 2}}}, False),
}
"""A kind, its fields, and whether its rollout gets stuck if one of its two pods is on an unreachable node."""


def limit_range(type_="Container", **item):
    return m.manifest("v1", "LimitRange", "limits", m.NAMESPACE, spec={"limits": [{"type": type_, **item}]})


def claim(size="1Gi", **fields):
    spec = m.CLAIM_SPEC | {"resources": {"requests": {"storage": size}}} | fields
    return m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=spec)


def job(spec=SPEC, **fields):
    template = {"metadata": {"labels": {"app": "batch"}}, "spec": spec | {"restartPolicy": "Never"}}
    return m.manifest("batch/v1", "Job", "batch", m.NAMESPACE, spec={"template": template, **fields})


def database(size="1Gi", **fields):
    templates = [{"metadata": {"name": "data"}, "spec": claim(size)["spec"]}]
    return m.stateful_set("db", 0, SPEC, volumeClaimTemplates=templates, **fields)


def with_resources(**resources):
    return {"containers": [SPEC["containers"][0] | {"resources": resources}]}


def disk_class(disk, policy="Delete"):
    return m.storage_class() | {"parameters": {"type": disk}, "reclaimPolicy": policy}


def volume(size="1Gi", **source):
    spec = {"capacity": {"storage": size}, "accessModes": ["ReadWriteOnce"], **source}
    return m.manifest("v1", "PersistentVolume", "media", spec=spec)


def runtime(handler):
    return m.manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler=handler)


NFS = {"server": "nfs.example.com", "path": "/a"}
WEB = m.deployment("web", 0, SPEC)
API = m.deployment("api", 0, SPEC)
SERVICE = m.manifest("v1", "Service", "web", m.NAMESPACE, spec={"ports": [{"port": 80}]})
_SURGE = {"rollingUpdate": {"maxSurge": 1}}

APPLIES = {
    "selector": ([WEB], [WEB | {"spec": API["spec"]}], True),
    "claim-template": ([database()], [database("2Gi")], True),
    "pod-management": (
        [database(podManagementPolicy="OrderedReady")], [database(podManagementPolicy="Parallel")], True
    ),
    "job-template": ([job()], [job(NEW_SPEC)], True),
    "priority": ([m.priority_class("high", 1)], [m.priority_class("high", 2)], True),
    "binding-mode": ([m.storage_class()], [m.storage_class() | {"volumeBindingMode": "Immediate"}], True),
    "class-parameters": ([disk_class("gp2")], [disk_class("gp3")], True),
    "reclaim-policy": ([disk_class("gp2")], [disk_class("gp2", "Retain")], True),
    "class-expands": ([disk_class("gp2")], [disk_class("gp2") | {"allowVolumeExpansion": True}], False),
    "runtime-handler": ([runtime("runsc")], [runtime("kata")], True),
    "nfs-path": ([volume(nfs=NFS)], [volume(nfs=NFS | {"path": "/b"})], True),
    "host-path": ([volume(hostPath={"path": "/a"})], [volume(hostPath={"path": "/b"})], True),
    "nfs-size": ([volume(nfs=NFS), runtime("a")], [volume("2Gi", nfs=NFS | {"readOnly": False}), runtime("a")], False),
    "host-path-grows": ([volume(hostPath={"path": "/a"})], [volume("2Gi", hostPath={"path": "/a"})], False),
    "claim-class": ([claim()], [claim(storageClassName="fast")], True),
    "claim-shrinks": ([claim("2Gi")], [claim()], True),
    "deployment-count": ([WEB, m.quota({"count/deployments.apps": "1"})], [API], True),
    "service-count": ([m.quota({"services": "0"})], [SERVICE], True),
    "claim-quota": ([m.quota({"requests.storage": "1Gi"})], [claim("2Gi")], True),
    "claim-limit": ([limit_range("PersistentVolumeClaim", max={"storage": "1Gi"})], [claim("2Gi")], True),
    "strategy-recreate": ([WEB], [m.deployment("web", 0, SPEC, strategy=_SURGE | {"type": "Recreate"})], True),
    "strategy-on-delete": ([WEB], [database(updateStrategy={"type": "OnDelete", "rollingUpdate": {}})], True),
    "strategy-surge": ([WEB], [m.workload("DaemonSet", "agent", SPEC, updateStrategy=_SURGE)], True),
    "job-env": ([job()], [job(m.pod_spec(100, env={"MODE": "fast"}))], True),
    "job-completions": ([job(completions=1)], [job(completions=2)], True),
    "job-restart-policy": ([WEB], [job() | {"spec": {"template": {"spec": SPEC}}}], True),
    "number-in-env": ([WEB], [m.deployment("api", 0, m.pod_spec(100, env={"PORT": 80}))], True),
    "pdb-both-limits": ([WEB], [m.pdb("web", minAvailable=1, maxUnavailable=1)], True),
    "leftover-rolling-update": (
        [database(updateStrategy={"rollingUpdate": {"partition": 0}})],
        [database(updateStrategy={"type": "OnDelete", "rollingUpdate": None})],
        False,
    ),
    "already-over-quota": ([WEB, m.quota({"count/deployments.apps": "0"})], [WEB, SERVICE], False),
    "unchanged": (
        [WEB, database(), job(), claim(), m.priority_class("high", 1), m.storage_class(),
         m.quota({"count/deployments.apps": "1", "requests.storage": "1Gi"})],
        [WEB, database("1024Mi"), job(), claim(), m.priority_class("high", 1), m.storage_class()],
        False,
    ),
}  # fmt: skip
"""The live objects, the applied objects, and whether the API server rejects one."""

STORAGE_QUOTAS = [
    {"persistentvolumeclaims": "2"},
    {"requests.storage": "2500Mi"},
    {"zonal.storageclass.storage.k8s.io/requests.storage": "2Gi"},
]
"""Each allows two PVCs."""

_IGNORE_DISRUPTIONS = {
    "action": "Ignore",
    "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}],
}
EVICTED_JOBS = {
    "no-retry": ({"backoffLimit": 0}, True),
    "one-retry": ({"backoffLimit": 1}, False),
    "per-index": ({"backoffLimitPerIndex": 0, "completionMode": "Indexed", "completions": 1}, True),
    "ignored": ({"backoffLimit": 0, "podFailurePolicy": {"rules": [_IGNORE_DISRUPTIONS]}}, False),
}
"""Job fields, and whether one eviction fails the Job."""


def _secured(pod=None, container=None, ports=(), **fields):
    own = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}} | (container or {})
    shared = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}} | (pod or {})
    main = SPEC["containers"][0] | {"securityContext": own, "ports": list(ports)}
    return {"containers": [main], "securityContext": shared, **fields}


SECURITY_LEVELS = {
    "restricted": [
        _secured(volumes=[{"name": "a", "emptyDir": {}}, {"name": "b"}], ports=[{"containerPort": 80}]),
        _secured({"runAsNonRoot": None}, {"runAsNonRoot": True}),
        _secured(container={"capabilities": {"drop": ["ALL"], "add": ["NET_BIND_SERVICE"]}}),
        SPEC | {"os": {"name": "windows"}, "securityContext": {"runAsNonRoot": True}},
    ],
    "baseline": [
        SPEC,
        _secured({"runAsUser": 0}),
        _secured({"seccompProfile": None}),
        _secured(container={"runAsNonRoot": False}),
        _secured(container={"allowPrivilegeEscalation": None}),
        _secured(container={"capabilities": {"drop": ["all"]}}),
        _secured(container={"capabilities": {"drop": ["ALL"], "add": ["CHOWN"]}}),
        _secured(initContainers=[{"name": "init", "image": "example.com/init:1"}]),
        _secured(volumes=[{"name": "a", "nfs": {"server": "nfs.example.com", "path": "/"}}]),
    ],
    "privileged": [
        _secured(hostNetwork=True),
        _secured(hostPID=True),
        _secured(ports=[{"containerPort": 80, "hostPort": 80}]),
        _secured(volumes=[{"name": "a", "hostPath": {"path": "/var/log"}}]),
        _secured({"seccompProfile": {"type": "Unconfined"}}),
        _secured({"appArmorProfile": {"type": "Unconfined"}}),
        _secured(container={"privileged": True, "allowPrivilegeEscalation": True}),
        _secured(container={"capabilities": {"add": ["NET_ADMIN"]}}),
    ],
}
"""Pod specs by the strictest Pod Security level that allows them."""
