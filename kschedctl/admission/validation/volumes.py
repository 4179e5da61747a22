"""Rules for volumes: one source each, and what each kind of source needs."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from kschedctl.admission.feature_gates import AdmissionGates
from kschedctl.admission.validation.claim_template import validate_claim_template
from kschedctl.admission.validation.containers import PULL_POLICIES
from kschedctl.admission.validation.environment import VOLUME_FIELD_PATHS
from kschedctl.admission.validation.field import (
    Field,
    Problems,
    validate_enum,
    validate_in_range,
    validate_optional_enum,
    validate_required_strings,
)
from kschedctl.admission.validation.projected_volumes import (
    validate_downward_api_file,
    validate_items,
    validate_projected,
)
from kschedctl.admission.validation.syntax import (
    validate_dns_label,
    validate_dns_subdomain,
    validate_file_mode,
    validate_local_descending_path,
    validate_path_no_backsteps,
)
from kschedctl.objects.name_validation import dns_subdomain_problems
from kschedctl.objects.quantity import ZERO

SourceValidator = Callable[[Field, AdmissionGates], Problems]

_MULTIPLE_SOURCES_MESSAGE = "may not specify more than 1 volume type"
_PARTITION_MESSAGE = "must be between 1 and 255, inclusive"
_HOST_PATH_TYPES = (
    *("", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket"),
)
_REGISTRY_MESSAGE = "must be a host:port pair or multiple pairs separated by commas"
_CACHING_MODES = ("None", "ReadOnly", "ReadWrite")
_DISK_KINDS = ("Dedicated", "Managed", "Shared")
_MANAGED_DISK = (
    "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
)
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
        f"{pod_name}-{v['name'].text}" for v in spec["volumes"].items if v["ephemeral"].is_set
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
    set_sources = [source for source in _VALIDATORS_BY_SOURCE if volume[source].is_set]
    for source in set_sources[:1]:
        yield from _VALIDATORS_BY_SOURCE[source](
            volume[_NESTED_ERROR_NAMES.get(source, source)].with_value_of(volume[source]), gates
        )
        if source == "ephemeral" and pod_name and name.text:
            claim = f"{pod_name}-{name.text}"
            for problem in dns_subdomain_problems(claim):
                yield name.invalid(f'PVC name "{claim}": {problem}')
    for source in set_sources[1:]:
        yield volume[_EXTRA_SOURCE_ERROR_NAMES.get(source, source)].forbidden(_MULTIPLE_SOURCES_MESSAGE)
    yield from _validate_initiator_length(volume)
    if not name.text:
        yield name.required()
    else:
        yield from validate_dns_label(name)


def _validate_initiator_length(volume: Field) -> Problems:
    name, source = volume["name"], volume["iscsi"]
    length = len(f"{name.text}:{source['targetPortal'].text}".encode())
    if source["initiatorName"].is_set and length > 64:
        yield name.invalid_value(
            name.text,
            "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if "
            "iscsi.initiatorName is specified.",
        )


def _validate_empty_dir(source: Field, _: AdmissionGates) -> Problems:
    if source["sizeLimit"].quantity < ZERO:
        yield source["sizeLimit"].forbidden("SizeLimit field must be a valid resource quantity")


def _validate_host_path(source: Field, _: AdmissionGates) -> Problems:
    if not source["path"].text:
        yield source["path"].required()
        return
    yield from validate_path_no_backsteps(source["path"])
    yield from validate_enum(source["type"], _HOST_PATH_TYPES)


def _validate_git_repo(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "repository")
    yield from validate_local_descending_path(source["directory"])


def _disk_validator(name: str) -> SourceValidator:
    """Build the rule for a cloud disk with the ID field `name` and an optional partition."""

    def rule(source: Field, _: AdmissionGates) -> Problems:
        yield from validate_required_strings(source, name)
        if not 0 <= source["partition"].number <= 255:
            yield source["partition"].invalid(_PARTITION_MESSAGE)

    return rule


def _validate_secret(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "secretName")
    yield from _validate_mode_and_items(source)


def _validate_config_map(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "name")
    yield from _validate_mode_and_items(source)


def _validate_mode_and_items(source: Field) -> Problems:
    yield from validate_file_mode(source["defaultMode"])
    yield from validate_items(source["items"])


def _validate_nfs(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "server", "path")
    if not source["path"].text.startswith("/"):
        yield source["path"].invalid_value(source["path"].text, "must be an absolute path")


def _validate_iscsi(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "targetPortal", "iqn")
    if source["iqn"].text:
        yield from _validate_iscsi_name(source["iqn"])
    yield from validate_in_range(source["lun"], 0, 255)
    chap = source["chapAuthDiscovery"].is_true or source["chapAuthSession"].is_true
    if chap and not source["secretRef"].is_set:
        yield source["secretRef"].required()
    if source["initiatorName"].is_set:
        # The API server spells this field in lowercase in the error path.
        yield from _validate_iscsi_name(source["initiatorname"].with_value_of(source["initiatorName"]))


def _validate_iscsi_name(name: Field) -> Problems:
    pattern = _ISCSI_NAME_PATTERNS.get(name.text[:3])
    if pattern is None:
        yield name.invalid("must be valid format starting with iqn, eui, or naa")
    elif not pattern.search(name.text):
        yield name.invalid("must be valid format")


def _required_fields_validator(*names: str) -> SourceValidator:
    """Build a rule that only requires the named fields to be non-empty."""

    def rule(source: Field, _: AdmissionGates) -> Problems:
        yield from validate_required_strings(source, *names)

    return rule


def _validate_flocker(source: Field, _: AdmissionGates) -> Problems:
    name, uuid = source["datasetName"].text, source["datasetUUID"].text
    if not name and not uuid:
        yield source.required("one of datasetName and datasetUUID is required")
    if name and uuid:
        yield source.invalid_value(
            "resource", "datasetName and datasetUUID can not be specified simultaneously"
        )
    if "/" in name:
        yield source["datasetName"].invalid("must not contain '/'")


def _validate_rbd(source: Field, _: AdmissionGates) -> Problems:
    yield from _validate_monitors(source)
    yield from validate_required_strings(source, "image")


def _validate_cephfs(source: Field, _: AdmissionGates) -> Problems:
    yield from _validate_monitors(source)


def _validate_monitors(source: Field) -> Problems:
    if not source["monitors"].items:
        yield source["monitors"].required()


def _validate_cinder(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "volumeID")
    yield from _validate_secret_ref(source["secretRef"])


def _validate_secret_ref(reference: Field) -> Problems:
    if reference.is_set:
        yield from validate_required_strings(reference, "name")


def _validate_quobyte(source: Field, _: AdmissionGates) -> Problems:
    registry = source["registry"]
    if not registry.text:
        yield registry.required(_REGISTRY_MESSAGE)
    elif len(source["tenant"].text.encode()) >= 65:
        yield source["tenant"].required("must be a UUID and may not exceed a length of 64 characters")
    else:
        for pair in registry.text.split(","):
            if not re.fullmatch(r"([^\[\]:]*|\[[^\[\]]*\]):[^:\[\]]*", pair):
                yield registry.invalid(_REGISTRY_MESSAGE)
    yield from validate_required_strings(source, "volume")


def _validate_downward_api(source: Field, gates: AdmissionGates) -> Problems:
    yield from validate_file_mode(source["defaultMode"])
    for file in source["items"].items:
        # The API server omits the item's index from the path.
        yield from validate_downward_api_file(source.with_value_of(file), VOLUME_FIELD_PATHS, gates)


def _validate_fc(source: Field, _: AdmissionGates) -> Problems:
    names, ids, lun = source["targetWWNs"], source["wwids"], source["lun"]
    if not names.items and not ids.items:
        yield names.required("must specify either targetWWNs or wwids, but not both")
    if names.items and ids.items:
        yield names.invalid("targetWWNs and wwids can not be specified simultaneously")
    if names.items and not lun.is_set:
        yield lun.required("lun is required if targetWWNs is specified")
    elif names.items:
        yield from validate_in_range(lun, 0, 255)


def _validate_flex_volume(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "driver")
    for key, option in source["options"].entries.items():
        domain = f".{key.partition('/')[0].lower()}"
        if domain.endswith((".kubernetes.io", ".k8s.io")):
            yield option.invalid_value(key, "kubernetes.io and k8s.io namespaces are reserved")


def _validate_azure_disk(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "diskName", "diskURI")
    yield from validate_enum(source["cachingMode"], _CACHING_MODES)
    yield from validate_enum(source["kind"], _DISK_KINDS)
    uri, managed = source["diskURI"], source["kind"].text == "Managed"
    if managed and not uri.text.startswith("/subscriptions/"):
        yield uri.unsupported((_MANAGED_DISK,))
    if not managed and not uri.text.startswith("https://"):
        yield uri.unsupported((_BLOB_DISK,))


def _validate_storage_os(source: Field, _: AdmissionGates) -> Problems:
    name, namespace = source["volumeName"], source["volumeNamespace"]
    if not name.text:
        yield name.required()
    else:
        yield from validate_dns_label(name)
    if namespace.text:
        yield from validate_dns_label(namespace)
    yield from _validate_secret_ref(source["secretRef"])


def _validate_csi(source: Field, gates: AdmissionGates) -> Problems:
    driver, secret = source["driver"], source["nodePublishSecretRef"]
    if not driver.text:
        yield driver.required()
    if driver.text or gates.facts.reports_missing_driver_twice:
        if len(driver.text.encode()) > 63:
            yield driver.too_long(63)
        yield from driver.invalid_each(dns_subdomain_problems(driver.text.lower()))
    if secret.is_set:
        yield from validate_required_strings(secret, "name")
        if secret["name"].text:
            # The API server reports this at the source's path.
            yield from validate_dns_subdomain(source["name"].with_value_of(secret["name"]))


def _validate_ephemeral(source: Field, gates: AdmissionGates) -> Problems:
    template = source["volumeClaimTemplate"]
    if not template.is_set:
        yield template.required()
    else:
        yield from validate_claim_template(template, gates)


def _validate_image(source: Field, _: AdmissionGates) -> Problems:
    yield from validate_required_strings(source, "reference")
    yield from validate_optional_enum(source["pullPolicy"], PULL_POLICIES)


_VALIDATORS_BY_SOURCE: Final[dict[str, SourceValidator]] = {
    "emptyDir": _validate_empty_dir,
    "hostPath": _validate_host_path,
    "gitRepo": _validate_git_repo,
    "gcePersistentDisk": _disk_validator("pdName"),
    "awsElasticBlockStore": _disk_validator("volumeID"),
    "secret": _validate_secret,
    "nfs": _validate_nfs,
    "iscsi": _validate_iscsi,
    "glusterfs": _required_fields_validator("endpoints", "path"),
    "flocker": _validate_flocker,
    "persistentVolumeClaim": _required_fields_validator("claimName"),
    "rbd": _validate_rbd,
    "cinder": _validate_cinder,
    "cephfs": _validate_cephfs,
    "quobyte": _validate_quobyte,
    "downwardAPI": _validate_downward_api,
    "fc": _validate_fc,
    "flexVolume": _validate_flex_volume,
    "configMap": _validate_config_map,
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
