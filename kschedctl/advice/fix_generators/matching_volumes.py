"""Fixes that match an unbound PVC with a PersistentVolume."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from kschedctl.advice import kubectl
from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_generators.claim_sources import ClaimSource
from kschedctl.advice.fix_step import ControllerEffect, FixStep, ObjectCreation, ObjectPatch, Reference
from kschedctl.advice.json_patch import add_labels, add_op, add_with_parents, remove_op, to_document
from kschedctl.advice.risk import Risk, risk_of_reduction
from kschedctl.objects.meta import (
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    ObjectMeta,
    ResourceList,
)
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import (
    CsiStorageCapacity,
    LocalVolumeSource,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeSpec,
    PersistentVolumeStatus,
    StorageClass,
    VolumeNodeAffinity,
)
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.volumes.claims import claim_class_name
from kschedctl.scheduler.volumes.provisioning import NO_PROVISIONER

_MAX_SIZES: Final = 2
_MAX_NODES: Final = 2


def volume_match_fixes(
    context: FixContext, claim: PersistentVolumeClaim, claim_source: ClaimSource, rows: Ints
) -> Iterator[FixStep]:
    """Yield fixes that keep the PVC's StorageClass."""
    name = claim_class_name(claim)
    class_volumes = [
        volume
        for volume in context.cluster.objects.all(PersistentVolume).values()
        if volume.spec.storage_class_name == name
    ]
    labels = claim.spec.selector.match_labels if claim.spec.selector else {}
    for volume in class_volumes:
        if _is_released(context, volume):
            yield _clear_claim_ref(volume, claim)
        missing_labels = {k: v for k, v in labels.items() if volume.metadata.labels.get(k) != v}
        if missing_labels and volume.spec.claim_ref is None:
            yield _label_volume(volume, missing_labels)
    yield from _shrink_claim(context, claim, claim_source, class_volumes)
    storage_class = context.cluster.objects.find(StorageClass, name, "")
    if storage_class is not None and storage_class.provisioner == NO_PROVISIONER:
        yield from _create_local_volume(context, claim, labels, rows)


def _is_released(context: FixContext, volume: PersistentVolume) -> bool:
    """Return whether the volume's PVC no longer exists."""
    claim_ref = volume.spec.claim_ref
    if claim_ref is None:
        return False
    pvc = context.cluster.objects.find(PersistentVolumeClaim, claim_ref.name, claim_ref.namespace)
    return pvc is None or bool(claim_ref.uid and pvc.metadata.uid and claim_ref.uid != pvc.metadata.uid)


def _clear_claim_ref(volume: PersistentVolume, claim: PersistentVolumeClaim) -> FixStep:
    target, operation = Reference("PersistentVolume", "", volume.name), remove_op("spec", "claimRef")
    available = add_with_parents(to_document(volume), "Available", "status", "phase")
    previous = volume.spec.claim_ref
    is_same_claim = previous is not None and (previous.namespace, previous.name) == (
        claim.namespace,
        claim.name,
    )
    return FixStep(
        "claim",
        f"Clear the claimRef of released PersistentVolume {volume.name}",
        (ObjectPatch(target, (operation,)), ControllerEffect(ObjectPatch(target, (available,)))),
        command=kubectl.patch(target, [operation]),
        risk=None if is_same_claim else Risk.DISRUPTIVE,
        note="the pod gets the data of the previous PVC",
    )


def _label_volume(volume: PersistentVolume, missing_labels: Mapping[str, str]) -> FixStep:
    edit = ObjectPatch(Reference("PersistentVolume", "", volume.name), add_labels(volume, missing_labels))
    pairs = [f"{key}={value}" for key, value in missing_labels.items()]
    overwrite_flag = ["--overwrite"] if any(key in volume.metadata.labels for key in missing_labels) else []
    command = kubectl.kubectl("label", "pv", volume.name, *pairs, *overwrite_flag)
    text = f"Label PersistentVolume {volume.name} with {' and '.join(pairs)}"
    return FixStep(
        "claim",
        text,
        (edit,),
        cost_factor=0.9,
        command=command,
        risk=Risk.DISRUPTIVE,
        note="the pod gets a volume that may be meant for another workload",
    )


def _shrink_claim(
    context: FixContext,
    claim: PersistentVolumeClaim,
    claim_source: ClaimSource,
    class_volumes: Sequence[PersistentVolume],
) -> Iterator[FixStep]:
    """Shrink the PVC to an available volume or to the provisioner's capacity."""
    requested, name = storage_bytes(claim.spec.resources.requests), claim_class_name(claim)
    sizes = {
        storage_bytes(volume.spec.capacity): str(volume.spec.capacity.get("storage"))
        for volume in class_volumes
    }
    for capacity in context.cluster.objects.all(CsiStorageCapacity).values():
        for raw in (capacity.maximum_volume_size, capacity.capacity):
            if capacity.storage_class_name == name and raw is not None:
                sizes[storage_bytes({"storage": raw})] = str(raw)
    for size in sorted((size for size in sizes if 0 < size < requested), reverse=True)[:_MAX_SIZES]:
        operation = add_op(sizes[size], "spec", "resources", "requests", "storage")
        yield FixStep(
            "claim",
            f"Lower the size of {claim_source.label} to {sizes[size]}",
            claim_source.edits(operation),
            note=claim_source.note or "recreates the unbound PVC with less storage",
            risk=risk_of_reduction(requested, size),
            dedup_key=f"size of {claim.name}",
        )


def _create_local_volume(
    context: FixContext, claim: PersistentVolumeClaim, labels: dict[str, str], rows: Ints
) -> Iterator[FixStep]:
    """Create a local PersistentVolume on one of the closest nodes."""
    for row in context.closest_rows(rows, _MAX_NODES).tolist():
        node = context.cluster.nodes.objects[row]
        host = node.metadata.labels.get(HOSTNAME)
        size = claim.spec.resources.requests.get("storage")
        if host is None or size is None:
            continue
        term = NodeSelectorTerm((NodeSelectorRequirement(HOSTNAME, "In", (host,)),))
        volume = PersistentVolume(
            api_version="v1",
            kind="PersistentVolume",
            metadata=ObjectMeta(name=f"{claim.name}-{node.name}", labels=labels),
            spec=PersistentVolumeSpec(
                capacity={"storage": size},
                access_modes=claim.spec.access_modes,
                storage_class_name=claim_class_name(claim),
                volume_mode=claim.spec.volume_mode,
                node_affinity=VolumeNodeAffinity(NodeSelector((term,))),
                local=LocalVolumeSource(path=f"/mnt/{claim.name}"),
            ),
            status=PersistentVolumeStatus(phase="Available"),
        )
        suffix = "".join(f" and label {key}={value}" for key, value in labels.items())
        yield FixStep(
            "new-volume",
            f"Create a {size} local PersistentVolume on {node.name} with StorageClass {claim_class_name(claim)}"
            + suffix,
            (ObjectCreation((volume,)),),
            node_row=row,
            dedup_key=f"volume for {claim.name}",
        )


def storage_bytes(resources: ResourceList) -> int:
    """Return the `storage` amount in bytes, or 0."""
    raw = resources.get("storage")
    return 0 if raw is None else parse_quantity(raw).value()
