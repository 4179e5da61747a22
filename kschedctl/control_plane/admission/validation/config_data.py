"""Rules for ConfigMaps, and for the outlines of Secrets."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.placeholders import unless_placeholder
from kschedctl.control_plane.admission.validation.syntax import validate_config_map_key
from kschedctl.sources.applied.fingerprints import NOT_BASE64, NOT_JSON, encoded_fingerprint
from kschedctl.sources.parsing.placeholder_text import is_placeholder

_KEYS_BY_TYPE: Final[dict[str, list[tuple[str, ...]]]] = {
    "kubernetes.io/basic-auth": [("username", "password")],
    "kubernetes.io/dockercfg": [(".dockercfg",)],
    "kubernetes.io/dockerconfigjson": [(".dockerconfigjson",)],
    "kubernetes.io/ssh-auth": [("ssh-privatekey",)],
    "kubernetes.io/tls": [("tls.crt",), ("tls.key",)],
}
"""A Secret needs one key of each entry."""
_ACCOUNT_NAME: Final = "kubernetes.io/service-account.name"


def validate_config_map(manifest: Field) -> Problems:
    """Validate the keys of a ConfigMap, and its binary values."""
    yield from _validate_keys(manifest["data"])
    yield from _validate_keys(manifest["binaryData"])
    for key, entry in manifest["binaryData"].entries.items():
        if key in manifest["data"].mapping:
            yield entry.invalid_value(key, "duplicate of key present in data")
        if encoded_fingerprint(entry.value) == NOT_BASE64:
            yield FieldProblem(entry.path, "illegal base64 data", "Encode the value, or move it to data")


def validate_secret(manifest: Field) -> Problems:
    """Validate the keys of a Secret, and their encoding."""
    data = manifest["data"].with_value({key: text for key, text in manifest["data"].mapping.items() if key != ""})
    yield from _validate_keys(data)
    for entry in data.entries.values():
        if entry.text == NOT_BASE64:
            yield FieldProblem(entry.path, "illegal base64 data", "Encode the value, or move it to stringData")
        elif entry.text == NOT_JSON:
            yield FieldProblem(entry.path, "Invalid value: must be a JSON object", "Correct the registry's settings")
    # Without any data, the manifest may be for a Secret that a controller has filled.
    yield from missing_key_problems(manifest) if data.mapping else ()
    annotations = manifest.at("metadata.annotations")
    if manifest["type"].text == "kubernetes.io/service-account-token" and not annotations[_ACCOUNT_NAME].text:
        yield annotations.at_key(_ACCOUNT_NAME).required()


def missing_key_problems(manifest: Field) -> Problems:
    """Report the keys that a Secret of its type needs."""
    data = manifest["data"]
    for keys in () if any(map(is_placeholder, data.entries)) else _KEYS_BY_TYPE.get(manifest["type"].text, ()):
        if data.mapping.keys().isdisjoint(keys):
            yield data.at_key(keys[0]).required()


def _validate_keys(data: Field) -> Problems:
    for key, entry in data.entries.items():
        yield from unless_placeholder(validate_config_map_key, entry.with_value(key))
