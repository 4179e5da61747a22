"""Convert between a stored object and a document with all that is known about it.

A live object keeps summaries of its omitted fields: digests, references and security settings. A patch updates them.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import astuple, replace

from kschedctl.control_plane.apiserver.partial_document import PartialDocument, is_omitted
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.replica_sets import CHANGED_DIGEST
from kschedctl.control_plane.workloads.workload import pod_template, with_template
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.digests.field_digests import APP_ARMOR, APPLIED_VALUES, with_field_digests
from kschedctl.objects.digests.security_fields import security_fields, security_template
from kschedctl.objects.digests.template_digest import CONTAINER_LISTS, compute_digest, ignored_fields
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.manifest_spec import (
    ManifestPodSpec,
    PatchedPodSpec,
    pod_spec_of,
    with_dry_run_of,
    with_manifest,
    with_pod_spec,
    without_manifest,
)
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import pointer, to_document, value_at
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.references import required_references, stored_form
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.untyped_data import mapping_at, overlay
from kschedctl.sources.recorded.cluster_autoscaler import with_autoscaler_command
from kschedctl.sources.recorded.controller_settings import with_controller_flags

_REFERRING_FIELDS: Final = frozenset(
    ("envFrom", "valueFrom", "configMapKeyRef", "secretKeyRef", "configMap", "secret", "projected")
)
_REFERRING_LISTS: Final = (*CONTAINER_LISTS, "env", "envFrom", "volumes", "volumeMounts")
_PATCHED_DIGEST: Final = "999999:patched"
"""It has more values than any live field, so the difference cannot be what admission added."""
_SAFE_POD: Final = {"securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}}
_SAFE_CONTAINER: Final = {"securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}}


def known_document(obj: TopLevel, written: Mapping[str, Any]) -> dict[str, Any]:
    """Return an object's current fields, and the omitted ones that its summaries or its last write show."""
    kind = KIND_BY_TYPE[type(obj)]
    type_meta = {"apiVersion": obj.api_version or kind.api_versions[0], "kind": kind.kind}
    spec = pod_spec_of(obj)
    document = to_document(obj if spec is None else with_pod_spec(obj, without_manifest(spec))) | type_meta
    if isinstance(obj, StatefulSet) and obj.spec.ordinals is not None:  # the API server keeps a start of 0
        document["spec"]["ordinals"] = {"start": obj.spec.ordinals.start}
    template: Any = mapping_at(document, *template_path(type(obj).__name__))
    if spec is not None and template:
        for container in _containers(template):
            if not any(container.get("volumeMounts", ())):
                container.pop("volumeMounts", None)
        if isinstance(spec, ManifestPodSpec | PatchedPodSpec):
            source = spec.written if isinstance(spec, ManifestPodSpec) else spec.known
            template["spec"] = overlay(source.get("spec"), template.get("spec", {}))
        elif isinstance(obj, WORKLOAD_TYPES) and (security := security_template(pod_template(obj))):
            fields = {name: value for name, value in security["spec"].items() if name != "volumes" and value != []}
            template["spec"] = overlay(fields, template.get("spec", {}))
    return dict(_with_omitted(type(obj), written, document, ()))


def _with_omitted(kind: type[TopLevel], written: Any, current: Any, path: FieldPath) -> Any:
    """Add only omitted fields, because other changes may have removed typed ones since they were written."""
    if isinstance(written, list) and isinstance(current, list) and len(written) == len(current):
        return [_with_omitted(kind, old, new, path) for old, new in zip(written, current, strict=True)]
    if not (written and isinstance(written, dict) and isinstance(current, dict)):
        return current
    fields = {name: _with_omitted(kind, written.get(name), value, (*path, name)) for name, value in current.items()}
    for name in (name for name in written if name not in current):
        if is_omitted(kind, (*path, name)):
            fields[name] = written[name]
        elif parts := _with_omitted(kind, written[name], {}, (*path, name)):
            fields[name] = parts
    return fields


