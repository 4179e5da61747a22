"""Fixes that match an unbound PVC with a PersistentVolume."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import add, add_labels, add_within, document_of, remove
from kschedctl.advice.measure import Addition, Consequence, Measure, ObjectPatch, Reference
from kschedctl.advice.obstacles.written_claims import WrittenClaim
from kschedctl.advice.risk import Risk, risk_of_cut
from kschedctl.advice.situation import Ints, Situation
from kschedctl.objects.meta import (
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    ObjectMeta,
    ResourceList,
)
from kschedctl.objects.quantity import parse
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
from kschedctl.volumes.claims import class_of_claim
from kschedctl.volumes.provisioning import NO_PROVISIONER

_MOST_SIZES: Final = 2
_MOST_NODES: Final = 2


def matching(
    situation: Situation, claim: PersistentVolumeClaim, written: WrittenClaim, rows: Ints
) -> Iterator[Measure]:
    """Yield fixes that keep the PVC's StorageClass."""
    name = class_of_claim(claim)
    own = [
        volume
        for volume in situation.cluster.objects.all(PersistentVolume).values()
        if volume.spec.storage_class_name == name
    ]
    labels = claim.spec.selector.match_labels if claim.spec.selector else {}
    for volume in own:
        if _is_released(situation, volume):
            yield _clear_claim_ref(volume, claim)
        lacking = {k: v for k, v in labels.items() if volume.metadata.labels.get(k) != v}
        if lacking and volume.spec.claim_ref is None:
            yield _label_volume(volume, lacking)
    yield from _smaller(situation, claim, written, own)
    found = situation.cluster.objects.find(StorageClass, name, "")
    if found is not None and found.provisioner == NO_PROVISIONER:
        yield from _local(situation, claim, labels, rows)


def _is_released(situation: Situation, volume: PersistentVolume) -> bool:
    """Return whether the volume's PVC no longer exists."""
    claim = volume.spec.claim_ref
    if claim is None:
        return False
    found = situation.cluster.objects.find(PersistentVolumeClaim, claim.name, claim.namespace)
    return found is None or bool(claim.uid and found.metadata.uid and claim.uid != found.metadata.uid)


def _clear_claim_ref(volume: PersistentVolume, claim: PersistentVolumeClaim) -> Measure:
    target, operation = Reference("PersistentVolume", "", volume.name), remove("spec", "claimRef")
    available = add_within(document_of(volume), "Available", "status", "phase")
    previous = volume.spec.claim_ref
    same = previous is not None and (previous.namespace, previous.name) == (claim.namespace, claim.name)
    return Measure(
        "claim",
        f"Clear the claimRef of released PersistentVolume {volume.name}",
        (ObjectPatch(target, (operation,)), Consequence(ObjectPatch(target, (available,)))),
        command=kubectl.patch(target, [operation]),
        risk=None if same else Risk.DISRUPTIVE,
        note="the pod gets the data of the previous PVC",
    )


def _label_volume(volume: PersistentVolume, lacking: Mapping[str, str]) -> Measure:
    edit = ObjectPatch(Reference("PersistentVolume", "", volume.name), add_labels(volume, lacking))
    pairs = [f"{key}={value}" for key, value in lacking.items()]
    over = ["--overwrite"] if any(key in volume.metadata.labels for key in lacking) else []
    command = kubectl.kubectl("label", "pv", volume.name, *pairs, *over)
    text = f"Label PersistentVolume {volume.name} with {' and '.join(pairs)}"
    return Measure(
        "claim",
        text,
        (edit,),
        size=0.9,
        command=command,
        risk=Risk.DISRUPTIVE,
        note="the pod gets a volume that may be meant for another workload",
    )


def _smaller(
    situation: Situation,
    claim: PersistentVolumeClaim,
    written: WrittenClaim,
    own: Sequence[PersistentVolume],
) -> Iterator[Measure]:
    """Shrink the PVC to an available volume or to the provisioner's capacity."""
    wanted, name = size_of(claim.spec.resources.requests), class_of_claim(claim)
    sizes = {size_of(volume.spec.capacity): str(volume.spec.capacity.get("storage")) for volume in own}
    for capacity in situation.cluster.objects.all(CsiStorageCapacity).values():
        for raw in (capacity.maximum_volume_size, capacity.capacity):
            if capacity.storage_class_name == name and raw is not None:
                sizes[size_of({"storage": raw})] = str(raw)
    for size in sorted((size for size in sizes if 0 < size < wanted), reverse=True)[:_MOST_SIZES]:
        operation = add(sizes[size], "spec", "resources", "requests", "storage")
        yield Measure(
            "claim",
            f"Lower the size of {written.label} to {sizes[size]}",
            written.edits(operation),
            note=written.note or "recreates the unbound PVC with less storage",
            risk=risk_of_cut(wanted, size),
            topic=f"size of {claim.name}",
        )


def _local(
    situation: Situation, claim: PersistentVolumeClaim, labels: dict[str, str], rows: Ints
) -> Iterator[Measure]:
    """Create a local PersistentVolume on one of the closest nodes."""
    for row in situation.nearest(rows, _MOST_NODES).tolist():
        node = situation.cluster.nodes.objects[row]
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
                storage_class_name=class_of_claim(claim),
                volume_mode=claim.spec.volume_mode,
                node_affinity=VolumeNodeAffinity(NodeSelector((term,))),
                local=LocalVolumeSource(path=f"/mnt/{claim.name}"),
            ),
            status=PersistentVolumeStatus(phase="Available"),
        )
        suffix = "".join(f" and label {key}={value}" for key, value in labels.items())
        yield Measure(
            "new-volume",
            f"Create a {size} local PersistentVolume on {node.name} with StorageClass {class_of_claim(claim)}"
            + suffix,
            (Addition((volume,)),),
            row=row,
            topic=f"volume for {claim.name}",
        )


def size_of(resources: ResourceList) -> int:
    """Return the `storage` amount in bytes, or 0."""
    raw = resources.get("storage")
    return 0 if raw is None else parse(raw).value()
