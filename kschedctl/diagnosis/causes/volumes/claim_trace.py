"""Follow a PVC to the object that decides which nodes can reach its volume.

For a bound PVC, the PV decides. For an unbound PVC, the selected-node annotation decides, or else the StorageClass.
"""

from __future__ import annotations

from typing import NamedTuple

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.volumes.claims import SELECTED_NODE_ANNOTATION, claim_class_name
from kschedctl.control_plane.scheduler.volumes.provisioning import NO_PROVISIONER
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass


class ClaimTrace(NamedTuple):
    """What a PVC refers to, in order of precedence.

    Attributes:
        volume: The PV in the PVC's volumeName, if that PV exists.
        selected_node: The node on which a scheduler has asked to provision the volume, or "".
        storage_class: The PVC's StorageClass, if that class exists.
    """

    volume: PersistentVolume | None
    selected_node: str
    storage_class: StorageClass | None

    @property
    def is_provisioned(self) -> bool:
        """Whether the StorageClass creates volumes."""
        return self.storage_class is not None and self.storage_class.provisioner != NO_PROVISIONER

    @property
    def is_immediate(self) -> bool:
        """Whether the StorageClass binds a PVC without waiting for its pod."""
        return self.storage_class is not None and self.storage_class.volume_binding_mode != "WaitForFirstConsumer"


def trace_claim(claim: PersistentVolumeClaim, objects: ObjectStore) -> ClaimTrace:
    """Look up what a PVC refers to."""
    return ClaimTrace(
        objects.find(PersistentVolume, claim.spec.volume_name),
        claim.metadata.annotations.get(SELECTED_NODE_ANNOTATION, ""),
        objects.find(StorageClass, claim_class_name(claim)),
    )
