"""Find the manifest field that keeps a pod pending, and the detail to print with it."""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct

from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.reports.explain.fields import spec_field
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.reasons import eligible_first
from kschedctl.reports.simulate.inspection import Inspection
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.task import Task
from kschedctl.sources.held_template import held_at
from kschedctl.sources.lines import FieldPath
from kschedctl.volumes.claims import claim_uses
from kschedctl.whatif.manifests import Release
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.template import template_path

_REASONS: Final = 3
_STEP: Final = re.compile(r"\.(\w+)|\[(\d+)\]")


class Deciding(Struct, frozen=True):
    """A field path within one object of the manifests."""

    key: WorkloadKey
    field: FieldPath


def told(task: Task) -> str:
    """Return the numbers and objects that `explain` adds to the event, or an empty string."""
    found = task.inspected
    if not isinstance(found, Explanation | Inspection):
        return ""
    if found.advice is not None:
        return found.advice
    texts = [group.text for group in eligible_first(found.reasons) if group.text != group.reason]
    more = len(texts) - _REASONS
    return "; ".join(texts[:_REASONS]) + (f" and {more} more" if more > 0 else "")


def deciding_field(task: Task, release: Release) -> Deciding:
    """Return the field behind the reason that rejects the most nodes."""
    made = release.template_of(task.pod)
    held = None if made is None else held_at(made)
    spec = (*(template_path(task.workload.kind) if held is None else held), "spec")
    field: FieldPath = ()
    match task.outcome:
        case Outcome.INVALID:
            field = _steps(task.invalid_field) if task.invalid_field.startswith("spec") else ()
        case Outcome.GATED:
            field = ("schedulingGates",)
        case _ if task.refusal is not None:
            field = ("nodeName",)
        case _ if isinstance(task.inspected, Explanation | Inspection) and task.inspected.reasons:
            cause = task.inspected.reasons[0].cause
            field = spec_field(cause, task.pod)
            if field[:1] == ("volumes",) and (claim := _claim_field(cause.name, task, release, spec)):
                return claim
    return Deciding(task.workload, (*spec, *field))


def _steps(path: str) -> FieldPath:
    """Split `.containers[0].name` into keys and indexes."""
    return tuple(match[1] or int(match[2]) for match in _STEP.finditer(path))


def _claim_field(name: str, task: Task, release: Release, spec: FieldPath) -> Deciding | None:
    """Find `storageClassName` of the named PVC (or else the pod's first), if the manifests define it."""
    use = next((use for use in claim_uses(task.pod) if name in ("", use.key.name)), None)
    if use is None:
        return None
    workload, storage_class = task.workload, ("spec", "storageClassName")
    for obj in release.objects:
        match obj:
            case PersistentVolumeClaim() if (obj.namespace, obj.name) == use.key:
                return Deciding(WorkloadKey("PersistentVolumeClaim", *use.key), storage_class)
            case StatefulSet() if (obj.namespace, obj.name) == (workload.namespace, workload.name):
                for index, template in enumerate(obj.spec.volume_claim_templates):
                    if template.name == use.volume:
                        return Deciding(workload, ("spec", "volumeClaimTemplates", index, *storage_class))
    if not use.ephemeral:
        return None
    index = [volume.name for volume in task.pod.spec.volumes].index(use.volume)
    return Deciding(workload, (*spec, "volumes", index, "ephemeral", "volumeClaimTemplate", *storage_class))
