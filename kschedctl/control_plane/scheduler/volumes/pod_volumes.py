"""Classification of a pod's PVCs as bound, delayed (WaitForFirstConsumer) or unusable."""

from __future__ import annotations

from enum import Enum, auto

from msgspec import Struct

from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import (
    ClaimUse,
    PodWithVolumes,
    claim_class_name,
    claim_uses,
    is_fully_bound,
    is_owned_by,
)
from kschedctl.objects.storage import PersistentVolumeClaim

WAIT_FOR_FIRST_CONSUMER = "WaitForFirstConsumer"


class VolumeClaimProblem(Enum):
    """The reason a PVC makes a pod unschedulable on every node."""

    MISSING = auto()
    EPHEMERAL_MISSING = auto()
    """The controller has not yet created the PVC for a generic ephemeral volume."""
    LOST = auto()
    DELETED = auto()
    NOT_OWNER = auto()
    UNBOUND = auto()
    """The PVC is unbound and will not be bound when the pod is scheduled."""


class UnusableClaim(Struct, frozen=True):
    """The first PVC that makes a pod unschedulable.

    Attributes:
        problem: The reason.
        use: The pod's volume.
        claim: The PVC, or None if it is missing.
    """

    problem: VolumeClaimProblem
    use: ClaimUse
    claim: PersistentVolumeClaim | None = None


class PodVolumes(Struct, frozen=True):
    """A pod's PVCs in volume order. A PVC used by two volumes appears twice.

    Attributes:
        bound: Bound to a volume.
        delayed: To be bound once a node is chosen.
    """

    bound: tuple[PersistentVolumeClaim, ...] = ()
    delayed: tuple[PersistentVolumeClaim, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.bound or self.delayed)


def classify_claims(pod: PodWithVolumes, catalog: StorageCatalog) -> PodVolumes | UnusableClaim:
    """Classify a pod's PVCs. Missing, lost and wrongly owned PVCs are reported before unbound ones."""
    usable_claims = []
    for claim_use in claim_uses(pod):
        claim = catalog.claims.get(claim_use.key)
        volume_claim_problem = _claim_state_problem(claim, claim_use, pod)
        if volume_claim_problem is not None:
            return UnusableClaim(volume_claim_problem, claim_use, claim)
        assert claim is not None
        usable_claims.append((claim_use, claim))
    bound_claims = []
    delayed_claims = []
    for claim_use, claim in usable_claims:
        if is_fully_bound(claim):
            bound_claims.append(claim)
        elif is_delay_binding(claim, catalog):
            delayed_claims.append(claim)
        else:
            return UnusableClaim(VolumeClaimProblem.UNBOUND, claim_use, claim)
    return PodVolumes(tuple(bound_claims), tuple(delayed_claims))


def claim_problem(claim_use: ClaimUse, pod: PodWithVolumes, catalog: StorageCatalog) -> VolumeClaimProblem | None:
    """Return why a PVC makes the pod unschedulable on every node, if it does."""
    claim = catalog.claims.get(claim_use.key)
    volume_claim_problem = _claim_state_problem(claim, claim_use, pod)
    if volume_claim_problem is not None:
        return volume_claim_problem
    assert claim is not None
    is_usable = is_fully_bound(claim) or is_delay_binding(claim, catalog)
    return None if is_usable else VolumeClaimProblem.UNBOUND


def _claim_state_problem(
    claim: PersistentVolumeClaim | None, claim_use: ClaimUse, pod: PodWithVolumes
) -> VolumeClaimProblem | None:
    if claim is None:
        return VolumeClaimProblem.EPHEMERAL_MISSING if claim_use.ephemeral else VolumeClaimProblem.MISSING
    if claim.status.phase == "Lost":
        return VolumeClaimProblem.LOST
    if claim.metadata.deletion_timestamp is not None:
        return VolumeClaimProblem.DELETED
    if claim_use.ephemeral and not is_owned_by(claim, pod):
        return VolumeClaimProblem.NOT_OWNER
    return None


def is_delay_binding(claim: PersistentVolumeClaim, catalog: StorageCatalog) -> bool:
    """Return whether an unbound PVC waits for its first consumer. One with a `volumeName` does not."""
    storage_class = catalog.classes.get(claim_class_name(claim))
    return (
        storage_class is not None
        and storage_class.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER
        and not claim.spec.volume_name
    )
