"""Fixes that match an unbound PVC with a PersistentVolume."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import ControllerEffect, ObjectCreation, ObjectPatch, Reference
from kschedctl.causes.steps.kinds import FixKind, Risk, risk_of_reduction
from kschedctl.causes.suspect import value_text
from kschedctl.causes.volumes.claim_sources import ClaimSource
from kschedctl.causes.volumes.pv_corrections import is_oversized_for, pv_corrections
from kschedctl.objects.json_patch import add_labels, add_op, add_with_parents, remove_op, replace_op, to_document
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, ObjectMeta, ResourceList
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.selectors import lenient_selector
from kschedctl.objects.similar_names import closest_name, is_similar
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
from kschedctl.scheduler.volumes.near_misses import near_misses
from kschedctl.scheduler.volumes.provisioning import NO_PROVISIONER
from kschedctl.workloads.workload import replica_count

_MAX_SIZES: Final = 2
_MAX_NODES: Final = 2
_MAX_VOLUMES: Final = 5
_WORDS_FOR_VOLUME: Final = frozenset({"disk", "local", "pv", "vol", "volume"})


def volume_match_fixes(
    context: FixContext, claim: PersistentVolumeClaim, claim_source: ClaimSource, node_rows: Ints
) -> Iterator[CandidateStep]:
    """Yield fixes that keep the PVC's StorageClass."""
    class_name = claim_class_name(claim)
    class_volumes = [
        volume
        for volume in context.cluster.objects.all(PersistentVolume).values()
        if volume.spec.storage_class_name == class_name
    ]
    labels = claim.spec.selector.match_labels if claim.spec.selector else {}
    is_mislabeled = False
    for volume in class_volumes:
        if _is_released(context, volume):
            yield _clear_claim_ref(volume, claim)
        missing_labels = {k: v for k, v in labels.items() if volume.metadata.labels.get(k) != v}
        if missing_labels and volume.spec.claim_ref is None:
            if is_made_for(context, volume, claim) and not _differs_by_typo(volume, missing_labels):
                is_mislabeled = True
                yield _match_labels(volume, missing_labels, claim, claim_source)
            else:
                yield _label_volume(volume, missing_labels)
    yield from pv_corrections(context, claim)
    yield from _match_volume(context, claim, claim_source)
    yield from _shrink_claim(context, claim, claim_source, class_volumes)
    storage_class = context.cluster.objects.find(StorageClass, class_name, "")
    if storage_class is not None and storage_class.provisioner == NO_PROVISIONER:
        # A PVC that selects an existing PV asks for its data, which an empty volume would only pretend to have.
        has_own_volume = selected_volumes(context, claim) or is_mislabeled
        risk = Risk.DISRUPTIVE if has_own_volume or _is_shared(context, claim) else None
        yield from (replace(step, risk=risk) for step in _create_local_volume(context, claim, labels, node_rows))


def _is_shared(context: FixContext, claim: PersistentVolumeClaim) -> bool:
    """Return whether several replicas rely on reaching a PVC from any node."""
    workload = context.ownership.workload(context.ownership.root_owner(context.pod))
    has_replicas = workload is not None and replica_count(workload) != 1
    return has_replicas and any(mode.endswith("Many") for mode in claim.spec.access_modes)


def selected_volumes(context: FixContext, claim: PersistentVolumeClaim) -> list[PersistentVolume]:
    """Return the PVs that a PVC selects by label, that are large enough, and that no other PVC has."""
    volumes = context.cluster.objects.all(PersistentVolume).values() if claim.spec.selector else ()
    selector = lenient_selector(claim.spec.selector)
    free = (volume for volume in volumes if volume.spec.claim_ref is None or _is_released(context, volume))
    size = storage_bytes(claim.spec.resources.requests)
    return [
        volume
        for volume in free
        if selector.matches(volume.metadata.labels) and storage_bytes(volume.spec.capacity) >= size
    ]


def _match_volume(context: FixContext, claim: PersistentVolumeClaim, source: ClaimSource) -> Iterator[CandidateStep]:
    """Give the PVC the mode of an available volume that differs from it in no other way."""
    for miss in near_misses(claim, context.cluster.objects, _MAX_VOLUMES):
        if miss.field in ("accessModes", "volumeMode") and miss.volume.spec.claim_ref is None:
            value = to_document(miss.volume)["spec"].get(miss.field, "Filesystem")
            yield CandidateStep(
                FixKind.CLAIM,
                f"Set {miss.field}: {value_text(value)} in {source.label}, as PV {miss.volume.name} has",
                source.edits((replace_op if miss.field == "accessModes" else add_op)(value, "spec", miss.field)),
                consequence=source.note or "That recreates the unbound PVC, which gets the data of that PV.",
                # A container cannot mount a raw block device, so its pod would not start.
                risk=Risk.DISRUPTIVE
                if value == "Block" or (miss.field == "accessModes" and _is_shared(context, claim))
                else None,
                dedup_key=f"mode of {claim.name}",
            )


