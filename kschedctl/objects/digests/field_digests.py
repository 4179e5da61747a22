"""Digests of the unread fields that may not change, or whose change replaces nodes or adds pods, by field path.

A digest is the same for a manifest and for the object that the API server stores for it. It has only 16 bits, so that
it fits many values of a field that holds a secret. Redaction drops it.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from kschedctl.objects.apps import Job, StatefulSet
from kschedctl.objects.core import RuntimeClass
from kschedctl.objects.digests.template_digest import (
    CONTAINER_LISTS,
    TYPED_CONTAINER_FIELDS,
    TYPED_POD_FIELDS,
    compute_digest,
    normalized,
)
from kschedctl.objects.karpenter import Ec2NodeClass, NodePool
from kschedctl.objects.kueue import KUEUE_GROUP, QUEUE_LABEL
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.workload_autoscalers import THRESHOLD, ScaledObject

_T = TypeVar("_T", bound=TopLevel)

IMMUTABLE_SETTINGS: Final[Mapping[type, tuple[str, ...]]] = {
    StorageClass: ("parameters", "reclaimPolicy"),
    RuntimeClass: ("handler",),
    PersistentVolume: ("spec.hostPath", "spec.local", "spec.nfs", "spec.csi.fsType", "spec.csi.volumeAttributes"),
}
_DIGESTED_TYPES: Final = frozenset(
    {Pod, Job, StatefulSet, NodePool, Ec2NodeClass, PersistentVolumeClaim, ScaledObject, *IMMUTABLE_SETTINGS}
)
APPLIED_VALUES: Final = "lastApplied"
"""The key for how many values of a bare Pod the last apply has set. It would remove those that a manifest omits."""
SERVER_SIDE: Final = "serverSide"
"""The key that such a Pod has if that apply was a server-side one."""
APP_ARMOR: Final = "appArmorAnnotations"
"""The key for the number of such a Pod's AppArmor annotations, which a snapshot drops."""
APPLIED_FIELDS: Final = "lastAppliedFields"
"""The key for the names of the optional, immutable fields that the last apply has set in another kind."""
APPLIED_LABELS: Final = "lastAppliedLabels"
"""The key for how many labels the last apply has set in a Job's template."""
_OPTIONAL_FIELDS: Final[Mapping[type, str]] = {
    Job: "backoffLimitPerIndex completionMode completions managedBy podFailurePolicy successPolicy",
    StatefulSet: "podManagementPolicy serviceName",
    PersistentVolumeClaim: "dataSource selector storageClassName volumeMode volumeName",
    PersistentVolume: "nodeAffinity volumeMode",
}
JOB_POD_SPEC: Final = "spec.template.spec"
"""The key for the pod spec of a suspended or queued Job. The template's digest covers annotations, which change."""
JOB_ANNOTATIONS: Final = "spec.template.metadata.annotations"
"""The key for the annotations of that template, other than Kueue's."""
_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_REMOVABLE: Final = (
    *("enableServiceLinks", "imagePullPolicy", "schedulerName", "schedulingGates", "serviceAccount"),
    *("serviceAccountName", "terminationGracePeriodSeconds", "priority", "preemptionPolicy", "tolerationSeconds"),
    "hostPort",
)
"""Fields of a Pod that an update may remove, or that can get the same value back as a default."""
_TOKEN_VOLUME: Final = "kube-api-access-"
_DEFAULT_METADATA_OPTIONS: Final = {
    "httpEndpoint": "enabled",
    "httpProtocolIPv6": "disabled",
    "httpPutResponseHopLimit": 1,
    "httpTokens": "required",
}


def with_field_digests(
    obj: _T, source: Mapping[str, Any] | msgspec.Raw | memoryview, applied: Mapping[str, Any] | None = None
) -> _T:
    """Return an object with the digests of its source. No release updates an object that a controller owns.

    `applied` is the manifest of a server-side apply, which stands in for the last-applied configuration.
    """
    if type(obj) not in _DIGESTED_TYPES or (isinstance(obj, Pod | Job) and obj.metadata.owner_references):
        return obj
    applied_spec = _applied_spec(obj, applied)
    digests = None if isinstance(obj, PersistentVolumeClaim) else field_digests(obj, source)
    if digests is not None and obj.metadata.kschedctl_digests is None:
        digests |= _update_evidence(obj, source, applied_spec)
        digests |= {SERVER_SIDE: "1"} if applied and APPLIED_VALUES in digests else {}
    optional_fields = _OPTIONAL_FIELDS.get(type(obj), "").split() if applied_spec else ()
    if names := " ".join(name for name in optional_fields if applied_spec.get(name) is not None):
        digests = {**(digests or {}), APPLIED_FIELDS: names}
    if isinstance(obj, Job) and (label_count := _applied_label_count(obj, applied_spec)):
        digests = {**(digests or {}), APPLIED_LABELS: str(label_count)}
    return obj if digests is None else replace(obj, metadata=replace(obj.metadata, kschedctl_digests=digests))


