"""Find the PVCs that a StatefulSet reuses although they come from an earlier, faulty volumeClaimTemplate.

A failed install leaves its PVCs behind. Correcting the StorageClass in the template then changes nothing.
"""

from __future__ import annotations

import re

from kschedctl.control_plane.admission.defaults import default_storage_class
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name, volume_class_name
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass


def class_of_new_claim(template: PersistentVolumeClaim, objects: ObjectStore) -> StorageClass | None:
    """Return the StorageClass that a template names, or else the default one."""
    if template.spec.storage_class_name is None and not claim_class_name(template):
        return default_storage_class(objects.all(StorageClass).values())
    return objects.find(StorageClass, claim_class_name(template))


def outdated_claims(stateful_set: StatefulSet, objects: ObjectStore) -> list[PersistentVolumeClaim]:
    """Return the live PVCs of a StatefulSet that wait for a missing StorageClass, which their template lacks."""
    templates = (each for each in stateful_set.spec.volume_claim_templates if class_of_new_claim(each, objects))
    patterns = [re.compile(rf"{re.escape(f'{each.name}-{stateful_set.name}')}-\d+") for each in templates]
    claims = (
        claim
        for claim in objects.all(PersistentVolumeClaim).values()
        if claim.namespace == stateful_set.namespace and any(pattern.fullmatch(claim.name) for pattern in patterns)
    )
    return sorted((claim for claim in claims if _is_dead_end(claim, objects)), key=lambda claim: claim.name)


def _is_dead_end(claim: PersistentVolumeClaim, objects: ObjectStore) -> bool:
    """Return whether a live PVC cannot be bound, and leads to no data. One that restores or selects a volume may."""
    spec = claim.spec
    class_name = claim_class_name(claim)
    if not claim.metadata.creation_timestamp or not class_name or objects.find(StorageClass, class_name):
        return False
    if spec.volume_name or spec.selector or spec.data_source:
        return False
    return not any(volume_class_name(volume) == class_name for volume in objects.all(PersistentVolume).values())
