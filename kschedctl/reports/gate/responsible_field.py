"""Find the manifest field that keeps a pod pending, and the detail to print with it."""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.causes.reasons import main_reason
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.pod_spec_fields import responsible_spec_field
from kschedctl.reports.simulate.build import group_cause
from kschedctl.reports.simulate.pending_inspection import Inspection
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.sources.operators.embedded_template import embedded_template_path, written_pod_field
from kschedctl.sources.parsing.line_map import FieldPath

_PATH_SEGMENT: Final = re.compile(r"\.(\w+)|\[(\d+)\]")


class ManifestField(Struct, frozen=True):
    """A field path within one object of the manifests."""

    key: WorkloadKey
    field: FieldPath


def diagnosis_lines(tracked_pod: TrackedPod) -> list[str]:
    """Return the numbers and objects that `explain` adds to the event, one fact in each entry."""
    inspection = tracked_pod.inspected
    if not isinstance(inspection, Explanation | Inspection):
        return []
    cause = group_cause(tracked_pod, ())
    if cause is None or (inspection.advice is not None and not (cause.decisive or cause.object)):
        return [inspection.advice] if inspection.advice else []
    refusals = () if cause.code == "NodePool" or cause.has_fact("NoScaleUp") else tracked_pod.no_scale_up_reasons[:3]
    return [*cause.lines(), *(f"no scale-up: {refusal}" for refusal in refusals)]


def responsible_field(tracked_pod: TrackedPod, manifest_set: ManifestSet) -> ManifestField:
    """Return the field behind the pod's root cause."""
    embedded_template = manifest_set.embedded_template_for(tracked_pod.pod)
    embedded_path = None if embedded_template is None else embedded_template_path(embedded_template)
    spec_path = (*(template_path(tracked_pod.workload.kind) if embedded_path is None else embedded_path), "spec")
    field_path: FieldPath = ()
    match tracked_pod.outcome:
        case Outcome.INVALID:
            field_path = (
                _split_field_path(tracked_pod.invalid_field) if tracked_pod.invalid_field.startswith("spec") else ()
            )
        case Outcome.GATED:
            field_path = ("schedulingGates",)
        case _ if tracked_pod.kubelet_rejection is not None:
            field_path = ("nodeName",)
        case _ if isinstance(tracked_pod.inspected, Explanation | Inspection) and tracked_pod.inspected.reasons:
            cause = main_reason(tracked_pod.inspected.reasons).cause
            field_path = responsible_spec_field(cause, tracked_pod.pod)
            if field_path[:1] == ("volumes",) and (
                claim_field := _storage_class_field(cause.name, tracked_pod, manifest_set, spec_path)
            ):
                return claim_field
    written_path = written_pod_field(embedded_template, ("spec", *field_path)) if embedded_template else None
    return ManifestField(tracked_pod.workload, written_path or (*spec_path, *field_path))


def _split_field_path(path: str) -> FieldPath:
    """Split `.containers[0].name` into keys and indexes."""
    return tuple(segment_match[1] or int(segment_match[2]) for segment_match in _PATH_SEGMENT.finditer(path))


def _storage_class_field(
    claim_name: str, tracked_pod: TrackedPod, manifest_set: ManifestSet, spec_path: FieldPath
) -> ManifestField | None:
    """Find `storageClassName` of the named PVC (or else the pod's first), if the manifests define it."""
    claim_use = next(
        (claim_use for claim_use in claim_uses(tracked_pod.pod) if claim_name in ("", claim_use.key.name)), None
    )
    if claim_use is None:
        return None
    workload = tracked_pod.workload
    storage_class = ("spec", "storageClassName")
    for manifest_object in manifest_set.objects:
        match manifest_object:
            case PersistentVolumeClaim() if (manifest_object.namespace, manifest_object.name) == claim_use.key:
                return ManifestField(WorkloadKey("PersistentVolumeClaim", *claim_use.key), storage_class)
            case StatefulSet() if (manifest_object.namespace, manifest_object.name) == (
                workload.namespace,
                workload.name,
            ):
                for index, template in enumerate(manifest_object.spec.volume_claim_templates):
                    if template.name == claim_use.volume:
                        return ManifestField(workload, ("spec", "volumeClaimTemplates", index, *storage_class))
    if not claim_use.ephemeral:
        return None
    index = [volume.name for volume in tracked_pod.pod.spec.volumes].index(claim_use.volume)
    return ManifestField(workload, (*spec_path, "volumes", index, "ephemeral", "volumeClaimTemplate", *storage_class))