def _is_released(context: FixContext, volume: PersistentVolume) -> bool:
    """Return whether the volume's PVC no longer exists."""
    claim_ref = volume.spec.claim_ref
    if claim_ref is None:
        return False
    pvc = context.cluster.objects.find(PersistentVolumeClaim, claim_ref.name, claim_ref.namespace)
    return pvc is None or bool(claim_ref.uid and pvc.metadata.uid and claim_ref.uid != pvc.metadata.uid)


def _clear_claim_ref(volume: PersistentVolume, claim: PersistentVolumeClaim) -> CandidateStep:
    volume_reference = Reference("PersistentVolume", "", volume.name)
    operation = remove_op("spec", "claimRef")
    mark_available_op = add_with_parents(to_document(volume), "Available", "status", "phase")
    claim_ref = volume.spec.claim_ref
    is_same_claim = claim_ref is not None and claim_ref.namespace == claim.namespace and claim_ref.name == claim.name
    return CandidateStep(
        FixKind.CLAIM,
        f"Clear the claimRef of released PersistentVolume {volume.name}",
        (
            ObjectPatch(volume_reference, (operation,)),
            ControllerEffect(ObjectPatch(volume_reference, (mark_available_op,))),
        ),
        risk=None if is_same_claim else Risk.DISRUPTIVE,
        consequence="The pod gets the data of the previous PVC.",
    )


def _label_volume(volume: PersistentVolume, missing_labels: Mapping[str, str]) -> CandidateStep:
    edit = ObjectPatch(Reference("PersistentVolume", "", volume.name), add_labels(volume, missing_labels))
    label_pairs = [f"{key}={value}" for key, value in missing_labels.items()]
    fix_text = f"Label PersistentVolume {volume.name} with {' and '.join(label_pairs)}"
    note = "That volume may be meant for another workload."
    return CandidateStep(FixKind.CLAIM, fix_text, (edit,), cost_factor=0.9, risk=Risk.DISRUPTIVE, consequence=note)


