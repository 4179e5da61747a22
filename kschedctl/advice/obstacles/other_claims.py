"""Fixes for valid PVCs that cannot be bound or reached."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import add_within, document_of
from kschedctl.advice.measure import Addition, Measure, Reference, Replacement
from kschedctl.advice.obstacles.claim_parts import (
    applied,
    deleting,
    mounting,
    new_claim,
    new_class,
    provisioned,
    provisioning_classes,
)
from kschedctl.advice.obstacles.matching_volumes import matching
from kschedctl.advice.obstacles.written_claims import (
    WrittenClaim,
    claim_of_set,
    is_named_by_set,
    written_volume_claim,
)
from kschedctl.advice.situation import Ints, Situation
from kschedctl.advice.typos import intended
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.storage import PersistentVolumeClaim, PersistentVolumeClaimStatus, StorageClass
from kschedctl.volumes.catalog import StorageCatalog
from kschedctl.volumes.claims import ClaimUse, class_of_claim
from kschedctl.volumes.cluster_storage import ClusterStorage

_CLASS_NOTE: Final = "recreates the unbound PVC on different storage"


def otherwise(
    situation: Situation, use: ClaimUse, found: PersistentVolumeClaim, rows: Ints, catalog: StorageCatalog
) -> Iterator[Measure]:
    """Change a PVC's class or size, provide a volume for it, or replace it."""
    written = written_volume_claim(situation, use, found)
    if not found.spec.volume_name:
        name = class_of_claim(found)
        if right := intended(name, catalog.classes):
            yield replace(_change_class(found, written, catalog.classes[right]), kind="typo")
        elif name and name not in catalog.classes:
            yield new_class(name, catalog)
        yield from matching(situation, found, written, rows)
        for storage_class in provisioning_classes(catalog):
            if storage_class.name != name:
                yield _change_class(found, written, storage_class)
    elif written.template is None and not is_named_by_set(situation, found.name):
        for storage_class in provisioning_classes(catalog):
            empty = new_claim(found.namespace, f"{found.name}-new", storage_class.name, found)
            text = f"Replace PVC {found.name} with an empty one of StorageClass {storage_class.name}"
            edits = Addition((empty,)), mounting(situation, use, empty.name)
            yield Measure("new-claim", text, edits, command=applied(empty))
    elif written.template is None and not _used_by_others(situation, use):
        yield given_up(situation, found)


def _used_by_others(situation: Situation, use: ClaimUse) -> bool:
    users = ClusterStorage.of(situation.cluster).users.pods_using(use.key)
    return any(situation.cluster.pods.records[user].full_name != situation.record.full_name for user in users)


def _change_class(
    found: PersistentVolumeClaim, written: WrittenClaim, storage_class: StorageClass
) -> Measure:
    operation = add_within(document_of(found), storage_class.name, "spec", "storageClassName")
    return Measure(
        "storage-class",
        f"Use StorageClass {storage_class.name} for {written.label}",
        (*written.edits(operation), *provisioned(found, storage_class)),
        note=written.note if written.template else _CLASS_NOTE,
        topic=f"class of {written.label}",
    )


def given_up(situation: Situation, claim: PersistentVolumeClaim) -> Measure:
    """Delete a bound PVC and its pending pod, so that the StatefulSet recreates both."""
    pod = Reference("Pod", claim.namespace, situation.pod.name)
    recreated = claim_of_set(situation, claim.name) or replace(
        claim,
        metadata=ObjectMeta(name=claim.name, namespace=claim.namespace, labels=claim.metadata.labels),
        spec=replace(claim.spec, volume_name=""),
        status=PersistentVolumeClaimStatus(phase="Pending"),
    )
    return Measure(
        "data-loss",
        f"Delete PVC {claim.name} and its data",
        (Replacement(recreated),),
        command=f"{deleting(claim)} --wait=false && {kubectl.delete_pending(pod)}",
        note=f"the replica starts empty, and {claim.spec.volume_name} is deleted unless its reclaim policy is Retain",
        topic=f"claim {claim.name}",
    )
