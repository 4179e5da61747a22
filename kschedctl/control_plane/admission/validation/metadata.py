"""Rules for names, labels, annotations, owners and finalizers."""

from __future__ import annotations

import re
from collections.abc import Mapping

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_nonnegative
from kschedctl.control_plane.admission.validation.labels import label_key_errors, validate_labels
from kschedctl.control_plane.admission.validation.security_profiles import (
    is_profile_annotation,
    validate_profile_annotations,
)
from kschedctl.control_plane.admission.validation.syntax import (
    mask_trailing_dash,
    validate_dns_label,
    validate_dns_subdomain,
)
from kschedctl.control_plane.admission.validation.tolerations import validate_tolerations
from kschedctl.objects.go.semantics import parse_int, quote
from kschedctl.objects.name_validation import dns_subdomain_problems, label_key_problems

MAX_ANNOTATION_BYTES = 256 * 1024
_STANDARD_FINALIZERS = ("kubernetes", "orphan", "foregroundDeletion")
_MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
_TOLERATIONS = "scheduler.alpha.kubernetes.io/tolerations"
_DELETION_COST_ANNOTATION = "controller.kubernetes.io/pod-deletion-cost"
_VALIDATED_ANNOTATIONS = (_MIRROR_ANNOTATION, _TOLERATIONS, _DELETION_COST_ANNOTATION)
_OWNER_FIELDS = ("apiVersion", "kind", "name", "uid", "controller", "blockOwnerDeletion")
_OPTIONAL_OWNER_FIELDS = ("controller", "blockOwnerDeletion")


def validate_object_name(metadata: Field) -> Problems:
    """Validate `name` and `generateName`, the metadata that differs between replicas."""
    name = metadata["name"]
    generate_name = metadata["generateName"]
    if generate_name.text:
        yield from generate_name.invalid_each(dns_subdomain_problems(mask_trailing_dash(generate_name.text)))
    if name.text:
        yield from validate_dns_subdomain(name)
    elif not generate_name.text:
        yield name.required("name or generateName is required")


def validate_shared_metadata(metadata: Field, gates: AdmissionGates) -> Problems:
    """Validate all of the metadata but the name. A missing namespace is `default`."""
    if metadata["namespace"].text:
        yield from validate_dns_label(metadata["namespace"])
    yield from validate_nonnegative(metadata["generation"])
    yield from validate_labels(metadata["labels"], gates)
    yield from validate_annotations(metadata["annotations"], gates)
    yield from validate_owners(metadata["ownerReferences"], gates)
    yield from validate_finalizers(metadata["finalizers"], gates)


def validate_annotations(annotations: Field, gates: AdmissionGates) -> Problems:
    """Validate annotation keys and their total size."""
    total_bytes = 0
    for key, value in annotations.entries.items():
        problems = label_key_problems(key.lower(), in_bytes=gates.facts.label_limits_in_bytes)
        yield from Field(annotations.path, key).invalid_each(problems)
        total_bytes += len(key.encode()) + len(value.text.encode())
    if total_bytes > MAX_ANNOTATION_BYTES:
        yield annotations.too_long(MAX_ANNOTATION_BYTES)


def validate_owners(owner_references: Field, gates: AdmissionGates) -> Problems:
    """Validate owner references. At most one may be the controller."""
    first_controller = ""
    for owner in owner_references.items:
        if gates.facts.owner_errors_have_index:
            yield from _validate_owner(owner)
        else:
            yield from _validate_unindexed_owner(owner_references, owner)
        if owner["apiVersion"].text == "v1" and owner["kind"].text == "Event":
            error_field = owner if gates.facts.owner_errors_have_index else owner_references
            yield error_field.invalid_value(_printed_owner(owner), "/v1, Kind=Event is disallowed from being an owner")
        if owner["controller"].is_true:
            owner_name = f"{owner['kind'].text}/{owner['name'].text}"
            if first_controller:
                yield owner_references.invalid_value(
                    [_printed_owner(listed_owner) for listed_owner in owner_references.items],
                    "Only one reference can have Controller set to true. "
                    f'Found "true" in references for {first_controller} and {owner_name}',
                )
            first_controller = first_controller or owner_name


