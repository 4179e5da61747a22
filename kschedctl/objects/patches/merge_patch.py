"""JSON merge patches (RFC 7386)."""

from __future__ import annotations

from typing import Any


def merge_patch(target: Any, patch: Any) -> Any:
    """Apply a JSON merge patch: objects are merged, null deletes, and other values replace."""
    if not isinstance(patch, dict):
        return patch
    patched_object = dict(target) if isinstance(target, dict) else {}
    for field_name, patch_value in patch.items():
        if patch_value is None:
            patched_object.pop(field_name, None)
        else:
            patched_object[field_name] = merge_patch(patched_object.get(field_name), patch_value)
    return patched_object
