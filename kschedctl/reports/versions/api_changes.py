"""Find the API versions and fields in manifests that a Kubernetes version rejects or drops."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kschedctl.admission.feature_gates import AdmissionGates
from kschedctl.admission.validation.disabled_fields import dropped_fields
from kschedctl.objects.apps import (
    CronJob,
    DaemonSet,
    Deployment,
    Job,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
)
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.reports.versions.model import ApiChange
from kschedctl.scheduler.framework.versions import FeatureGates
from kschedctl.scheduler.framework.versions.served_apis import unserved_api_error

_MAX_NAMES = 4


def api_changes(objects: Sequence[TopLevel], gates_by_version: Sequence[FeatureGates]) -> list[ApiChange]:
    """Return the API problems that differ between two versions, given the feature gates of `gates_by_version`."""
    problems_by_version = [list(_rejected_or_dropped(objects, gates)) for gates in gates_by_version]
    return [
        ApiChange(version=str(gates.version), text=text)
        for gates, problems, other_problems in zip(
            gates_by_version, problems_by_version, reversed(problems_by_version), strict=True
        )
        for text in problems
        if text not in other_problems
    ]


def _rejected_or_dropped(objects: Sequence[TopLevel], gates: FeatureGates) -> Iterator[str]:
    admission_gates = AdmissionGates.from_gates(gates.enabled, gates.version.facts.admission)
    for obj in objects:
        kind = KIND_BY_TYPE[type(obj)]
        name = f"{kind.kind} {obj.full_name if kind.namespaced else obj.name}"
        if text := unserved_api_error(kind.kind, obj.api_version, gates.version):
            yield f"{name}: {text}"
        fields = dropped_fields(_raw_pod_spec(obj), admission_gates)
        if fields:
            yield f"{name}: {format_names(fields, _MAX_NAMES)} {'is' if len(fields) == 1 else 'are'} dropped"


def _raw_pod_spec(obj: TopLevel) -> dict[str, Any]:
    """Return an object's pod spec as written, or an empty dict if it has none."""
    spec: PodSpec | None = None
    match obj:
        case Pod():
            spec = obj.spec
        case CronJob():
            spec = obj.spec.job_template.spec.template.spec
        case Deployment() | StatefulSet() | DaemonSet() | ReplicaSet() | ReplicationController() | Job():
            spec = None if obj.spec.template is None else obj.spec.template.spec
        case _:
            pass
    raw_spec = spec.written.get("spec") if isinstance(spec, ManifestPodSpec) else None
    return dict(raw_spec) if isinstance(raw_spec, Mapping) else {}
