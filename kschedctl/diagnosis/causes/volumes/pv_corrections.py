"""Propose correcting the one field that keeps a free, handwritten PV from binding a PVC.

A PV only describes its disk, and Kubernetes does not check that description. So each candidate opens with a condition
for the user to check: "If the disk of PV data really has 200Gi, correct the PV's capacity".
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from string import ascii_letters
from typing import Final

from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name, requested_storage, volume_capacity
from kschedctl.control_plane.scheduler.volumes.near_misses import static_volumes, unfit_fields
from kschedctl.diagnosis.causes.naming import alternatives
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import is_control_plane
from kschedctl.objects.patches.json_patch import Operation, remove_op, replace_op
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.well_known import HOSTNAME

_MAX_VOLUMES: Final = 5
_MAX_OVERSIZE: Final = 10
"""How many times larger than its PVC a PV plausibly is."""
_MAX_GROWTH: Final = 2
"""By what factor a disk is plausibly enlarged for its PVC."""
_RECREATION_NOTE: Final = "That recreates the PV with reclaim policy Retain."


def pv_corrections(context: FixContext, claim: PersistentVolumeClaim) -> Iterator[CandidateStep]:
    """Yield corrections for the first few static PVs of a PVC's class.

    A correction that could harm data is offered only if the PVC selects the PV by label, which shows that the two are
    meant for each other.
    """
    objects = context.cluster.objects
    for volume in static_volumes(claim_class_name(claim), objects)[:_MAX_VOLUMES]:
        mismatched_fields = [field for _, field in unfit_fields(volume, claim)]
        if volume.spec.claim_ref:
            if claim.spec.selector and not mismatched_fields:
                yield from _clear_stale_reservation(context, volume, claim)
        elif not mismatched_fields:
            yield from _correct_affinity_key(volume, context.cluster.nodes.objects)
            yield from _move_off_control_plane(context, volume)
        elif mismatched_fields == ["resources.requests.storage"]:
            yield from _correct_capacity(volume, claim)
        elif (
            mismatched_fields == ["accessModes"]
            and claim.spec.selector
            and claim.spec.access_modes == ("ReadWriteOnce",)
        ):
            text = f"If the pods of one node may write to PV {volume.name}, set its accessModes to ReadWriteOnce"
            yield _patch_volume(volume, text, replace_op(["ReadWriteOnce"], "spec", "accessModes"))
        elif mismatched_fields == ["volumeMode"] and claim.spec.selector and volume.spec.volume_mode == "Block":
            text = f"If the disk of PV {volume.name} has a file system or may be erased, set volumeMode: Filesystem"
            note = f"{_RECREATION_NOTE} A disk without a file system gets formatted."
            yield _patch_volume(volume, text, replace_op("Filesystem", "spec", "volumeMode"), note)


def _clear_stale_reservation(
    context: FixContext, volume: PersistentVolume, claim: PersistentVolumeClaim
) -> Iterator[CandidateStep]:
    """Propose clearing a claimRef that reserves a PV for a PVC which does not exist and was never bound to it."""
    holder = volume.spec.claim_ref
    assert holder is not None
    was_bound = holder.uid or volume.status.phase != "Available"
    if was_bound or context.cluster.objects.find(PersistentVolumeClaim, holder.name, holder.namespace):
        return
    text = f"If PV {volume.name} is no longer meant for {holder.namespace}/{holder.name}, clear its claimRef"
    note = f"That PVC was not found. PVC {claim.name} then gets any data on the disk."
    yield _patch_volume(volume, text, remove_op("spec", "claimRef"), note)


def _correct_capacity(volume: PersistentVolume, claim: PersistentVolumeClaim) -> Iterator[CandidateStep]:
    """Propose a larger capacity for a PV that is too small, if its unit looks mistyped or the PVC selects the PV."""
    requested = requested_storage(claim)
    path = ("spec", "capacity", "storage")
    note = "Kubernetes does not check the size of the disk."
    if size := _size_in_intended_unit(volume, requested.value()):
        text = f"If the disk of PV {volume.name} really has {size}, correct the PV's capacity"
        yield _patch_volume(volume, text, replace_op(size, *path), note)
    elif claim.spec.selector:
        text = (
            f"If the disk of PV {volume.name} has {requested}, or once you have enlarged it, raise the PV's capacity"
        )
        # The cost ranks this candidate after shrinking the PVC, which takes less work than enlarging a disk.
        yield _patch_volume(volume, text, replace_op(str(requested), *path), note, cost_factor=1.1)


def is_oversized_for(claim: PersistentVolumeClaim, volume: PersistentVolume) -> bool:
    """Return whether the PVC's size is the likely mistake, rather than the size of the free PV that it selects.

    That is so if only the size differs, the PVC asks for over twice as much, and no mistyped unit explains the gap.
    """
    requested_bytes = requested_storage(claim).value()
    return (
        claim.spec.selector is not None
        and volume.spec.claim_ref is None
        and [field for _, field in unfit_fields(volume, claim)] == ["resources.requests.storage"]
        and requested_bytes > _MAX_GROWTH * volume_capacity(volume).value()
        and not _size_in_intended_unit(volume, requested_bytes)
    )


def _size_in_intended_unit(volume: PersistentVolume, requested_bytes: int) -> str:
    """Return the capacity that the PV's author probably meant, or "" if the unit does not look mistyped.

    For a request of 150Gi, a PV of `200Mi` gives `200Gi`. The PV must be at least ten times too small: `200G` for a
    request of 200Gi is more likely the true size of the disk.
    """
    capacity = volume_capacity(volume)
    number = str(capacity).rstrip(ascii_letters)
    if not number.isdecimal() or capacity.value() * _MAX_OVERSIZE > requested_bytes:
        return ""
    sizes = (number + unit for unit in ("Mi", "Gi", "Ti"))
    max_bytes = _MAX_OVERSIZE * requested_bytes
    return next((size for size in sizes if requested_bytes <= parse_quantity(size).value() <= max_bytes), "")


def _correct_affinity_key(volume: PersistentVolume, nodes: Sequence[Node]) -> Iterator[CandidateStep]:
    """Propose the hostname label as the key of a nodeAffinity expression that matches no node but lists hostnames."""
    required = volume.spec.node_affinity.required if volume.spec.node_affinity else None
    for term_index, term in enumerate(required.node_selector_terms if required else ()):
        for index, expression in enumerate(term.match_expressions):
            if expression.operator != "In" or any(
                node.metadata.labels.get(expression.key) in expression.values for node in nodes
            ):
                continue
            if any(node.metadata.labels.get(HOSTNAME) in expression.values for node in nodes):
                text = (
                    f"If the disk of PV {volume.name} is on node {alternatives(expression.values)}, "
                    f"change the key of its nodeAffinity to {HOSTNAME}"
                )
                term_path = ("spec", "nodeAffinity", "required", "nodeSelectorTerms", term_index)
                operation = replace_op(HOSTNAME, *term_path, "matchExpressions", index, "key")
                yield _patch_volume(volume, text, operation, _RECREATION_NOTE)


def _move_off_control_plane(context: FixContext, volume: PersistentVolume) -> Iterator[CandidateStep]:
    """Propose a worker for a PV that is not created yet, and whose nodeAffinity names only a control plane node."""
    required = volume.spec.node_affinity.required if volume.spec.node_affinity else None
    if not (required and required.node_selector_terms and volume.metadata.is_handwritten):
        return
    control_plane = {node.metadata.labels.get(HOSTNAME) for node in context.nodes if is_control_plane(node)}
    row_of = context.cluster.nodes.row_of
    rejections = context.rejected_by_plugin.values()
    nearest_first = sorted(context.own.nodes, key=lambda node: sum(mask[row_of[node.name]] for mask in rejections))
    hostnames = (node.metadata.labels.get(HOSTNAME) for node in nearest_first)
    workers = [hostname for hostname in hostnames if hostname and hostname not in control_plane]
    for index, expression in enumerate(required.node_selector_terms[0].match_expressions):
        if (expression.key, expression.operator) == (HOSTNAME, "In") and control_plane.issuperset(expression.values):
            path = ("spec", "nodeAffinity", "required", "nodeSelectorTerms", 0, "matchExpressions", index, "values")
            for worker in workers[:1]:
                text = f"If the disk of PV {volume.name} can be on {worker}, name that node in its nodeAffinity"
                note = f"Any data on {alternatives(expression.values)} stays there."
                yield _patch_volume(volume, text, replace_op([worker], *path), note)


def _patch_volume(
    volume: PersistentVolume, text: str, operation: Operation, consequence: str = "", cost_factor: float = 0.8
) -> CandidateStep:
    """Return the candidate that applies one JSON Patch operation to a PV."""
    edit = ObjectPatch(Reference("PersistentVolume", "", volume.name), (operation,))
    return CandidateStep(FixKind.CLAIM, text, (edit,), consequence=consequence, cost_factor=cost_factor)
