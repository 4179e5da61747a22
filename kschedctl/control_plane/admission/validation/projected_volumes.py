"""Rules for ConfigMap, Secret, downward API and projected volumes."""

from __future__ import annotations

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.environment import (
    VOLUME_FIELD_PATHS,
    validate_object_field_selector,
    validate_resource_field,
)
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_required_strings
from kschedctl.control_plane.admission.validation.labels import validate_label_selector
from kschedctl.control_plane.admission.validation.syntax import (
    bundle_name_problems,
    validate_file_mode,
    validate_local_non_reserved_path,
    validate_signer_name,
)
from kschedctl.objects.name_validation import label_key_problems
from kschedctl.objects.pod_volumes import MLDSA_KEY_TYPES

_DUPLICATE_PATH_MESSAGE = "conflicting duplicate paths"
_KEY_TYPES = ("RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519")
_MAX_TOKEN_SECONDS = 2**32
_SECONDS_PER_DAY = 24 * 3600
_MAX_ANNOTATION_BYTES = 256 * 1024
_CERTIFICATE_PATHS = ("credentialBundlePath", "keyPath", "certificateChainPath")


def validate_key_to_path(key_to_path: Field) -> Problems:
    """Validate an item of a ConfigMap or Secret volume."""
    yield from validate_required_strings(key_to_path, "key", "path")
    yield from validate_local_non_reserved_path(key_to_path["path"])
    yield from validate_file_mode(key_to_path["mode"])


def validate_downward_api_file(
    downward_api_file: Field, supported_paths: tuple[str, ...], gates: AdmissionGates
) -> Problems:
    """Validate a downward API volume item."""
    yield from validate_required_strings(downward_api_file, "path")
    yield from validate_local_non_reserved_path(downward_api_file["path"])
    field_ref = downward_api_file["fieldRef"]
    resource_field_ref = downward_api_file["resourceFieldRef"]
    if field_ref.is_set:
        yield from validate_object_field_selector(field_ref, supported_paths, gates)
        if resource_field_ref.is_set:
            yield downward_api_file.invalid_value(
                "resource", "fieldRef and resourceFieldRef can not be specified simultaneously"
            )
    elif resource_field_ref.is_set:
        yield from validate_resource_field(resource_field_ref, in_volume=True)
    else:
        yield downward_api_file.required("one of fieldRef and resourceFieldRef is required")
    yield from validate_file_mode(downward_api_file["mode"])


def validate_projected(volume: Field, gates: AdmissionGates) -> Problems:
    """Validate a projected volume. Paths must be unique across its sources."""
    yield from validate_file_mode(volume["defaultMode"])
    used_paths: set[str] = set()
    for source in volume["sources"].items:
        yield from _validate_secret_and_config_map(source, volume, used_paths)
        for file in source["downwardAPI"]["items"].items:
            yield from validate_downward_api_file(source["downwardAPI"].with_value_of(file), VOLUME_FIELD_PATHS, gates)
            yield from _register_path(volume, file["path"].text, file["path"].text, used_paths)
        if source["serviceAccountToken"].is_set:
            yield from _validate_token(source["serviceAccountToken"], volume)
        if source["clusterTrustBundle"].is_set:
            yield from _validate_bundle(source["clusterTrustBundle"], gates)
            path = source["clusterTrustBundle"]["path"].text
            yield from _register_path(volume, path, path, used_paths, include_empty=True)
        if source["podCertificate"].is_set:
            yield from _validate_certificate(source["podCertificate"], volume, used_paths, gates)
        if sum(value is not None for value in source.mapping.values()) > 1:
            yield source.forbidden("may not specify more than 1 volume type per source")


def _register_path(
    volume: Field, path: str, bad_value: str, used_paths: set[str], *, include_empty: bool = False
) -> Problems:
    """Add a path to `used_paths`. Report a duplicate at the volume's path, with `bad_value` as the value."""
    if path in used_paths:
        yield volume.invalid_value(bad_value, _DUPLICATE_PATH_MESSAGE)
    elif path or include_empty:
        used_paths.add(path)


def _validate_secret_and_config_map(source: Field, volume: Field, used_paths: set[str]) -> Problems:
    for kind in ("secret", "configMap"):
        config_source = source[kind]
        if not config_source.is_set:
            continue
        yield from validate_required_strings(config_source, "name")
        for key_to_path in config_source["items"].items:
            yield from validate_key_to_path(key_to_path)
            yield from _register_path(volume, key_to_path["path"].text, config_source["name"].text, used_paths)


