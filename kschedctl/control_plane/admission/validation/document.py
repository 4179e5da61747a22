"""The document to validate: the original manifest overlaid with the results of defaulting and admission.

Admission changes only the typed fields that scheduling reads. All other fields come from the manifest. A pod
read from a cluster keeps no manifest, since its other fields are known to be valid.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.disabled_fields import drop_disabled_fields
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.objects.containers import Container
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import KubeObject, ObjectMeta
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_volumes import Volume

Document = dict[str, Any]

_UNTYPED_METADATA_FIELDS: Final = ("finalizers", "generation", "ownerReferences")
"""Metadata fields that the typed objects omit or hold only in part."""
_PARTLY_TYPED_FIELDS: Final = frozenset(("schedulingGroup", "workloadRef", "restartPolicyRules", "volumeMounts"))
"""Spec and container fields that are only partly typed, and so must come from the manifest."""


def pod_document(metadata: ObjectMeta, spec: PodSpec, gates: AdmissionGates) -> Field:
    """Build the document for a whole pod from its admitted spec, dropping fields whose gate is off."""
    document = drop_disabled_fields(_merged_spec(spec, _manifest_section(spec, "spec")), gates)
    return Field("", {"metadata": _merged_metadata(metadata, spec), "spec": document})


def template_document(template: Field, spec: PodSpec, gates: AdmissionGates) -> Field:
    """Build the document for a pod template, which gets the defaults of a pod except for requests and limits."""
    defaulted = default_pod_spec(spec)
    containers, init_containers = (
        tuple(replace(container, resources=written.resources) for container, written in zip(*lists, strict=True))
        for lists in ((defaulted.containers, spec.containers), (defaulted.init_containers, spec.init_containers))
    )
    defaulted = replace(defaulted, containers=containers, init_containers=init_containers, resources=spec.resources)
    document = drop_disabled_fields(_merged_spec(defaulted, _manifest_section(spec, "spec")), gates)
    return template.with_value({"metadata": template["metadata"].value, "spec": document})


def metadata_document(metadata: ObjectMeta, spec: PodSpec) -> Field:
    """Build the metadata document. `spec` carries the original manifest."""
    return Field("metadata", _merged_metadata(metadata, spec))


def name_document(metadata: ObjectMeta) -> Field:
    """Build a metadata document with only `name` and `generateName`."""
    return Field("metadata", {"name": metadata.name, "generateName": metadata.generate_name})


def manifest_metadata(spec: PodSpec) -> Document:
    """Return the manifest's metadata fields that the typed objects omit or hold only in part."""
    manifest = _manifest_section(spec, "metadata")
    return {name: manifest[name] for name in _UNTYPED_METADATA_FIELDS if name in manifest}


def _merged_metadata(metadata: ObjectMeta, spec: PodSpec) -> Document:
    return {**_to_dict(metadata), **manifest_metadata(spec)}


def _merged_spec(spec: PodSpec, manifest: Mapping[str, Any]) -> Document:
    document = _overlay_typed_fields(spec, PodSpec, manifest)
    for name, containers in {"containers": spec.containers, "initContainers": spec.init_containers}.items():
        entries = _manifest_entries(manifest, name, [container.name for container in containers])
        document[name] = [
            _overlay_typed_fields(container, Container, entry)
            for container, entry in zip(containers, entries, strict=True)
        ]
    entries = _manifest_entries(manifest, "volumes", [volume.name for volume in spec.volumes])
    document["volumes"] = [_merged_volume(volume, entry) for volume, entry in zip(spec.volumes, entries, strict=True)]
    return document


def _merged_volume(volume: Volume, manifest: Mapping[str, Any]) -> Document:
    """Return a volume's document. Admission changes no volumes, but a missing source means emptyDir."""
    # The type keeps too little of these volumes to validate them without the document.
    is_partly_typed = volume.is_configuration or volume.is_local_storage or volume.projected is not None
    document = dict(manifest) or ({"name": volume.name} if is_partly_typed else _to_dict(volume))
    has_no_source = all(value is None for name, value in document.items() if name != "name")
    return {**document, "emptyDir": {}} if has_no_source else document


def _overlay_typed_fields(typed_object: KubeObject, type_: type[KubeObject], manifest: Mapping[str, Any]) -> Document:
    """Overlay the manifest with the current values of the typed fields."""
    typed_fields = set(type_.__struct_encode_fields__) - _PARTLY_TYPED_FIELDS
    document = {name: value for name, value in manifest.items() if name not in typed_fields}
    return document | {name: value for name, value in _to_dict(typed_object).items() if name in typed_fields}


def _to_dict(value: KubeObject) -> Document:
    raw_object = msgspec.to_builtins(value)
    assert isinstance(raw_object, dict)
    return raw_object


def _manifest_section(spec: PodSpec, name: str) -> Mapping[str, Any]:
    """Return a top-level section of the spec's manifest, or an empty mapping if there is none."""
    manifest_section = spec.written.get(name) if isinstance(spec, ManifestPodSpec) else None
    return manifest_section if isinstance(manifest_section, Mapping) else {}


def _manifest_entries(manifest: Mapping[str, Any], name: str, expected_names: list[str]) -> list[Mapping[str, Any]]:
    """Match list entries to the manifest by position, or by name if entries were added or removed."""
    raw_entries = manifest.get(name)
    entries = raw_entries if isinstance(raw_entries, list) else []
    mapping_entries = [entry if isinstance(entry, Mapping) else {} for entry in entries]
    entry_names = [str(entry.get("name") or "") for entry in mapping_entries]
    if entry_names == expected_names:
        return mapping_entries
    entry_by_name = dict(zip(entry_names, mapping_entries, strict=True))
    return [entry_by_name.get(name, {}) for name in expected_names]
