"""A healthy cluster, the objects that a pod can depend on, and pod specs that name them."""

from tests.support import manifests as m
from tests.support.running_workloads import owned, running

SPEC = m.pod_spec(500)
PROBE = m.pod("probe", SPEC)
BASELINE = {"name": m.NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "baseline"}}
NAMESPACES = [
    m.manifest("v1", "Namespace", "default"),
    m.manifest("v1", "Namespace", "shop", metadata=BASELINE),
]
CSI_NODES = [m.manifest("storage.k8s.io/v1", "CSINode", name, spec={"drivers": []}) for name in ("a1", "a2")]
BASE = [
    m.node("a1"),
    m.node("a2", cpu=8000),
    *NAMESPACES,
    *CSI_NODES,
    m.pod("idle", SPEC | {"nodeName": "a2"}),
]
MOUNTS = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
LISTED_KINDS = ("ServiceAccount", "ConfigMap")


def web(spec=SPEC):
    deployment = m.deployment("web", 1, spec)
    replica_set = owned(m.workload("ReplicaSet", "web-1", spec, replicas=1), deployment)
    replica_set["spec"] |= {key: deployment["spec"][key] for key in ("selector", "template")}
    pod = running(replica_set, "web-1-a", spec)
    pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    return [deployment, replica_set, pod]


def volume(*, attach_required=None, **source):
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC | {"volumeName": "pvc-1"})
    claim["metadata"] |= {"uid": "1", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    persistent = m.zonal_volume(claim, "a")
    if source:
        del persistent["spec"]["csi"]
        persistent["spec"] |= source
    driver = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={"attachRequired": attach_required})
    return [claim, persistent, driver, m.storage_class(), m.pod("writer", SPEC | MOUNTS | {"nodeName": "a1"})]


def runtime_class(name):
    return m.manifest("node.k8s.io/v1", "RuntimeClass", name, handler=name)


def named(kind, name="orders", namespace=m.NAMESPACE, **annotations):
    return annotated(m.manifest("v1", kind, name, namespace), annotations)


def annotated(item, annotations):
    return item | {"metadata": item["metadata"] | {"annotations": annotations}}


def container(**fields):
    return SPEC | {"containers": [SPEC["containers"][0] | fields]}


def mounted(**source):
    return container(volumeMounts=[{"name": "v", "mountPath": "/v"}]) | {"volumes": [{"name": "v", **source}]}


NEEDS = {
    "ServiceAccount": SPEC | {"serviceAccountName": "orders"},
    "ConfigMap": mounted(configMap={"name": "orders"}),
    "Secret": container(envFrom=[{"secretRef": {"name": "orders"}}]),
}


def critical_quota(name, namespace):
    selector = {
        "matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": ["system-node-critical"]}]
    }
    return m.manifest("v1", "ResourceQuota", name, namespace, spec={"hard": {"pods": "9"}, "scopeSelector": selector})
