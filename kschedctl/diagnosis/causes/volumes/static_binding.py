"""Explain why no static PV, which is a PV that an administrator created, binds a PVC.

An example is "PVC data needs 20Gi, but PV disk-1 is too small, with 10Gi". The explanation is an `Origin`, in which
`clause` is that text and `hint` says what to do.

A `NearMiss` is a PV of the right class that does not bind. Its kind is "released" if it keeps the claimRef of a
deleted PVC, "taken" if another PVC has it, and "unfit" if a field such as the size does not match.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import DEFAULT_CLASS_ANNOTATION
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.plugins.explanations.formatting import selector_text
from kschedctl.control_plane.scheduler.volumes.claims import (
    CLASS_ANNOTATION,
    claim_class_name,
    requested_storage,
    volume_capacity,
    volume_class_name,
)
from kschedctl.control_plane.scheduler.volumes.near_misses import NearMiss, near_misses, static_volumes
from kschedctl.diagnosis.causes.base import Remark, named
from kschedctl.diagnosis.causes.facts import Origin
from kschedctl.diagnosis.causes.naming import alternatives, kubectl_command, listed
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.selectors import parse_label_selector
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.text.phrases import format_names, lower_first, plural

_MAX_CHECKED_VOLUMES: Final = 200
_MAX_CLAUSES: Final = 3
_CLOSEST_KINDS_FIRST: Final = ("released", "taken", "unfit")


class MissingDefaultTexts(NamedTuple):
    """The `clause` that reports a missing default StorageClass, and the `hint` that says how to set one."""

    clause: str
    hint: str


class _Difference(NamedTuple):
    """The phrases that complete "PVC data needs {claim_need}, but PV disk-1 {volume_problem}"."""

    claim_need: str
    volume_problem: str


def unbound_claim_origin(claim: PersistentVolumeClaim, objects: ObjectStore) -> Origin | None:
    """Explain why each static PV of a PVC's class does not match, and give advice for the closest PV.

    Return None if the PVC names its PV, if the class has no static PVs, or if one of them matches.
    """
    misses = near_misses(claim, objects, _MAX_CHECKED_VOLUMES)
    if claim.spec.volume_name or not misses:
        return None
    misses.sort(key=lambda miss: _CLOSEST_KINDS_FIRST.index(miss.kind))
    closest = misses[0]
    class_name = claim_class_name(claim)
    main_clause, *other_clauses = _near_miss_clauses(misses, claim, len(static_volumes(class_name, objects)))
    hint = _near_miss_hint(claim, closest)
    missing_default = missing_default_texts(claim, objects)
    if missing_default:
        other_clauses.append(f"the PVC sets no storageClassName, and {missing_default.clause}")
        hint = f"{missing_default.hint}, or {lower_first(hint)}"
    scope = f"of class {class_name}" if class_name else "without a class"
    aside = Remark(
        "UnmatchedVolume", f"no other PV {scope} matches, and none is provisioned automatically", is_aside=True
    )
    clause = f"PVC {claim.name} needs {_word_difference(closest, claim).claim_need}, but {main_clause}"
    volumes = static_volumes(class_name, objects)
    if len(volumes) > 1 and all(volume.status.phase == "Bound" for volume in volumes):
        clause = f"PVC {claim.name} needs a free PV {scope}, but all {len(volumes)} are bound"
        other_clauses.insert(0, main_clause)
    return Origin(
        clause=clause,
        remarks=(*(Remark("UnmatchedVolume", clause) for clause in other_clauses), aside),
        hint=hint,
        commands=() if missing_default else (_near_miss_command(closest),),
    )


def _near_miss_clauses(misses: list[NearMiss], claim: PersistentVolumeClaim, class_volume_count: int) -> list[str]:
    """Return a clause for each of the first few problems, naming its PVs, and a clause that counts the other PVs."""
    names_by_problem = group_pairs((_word_difference(miss, claim).volume_problem, miss.volume.name) for miss in misses)
    clauses = []
    omitted_count = class_volume_count
    for problem, volume_names in list(names_by_problem.items())[:_MAX_CLAUSES]:
        subject = "each of PV" if len(volume_names) > 1 else "PV"
        clauses.append(f"{subject} {format_names(volume_names, 2)} {problem}")
        omitted_count -= len(volume_names)
    if omitted_count:
        clauses.append(f"the class has {plural(omitted_count, 'more PV')}")
    return clauses


def retain_command(volume_name: str) -> str:
    """Return the command after which a PV's disk outlives the PV and its PVC."""
    return kubectl_command("patch", "pv", volume_name, "-p", '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}')


