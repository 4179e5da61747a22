"""Why the PVs that an administrator created for a class do not bind a PVC."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.volumes.claims import (
    claim_class_name,
    requested_storage,
    volume_capacity,
    volume_class_name,
)
from kschedctl.control_plane.scheduler.volumes.provisioning import NO_PROVISIONER
from kschedctl.objects.selectors import parse_label_selector
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass

_PROVISIONED_BY: Final = "pv.kubernetes.io/provisioned-by"
_FILESYSTEM: Final = "Filesystem"


class NearMiss(NamedTuple):
    """A PV, the kind of obstacle, and the obstacle as a predicate. The PV suits the PVC unless the kind is `unfit`."""

    volume: PersistentVolume
    kind: Literal["released", "taken", "unfit"]
    text: str
    field: str = "claimRef"
    """The field of the spec in which the two differ, as the PVC names it."""


def static_volumes(class_name: str, objects: ObjectStore) -> list[PersistentVolume]:
    """Return the PVs of a class that has no provisioner, the unbound first. They need no StorageClass object."""
    return _static_volumes_by_class(objects).get(class_name, [])


@lru_cache(maxsize=1)
def _static_volumes_by_class(objects: ObjectStore) -> dict[str, list[PersistentVolume]]:
    by_class: dict[str, list[PersistentVolume]] = {}
    for volume in sorted(objects.all(PersistentVolume).values(), key=lambda pv: (pv.status.phase == "Bound", pv.name)):
        storage_class = objects.find(StorageClass, name := volume_class_name(volume))
        if is_static_volume(volume, storage_class):
            by_class.setdefault(name, []).append(volume)
    return by_class


def is_static_volume(volume: PersistentVolume, storage_class: StorageClass | None) -> bool:
    """Return whether no provisioner creates more PVs like this one."""
    is_provisioned = _PROVISIONED_BY in volume.metadata.annotations or volume.name.startswith("pvc-")
    return storage_class.provisioner == NO_PROVISIONER if storage_class else not is_provisioned


def near_misses(claim: PersistentVolumeClaim, objects: ObjectStore, max_count: int) -> list[NearMiss]:
    """Check the first static PVs of a PVC's class. Return nothing if one matches, whichever nodes reach it."""
    misses = []
    for volume in static_volumes(claim_class_name(claim), objects)[:max_count]:
        if (miss := _near_miss(volume, claim, objects)) is None:
            return []
        misses.append(miss)
    return misses


def _near_miss(volume: PersistentVolume, claim: PersistentVolumeClaim, objects: ObjectStore) -> NearMiss | None:
    if mismatch := next(unfit_fields(volume, claim), None):
        return NearMiss(volume, "unfit", *mismatch)
    if (reference := volume.spec.claim_ref) is None:
        return None
    name = f"PVC {reference.namespace}/{reference.name}"
    if volume.status.phase == "Released":
        return NearMiss(volume, "released", f"is Released, with its old claimRef to {name}")
    if (reference.namespace, reference.name) == (claim.namespace, claim.name):
        return None
    holder = objects.find(PersistentVolumeClaim, reference.name, reference.namespace)
    if holder and requested_storage(holder) < requested_storage(claim):
        name += f", which requests only {requested_storage(holder)}"
    return NearMiss(volume, "taken", f"is {'bound to' if volume.status.phase == 'Bound' else 'reserved for'} {name}")


def unfit_fields(volume: PersistentVolume, claim: PersistentVolumeClaim) -> Iterator[tuple[str, str]]:
    """Yield each obstacle as a predicate, with the PVC's field.

    These are the checks of upstream `FindMatchingVolume` that concern neither reservations nor nodes.
    """
    spec = volume.spec
    wanted = claim.spec
    reference = spec.claim_ref
    if volume_capacity(volume) < requested_storage(claim):
        yield "is too small", "resources.requests.storage"
    if (mode := spec.volume_mode or _FILESYSTEM) != (wanted.volume_mode or _FILESYSTEM):
        yield f"has volumeMode {mode}", "volumeMode"
    if (spec.volume_attributes_class_name or "") != (wanted.volume_attributes_class_name or ""):
        yield "has another volumeAttributesClassName", "volumeAttributesClassName"
    if volume.metadata.deletion_timestamp:
        yield "is being deleted", ""
    if missing_modes := sorted(set(wanted.access_modes).difference(spec.access_modes)):
        yield f"lacks access mode {', '.join(missing_modes)}", "accessModes"
    is_reserved = reference is not None and (reference.namespace, reference.name) == (claim.namespace, claim.name)
    selector = None if is_reserved else wanted.selector
    if selector and not parse_label_selector(selector).matches(volume.metadata.labels):
        labels = ",".join(f"{key}={value}" for key, value in selector.match_labels.items())
        yield f"does not match the PVC's selector {labels}".rstrip(), "selector"
