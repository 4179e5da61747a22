"""PVCs that the provisioner of their StorageClass refuses. Only an existing PV can bind such a PVC."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Literal

from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name
from kschedctl.objects.storage import CsiDriver, PersistentVolumeClaim, StorageClass

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
    from kschedctl.simulation.store import Store


def refused_claim_field(
    claim: PersistentVolumeClaim, objects: Store | ObjectStore
) -> Literal["selector", "accessModes"] | None:
    """Return the field of a PVC's spec because of which its provisioner creates no volume."""
    has_selector = claim.spec.selector is not None
    is_shared = "ReadWriteMany" in claim.spec.access_modes and claim.spec.volume_mode != "Block"
    if not (has_selector or is_shared) or not (storage_class := objects.find(StorageClass, claim_class_name(claim))):
        return None
    from kschedctl.products.provisioners import REFUSING_SELECTORS, REFUSING_SHARED_FILE_SYSTEMS  # few PVCs need them

    provisioner = storage_class.provisioner
    is_csi_driver = objects.find(CsiDriver, provisioner) is not None
    if has_selector and (is_csi_driver or any(re.search(row.pattern, provisioner) for row in REFUSING_SELECTORS)):
        return "selector"
    if is_shared and any(re.search(row.pattern, provisioner) for row in REFUSING_SHARED_FILE_SYSTEMS):
        return "accessModes"
    return None


def simulated_volume_name(claim: PersistentVolumeClaim) -> str:
    """Return the name of the PV that a simulation provisions for a PVC."""
    return f"pvc-{claim.namespace}-{claim.name}"
