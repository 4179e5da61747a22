"""The patches that a fix can apply only by deleting a live object and creating it again."""

from __future__ import annotations

import dataclasses
from typing import Final

from kschedctl.objects.patches.json_patch import Operation
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import JsonPatch, reference_key

_IMMUTABLE_KINDS: Final = ("PersistentVolumeClaim", "ResourceClaim", "ResourceClaimTemplate", "StorageClass")
"""Kinds that must be recreated to change their spec."""
_MUTABLE_PATHS: Final = ("/metadata/", "/allowVolumeExpansion")


def is_recreated_by(change: Change) -> bool:
    """Return whether a change is a patch of an immutable field, for which its object must be recreated."""
    if not isinstance(change, JsonPatch):
        return False
    kind = reference_key(change.reference).kind
    paths = [operation["path"] for operation in change.operations]
    if kind == "PersistentVolume":
        return any(path.startswith(("/spec/nodeAffinity", "/spec/volumeMode")) for path in paths)
    return kind in _IMMUTABLE_KINDS and not all(path.startswith(_MUTABLE_PATHS) for path in paths)


def is_allowed_pod_update(operation: Operation) -> bool:
    """Return whether the API server allows the operation on an existing pod."""
    path = operation["path"]
    adds_toleration = operation["op"] == "add" and path in ("/spec/tolerations", "/spec/tolerations/-")
    return adds_toleration or (operation["op"] == "remove" and path == "/spec/schedulingGates")


def with_recreation(change: JsonPatch) -> JsonPatch:
    """Set `recreate` if a patch writes an immutable field."""
    kind = reference_key(change.reference).kind
    immutable = "/spec/template/" if kind == "Job" else "/spec/volumeClaimTemplates"
    recreate = is_recreated_by(change) or any(
        not is_allowed_pod_update(operation) if kind == "Pod" else operation["path"].startswith(immutable)
        for operation in change.operations
    )
    return dataclasses.replace(change, recreate=True) if recreate else change
