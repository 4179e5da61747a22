"""Describe a PVC that none of the existing PVs of its class binds."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.admission.defaults import DEFAULT_CLASS_ANNOTATION
from kschedctl.causes.base import Remark, named
from kschedctl.causes.facts import Origin
from kschedctl.causes.naming import alternatives, kubectl_command, listed
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.phrases import format_names, lower_first, plural
from kschedctl.objects.selectors import parse_label_selector
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.plugins.explanations.formatting import selector_text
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
    names_by_text = group_pairs((_sides(miss, claim)[1], miss.volume.name) for miss in misses)
    shown = list(names_by_text.items())[:_MAX_CLAUSES]
    clauses = [f"{'each of ' * bool(names[1:])}PV {format_names(names, 2)} {text}" for text, names in shown]
    class_name = claim_class_name(claim)
    if omitted_count := len(static_volumes(class_name, objects)) - sum(len(names) for _, names in shown):
        clauses.append(f"the class has {plural(omitted_count, 'more PV')}")
    scope = f"of class {class_name}" if class_name else "without a class"
    hint = _step(claim, misses[0])
    if default := missing_default_texts(claim, objects):
        clauses.append(f"the PVC sets no storageClassName, and {default[0]}")
        hint = f"{default[1]}, or {lower_first(hint)}"
    aside = Remark(
        "UnmatchedVolume", f"no other PV {scope} matches, and none is provisioned automatically", is_aside=True
    )
    return Origin(
        clause=f"PVC {claim.name} needs {_sides(misses[0], claim)[0]}, but {clauses[0]}",
        remarks=(*(Remark("UnmatchedVolume", clause) for clause in clauses[1:]), aside),
        hint=hint,
        commands=() if default else (_command(misses[0]),),
    )


def retain_command(volume_name: str) -> str:
    """Return the command after which a PV's disk outlives the PV and its PVC."""
    return kubectl_command("patch", "pv", volume_name, "-p", '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}')


def _command(closest: NearMiss) -> str:
    """Return the command that frees a released PV, or else one that shows the PV."""
    if closest.kind == "released":
        return kubectl_command("patch", "pv", closest.volume.name, "-p", '{"spec":{"claimRef":null}}')
    return kubectl_command("describe", "pv", closest.volume.name)


def _sides(miss: NearMiss, claim: PersistentVolumeClaim) -> tuple[str, str]:
    """Return what the PVC needs, and a predicate for what the PV has instead."""
    volume = miss.volume
    match miss.field:
        case "resources.requests.storage":
            return str(requested_storage(claim)), f"is too small, with {_size_text(volume, claim)}"
        case "volumeMode":
            return f"volumeMode {claim.spec.volume_mode or 'Filesystem'}", miss.text
        case "accessModes":
            offered = f"offers only {listed(volume.spec.access_modes)}" if volume.spec.access_modes else "has none"
            return f"access mode {listed(claim.spec.access_modes)}", offered
        case "selector":
            selector = parse_label_selector(claim.spec.selector)
            labels = volume.metadata.labels
            own = [f"{rule.key}={labels[rule.key]}" for rule in selector.requirements if rule.key in labels]
            return (
                f"a PV that matches its selector {selector_text(selector)}",
                f"has {listed(own) if own else 'no such label'}",
            )
    return f"a PV of {requested_storage(claim)}", miss.text


def missing_default_texts(claim: PersistentVolumeClaim, objects: ObjectStore) -> tuple[str, str] | None:
    """Return a clause and the step if a PVC waits for a default StorageClass, which it would get retroactively."""
    classes = objects.all(StorageClass).values()
    if claim.spec.storage_class_name is not None or CLASS_ANNOTATION in claim.metadata.annotations or not classes:
        return None
    if any(storage_class.metadata.annotations.get(DEFAULT_CLASS_ANNOTATION) == "true" for storage_class in classes):
        return None
    class_names = sorted(storage_class.name for storage_class in classes)
    return (
        "the cluster has no default StorageClass",
        f"Make {alternatives(class_names)} the default StorageClass, for this PVC and later ones without a class",
    )


