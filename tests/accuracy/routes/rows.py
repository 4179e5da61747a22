"""The obstacles. Each is put in the way of a workload whose pods already run."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Flag, auto

from tests.accuracy.faults.names import create_path, object_path
from tests.accuracy.routes import workloads as w
from tests.support import manifests as m
from tests.support.manifests import NAMESPACE, manifest

Call = tuple[str, str, dict | None]
"""The method, path and body of a request."""


class Need(Flag):
    """What a question needs from the cluster, and an obstacle denies."""

    NOTHING = 0
    POD = auto()
    EVICTION = auto()
    POD_DELETION = auto()
    NODE_UPDATE = auto()
    WORKLOAD_UPDATE = auto()
    SCALING = auto()


@dataclass(frozen=True)
class Row:
    """One obstacle, or a healthy twin if it `stops` nothing.

    Attributes:
        covers: The admission plugins and inventory entries that it stands for.
        calls: The requests that put it in place.
        evidence: Part of the Event or the error with which the control plane confirms it.
        fields: Further fields of the pod spec.
        objects: What those fields need.
        kubelet_stops: The kinds that only a kubelet would stop. None runs, so these are not confirmed.
        skips: The columns whose verdict does not follow from it.
        may_be_unknown: Whether the manual calls it an uncertainty, so that `unknown` is a right verdict too.
    """

    covers: str = ""
    calls: Sequence[Call] = ()
    evidence: str = ""
    stops: Need = Need.POD
    fields: dict = field(default_factory=dict)
    objects: Sequence[dict] = ()
    kinds: Sequence[str] = w.KINDS
    kubelet_stops: Sequence[str] = ()
    skips: Sequence[str] = ()
    may_be_unknown: bool = False


def create(*items: dict) -> list[Call]:
    return [("POST", create_path(item), item) for item in items]


def delete(item: dict) -> list[Call]:
    return [("DELETE", object_path(item), None)]


def patch(*items: dict, **fields) -> list[Call]:
    return [("PATCH", object_path(item) + "/status" * ("status" in fields), fields) for item in items]


def label_nodes(labels: dict) -> list[Call]:
    return patch(*w.NODES, metadata={"labels": labels})


def _taint_nodes(key):
    return patch(*w.NODES, spec={"taints": [{"key": key, "effect": "NoSchedule"}]})


def _limit_range(limit_type="Container", **limits):
    return create(manifest("v1", "LimitRange", "rules", NAMESPACE, spec={"limits": [{"type": limit_type, **limits}]}))


def _enforce(level):
    return patch(w.SHOP, metadata={"labels": {"pod-security.kubernetes.io/enforce": level}})


def _rules(operation="CREATE", resources="pods"):
    return [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": [operation], "resources": resources.split()}]


def _policy(expression, *rule, prefix=""):
    policy = {"matchConstraints": {"resourceRules": _rules(*rule)}, "validations": [{"expression": expression}]}
    binding = {"policyName": "rules", "validationActions": ["Deny"]}
    parameters = []
    if prefix:
        parameters = [manifest("v1", "ConfigMap", "rules", NAMESPACE, data={"prefix": prefix})]
        policy["paramKind"] = {"apiVersion": "v1", "kind": "ConfigMap"}
        binding["paramRef"] = {"name": "rules", "parameterNotFoundAction": "Deny"}
    return create(
        *parameters,
        manifest(_ADMISSION, _POLICY, "rules", spec=policy),
        manifest(_ADMISSION, f"{_POLICY}Binding", "rules", spec=binding),
    )


def _mutating_policy():
    expression = "[JSONPatch{op: 'add', path: '/spec/nodeSelector/sandbox', value: 'true'}]"
    policy = {
        "matchConstraints": {"resourceRules": _rules()},
        "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}],
    }
    return create(
        manifest(f"{_ADMISSION}beta1", "MutatingAdmissionPolicy", "rules", spec=policy),
        manifest(f"{_ADMISSION}beta1", "MutatingAdmissionPolicyBinding", "rules", spec={"policyName": "rules"}),
    )


def _webhook_without_service(kind):
    """Return a webhook that fails before the API server connects to anything."""
    webhook = {
        "name": "guard.example.com",
        "clientConfig": {"service": {"namespace": "default", "name": "guard"}},
        "rules": _rules(),
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return create(manifest(_ADMISSION, f"{kind}WebhookConfiguration", "guard", webhooks=[webhook]))


_ADMISSION = "admissionregistration.k8s.io/v1"
_DRA = "resource.k8s.io/v1"
_POLICY = "ValidatingAdmissionPolicy"
_HAS_PREFIX = "object.spec.containers.all(c, c.image.startsWith(params.data.prefix))"
_NO_MATCH = "didn't match Pod's node affinity/selector"
_MOVABLE = tuple(kind for kind in w.KINDS if kind != "DaemonSet")
"""A DaemonSet wants no pod on a node that its template does not select or tolerate."""
_NAMESPACE_SELECTOR = patch(
    w.SHOP, metadata={"annotations": {"scheduler.alpha.kubernetes.io/node-selector": "team=shop"}}
)
_PRESSURE = {"conditions": [{"type": "Ready", "status": "True"}, {"type": "DiskPressure", "status": "True"}]}

_CLASS = m.storage_class()
_CLASS["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
_CLASSLESS = {key: value for key, value in m.CLAIM_SPEC.items() if key != "storageClassName"}
_CLASSLESS_VOLUME = {"name": "cache", "ephemeral": {"volumeClaimTemplate": {"spec": _CLASSLESS}}}
_ABOUT_THE_CLUSTER = (
    *("taint", "remove-node", "fail-domain", "drain-change", "drain", "drain-deleting", "replace", "replace-pool"),
    *("survives", "drainable", "upgradable", "check", "overview", "growth", "right-size", "shrink", "add-node"),
)
_EPHEMERAL = {"fields": {"volumes": [m.EPHEMERAL_VOLUME]}, "objects": [_CLASS]}

_SHARE = {"accessModes": ["ReadWriteMany"], "storageClassName": ""}
_VOLUME = manifest(
    "v1",
    "PersistentVolume",
    NAMESPACE,
    spec=_SHARE | {"capacity": {"storage": "1Gi"}, "nfs": {"server": "nfs.example.com", "path": "/"}},
)
_PVC = manifest(
    "v1", "PersistentVolumeClaim", "data", NAMESPACE, spec=m.CLAIM_SPEC | _SHARE | {"volumeName": NAMESPACE}
)
_SHARED_VOLUME = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}

_DEVICE_CLASS = manifest(_DRA, "DeviceClass", "link", spec={})
_CLAIM = {"devices": {"requests": [{"name": "link", "exactly": {"deviceClassName": "link"}}]}}
_CLAIM_TEMPLATE = manifest(_DRA, "ResourceClaimTemplate", "link", NAMESPACE, spec={"spec": _CLAIM})
_SLICE = {
    "driver": "link.example.com",
    "allNodes": True,
    "pool": {"name": "links", "generation": 1, "resourceSliceCount": 1},
    "devices": [{"name": f"link-{number}"} for number in range(24)],
}
_DEVICES = {
    "fields": {"resourceClaims": [{"name": "link", "resourceClaimTemplateName": "link"}]},
    "objects": [_DEVICE_CLASS, _CLAIM_TEMPLATE, manifest(_DRA, "ResourceSlice", "links", spec=_SLICE)],
}

_CACHE = m.workload("DaemonSet", "cache", m.pod_spec(10))
_NEAR_CACHE = [{"topologyKey": "rack", "labelSelector": m.selector("cache")}]
_AFFINITY = {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": _NEAR_CACHE}}}
_SPREAD = m.zone_spread("web", topologyKey="rack")
_LINUX = {"os": {"name": "linux"}}

ROWS = {
    "healthy": Row(stops=Need.NOTHING),
    "healthy-rules": Row(
        calls=[
            *create(m.quota({"requests.cpu": "20"})),
            *_limit_range(max={"memory": "1Gi"}),
            *_enforce("baseline"),
            *_policy("!has(object.spec.containers[0].lifecycle)"),
        ],
        stops=Need.NOTHING,
    ),
    "healthy-workload-policy": Row(
        calls=_policy(
            "!has(object.spec.template.spec.containers[0].lifecycle)", "UPDATE", "deployments statefulsets daemonsets"
        ),
        stops=Need.NOTHING,
    ),
    "healthy-references": Row(
        stops=Need.NOTHING,
        fields={"volumes": [m.EPHEMERAL_VOLUME, _CLASSLESS_VOLUME, _SHARED_VOLUME]}
        | _DEVICES["fields"]
        | _AFFINITY
        | _SPREAD
        | _LINUX,
        objects=[_CLASS, _VOLUME, _PVC, _CACHE, *_DEVICES["objects"]],
    ),
    # No namespace controller runs, so this is the moment before it deletes the workload. A question that does not
    # name the workload is about the cluster without it.
    "namespace-terminating": Row("NamespaceLifecycle", delete(w.SHOP), "being terminated", skips=_ABOUT_THE_CLUSTER),
    "quota": Row("ResourceQuota", create(m.quota({"requests.cpu": "400m"})), "exceeded quota"),
    "quota-needs-limit": Row("ResourceQuota", create(m.quota({"limits.cpu": "20"})), "must specify"),
    "quota-pvc": Row(
        "ResourceQuota", create(m.quota({"persistentvolumeclaims": "0"})), "exceeded quota", **_EPHEMERAL
    ),
    "limit-range-max": Row("LimitRanger", _limit_range(max={"memory": "64Mi"}), "memory"),
    "limit-range-default": Row("LimitRanger PodValidation", _limit_range(default={"cpu": "200m"}), "cpu limit"),
    "limit-range-pvc": Row(
        "LimitRanger", _limit_range("PersistentVolumeClaim", min={"storage": "5Gi"}), "minimum storage", **_EPHEMERAL
    ),
    "pod-security": Row("PodSecurity", _enforce("restricted"), "violates PodSecurity"),
    "service-account": Row("ServiceAccount PodSpec.serviceAccountName", delete(w.ACCOUNT), "service account"),
    "priority-class": Row("Priority PodSpec.priorityClassName", delete(w.PRIORITY_CLASS), "no PriorityClass"),
    "runtime-class": Row("RuntimeClass PodSpec.runtimeClassName", delete(w.RUNTIME_CLASS), "RuntimeClass"),
    "runtime-selector": Row(
        "RuntimeClass", patch(w.RUNTIME_CLASS, scheduling={"nodeSelector": {"sandbox": "true"}}), _NO_MATCH
    ),
    "runtime-conflict": Row(
        "RuntimeClass", patch(w.RUNTIME_CLASS, scheduling={"nodeSelector": {"disk": "hdd"}}), "conflict"
    ),
    "runtime-overhead": Row(
        "RuntimeClass", patch(w.RUNTIME_CLASS, overhead={"podFixed": {"cpu": "250"}}), "Insufficient cpu"
    ),
    "namespace-selector": Row("PodNodeSelector", _NAMESPACE_SELECTOR, _NO_MATCH, may_be_unknown=True),
    "namespace-selector-aks": Row(
        "PodNodeSelector", [*_NAMESPACE_SELECTOR, *label_nodes({"kubernetes.azure.com/cluster": "prod"})], _NO_MATCH
    ),
    "policy-label": Row(_POLICY, _policy("'team' in object.metadata.labels"), _POLICY),
    "policy-probe": Row(_POLICY, _policy("object.spec.containers.all(c, has(c.readinessProbe))"), _POLICY),
    "policy-parameter": Row(_POLICY, _policy(_HAS_PREFIX, prefix="mirror."), "failed expression", may_be_unknown=True),
    "policy-eviction": Row(_POLICY, _policy("false", "CREATE", "pods/eviction"), _POLICY, Need.EVICTION),
    "policy-deletion": Row(
        _POLICY,
        _policy("request.userInfo.username.startsWith('system:')", "DELETE"),
        _POLICY,
        Need.POD_DELETION,
        may_be_unknown=True,
    ),
    "policy-node": Row(_POLICY, _policy("false", "UPDATE", "nodes"), _POLICY, Need.NODE_UPDATE),
    "policy-update": Row(
        _POLICY,
        _policy("false", "UPDATE", "deployments statefulsets daemonsets cronjobs"),
        _POLICY,
        Need.WORKLOAD_UPDATE,
    ),
    "policy-scale": Row(
        _POLICY,
        _policy("object.spec.replicas <= 3", "UPDATE", "*/scale"),
        _POLICY,
        Need.SCALING,
        kinds=("Deployment", "StatefulSet", "Operator"),
    ),
    "mutating-policy": Row("MutatingAdmissionPolicy", _mutating_policy(), _NO_MATCH, may_be_unknown=True),
    "mutating-webhook": Row(
        "MutatingAdmissionWebhook",
        _webhook_without_service("Mutating"),
        'service "guard" not found',
        may_be_unknown=True,
    ),
    "validating-webhook": Row(
        "ValidatingAdmissionWebhook",
        _webhook_without_service("Validating"),
        'service "guard" not found',
        may_be_unknown=True,
    ),
    "config-map": Row("ConfigMapEnvSource.name", delete(w.CONFIG_MAP), kubelet_stops=w.KINDS),
    "secret": Row("SecretEnvSource.name", delete(w.SECRET), kubelet_stops=w.KINDS),
    "pvc": Row(
        "PersistentVolumeClaimVolumeSource.claimName",
        delete(_PVC),
        "is being deleted",
        fields={"volumes": [_SHARED_VOLUME]},
        objects=[_VOLUME, _PVC],
    ),
    "storage-class": Row(
        "PersistentVolumeClaimSpec.storageClassName", delete(_CLASS), '"zonal" not found', **_EPHEMERAL
    ),
    "default-storage-class": Row(
        "DefaultStorageClass",
        patch(_CLASS, metadata={"annotations": None}),
        "no storage class is set",
        fields={"volumes": [_CLASSLESS_VOLUME]},
        objects=[_CLASS],
    ),
    "claim-template": Row(
        "PodResourceClaim.resourceClaimTemplateName", delete(_CLAIM_TEMPLATE), '"link" not found', **_DEVICES
    ),
    "device-class": Row(
        "PodResourceClaim.resourceClaimTemplateName", delete(_DEVICE_CLASS), "does not exist", **_DEVICES
    ),
    "pod-affinity": Row(
        "PodAffinityTerm.labelSelector", delete(_CACHE), "pod affinity", fields=_AFFINITY, objects=[_CACHE]
    ),
    "topology-key": Row(
        "TopologySpreadConstraint.labelSelector", label_nodes({"rack": None}), "missing required label", fields=_SPREAD
    ),
    "node-label": Row("PodSpec.nodeSelector", label_nodes({"disk": None}), _NO_MATCH, kinds=_MOVABLE),
    "node-taint": Row("", _taint_nodes("dedicated"), "untolerated taint", kinds=_MOVABLE),
    "node-name": Row(
        "PodSpec.nodeName lifecycle.NewPredicateAdmitHandler NodeAffinity",
        label_nodes({"disk": None}),
        fields={"nodeName": "node-a"},
        kinds=_MOVABLE,
        kubelet_stops=_MOVABLE,
        skips=["shrink"],  # two nodes are empty
    ),
    "node-os": Row(
        "PodOSNotSupported", label_nodes({"kubernetes.io/os": "windows"}), fields=_LINUX, kubelet_stops=w.KINDS
    ),
    "node-pressure": Row(
        "evictionAdmitHandler Evicted",
        [*patch(*w.NODES, status=_PRESSURE), *_taint_nodes("node.kubernetes.io/disk-pressure")],
        "untolerated taint",
        kubelet_stops=["DaemonSet"],
        skips=["add-node", "replace", "replace-pool", "upgradable", "plan"],  # a new node has no pressure
        may_be_unknown=True,
    ),
}

KNOWN_GAPS = {"secret": "Snapshots never list Secrets, so they are assumed to exist."}
"""The rows whose cells are false passes. docs/limitations.md has them."""

WITHOUT_ROW = {
    "DefaultTolerationSeconds ExtendedResourceToleration": "They only add tolerations, which stop no pod.",
    "PodDefaults PodTopologyLabels": "They only fill in fields, and refuse nothing.",
    "ObjectValidation PersistentVolumeClaimResize": "They refuse an edit for its content, never a replacement pod.",
    "PodTolerationRestriction": "It is off by default, so it only raises a doubt.",
    "OtherKindValidation": "It refuses only a written Service or a kind that is not simulated, never a pod.",
    "PriorityClass": "It refuses only a written PriorityClass, never a pod or a workload.",
    "ServerDryRun": "It repeats the answers of a live API server, which a replay lacks.",
    "NodeRestriction": "It limits how a kubelet registers its node, and no kubelet runs.",
    "PodSpec.schedulerName PodSchedulingGate.name": "The obstacle is a stopped controller, which no API object shows.",
    "PodSchedulingGroup.podGroupName": "Kubernetes 1.34, which the recorder runs, has no PodGroups.",
    "daemonSetFilter mirrorPodFilter skipDeletedFilter --force --selector --ignore-daemonsets --timeout": (
        "They are settings of kubectl drain, which stop no new pod."
    ),
}
"""Why some plugins, and the groups of the inventory that these entries are in, have no row."""
