"""The PVCs that a pod uses, and the PVC and PV fields that affect scheduling."""

from __future__ import annotations

from typing import Final, NamedTuple, Protocol

from msgspec import Struct

from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim

CLASS_ANNOTATION: Final = "volume.beta.kubernetes.io/storage-class"
BOUND_ANNOTATION: Final = "pv.kubernetes.io/bind-completed"
SELECTED_NODE_ANNOTATION: Final = "volume.kubernetes.io/selected-node"

READ_WRITE_ONCE_POD: Final = "ReadWriteOncePod"


class ClaimKey(NamedTuple):
    """The namespace and name of a PVC."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


class ClaimUse(Struct, frozen=True):
    """A pod volume that is backed by a PVC.

    Attributes:
        volume: Name of the volume.
        key: The claim.
        ephemeral: Whether it is a generic ephemeral volume, whose claim must belong to the pod.
    """

    volume: str
    key: ClaimKey
    ephemeral: bool


class PodWithVolumes(Protocol):
    """The pod fields that storage logic reads."""

    @property
    def name(self) -> str:
        """Name."""

    @property
    def namespace(self) -> str:
        """Namespace."""

    @property
    def uid(self) -> str:
        """The pod's UID, which identifies the owner of its generic ephemeral volumes' PVCs."""

    @property
    def spec(self) -> PodSpec:
        """The pod's spec. Only its volumes are read."""


def claim_uses(pod: PodWithVolumes) -> tuple[ClaimUse, ...]:
    """Return a pod's PVCs in volume order. A PVC used by two volumes appears twice."""
    pod_claim_uses = []
    for volume in pod.spec.volumes:
        if volume.persistent_volume_claim is not None:
            key = ClaimKey(pod.namespace, volume.persistent_volume_claim.claim_name)
            pod_claim_uses.append(ClaimUse(volume.name, key, ephemeral=False))
        elif volume.ephemeral is not None:
            key = ClaimKey(pod.namespace, f"{pod.name}-{volume.name}")
            pod_claim_uses.append(ClaimUse(volume.name, key, ephemeral=True))
    return tuple(pod_claim_uses)


def is_owned_by(claim: PersistentVolumeClaim, pod: PodWithVolumes) -> bool:
    """Return whether the claim was made for the pod; only the uid of the controlling owner is compared."""
    owner = claim.metadata.controller
    return claim.namespace == pod.namespace and owner is not None and owner.uid == pod.uid


def claim_key(claim: PersistentVolumeClaim) -> ClaimKey:
    """Return the identity of a claim."""
    return ClaimKey(claim.namespace, claim.name)


def claim_uid(claim: PersistentVolumeClaim) -> str:
    """Return a PVC's UID, or `namespace/name` if unset."""
    return claim.metadata.uid or claim.full_name


def claim_class_name(claim: PersistentVolumeClaim) -> str:
    """Return a PVC's StorageClass name or an empty string. The beta annotation wins, even if empty."""
    return _class_name(claim.metadata, claim.spec.storage_class_name or "")


def volume_class_name(volume: PersistentVolume) -> str:
    """Return a PV's StorageClass name or an empty string. The beta annotation wins, even if empty."""
    return _class_name(volume.metadata, volume.spec.storage_class_name)


def _class_name(metadata: ObjectMeta, spec_class_name: str) -> str:
    return metadata.annotations.get(CLASS_ANNOTATION, spec_class_name)


def is_fully_bound(claim: PersistentVolumeClaim) -> bool:
    """Return whether a PVC has a volume name and the bind-completed annotation. Its phase is ignored."""
    return bool(claim.spec.volume_name) and BOUND_ANNOTATION in claim.metadata.annotations


def requested_storage(claim: PersistentVolumeClaim) -> Quantity:
    """Return a PVC's storage request, or 0 if unset."""
    raw_quantity = claim.spec.resources.requests.get("storage")
    return ZERO if raw_quantity is None else parse_quantity(raw_quantity)


def volume_capacity(volume: PersistentVolume) -> Quantity:
    """Return a PV's capacity, or 0 if unset."""
    raw_quantity = volume.spec.capacity.get("storage")
    return ZERO if raw_quantity is None else parse_quantity(raw_quantity)