def _applied_spec(obj: TopLevel, applied: Mapping[str, Any] | None) -> dict[str, Any]:
    with suppress(KeyError, TypeError, ValueError, RecursionError):
        if applied:  # its owner also gets the tolerations that admission adds
            return dict(applied["spec"]) | {"tolerations": None}
        return dict(json.loads(obj.metadata.annotations[_LAST_APPLIED])["spec"])
    return {}


def _applied_label_count(job: Job, applied_spec: Mapping[str, Any]) -> int:
    with suppress(AttributeError, KeyError, TypeError):
        labels = applied_spec["template"]["metadata"]["labels"]
        return len(labels.keys() & job.spec.template.metadata.labels.keys())
    return 0


def _update_evidence(
    obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw | memoryview, applied_spec: Mapping[str, Any]
) -> dict[str, str]:
    is_applied_pod = isinstance(obj, Pod) and bool(applied_spec)
    if is_applied_pod or (isinstance(obj, Job) and (obj.spec.suspend or QUEUE_LABEL in obj.metadata.labels)):
        with suppress(AttributeError, KeyError, TypeError, ValueError, RecursionError):
            spec = (source if isinstance(source, Mapping) else msgspec.json.decode(source))["spec"]
            if not is_applied_pod:
                return {
                    JOB_POD_SPEC: compute_digest({"spec": spec["template"]["spec"]}),
                    JOB_ANNOTATIONS: annotations_digest(spec["template"]),
                }
            return {
                APPLIED_VALUES: str(len(pod_values(applied_spec) & pod_values(spec))),
                APP_ARMOR: str(len(app_armor_annotations(obj))),
            }
    return {}


def annotations_digest(template: Mapping[str, Any]) -> str:
    """Return the digest of a valid pod template's annotations, other than Kueue's."""
    annotations = (template.get("metadata") or {}).get("annotations") or {}
    return _digest({key: text or "" for key, text in annotations.items() if not key.startswith(f"{KUEUE_GROUP}/")})


def app_armor_annotations(obj: TopLevel) -> list[str]:
    """Return the keys of a pod's AppArmor annotations."""
    return [key for key in obj.metadata.annotations if key.startswith("container.apparmor.security.beta.")]


def pod_values(spec: object) -> set[tuple[object, ...]]:
    """Return the values of a pod spec that an update may not remove, each after the names that lead to it."""
    return set(_values(normalized(spec), ()))


def _values(value: object, path: tuple[object, ...]) -> Iterator[tuple[object, ...]]:
    if isinstance(value, dict):
        limits = value.get("limits")
        if isinstance(limits, dict) and isinstance(requests := value.get("requests", {}), dict):
            value = value | {"requests": limits | requests}
        for name in value.keys() - set(_REMOVABLE):
            yield from _values(value[name], (*path, str(value.get("name")), name))
    elif isinstance(value, list):
        yield from (nested_value for item in value for nested_value in _values(item, path))
    elif value is not None:
        yield *path, value