def _validate_owner(owner: Field) -> Problems:
    api_version = owner["apiVersion"]
    if api_version.text and (api_version.text.endswith("/") or api_version.text.count("/") > 1):
        yield api_version.invalid("must be <group>/<version> or <version>")
    for name in ("apiVersion", "kind", "name", "uid"):
        if not owner[name].text:
            yield owner[name].required("must not be empty")


def _validate_unindexed_owner(owner_references: Field, owner: Field) -> Problems:
    """Validate an owner reference for versions that report errors without its list index."""
    api_version = owner["apiVersion"].text
    if not api_version or api_version.endswith("/") or api_version.count("/") > 1:
        yield owner_references["apiVersion"].invalid_value(api_version, "version must not be empty")
    for name in ("kind", "name", "uid"):
        if not owner[name].text:
            yield owner_references[name].invalid_value("", "must not be empty")


def _printed_owner(owner: Field) -> dict[str, object]:
    owner_fields = {name: owner[name].value for name in _OWNER_FIELDS}
    return {
        name: value if name in _OPTIONAL_OWNER_FIELDS else value or ""
        for name, value in owner_fields.items()
        if value is not None or name not in _OPTIONAL_OWNER_FIELDS
    }


def validate_finalizers(finalizers: Field, gates: AdmissionGates) -> Problems:
    """Validate the finalizers of a built-in kind."""
    for name in finalizers.strings:
        yield from label_key_errors(Field(finalizers.path, name), gates)
    if {"orphan", "foregroundDeletion"} <= set(finalizers.strings):
        error_detail = "finalizer orphan and foregroundDeletion cannot be both set"
        yield finalizers.invalid(error_detail)
    for finalizer in finalizers.items:
        if "/" not in finalizer.text and finalizer.text not in _STANDARD_FINALIZERS:
            yield finalizer.invalid("name is neither a standard finalizer name nor is it fully qualified")


def spec_relevant_annotations(annotations: Mapping[str, str]) -> dict[str, str]:
    """Return the annotations that affect validation of the pod spec."""
    return {
        key: value for key, value in annotations.items() if key in _VALIDATED_ANNOTATIONS or is_profile_annotation(key)
    }


def validate_pod_annotations(
    annotations: Field, spec: Field, containers: list[Field], gates: AdmissionGates
) -> Problems:
    """Validate the well-known pod annotations."""
    annotation_fields = annotations.entries
    if _MIRROR_ANNOTATION in annotation_fields and not spec["nodeName"].text:
        yield annotation_fields[_MIRROR_ANNOTATION].invalid("must set spec.nodeName if mirror pod annotation is set")
    if _TOLERATIONS in annotation_fields and annotation_fields[_TOLERATIONS].text:
        yield from _validate_tolerations(annotations, annotation_fields[_TOLERATIONS].text, gates)
    if _DELETION_COST_ANNOTATION in annotation_fields and gates.pod_deletion_cost:
        deletion_cost = annotation_fields[_DELETION_COST_ANNOTATION]
        if not re.match(r"-|0$|[1-9]", deletion_cost.text) or parse_int(deletion_cost.text, 32) is None:
            yield deletion_cost.invalid("must be a 32bit integer")
    yield from validate_profile_annotations(annotations, {container["name"].text for container in containers})


def _validate_tolerations(annotations: Field, tolerations_json: str, gates: AdmissionGates) -> Problems:
    """Validate the JSON in the legacy tolerations annotation."""
    from kschedctl.sources.parsing.untrusted_json import parse_json

    try:
        tolerations = parse_json(tolerations_json)
    except ValueError:
        error_detail = f"invalid character {quote(tolerations_json.lstrip()[:1])} looking for beginning of value"
        yield annotations.invalid_value(_TOLERATIONS, error_detail)
        return
    yield from validate_tolerations(annotations[_TOLERATIONS].with_value(tolerations), gates)