def has_whole_template(obj: TopLevel, document: Mapping[str, Any]) -> bool:
    """Return whether a known document has all of a pod template. The digest of a live one can prove it."""
    if isinstance(pod_spec_of(obj), ManifestPodSpec):
        return True
    if not isinstance(obj, WORKLOAD_TYPES):
        return False
    return pod_template(obj).kschedctl_digest == compute_digest(
        mapping_at(document, *template_path(type(obj).__name__))
    )


def with_summaries(old: TopLevel, new: TopLevel, patched: PartialDocument) -> TopLevel:
    """Attach what a patch did to the omitted fields. `patched.whole_paths` are only those that it wrote."""
    new = _with_field_digests(new, patched)
    if isinstance(new, Deployment) and any(path[-1:] in (("containers",), ("env",)) for path in patched.whole_paths):
        new = replace(new, kschedctl_preference_policy="")  # the new list says whether it is still set
    if isinstance(new, Deployment) and any(map(_is_command, patched.whole_paths)):
        new = with_autoscaler_command(replace(new, kschedctl_autoscaler=None), patched.new)
    elif any("env" in path for path in patched.whole_paths):
        new = with_autoscaler_command(new, patched.new)
    if isinstance(new, Deployment | StatefulSet) and any(map(_is_command, patched.whole_paths)):
        new = with_controller_flags(replace(new, kschedctl_flags=None), patched.new)
    if isinstance(pod_spec_of(old), ManifestPodSpec):
        return with_dry_run_of(old, with_manifest(new, patched.new))
    if not (isinstance(old, WORKLOAD_TYPES) and isinstance(new, WORKLOAD_TYPES)):
        return new
    prefix = template_path(type(new).__name__)
    paths = [path[len(prefix) :] for path in patched.whole_paths if path[: len(prefix)] == prefix[: len(path)]]
    edit = PartialDocument(mapping_at(patched.old, *prefix), mapping_at(patched.new, *prefix), tuple(paths))
    with suppress(AttributeError, TypeError):  # validation reports the values of the wrong type
        return with_template(new, _patched_template(pod_template(old), pod_template(new), edit))
    return new


def _is_command(path: FieldPath) -> bool:
    """Return whether writing a field replaces an autoscaler's arguments."""
    return not {"containers", "args", "command"}.isdisjoint(path[-1:])


def _with_field_digests(obj: TopLevel, patched: PartialDocument) -> TopLevel:
    """Mark the digests of the fields that a patch writes, unless it repeats the whole live value."""
    if (stored := obj.metadata.kschedctl_digests) is None:
        return obj
    bare = replace(obj, metadata=replace(obj.metadata, kschedctl_digests=None, uid=""))
    old, new = (_digests(bare, document) for document in (patched.old, patched.new))
    changed = {key for key in new if new[key] != old.get(key) and key not in (APPLIED_VALUES, APP_ARMOR)}
    for path in patched.whole_paths:
        text = _digest_key(path, patched.new)
        changed.update(key for key in stored if key.startswith((f"{text}.", f"{text}[")) or key == text)
        if is_omitted(type(obj), path) and not _repeats(patched, path):
            changed.update(key for key in stored if text.startswith((f"{key}.", f"{key}[")))
    changed = {key for key in changed if key in new or not key.endswith(("imagePullPolicy", "enableServiceLinks"))}
    marks = {key: _PATCHED_DIGEST for key in sorted(changed) if new.get(key) != stored.get(key)}
    return replace(obj, metadata=replace(obj.metadata, kschedctl_digests=stored | marks))


def _digests(obj: TopLevel, document: Mapping[str, Any]) -> dict[str, str]:
    data = without_summaries(document)
    if isinstance(obj, Pod):  # without any unread field, it would count as reduced and get no digests
        data["spec"] = {"dnsPolicy": "ClusterFirst", **mapping_at(data, "spec")}
    return with_field_digests(obj, data).metadata.kschedctl_digests or {}


def _digest_key(path: FieldPath, document: Mapping[str, Any]) -> str:
    """Write a path as `field_digests` does, which names the containers of a Pod."""
    if len(path) > 2 and path[1] in CONTAINER_LISTS:
        name = value_at(document, pointer(*path[:3], "name"))
        return f"{path_text(path[:2])}[{name}].{path_text(path[3:])}".removesuffix(".")
    return path_text(path)


