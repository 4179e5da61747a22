"""Rules for PVCs, and for the `volumeClaimTemplate` of an ephemeral volume."""

from __future__ import annotations

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import (
    Field,
    Problems,
    validate_enum,
    validate_required_strings,
)
from kschedctl.control_plane.admission.validation.labels import validate_label_selector, validate_labels
from kschedctl.control_plane.admission.validation.metadata import validate_annotations
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label, validate_dns_subdomain
from kschedctl.objects.name_validation import dns_subdomain_problems
from kschedctl.objects.quantity import ZERO

_ACCESS_MODES = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
_READ_WRITE_ONCE_POD = "ReadWriteOncePod"
_VOLUME_MODES = ("Block", "Filesystem")
_FORBIDDEN_METADATA_FIELDS = (
    *("name", "generateName", "namespace", "selfLink", "uid", "resourceVersion", "generation"),
    *("creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences", "finalizers"),
    "managedFields",
)
_ERROR_PATH_SPELLINGS = {"uid": "uID"}
"""Field names that the API server spells differently in these errors."""


def validate_claim_template(template: Field, gates: AdmissionGates) -> Problems:
    """Validate the PVC spec and the metadata, which may contain only labels and annotations."""
    metadata = template["metadata"]
    yield from validate_annotations(metadata["annotations"], gates)
    yield from validate_labels(metadata["labels"], gates)
    for field_name in _FORBIDDEN_METADATA_FIELDS:
        if metadata[field_name].value:
            yield metadata[_ERROR_PATH_SPELLINGS.get(field_name, field_name)].must_be_unset("cannot be set")
    yield from validate_claim_spec(template["spec"], gates)


def validate_claim_spec(spec: Field, gates: AdmissionGates) -> Problems:
    """Follow upstream ValidatePersistentVolumeClaimSpec."""
    yield from validate_access_modes(spec["accessModes"])
    yield from validate_label_selector(spec["selector"], gates)
    yield from _validate_storage(spec)
    for field_name in ("storageClassName", "volumeAttributesClassName"):
        if spec[field_name].text:
            yield from validate_dns_subdomain(spec[field_name])
    yield from validate_enum(spec["volumeMode"], _VOLUME_MODES)
    yield from _validate_data_sources(spec)


def validate_access_modes(access_modes: Field) -> Problems:
    """Validate the access modes of a PVC or a PersistentVolume."""
    if not access_modes.items:
        yield access_modes.required("at least 1 access mode is required")
    for access_mode in access_modes.items:
        if access_mode.text not in _ACCESS_MODES:
            yield access_modes.as_own(access_mode.unsupported(_ACCESS_MODES))
    if _READ_WRITE_ONCE_POD in access_modes.strings and len(set(access_modes.strings) & set(_ACCESS_MODES)) > 1:
        yield access_modes.forbidden(f"may not use {_READ_WRITE_ONCE_POD} with other access modes")


def _validate_storage(spec: Field) -> Problems:
    """Validate the storage request, which the API server reports as `resources[storage]`."""
    storage_request = spec["resources"]["requests"]["storage"]
    error_field = spec["resources"].at_key("storage")
    if not storage_request.is_set:
        yield error_field.required()
    elif storage_request.quantity <= ZERO:
        yield error_field.with_value(str(storage_request.quantity)).must_be("greater than zero")


def _validate_data_sources(spec: Field) -> Problems:
    data_source = spec["dataSource"]
    data_source_ref = spec["dataSourceRef"]
    for field in (data_source, data_source_ref):
        if field.is_set:
            yield from _validate_data_source(field)
    namespace = data_source_ref["namespace"].text
    if namespace:
        yield from validate_dns_label(data_source_ref["namespace"])
    if not data_source.is_set:
        return
    if namespace:
        yield spec.invalid_value({}, "may not be specified when dataSourceRef.namespace is specified")
    elif data_source_ref.is_set and any(
        data_source[name].value != data_source_ref[name].value for name in ("apiGroup", "kind", "name")
    ):
        yield spec.invalid_value({}, "must match dataSourceRef")


def _validate_data_source(data_source: Field) -> Problems:
    yield from validate_required_strings(data_source, "name", "kind")
    api_group = data_source["apiGroup"]
    kind = data_source["kind"].text
    if not api_group.text and kind != "PersistentVolumeClaim":
        yield data_source.invalid_value(kind, "must be 'PersistentVolumeClaim' when referencing the default apiGroup")
    if api_group.text:
        yield from api_group.invalid_each(dns_subdomain_problems(api_group.text))
