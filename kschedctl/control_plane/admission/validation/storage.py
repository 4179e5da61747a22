"""Rules for PersistentVolumes, their classes and their drivers."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.affinity import validate_node_selector
from kschedctl.control_plane.admission.validation.claim_template import validate_access_modes
from kschedctl.control_plane.admission.validation.field import (
    Field,
    Problems,
    validate_in_range,
    validate_required_strings,
    validate_unique,
)
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_choice,
    validate_explicit_choice,
    validate_optional,
    validate_present,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_label,
    validate_dns_subdomain,
    validate_driver_name,
    validate_path_no_backsteps,
    validate_qualified_name,
)
from kschedctl.control_plane.admission.validation.volumes import validate_volume_source
from kschedctl.objects.quantity import ZERO

VOLUME_SETTINGS: Final = frozenset(
    (
        *("accessModes", "capacity", "claimRef", "mountOptions", "nodeAffinity", "persistentVolumeReclaimPolicy"),
        *("storageClassName", "volumeAttributesClassName", "volumeMode"),
    )
)
"""Every other field in the spec of a PersistentVolume is a volume type."""
_SOURCES_AS_IN_PODS: Final = (
    *("awsElasticBlockStore", "azureDisk", "azureFile", "cephfs", "fc", "gcePersistentDisk", "glusterfs"),
    *("hostPath", "iscsi", "nfs", "rbd"),
)
_SECRET_REFERENCES: Final = ("controllerExpand", "controllerPublish", "nodeExpand", "nodePublish")
_MIN_TOKEN_SECONDS: Final = 600


def validate_volume(manifest: Field, gates: AdmissionGates) -> Problems:
    """Follow `ValidatePersistentVolumeSpec`, for the fields that a manifest sets."""
    spec = manifest["spec"]
    yield from validate_optional(validate_access_modes, spec["accessModes"])
    for name, amount in spec["capacity"].entries.items():
        if name != "storage":
            yield spec["capacity"].with_value(name).unsupported(["storage"])
        elif amount.quantity <= ZERO:
            yield amount.must_be("greater than zero")
    yield from validate_choice(spec["persistentVolumeReclaimPolicy"], "Delete", "Recycle", "Retain")
    yield from validate_explicit_choice(spec["volumeMode"], "Block", "Filesystem")
    yield from validate_optional(validate_dns_subdomain, spec["storageClassName"])
    selector = spec.at("nodeAffinity.required")
    if spec["nodeAffinity"].is_set and not selector.is_set:
        yield selector.required("must specify required node constraints")
    yield from unless_placeholder(lambda field: validate_node_selector(field, gates), selector)
    for name in (name for name in _SOURCES_AS_IN_PODS if spec[name].is_set):
        yield from unless_placeholder(lambda field: validate_volume_source(field, gates), spec[name])
    if spec["local"].is_set:
        yield from validate_present(validate_path_no_backsteps, spec.at("local.path"))
    if (csi := spec["csi"]).is_set:
        yield from validate_present(validate_driver_name, csi["driver"])
        yield from validate_required_strings(csi, "volumeHandle")
        for secret in (csi[f"{step}SecretRef"] for step in _SECRET_REFERENCES if csi[f"{step}SecretRef"].is_set):
            yield from validate_present(validate_dns_subdomain, secret["name"])
            yield from validate_present(validate_dns_label, secret["namespace"])


def incomplete_volume_problems(manifest: Field) -> Problems:
    """Report a PersistentVolume that does not say where its data is."""
    spec = manifest["spec"]
    if VOLUME_SETTINGS.issuperset(spec.mapping):
        yield spec.required("must specify a volume type")
    if spec["local"].is_set and not spec["nodeAffinity"].is_set:
        yield spec["nodeAffinity"].required("Local volume requires node affinity")


def validate_storage_class(manifest: Field) -> Problems:
    """Follow `ValidateStorageClass`."""
    yield from validate_optional(_validate_provisioner, manifest["provisioner"])
    yield from validate_choice(manifest["reclaimPolicy"], "Delete", "Retain")
    yield from validate_explicit_choice(manifest["volumeBindingMode"], "Immediate", "WaitForFirstConsumer")
    yield from validate_unique(manifest["allowedTopologies"].items)
    for term in manifest["allowedTopologies"].items:
        if not term["matchLabelExpressions"].items:
            yield term["matchLabelExpressions"].required()
        yield from validate_unique(term.each("matchLabelExpressions[].key"))
        for expression in term["matchLabelExpressions"].items:
            yield from unless_placeholder(validate_qualified_name, expression["key"])
            yield from validate_unique(expression["values"].items)
            if not expression["values"].items:
                yield expression["values"].required()


def validate_attributes_class(manifest: Field) -> Problems:
    """Validate a VolumeAttributesClass."""
    return validate_optional(_validate_provisioner, manifest["driverName"])


def _validate_provisioner(name: Field) -> Problems:
    return validate_qualified_name(name.with_value(name.text.lower()))


def validate_driver(manifest: Field) -> Problems:
    """Validate a CSIDriver."""
    spec = manifest["spec"]
    yield from validate_explicit_choice(spec["fsGroupPolicy"], "File", "None", "ReadWriteOnceWithFSType")
    for mode in spec["volumeLifecycleModes"].items:
        yield from validate_explicit_choice(mode, "Persistent", "Ephemeral")
    yield from validate_unique(spec.each("tokenRequests[].audience"))
    for seconds in spec.each("tokenRequests[].expirationSeconds"):
        yield from unless_placeholder(lambda field: validate_in_range(field, _MIN_TOKEN_SECONDS, 2**32), seconds)
