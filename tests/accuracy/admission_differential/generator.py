"""Generate a case from a seed: a valid manifest, up to two mutations, and a namespace with some policy."""

import copy
import json
import random

from tests.support import manifests as m

KINDS = (
    "Deployment", "Deployment", "StatefulSet", "StatefulSet", "DaemonSet", "ReplicaSet", "Job", "Job", "CronJob",
    "CronJob", "PodDisruptionBudget", "PersistentVolumeClaim", "PersistentVolumeClaim", "Pod", "Pod", "Pod", "Service",
    "ConfigMap",
)  # fmt: skip
GPU = "example.com/gpu"
_SECURITY = "pod-security.kubernetes.io/enforce"
_PRIORITY_SCOPE = {"scopeName": "PriorityClass", "operator": "In", "values": ["high"]}
_QUOTAS = (
    {"hard": {"requests.cpu": "1", "requests.memory": "1Gi"}},
    {"hard": {"limits.cpu": "1", "limits.memory": "1Gi"}},
    {"hard": {"cpu": "300m", "limits.ephemeral-storage": "1Gi", "requests.ephemeral-storage": "1Gi"}},
    {"hard": {f"requests.{GPU}": "1", "hugepages-2Mi": "2Mi"}},
    {"hard": {f"limits.{GPU}": "0", "requests.hugepages-2Mi": "4Mi"}},
    {"hard": {"requests.storage": "5Gi", "zonal.storageclass.storage.k8s.io/requests.storage": "3Gi"}},
    {"hard": {"pods": "0"}, "scopes": ["BestEffort"]},
    {"hard": {"pods": "0"}, "scopes": ["Terminating"]},
    {"hard": {"pods": "0"}, "scopeSelector": {"matchExpressions": [_PRIORITY_SCOPE]}},
    {"hard": {"count/jobs.batch": "0", "count/poddisruptionbudgets.policy": "0", "persistentvolumeclaims": "0"}},
)
NAMESPACES = {
    "plain": ({}, None),
    **{
        f"{level}-{version.replace('.', '-')}": ({_SECURITY: level, f"{_SECURITY}-version": version}, None)
        for level in ("baseline", "restricted")
        for version in ("latest", "v1.18", "v1.22", "v1.28")
    },
    **{f"quota-{index}": ({}, quota) for index, quota in enumerate(_QUOTAS)},
}
"""The labels and the quota of each namespace."""
CLUSTER_OBJECTS = (
    m.priority_class("high", 1000),
    m.storage_class() | {"allowVolumeExpansion": True},
    m.storage_class() | {"metadata": {"name": "fixed"}},
)

