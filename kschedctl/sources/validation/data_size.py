"""Measure a ConfigMap or Secret as ValidateConfigMap and ValidateSecret do, before its values are dropped."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.sources.parsing.untyped_data import mapping_at

MAX_DATA_SIZE: Final = 1024 * 1024
_FIELDS: Final = {"ConfigMap": ("binaryData", "data"), "Secret": ("data", "stringData")}
"""For each kind, the field in Base64 and the one in plain text."""


def data_size(manifest: Mapping[str, Any]) -> int:
    """Return the total bytes of the values. It is 0 for other kinds, and for values that SOPS has encrypted."""
    fields = _FIELDS.get(str(manifest.get("kind")))
    if fields is None or manifest.get("apiVersion") != "v1" or "sops" in manifest:
        return 0
    encoded, plain = ({key: str(text or "") for key, text in mapping_at(manifest, name).items()} for name in fields)
    sizes = {key: len("".join(text.split()).rstrip("=")) * 3 // 4 for key, text in encoded.items()}
    sizes |= {key: len(text.encode(errors="replace")) for key, text in plain.items()}
    return sum(sizes.values())
