"""Build the objects and edits that several PVC fixes share.

For example, "Create PVC data with StorageClass gp3" takes its class from `provisioning_classes`, its PVC from
`new_claim`, and the simulated reaction of the provisioner from `provisioning_effects`.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import DEFAULT_CLASS_ANNOTATION
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import ClaimUse, volume_class_name
from kschedctl.control_plane.scheduler.volumes.pod_volumes import WAIT_FOR_FIRST_CONSUMER
from kschedctl.control_plane.scheduler.volumes.provisioning import NO_PROVISIONER
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ControllerEffect, ObjectCreation, PodPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.storage import (
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeClaimStatus,
    StorageClass,
    VolumeResourceRequirements,
)
from kschedctl.simulation.store import Store
from kschedctl.simulation.volumes.pvc_binding import sync_unbound_claim
from kschedctl.whatif.changes.changes import Delete

_MAX_CLASSES: Final = 3


def provisioning_classes(catalog: StorageCatalog, preferred_class: str = "") -> list[StorageClass]:
    """Return the best few StorageClasses for a new PVC, among the classes that have a provisioner.

    WaitForFirstConsumer classes come first, because they create the volume where the pod can run. Ties go to
    `preferred_class`, and then to the default class.
    """
    storage_classes = [
        storage_class
        for storage_class in catalog.classes.values()
        if storage_class.provisioner and storage_class.provisioner != NO_PROVISIONER
    ]
    return sorted(
        storage_classes,
        key=lambda storage_class: (
            storage_class.volume_binding_mode != WAIT_FOR_FIRST_CONSUMER,
            storage_class.name != preferred_class,
            storage_class.metadata.annotations.get(DEFAULT_CLASS_ANNOTATION) != "true",
            storage_class.name,
        ),
    )[:_MAX_CLASSES]


def volume_index(context: FixContext, claim_use: ClaimUse) -> int:
    """Return the index of a volume in the pod as written; the admitted spec omits irrelevant volumes."""
    return next(index for index, volume in enumerate(context.pod.spec.volumes) if volume.name == claim_use.volume)


def new_claim(
    namespace: str, claim_name: str, class_name: str, source_claim: PersistentVolumeClaim | None
) -> PersistentVolumeClaim:
    """Build an unbound PVC from `source_claim`, or else a 1Gi ReadWriteOnce one."""
    if source_claim:
        spec = source_claim.spec
    else:
        resources = VolumeResourceRequirements(requests={"storage": "1Gi"})
        spec = PersistentVolumeClaimSpec(access_modes=("ReadWriteOnce",), resources=resources)
    owners = source_claim.metadata.owner_references if source_claim and source_claim.name == claim_name else ()
    return PersistentVolumeClaim(
        api_version="v1",
        kind="PersistentVolumeClaim",
        metadata=ObjectMeta(name=claim_name, namespace=namespace, owner_references=owners),
        spec=replace(spec, volume_name="", selector=None, storage_class_name=class_name),
        status=PersistentVolumeClaimStatus(phase="Pending"),
    )


def delete_claim(claim: PersistentVolumeClaim) -> Delete:
    """Return the deletion of a PVC that a controller creates again."""
    return Delete(Reference("PersistentVolumeClaim", claim.namespace, claim.name).path)


def claim_name_patch(context: FixContext, claim_use: ClaimUse, claim: str) -> PodPatch:
    """Return the patch that makes one of the pod's volumes mount the PVC named `claim`."""
    index = volume_index(context, claim_use)
    return PodPatch((add_op(claim, "spec", "volumes", index, "persistentVolumeClaim", "claimName"),))


def create_storage_class_step(class_name: str, catalog: StorageCatalog) -> CandidateStep:
    """Return the candidate that creates a missing StorageClass.

    If the existing PVs of that class share one CSI driver, that driver is the provisioner. Otherwise, the simulation
    uses a stand-in, and the candidate is manual, which means that no command is printed.
    """
    volume_specs = (volume.spec for volume in catalog.volumes.values() if volume_class_name(volume) == class_name)
    drivers = {spec.csi.driver for spec in volume_specs if spec.csi}
    known_driver = drivers.pop() if len(drivers) == 1 else ""
    provisioner = known_driver or next(
        (storage_class.provisioner for storage_class in provisioning_classes(catalog)), "csi.example.com"
    )
    storage_class = StorageClass(
        api_version="storage.k8s.io/v1",
        kind="StorageClass",
        metadata=ObjectMeta(name=class_name),
        provisioner=provisioner,
        volume_binding_mode=WAIT_FOR_FIRST_CONSUMER,
    )
    if known_driver:
        return CandidateStep(
            FixKind.NEW_CLASS,
            f"Create StorageClass {class_name} with provisioner {known_driver}, which its PVs use",
            (ObjectCreation((storage_class,)),),
            risk=Risk.TRADE_OFF,
            cost_factor=0.5,
            consequence="First add the reclaimPolicy and parameters that it had, such as encryption.",
        )
    provisioner_advice = "Install a CSI driver as its provisioner if the cluster has none"
    if working_classes := provisioning_classes(catalog):
        provisioner_advice = f"Copy the provisioner and parameters of StorageClass {working_classes[0].name}"
    return CandidateStep(
        FixKind.NEW_CLASS,
        f"Create StorageClass {class_name}",
        (ObjectCreation((storage_class,)),),
        is_manual=True,
        cost_factor=1.1 if working_classes else 0.5,  # Switching to an existing class should rank first.
        consequence=f"{provisioner_advice}, and set volumeBindingMode: {WAIT_FOR_FIRST_CONSUMER}.",
    )


def provisioning_effects(claim: PersistentVolumeClaim, storage_class: StorageClass) -> tuple[ControllerEffect, ...]:
    """Return the volume and binding that a new PVC gets at once if its class has volumeBindingMode Immediate."""
    claim = replace(claim, spec=replace(claim.spec, storage_class_name=storage_class.name))
    bound_claim, volume = sync_unbound_claim(Store([storage_class]), claim)
    return () if volume is None else (ControllerEffect(ObjectCreation((bound_claim, volume))),)
