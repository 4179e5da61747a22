"""Propose ways to match an unbound PVC with a PV, without changing the PVC's StorageClass.

For a PVC of 20Gi and a free local PV of 10Gi, one candidate lowers the PVC to 10Gi, and another creates a PV of 20Gi.
A candidate is marked as disruptive if it may give the pod the wrong data. A `risk` of None keeps the usual risk of
that kind of fix. A `ClaimSource` directs an edit of a generated PVC to its template.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.volumes.claims import (
    claim_class_name,
    requested_storage,
    volume_capacity,
    volume_class_name,
)
from kschedctl.control_plane.scheduler.volumes.near_misses import near_misses
from kschedctl.control_plane.scheduler.volumes.provisioning import NO_PROVISIONER
from kschedctl.control_plane.workloads.workload import replica_count
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ControllerEffect, ObjectCreation, ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk, risk_of_reduction
from kschedctl.diagnosis.causes.steps.suspect import value_text
from kschedctl.diagnosis.causes.volumes.claim_sources import ClaimSource
from kschedctl.diagnosis.causes.volumes.pv_corrections import is_oversized_for, pv_corrections
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, ObjectMeta
from kschedctl.objects.patches.json_patch import (
    add_labels,
    add_op,
    add_with_parents,
    remove_op,
    replace_op,
    to_document,
)
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.selectors import lenient_selector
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
from kschedctl.objects.text.similar_names import closest_name, is_similar
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.recorded.records import loaded_records

_MAX_SIZES: Final = 2
_MAX_NODES: Final = 2
_MAX_VOLUMES: Final = 5
_WORDS_FOR_VOLUME: Final = frozenset({"disk", "local", "pv", "vol", "volume"})


def volume_match_fixes(
    context: FixContext, claim: PersistentVolumeClaim, claim_source: ClaimSource, node_rows: Ints
) -> Iterator[CandidateStep]:
    """Yield candidates that free or correct an existing PV, adapt the PVC to such a PV, or create a local PV."""
    class_name = claim_class_name(claim)
    class_volumes = [
        volume
        for volume in context.cluster.objects.all(PersistentVolume).values()
        if volume_class_name(volume) == class_name
    ]
    selector_labels = claim.spec.selector.match_labels if claim.spec.selector else {}
    has_mislabeled_volume = False
    for volume in class_volumes:
        if _is_released(context, volume):
            yield _clear_claim_ref(context, volume, claim)
        missing_labels = {
            key: value for key, value in selector_labels.items() if volume.metadata.labels.get(key) != value
        }
        if missing_labels and volume.spec.claim_ref is None:
            if is_made_for(context, volume, claim) and not _differs_by_typo(volume, missing_labels):
                has_mislabeled_volume = True
                yield _reconcile_labels(volume, missing_labels, claim, claim_source)
            else:
                yield _label_volume(volume, missing_labels)
    yield from pv_corrections(context, claim)
    yield from _adopt_volume_modes(context, claim, claim_source)
    yield from _shrink_claim(context, claim, claim_source, class_volumes)
    storage_class = context.cluster.objects.find(StorageClass, class_name, "")
    if storage_class is not None and storage_class.provisioner == NO_PROVISIONER:
        # A PVC that selects an existing PV asks for its data, which an empty volume would only pretend to have.
        has_own_volume = selected_volumes(context, claim) or has_mislabeled_volume
        risk = Risk.DISRUPTIVE if has_own_volume or _is_shared_by_replicas(context, claim) else None
        yield from (
            replace(step, risk=risk) for step in _create_local_volume(context, claim, selector_labels, node_rows)
        )


def _is_shared_by_replicas(context: FixContext, claim: PersistentVolumeClaim) -> bool:
    """Return whether several replicas rely on reaching a PVC from any node."""
    workload = context.ownership.workload(context.ownership.root_owner(context.pod))
    has_replicas = workload is not None and replica_count(workload) != 1
    return has_replicas and any(mode.endswith("Many") for mode in claim.spec.access_modes)


def selected_volumes(context: FixContext, claim: PersistentVolumeClaim) -> list[PersistentVolume]:
    """Return the PVs that a PVC selects by label, that are large enough, and that no other PVC has."""
    volumes = context.cluster.objects.all(PersistentVolume).values() if claim.spec.selector else ()
    selector = lenient_selector(claim.spec.selector)
    free = (volume for volume in volumes if volume.spec.claim_ref is None or _is_released(context, volume))
    size = requested_storage(claim)
    return [volume for volume in free if selector.matches(volume.metadata.labels) and volume_capacity(volume) >= size]


def _adopt_volume_modes(
    context: FixContext, claim: PersistentVolumeClaim, source: ClaimSource
) -> Iterator[CandidateStep]:
    """Propose giving the PVC the accessModes or volumeMode of a free PV that fails to match in that field."""
    for miss in near_misses(claim, context.cluster.objects, _MAX_VOLUMES):
        if miss.field not in ("accessModes", "volumeMode") or miss.volume.spec.claim_ref is not None:
            continue
        value = to_document(miss.volume)["spec"].get(miss.field, "Filesystem")
        if miss.field == "accessModes":
            operation = replace_op(value, "spec", "accessModes")
            is_disruptive = _is_shared_by_replicas(context, claim)
        else:
            operation = add_op(value, "spec", "volumeMode")
            # A container cannot mount a raw block device, so its pod would not start.
            is_disruptive = value == "Block"
        yield CandidateStep(
            FixKind.CLAIM,
            f"Set {miss.field}: {value_text(value)} in {source.label}, as PV {miss.volume.name} has",
            source.edits(operation),
            consequence=source.note or "That recreates the unbound PVC, which gets the data of that PV.",
            risk=Risk.DISRUPTIVE if is_disruptive else None,
            dedup_key=f"mode of {claim.name}",
        )


def _is_released(context: FixContext, volume: PersistentVolume) -> bool:
    """Return whether a PV's claimRef points to a PVC that is gone, or that was recreated with another UID."""
    claim_ref = volume.spec.claim_ref
    if claim_ref is None:
        return False
    if volume.status.phase == "Released":  # A PVC that only a manifest has recreated has no UID to compare.
        return True
    pvc = context.cluster.objects.find(PersistentVolumeClaim, claim_ref.name, claim_ref.namespace)
    return pvc is None or bool(claim_ref.uid and pvc.metadata.uid and claim_ref.uid != pvc.metadata.uid)


