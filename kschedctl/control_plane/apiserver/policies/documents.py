"""Turn typed objects into the documents that the API server gets, with their other fields if a source has them."""

from __future__ import annotations

import re
from collections.abc import Hashable, Mapping
from typing import Any, Final

from msgspec import json, to_builtins

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.objects.digests.template_digest import CONTAINER_LISTS
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.manifest_spec import ManifestPodSpec, pod_spec_of, with_pod_spec, without_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode
from kschedctl.sources.recorded.full_objects import Key, source_key
from kschedctl.sources.stored_forms.reduction import reduce_object

Document = dict[str, Any]

GENERATED_KEY: Final = re.compile(
    r"(.*/)?(pod-template-(hash|generation)|controller-(revision-hash|uid)|pod-(name|index)|job-(name|completion-index)"
    r"|restartedAt)|topology\.kubernetes\.io/(region|zone)"
)
"""The labels and annotations whose values differ between the pods or rollouts of one template."""
_NODE_PIN: Final = re.compile(rb'"matchFields":\[[^\]]*\]')
_TOKEN_SOURCES: Final = (
    {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
    {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]}},
)
_TOKEN_MOUNT: Final = {
    "name": "kube-api-access-x7k2p", "readOnly": True, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount",
}  # fmt: skip


def written_template(obj: TopLevel | None) -> Document | None:
    """Return a pod or a workload's template as its manifest has it."""
    spec = pod_spec_of(obj)
    return spec.written or None if isinstance(spec, ManifestPodSpec) else None


def typed_document(obj: TopLevel) -> Document:
    """Return the API fields that a typed object has."""
    if spec := pod_spec_of(obj):
        obj = with_pod_spec(obj, without_manifest(spec))
    kind = KIND_BY_TYPE[type(obj)]
    document = {"apiVersion": kind.api_versions[0], "kind": kind.kind, **_api_fields(to_builtins(obj))}
    document.pop("status", None)
    return document


def _api_fields(value: Any, name: str = "") -> Any:
    """Drop our own fields, and the mounts, whose type has not even a name. The CEL library takes no tuples."""
    if isinstance(value, list | tuple):
        return list(map(_api_fields, value))
    if not isinstance(value, dict) or name in ("labels", "annotations"):
        return value
    return {
        key: _api_fields(item, key)
        for key, item in value.items()
        if not str(key).startswith("kschedctl") and key != "volumeMounts"
    }


def full_document(obj: TopLevel, source: Mapping[str, Any]) -> Document | None:
    """Return the source of an object, with what controllers, admission and changes have done to its typed fields."""
    try:
        original = reduce_object(decode(source, type(obj)))
    except SchemaMismatchError:
        return None
    current = typed_document(obj)
    merged = _merged(source, typed_document(original), current)
    return {**merged, "apiVersion": current["apiVersion"], "kind": current["kind"]}


def _merged(source: Any, before: Any, after: Any) -> Any:
    """Apply the change from `before` to `after` to `source`. None is an absent field."""
    if before == after:
        return source
    if isinstance(source, Mapping) and isinstance(after, dict | None):
        before = before or {}
        changed = {
            key: _merged(source.get(key), before.get(key), (after or {}).get(key)) for key in before | (after or {})
        }
        return {key: item for key, item in {**source, **changed}.items() if item is not None} or after
    if isinstance(source, list) and isinstance(after, list | None):
        lists = (source, before or [], after or [])
        if all(isinstance(item, Mapping) and "name" in item for items in lists for item in items):
            sources, earlier, later = ({item["name"]: item for item in items} for items in lists)
            names = (name for name in sources | later if name in later or name not in earlier)
            return [_merged(sources.get(name), earlier.get(name), later.get(name)) for name in names]
        if len(set(map(len, lists))) == 1:
            return list(map(_merged, *lists))
    return after


def pod_key(pod: Pod) -> Key:
    """Return the key under which a pod's source is kept."""
    return source_key("Pod", pod.metadata, (container.name for container in pod.spec.containers))