def without_summaries(value: Any) -> Any:
    """Drop the fields that kschedctl adds to an object."""
    if not isinstance(value, dict):
        return value
    names = (name for name in value if not (str(name).startswith("kschedctl") and name.isalpha()))
    return {name: without_summaries(value[name]) for name in names}


def _patched_template(old: PodTemplateSpec, new: PodTemplateSpec, edit: PartialDocument) -> PodTemplateSpec:
    writes_omitted = any(is_omitted(PodTemplateSpec, path) and not _repeats(edit, path) for path in edit.whole_paths)
    differs = writes_omitted or edit.is_whole(("metadata",)) or ignored_fields(edit.old) != ignored_fields(edit.new)
    is_restarted = old.metadata.annotations != new.metadata.annotations
    is_changed = differs and (is_restarted or compute_digest(edit.new) != old.kschedctl_digest)
    spec = new.spec
    if differs or edit.is_whole(("spec", "containers")) or isinstance(old.spec, PatchedPodSpec):
        known = without_summaries(dict(edit.new))
        edits = old.spec.edits if isinstance(old.spec, PatchedPodSpec) else ()
        values: tuple[Any, ...] = (*astuple(spec), known, (*edits, (known, edit.whole_paths)))
        spec = PatchedPodSpec(*values)
    return replace(
        new,
        spec=spec,
        kschedctl_digest=CHANGED_DIGEST if is_changed else old.kschedctl_digest,
        kschedctl_references=_references(old, edit),
        kschedctl_security=_security(old, edit),
        kschedctl_no_host_data=old.kschedctl_no_host_data and old.spec.volumes == spec.volumes,
    )


def _repeats(edit: PartialDocument, path: FieldPath) -> bool:
    """Return whether a patch writes a single value that the object is known to have."""
    old, new = (value_at(document, pointer(*path)) for document in (edit.old, edit.new))
    if path[-1] in ("hostIPC", "hostPID") and "kschedctlSecurity" in edit.old:
        return bool(old) == bool(new)
    return isinstance(new, str | int) and old == new


def _references(old: PodTemplateSpec, edit: PartialDocument) -> tuple[str, ...]:
    """Keep the stored references unless the patch may overwrite one. The input does not say which field has which."""
    spec = dict(mapping_at(edit.new, "spec"))
    if not edit.is_whole(("spec", "containers")):  # an omitted mount may use any volume
        spec["containers"] = [*(spec.get("containers") or ()), {"volumeMounts": spec.get("volumes")}]
    names = (name for name in required_references({"spec": spec}) if not name.startswith("ServiceAccount/"))
    kept = () if any(map(_may_overwrite_reference, edit.whole_paths)) else old.kschedctl_references
    return tuple(dict.fromkeys((*kept, *map(stored_form, names))))


def _may_overwrite_reference(path: FieldPath) -> bool:
    if path in ((), ("spec",)):
        return True
    return path[-2 if path[-1] == -1 else -1] in _REFERRING_LISTS or not _REFERRING_FIELDS.isdisjoint(path)


def _security(old: PodTemplateSpec, edit: PartialDocument) -> str:
    old_fields, fields = (msgspec.json.decode(security_fields(template)) for template in (edit.old, edit.new))
    if (stored := security_template(old)) is None:
        if fields == old_fields:
            return ""
        # The live settings are unknown, so only what the patch wrote can be at fault.
        fields = overlay(_SAFE_POD, fields)
        for name in fields.keys() & CONTAINER_LISTS:
            fields[name] = [
                container if edit.is_whole(("spec", name, index)) else overlay(_SAFE_CONTAINER, container)
                for index, container in enumerate(fields[name])
            ]
    elif not edit.is_whole(("spec", "volumes")):
        omitted = {volume["name"] for volume in stored["spec"]["volumes"]}.difference(old_fields.get("volumes", ()))
        fields |= {"volumes": sorted(omitted.union(fields.get("volumes", ())))} if omitted else {}
    return msgspec.json.encode(fields, order="sorted").decode()


def _containers(template: Mapping[str, Any]) -> list[Any]:
    return [container for name in CONTAINER_LISTS for container in template.get("spec", {}).get(name, ())]