def _near_miss_command(closest: NearMiss) -> str:
    """Return the command that frees a released PV, or else one that shows the PV."""
    if closest.kind == "released":
        return kubectl_command("patch", "pv", closest.volume.name, "-p", '{"spec":{"claimRef":null}}')
    return kubectl_command("describe", "pv", closest.volume.name)


def _word_difference(miss: NearMiss, claim: PersistentVolumeClaim) -> _Difference:
    """Return phrases for what the PVC needs and for what the PV has instead, in the field in which they differ."""
    volume = miss.volume
    match miss.field:
        case "resources.requests.storage":
            return _Difference(str(requested_storage(claim)), f"is too small, with {_size_text(volume, claim)}")
        case "volumeMode":
            return _Difference(f"volumeMode {claim.spec.volume_mode or 'Filesystem'}", miss.text)
        case "accessModes":
            offered = f"offers only {listed(volume.spec.access_modes)}" if volume.spec.access_modes else "has none"
            return _Difference(f"access mode {listed(claim.spec.access_modes)}", offered)
        case "selector":
            selector = parse_label_selector(claim.spec.selector)
            labels = volume.metadata.labels
            compared_labels = [
                f"{rule.key}={labels[rule.key]}" for rule in selector.requirements if rule.key in labels
            ]
            return _Difference(
                f"a PV that matches its selector {selector_text(selector)}",
                f"has {listed(compared_labels) if compared_labels else 'no such label'}",
            )
    return _Difference(f"a PV of {requested_storage(claim)}", miss.text)


def missing_default_texts(claim: PersistentVolumeClaim, objects: ObjectStore) -> MissingDefaultTexts | None:
    """Return the wording for a PVC that sets no class, if the cluster has StorageClasses but no default.

    Marking a default is enough, because Kubernetes then assigns it to existing PVCs too.
    """
    classes = objects.all(StorageClass).values()
    if claim.spec.storage_class_name is not None or CLASS_ANNOTATION in claim.metadata.annotations or not classes:
        return None
    if any(storage_class.metadata.annotations.get(DEFAULT_CLASS_ANNOTATION) == "true" for storage_class in classes):
        return None
    class_names = sorted(storage_class.name for storage_class in classes)
    return MissingDefaultTexts(
        "the cluster has no default StorageClass",
        f"Make {alternatives(class_names)} the default StorageClass, for this PVC and later ones without a class",
    )


def _size_text(volume: PersistentVolume, claim: PersistentVolumeClaim) -> str:
    """Format a PV's capacity. For a PV of 10G and a request of 10Gi, return "10G = 9.3Gi" to show the gap."""
    capacity = volume_capacity(volume)
    requested = requested_storage(claim)
    is_misleading = capacity < requested and str(requested).endswith("Gi") and str(capacity).endswith("G")
    return f"{capacity} = {capacity.value() * 10 // 2**30 / 10}Gi" if is_misleading else str(capacity)


def named_volume_origin(claim: PersistentVolumeClaim, volume: PersistentVolume) -> Origin | None:
    """Explain why the PV in a PVC's `volumeName` cannot bind that PVC. Return None if no obstacle is found."""
    claim_ref = volume.spec.claim_ref
    if claim_ref is None:
        return _mismatched_volume_origin(claim, volume)
    holder = f"PVC {claim_ref.namespace}/{claim_ref.name}"
    is_same_name = (claim_ref.namespace, claim_ref.name) == (claim.namespace, claim.name)
    if is_same_name:
        # A PVC that was deleted and recreated has the same name, but another UID. A PVC from a manifest has no UID.
        has_other_uid = bool(claim_ref.uid) and claim_ref.uid != claim.metadata.uid
        was_recreated = has_other_uid and (_is_released(volume) or claim.metadata.uid)
        if not was_recreated:
            return None
    elif not _is_released(volume):
        hint = f"Use {holder}, or copy the data to another PV. Do not delete that PVC"
        return _blame_named_volume(claim, volume, f"whose claimRef reserves it for {holder}", "spec.claimRef", hint)
    # The PV controller binds a Lost PVC again only if the PV has no claimRef at all.
    stale_field = "spec.claimRef.uid" if is_same_name and claim.status.phase != "Lost" else "spec.claimRef"
    return _stale_claim_ref_origin(claim, volume, stale_field, holder)