def _validate_token(token: Field, volume: Field) -> Problems:
    expiration_seconds = token["expirationSeconds"]
    path = token["path"]
    if expiration_seconds.is_set and expiration_seconds.number < 600:
        yield expiration_seconds.invalid("may not specify a duration less than 10 minutes")
    if expiration_seconds.number > _MAX_TOKEN_SECONDS:
        yield expiration_seconds.invalid("may not specify a duration larger than 2^32 seconds")
    # The API server reports this path under the volume, not the token.
    if not path.text:
        yield volume["path"].required()
    else:
        yield from validate_local_non_reserved_path(volume["path"].with_value_of(path))


def _validate_bundle(bundle: Field, gates: AdmissionGates) -> Problems:
    name = bundle["name"]
    signer = bundle["signerName"]
    selector = bundle["labelSelector"]
    if name.is_set and signer.is_set:
        yield bundle.invalid_value(_bundle_as_go_struct(bundle, gates), "only one of name and signerName may be used")
    elif name.is_set:
        if not name.text:
            yield name.required("must be a valid object name")
        yield from name.invalid_each(
            f"not a valid clustertrustbundlename: {problem}" for problem in bundle_name_problems(name.text)
        )
        if selector.is_set:
            yield selector.invalid("labelSelector must be unset if name is specified")
    elif signer.is_set:
        if not signer.text:
            yield signer.required("must be a valid signer name")
        yield from validate_signer_name(signer)
        yield from validate_label_selector(selector, gates)
    else:
        yield bundle.required("either name or signerName must be specified")
    yield from validate_required_strings(bundle, "path")
    yield from validate_local_non_reserved_path(bundle["path"])


def _bundle_as_go_struct(bundle: Field, gates: AdmissionGates) -> dict[str, object]:
    """Return the source with the internal field names, which is how the API server prints it."""
    field_names = ("name", "signerName", "labelSelector", "optional")
    go_fields = {f"{name[0].upper()}{name[1:]}": bundle[name].value for name in field_names}
    user_field = {"User": bundle["user"].value} if gates.facts.projected_sources_have_user else {}
    return {**go_fields, "Path": bundle["path"].text, **user_field}


def _validate_certificate(certificate: Field, volume: Field, used_paths: set[str], gates: AdmissionGates) -> Problems:
    yield from validate_signer_name(certificate["signerName"])
    yield from _validate_user_annotations(certificate["userAnnotations"])
    key_types = (*_KEY_TYPES, *(MLDSA_KEY_TYPES if gates.mldsa_certificates else ()))
    if certificate["keyType"].text not in key_types:
        yield certificate["keyType"].unsupported(key_types)
    expiration_seconds = certificate["maxExpirationSeconds"]
    if expiration_seconds.is_set and expiration_seconds.number < 3600:
        yield expiration_seconds.invalid("if provided, maxExpirationSeconds must be >= 3600")
    signer_domain = certificate["signerName"].text.partition("/")[0]
    max_seconds = _SECONDS_PER_DAY if f".{signer_domain}".endswith(".kubernetes.io") else 91 * _SECONDS_PER_DAY
    if expiration_seconds.number > max_seconds:
        yield expiration_seconds.invalid(f"if provided, maxExpirationSeconds must be <= {max_seconds}")
    certificate_paths = [certificate[name] for name in _CERTIFICATE_PATHS if certificate[name].text]
    for path in certificate_paths:
        yield from validate_local_non_reserved_path(path)
        yield from _register_path(volume, path.text, path.text, used_paths)
    if not certificate_paths:
        yield certificate.required("specify at least one of credentialBundlePath, keyPath, and certificateChainPath")


def _validate_user_annotations(annotations: Field) -> Problems:
    total_bytes = 0
    for key, value in annotations.entries.items():
        total_bytes += len(key.encode()) + len(value.text.encode())
        key_field = Field(annotations.path, key.lower())
        problems = label_key_problems(key.lower())
        if not key:
            yield key_field.required()
        elif problems:
            yield from key_field.invalid_each(problems)
        elif "/" not in key:
            yield key_field.invalid('must be a domain-prefixed key (such as "acme.io/foo")')
    if total_bytes > _MAX_ANNOTATION_BYTES:
        yield annotations.too_long(_MAX_ANNOTATION_BYTES)