def _clear_claim_ref(context: FixContext, volume: PersistentVolume, claim: PersistentVolumeClaim) -> CandidateStep:
    """Return the candidate that makes a released PV available again.

    The PV still holds its data, so the candidate is disruptive unless the previous PVC had the name of `claim`.
    """
    volume_reference = Reference("PersistentVolume", "", volume.name)
    mark_available_op = add_with_parents(to_document(volume), "Available", "status", "phase")
    claim_ref = volume.spec.claim_ref
    is_same_claim = claim_ref is not None and claim_ref.namespace == claim.namespace and claim_ref.name == claim.name
    # If the release reserves the PV for this PVC, only the UID that the controller has added is stale.
    field = ("claimRef", "uid") if is_same_claim and _is_reserved_by_release(context, volume) else ("claimRef",)
    consequence = "The pod gets the data of the previous PVC."
    loaded = loaded_records(context.session.autoscaling.loaded).store.find(PersistentVolume, volume.name)
    if loaded is not None and loaded.status.phase == "Bound" and volume.status.phase == "Released":
        consequence = f"Do so once the previous PVC is gone, and the PV is Released. {consequence}"
    return CandidateStep(
        FixKind.CLAIM,
        f"Clear the {'.'.join(field)} of released PersistentVolume {volume.name}",
        (
            ObjectPatch(volume_reference, (remove_op("spec", *field),)),
            ControllerEffect(ObjectPatch(volume_reference, (mark_available_op,))),
        ),
        risk=None if is_same_claim else Risk.DISRUPTIVE,
        consequence=consequence,
    )


def _is_reserved_by_release(context: FixContext, volume: PersistentVolume) -> bool:
    """Return whether the manifest of a released PV has its claimRef, apart from the UID."""
    live_ref = volume.spec.claim_ref
    if live_ref is None or not live_ref.uid:
        return False
    for manifest in context.session.admission_inputs.release.objects:
        if isinstance(manifest, PersistentVolume) and manifest.name == volume.name:
            written_ref = manifest.spec.claim_ref
            return written_ref is not None and (written_ref.name, written_ref.uid) == (live_ref.name, "")
    return False


def _label_volume(volume: PersistentVolume, missing_labels: Mapping[str, str]) -> CandidateStep:
    """Return the candidate that gives a PV the labels which a PVC's selector asks for."""
    edit = ObjectPatch(Reference("PersistentVolume", "", volume.name), add_labels(volume, missing_labels))
    label_pairs = [f"{key}={value}" for key, value in missing_labels.items()]
    fix_text = f"Label PersistentVolume {volume.name} with {' and '.join(label_pairs)}"
    note = "That volume may be meant for another workload."
    return CandidateStep(FixKind.CLAIM, fix_text, (edit,), cost_factor=0.9, risk=Risk.DISRUPTIVE, consequence=note)


