"""Propose fixes for an intact PVC that gets no volume, or whose volume the pod's nodes cannot reach.

An unbound PVC holds no data, so it can be changed, as in "Use StorageClass gp3 for PVC data". A bound PVC cannot move,
so its only fixes give up the data and start with an empty volume.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import ClaimUse, claim_class_name, volume_class_name
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.near_misses import static_volumes
from kschedctl.control_plane.scheduler.volumes.pod_volumes import WAIT_FOR_FIRST_CONSUMER
from kschedctl.control_plane.scheduler.volumes.provisioning import NO_PROVISIONER
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ObjectCreation, ObjectPatch, ObjectReplacement, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.diagnosis.causes.steps.near_misses import closest_value
from kschedctl.diagnosis.causes.volumes.claim_sources import (
    ClaimSource,
    claim_from_stateful_set,
    is_stateful_set_claim,
    stateful_set_of,
    volume_claim_source,
)
from kschedctl.diagnosis.causes.volumes.outdated_claims import class_of_new_claim, outdated_claims
from kschedctl.diagnosis.causes.volumes.pvc_helpers import (
    claim_name_patch,
    create_storage_class_step,
    delete_claim,
    new_claim,
    provisioning_classes,
    provisioning_effects,
)
from kschedctl.diagnosis.causes.volumes.static_binding_fixes import selected_volumes, volume_match_fixes
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.patches.json_patch import add_op, add_with_parents, to_document
from kschedctl.objects.storage import CsiNode, PersistentVolumeClaim, PersistentVolumeClaimStatus, StorageClass
from kschedctl.objects.text.phrases import format_names, lower_first
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.changes.object_changes import JsonPatch

_CLASS_NOTE: Final = "That recreates the unbound PVC on different storage."


def valid_claim_fixes(
    context: FixContext, claim_use: ClaimUse, claim: PersistentVolumeClaim, node_rows: Ints, catalog: StorageCatalog
) -> Iterator[CandidateStep]:
    """Yield the candidates for one PVC of the pod. A bound PVC gets none if it could only be changed in a template."""
    claim_source = volume_claim_source(context, claim_use, claim)
    if not claim.spec.volume_name:
        yield from _delete_outdated_claims(context, claim)
        yield from _missing_class_fixes(context, claim, claim_source, catalog)
        yield from volume_match_fixes(context, claim, claim_source, node_rows)
        for storage_class in _classes_to_try(context, claim, catalog):
            if storage_class.name != claim_class_name(claim) and not _lacks_driver(context, storage_class, node_rows):
                yield _change_class(claim, claim_source, storage_class)
    elif claim_source.template is None:
        yield from _replace_bound_claim(context, claim_use, claim, catalog)


def _delete_outdated_claims(context: FixContext, claim: PersistentVolumeClaim) -> Iterator[CandidateStep]:
    """Propose deleting the unbound PVCs that an earlier volumeClaimTemplate has left, for all replicas at once."""
    stateful_set = stateful_set_of(context)
    outdated = outdated_claims(stateful_set, context.cluster.objects) if stateful_set else []
    recreated = claim_from_stateful_set(context, claim.name) if claim in outdated else None
    storage_class = class_of_new_claim(recreated, context.cluster.objects) if recreated else None
    if recreated is None or storage_class is None:
        return
    recreated = replace(recreated, spec=replace(recreated.spec, storage_class_name=storage_class.name))
    names = [each.name for each in outdated]
    yield CandidateStep(
        FixKind.CLAIM,
        f"Delete the unbound {'PVCs' if len(names) > 1 else 'PVC'} {format_names(names, 3)}",
        (ObjectReplacement(recreated), *provisioning_effects(recreated, storage_class)),
        explicit_changes=tuple(map(delete_claim, outdated)),
        consequence="An unbound PVC has no data, and the StatefulSet recreates it with StorageClass "
        f"{storage_class.name}.",
        risk=Risk.SAFE,
        cost_factor=0.2,  # The template is already corrected, so this ranks before correcting a typo in one PVC.
    )


def _missing_class_fixes(
    context: FixContext, claim: PersistentVolumeClaim, claim_source: ClaimSource, catalog: StorageCatalog
) -> Iterator[CandidateStep]:
    """If a PVC names a StorageClass that does not exist, propose a similarly named class, or else creating it."""
    class_name = claim_class_name(claim)
    if static_volumes(class_name, context.cluster.objects):
        return  # Handwritten PVs bind by the name of the class, and need no StorageClass object.
    if corrected_name := closest_value(class_name, catalog.classes):
        yield replace(_change_class(claim, claim_source, catalog.classes[corrected_name]), kind=FixKind.TYPO)
    elif class_name and class_name not in catalog.classes:
        yield create_storage_class_step(class_name, catalog)


def _classes_to_try(context: FixContext, claim: PersistentVolumeClaim, catalog: StorageCatalog) -> list[StorageClass]:
    """Return the StorageClasses in which an unbound PVC could get a volume."""
    if not claim.spec.selector:
        return provisioning_classes(catalog)
    # A provisioner refuses a PVC that has a selector, so only the classes of the selected PVs can help.
    class_names = [volume_class_name(volume) for volume in selected_volumes(context, claim)]
    return [catalog.classes[name] for name in class_names if name in catalog.classes]


def _replace_bound_claim(
    context: FixContext, claim_use: ClaimUse, claim: PersistentVolumeClaim, catalog: StorageCatalog
) -> Iterator[CandidateStep]:
    """Propose giving the pod an empty volume in place of its bound PVC.

    Most pods can mount a new PVC, which leaves the old one in place. A StatefulSet dictates the name of its PVC, so
    that PVC must be deleted, which is proposed only if no other pod uses it.
    """
    if not is_stateful_set_claim(context, claim.name):
        for storage_class in provisioning_classes(catalog):
            empty_claim = new_claim(claim.namespace, f"{claim.name}-new", storage_class.name, claim)
            fix_text = f"Replace PVC {claim.name} with an empty one of StorageClass {storage_class.name}"
            edits = ObjectCreation((empty_claim,)), claim_name_patch(context, claim_use, empty_claim.name)
            yield CandidateStep(FixKind.NEW_CLAIM, fix_text, edits)
    elif not is_used_by_other_pods(context, claim_use):
        step = delete_claim_and_data(context, claim)
        own_class = catalog.classes.get(claim_class_name(claim))
        yield step if own_class is None else _with_delayed_binding(step, own_class)


def _lacks_driver(context: FixContext, storage_class: StorageClass, node_rows: Ints) -> bool:
    """Return whether a class's CSI driver is registered on some nodes, but on none of `node_rows`.

    The scheduler does not check this, so such a class would pass the simulation although its volume cannot be mounted.
    """
    csi_nodes = context.cluster.objects.all(CsiNode).values()
    nodes_with_driver = {
        node.name for node in csi_nodes for driver in node.spec.drivers if driver.name == storage_class.provisioner
    }
    return bool(nodes_with_driver) and nodes_with_driver.isdisjoint(
        context.cluster.nodes.names[row] for row in node_rows.tolist()
    )


def _with_delayed_binding(step: CandidateStep, storage_class: StorageClass) -> CandidateStep:
    """Extend a step that recreates a PVC, so that it first switches an Immediate class to WaitForFirstConsumer.

    Otherwise, the new volume might again be provisioned where the pod cannot run. For any other class, return the step
    unchanged.
    """
    if storage_class.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER or storage_class.provisioner == NO_PROVISIONER:
        return step
    target = Reference("StorageClass", "", storage_class.name)
    operations = (add_op(WAIT_FOR_FIRST_CONSUMER, "volumeBindingMode"),)
    return replace(
        step,
        text=f"Recreate {target} with {WAIT_FOR_FIRST_CONSUMER}, then {lower_first(step.text)}",
        edits=(ObjectPatch(target, operations), *step.edits),
        explicit_changes=(JsonPatch(target.path, operations), *step.explicit_changes),
    )


def is_used_by_other_pods(context: FixContext, claim_use: ClaimUse) -> bool:
    """Return whether the pvc-protection finalizer would keep a deleted PVC for another pod."""
    user_ids = ClusterStorage.of(context.cluster).volume_users.pods_using(claim_use.key)
    return any(context.cluster.pods.records[pod_id].full_name != context.record.full_name for pod_id in user_ids)


def _change_class(
    claim: PersistentVolumeClaim, claim_source: ClaimSource, storage_class: StorageClass
) -> CandidateStep:
    """Return the candidate that gives an unbound PVC, or its template, another StorageClass."""
    operation = add_with_parents(to_document(claim), storage_class.name, "spec", "storageClassName")
    return CandidateStep(
        FixKind.STORAGE_CLASS,
        f"Use StorageClass {storage_class.name} for {claim_source.label}",
        (*claim_source.edits(operation), *provisioning_effects(claim, storage_class)),
        consequence=claim_source.note if claim_source.template else _CLASS_NOTE,
        dedup_key=f"class of {claim_source.label}",
    )


def delete_claim_and_data(context: FixContext, claim: PersistentVolumeClaim) -> CandidateStep:
    """Return the candidate that deletes a bound PVC and its pending pod, so that the StatefulSet recreates both."""
    pod = Reference("Pod", claim.namespace, context.pod.name)
    recreated_claim = claim_from_stateful_set(context, claim.name) or replace(
        claim,
        metadata=ObjectMeta(name=claim.name, namespace=claim.namespace, labels=claim.metadata.labels),
        spec=replace(claim.spec, volume_name=""),
        status=PersistentVolumeClaimStatus(phase="Pending"),
    )
    return CandidateStep(
        FixKind.DATA_LOSS,
        f"Delete PVC {claim.name}",
        (ObjectReplacement(recreated_claim),),
        explicit_changes=(delete_claim(claim), Delete(pod.path)),
        consequence="The replica starts empty.",
        dedup_key=f"claim {claim.name}",
    )