def _is_released(volume: PersistentVolume) -> bool:
    """Return whether the phase of a PV shows that its PVC was deleted."""
    return volume.status.phase in ("Released", "Failed")


def _mismatched_volume_origin(claim: PersistentVolumeClaim, volume: PersistentVolume) -> Origin | None:
    """Explain how the free PV that a PVC names differs in class, size or access modes. Return None if these match."""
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
    hint = "Recreate the unbound PVC to match the PV. Keep its volumeName, or it gets an empty volume"
    return _blame_named_volume(claim, volume, f"which {problem}", field, hint)


def _stale_claim_ref_origin(
    claim: PersistentVolumeClaim, volume: PersistentVolume, stale_field: str, deleted_holder: str
) -> Origin:
    """Explain that a PV is still reserved for a deleted PVC, with the commands that remove `stale_field` safely."""
    patch = f'[{{"op":"remove","path":"/{stale_field.replace(".", "/")}"}}]'
    commands = [kubectl_command("patch", "pv", volume.name, "--type", "json", "-p", patch)]
    hint = f"Remove {stale_field} from PV {volume.name}, which keeps its data"
    has_failed = volume.status.phase == "Failed"
    if has_failed:
        # Kubernetes keeps trying to reclaim a Failed PV, which would erase the data.
        hint = f"Set the PV's persistentVolumeReclaimPolicy to Retain first. {hint}"
        commands.insert(0, retain_command(volume.name))
    opening = f"the PV is {volume.status.phase}, and its" if _is_released(volume) else "the PV's"
    return replace(
        _blame_named_volume(claim, volume, "which is still reserved for a deleted PVC", stale_field, hint),
        remarks=(Remark("StaleClaimRef", f"{opening} {stale_field} refers to the earlier {deleted_holder}"),),
        commands=tuple(commands),
        is_removable=stale_field == "spec.claimRef.uid" and not has_failed,
    )


def _blame_named_volume(
    claim: PersistentVolumeClaim, volume: PersistentVolume, problem: str, field: str, hint: str
) -> Origin:
    """Return the origin "PVC data names PV disk-1, {problem}", which points to a `field` of the PV."""
    clause = f"PVC {claim.name} names PV {volume.name}, {problem}"
    return Origin(owner=named(volume), field=field, hint=hint, clause=clause, is_static_binding=True)


def _near_miss_hint(claim: PersistentVolumeClaim, closest: NearMiss) -> str:
    """Return advice on getting the PVC a volume: create a new PV, or reuse the closest PV if its data allows that."""
    name = closest.volume.name
    new_pv = f"a PV that matches PVC {claim.name}"
    if closest.kind == "released":
        return f"Clear spec.claimRef of PV {name} if PVC {claim.name} may get its old data. Otherwise, create {new_pv}"
    if closest.kind == "taken" and closest.volume.status.phase == "Bound":
        return (
            f"Create {new_pv}, and reserve it with spec.claimRef. Leave PV {name} bound: it holds the other PVC's data"
        )
    if closest.kind == "taken":
        return f"Create {new_pv}. If PV {name} was meant for it, correct the PV's spec.claimRef"
    if closest.field == "volumeMode" and closest.volume.spec.volume_mode == "Block":
        return (
            f"If the disk of PV {name} has a file system, set the PV's reclaim policy to Retain "
            f"and recreate it with volumeMode: Filesystem. Otherwise, create {new_pv}"
        )
    return f"Create {new_pv}, or recreate the PVC to match PV {name}"
