"""A digest of the pod template fields that scheduling ignores, such as env, args, probes and annotations.

Changing one of them starts a rollout, or is forbidden in a Job, but cluster objects and snapshots do not keep them.
The digest is the same for a manifest and for the object that the API server stores for it.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, TypeVar, cast

import msgspec
from msgspec.structs import replace

from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.constraints import Affinity
from kschedctl.objects.containers import Container
from kschedctl.objects.digests.security_fields import security_fields
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import PodSpec, PodTemplateSpec
from kschedctl.objects.pods.host_paths import has_only_system_paths
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.objects.references import required_references, stored_form

_T = TypeVar("_T", bound=TopLevel)

ROLLOUT_KINDS: Final = (Deployment, StatefulSet, DaemonSet)
UNKNOWN_DIGEST: Final = "unknown"
"""Marks a template outside a snapshot whose ignored fields were dropped without a digest."""
CONTAINER_LISTS: Final = ("containers", "initContainers")
# Typed fields are compared directly. Those that are only partly typed stay in the digest.
TYPED_POD_FIELDS: Final = frozenset(PodSpec.__struct_encode_fields__) - {"volumes"} | {"serviceAccount"}
TYPED_CONTAINER_FIELDS: Final = frozenset(Container.__struct_encode_fields__) - {"volumeMounts", "ports"}
RESTARTED: Final = "kubectl.kubernetes.io/restartedAt"
"""`kubectl rollout restart` sets this annotation, and applying a manifest keeps it."""
_SET_BY_KUEUE: Final = ("kueue.x-k8s.io/workload", "kueue.x-k8s.io/pod-suspending-parent")
SIMULATED_RESTART: Final = "now"
"""The value of `RESTARTED` with which a trial restarts a workload. kubectl writes a time, so it is always new."""
_IGNORED_ANNOTATIONS: Final = (RESTARTED, *_SET_BY_KUEUE)
_DEFAULTS: Final[Mapping[object, tuple[object, ...]]] = {
    "apiVersion": ("v1",),
    "defaultMode": (0o644,),
    "divisor": ("0",),
    "dnsPolicy": ("ClusterFirst",),
    "expirationSeconds": (3600,),
    "failureThreshold": (3, 0),
    "path": ("/",),
    "periodSeconds": (10, 0),
    "protocol": ("TCP",),
    "restartPolicy": ("Always",),
    "scheme": ("HTTP",),
    "successThreshold": (1, 0),
    "terminationMessagePath": ("/dev/termination-log",),
    "terminationMessagePolicy": ("File",),
    "timeoutSeconds": (1, 0),
    "volumeMode": ("Filesystem",),
    **dict.fromkeys(("hostIPC", "hostPID", "hostPort", "initialDelaySeconds", "readOnly", "stdin", "tty"), (0,)),
    "stdinOnce": (0,),
}
"""Values that mean the same as an absent field, because the API server fills them in or omits them."""
_QUANTITY_FIELDS: Final = frozenset({"divisor", "sizeLimit", "quantity"})
_NORMALIZED_FIELDS: Final = _DEFAULTS.keys() | _QUANTITY_FIELDS
_encode: Final = json.JSONEncoder(sort_keys=True, default=str, check_circular=False).encode
_RESOURCE_LISTS: Final = frozenset({"requests", "limits", "overhead"})


class _WorkloadSpec(msgspec.Struct):
    template: Any


class _Workload(msgspec.Struct):
    spec: _WorkloadSpec


def with_digest(obj: _T, raw_workload: Mapping[str, Any] | msgspec.Raw | memoryview | None) -> _T:
    """Return a workload with the digest and references of its source's template, and any other object unchanged."""
    if isinstance(obj, CronJob) and raw_workload is not None:
        return cast("_T", _with_job_template_fields(obj, raw_workload))
    if not isinstance(obj, (*ROLLOUT_KINDS, Job, ReplicaSet)) or obj.spec.template.kschedctl_digest:
        return obj
    # A Deployment has the digest itself. A custom resource is not stored, so its active ReplicaSets have it.
    owner = obj.metadata.controller
    template = obj.spec.template
    has_digest = not (isinstance(obj, ReplicaSet) and (owner is None or owner.kind == "Deployment"))
    if isinstance(obj, ReplicaSet) and obj.spec.replicas == 0:
        return obj
    try:
        if raw_workload is None:
            template = replace(template, kschedctl_digest=UNKNOWN_DIGEST if has_digest else "")
        else:
            if isinstance(raw_workload, Mapping):
                source = raw_workload["spec"]["template"]
            else:
                source = msgspec.json.decode(raw_workload, type=_Workload).spec.template
            digest = compute_digest(source) if has_digest else ""
            template = replace(_with_admission_fields(template, source), kschedctl_digest=digest)
    except (KeyError, TypeError, ValueError, RecursionError):
        return obj
    return replace(obj, spec=replace(obj.spec, template=template))


