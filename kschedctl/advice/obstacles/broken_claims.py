"""Fixes for PVCs that are missing, lost, terminating or owned by another pod."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.advice.json_patch import add
from kschedctl.advice.measure import Addition, Consequence, Measure, PodPatch, Replacement
from kschedctl.advice.obstacles.claim_parts import (
    applied,
    deleting,
    mounting,
    new_claim,
    new_class,
    place_of,
    provisioned,
    provisioning_classes,
)
from kschedctl.advice.obstacles.written_claims import claim_of_set, is_named_by_set
from kschedctl.advice.risk import Risk
from kschedctl.advice.situation import Situation
from kschedctl.advice.typos import intended
from kschedctl.errors import InputError
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.volumes.catalog import StorageCatalog
from kschedctl.volumes.claims import ClaimUse, class_of_claim
from kschedctl.workloads.generated_claims import ephemeral_claim


def missing(situation: Situation, use: ClaimUse, catalog: StorageCatalog) -> Iterator[Measure]:
    """Create a missing PVC, or correct its name."""
    named_by_set = is_named_by_set(situation, use.key.name)
    if named_by_set and (written := claim_of_set(situation, use.key.name)) is not None:
        yield _wait_for(written, "StatefulSet")
    for storage_class in provisioning_classes(catalog):
        made = new_claim(use.key.namespace, use.key.name, storage_class.name, None)
        yield Measure(
            "claim",
            f"Create PVC {made.name} with StorageClass {storage_class.name}",
            (Addition((made,)), *provisioned(made, storage_class)),
            command=applied(made),
            note="the volume starts empty; 1Gi is assumed",
            topic=f"claim {made.name}",
        )
    if not provisioning_classes(catalog) and "standard" not in catalog.classes:
        change, made = (
            new_class("standard", catalog),
            new_claim(use.key.namespace, use.key.name, "standard", None),
        )
        text = f"If the cluster has no PVC {made.name}, create it and a StorageClass for it"
        edits, note = (
            (*change.edits, Addition((made,))),
            "the volume starts empty",
        )
        yield replace(change, text=text, edits=edits, note=note, risk=Risk.TRADE_OFF)
    names = [key.name for key in catalog.claims if key.namespace == use.key.namespace]
    right = None if named_by_set else intended(use.key.name, names)
    if right:
        yield Measure(
            "typo", f"Change claimName from {use.key.name} to {right}", (mounting(situation, use, right),)
        )


def ephemeral_missing(situation: Situation, use: ClaimUse, catalog: StorageCatalog) -> Iterator[Measure]:
    """Wait for an ephemeral volume's PVC, or change its StorageClass."""
    if (claim := _from_template(situation, use)) is None:
        return
    yield _wait_for(claim, "ephemeral volume")
    at = place_of(situation, use)
    for storage_class in provisioning_classes(catalog):
        if storage_class.name == class_of_claim(claim):
            continue
        where = ("spec", "volumes", at, "ephemeral", "volumeClaimTemplate", "spec", "storageClassName")
        made = replace(claim, spec=replace(claim.spec, storage_class_name=storage_class.name))
        edits = PodPatch((add(storage_class.name, *where),)), Consequence(Addition((made,)))
        text = f"Use StorageClass {storage_class.name} for volume {use.volume}"
        yield Measure("storage-class", text, edits, topic=f"class of {use.volume}")


def _wait_for(claim: PersistentVolumeClaim, controller: str) -> Measure:
    note, topic = f"the {controller} controller creates it", f"claim {claim.name}"
    return Measure("wait", f"Wait for PVC {claim.name}", (Addition((claim,)),), note=note, topic=topic)


def _from_template(situation: Situation, use: ClaimUse) -> PersistentVolumeClaim | None:
    source = situation.pod.spec.volumes[place_of(situation, use)].ephemeral
    assert source is not None
    try:
        return ephemeral_claim(situation.pod, use.volume, source.volume_claim_template)
    except InputError:
        return None


def made_for_pod(
    situation: Situation, use: ClaimUse, found: PersistentVolumeClaim, why: str
) -> Iterator[Measure]:
    """Delete a PVC whose name conflicts with the pod's ephemeral volume."""
    made = _from_template(situation, use)
    if made is not None:
        edits = Replacement(made)
        note = f"{why}, and its data is lost; renaming the pod or the volume avoids that"
        text = f"Delete the conflicting PVC {found.name}"
        yield Measure(
            "claim",
            text,
            (edits,),
            command=f"{deleting(found)} --wait=false",
            note=note,
            risk=Risk.DISRUPTIVE,
            topic=f"claim {found.name}",
        )


def made_anew(
    situation: Situation, use: ClaimUse, found: PersistentVolumeClaim, catalog: StorageCatalog, why: str
) -> Iterator[Measure]:
    """Recreate an unusable PVC under the same name."""
    for storage_class in provisioning_classes(catalog, class_of_claim(found)):
        if use.ephemeral and storage_class.name != class_of_claim(found):
            continue
        made = new_claim(found.namespace, found.name, storage_class.name, found)
        yield Measure(
            "claim",
            f"Recreate PVC {found.name} with StorageClass {storage_class.name}",
            (Replacement(made),),
            command=f"{deleting(found)} --wait=false"
            if use.ephemeral
            else f"{deleting(found)} && {applied(made)}",
            note=f"{why}, and the new volume starts empty",
            risk=Risk.DISRUPTIVE,
            topic=f"claim {found.name}",
        )
