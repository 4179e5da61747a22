"""Fixes for valid PVCs that cannot be bound or reached."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.near_misses import closest_value
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import ObjectCreation, ObjectPatch, ObjectReplacement, Reference
from kschedctl.causes.steps.kinds import FixKind, StepLoss
from kschedctl.causes.volumes.claim_sources import (
    ClaimSource,
    claim_from_stateful_set,
    is_stateful_set_claim,
    volume_claim_source,
)
from kschedctl.causes.volumes.pvc_helpers import (
    claim_name_patch,
    create_storage_class_step,
    delete_claim,
    new_claim,
    provisioning_classes,
    provisioning_effects,
)
from kschedctl.causes.volumes.static_binding_fixes import selected_volumes, volume_match_fixes
from kschedctl.objects.json_patch import add_op, add_with_parents, to_document
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.phrases import lower_first
from kschedctl.objects.storage import CsiNode, PersistentVolumeClaim, PersistentVolumeClaimStatus, StorageClass
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.volumes.catalog import StorageCatalog
from kschedctl.scheduler.volumes.claims import ClaimUse, claim_class_name, volume_class_name
from kschedctl.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.scheduler.volumes.near_misses import static_volumes
from kschedctl.scheduler.volumes.pod_volumes import WAIT_FOR_FIRST_CONSUMER
from kschedctl.scheduler.volumes.provisioning import NO_PROVISIONER
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.changes.object_changes import JsonPatch

_CLASS_NOTE: Final = "That recreates the unbound PVC on different storage."


def valid_claim_fixes(
    context: FixContext, claim_use: ClaimUse, claim: PersistentVolumeClaim, node_rows: Ints, catalog: StorageCatalog
) -> Iterator[CandidateStep]:
    """Change a PVC's class or size, provide a volume for it, or replace it."""
    claim_source = volume_claim_source(context, claim_use, claim)
    if not claim.spec.volume_name:
        class_name = claim_class_name(claim)
        is_static = bool(static_volumes(class_name, context.cluster.objects))  # such PVs need no StorageClass object
        if not is_static and (corrected_name := closest_value(class_name, catalog.classes)):
            yield replace(_change_class(claim, claim_source, catalog.classes[corrected_name]), kind=FixKind.TYPO)
        elif class_name and class_name not in catalog.classes and not is_static:
            yield create_storage_class_step(class_name, catalog)
        yield from volume_match_fixes(context, claim, claim_source, node_rows)
        # A provisioner refuses a PVC that has a selector.
        selected = (catalog.classes.get(volume_class_name(volume)) for volume in selected_volumes(context, claim))
        for storage_class in filter(None, selected) if claim.spec.selector else provisioning_classes(catalog):
            if storage_class.name != class_name and not _lacks_driver(context, storage_class, node_rows):
                yield _change_class(claim, claim_source, storage_class)
    elif claim_source.template is None and not is_stateful_set_claim(context, claim.name):
        for storage_class in provisioning_classes(catalog):
            empty_claim = new_claim(claim.namespace, f"{claim.name}-new", storage_class.name, claim)
            fix_text = f"Replace PVC {claim.name} with an empty one of StorageClass {storage_class.name}"
            edits = ObjectCreation((empty_claim,)), claim_name_patch(context, claim_use, empty_claim.name)
            yield CandidateStep(FixKind.NEW_CLAIM, fix_text, edits, loss=StepLoss.DATA)
    elif claim_source.template is None and not _is_used_by_other_pods(context, claim_use):
        step = delete_claim_and_data(context, claim)
        own_class = catalog.classes.get(claim_class_name(claim))
        yield step if own_class is None else _after_waiting_class(step, own_class)


def _lacks_driver(context: FixContext, storage_class: StorageClass, node_rows: Ints) -> bool:
    """Return whether a class's CSI driver is registered on other nodes only. The scheduler does not check that."""
    csi_nodes = context.cluster.objects.all(CsiNode).values()
    hosts = {
        node.name for node in csi_nodes for driver in node.spec.drivers if driver.name == storage_class.provisioner
    }
    return bool(hosts) and hosts.isdisjoint(context.cluster.nodes.names[row] for row in node_rows.tolist())


def _after_waiting_class(step: CandidateStep, storage_class: StorageClass) -> CandidateStep:
    """Recreate an Immediate StorageClass first, or the new volume may be as far from the pod as the old one."""
    if storage_class.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER or storage_class.provisioner == NO_PROVISIONER:
        return step
    target = Reference("StorageClass", "", storage_class.name)
    operations = (add_op(WAIT_FOR_FIRST_CONSUMER, "volumeBindingMode"),)
    return replace(
        step,
        text=f"Recreate {target} with {WAIT_FOR_FIRST_CONSUMER}, then {lower_first(step.text)}",
        loss=StepLoss.DATA,
        edits=(ObjectPatch(target, operations), *step.edits),
        explicit_changes=(JsonPatch(target.path, operations), *step.explicit_changes),
    )


def _is_used_by_other_pods(context: FixContext, claim_use: ClaimUse) -> bool:
    user_ids = ClusterStorage.of(context.cluster).volume_users.pods_using(claim_use.key)
    return any(context.cluster.pods.records[pod_id].full_name != context.record.full_name for pod_id in user_ids)


def _change_class(
    claim: PersistentVolumeClaim, claim_source: ClaimSource, storage_class: StorageClass
) -> CandidateStep:
    operation = add_with_parents(to_document(claim), storage_class.name, "spec", "storageClassName")
    return CandidateStep(
        FixKind.STORAGE_CLASS,
        f"Use StorageClass {storage_class.name} for {claim_source.label}",
        (*claim_source.edits(operation), *provisioning_effects(claim, storage_class)),
        consequence=claim_source.note if claim_source.template else _CLASS_NOTE,
        dedup_key=f"class of {claim_source.label}",
    )


def delete_claim_and_data(context: FixContext, claim: PersistentVolumeClaim) -> CandidateStep:
    """Delete a bound PVC and its pending pod, so that the StatefulSet recreates both."""
    pod = Reference("Pod", claim.namespace, context.pod.name)
    recreated_claim = claim_from_stateful_set(context, claim.name) or replace(
        claim,
        metadata=ObjectMeta(name=claim.name, namespace=claim.namespace, labels=claim.metadata.labels),
        spec=replace(claim.spec, volume_name=""),
        status=PersistentVolumeClaimStatus(phase="Pending"),
    )
    return CandidateStep(
        FixKind.DATA_LOSS,
        f"Delete PVC {claim.name} and its data",
        (ObjectReplacement(recreated_claim),),
        explicit_changes=(delete_claim(claim), Delete(pod.path)),
        consequence=f"The replica starts empty, and PV {claim.spec.volume_name} is deleted "
        f"unless its reclaim policy is Retain.",
        dedup_key=f"claim {claim.name}",
    )
