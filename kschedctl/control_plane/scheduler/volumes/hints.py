"""Hints for a PVC that blocks a pod on every node."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import PodWithVolumes, claim_class_name, claim_uses
from kschedctl.control_plane.scheduler.volumes.pod_volumes import UnusableClaim, VolumeClaimProblem, classify_claims
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.text.phrases import missing_object_hint


def storage_hint(pod: PodWithVolumes, catalog: StorageCatalog) -> str | None:
    """Return a hint if a storage problem rejects the pod in PreFilter."""
    classified_claims = classify_claims(pod, catalog)
    if isinstance(classified_claims, UnusableClaim):
        return _unusable_claim_hint(classified_claims, catalog)
    claim = first_claim_with_missing_pv(pod, catalog)
    return None if claim is None else missing_object_hint("PersistentVolume", claim.spec.volume_name)


def first_claim_with_missing_pv(pod: PodWithVolumes, catalog: StorageCatalog) -> PersistentVolumeClaim | None:
    """Return the pod's first PVC whose PV is missing. All of its PVCs must exist."""
    claims = (catalog.claims[claim_use.key] for claim_use in claim_uses(pod))
    claims_with_volume = (claim for claim in claims if claim.spec.volume_name)
    return next((claim for claim in claims_with_volume if claim.spec.volume_name not in catalog.volumes), None)


def _unusable_claim_hint(unusable_claim: UnusableClaim, catalog: StorageCatalog) -> str:
    claim_name = unusable_claim.use.key.name
    match unusable_claim.problem:
        case VolumeClaimProblem.MISSING:
            return missing_object_hint("PersistentVolumeClaim", str(unusable_claim.use.key))
        case VolumeClaimProblem.EPHEMERAL_MISSING:
            return f"PVC {claim_name} is created after the pod. Add it to the input to evaluate the pod."
        case VolumeClaimProblem.LOST:
            return f"PVC {claim_name} has lost its PV. Restore the PV or recreate the PVC."
        case VolumeClaimProblem.DELETED:
            return f"PVC {claim_name} is being deleted. Recreate it once it is gone, or use another PVC."
        case VolumeClaimProblem.NOT_OWNER:
            return f"PVC {claim_name} clashes with the name of the pod's ephemeral volume. Rename the pod or the PVC."
        case VolumeClaimProblem.UNBOUND:
            assert unusable_claim.claim is not None
            return _unbound_claim_hint(unusable_claim.claim, catalog)


def _unbound_claim_hint(claim: PersistentVolumeClaim, catalog: StorageCatalog) -> str:
    volume = catalog.volumes.get(claim.spec.volume_name)
    if volume is not None and volume.status.phase == "Released":
        return f"PVC {claim.name} names PV {volume.name}, which is Released and keeps its old spec.claimRef."
    if claim.spec.volume_name:
        return (
            f"PVC {claim.name} names PV {claim.spec.volume_name} but is not bound yet. The PV controller "
            "must bind it first (annotation pv.kubernetes.io/bind-completed)."
        )
    class_name = claim_class_name(claim)
    if not class_name:
        return f"PVC {claim.name} has no StorageClass. Set storageClassName or create a matching PV."
    if class_name not in catalog.classes:
        return missing_object_hint("StorageClass", class_name)
    return (
        f"PVC {claim.name} must be bound first because StorageClass {class_name} uses Immediate binding. "
        "Check its provisioner, or use volumeBindingMode WaitForFirstConsumer."
    )
