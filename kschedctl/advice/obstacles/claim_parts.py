"""Objects and commands that the PVC fixes share."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import add, document_of, patched, remove
from kschedctl.advice.measure import Addition, Consequence, Measure, PodPatch, Reference
from kschedctl.advice.situation import Situation
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.storage import (
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeClaimStatus,
    StorageClass,
    VolumeResourceRequirements,
)
from kschedctl.simulation.claims import DEFAULT_CLASS, admit_claim
from kschedctl.simulation.store import Store
from kschedctl.volumes.catalog import StorageCatalog
from kschedctl.volumes.claims import ClaimUse
from kschedctl.volumes.pod_volumes import WAIT_FOR_FIRST_CONSUMER
from kschedctl.volumes.provisioning import NO_PROVISIONER

_MOST_CLASSES: Final = 3


def provisioning_classes(catalog: StorageCatalog, first: str = "") -> list[StorageClass]:
    """List dynamic StorageClasses, preferring WaitForFirstConsumer, then `first`, then the default."""
    found = [c for c in catalog.classes.values() if c.provisioner and c.provisioner != NO_PROVISIONER]
    return sorted(
        found,
        key=lambda c: (
            c.volume_binding_mode != WAIT_FOR_FIRST_CONSUMER,
            c.name != first,
            c.metadata.annotations.get(DEFAULT_CLASS) != "true",
            c.name,
        ),
    )[:_MOST_CLASSES]


def place_of(situation: Situation, use: ClaimUse) -> int:
    """Return the index of a volume in the pod as written; the admitted spec omits irrelevant volumes."""
    return next(at for at, volume in enumerate(situation.pod.spec.volumes) if volume.name == use.volume)


def new_claim(
    namespace: str, name: str, class_name: str, like: PersistentVolumeClaim | None
) -> PersistentVolumeClaim:
    """Build an unbound PVC from `like`, or else a 1Gi ReadWriteOnce one."""
    spec = (
        like.spec
        if like
        else PersistentVolumeClaimSpec(
            access_modes=("ReadWriteOnce",), resources=VolumeResourceRequirements(requests={"storage": "1Gi"})
        )
    )
    owners = like.metadata.owner_references if like and like.name == name else ()
    return PersistentVolumeClaim(
        api_version="v1",
        kind="PersistentVolumeClaim",
        metadata=ObjectMeta(name=name, namespace=namespace, owner_references=owners),
        spec=replace(spec, volume_name="", selector=None, storage_class_name=class_name),
        status=PersistentVolumeClaimStatus(phase="Pending"),
    )


def deleting(claim: PersistentVolumeClaim) -> str:
    """Return the command that saves a PVC's manifest and deletes the PVC."""
    target = Reference("PersistentVolumeClaim", claim.namespace, claim.name)
    return kubectl.after_backup(target, kubectl.kubectl("delete", target))


def mounting(situation: Situation, use: ClaimUse, claim: str) -> PodPatch:
    """Point a volume at another PVC."""
    return PodPatch(
        (add(claim, "spec", "volumes", place_of(situation, use), "persistentVolumeClaim", "claimName"),)
    )


def applied(made: PersistentVolumeClaim) -> str:
    """Return the command that creates a PVC."""
    return kubectl.piped(patched(document_of(made), [remove("status")]), "create")


def new_class(name: str, catalog: StorageCatalog) -> Measure:
    """Create a StorageClass. Only the user knows its provisioner, so there is no command."""
    provisioner = next((c.provisioner for c in provisioning_classes(catalog)), "csi.example.com")
    added = StorageClass(
        api_version="storage.k8s.io/v1",
        kind="StorageClass",
        metadata=ObjectMeta(name=name),
        provisioner=provisioner,
        volume_binding_mode=WAIT_FOR_FIRST_CONSUMER,
    )
    note = "assumes a working provisioner and WaitForFirstConsumer"
    return Measure("new-volume", f"Create StorageClass {name}", (Addition((added,)),), size=0.5, note=note)


def provisioned(claim: PersistentVolumeClaim, storage_class: StorageClass) -> tuple[Consequence, ...]:
    """Return the volume and binding that a new PVC gets at once if its class has volumeBindingMode Immediate."""
    claim = replace(claim, spec=replace(claim.spec, storage_class_name=storage_class.name))
    bound, volume = admit_claim(Store([storage_class]), claim)
    return () if volume is None else (Consequence(Addition((bound, volume))),)
