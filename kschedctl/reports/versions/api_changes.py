"""Find the API versions and fields in manifests that a Kubernetes version rejects or drops."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.disabled_fields import dropped_fields
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates
from kschedctl.control_plane.scheduler.framework.versions.served_apis import unserved_api_error
from kschedctl.control_plane.workloads.workload import WORKLOAD_TYPES, pod_template
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names
from kschedctl.reports.versions.model import ApiChange

_MAX_NAMES = 4


def api_changes(objects: Sequence[TopLevel], gates_by_version: Sequence[FeatureGates]) -> list[ApiChange]:
    """Return the API problems that differ between two versions, given the feature gates of `gates_by_version`."""
    problems_by_version = [list(_rejected_or_dropped(objects, gates)) for gates in gates_by_version]
    return [
        ApiChange(version=str(gates.version), text=problem_text)
        for gates, problems, other_problems in zip(
            gates_by_version, problems_by_version, reversed(problems_by_version), strict=True
        )
        for problem_text in problems
        if problem_text not in other_problems
    ]


def _rejected_or_dropped(objects: Sequence[TopLevel], gates: FeatureGates) -> Iterator[str]:
    admission_gates = AdmissionGates.from_gates(gates.enabled, gates.version.facts.admission)
    for api_object in objects:
        kind = KIND_BY_TYPE[type(api_object)]
        object_title = f"{kind.kind} {api_object.full_name if kind.namespaced else api_object.name}"
        if problem_text := unserved_api_error(kind.kind, api_object.api_version, gates.version):
            yield f"{object_title}: {problem_text}"
        if paths := dropped_fields(_raw_pod_spec(api_object), admission_gates):
            yield f"{object_title}: {format_names(paths, _MAX_NAMES)} {'is' if len(paths) == 1 else 'are'} dropped"


def _raw_pod_spec(api_object: TopLevel) -> dict[str, Any]:
    """Return an object's pod spec as written, or an empty dict if it has none."""
    if not isinstance(api_object, (Pod, *WORKLOAD_TYPES)):
        return {}
    spec = api_object.spec if isinstance(api_object, Pod) else pod_template(api_object).spec
    raw_spec = spec.written.get("spec") if isinstance(spec, ManifestPodSpec) else None
    return dict(raw_spec) if isinstance(raw_spec, Mapping) else {}