def field_digests(obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> dict[str, str] | None:
    """Return the digests of an object's source, or None if it was reduced to the fields that we read."""
    if obj.metadata.kschedctl_digests is not None:
        return obj.metadata.kschedctl_digests
    try:
        data = source if isinstance(source, Mapping) else msgspec.json.decode(source)
        fields = _settings(obj, data) if type(obj) in IMMUTABLE_SETTINGS else _unread_fields(obj, data["spec"])
        values = ((path, normalized(value, path.rpartition(".")[2])) for path, value in (fields or {}).items())
        return None if fields is None else {path: _digest(value) for path, value in values if value is not None}
    except (AttributeError, KeyError, TypeError, ValueError, RecursionError):
        return None  # validation reports the fields of the wrong type


def value_count(digest: str) -> int:
    """Return the number of values behind a digest. What admission adds to a field makes it larger."""
    count = digest.partition(":")[0]
    return int(count) if count.isdecimal() and len(count) < 10 else 0


def _digest(value: object) -> str:
    from hashlib import sha256  # loads OpenSSL

    return f"{_count(value)}:{sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()[:4]}"


def _count(value: object) -> int:
    """Count the scalars. A list of them is one value, because a patch replaces it as a whole."""
    if isinstance(value, dict):
        return sum(map(_count, value.values()))
    return sum(map(_count, value)) if isinstance(value, list) and isinstance(value[0], dict) else 1


def _settings(obj: TopLevel, data: Mapping[str, Any]) -> dict[str, object] | None:
    if isinstance(obj, StorageClass) and obj.metadata.uid and "reclaimPolicy" not in data:
        return None  # the API server always sets it
    fields = {path: _setting(data, path) for path in IMMUTABLE_SETTINGS[type(obj)]}
    # Reduction drops the resource version, so with one, the fields of a CSI source are known to be unset.
    is_whole_source = isinstance(obj, PersistentVolume) and obj.spec.csi and obj.metadata.resource_version
    return fields if is_whole_source or normalized(fields) else None


def _setting(data: Any, path: str) -> object:
    for name in path.split("."):
        data = (data or {}).get(name)
    return data


def _unread_fields(obj: TopLevel, spec: Mapping[str, Any]) -> dict[str, object] | None:
    match obj:
        case Pod():
            fields = _pod_fields(spec)
            # A reduced pod keeps parts of its volumes, mounts and ports.
            return fields if any(not path.endswith(("volumes", "volumeMounts", "ports")) for path in fields) else None
        case Job() | StatefulSet() if spec["template"].get("kschedctlDigest"):
            return None
        case StatefulSet() if claims := spec.get("volumeClaimTemplates"):
            return {
                "spec.volumeClaimTemplates": [
                    {key: claim.get(key) for key in ("metadata", "spec")} for claim in claims
                ]
            }
        case Job():
            rules = (spec.get("podFailurePolicy") or {}).get("rules") or ()
            fields = {"spec.podFailurePolicy": [rule.get("onExitCodes") for rule in rules]}
            return fields | {f"spec.{name}": spec.get(name) for name in ("selector", "successPolicy")}
        case NodePool() if obj.metadata.generation or not obj.metadata.uid:  # reduction drops the generation
            return {"spec.template.metadata.annotations": obj.spec.template.metadata.annotations}
        case Ec2NodeClass() if "subnetSelectorTerms" in spec:  # the CRD requires it
            spec = {**spec, "metadataOptions": _DEFAULT_METADATA_OPTIONS | (spec.get("metadataOptions") or {})}
            return {f"spec.{name}": _unordered(value) for name, value in spec.items()}
        case ScaledObject():
            return {trigger_path(index): _amounts(trigger) for index, trigger in enumerate(spec["triggers"])}
    return None


def trigger_path(index: int) -> str:
    """Return the key of the digest of a KEDA trigger."""
    return f"spec.triggers[{index}].metadata"


def _amounts(trigger: Mapping[str, Any]) -> list[str]:
    """Return the settings of a KEDA trigger that could be its threshold. The others can hold credentials."""
    settings = (trigger.get("metadata") or {}).items()
    return sorted(f"{name}={value}" for name, value in settings if THRESHOLD.fullmatch(str(value)))


def _pod_fields(spec: Mapping[str, Any]) -> dict[str, object]:
    fields = {f"spec.{name}": value for name, value in spec.items() if name not in TYPED_POD_FIELDS}
    for list_name in CONTAINER_LISTS:
        for container in spec.get(list_name) or ():
            prefix = f"spec.{list_name}[{container['name']}]"
            fields |= {
                f"{prefix}.{key}": value for key, value in container.items() if key not in TYPED_CONTAINER_FIELDS
            }
    for key, entries in fields.items():
        if key.endswith(("volumes", "volumeMounts")):
            fields[key] = [entry for entry in entries or () if not entry.get("name", "").startswith(_TOKEN_VOLUME)]
    return fields


def _unordered(value: object) -> object:
    return sorted(value, key=lambda item: _digest(normalized(item))) if isinstance(value, list) else value
