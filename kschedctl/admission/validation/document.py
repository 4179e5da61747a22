"""The document to validate: the original manifest overlaid with the results of defaulting and admission.

Admission changes only the typed fields that scheduling reads. All other fields come from the manifest. A pod
read from a cluster keeps no manifest, since its other fields are known to be valid.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.admission.gates import AdmissionGates
from kschedctl.admission.validation.disabled_fields import without_disabled
from kschedctl.admission.validation.field import Field
from kschedctl.objects.containers import Container
from kschedctl.objects.meta import KubeObject, ObjectMeta
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_volumes import Volume
from kschedctl.objects.written import WrittenPodSpec

Document = dict[str, Any]

_METADATA_OF_ITS_OWN: Final = ("finalizers", "generation", "ownerReferences")
"""Metadata fields that the typed objects omit or hold only in part."""
_READ_IN_PART: Final = frozenset(("schedulingGroup", "workloadRef", "restartPolicyRules", "volumeMounts"))
"""Spec and container fields that are only partly typed, and so must come from the manifest."""


def pod_document(metadata: ObjectMeta, spec: PodSpec, gates: AdmissionGates) -> Field:
    """Build the document for a whole pod from its admitted spec, dropping fields whose gate is off."""
    whole = without_disabled(_spec(spec, _written(spec, "spec")), gates)
    return Field("", {"metadata": _metadata(metadata, spec), "spec": whole})


def pod_metadata(metadata: ObjectMeta, spec: PodSpec) -> Field:
    """Build the metadata document. `spec` carries the original manifest."""
    return Field("metadata", _metadata(metadata, spec))


def pod_name(metadata: ObjectMeta) -> Field:
    """Build a metadata document with only `name` and `generateName`."""
    return Field("metadata", {"name": metadata.name, "generateName": metadata.generate_name})


def written_metadata(spec: PodSpec) -> Document:
    """Return the manifest's metadata fields that the typed objects omit or hold only in part."""
    written = _written(spec, "metadata")
    return {name: written[name] for name in _METADATA_OF_ITS_OWN if name in written}


def _metadata(metadata: ObjectMeta, spec: PodSpec) -> Document:
    return {**_typed(metadata), **written_metadata(spec)}


def _spec(spec: PodSpec, written: Mapping[str, Any]) -> Document:
    whole = _merged(spec, PodSpec, written)
    for name, containers in {"containers": spec.containers, "initContainers": spec.init_containers}.items():
        found = _written_entries(written, name, [c.name for c in containers])
        whole[name] = [_merged(c, Container, entry) for c, entry in zip(containers, found, strict=True)]
    found = _written_entries(written, "volumes", [v.name for v in spec.volumes])
    whole["volumes"] = [_volume(v, entry) for v, entry in zip(spec.volumes, found, strict=True)]
    return whole


def _volume(volume: Volume, written: Mapping[str, Any]) -> Document:
    """Return a volume's document. Admission changes no volumes, but a missing source means emptyDir."""
    # The type keeps too little of these volumes to validate them without the document.
    partial = volume.is_configuration or volume.is_local_storage or volume.projected is not None
    whole = dict(written) or ({"name": volume.name} if partial else _typed(volume))
    sourceless = all(value is None for name, value in whole.items() if name != "name")
    return {**whole, "emptyDir": {}} if sourceless else whole


def _merged(typed: KubeObject, type_: type[KubeObject], written: Mapping[str, Any]) -> Document:
    """Overlay the manifest with the current values of the typed fields."""
    known = set(type_.__struct_encode_fields__) - _READ_IN_PART
    whole = {name: value for name, value in written.items() if name not in known}
    return whole | {name: value for name, value in _typed(typed).items() if name in known}


def _typed(value: KubeObject) -> Document:
    data = msgspec.to_builtins(value)
    assert isinstance(data, dict)
    return data


def _written(spec: PodSpec, name: str) -> Mapping[str, Any]:
    """Return a top-level section of the spec's manifest, or an empty mapping if there is none."""
    part = spec.written.get(name) if isinstance(spec, WrittenPodSpec) else None
    return part if isinstance(part, Mapping) else {}


def _written_entries(written: Mapping[str, Any], name: str, names: list[str]) -> list[Mapping[str, Any]]:
    """Match list entries to the manifest by position, or by name if entries were added or removed."""
    listed = written.get(name)
    entries = (
        [entry if isinstance(entry, Mapping) else {} for entry in listed] if isinstance(listed, list) else []
    )
    called = [str(entry.get("name") or "") for entry in entries]
    if called == names:
        return entries
    by_name = dict(zip(called, entries, strict=True))
    return [by_name.get(name, {}) for name in names]
