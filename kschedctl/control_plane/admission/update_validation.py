"""Validation of an applied object against the live one: immutable fields and PVC expansion.

An apply leaves an omitted field as it is unless the same tool set it before, so an omitted field proves a change
only if the live object shows that the last apply set it. For other evidence, see `omission_problems`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.pod_updates import changed_digests, changed_pod_fields
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.value_types import without_unknown_fields
from kschedctl.objects.apps import DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.digests.field_digests import (
    APP_ARMOR,
    APPLIED_FIELDS,
    APPLIED_VALUES,
    IMMUTABLE_SETTINGS,
    app_armor_annotations,
    field_digests,
    pod_values,
    value_count,
)
from kschedctl.objects.manifest_spec import without_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import parse_quantities
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.well_known import ARCH, BETA_REGION, BETA_ZONE, OS, REGION, ZONE

_STATEFUL_SET_MESSAGE: Final = (
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', "
    "'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
)
_CLAIM_MESSAGE: Final = (
    "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims"
)
_POD_MESSAGE: Final = (
    "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
    "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),"
    "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)"
)
_JOB_POLICIES: Final = ("spec.podFailurePolicy", "spec.successPolicy")
"""An apply replaces their rules as a whole, so fewer values are a change too."""
_VOLUME_AFFINITY: Final = "spec.nodeAffinity"
_VOLUME_SOURCE: Final = "spec.persistentvolumesource"
_LABEL_SUCCESSORS: Final = {
    BETA_ZONE: ZONE,
    BETA_REGION: REGION,
    "beta.kubernetes.io/instance-type": "node.kubernetes.io/instance-type",
    "beta.kubernetes.io/arch": ARCH,
    "beta.kubernetes.io/os": OS,
}
_CLASS_ANNOTATION: Final = "volume.beta.kubernetes.io/storage-class"
_UNEXPANDABLE_MESSAGE: Final = (
    "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize"
)


def update_problem(old_object: TopLevel, new_object: TopLevel) -> str:
    """Return the first reason why a manifest cannot be applied to an existing object, or "" if it can."""
    return str(next(update_problems(old_object, new_object), ""))


def update_problems(
    old_object: TopLevel,
    new_object: TopLevel,
    gates: AdmissionGates | None = None,
    *,
    is_complete: bool = False,
    document: Mapping[str, Any] | None = None,
) -> Problems:
    """Say why a manifest cannot be applied to an existing object.

    Args:
        old_object: The live object.
        new_object: The manifest.
        gates: Affects the wording, and whether a PV's node affinity can change.
        is_complete: Whether a field that the live object lacks is known to be unset.
        document: The manifest as written, to compare the fields that are not read.
    """
    old_fields = _immutable_fields(old_object, is_complete=is_complete)
    changes: dict[str, object] = {
        path: new_value
        for path, new_value in _immutable_fields(new_object, is_complete=False).items()
        if new_value is not None and old_fields.get(path) not in (None, new_value)
    }
    if _returns_to_beta_label(old_object, new_object):
        changes[_VOLUME_AFFINITY] = None
    paths = _changed_unread_fields(old_object, new_object, document or {}, is_complete=is_complete)
    if isinstance(old_object, Pod) and isinstance(new_object, Pod):
        applied_count = value_count((old_object.metadata.kschedctl_digests or {}).get(APPLIED_VALUES, ""))
        spec = new_object.spec
        if release := old_object.metadata.kschedctl_stored_by:
            from kschedctl.sources.snapshots.stored_fields import as_stored_by

            spec = as_stored_by(release, without_manifest(spec))
        if applied_count:  # an apply removes a request, which then defaults to its limit
            defaulted = default_pod_spec(spec)
            spec = replace(spec, containers=defaulted.containers, init_containers=defaulted.init_containers)
        paths[:0] = changed_pod_fields(old_object.spec, spec, is_complete=is_complete)
        paths += ["spec"] if document and len(pod_values(document.get("spec"))) < applied_count else []
    if document and (names := (old_object.metadata.kschedctl_digests or {}).get(APPLIED_FIELDS)):
        omitted = [f"spec.{name}" for name in names.split() if not Field("", document)["spec"][name].is_set]
        removed = {*_removed_fields(old_object, new_object), "spec.successPolicy"}
        paths += [path for path in omitted if path in removed]
    if gates and gates.mutable_volume_affinity:
        changes.pop(_VOLUME_AFFINITY, None)
        paths = [path for path in paths if path != _VOLUME_AFFINITY]
    for path, new_value in (dict.fromkeys(paths[:1]) | changes).items():
        problem = _immutable_error(Field(path, new_value), new_object, gates)
        hint = f"Restore the live {path}"
        hint = "Give the Job a new name" if isinstance(new_object, Job) else hint
        yield replace(problem, hint=hint, changed_path=path)
    if isinstance(old_object, PersistentVolumeClaim) and isinstance(new_object, PersistentVolumeClaim):
        yield from _claim_size_problems(old_object, new_object)
    elif isinstance(old_object, Job) and isinstance(new_object, Job):
        yield from _completions_problems(old_object, new_object)
    elif count := (old_object.metadata.kschedctl_digests or {}).get(APP_ARMOR):
        for key in app_armor_annotations(new_object)[value_count(count) :]:
            yield Field(f"metadata.annotations[{key}]").forbidden("may not add AppArmor annotations")


def _removed_fields(old: TopLevel, new: TopLevel) -> list[str]:
    """Return the immutable fields that change if those which `new` omits get their defaults."""
    fields = _immutable_fields(new, is_complete=True)
    old_fields = _immutable_fields(old, is_complete=False)
    paths = [path for path, value in old_fields.items() if value is not None and value != fields.get(path)]
    if isinstance(old, Job) and isinstance(new, Job) and old.spec.completions and new.spec.completions is None:
        paths.append("spec.completions")
    return paths


def omission_problems(old: TopLevel, new: TopLevel, gates: AdmissionGates) -> Problems:
    """Report the immutable fields that a manifest omits, for the case that the apply removes them."""
    for path in _removed_fields(old, new):
        # The default of completions depends on the parallelism.
        if path.startswith(("spec.", "metadata.")) and path != "spec.completions":
            problem = _immutable_error(Field(path), new, gates)
            yield replace(problem, hint=f"Restore the live {path}", changed_path=path)


def removal_problems(old: TopLevel, new: TopLevel, gates: AdmissionGates) -> Problems:
    """Report the immutable fields that a patch removes. Unlike a manifest, its result omits nothing else."""
    paths = _removed_fields(old, new)
    if isinstance(old, Pod) and isinstance(new, Pod):
        spec = replace(old.spec, scheduling_gates=(), active_deadline_seconds=None)
        paths += changed_pod_fields(
            replace(new.spec, scheduling_gates=old.spec.scheduling_gates), spec, is_complete=True
        )
        if old.spec.active_deadline_seconds and new.spec.active_deadline_seconds is None:
            paths.append("spec.activeDeadlineSeconds")
        # Admission adds the default tolerations again.
        kept = {
            "node.kubernetes.io/not-ready",
            "node.kubernetes.io/unreachable",
            *(toleration.key for toleration in new.spec.tolerations),
        }
        paths += ("spec.tolerations" for toleration in spec.tolerations if toleration.key not in kept)
    elif isinstance(old, Job) and isinstance(new, Job) and not old.spec.suspend:
        has_fewer_labels = old.spec.template.metadata.labels.keys() - new.spec.template.metadata.labels.keys()
        paths += ["spec.template"] if has_fewer_labels else []
    for path in paths[:1]:
        yield replace(_immutable_error(Field(path), new, gates), hint=f"Restore the live {path}")


def _changed_unread_fields(
    old: TopLevel, new: TopLevel, document: Mapping[str, Any], *, is_complete: bool
) -> list[str]:
    """Compare the digests. A field that we do not know may be one that the server drops, or one of a newer version."""
    old_digests = old.metadata.kschedctl_digests
    if old_digests is None or not isinstance(new, (Pod, Job, StatefulSet, *IMMUTABLE_SETTINGS)):
        return []
    changed = []
    for source in (document, without_unknown_fields(document)):
        digests = field_digests(new, source) or {}
        if isinstance(new, StatefulSet):  # a patch replaces the whole list, with anything that admission added
            changed.append([path for path, digest in digests.items() if old_digests.get(path) != digest])
        else:
            changed.append(list(changed_digests(old_digests, digests, is_complete=is_complete)))
            changed[-1] += (
                path
                for path in _JOB_POLICIES
                if old_digests.get(path) and digests.get(path) not in (None, old_digests[path])
            )
    return [path for path in changed[0] if path in changed[1]]


def _immutable_error(field: Field, obj: TopLevel, gates: AdmissionGates | None) -> FieldProblem:
    match obj:
        case StatefulSet() if not (gates and gates.facts.names_immutable_stateful_set_fields):
            return Field("spec").forbidden(_STATEFUL_SET_MESSAGE)
        case PersistentVolumeClaim() if field.path.startswith("spec."):
            return Field("spec").forbidden(_CLAIM_MESSAGE)
        case Pod():
            return Field("spec").forbidden(_POD_MESSAGE)
        case PersistentVolume() if field.path.startswith((_VOLUME_SOURCE, "spec.csi.")):
            return Field(_VOLUME_SOURCE).forbidden(f"{_VOLUME_SOURCE} is immutable after creation")
        case PriorityClass() if field.path == "value":
            return field.forbidden("may not be changed in an update.")
        case StorageClass() if field.path != "volumeBindingMode":
            return field.forbidden(f"updates to {field.path} are forbidden.")
    if isinstance(field.value, list | None):
        return FieldProblem(field.path, "Invalid value: field is immutable")
    return field.invalid_value(msgspec.to_builtins(field.value), "field is immutable")


def _claim_size_problems(old_claim: PersistentVolumeClaim, new_claim: PersistentVolumeClaim) -> Problems:
    old_size = _size(old_claim)
    new_size = _size(new_claim)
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
    old_spec = old_job.spec
    new_spec = new_job.spec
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
                "spec.podFailurePolicy": default(rules, "none"),
                "spec.backoffLimitPerIndex": default(obj.spec.backoff_limit_per_index, -1),
                "spec.managedBy": default(obj.spec.managed_by, ""),
            }
        case PersistentVolumeClaim():
            annotated_class = obj.metadata.annotations.get(_CLASS_ANNOTATION)
            return {
                f"metadata.annotations[{_CLASS_ANNOTATION}]": default(annotated_class, ""),
                "spec.accessModes": obj.spec.access_modes or None,
                "spec.dataSource": default(_restored_source(obj), ""),
                "spec.resources.limits": default(parse_quantities(obj.spec.resources.limits) or None, {}),
                "spec.selector": default(obj.spec.selector, ()),
                "spec.storageClassName": obj.spec.storage_class_name,
                "spec.volumeMode": default(obj.spec.volume_mode, "Filesystem"),
                "spec.volumeName": obj.spec.volume_name or None,
            }
        case PersistentVolume():
            directory = obj.spec.local or obj.spec.host_path
            handle = obj.spec.csi and obj.spec.csi.volume_handle
            return {
                _VOLUME_AFFINITY: _comparable_affinity(obj),
                _VOLUME_SOURCE: (directory.path if directory else handle) or None,
                "spec.csi.driver": (obj.spec.csi and obj.spec.csi.driver) or None,
                "spec.volumeMode": default(obj.spec.volume_mode, "Filesystem"),
            }
        case StorageClass():
            return {"provisioner": obj.provisioner or None, "volumeBindingMode": obj.volume_binding_mode}
        case PriorityClass():
            return {"value": obj.value, "preemptionPolicy": obj.preemption_policy}
    return {}


def _restored_source(claim: PersistentVolumeClaim) -> str:
    source = claim.spec.data_source
    return f"{source.kind}/{source.name}" if source and source.restored_name else ""


def _comparable_affinity(volume: PersistentVolume) -> list[object] | None:
    """An update may replace a beta label with its successor."""
    affinity = volume.spec.node_affinity
    if affinity is None or affinity.required is None:
        return None
    terms: list[object] = []
    for term in affinity.required.node_selector_terms:
        rules = [replace(rule, key=_LABEL_SUCCESSORS.get(rule.key, rule.key)) for rule in term.match_expressions]
        terms.append((rules, term.match_fields))
    return terms


def _returns_to_beta_label(old: TopLevel, new: TopLevel) -> bool:
    key_pairs = zip(_affinity_keys(old), _affinity_keys(new), strict=False)
    return any(_LABEL_SUCCESSORS.get(new_key) == old_key for old_key, new_key in key_pairs)


def _affinity_keys(obj: TopLevel) -> list[str]:
    affinity = obj.spec.node_affinity if isinstance(obj, PersistentVolume) else None
    if affinity is None or affinity.required is None:
        return []
    return [rule.key for term in affinity.required.node_selector_terms for rule in term.match_expressions]


def _comparable_claim_template(claim: PersistentVolumeClaim) -> object:
    spec = claim.spec
    requests = parse_quantities(spec.resources.requests)
    mode = spec.volume_mode or "Filesystem"
    return claim.name, claim.metadata.labels, spec.access_modes, spec.storage_class_name, requests, mode, spec.selector
