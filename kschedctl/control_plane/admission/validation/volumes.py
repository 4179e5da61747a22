"""Rules for volumes: one source each, and what each kind of source needs."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.claim_template import validate_claim_template
from kschedctl.control_plane.admission.validation.containers import PULL_POLICIES
from kschedctl.control_plane.admission.validation.environment import VOLUME_FIELD_PATHS
from kschedctl.control_plane.admission.validation.field import (
    Field,
    Problems,
    validate_enum,
    validate_in_range,
    validate_optional_enum,
    validate_required,
    validate_required_strings,
)
from kschedctl.control_plane.admission.validation.projected_volumes import (
    validate_downward_api_file,
    validate_key_to_path,
    validate_projected,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_label,
    validate_dns_subdomain,
    validate_driver_name,
    validate_file_mode,
    validate_local_descending_path,
    validate_path_no_backsteps,
)
from kschedctl.objects.name_validation import dns_subdomain_problems
from kschedctl.objects.quantity import ZERO

SourceValidator = Callable[[Field, AdmissionGates], Problems]

_MULTIPLE_SOURCES_MESSAGE = "may not specify more than 1 volume type"
_HOST_PATH_TYPES = (
    *("", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket"),
)
_REGISTRY_MESSAGE = "must be a host:port pair or multiple pairs separated by commas"
_CACHING_MODES = ("None", "ReadOnly", "ReadWrite")
_DISK_KINDS = ("Dedicated", "Managed", "Shared")
_MANAGED_DISK = "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
_BLOB_DISK = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"
_ISCSI_NAME_PATTERNS: Final = {
    "iqn": re.compile(r"iqn\.\d{4}-\d{2}\.([A-Za-z0-9\-.]+)(:[^,;*&$|\s]+)$", re.ASCII),
    "eui": re.compile(r"^eui.[A-Za-z0-9]{16}$"),
    "naa": re.compile(r"^naa.[A-Za-z0-9]{32}$"),
}


def validate_volumes(spec: Field, pod_name: str, gates: AdmissionGates, valid: dict[str, Field]) -> Problems:
    """Validate a pod's volumes. Names must be unique, and each has one source (emptyDir by default).

    Args:
        spec: The pod's `spec`.
        pod_name: The pod's name, which prefixes the PVC names of ephemeral volumes.
        gates: The API server's feature gates and version differences.
        valid: Filled with the valid volumes, by name.
    """
    ephemeral_claim_names = {
        f"{pod_name}-{pod_volume['name'].text}"
        for pod_volume in spec["volumes"].items
        if pod_volume["ephemeral"].is_set
    }
    for volume in spec["volumes"].items:
        name = volume["name"]
        problems = list(_validate_volume(volume, pod_name, gates))
        if name.text in valid:
            problems.append(name.duplicate())
        yield from problems
        if not problems:
            valid[name.text] = volume
        claim = volume["persistentVolumeClaim"]["claimName"]
        if claim.is_set and claim.text in ephemeral_claim_names:
            yield claim.invalid("must not reference a PVC that gets created for an ephemeral volume")


def _validate_volume(volume: Field, pod_name: str, gates: AdmissionGates) -> Problems:
    name = volume["name"]
    set_sources = [source_name for source_name in _VALIDATORS_BY_SOURCE if volume[source_name].is_set]
    for source_name in set_sources[:1]:
        yield from _VALIDATORS_BY_SOURCE[source_name](
            volume[_NESTED_ERROR_NAMES.get(source_name, source_name)].with_value_of(volume[source_name]), gates
        )
        if source_name == "ephemeral" and pod_name and name.text:
            claim_name = f"{pod_name}-{name.text}"
            for problem in dns_subdomain_problems(claim_name):
                yield name.invalid(f'PVC name "{claim_name}": {problem}')
    for source_name in set_sources[1:]:
        yield volume[_EXTRA_SOURCE_ERROR_NAMES.get(source_name, source_name)].forbidden(_MULTIPLE_SOURCES_MESSAGE)
    yield from _validate_initiator_length(volume)
    yield from validate_required(name, validate_dns_label)


def validate_volume_source(source: Field, gates: AdmissionGates) -> Problems:
    """Validate one source, such as the field `nfs` of a volume."""
    return _VALIDATORS_BY_SOURCE[source.path.rpartition(".")[2]](source, gates)


def _validate_initiator_length(volume: Field) -> Problems:
    name = volume["name"]
    volume_source = volume["iscsi"]
    name_length_bytes = len(f"{name.text}:{volume_source['targetPortal'].text}".encode())
    if volume_source["initiatorName"].is_set and name_length_bytes > 64:
        yield name.invalid_value(
            name.text,
            "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if "
            "iscsi.initiatorName is specified.",
        )


def _validate_empty_dir(volume_source: Field, _: AdmissionGates) -> Problems:
    if volume_source["sizeLimit"].quantity < ZERO:
        yield volume_source["sizeLimit"].forbidden("SizeLimit field must be a valid resource quantity")


def _validate_host_path(volume_source: Field, _: AdmissionGates) -> Problems:
    if not volume_source["path"].text:
        yield volume_source["path"].required()
        return
    yield from validate_path_no_backsteps(volume_source["path"])
    yield from validate_enum(volume_source["type"], _HOST_PATH_TYPES)


def _validate_git_repo(volume_source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(volume_source, "repository")
    yield from validate_local_descending_path(volume_source["directory"])


def _disk_validator(name: str) -> SourceValidator:
    """Build the rule for a cloud disk with the ID field `name` and an optional partition."""

    def validate_source(volume_source: Field, _: AdmissionGates) -> Problems:
        yield from validate_required_strings(volume_source, name)
        if not 0 <= volume_source["partition"].number <= 255:
            yield volume_source["partition"].must_be("between 1 and 255, inclusive")

    return validate_source


def _configuration_validator(name: str) -> SourceValidator:
    """Build the rule for a Secret or ConfigMap volume whose field `name` names the object."""

    def validate_source(volume_source: Field, _: AdmissionGates) -> Problems:
        yield from validate_required_strings(volume_source, name)
        yield from validate_file_mode(volume_source["defaultMode"])
        for key_to_path in volume_source["items"].items:
            yield from validate_key_to_path(key_to_path)

    return validate_source


def _validate_nfs(volume_source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(volume_source, "server", "path")
    if not volume_source["path"].text.startswith("/"):
        yield volume_source["path"].invalid_value(volume_source["path"].text, "must be an absolute path")


def _validate_iscsi(volume_source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(volume_source, "targetPortal", "iqn")
    if volume_source["iqn"].text:
        yield from _validate_iscsi_name(volume_source["iqn"])
    yield from validate_in_range(volume_source["lun"], 0, 255)
    uses_chap = volume_source["chapAuthDiscovery"].is_true or volume_source["chapAuthSession"].is_true
    if uses_chap and not volume_source["secretRef"].is_set:
        yield volume_source["secretRef"].required()
    if volume_source["initiatorName"].is_set:
        # The API server spells this field in lowercase in the error path.
        yield from _validate_iscsi_name(volume_source["initiatorname"].with_value_of(volume_source["initiatorName"]))


def _validate_iscsi_name(name: Field) -> Problems:
    pattern = _ISCSI_NAME_PATTERNS.get(name.text[:3])
    if pattern is None:
        yield name.invalid("must be valid format starting with iqn, eui, or naa")
    elif not pattern.search(name.text):
        yield name.invalid("must be valid format")


def _required_fields_validator(*field_names: str) -> SourceValidator:
    """Build a rule that only requires the named fields to be non-empty."""
    return lambda volume_source, _: validate_required_strings(volume_source, *field_names)


def _validate_flocker(volume_source: Field, _: AdmissionGates) -> Problems:
    name = volume_source["datasetName"].text
    uuid = volume_source["datasetUUID"].text
    if not name and not uuid:
        yield volume_source.required("one of datasetName and datasetUUID is required")
    if name and uuid:
        yield volume_source.invalid_value(
            "resource", "datasetName and datasetUUID can not be specified simultaneously"
        )
    if "/" in name:
        yield volume_source["datasetName"].invalid("must not contain '/'")


def _validate_rbd(volume_source: Field, gates: AdmissionGates) -> Problems:
    yield from _validate_monitors(volume_source, gates)
    yield from validate_required_strings(volume_source, "image")


def _validate_monitors(volume_source: Field, _: AdmissionGates) -> Problems:
    if not volume_source["monitors"].items:
        yield volume_source["monitors"].required()


def _validate_cinder(volume_source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(volume_source, "volumeID")
    yield from _validate_secret_ref(volume_source["secretRef"])


def _validate_secret_ref(secret_ref: Field) -> Problems:
    if secret_ref.is_set:
        yield from validate_required_strings(secret_ref, "name")


def _validate_quobyte(volume_source: Field, _: AdmissionGates) -> Problems:
    registry = volume_source["registry"]
    if not registry.text:
        yield registry.required(_REGISTRY_MESSAGE)
    elif len(volume_source["tenant"].text.encode()) >= 65:
        yield volume_source["tenant"].required("must be a UUID and may not exceed a length of 64 characters")
    else:
        for host_port_pair in registry.text.split(","):
            if not re.fullmatch(r"([^\[\]:]*|\[[^\[\]]*\]):[^:\[\]]*", host_port_pair):
                yield registry.invalid(_REGISTRY_MESSAGE)
    yield from validate_required_strings(volume_source, "volume")


def _validate_downward_api(volume_source: Field, gates: AdmissionGates) -> Problems:
    yield from validate_file_mode(volume_source["defaultMode"])
    for file in volume_source["items"].items:
        # The API server omits the item's index from the path.
        yield from validate_downward_api_file(volume_source.with_value_of(file), VOLUME_FIELD_PATHS, gates)


def _validate_fc(volume_source: Field, _: AdmissionGates) -> Problems:
    target_wwns = volume_source["targetWWNs"]
    wwids = volume_source["wwids"]
    lun = volume_source["lun"]
    if not target_wwns.items and not wwids.items:
        yield target_wwns.required("must specify either targetWWNs or wwids, but not both")
    if target_wwns.items and wwids.items:
        yield target_wwns.invalid("targetWWNs and wwids can not be specified simultaneously")
    if target_wwns.items and not lun.is_set:
        yield lun.required("lun is required if targetWWNs is specified")
    elif target_wwns.items:
        yield from validate_in_range(lun, 0, 255)


def _validate_flex_volume(volume_source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(volume_source, "driver")
    for key, option in volume_source["options"].entries.items():
        domain = f".{key.partition('/')[0].lower()}"
        if domain.endswith((".kubernetes.io", ".k8s.io")):
            yield option.invalid_value(key, "kubernetes.io and k8s.io namespaces are reserved")


def _validate_azure_disk(volume_source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(volume_source, "diskName", "diskURI")
    yield from validate_enum(volume_source["cachingMode"], _CACHING_MODES)
    yield from validate_enum(volume_source["kind"], _DISK_KINDS)
    disk_uri = volume_source["diskURI"]
    is_managed = volume_source["kind"].text == "Managed"
    if is_managed and not disk_uri.text.startswith("/subscriptions/"):
        yield replace(disk_uri.unsupported((_MANAGED_DISK,)), edits=())  # that is a pattern
    if not is_managed and not disk_uri.text.startswith("https://"):
        yield replace(disk_uri.unsupported((_BLOB_DISK,)), edits=())  # that is a pattern


def _validate_storage_os(volume_source: Field, _: AdmissionGates) -> Problems:
    name = volume_source["volumeName"]
    namespace = volume_source["volumeNamespace"]
    yield from validate_required(name, validate_dns_label)
    if namespace.text:
        yield from validate_dns_label(namespace)
    yield from _validate_secret_ref(volume_source["secretRef"])


def _validate_csi(volume_source: Field, gates: AdmissionGates) -> Problems:
    driver = volume_source["driver"]
    secret = volume_source["nodePublishSecretRef"]
    if not driver.text:
        yield driver.required()
    if driver.text or gates.facts.reports_missing_driver_twice:
        yield from validate_driver_name(driver)
    if secret.is_set:
        yield from validate_required_strings(secret, "name")
        if secret["name"].text:
            # The API server reports this at the source's path.
            yield from validate_dns_subdomain(volume_source["name"].with_value_of(secret["name"]))


def _validate_ephemeral(volume_source: Field, gates: AdmissionGates) -> Problems:
    template = volume_source["volumeClaimTemplate"]
    if not template.is_set:
        yield template.required()
    else:
        yield from validate_claim_template(template, gates)


def _validate_image(volume_source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(volume_source, "reference")
    yield from validate_optional_enum(volume_source["pullPolicy"], PULL_POLICIES)


_VALIDATORS_BY_SOURCE: Final[dict[str, SourceValidator]] = {
    "emptyDir": _validate_empty_dir,
    "hostPath": _validate_host_path,
    "gitRepo": _validate_git_repo,
    "gcePersistentDisk": _disk_validator("pdName"),
    "awsElasticBlockStore": _disk_validator("volumeID"),
    "secret": _configuration_validator("secretName"),
    "nfs": _validate_nfs,
    "iscsi": _validate_iscsi,
    "glusterfs": _required_fields_validator("endpoints", "path"),
    "flocker": _validate_flocker,
    "persistentVolumeClaim": _required_fields_validator("claimName"),
    "rbd": _validate_rbd,
    "cinder": _validate_cinder,
    "cephfs": _validate_monitors,
    "quobyte": _validate_quobyte,
    "downwardAPI": _validate_downward_api,
    "fc": _validate_fc,
    "flexVolume": _validate_flex_volume,
    "configMap": _configuration_validator("name"),
    "azureFile": _required_fields_validator("secretName", "shareName"),
    "vsphereVolume": _required_fields_validator("volumePath"),
    "photonPersistentDisk": _required_fields_validator("pdID"),
    "portworxVolume": _required_fields_validator("volumeID"),
    "azureDisk": _validate_azure_disk,
    "storageos": _validate_storage_os,
    "projected": validate_projected,
    "scaleIO": _required_fields_validator("gateway", "system", "volumeName"),
    "csi": _validate_csi,
    "ephemeral": _validate_ephemeral,
    "image": _validate_image,
}
"""The rule for each volume source, in the API server's order. If several are set, the first is used."""

_NESTED_ERROR_NAMES: Final = {"gcePersistentDisk": "persistentDisk"}
"""Sources that the API server calls by another name in the paths of nested errors."""
_EXTRA_SOURCE_ERROR_NAMES: Final = {"cephfs": "cephFS", "downwardAPI": "downwarAPI"}
"""The API server's spelling of a source in the "more than 1 volume type" error."""
