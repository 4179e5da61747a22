"""A pod spec paired with its source document.

`PodSpec` declares only the fields that scheduling reads. Validation needs all fields, but runs only on new
pods, so only those keep their full document.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeVar

from msgspec.structs import astuple, replace

from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod, PodSpec, PodTemplateSpec

_T = TypeVar("_T", bound=TopLevel)


class ManifestPodSpec(PodSpec, frozen=True):
    """A pod spec with its source document."""

    written: dict[str, Any] = {}
    """The pod or template as JSON-like data with `metadata` and `spec`. Do not modify it; parts are shared."""


def without_manifest(spec: PodSpec) -> PodSpec:
    """Return the spec without the document: the fields that scheduling reads."""
    if not isinstance(spec, ManifestPodSpec):
        return spec
    return PodSpec(*astuple(spec)[:-1])


def with_manifest(obj: _T, raw_manifest: Mapping[str, Any]) -> _T:
    """Attach the source document to an object's pod spec or pod template, if it has one."""
    match obj:
        case Pod():
            return replace(obj, spec=_spec_with_manifest(obj.spec, raw_manifest))
        case Deployment() | StatefulSet() | DaemonSet() | ReplicaSet() | ReplicationController() | Job() if (
            obj.spec.template is not None
        ):
            template = _template_with_manifest(obj.spec.template, (raw_manifest.get("spec") or {}).get("template"))
            return replace(obj, spec=replace(obj.spec, template=template))
        case CronJob():
            job_template = obj.spec.job_template
            spec = ((raw_manifest.get("spec") or {}).get("jobTemplate") or {}).get("spec") or {}
            template = _template_with_manifest(job_template.spec.template, spec.get("template"))
            job_template = replace(job_template, spec=replace(job_template.spec, template=template))
            return replace(obj, spec=replace(obj.spec, job_template=job_template))
    return obj


def _template_with_manifest(template: PodTemplateSpec, raw_manifest: object) -> PodTemplateSpec:
    return (
        replace(template, spec=_spec_with_manifest(template.spec, raw_manifest))
        if isinstance(raw_manifest, Mapping)
        else template
    )


def _spec_with_manifest(spec: PodSpec, raw_manifest: Mapping[str, Any]) -> ManifestPodSpec:
    field_values: tuple[Any, ...] = (*astuple(without_manifest(spec)), dict(raw_manifest))
    return ManifestPodSpec(*field_values)