_LIMITS = [0, 1, 3, -1, "0%", "50%", "100%", "150%", "2", "half"]
_SELECTORS = [
    {},
    {"matchLabels": {"app": "other"}},
    *(
        {"matchExpressions": [{"key": "app", "operator": operator, "values": values}]}
        for operator, values in (("In", ["web"]), ("In", []), ("Exists", []), ("Exists", ["web"]), ("Is", ["web"]))
    ),
]
_FAILURE_RULES = [
    {"action": "FailJob", "onExitCodes": {"containerName": "main", "operator": "In", "values": [1, 42]}},
    {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
]
_PROFILES = [{"type": "Unconfined"}, {"type": "RuntimeDefault"}, {"type": "Localhost", "localhostProfile": "p"}]
_SELINUX = [{"type": "spc_t"}, {"type": "container_engine_t"}, {"user": "root"}, {"level": "s0:c1"}]
_SYSCTLS = ("kernel.msgmax", "net.ipv4.tcp_rmem", "net.ipv4.tcp_fin_timeout", "net.ipv4.tcp_syncookies")
_APPARMOR = "container.apparmor.security.beta.kubernetes.io/main"
_RESOURCES = [
    {},
    {"requests": {"cpu": "2"}},
    {"limits": {"cpu": "500m"}},
    {"limits": {"cpu": "500m", "memory": "512Mi"}},
    {"limits": {"cpu": "2", "memory": "2Gi", "ephemeral-storage": "2Gi"}},
    {"limits": {"cpu": "200m", "memory": "512Mi", "hugepages-2Mi": "4Mi"}},
    {"limits": {GPU: "1"}},
    {"limits": {GPU: "2"}},
]
_VALUES = {
    "accessModes": [["ReadWriteMany"], ["ReadWriteOncePod", "ReadWriteOnce"], ["RWO"]],
    "action": ["FailIndex", "Count", "Retry"],
    "annotations": [{"team": "shop"}, {"a b": "c"}, {_APPARMOR: "unconfined"}, {_APPARMOR: "runtime/default"}],
    "appArmorProfile": _PROFILES,
    "capabilities": [{"add": ["NET_ADMIN"]}, *({"drop": ["ALL"], "add": [c]} for c in ("CHOWN", "NET_BIND_SERVICE"))],
    "completionMode": ["Indexed", "NonIndexed"],
    "concurrencyPolicy": ["Forbid", "Replace", "Skip"],
    "dataSource": [{"kind": "PersistentVolumeClaim", "name": "old"}, {"kind": "VolumeSnapshot", "name": "old"}],
    "finalizers": [["example.com/keep"], ["keep"]],
    "host": ["127.0.0.1"],
    "labels": [{"app": "web", "tier": "front"}, {"app": "web", "version": "1.0+build"}, {"job-name": "other"}],
    "managedBy": ["example.com/queue", "queue"],
    **dict.fromkeys(("maxSurge", "maxUnavailable", "minAvailable"), _LIMITS),
    "operator": ["NotIn", "Exists", "Equal"],
    "os": [{"name": "linux"}, {"name": "windows"}],
    "persistentVolumeClaimRetentionPolicy": [{"whenDeleted": "Delete"}, {"whenScaled": "Keep"}],
    "podFailurePolicy": [{"rules": _FAILURE_RULES}, {"rules": []}],
    "podManagementPolicy": ["Parallel", "OrderedReady", "Ordered"],
    "podReplacementPolicy": ["Failed", "TerminatingOrFailed"],
    "priorityClassName": ["high"],
    "procMount": ["Default", "Unmasked"],
    "resources": _RESOURCES,
    "restartPolicy": ["Always", "Never", "OnFailure"],
    "schedule": [
        "@daily", "@every 90m", "@every day", "@reboot", "0 0 * * * *", "0 0 * *", "0 24 * * *", "0 0 * * 7",
        "0 0 L * *", "*/0 * * * *", "5/15 1-5 ? JAN,jul mon-fri", "0 5-1 * * *", "0 0 0 * *", "TZ=UTC 0 0 * * *",
    ],
    "seLinuxOptions": _SELINUX,
    "seccompProfile": _PROFILES,
    "selector": _SELECTORS,
    "storage": ["1Gi", "1024Mi", "2Gi", "4Gi", "10Gi", "0", "1GB"],
    "storageClassName": ["fixed", "zonal"],
    "strategy": [{"type": "Recreate"}, {"type": "Recreate", "rollingUpdate": {}}],
    "succeededIndexes": ["0", "0,2-3", "2,1", "0-9", "1-1", "first"],
    "successPolicy": [{"rules": [{"succeededCount": 1}]}, {"rules": []}],
    "sysctls": [[{"name": name, "value": "1"}] for name in _SYSCTLS],
    "timeZone": ["Europe/Berlin", "US/Eastern", "UTC", "Local", "Europe/Munich", "+01:00"],
    "type": ["RollingUpdate", "Recreate", "OnDelete"],
    "unhealthyPodEvictionPolicy": ["AlwaysAllow", "Always"],
    "updateStrategy": [{"type": "OnDelete"}, {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}],
    "volumeMode": ["Block", "Filesystem"],
    "volumeName": ["disk-1"],
    "volumes": [
        [{"name": "cache", "hostPath": {"path": "/var/cache"}}],
        [{"name": "cache", "nfs": {"server": "nfs.example.com", "path": "/"}}],
    ],
}  # fmt: skip
"""Plausible values, both valid and invalid, by field name."""
_OPTIONAL_FIELDS = {
    "Deployment": "#minReadySeconds #progressDeadlineSeconds #revisionHistoryLimit ?paused strategy",
    "StatefulSet": "#minReadySeconds #revisionHistoryLimit podManagementPolicy persistentVolumeClaimRetentionPolicy",
    "DaemonSet": "#minReadySeconds #revisionHistoryLimit updateStrategy",
    "ReplicaSet": "#minReadySeconds",
    "Job": "#parallelism #completions #activeDeadlineSeconds #backoffLimit #ttlSecondsAfterFinished "
    "#backoffLimitPerIndex #maxFailedIndexes completionMode managedBy ?manualSelector selector podFailurePolicy "
    "podReplacementPolicy successPolicy ?suspend",
    "CronJob": "#startingDeadlineSeconds #successfulJobsHistoryLimit #failedJobsHistoryLimit concurrencyPolicy "
    "timeZone schedule ?suspend",
    "PodDisruptionBudget": "minAvailable maxUnavailable unhealthyPodEvictionPolicy",
    "PersistentVolumeClaim": "dataSource selector storageClassName volumeMode volumeName",
    "metadata": "annotations labels finalizers",
    "pod": "#activeDeadlineSeconds ?hostNetwork ?hostPID ?hostIPC ?hostUsers os priorityClassName resources "
    "restartPolicy volumes",
    "pod context": "appArmorProfile #runAsUser ?runAsNonRoot seLinuxOptions seccompProfile sysctls",
    "container": "resources",
    "container context": "?allowPrivilegeEscalation appArmorProfile capabilities ?privileged procMount #runAsUser "
    "?runAsNonRoot seLinuxOptions seccompProfile",
    "port": "#hostPort",
    "probe": "host",
}
"""Fields that a mutation may set, by their parent. `#` marks a number and `?` a boolean."""
_NUMBERS = (-1, 0, 0, 1, 2, 3, 80, 600, 700, 100_001)
_UNSCHEDULED_KINDS = ("Service", "ConfigMap")
"""Only the types of their fields are checked."""
_METADATA_ENTRIES = {
    "labels": [("chart", "web-1"), ("chart", "web-2"), ("tier", "front"), ("tier", ""), ("tier", "a b"), ("/", "a")],
    "annotations": [
        ("checksum", "1"), ("checksum", "2"), ("team", "shop"), ("team", ""), ("a b", "c"), (_APPARMOR, "unconfined"),
        ("volume.beta.kubernetes.io/storage-class", "zonal"), ("controller.kubernetes.io/pod-deletion-cost", "low"),
    ],
}  # fmt: skip
_CONTAINER_EXTRAS = (
    {"command": ["serve"], "workingDir": "/srv", "imagePullPolicy": "IfNotPresent", "stdin": False},
    {"envFrom": [{"prefix": "APP_", "configMapRef": {"name": "settings", "optional": True}}]},
    {"env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}, {"name": "EMPTY"}]},
    {"env": [{"name": "CPUS", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu", "divisor": "1"}}}]},
    {"lifecycle": {"preStop": {"exec": {"command": ["sleep", "5"]}}, "postStart": {"httpGet": {"port": 80}}}},
    {"livenessProbe": {"httpGet": {"port": 80, "httpHeaders": [{"name": "Host", "value": "web"}]}}},
    {"startupProbe": {"grpc": {"port": 80}, "failureThreshold": 30}},
    {"resizePolicy": [{"resourceName": "cpu", "restartPolicy": "NotRequired"}]},
    {"imagePullSecret": "misplaced", "lifecycle": {"preStop": {"sleep": {"seconds": 5}, "misspelt": 1}}},
)
_POD_EXTRAS = (
    {"dnsConfig": {"nameservers": ["192.0.2.1"], "options": [{"name": "ndots", "value": "2"}]}},
    {"hostAliases": [{"ip": "192.0.2.1", "hostnames": ["db"]}], "enableServiceLinks": False},
    {"imagePullSecrets": [{"name": "registry"}], "dnsPolicy": "ClusterFirst", "automountServiceAccountToken": False},
    {"readinessGates": [{"conditionType": "example.com/ready"}], "terminationGracePeriodSeconds": 60},
    {"activeDeadlineSeconds": 600},
    {"nodeSelector": {m.HOSTNAME: "a1"}, "enableServiceLinks": True},
    {"schedulingGates": [{"name": "example.com/wait"}]},
)
_VOLUME_EXTRAS = (
    {"configMap": {"name": "settings", "optional": True, "items": [{"key": "a", "path": "a", "mode": 256}]}},
    {"emptyDir": {"medium": "Memory", "sizeLimit": "1024Mi"}},
    {"projected": {"sources": [{"serviceAccountToken": {"path": "token", "audience": "vault"}}]}},
    {"downwardAPI": {"items": [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}]}},
    {"csi": {"driver": "secrets.example.com", "readOnly": True, "volumeAttributes": {"class": "web"}}},
)


def generate(seed: int) -> dict:
    """Return the manifest, and for an update the `previous` one. `bound` says whether a previous PVC is bound."""
    rng = random.Random(seed)
    kind = rng.choice(KINDS)
    prefix = rng.choice(("plain", "plain", "plain", "baseline", "restricted", "quota"))
    namespace = rng.choice([name for name in NAMESPACES if name.startswith(prefix)])
    valid = json.loads(json.dumps(_valid_manifest(rng, kind, f"web-{seed}", namespace)))
    is_update = prefix != "quota" and rng.random() < 0.6
    manifest = copy.deepcopy(valid)
    mutations = []
    if kind not in _UNSCHEDULED_KINDS:
        for _ in range(rng.choice((0, 1, 1, 1, 1, 2))):
            is_metadata = rng.random() < 0.3
            mutations.append(_edit_entry(rng, manifest) if is_metadata else _mutate(rng, manifest, prefix, is_update))
    if not mutations and rng.random() < 0.7:
        mutations.append(_change_type(rng, manifest))
    return {
        "seed": seed,
        "mutations": mutations,
        "manifest": manifest,
        "previous": valid if is_update else None,
        "bound": rng.random() < 0.8,
    }


def _valid_manifest(rng, kind, name, namespace):
    claim = m.CLAIM_SPEC | {"storageClassName": rng.choice(("zonal", "fixed"))}
    claim["resources"] = {"requests": {"storage": "2Gi"}}
    template = {"metadata": _metadata(rng, app="web"), "spec": _pod_spec(rng, kind)}
    spec = {"selector": m.selector("web"), "template": template}
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    api_version = "apps/v1"
    match kind:
        case "Deployment":
            spec |= {"replicas": 1, "strategy": rolling}
        case "ReplicaSet":
            spec |= {"replicas": 1}
        case "DaemonSet":
            spec |= {"updateStrategy": rng.choice((rolling, {"rollingUpdate": {"maxUnavailable": "10%"}}))}
        case "StatefulSet":
            spec |= {"replicas": 1, "serviceName": "web", "ordinals": {"start": 0}}
            spec |= rng.choice(({}, {"podManagementPolicy": "Parallel"}))
            spec |= {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}}
            if not namespace.startswith("quota"):
                spec["volumeClaimTemplates"] = [{"metadata": {"name": "data", **_metadata(rng)}, "spec": claim}]
        case "Job" | "CronJob":
            template["spec"]["restartPolicy"] = "Never"
            indexed = {"completionMode": "Indexed", "completions": 4, "parallelism": 1, "backoffLimitPerIndex": 1}
            indexed["successPolicy"] = {"rules": [{"succeededIndexes": "0-2", "succeededCount": 2}]}
            extras = rng.choice(({}, {"completions": 2}, indexed, {"podFailurePolicy": {"rules": _FAILURE_RULES}}))
            api_version = "batch/v1"
            spec = {"template": template, **extras}
            spec |= rng.choice(({}, {}, {}, {"suspend": True}))
            if kind == "CronJob":
                spec = {"schedule": "*/5 * * * *", "jobTemplate": {"metadata": _metadata(rng), "spec": spec}}
        case "Pod":
            api_version = "v1"
            spec = template["spec"]
        case "Service":
            api_version = "v1"
            spec = {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}
        case "ConfigMap":
            return m.manifest("v1", kind, name, namespace, data={"port": "80", "debug": "true"}, immutable=False)
        case "PodDisruptionBudget":
            api_version = "policy/v1"
            spec = {"selector": m.selector("web"), rng.choice(("minAvailable", "maxUnavailable")): 1}
        case _:
            api_version = "v1"
            spec = claim
    manifest = m.manifest(api_version, kind, name, namespace, spec=spec)
    manifest["metadata"] |= _metadata(rng, app="web")
    return manifest


def _metadata(rng, **labels):
    metadata = {
        "labels": labels | rng.choice(({}, {"chart": "web-1"})),
        "annotations": rng.choice(({}, {"checksum": "1"})),
    }
    return {name: entries for name, entries in metadata.items() if entries}


def _pod_spec(rng, kind):
    """Return a spec that meets the restricted Pod Security level."""
    context = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    resources = {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"cpu": "200m", "memory": "256Mi"}}
    container = {"name": "main", "image": "example.com/app:1", "resources": resources, "securityContext": context}
    main = container | {
        "args": ["--verbose"],
        "env": [{"name": "MODE", "value": "fast"}],
        "ports": [{"name": "http", "containerPort": 80}],
        "readinessProbe": {"httpGet": {"path": "/ready", "port": "http"}, "periodSeconds": 5},
        "volumeMounts": [{"name": "cache", "mountPath": "/cache"}],
        **rng.choice(_CONTAINER_EXTRAS),
    }
    unread = [extra for extra in _POD_EXTRAS if "activeDeadlineSeconds" not in extra or kind in ("Pod", "Job")]
    extras = (
        {},
        {"initContainers": [container | {"name": "init"}]},
        {"tolerations": [{"key": "dedicated", "operator": "Equal", "value": "batch", "effect": "NoSchedule"}]},
        m.zone_spread("web"),
        m.one_per_node("web"),
    )
    return {
        "containers": [main],
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "volumes": [{"name": "cache", "emptyDir": {}}, {"name": "extra", **rng.choice(_VOLUME_EXTRAS)}],
        **rng.choice(extras),
        **rng.choice(unread),
    }


def _edit_entry(rng, manifest):
    """Set or remove a label or an annotation, of the object or of one of its templates."""
    path, parent = rng.choice([(path, parent) for path, parent in _fields(manifest, ()) if path[-1] == "metadata"])
    name = rng.choice(list(_METADATA_ENTRIES))
    parent["metadata"] = parent["metadata"] or {}
    entries = parent["metadata"][name] = parent["metadata"].get(name) or {}
    key, value = rng.choice(_METADATA_ENTRIES[name])
    if key in entries and rng.random() < 0.4:
        del entries[key]
        return f"remove {_dotted(path)}.{name}[{key}]"
    entries[key] = value
    return f"{_dotted(path)}.{name}[{key}] = {json.dumps(value)}"


def _change_type(rng, manifest):
    """Give any field but the object's identity another JSON type, the way that a template or a slip does."""
    identity = {("apiVersion",), ("kind",), ("metadata",), ("metadata", "name"), ("metadata", "namespace")}
    path, parent = rng.choice([(path, parent) for path, parent in _fields(manifest, ()) if path not in identity])
    match value := parent[path[-1]]:
        case list():
            values = (value[0], {"name": "value"}, "text", [value])
        case dict():
            values = ([value], [f"{key}=1" for key in value], "text", True)
        case _:
            values = ([value], {"name": value}, 1.5, 2**40, True, *([] if isinstance(value, str) else ["1x"]))
    parent[path[-1]] = copy.deepcopy(rng.choice(values))
    return f"{_dotted(path)} = {json.dumps(parent[path[-1]])}"


def _mutate(rng, manifest, policy, is_update):
    """Change one field in place, and describe the change."""
    fields = list(_fields(manifest["spec"], ("spec",)))
    additions = list(_additions(manifest, fields))
    # Policies are about the pod. Otherwise, its many fields must not crowd out those of the workload.
    in_pod = rng.random() < (0.25 if policy == "plain" else 0.85)
    fields, additions = (
        [entry for entry in entries if ("template" in entry[0][:-1]) == in_pod] or entries
        for entries in (fields, additions)
    )
    if not is_update and rng.random() < 0.04:
        name = manifest["metadata"]["name"]
        name = rng.choice((f"{name}.v2", name.upper(), *(name.ljust(size, "x") for size in (52, 53, 62, 64, 254))))
        manifest["metadata"]["name"] = name
        return f"metadata.name = {name}"
    if not fields or rng.random() < (0.4 if policy == "plain" else 0.7):
        path, parent, values = rng.choice(additions)
    else:
        path, parent = rng.choice(fields)
        if rng.random() < 0.25:
            del parent[path[-1]]
            return f"remove {_dotted(path)}"
        values = _replacements(rng, path, parent[path[-1]])
    parent[path[-1]] = copy.deepcopy(rng.choice(values))
    return f"{_dotted(path)} = {json.dumps(parent[path[-1]])}"


def _fields(value, path):
    """Yield the path and parent of everything below a value."""
    keys = value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ()
    for key in keys:
        yield (*path, key), value
        yield from _fields(value[key], (*path, key))


def _additions(manifest, fields):
    role = "pod" if manifest["kind"] == "Pod" else manifest["kind"]
    parents = [(("spec",), manifest["spec"], role), (("metadata",), manifest["metadata"], "metadata")]
    suffixes = {
        ("jobTemplate", "spec"): "Job",
        ("template", "metadata"): "metadata",
        ("template", "spec"): "pod",
        ("spec", "securityContext"): "pod context",
        ("containers", 0): "container",
        ("initContainers", 0): "container",
        (0, "securityContext"): "container context",
        ("ports", 0): "port",
        ("readinessProbe", "httpGet"): "probe",
    }
    parents += [(path, parent[path[-1]], suffixes[path[-2:]]) for path, parent in fields if path[-2:] in suffixes]
    for path, parent, role in parents:
        for name in _OPTIONAL_FIELDS[role].split() if isinstance(parent, dict) else ():
            values = {"#": _NUMBERS, "?": (True, False)}.get(name[0]) or _VALUES[name]
            yield (*path, name.lstrip("#?")), parent, values


def _replacements(rng, path, value):
    is_claim_resources = path[-1] == "resources" and not {"template", "containers", "initContainers"} & set(path)
    if path[-1] in _VALUES and not is_claim_resources and rng.random() < 0.75:
        return _VALUES[path[-1]]
    match value:
        case bool():
            return (not value, not value, str(value).lower())
        case int():
            return (*_NUMBERS, str(value))
        case str():
            return ("", "other", "Not_Valid!", value.swapcase(), f"{value}2", "x" * 64, 8080, True)
        case list():
            return ([], value + value[-1:], value[::-1])
    return ({}, None)


def _dotted(path):
    return ".".join(map(str, path))