def _with_job_template_fields(cron_job: CronJob, raw: Mapping[str, Any] | msgspec.Raw | memoryview) -> CronJob:
    """A CronJob needs no digest, since each run starts from its current template."""
    job_template = cron_job.spec.job_template
    try:
        source = (raw if isinstance(raw, Mapping) else msgspec.json.decode(raw))["spec"]["jobTemplate"]["spec"][
            "template"
        ]
        # The API server sets dnsPolicy, so without it this comes from a List that has dropped the other fields.
        is_whole = "dnsPolicy" in source["spec"] or "securityContext" in security_fields(source)
        if not (is_whole or cron_job.metadata.is_handwritten):
            return cron_job
        template = _with_admission_fields(job_template.spec.template, source)
    except (KeyError, TypeError, ValueError, RecursionError):
        return cron_job
    job_template = replace(job_template, spec=replace(job_template.spec, template=template))
    return replace(cron_job, spec=replace(cron_job.spec, job_template=job_template))


def _with_admission_fields(template: PodTemplateSpec, source: Mapping[str, Any]) -> PodTemplateSpec:
    names = (name for name in required_references(source) if not name.startswith("ServiceAccount/"))
    return replace(
        template,
        kschedctl_references=tuple(map(stored_form, names)) or template.kschedctl_references,
        kschedctl_security=template.kschedctl_security or security_fields(source),
        kschedctl_no_host_data=template.kschedctl_no_host_data or has_only_system_paths(source),
    )


def compute_digest(template: Mapping[str, Any]) -> str:
    """Return the digest of a template. It is short, so that it reveals little about env values."""
    from hashlib import sha256  # loads OpenSSL

    return sha256(_encode(ignored_fields(template)).encode()).hexdigest()[:8]


def ignored_fields(template: Mapping[str, Any]) -> object:
    """Return the fields of a template that the digest covers, without default values."""
    spec = template.get("spec") or {}
    metadata = template.get("metadata") or {}
    digest_fields = {name: value for name, value in spec.items() if name not in TYPED_POD_FIELDS}
    digest_fields["serviceAccountName"] = spec.get("serviceAccountName") or spec.get("serviceAccount")
    entries = (metadata.get("annotations") or {}).items()
    digest_fields["annotations"] = {key: value for key, value in entries if key not in _IGNORED_ANNOTATIONS}
    for name in CONTAINER_LISTS:
        digest_fields[name] = {
            index: _ignored_container_fields(container or {}) for index, container in enumerate(spec.get(name) or ())
        }
    return normalized(digest_fields)


def canonical_spec(spec: PodSpec) -> object:
    """Return the typed fields of a spec in a form that ignores spelling, such as `1000m` for `1`."""
    # Empty values are significant in selectors, so those fields are compared as they are.
    verbatim_fields = (spec.node_selector or None, spec.affinity or Affinity(), spec.topology_spread_constraints)
    return verbatim_fields, normalized(msgspec.to_builtins(spec))


def _ignored_container_fields(container: Mapping[str, Any]) -> dict[str, Any]:
    digest_fields = {name: value for name, value in container.items() if name not in TYPED_CONTAINER_FIELDS}
    name, _, digest = (container.get("image") or "").rpartition("/")[2].partition("@")
    tag = name.partition(":")[2] or ("" if digest else "latest")
    if digest_fields.get("imagePullPolicy") == ("Always" if tag == "latest" else "IfNotPresent"):
        del digest_fields["imagePullPolicy"]
    return digest_fields


def normalized(value: object, name: object = "") -> object:
    """Drop defaults and empty values. Return None if nothing remains."""
    if not isinstance(value, (str, int)):
        if isinstance(value, (dict, Mapping)):
            digest_fields: dict[str, object] = {}
            has_quantities = name in _RESOURCE_LISTS
            for key, item in value.items():
                if item.__class__ is str and item and not has_quantities and key not in _NORMALIZED_FIELDS:
                    digest_fields[str(key)] = item
                elif (kept := normalized(item, "quantity" if has_quantities else key)) is not None:
                    digest_fields[str(key)] = kept
            return digest_fields or None
        if isinstance(value, (list, tuple)):
            return [normalized(nested_value) for nested_value in value] or None
    if value == "" or (name in _DEFAULTS and value in _DEFAULTS[name]):
        return None
    if name in _QUANTITY_FIELDS and value is not None:
        with suppress(QuantityError):
            return parse_quantity(str(value)).nano
    return value
