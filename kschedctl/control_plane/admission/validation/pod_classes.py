"""Rules for PriorityClasses and RuntimeClasses."""

from __future__ import annotations

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_unique
from kschedctl.control_plane.admission.validation.labels import validate_labels
from kschedctl.control_plane.admission.validation.placeholders import (
    literal_entries,
    unless_placeholder,
    validate_explicit_choice,
    validate_optional,
)
from kschedctl.control_plane.admission.validation.resources import validate_container_resource_name
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label
from kschedctl.control_plane.admission.validation.tolerations import validate_tolerations


def validate_priority_class(manifest: Field) -> Problems:
    """Validate the policy. The Priority plugin has the rules for names and values."""
    return validate_explicit_choice(manifest["preemptionPolicy"], "PreemptLowerPriority", "Never")


def validate_runtime_class(manifest: Field, gates: AdmissionGates) -> Problems:
    """Follow `ValidateRuntimeClass`."""
    yield from validate_optional(validate_dns_label, manifest["handler"])
    for name, amount in manifest.at("overhead.podFixed").entries.items():
        yield from validate_container_resource_name(amount.with_value(name), gates)
    yield from validate_labels(literal_entries(manifest.at("scheduling.nodeSelector")), gates)
    tolerations = manifest.at("scheduling.tolerations")
    yield from unless_placeholder(lambda field: validate_tolerations(field, gates), tolerations)
    yield from validate_unique(tolerations.items)
