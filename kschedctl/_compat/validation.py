"""The first release's validators, which took a path and a typed value. They apply the rules of 1.36, its newest."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import chain
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.admission.context import AdmissionContext
from kschedctl.admission.feature_gates import AdmissionGates
from kschedctl.admission.rejection import FieldProblem
from kschedctl.admission.validation import affinity as _affinity
from kschedctl.admission.validation import labels as _labels
from kschedctl.admission.validation import resource_claims, topology_spread
from kschedctl.admission.validation import resources as _resources
from kschedctl.admission.validation import tolerations as _tolerations
from kschedctl.admission.validation.document import pod_document
from kschedctl.admission.validation.field import Field, Problems
from kschedctl.admission.validation.metadata import validate_object_name, validate_shared_metadata
from kschedctl.admission.validation.pod_spec import validate_pod
from kschedctl.apiserver.pod_requests import admit_in_context
from kschedctl.objects.constraints import Affinity, Toleration, TopologySpreadConstraint
from kschedctl.objects.containers import ResourceRequirements
from kschedctl.objects.meta import KubeObject, LabelSelector, ObjectMeta, ResourceList
from kschedctl.objects.pod import PodResourceClaim, PodSpec
from kschedctl.objects.pod_volumes import Volume
from kschedctl.scheduler.framework.versions import feature_gates, parse_version

_VERSION: Final = parse_version("1.36")
_GATES: Final = AdmissionGates.from_gates(feature_gates(_VERSION).enabled, _VERSION.facts.admission)


def admission_gates(
    pod_level_resources: bool = True,
    toleration_comparison_operators: bool = False,
    user_namespaces_host_network: bool = False,
    merge_spread_selectors: bool = True,
) -> AdmissionGates:
    """Change four of the default gates."""
    return msgspec.structs.replace(
        _GATES,
        pod_level_resources=pod_level_resources,
        toleration_comparison_operators=toleration_comparison_operators,
        user_namespaces_host_network=user_namespaces_host_network,
        merge_spread_selectors=merge_spread_selectors,
    )


def admission_context(
    priority_classes: Any = (),
    default_priority_class: Any = None,
    runtime_classes: Any = (),
    limit_ranges: Any = (),
    gates: AdmissionGates = _GATES,
) -> AdmissionContext:
    """Build a context from its fields in their first order."""
    return AdmissionContext(
        gates, dict(priority_classes), default_priority_class, dict(runtime_classes), dict(limit_ranges)
    )


def context_of(cls: type[AdmissionContext], *, gates: None = None, **objects: Any) -> AdmissionContext:
    """Build a context with the default gates."""
    return cls.of(_GATES, **objects)


def _field(path: str, value: object) -> Field:
    return Field(path, msgspec.to_builtins(value))


def invalid(path: str, value: object, detail: str) -> FieldProblem:
    """Report an invalid value."""
    return Field(path, value).invalid(detail)


def invalid_each(path: str, value: str, details: Iterable[str]) -> Problems:
    """Report each problem of a value."""
    return Field(path, value).invalid_each(details)


def unsupported(path: str, value: str, supported: Sequence[str]) -> FieldProblem:
    """Report an unsupported value."""
    return Field(path, value).unsupported(supported)


def required(path: str, detail: str = "") -> FieldProblem:
    """Report a missing value."""
    return Field(path).required(detail)


def forbidden(path: str, detail: str) -> FieldProblem:
    """Report a forbidden field."""
    return Field(path).forbidden(detail)


def duplicate(path: str, value: str) -> FieldProblem:
    """Report a duplicate value."""
    return Field(path, value).duplicate()


def not_found(path: str, value: str, detail: str) -> FieldProblem:
    """Report a reference that does not resolve."""
    return Field(path, value).not_found(detail)


def validate_label_key(path: str, key: str) -> Problems:
    """Validate a label key."""
    return _labels.label_key_errors(Field(path, key), _GATES)


def validate_label_values(path: str, values: Sequence[str]) -> Problems:
    """Validate label values."""
    return (problem for value in _field(path, values).items for problem in _labels.validate_label_value(value, _GATES))


def validate_labels(path: str, labels: Mapping[str, str]) -> Problems:
    """Validate labels."""
    return _labels.validate_labels(Field(path, dict(labels)), _GATES)


def validate_label_selector(path: str, selector: LabelSelector | None) -> Problems:
    """Validate a label selector."""
    return _labels.validate_label_selector(_field(path, selector), _GATES)


def validate_value_count(path: str, requirement: KubeObject, *, ordered: bool = False) -> Problems:
    """Validate the number of values for an operator."""
    return _labels.validate_value_count(_field(path, requirement), ordered=ordered)


def validate_affinity(path: str, affinity: Affinity | None) -> Problems:
    """Validate node and pod affinity."""
    return _affinity.validate_affinity(_field(path, affinity), _GATES)


def validate_resource_claims(path: str, claims: Sequence[PodResourceClaim]) -> Problems:
    """Validate a pod's ResourceClaim references."""
    return resource_claims.validate_resource_claims(_field(path, claims), Field(""))


def validate_container_resources(path: str, resources: ResourceRequirements, pod_claims: Collection[str]) -> Problems:
    """Validate a container's resources."""
    return _resources.validate_container_resources(_field(path, resources), pod_claims, _GATES)


def validate_overhead(path: str, overhead: ResourceList) -> Problems:
    """Validate a pod's overhead."""
    return _resources.validate_overhead(_field(path, overhead), _GATES)


def validate_pod_resources(path: str, spec: PodSpec) -> Problems:
    """Validate pod-level resources."""
    if spec.resources is not None:
        yield from _resources.validate_pod_resources(
            _field(path, spec.resources), spec, {claim.name for claim in spec.resource_claims}, _GATES
        )


def validate_tolerations(path: str, tolerations: Sequence[Toleration], *, ordered: bool) -> Problems:
    """Validate tolerations."""
    gates = replace(_GATES, toleration_comparison_operators=ordered)
    return _tolerations.validate_tolerations(_field(path, tolerations), gates)


def validate_spread_constraints(path: str, constraints: Sequence[TopologySpreadConstraint]) -> Problems:
    """Validate topology spread constraints."""
    return topology_spread.validate_spread_constraints(_field(path, constraints), _GATES)


def validate_metadata(metadata: ObjectMeta) -> Problems:
    """Validate a pod's metadata."""
    field = _field("metadata", metadata)
    return chain(validate_object_name(field), validate_shared_metadata(field, _GATES))


def validate_pod_spec(spec: PodSpec, gates: AdmissionGates) -> Problems:
    """Validate a pod spec."""
    return validate_pod(pod_document(ObjectMeta(name="pod"), spec, gates), spec, gates)


def validate_containers(spec: PodSpec) -> Problems:
    """Validate containers and init containers."""
    paths = ("spec.containers", "spec.initContainers")
    return (problem for problem in validate_pod_spec(spec, _GATES) if problem.path.startswith(paths))


def validate_volumes(path: str, volumes: Sequence[Volume]) -> Problems:
    """Validate volumes."""
    for problem in validate_pod_spec(PodSpec(volumes=tuple(volumes)), _GATES):
        if problem.path.startswith("spec.volumes"):
            yield replace(problem, path=path + problem.path.removeprefix("spec.volumes"))


admit_candidate = admit_in_context
