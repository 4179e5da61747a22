"""Validation of an applied object against the live one: immutable fields and PVC expansion.

An apply leaves an omitted field as it is unless the same tool set it before, so an omitted field is never a change.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.admission.feature_gates import AdmissionGates
from kschedctl.admission.rejection import FieldProblem
from kschedctl.admission.validation.field import Field, Problems
from kschedctl.objects.apps import DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod_requests import parse_quantities
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass

_STATEFUL_SET_MESSAGE: Final = (
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', "
    "'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
)
_CLAIM_MESSAGE: Final = (
    "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims"
)
_UNEXPANDABLE_MESSAGE: Final = (
    "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize"
)


def update_problem(old_object: TopLevel, new_object: TopLevel) -> str:
    """Return the first reason why a manifest cannot be applied to an existing object, or "" if it can."""
    return str(next(update_problems(old_object, new_object), ""))


def update_problems(
    old_object: TopLevel, new_object: TopLevel, gates: AdmissionGates | None = None, *, is_complete: bool = False
) -> Problems:
    """Say why a manifest cannot be applied to an existing object.

    Args:
        old_object: The live object.
        new_object: The manifest.
        gates: Affects only the wording.
        is_complete: Whether a field that the live object lacks is known to be unset.
    """
    old_fields = _immutable_fields(old_object, is_complete=is_complete)
    for path, new_value in _immutable_fields(new_object, is_complete=False).items():
        if new_value is not None and old_fields.get(path) not in (None, new_value):
            problem, hint = _immutable_error(Field(path, new_value), new_object, gates), f"Restore the live {path}"
            yield replace(problem, hint="Give the Job a new name" if isinstance(new_object, Job) else hint)
    if isinstance(old_object, PersistentVolumeClaim) and isinstance(new_object, PersistentVolumeClaim):
        yield from _claim_size_problems(old_object, new_object)
    elif isinstance(old_object, Job) and isinstance(new_object, Job):
        yield from _completions_problems(old_object, new_object)


def _immutable_error(field: Field, obj: TopLevel, gates: AdmissionGates | None) -> FieldProblem:
    match obj:
        case StatefulSet() if not (gates and gates.facts.names_immutable_stateful_set_fields):
            return Field("spec").forbidden(_STATEFUL_SET_MESSAGE)
        case PersistentVolumeClaim():
            return Field("spec").forbidden(_CLAIM_MESSAGE)
        case PriorityClass() if field.path == "value":
            return field.forbidden("may not be changed in an update.")
        case StorageClass() if field.path == "provisioner":
            return field.forbidden("updates to provisioner are forbidden.")
    if isinstance(field.value, list):
        return FieldProblem(field.path, "Invalid value: field is immutable")
    return field.invalid_value(msgspec.to_builtins(field.value), "field is immutable")


def _claim_size_problems(old_claim: PersistentVolumeClaim, new_claim: PersistentVolumeClaim) -> Problems:
    old_size, new_size = _size(old_claim), _size(new_claim)
    if ZERO in (old_size, new_size) or old_size == new_size:
        return
    hint = f"Restore the live size, {old_size}"
    # A request that is still above the capacity only takes back a failed expansion.
    if old_size > new_size <= parse_quantity(old_claim.status.capacity.get("storage", str(old_size))):
        problem = Field("spec.resources.requests.storage").forbidden("field can not be less than status.capacity")
        yield replace(problem, hint=hint)
    elif old_claim.status.phase not in ("", "Bound"):
        yield replace(Field("spec").forbidden(_CLAIM_MESSAGE), hint=hint)


def expansion_problem(
    old_claim: PersistentVolumeClaim, new_claim: PersistentVolumeClaim, storage_class: StorageClass | None
) -> FieldProblem | None:
    """Follow the PersistentVolumeClaimResize admission plugin. `storage_class` is None if it is not known."""
    if not ZERO < _size(old_claim) < _size(new_claim):
        return None
    if storage_class is not None and not storage_class.allow_volume_expansion:
        hint = f"Set allowVolumeExpansion on StorageClass {storage_class.name}"
        return FieldProblem("", _UNEXPANDABLE_MESSAGE, hint)
    return FieldProblem("", _UNEXPANDABLE_MESSAGE) if old_claim.spec.storage_class_name == "" else None


def _size(claim: PersistentVolumeClaim) -> Quantity:
    return parse_quantity(claim.spec.resources.requests.get("storage", "0"))


def _completions_problems(old_job: Job, new_job: Job) -> Problems:
    old_spec, new_spec = old_job.spec, new_job.spec
    old_completions = 1 if old_spec.completions is None and old_spec.parallelism is None else old_spec.completions
    if new_spec.completions in (None, old_completions):
        return
    completions = Field("spec.completions", new_spec.completions)
    if old_spec.completion_mode != "Indexed":
        yield replace(completions.invalid("field is immutable"), hint="Give the Job a new name")
    elif completions.value not in (
        (1, old_spec.parallelism) if new_spec.parallelism is None else (new_spec.parallelism,)
    ):
        yield completions.invalid("can only be modified in tandem with spec.parallelism")


def _immutable_fields(obj: TopLevel, *, is_complete: bool) -> dict[str, object]:
    """Return comparable values by field path. None is a field that is omitted, or that may be set once."""

    def default(value: Any, default_value: object) -> object:
        if value in (None, ""):
            return default_value if is_complete else None
        return value

    match obj:
        case Deployment() | ReplicaSet() | DaemonSet():
            return {"spec.selector": obj.spec.selector}
        case StatefulSet() if obj.spec.selector is not None:
            return {
                "spec.selector": obj.spec.selector,
                "spec.serviceName": obj.spec.service_name or None,
                "spec.podManagementPolicy": default(obj.spec.pod_management_policy, "OrderedReady"),
                "spec.volumeClaimTemplates": list(map(_comparable_claim_template, obj.spec.volume_claim_templates)),
            }
        case Job():
            rules = obj.spec.pod_failure_policy and [
                (rule.action, [(condition.type, condition.status or "True") for condition in rule.on_pod_conditions])
                for rule in obj.spec.pod_failure_policy.rules
            ]
            return {
                "spec.completionMode": default(obj.spec.completion_mode, "NonIndexed"),
                "spec.podFailurePolicy": default(rules, []),
                "spec.backoffLimitPerIndex": default(obj.spec.backoff_limit_per_index, -1),
                "spec.managedBy": default(obj.spec.managed_by, ""),
            }
        case PersistentVolumeClaim():
            return {
                "spec.accessModes": obj.spec.access_modes or None,
                "spec.dataSource": default(obj.spec.data_source and obj.spec.data_source.restored_name, ""),
                "spec.selector": default(obj.spec.selector, ()),
                "spec.storageClassName": obj.spec.storage_class_name,
                "spec.volumeMode": default(obj.spec.volume_mode, "Filesystem"),
                "spec.volumeName": obj.spec.volume_name or None,
            }
        case StorageClass():
            return {"provisioner": obj.provisioner or None, "volumeBindingMode": obj.volume_binding_mode}
        case PriorityClass():
            return {"value": obj.value, "preemptionPolicy": obj.preemption_policy}
    return {}


def _comparable_claim_template(claim: PersistentVolumeClaim) -> object:
    spec = claim.spec
    requests = parse_quantities(spec.resources.requests)
    mode = spec.volume_mode or "Filesystem"
    return claim.name, claim.metadata.labels, spec.access_modes, spec.storage_class_name, requests, mode, spec.selector
