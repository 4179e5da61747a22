"""A manifest as validating admission sees it: with the API's defaults, and without the values that JSON omits."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.quantity import QuantityError, parse_quantity

_CONTAINER: Final = {
    "resources": {},
    "terminationMessagePath": "/dev/termination-log",
    "terminationMessagePolicy": "File",
}
_PROBE: Final = {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}
_POD: Final = {
    "dnsPolicy": "ClusterFirst", "restartPolicy": "Always", "schedulerName": "default-scheduler",
    "securityContext": {}, "terminationGracePeriodSeconds": 30,
}  # fmt: skip
_HISTORY: Final = {"revisionHistoryLimit": 10}
_DEFAULTS: Final[Mapping[str, Mapping[str, Any]]] = {
    "Pod.spec": _POD | {"enableServiceLinks": True},
    "Deployment.spec": _HISTORY | {"replicas": 1, "progressDeadlineSeconds": 600, "strategy": {}},
    "StatefulSet.spec": _HISTORY | {
        "replicas": 1, "podManagementPolicy": "OrderedReady", "persistentVolumeClaimRetentionPolicy": {},
        "updateStrategy": {"rollingUpdate": {}},
    },
    "DaemonSet.spec": _HISTORY | {"updateStrategy": {}},
    "ReplicaSet.spec": {"replicas": 1},
    "Job.spec": {
        "parallelism": 1, "backoffLimit": 6, "completionMode": "NonIndexed", "suspend": False, "manualSelector": False,
    },
    "CronJob.spec": {
        "concurrencyPolicy": "Allow", "suspend": False, "successfulJobsHistoryLimit": 3, "failedJobsHistoryLimit": 1,
    },
    "Service.spec": {"type": "ClusterIP", "sessionAffinity": "None", "internalTrafficPolicy": "Cluster"},
    "PodDisruptionBudget.spec": {},
    "Ingress.spec": {},
    **{key: {"volumeMode": "Filesystem"} for key in ("PersistentVolumeClaim.spec", "volumeClaimTemplates.spec")},
    **{key: {"type": "RollingUpdate"} for key in ("strategy", "updateStrategy")},
    "Deployment.rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"},
    "DaemonSet.rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1},
    "StatefulSet.rollingUpdate": {"partition": 0},
    "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
    **{key: {"metadata": {}} for key in ("template", "jobTemplate")},
    "template.spec": _POD,
    **dict.fromkeys(("containers", "initContainers"), _CONTAINER),
    **dict.fromkeys(("livenessProbe", "readinessProbe", "startupProbe"), _PROBE),
    **{f"volumes.{key}": {"defaultMode": 420} for key in ("configMap", "secret", "downwardAPI", "projected")},
    "hostPath": {"type": ""},
    "httpGet": {"path": "/", "scheme": "HTTP"},
    "ports": {"protocol": "TCP"},
    "fieldRef": {"apiVersion": "v1"},
}  # fmt: skip
"""By `Kind.field`, `parent.field` or `field`. The entries of a list have its name."""
_SET_BY_SERVER: Final = {
    "Job": "selector podReplacementPolicy",
    "Service": "clusterIP clusterIPs ipFamilies ipFamilyPolicy nodePort externalTrafficPolicy",
}
_TEXT_MAPS: Final = ("annotations", "labels", "matchLabels", "nodeSelector", "data", "binaryData", "volumeAttributes")
_QUANTITY_MAPS: Final = ("limits", "requests", "overhead")
_OMITTED_IF_ZERO: Final = (
    "hostIPC", "hostNetwork", "hostPID", "hostPort", "initialDelaySeconds", "minReadySeconds", "paused", "readOnly",
    "stdin", "stdinOnce", "tty", *_PROBE,
)  # fmt: skip


def _has_known_defaults(manifest: Mapping[str, Any]) -> bool:
    return f"{manifest['kind']}.spec" in _DEFAULTS and is_upstream_group(manifest["apiVersion"])


def open_fields(manifest: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the names of the fields that may differ from `stored_form`. A custom resource's scope is a guess."""
    if not is_upstream_group(manifest["apiVersion"]):
        return "spec", "namespace"
    if _has_known_defaults(manifest):
        return "imagePullSecrets", "ingressClassName"
    return ("spec",) if "spec" in manifest else ("apiGroup",) if "subjects" in manifest else ()


def server_fields(kind: str) -> list[str]:
    """Return the names of the fields whose values only the API server knows."""
    common = "creationTimestamp generation managedFields resourceVersion status uid"
    return f"{common} {_SET_BY_SERVER.get(kind, '')}".split()


def stored_form(manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Return the object that the API server builds. Of an unfamiliar kind, only the metadata changes."""
    if _has_known_defaults(manifest):
        return dict(_stored(manifest, manifest["kind"], "", ""))
    return {**manifest, "metadata": _stored(manifest["metadata"], "", "", "metadata")}


def _stored(value: Any, kind: str, parent: str, name: str) -> Any:
    if isinstance(value, list | tuple):
        return [_stored(item, kind, parent, name) for item in value]
    if name in ("divisor", "sizeLimit"):
        return _quantity(value)
    if not isinstance(value, Mapping) or name in _TEXT_MAPS:
        return value
    if name in _QUANTITY_MAPS:
        return {key: _quantity(amount) for key, amount in value.items()}
    fields = {key: child for key, child in value.items() if not _is_omitted(key, child)}
    keys = (f"{parent or kind}.{name}", f"{kind}.{name}" if name != "spec" else "", name)
    fields = {**_implied(fields, kind, parent, name), **fields}
    fields = {**next((_DEFAULTS[key] for key in keys if key in _DEFAULTS), {}), **fields}
    return {key: _stored(child, kind, name, key) for key, child in fields.items()}


def _quantity(amount: object) -> object:
    with suppress(QuantityError):
        return str(parse_quantity(str(amount)).rounded_up_to_milli())
    return amount


def _is_omitted(name: str, value: object) -> bool:
    if name in (*_OMITTED_IF_ZERO, *_TEXT_MAPS, *_QUANTITY_MAPS):
        return not value
    return value in (None, [], ()) or (value == "" and name != "storageClassName")


def _implied(fields: Mapping[str, Any], kind: str, parent: str, name: str) -> dict[str, Any]:
    """Return the defaults that depend on other fields."""
    if name in ("containers", "initContainers"):
        image, _, digest = str(fields.get("image")).rpartition("/")[2].partition("@")
        is_latest = image.endswith(":latest") or not (":" in image or digest)
        return {"imagePullPolicy": "Always" if is_latest else "IfNotPresent"}
    if name in ("strategy", "updateStrategy") and fields.get("type", "RollingUpdate") == "RollingUpdate":
        return {} if kind == "StatefulSet" and "type" in fields else {"rollingUpdate": {}}
    if account := fields.get("serviceAccountName") or fields.get("serviceAccount"):
        return {"serviceAccountName": account, "serviceAccount": account}
    if (kind, parent, name) == ("Job", "", "spec"):
        completions = {} if "parallelism" in fields else {"completions": 1}
        return completions | ({"backoffLimit": 2**31 - 1} if "backoffLimitPerIndex" in fields else {})
    if name == "volumes" and fields.keys() == {"name"}:
        return {"emptyDir": {}}
    return {"targetPort": fields.get("port")} if (kind, name) == ("Service", "ports") else {}
