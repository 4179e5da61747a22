"""Check the data source and the VolumeAttributesClass of a new PVC, as external-provisioner does."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.storage import PersistentVolumeClaim, VolumeAttributesClass

_SNAPSHOT_GROUP: Final = "snapshot.storage.k8s.io"


def reference_flaw(claim: PersistentVolumeClaim, driver: str, created: CreatedPods) -> Wording | None:
    """Say why the provisioner of `driver` creates no volume for a PVC, if the input shows a reason."""
    source = claim.spec.data_source
    if source is not None and source.restored_name:
        is_clone = source.kind == "PersistentVolumeClaim"
        if flaw := (_clone_flaw if is_clone else _restore_flaw)(claim, source.name, created):
            verb, kind = ("clones", "PVC") if is_clone else ("restores", source.kind)
            step = f"Set its dataSource to an existing {kind} of its namespace, and request at least that size"
            return Wording(f"PVC {claim.full_name} {verb} {kind} {source.name}, {flaw}", (), step)
    if (name := claim.spec.volume_attributes_class_name) and (flaw := _class_flaw(name, driver, created)):
        step = f"Set volumeAttributesClassName to an existing class for {driver}"
        return Wording(f"PVC {claim.full_name} names VolumeAttributesClass {name}, {flaw}", (), step)
    return None


def _clone_flaw(claim: PersistentVolumeClaim, name: str, created: CreatedPods) -> str:
    source = created.session.cluster.objects.find(PersistentVolumeClaim, name, claim.namespace)
    return "which was not found" if source is None else _size_flaw(claim, _size_of(source))


def _restore_flaw(claim: PersistentVolumeClaim, name: str, created: CreatedPods) -> str:
    """Only an export has VolumeSnapshots. One of the namespace shows that they were listed."""
    inputs = created.session.admission_inputs
    if any(Field("", skipped.data).at("metadata.name").text == name for skipped in inputs.release.skipped_objects):
        return ""  # the release creates it, or a resource that may
    exported = (Field("", each) for each in inputs.cluster.exported.of_kind(_SNAPSHOT_GROUP, "VolumeSnapshot"))
    snapshots = {
        each.at("metadata.name").text: each
        for each in exported
        if each.at("metadata.namespace").text == claim.namespace
    }
    if name not in snapshots:
        return "which was not found" if snapshots else ""
    status = snapshots[name]["status"]
    if status["error"].is_set and not status["readyToUse"].is_true:
        return "which has failed"
    with suppress(ValueError):
        return _size_flaw(claim, parse_quantity(status["restoreSize"].text or 0))
    return ""


def _class_flaw(name: str, driver: str, created: CreatedPods) -> str:
    cluster = created.cluster
    attributes_class = created.session.cluster.objects.find(VolumeAttributesClass, name)
    if attributes_class is None:
        is_unread = any(VolumeAttributesClass in kinds for kinds in (cluster.absent, cluster.gaps, cluster.unstored))
        return "" if is_unread else "which was not found"
    is_comparable = attributes_class.driver_name and not any(header.redacted for header in cluster.headers)
    return f"which is not for {driver}" if is_comparable and attributes_class.driver_name != driver else ""


def _size_flaw(claim: PersistentVolumeClaim, source_size: Quantity) -> str:
    return f"but requests less than its {source_size}" if _size_of(claim) < source_size else ""


def _size_of(claim: PersistentVolumeClaim) -> Quantity:
    return parse_quantity(claim.spec.resources.requests.get("storage", 0))
