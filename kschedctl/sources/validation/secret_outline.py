"""Keep of a Secret's manifest only what checks need, so that no value can reach a report."""

from __future__ import annotations

import json
import re
from base64 import b64decode
from collections.abc import Mapping
from typing import Any, Final

from kschedctl.sources.applied.fingerprints import (
    NOT_BASE64,
    NOT_JSON,
    encoded_fingerprint,
    is_literal,
    text_fingerprint,
)
from kschedctl.sources.parsing.untyped_data import mapping_at

_JSON_KEYS: Final = {"kubernetes.io/dockercfg": ".dockercfg", "kubernetes.io/dockerconfigjson": ".dockerconfigjson"}
_VARIABLE: Final = re.compile(r"[$%<*]|\{\{|__|^[A-Z_]+(\[|$)")
"""What a pipeline may replace. Unlike in other values, a single brace is no sign of that."""


def secret_outline(secret: dict[str, Any], *, is_from_chart: bool) -> dict[str, Any]:
    """Return a Secret without its values. The empty key, which no real Secret has, holds a fingerprint.

    All keys are under `data`. Their value is empty, `NOT_BASE64`, `NOT_JSON` or a fingerprint. A chart's have none,
    because they are often random unless Helm can look them up. A number or a boolean becomes 0 or false.
    """
    metadata = mapping_at(secret, "metadata")
    outline = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {key: metadata.get(key) for key in ("name", "namespace")},
    }
    encoded, plain = mapping_at(secret, "data"), mapping_at(secret, "stringData")
    data: dict[str, object] = dict.fromkeys([*encoded, *plain], "")
    if "sops" not in secret:
        # `render` drops the field `sops`, but not what that has encrypted.
        settings = {name: secret[name] for name in ("type", "immutable") if name in secret}
        outline |= {name: value for name, value in settings.items() if isinstance(value, bool) or is_literal(value)}
        fingerprints = {key: encoded_fingerprint(text) for key, text in encoded.items()}
        if not is_from_chart:
            data |= fingerprints | {
                key: text_fingerprint(text) if is_literal(text) else "" for key, text in plain.items()
            }
            if (key := _JSON_KEYS.get(str(secret.get("type")))) and _is_no_json(key, encoded, plain):
                data[key] = NOT_JSON
        data |= {key: text for key, text in fingerprints.items() if text == NOT_BASE64}
        data |= _mistyped(encoded)
    outline |= {"stringData": dict.fromkeys(plain, "") | _mistyped(plain)} if plain else {}
    return outline | {"data": data | {"": str(hash(repr(secret)))}}  # it shows a gate whether the Secret changes


def _is_no_json(key: str, encoded: Mapping[str, Any], plain: Mapping[str, Any]) -> bool:
    text = plain.get(key)
    if text is None and encoded_fingerprint(encoded.get(key)) not in ("", NOT_BASE64):
        text = b64decode(encoded[key]).decode(errors="replace")
    if not isinstance(text, str) or _VARIABLE.search(text):
        return False
    try:
        return not isinstance(json.loads(text), dict | None)
    except (ValueError, RecursionError):
        return True


def _mistyped(values: Any) -> dict[str, object]:
    return {key: type(value)() for key, value in values.items() if isinstance(value, int | float)}
