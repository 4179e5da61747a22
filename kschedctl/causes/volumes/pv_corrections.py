"""Correct the one field in which a free PV differs from a PVC.

A PV only describes its disk, and Kubernetes does not check that description. So each step opens with its condition.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from string import ascii_letters
from typing import Final

from kschedctl.causes.naming import alternatives
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import ObjectPatch, Reference
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.json_patch import Operation, remove_op, replace_op
from kschedctl.objects.node import Node
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.volumes.claims import claim_class_name, requested_storage, volume_capacity
from kschedctl.scheduler.volumes.near_misses import static_volumes, unfit_fields

_MAX_VOLUMES: Final = 5
_MAX_OVERSIZE: Final = 10
"""How many times larger than its PVC a PV plausibly is."""
_MAX_GROWTH: Final = 2
"""By what factor a disk is plausibly enlarged for its PVC."""
_RECREATION: Final = "That recreates the PV with reclaim policy Retain."


def pv_corrections(context: FixContext, claim: PersistentVolumeClaim) -> Iterator[CandidateStep]:
    """Yield the corrections. Those that could harm data need a PVC that selects the PV by label."""
    objects = context.cluster.objects
    for volume in static_volumes(claim_class_name(claim), objects)[:_MAX_VOLUMES]:
        fields = [field for _, field in unfit_fields(volume, claim)]
        if holder := volume.spec.claim_ref:
            was_bound = holder.uid or volume.status.phase != "Available"
            is_stale = not was_bound and objects.find(PersistentVolumeClaim, holder.name, holder.namespace) is None
            if is_stale and claim.spec.selector and not fields:
                text = (
                    f"If PV {volume.name} is no longer meant for {holder.namespace}/{holder.name}, clear its claimRef"
                )
                note = f"That PVC was not found. PVC {claim.name} then gets any data on the disk."
                yield _step(volume, text, remove_op("spec", "claimRef"), note)
        elif not fields:
            yield from _correct_affinity_key(volume, context.cluster.nodes.objects)
        elif fields == ["resources.requests.storage"]:
            yield from _correct_capacity(volume, claim)
        elif fields == ["accessModes"] and claim.spec.selector and claim.spec.access_modes == ("ReadWriteOnce",):
            text = f"If the pods of one node may write to PV {volume.name}, set its accessModes to ReadWriteOnce"
            yield _step(volume, text, replace_op(["ReadWriteOnce"], "spec", "accessModes"))
        elif fields == ["volumeMode"] and claim.spec.selector and volume.spec.volume_mode == "Block":
            text = f"If the disk of PV {volume.name} has a file system or may be erased, set volumeMode: Filesystem"
            note = f"{_RECREATION} A disk without a file system gets formatted."
            yield _step(volume, text, replace_op("Filesystem", "spec", "volumeMode"), note)


def _correct_capacity(volume: PersistentVolume, claim: PersistentVolumeClaim) -> Iterator[CandidateStep]:
    requested = requested_storage(claim)
    path = ("spec", "capacity", "storage")
    note = "Kubernetes does not check the size of the disk."
    if size := _size_in_intended_unit(volume, requested.value()):
        text = f"If the disk of PV {volume.name} really has {size}, correct the PV's capacity"
        yield _step(volume, text, replace_op(size, *path), note)
    elif claim.spec.selector:
        text = (
            f"If the disk of PV {volume.name} has {requested}, or once you have enlarged it, raise the PV's capacity"
        )
        # A slightly smaller request takes less work.
        yield _step(volume, text, replace_op(str(requested), *path), note, cost_factor=1.1)


def is_oversized_for(claim: PersistentVolumeClaim, volume: PersistentVolume) -> bool:
    """Return whether a PVC asks for several times the size of a free PV that it selects, and that has no unit slip."""
    requested_bytes = requested_storage(claim).value()
    return (
        claim.spec.selector is not None
        and volume.spec.claim_ref is None
        and [field for _, field in unfit_fields(volume, claim)] == ["resources.requests.storage"]
        and requested_bytes > _MAX_GROWTH * volume_capacity(volume).value()
        and not _size_in_intended_unit(volume, requested_bytes)
    )


def _size_in_intended_unit(volume: PersistentVolume, requested_bytes: int) -> str:
    """Return `200Gi` for `200Mi` if that suits the request. `200G` is more likely the true size of a disk."""
    capacity = volume_capacity(volume)
    number = str(capacity).rstrip(ascii_letters)
    if not number.isdecimal() or capacity.value() * _MAX_OVERSIZE > requested_bytes:
        return ""
    sizes = (number + unit for unit in ("Mi", "Gi", "Ti"))
    max_bytes = _MAX_OVERSIZE * requested_bytes
    return next((size for size in sizes if requested_bytes <= parse_quantity(size).value() <= max_bytes), "")


def _correct_affinity_key(volume: PersistentVolume, nodes: Sequence[Node]) -> Iterator[CandidateStep]:
    """Use the hostname label if a nodeAffinity has hostnames as the values of another one."""
    required = volume.spec.node_affinity.required if volume.spec.node_affinity else None
    for term_index, term in enumerate(required.node_selector_terms if required else ()):
        for index, rule in enumerate(term.match_expressions):
            if rule.operator != "In" or any(node.metadata.labels.get(rule.key) in rule.values for node in nodes):
                continue
            if any(node.metadata.labels.get(HOSTNAME) in rule.values for node in nodes):
                text = (
                    f"If the disk of PV {volume.name} is on node {alternatives(rule.values)}, "
                    f"change the key of its nodeAffinity to {HOSTNAME}"
                )
                term_path = ("spec", "nodeAffinity", "required", "nodeSelectorTerms", term_index)
                operation = replace_op(HOSTNAME, *term_path, "matchExpressions", index, "key")
                yield _step(volume, text, operation, _RECREATION)


def _step(
    volume: PersistentVolume, text: str, operation: Operation, consequence: str = "", cost_factor: float = 0.8
) -> CandidateStep:
    edit = ObjectPatch(Reference("PersistentVolume", "", volume.name), (operation,))
    return CandidateStep(FixKind.CLAIM, text, (edit,), consequence=consequence, cost_factor=cost_factor)