def origins(request: AdmissionRequest) -> list[Key]:
    """Return the objects that may hold the other fields of a request's object, the best first."""
    obj = request.object or request.old_object
    if not isinstance(obj, Pod):
        return [*request.owners] if request.sender and request.owners and not request.old_object else [request.key]
    if request.creates_pod and request.controller is not None:
        return [*request.owners]
    return [pod_key(request.predecessor or obj)]


def template_key(request: AdmissionRequest, *, is_replica: bool) -> Hashable:
    """Identify a new pod, while its request is alive. With `is_replica`, ignore what sets its siblings apart."""
    pod = request.pod
    entries = [
        {key: "" if is_replica and GENERATED_KEY.fullmatch(key) else value for key, value in texts.items()}
        for texts in (pod.metadata.labels, pod.metadata.annotations)
    ]
    fields = json.encode((pod.name, entries, without_manifest(pod.spec)))
    if is_replica:
        fields = _NODE_PIN.sub(b"", fields.replace(f'{pod.name}"'.encode(), b'"'))
    edits = getattr(pod_spec_of(request.submitted), "edits", None)
    return *origins(request), fields, id(edits), request.predecessor is None, id(written_template(request.submitted))


def part_for(request: AdmissionRequest, origin_kind: str, origin: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the part of an origin from which a controller makes a request's object."""
    spec = Field("", origin)["spec"]
    match request.key.kind:
        case kind if kind == origin_kind:
            return origin
        case "Pod":
            return Field("", origin).at(".".join(template_path(origin_kind))).mapping or None
        case "Job":
            return spec["jobTemplate"].mapping or None
        case "ReplicaSet" if spec["template"].is_set:
            return {"spec": {name: spec[name].value for name in ("template", "minReadySeconds") if spec[name].is_set}}
        case "PersistentVolumeClaim":
            prefix = request.key.name.rpartition(f"-{Field('', origin).at('metadata.name').text}-")[0]
            claims = spec["volumeClaimTemplates"].items
            return next((claim.mapping for claim in claims if claim.at("metadata.name").text == prefix), None)
    return None


def with_controller_fields(document: Document) -> Document:
    """Add what built-in controllers set on every object that they own, and our types lack."""
    metadata = dict(document["metadata"])
    if owners := metadata.get("ownerReferences"):
        metadata["ownerReferences"] = [{"blockOwnerDeletion": True, **owner} for owner in owners]
        if document["kind"] == "Pod":
            metadata.setdefault("generateName", f"{owners[0].get('name')}-")
    return document | {"metadata": metadata}


def with_token(pod: Document) -> Document:
    """Follow the ServiceAccount plugin. The ServiceAccount is assumed to leave the token mounted."""
    written = Field("", pod)["spec"]
    spec = dict(written.mapping)
    spec["serviceAccountName"] = spec.get("serviceAccountName") or spec.get("serviceAccount") or "default"
    volumes = written["volumes"].items
    has_token = any(volume["name"].text.startswith("kube-api-access-") for volume in volumes)
    if spec.get("automountServiceAccountToken") is not False and not has_token:
        token = {"name": _TOKEN_MOUNT["name"], "projected": {"sources": _TOKEN_SOURCES}}
        spec["volumes"] = [*(volume.value for volume in volumes), token]
        for name in CONTAINER_LISTS:
            spec[name] = [
                {
                    **entry.mapping,
                    "volumeMounts": [*(mount.value for mount in entry["volumeMounts"].items), _TOKEN_MOUNT],
                }
                for entry in written[name].items
            ]
    return pod | {"spec": spec}


def without_injected_containers(pod: Document, submitted: Pod) -> Document:
    """Drop the containers that webhooks are expected to add, since only their requests are known."""
    names = {container.name for container in (*submitted.spec.containers, *submitted.spec.init_containers)}
    spec = Field("", pod)["spec"]
    kept = {key: [entry.value for entry in spec[key].items if entry["name"].text in names] for key in CONTAINER_LISTS}
    return pod | {"spec": {**spec.mapping, **kept}}
