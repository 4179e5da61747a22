"""Keep of a Secret's manifest only what checks need, so that no value can reach a report."""

from __future__ import annotations

import re
from base64 import b64decode
from typing import Any, Final

from kschedctl.sources.parsing.untyped_data import mapping_at

NOT_BASE64: Final = "!"
"""Stands for a value of `data` that the API server cannot decode."""
_PLACEHOLDER: Final = re.compile(r"[$%<{\[*]|^[A-Z_]+$|^__")
"""What a pipeline or a plugin may replace, or a tool has masked."""


def secret_outline(secret: dict[str, Any], *, is_from_chart: bool) -> dict[str, Any]:
    """Return a Secret without its values. The empty key, which no real Secret has, holds a fingerprint.

    All keys are under `data`. Their value is empty, `NOT_BASE64`, or a fingerprint if it must not change. A chart's
    have none, because they are often random unless Helm can look them up. A number or a boolean becomes 0 or false.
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
        outline |= {name: value for name, value in settings.items() if isinstance(value, bool) or _is_literal(value)}
        values = {key: _decoded(text) for key, text in encoded.items() if _is_literal(text)}
        if secret.get("immutable") is True and not is_from_chart:
            texts = {key: text.encode(errors="replace") for key, text in plain.items() if _is_literal(text)}
            data |= {key: str(hash(value)) for key, value in (values | texts).items()}
        data |= {key: NOT_BASE64 for key, value in values.items() if value is None}
        data |= _mistyped(encoded)
        outline |= {"stringData": _mistyped(plain)} if _mistyped(plain) else {}
    return outline | {"data": data | {"": str(hash(repr(secret)))}}  # it shows a gate whether the Secret changes


def _is_literal(value: object) -> bool:
    return isinstance(value, str) and not _PLACEHOLDER.search(value)


def _decoded(text: str) -> bytes | None:
    try:
        return b64decode(re.sub("[\r\n]", "", text), validate=True)
    except ValueError:
        return None


def _mistyped(values: Any) -> dict[str, object]:
    return {key: type(value)() for key, value in values.items() if isinstance(value, int | float)}
