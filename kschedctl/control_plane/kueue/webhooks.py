"""The updates that Kueue's validating webhooks refuse (`ValidateUpdate` of its Job, Deployment and StatefulSet)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.objects.apps import Deployment, Job, StatefulSet
from kschedctl.objects.containers import Container, ResourceRequirements
from kschedctl.objects.digests.template_digest import canonical_spec
from kschedctl.objects.kueue import PRIORITY_CLASS_LABEL, QUEUE_LABEL, is_queued
from kschedctl.objects.pod import PodSpec

_SHAPE_FIELDS: Final = (
    *("containers", "initContainers", "resources", "resourceClaims", "runtimeClassName"),
    *("nodeSelector", "affinity", "tolerations", "topologySpreadConstraints"),
)


def webhook_problems(
    old: Job | Deployment | StatefulSet, new: Job | Deployment | StatefulSet, *, has_ready_pod: bool
) -> Iterator[FieldProblem]:
    """Say why Kueue refuses an update. A field that the manifest omits is no change."""
    old_labels = old.metadata.labels
    new_labels = new.metadata.labels
    is_running = has_ready_pod
    if isinstance(old, Job) and isinstance(new, Job):
        is_running = not (old.spec.suspend if new.spec.suspend is None else new.spec.suspend)
    if is_running and is_queued(new) and new_labels[QUEUE_LABEL] != old_labels.get(QUEUE_LABEL):
        queue = old_labels.get(QUEUE_LABEL)
        step = f'Restore the label value "{queue}"' if queue else "Remove that label"
        yield _immutable(f"metadata.labels[{QUEUE_LABEL}]", "Kueue lets it change only while no pod runs", step)
    if is_running and new_labels.get(PRIORITY_CLASS_LABEL) and not old_labels.get(PRIORITY_CLASS_LABEL):
        yield _immutable(
            f"metadata.labels[{PRIORITY_CLASS_LABEL}]",
            "Kueue lets you add it only while no pod runs",
            "Remove that label",
        )
    if not (isinstance(old, StatefulSet) and isinstance(new, StatefulSet) and (is_queued(old) or is_queued(new))):
        return
    old_replicas = 1 if old.spec.replicas is None else old.spec.replicas
    if old_replicas and new.spec.replicas not in (None, 0, old_replicas):
        yield _immutable(
            "spec.replicas",
            "Kueue lets a queued StatefulSet scale only to or from 0",
            f"Restore replicas: {old_replicas}",
        )
    shapes = _shape(old.spec.template.spec), _shape(new.spec.template.spec)
    for name, json_name in zip(PodSpec.__struct_fields__, PodSpec.__struct_encode_fields__, strict=True):
        if json_name in _SHAPE_FIELDS and getattr(shapes[1], name):
            old_part, new_part = (canonical_spec(PodSpec(**{name: getattr(shape, name)})) for shape in shapes)
            if old_part != new_part:
                hint = "Kueue freezes the requests, ports and placement of a queued StatefulSet's pods"
                yield _immutable(f"spec.template.spec.{json_name}", hint, f"Restore the live {json_name}")


def _immutable(path: str, rule: str, step: str) -> FieldProblem:
    return FieldProblem(path, "Invalid value: field is immutable", step, origin=rule)


def _shape(spec: PodSpec) -> PodSpec:
    """Keep only the requests and ports of the containers, as `SpecShape` does."""
    spec = replace(spec, resources=spec.resources and ResourceRequirements(spec.resources.requests))
    return spec.map_containers(
        lambda container: Container(
            resources=ResourceRequirements(container.resources.requests), ports=container.ports
        )
    )