def is_made_for(context: FixContext, volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Guess from the names whether a PV was created for a PVC, as PV shop-data-pv was for PVC shop/data.

    The PV must be the only one named after the PVC, and its name may add only the namespace and words such as "pv".
    No other PVC may have the same name or select the PV.
    """
    objects = context.cluster.objects
    namesakes = [other for other in objects.all(PersistentVolume).values() if _has_word(other.name, claim.name)]
    extra_words = set(volume.name.split("-")) - {*claim.name.split("-"), *claim.namespace.split("-")}
    if namesakes != [volume] or not extra_words.issubset(_WORDS_FOR_VOLUME):
        return False
    for other_claim in objects.all(PersistentVolumeClaim).values():
        if other_claim.full_name == claim.full_name:
            continue
        selector = other_claim.spec.selector
        if other_claim.name == claim.name or (selector and lenient_selector(selector).matches(volume.metadata.labels)):
            return False
    return True


def _differs_by_typo(volume: PersistentVolume, wanted_labels: Mapping[str, str]) -> bool:
    """Return whether a wanted label nearly equals a label of the PV. Relabeling the PV might then copy a typo."""
    volume_labels = volume.metadata.labels
    return any(
        closest_name(key, volume_labels) or is_similar(value, volume_labels.get(key, ""))
        for key, value in wanted_labels.items()
    )


def _has_word(name: str, word: str) -> bool:
    """Return whether a hyphenated name contains a whole word: "data-pv" has "data", but "database" does not."""
    return f"-{word}-" in f"-{name}-"


def _reconcile_labels(
    volume: PersistentVolume, missing_labels: Mapping[str, str], claim: PersistentVolumeClaim, source: ClaimSource
) -> CandidateStep:
    """Return the candidate that makes a PVC's selector match the PV that was created for the PVC.

    If the PV's label values appear in its name, the labels are probably right, so the selector changes. Otherwise, or
    if the selector comes from a template, the PV is relabeled.
    """
    note = "First check that the data on that PV is meant for this workload."
    volume_labels = {key: volume.metadata.labels.get(key, "") for key in missing_labels}
    if source.template or not all(_has_word(volume.name, value) for value in volume_labels.values()):
        return replace(_label_volume(volume, missing_labels), risk=None, consequence=note)
    pairs = " and ".join(f"{key}={value}" for key, value in volume_labels.items())
    return CandidateStep(
        FixKind.CLAIM,
        f"Change the selector of PVC {claim.name} to {pairs}, as PV {volume.name} has",
        source.edits(*(add_op(value, "spec", "selector", "matchLabels", key) for key, value in volume_labels.items())),
        consequence=f"That recreates the unbound PVC. {note}",
    )


def _shrink_claim(
    context: FixContext,
    claim: PersistentVolumeClaim,
    claim_source: ClaimSource,
    class_volumes: Sequence[PersistentVolume],
) -> Iterator[CandidateStep]:
    """Propose lowering the PVC's request to the next smaller sizes that its class offers.

    The risk normally grows with the cut. But if the PVC selects a much smaller PV by label, the request is the likely
    mistake, so the cut to that size is only a trade-off.
    """
    requested_bytes = requested_storage(claim).value()
    volumes = [volume for volume in class_volumes if not _belongs_to_other_claim(context, volume, claim)]
    size_text_by_bytes = _offered_sizes(context, claim_class_name(claim), volumes)
    smaller_sizes = sorted((size for size in size_text_by_bytes if 0 < size < requested_bytes), reverse=True)
    selected_sizes = [volume_capacity(volume).value() for volume in volumes if is_oversized_for(claim, volume)]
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


def _belongs_to_other_claim(context: FixContext, volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Return whether a PV is bound to, or reserved for, an existing PVC other than `claim`."""
    claim_ref = volume.spec.claim_ref
    if claim_ref is None or _is_released(context, volume):
        return False
    return (claim_ref.namespace, claim_ref.name) != (claim.namespace, claim.name)


def _offered_sizes(context: FixContext, class_name: str, class_volumes: Sequence[PersistentVolume]) -> dict[int, str]:
    """Return the sizes of a class's PVs and CSIStorageCapacities, as a map from bytes to the quantity as written."""
    size_text_by_bytes = {
        volume_capacity(volume).value(): str(volume.spec.capacity.get("storage")) for volume in class_volumes
    }
    for capacity in context.cluster.objects.all(CsiStorageCapacity).values():
        for raw_quantity in (capacity.maximum_volume_size, capacity.capacity):
            if capacity.storage_class_name == class_name and raw_quantity is not None:
                size_text_by_bytes[parse_quantity(raw_quantity).value()] = str(raw_quantity)
    return size_text_by_bytes


def _create_local_volume(
    context: FixContext, claim: PersistentVolumeClaim, labels: dict[str, str], node_rows: Ints
) -> Iterator[CandidateStep]:
    """Propose a new local PV that matches the PVC, once for each of the nodes that come closest to fitting the pod.

    The path contains the PVC's namespace and name, so that the fixes for two PVCs never share a directory.
    """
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
