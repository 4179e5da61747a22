"""Replace the values of ConfigMaps and Secrets with fingerprints, which show only whether they change."""

from __future__ import annotations

import json
import re
from base64 import b64decode
from collections.abc import Mapping
from typing import Any, Final
from zlib import crc32

from kschedctl.sources.applied.kept_annotations import LAST_APPLIED
from kschedctl.sources.parsing.placeholder_text import is_placeholder
from kschedctl.sources.parsing.untyped_data import mapping_at

NOT_BASE64: Final = "!"
"""Stands for a value of `data` that the API server cannot decode."""
NOT_JSON: Final = "?"
"""Stands for the settings of a registry that the API server cannot parse."""
_STAND_IN: Final = re.compile(r"[A-Z_]+|\[.*\]|\*.*\*")
"""A whole value that a pipeline may replace, or that a tool has masked."""
_ELIDED: Final = re.compile(rb"\d+ bytes long")
"""What `oc adm inspect` writes instead of a Secret's value."""
_KEPT_METADATA: Final = ("name", "namespace", "managedFields")


def with_fingerprints(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a ConfigMap, or a live Secret, with a fingerprint for each value."""
    fields = {name: document[name] for name in ("apiVersion", "kind", "type", "immutable") if name in document}
    metadata = {name: value for name, value in mapping_at(document, "metadata").items() if name in _KEPT_METADATA}
    for name in ("data", "binaryData"):
        is_text = (document["kind"], name) == ("ConfigMap", "data")
        fingerprint = text_fingerprint if is_text else encoded_fingerprint
        fields[name] = {str(key): fingerprint(value) for key, value in mapping_at(document, name).items()}
        if "uid" in mapping_at(document, "metadata"):  # the API server has accepted it, so a tool has masked it
            fields[name] = {key: "" if text == NOT_BASE64 else text for key, text in fields[name].items()}
    if document.get("immutable") is True and (names := _applied_names(document)):
        metadata["annotations"] = {LAST_APPLIED: json.dumps(names)}
    return fields | {"metadata": metadata}


def _applied_names(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the last-applied configuration without its values. An apply removes what a manifest lacks of it."""
    try:
        applied = json.loads(mapping_at(document, "metadata", "annotations")[LAST_APPLIED])
        keys = {name: dict.fromkeys(mapping_at(applied, name), "") for name in ("data", "binaryData")}
        keys["data"] |= dict.fromkeys(mapping_at(applied, "stringData"), "")
        return keys | {name: applied[name] for name in ("apiVersion", "kind", "immutable") if name in applied}
    except (KeyError, TypeError, ValueError):
        return {}


def encoded_fingerprint(value: object) -> str:
    """Return the fingerprint of a value in Base64, `NOT_BASE64`, or an empty string if the value is not known."""
    if not (isinstance(value, str) and is_literal(value)):
        return ""
    try:
        content = b64decode(re.sub("[\r\n]", "", value), validate=True)
    except ValueError:
        return NOT_BASE64
    return "" if _ELIDED.fullmatch(content) else _fingerprint(content)


def text_fingerprint(value: object) -> str:
    """Return the fingerprint of a text, or an empty string for any other value."""
    return _fingerprint(value.encode(errors="replace")) if isinstance(value, str) else ""


def _fingerprint(content: bytes) -> str:
    """It has only 16 bits, so that it fits many values of a secret."""
    return f"{crc32(content) & 0xFFFF:04x}"


def is_literal(value: object) -> bool:
    """Return whether a value of a Secret is a text that nothing has masked, or will replace."""
    return isinstance(value, str) and not (is_placeholder(value) or _STAND_IN.fullmatch(value))
