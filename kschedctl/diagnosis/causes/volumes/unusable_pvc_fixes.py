"""Propose fixes for a PVC that no node can use, because it is missing, lost, terminating or owned by another pod.

If a pod mounts PVC data, which does not exist, the candidates include "Create PVC data with StorageClass gp3" and
correcting a typo in claimName. A `ClaimUse` is the pod's volume that refers to the PVC.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import ClaimUse, claim_class_name, volume_class_name
from kschedctl.control_plane.workloads.generated_claims import ephemeral_claim
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ControllerEffect, ObjectCreation, ObjectReplacement, PodPatch
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.diagnosis.causes.volumes.claim_sources import claim_from_stateful_set, is_stateful_set_claim
from kschedctl.diagnosis.causes.volumes.pvc_helpers import (
    create_storage_class_step,
    delete_claim,
    new_claim,
    provisioning_classes,
    provisioning_effects,
    volume_index,
)
from kschedctl.diagnosis.causes.volumes.sibling_claims import sibling_claim
from kschedctl.diagnosis.causes.volumes.static_binding_fixes import is_made_for
from kschedctl.errors import InputError
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.storage import PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements


def missing_claim_fixes(
    context: FixContext, claim_use: ClaimUse, catalog: StorageCatalog
) -> Iterator[CandidateStep | CandidateSteps]:
    """Propose waiting for a missing PVC, creating it, or correcting its name. A tuple holds steps that go together."""
    is_from_stateful_set = is_stateful_set_claim(context, claim_use.key.name)
    if is_from_stateful_set:
        template_claim = claim_from_stateful_set(context, claim_use.key.name)
        if template_claim is not None:
            yield _wait_for_claim(template_claim, "StatefulSet")
        yield from _create_empty_claim(context, claim_use, catalog)
    else:
        yield from _claim_free_volume(context, claim_use, catalog)
        yield from _create_empty_claim(context, claim_use, catalog)
        yield from context.typo_steps(f"volumes/{volume_index(context, claim_use)}/")


def _create_empty_claim(
    context: FixContext, claim_use: ClaimUse, catalog: StorageCatalog
) -> Iterator[CandidateStep | CandidateSteps]:
    """Propose creating the missing PVC like its template or a sibling, or else with each suitable StorageClass.

    A new class is proposed only if the input has none.
    """
    namespace = claim_use.key.namespace
    name = claim_use.key.name
    template = claim_from_stateful_set(context, name) if is_stateful_set_claim(context, name) else None
    model = template or sibling_claim(name, context.record.pod, context.cluster)
    size_note = "The volume starts empty, and its size of 1Gi is a guess."
    storage_classes = provisioning_classes(catalog)
    if model is not None:
        model = replace(model, spec=replace(model.spec, data_source=None))  # It may hold another replica's data.
        source = "its volumeClaimTemplate" if template else f"PVC {model.name}"
        size_note = f"The volume starts empty, and has the size of {source}."
        if own_class := catalog.classes.get(claim_class_name(model)):
            storage_classes = [own_class]
    instruction = "Create"
    consequence = size_note
    owner = context.pod.metadata.controller
    if owner and owner.kind == "Job":
        # A backup or a migration would succeed on an empty volume without doing its work.
        instruction = "Only if the Job needs no existing data, create"
        consequence += " If the PVC was deleted on purpose, delete the Job or recreate it without that volume."
    for storage_class in storage_classes:
        claim = new_claim(namespace, name, storage_class.name, model)
        yield CandidateStep(
            FixKind.CLAIM,
            f"{instruction} PVC {claim.name} with StorageClass {storage_class.name}",
            (ObjectCreation((claim,)), *provisioning_effects(claim, storage_class)),
            consequence=consequence,
            dedup_key=f"claim {claim.name}",
        )
    if not catalog.classes:
        class_name = (claim_class_name(model) if model else "") or "standard"
        create_class = create_storage_class_step(class_name, catalog)
        claim = new_claim(namespace, name, class_name, model)
        note = (
            f"{size_note} If the PVC exists already, export the PVCs, "
            "PVs and StorageClasses instead, and add them with another -c."
        )
        create_claim = CandidateStep(
            FixKind.CLAIM, f"Create PVC {claim.name}", (ObjectCreation((claim,)),), consequence=note
        )
        yield create_class, create_claim


def _claim_free_volume(context: FixContext, claim_use: ClaimUse, catalog: StorageCatalog) -> Iterator[CandidateStep]:
    """Propose creating the missing PVC so that it binds the free PV that is named after it.

    The new PVC selects the PV by label, so nothing is proposed unless the PV's labels single it out.
    """
    claim = new_claim(claim_use.key.namespace, claim_use.key.name, "", None)
    namesakes = (volume for volume in catalog.volumes.values() if claim.name in volume.name)
    volume = next((volume for volume in namesakes if volume.spec.claim_ref is None), None)
    if volume is None or volume.spec.volume_mode == "Block" or not is_made_for(context, volume, claim):
        return
    labels = volume.metadata.labels
    selected_count = sum(labels.items() <= other.metadata.labels.items() for other in catalog.volumes.values())
    if not labels or selected_count > 1:
        return
    spec = PersistentVolumeClaimSpec(
        access_modes=volume.spec.access_modes,
        selector=LabelSelector(match_labels=labels),
        resources=VolumeResourceRequirements(requests=volume.spec.capacity),
        storage_class_name=volume_class_name(volume),
    )
    yield CandidateStep(
        FixKind.CLAIM,
        f"Create PVC {claim.name} for the free PV {volume.name}",
        (ObjectCreation((replace(claim, spec=spec),)),),
        consequence="First check that the data on that PV is meant for this workload.",
        cost_factor=0.9,
        dedup_key=f"claim {claim.name}",
    )


def missing_ephemeral_fixes(
    context: FixContext, claim_use: ClaimUse, catalog: StorageCatalog
) -> Iterator[CandidateStep]:
    """Propose waiting for the missing PVC of an ephemeral volume, or giving the volume another StorageClass."""
    if (claim := _ephemeral_volume_claim(context, claim_use)) is None:
        return
    yield _wait_for_claim(claim, "ephemeral volume")
    index = volume_index(context, claim_use)
    for storage_class in provisioning_classes(catalog):
        if storage_class.name == claim_class_name(claim):
            continue
        path = ("spec", "volumes", index, "ephemeral", "volumeClaimTemplate", "spec", "storageClassName")
        edited_claim = replace(claim, spec=replace(claim.spec, storage_class_name=storage_class.name))
        edits = (PodPatch((add_op(storage_class.name, *path),)), ControllerEffect(ObjectCreation((edited_claim,))))
        fix_text = f"Use StorageClass {storage_class.name} for volume {claim_use.volume}"
        yield CandidateStep(FixKind.STORAGE_CLASS, fix_text, edits, dedup_key=f"class of {claim_use.volume}")


def _wait_for_claim(claim: PersistentVolumeClaim, controller_name: str) -> CandidateStep:
    """Return the candidate to wait until a controller creates a PVC. Its edit simulates that creation."""
    note = f"The {controller_name} controller creates it."
    dedup_key = f"claim {claim.name}"
    return CandidateStep(
        FixKind.WAIT, f"Wait for PVC {claim.name}", (ObjectCreation((claim,)),), consequence=note, dedup_key=dedup_key
    )


def _ephemeral_volume_claim(context: FixContext, claim_use: ClaimUse) -> PersistentVolumeClaim | None:
    """Return the PVC that Kubernetes would create for an ephemeral volume, or None if its template is invalid."""
    ephemeral_source = context.pod.spec.volumes[volume_index(context, claim_use)].ephemeral
    assert ephemeral_source is not None
    try:
        return ephemeral_claim(context.pod, claim_use.volume, ephemeral_source.volume_claim_template)
    except InputError:
        return None


def delete_conflicting_claim(
    context: FixContext, claim_use: ClaimUse, claim: PersistentVolumeClaim, reason: str
) -> Iterator[CandidateStep]:
    """Propose deleting a PVC that has the name which the pod's ephemeral volume needs. `reason` names its owner."""
    replacement_claim = _ephemeral_volume_claim(context, claim_use)
    if replacement_claim is not None:
        yield CandidateStep(
            FixKind.CLAIM,
            f"Delete the conflicting PVC {claim.name}",
            (ObjectReplacement(replacement_claim),),
            explicit_changes=(delete_claim(claim),),
            consequence=f"{reason}. To keep its data, rename the pod or the volume instead.",
            risk=Risk.DISRUPTIVE,
            dedup_key=f"claim {claim.name}",
        )


def recreate_claim(
    claim_use: ClaimUse, claim: PersistentVolumeClaim, catalog: StorageCatalog, reason: str
) -> Iterator[CandidateStep]:
    """Propose replacing an unusable PVC with an empty one of the same name, once for each suitable StorageClass.

    `reason` says why the PVC is unusable. The PVC of an ephemeral volume keeps its class and only needs to be deleted,
    because a controller recreates it from the pod's template.
    """
    for storage_class in provisioning_classes(catalog, claim_class_name(claim)):
        if claim_use.ephemeral and storage_class.name != claim_class_name(claim):
            continue
        replacement_claim = new_claim(claim.namespace, claim.name, storage_class.name, claim)
        yield CandidateStep(
            FixKind.CLAIM,
            f"Recreate PVC {claim.name} with StorageClass {storage_class.name}",
            (ObjectReplacement(replacement_claim),),
            explicit_changes=(delete_claim(claim),) if claim_use.ephemeral else (),
            consequence=f"{reason}, and the new volume starts empty",
            risk=Risk.DISRUPTIVE,
            dedup_key=f"claim {claim.name}",
        )