def is_made_for(context: FixContext, volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Return whether a PV alone is named after a PVC, and no other PVC has a claim to it."""
    objects = context.cluster.objects
    namesakes = [other for other in objects.all(PersistentVolume).values() if _has_word(other.name, claim.name)]
    others = (other for other in objects.all(PersistentVolumeClaim).values() if other.full_name != claim.full_name)
    own_words = set(volume.name.split("-")) - {*claim.name.split("-"), *claim.namespace.split("-")}
    return (
        namesakes == [volume]
        and own_words <= _WORDS_FOR_VOLUME
        and not any(
            other.name == claim.name
            or (other.spec.selector and lenient_selector(other.spec.selector).matches(volume.metadata.labels))
            for other in others
        )
    )


def _differs_by_typo(volume: PersistentVolume, labels: Mapping[str, str]) -> bool:
    """Return whether a key or a value looks misspelled on one side, which a new label might copy."""
    own = volume.metadata.labels
    return any(closest_name(key, own) or is_similar(value, own.get(key, "")) for key, value in labels.items())


def _has_word(name: str, word: str) -> bool:
    return f"-{word}-" in f"-{name}-"


def _match_labels(
    volume: PersistentVolume, missing_labels: Mapping[str, str], claim: PersistentVolumeClaim, source: ClaimSource
) -> CandidateStep:
    """Label the PV of a PVC. If the PV's labels agree with its name, correct the selector instead."""
    note = "First check that the data on that PV is meant for this workload."
    labels = {key: volume.metadata.labels.get(key, "") for key in missing_labels}
    if source.template or not all(_has_word(volume.name, value) for value in labels.values()):
        return replace(_label_volume(volume, missing_labels), risk=None, consequence=note)
    pairs = " and ".join(f"{key}={value}" for key, value in labels.items())
    return CandidateStep(
        FixKind.CLAIM,
        f"Change the selector of PVC {claim.name} to {pairs}, as PV {volume.name} has",
        source.edits(*(add_op(value, "spec", "selector", "matchLabels", key) for key, value in labels.items())),
        consequence=f"That recreates the unbound PVC. {note}",
    )


def _shrink_claim(
    context: FixContext,
    claim: PersistentVolumeClaim,
    claim_source: ClaimSource,
    class_volumes: Sequence[PersistentVolume],
) -> Iterator[CandidateStep]:
    """Shrink the PVC to an available volume or to the provisioner's capacity."""
    requested_bytes = storage_bytes(claim.spec.resources.requests)
    class_name = claim_class_name(claim)
    size_text_by_bytes = {
        storage_bytes(volume.spec.capacity): str(volume.spec.capacity.get("storage")) for volume in class_volumes
    }
    for capacity in context.cluster.objects.all(CsiStorageCapacity).values():
        for raw_quantity in (capacity.maximum_volume_size, capacity.capacity):
            if capacity.storage_class_name == class_name and raw_quantity is not None:
                size_text_by_bytes[storage_bytes({"storage": raw_quantity})] = str(raw_quantity)
    smaller_sizes = sorted((size for size in size_text_by_bytes if 0 < size < requested_bytes), reverse=True)
    selected_sizes = [
        storage_bytes(volume.spec.capacity) for volume in class_volumes if is_oversized_for(claim, volume)
    ]
    for size_bytes in smaller_sizes[:_MAX_SIZES]:
        is_selected = size_bytes in selected_sizes
        condition = ", if that is enough for its data" if is_selected else ""
        operation = add_op(size_text_by_bytes[size_bytes], "spec", "resources", "requests", "storage")
        yield CandidateStep(
            FixKind.CLAIM,
            f"Lower the size of {claim_source.label} to {size_text_by_bytes[size_bytes]}{condition}",
            claim_source.edits(operation),
            consequence=claim_source.note or "That recreates the unbound PVC with less storage.",
            risk=Risk.TRADE_OFF if is_selected else risk_of_reduction(requested_bytes, size_bytes),
            dedup_key=f"size of {claim.name}",
        )


def _create_local_volume(
    context: FixContext, claim: PersistentVolumeClaim, labels: dict[str, str], node_rows: Ints
) -> Iterator[CandidateStep]:
    """Create a local PersistentVolume on one of the closest nodes. Its path is one that no other PVC would get."""
    path = f"/mnt/local-pvs/{claim.namespace}/{claim.name}"
    volumes = context.cluster.objects.all(PersistentVolume).values()
    is_path_taken = any(volume.spec.local and volume.spec.local.path == path for volume in volumes)
    for node_row in context.closest_rows(node_rows, _MAX_NODES).tolist():
        node = context.cluster.nodes.objects[node_row]
        hostname = node.metadata.labels.get(HOSTNAME)
        requested_storage = claim.spec.resources.requests.get("storage")
        if hostname is None or requested_storage is None:
            continue
        term = NodeSelectorTerm((NodeSelectorRequirement(HOSTNAME, "In", (hostname,)),))
        volume = PersistentVolume(
            api_version="v1",
            kind="PersistentVolume",
            metadata=ObjectMeta(name=f"{claim.name}-{node.name}", labels=labels),
            spec=PersistentVolumeSpec(
                capacity={"storage": requested_storage},
                access_modes=claim.spec.access_modes,
                storage_class_name=claim_class_name(claim),
                volume_mode=claim.spec.volume_mode,
                node_affinity=VolumeNodeAffinity(NodeSelector((term,))),
                local=LocalVolumeSource(path=path),
            ),
            status=PersistentVolumeStatus(phase="Available"),
        )
        # Only the user knows the path of a block device.
        is_manual = is_path_taken or claim.spec.volume_mode == "Block"
        labels_suffix = "".join(f" and label {key}={value}" for key, value in labels.items())
        yield CandidateStep(
            FixKind.NEW_VOLUME,
            f"Create a {requested_storage} local PersistentVolume on {node.name} "
            f"with StorageClass {claim_class_name(claim)}" + labels_suffix,
            (ObjectCreation((volume,)),),
            consequence="" if is_manual else f"First mount a disk at {path} on that node. The volume starts empty.",
            is_manual=is_manual,
            node_row=node_row,
            dedup_key=f"volume for {claim.name}",
        )


def storage_bytes(resources: ResourceList) -> int:
    """Return the `storage` amount in bytes, or 0."""
    raw_quantity = resources.get("storage")
    return 0 if raw_quantity is None else parse_quantity(raw_quantity).value()