def _size_text(volume: PersistentVolume, claim: PersistentVolumeClaim) -> str:
    """Convert a decimal size that only looks as large as a binary request."""
    capacity = volume_capacity(volume)
    requested = requested_storage(claim)
    is_misleading = capacity < requested and str(requested).endswith("Gi") and str(capacity).endswith("G")
    return f"{capacity} = {capacity.value() * 10 // 2**30 / 10}Gi" if is_misleading else str(capacity)


def named_volume_origin(claim: PersistentVolumeClaim, volume: PersistentVolume) -> Origin | None:
    """Say why the PV in a PVC's `volumeName` cannot bind it, if it cannot."""
    subject = f"PVC {claim.name} names PV {volume.name}"
    origin = Origin(owner=named(volume), is_static_binding=True)
    reference = volume.spec.claim_ref
    if reference is None:
        if volume_class_name(volume) != claim_class_name(claim):
            problem = f'has storageClassName "{volume_class_name(volume)}", not "{claim_class_name(claim)}"'
            field = "spec.storageClassName"
        elif volume_capacity(volume) < requested_storage(claim):
            problem = f"has only {volume_capacity(volume)} of the requested {requested_storage(claim)}"
            field = "spec.capacity"
        elif not set(claim.spec.access_modes).issubset(volume.spec.access_modes):
            problem = f"allows only {', '.join(volume.spec.access_modes)}"
            field = "spec.accessModes"
        else:
            return None
        step = "Recreate the unbound PVC to match the PV. Keep its volumeName, or it gets an empty volume"
        return replace(origin, clause=f"{subject}, which {problem}", hint=step, field=field)
    holder = f"PVC {reference.namespace}/{reference.name}"
    is_same_name = (reference.namespace, reference.name) == (claim.namespace, claim.name)
    is_released = volume.status.phase in ("Released", "Failed")
    if not (is_same_name or is_released):
        step = f"Use {holder}, or copy the data to another PV. Do not delete that PVC"
        return replace(
            origin, clause=f"{subject}, whose claimRef reserves it for {holder}", hint=step, field="spec.claimRef"
        )
    has_other_uid = bool(reference.uid) and reference.uid != claim.metadata.uid
    if is_same_name and not (has_other_uid and (is_released or claim.metadata.uid)):
        return None
    # The PV controller binds a Lost PVC again only if the PV has no claimRef at all.
    field = "spec.claimRef.uid" if is_same_name and claim.status.phase != "Lost" else "spec.claimRef"
    patch = f'[{{"op":"remove","path":"/{field.replace(".", "/")}"}}]'
    commands = [kubectl_command("patch", "pv", volume.name, "--type", "json", "-p", patch)]
    step = f"Remove {field} from PV {volume.name}, which keeps its data"
    if has_failed := volume.status.phase == "Failed":  # reclaiming it failed, and is retried
        step = f"Set the PV's persistentVolumeReclaimPolicy to Retain first. {step}"
        commands.insert(0, retain_command(volume.name))
    state = f"the PV is {volume.status.phase}, and its" if is_released else "the PV's"
    return replace(
        origin,
        clause=f"{subject}, which is still reserved for a deleted PVC",
        remarks=(Remark("StaleClaimRef", f"{state} {field} refers to the earlier {holder}"),),
        hint=step,
        commands=tuple(commands),
        field=field,
        is_removable=field == "spec.claimRef.uid" and not has_failed,
    )


def _step(claim: PersistentVolumeClaim, closest: NearMiss) -> str:
    name = closest.volume.name
    create = f"a PV that matches PVC {claim.name}"
    if closest.kind == "released":
        return f"Clear spec.claimRef of PV {name} if PVC {claim.name} may get its old data. Otherwise, create {create}"
    if closest.kind == "taken" and closest.volume.status.phase == "Bound":
        return (
            f"Create {create}, and reserve it with spec.claimRef. Leave PV {name} bound: it holds the other PVC's data"
        )
    if closest.kind == "taken":
        return f"Create {create}. If PV {name} was meant for it, correct the PV's spec.claimRef"
    if closest.field == "volumeMode" and closest.volume.spec.volume_mode == "Block":
        return (
            f"If the disk of PV {name} has a file system or may be formatted, set the PV's reclaim policy to Retain "
            f"and recreate it with volumeMode: Filesystem. Otherwise, create {create}"
        )
    return f"Create {create}, or recreate the PVC to match PV {name}"
