"""Describe a PVC that none of the existing PVs of its class binds."""

from __future__ import annotations

from shlex import quote
from typing import Final

from kschedctl.admission.defaults import DEFAULT_CLASS_ANNOTATION
from kschedctl.causes.base import Remark
from kschedctl.causes.facts import Origin
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.phrases import format_names, lower_first, plural
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.volumes.claims import (
    CLASS_ANNOTATION,
    claim_class_name,
    requested_storage,
    volume_capacity,
    volume_class_name,
)
from kschedctl.scheduler.volumes.near_misses import NearMiss, near_misses, static_volumes

_MAX_CHECKED: Final = 200
_MAX_CLAUSES: Final = 3
_KIND_ORDER: Final = ("released", "taken", "unfit")


def unbound_claim_origin(claim: PersistentVolumeClaim, objects: ObjectStore) -> Origin | None:
    """Say why each PV does not match. Return None if the class has no static PVs or one of them matches."""
    misses = sorted(near_misses(claim, objects, _MAX_CHECKED), key=lambda miss: _KIND_ORDER.index(miss.kind))
    if claim.spec.volume_name or not misses:
        return None
    names_by_text = group_pairs(
        (miss.text, f"{miss.volume.name} ({_size_text(miss.volume, claim)})") for miss in misses
    )
    shown = list(names_by_text.items())[:_MAX_CLAUSES]
    clauses = [f"{'each of ' * bool(names[1:])}PV {format_names(names, 2)} {text}" for text, names in shown]
    class_name = claim_class_name(claim)
    if omitted_count := len(static_volumes(class_name, objects)) - sum(len(names) for _, names in shown):
        clauses.append(f"{plural(omitted_count, 'more PV')} not shown")
    scope = f"of class {class_name}" if class_name else "without a class"
    hint = _step(claim, misses[0])
    if default := missing_default_texts(claim, objects):
        clauses.append(f"it sets no storageClassName, and {default[0]}")
        hint = f"{default[1]}, or {lower_first(hint)}"
    return Origin(
        clause=f"PVC {claim.name} ({requested_storage(claim)}) has no matching PV {scope}",
        remarks=tuple(Remark("UnmatchedVolume", clause) for clause in clauses),
        hint=hint,
    )


def missing_default_texts(claim: PersistentVolumeClaim, objects: ObjectStore) -> tuple[str, str] | None:
    """Return a clause and the step if a PVC waits for a default StorageClass, which it would get retroactively."""
    classes = objects.all(StorageClass).values()
    if claim.spec.storage_class_name is not None or CLASS_ANNOTATION in claim.metadata.annotations or not classes:
        return None
    if any(storage_class.metadata.annotations.get(DEFAULT_CLASS_ANNOTATION) == "true" for storage_class in classes):
        return None
    class_names = sorted(storage_class.name for storage_class in classes)
    return (
        f"the cluster has no default StorageClass (only {format_names(class_names)})",
        "Create or mark a default StorageClass (this PVC and later ones without a class get it)",
    )


def _size_text(volume: PersistentVolume, claim: PersistentVolumeClaim) -> str:
    """Convert a decimal size that only looks as large as a binary request."""
    capacity = volume_capacity(volume)
    requested = requested_storage(claim)
    is_misleading = capacity < requested and str(requested).endswith("Gi") and str(capacity).endswith("G")
    return f"{capacity} = {capacity.value() * 10 // 2**30 / 10}Gi" if is_misleading else str(capacity)


def named_volume_texts(claim: PersistentVolumeClaim, volume: PersistentVolume) -> tuple[str, str, str] | None:
    """Return the cause, the step and the PV's field if the PV in a PVC's `volumeName` cannot bind it."""
    subject = f"PVC {claim.name} names PV {volume.name}"
    reference = volume.spec.claim_ref
    if reference is None:
        if volume_class_name(volume) != claim_class_name(claim):
            problem = f'has storageClassName "{volume_class_name(volume)}"'
            field = "spec.storageClassName"
        elif volume_capacity(volume) < requested_storage(claim):
            problem = f"has only {volume_capacity(volume)}"
            field = "spec.capacity"
        elif not set(claim.spec.access_modes).issubset(volume.spec.access_modes):
            problem = f"allows only {', '.join(volume.spec.access_modes)}"
            field = "spec.accessModes"
        else:
            return None
        step = "Recreate the unbound PVC to match the PV. Keep its volumeName, or it gets an empty volume"
        return f"{subject}, which does not match it: the PV {problem}", step, field
    holder = f"PVC {reference.namespace}/{reference.name}"
    is_same_name = (reference.namespace, reference.name) == (claim.namespace, claim.name)
    is_released = volume.status.phase in ("Released", "Failed")
    if not (is_same_name or is_released):
        step = f"A PV binds one PVC. Use {holder}, or copy the data to another PV. Do not delete that PVC"
        return f"{subject}, whose spec.claimRef reserves it for {holder}", step, "spec.claimRef"
    has_other_uid = bool(reference.uid) and reference.uid != claim.metadata.uid
    if is_same_name and not (has_other_uid and (is_released or claim.metadata.uid)):
        return None
    # The PV controller binds a Lost PVC again only if the PV has no claimRef at all.
    field = "spec.claimRef.uid" if is_same_name and claim.status.phase != "Lost" else "spec.claimRef"
    patch = f'[{{"op":"remove","path":"/{field.replace(".", "/")}"}}]'
    command = f"kubectl patch pv {quote(volume.name)} --type json -p '{patch}'"
    step = f"Remove {field} from the PV, which keeps its data: {command}"
    if volume.status.phase == "Failed":  # reclaiming it failed, and is retried
        step = f"Set the PV's persistentVolumeReclaimPolicy to Retain first. {step}"
    state = f"which is {volume.status.phase}: its" if is_released else "whose"
    return f"{subject}, {state} {field} still refers to the deleted {holder}", step, field


def _step(claim: PersistentVolumeClaim, closest: NearMiss) -> str:
    name = closest.volume.name
    create = f"a PV that matches PVC {claim.name}"
    if closest.kind == "released":
        return f"Clear spec.claimRef of PV {name} if PVC {claim.name} may get its old data. Otherwise, create {create}"
    if closest.kind == "taken":
        return (
            f"If PV {name} is meant for PVC {claim.name}, reserve each PV for its PVC with spec.claimRef, and "
            "recreate the wrongly bound PVC and PV (set the reclaim policy to Retain first, or the data may be "
            f"deleted). Otherwise, create {create}"
        )
    return f"Create {create}, or recreate the PVC to match PV {name}"
