"""Validate auxiliary objects. A malformed one is an error in a manifest, but only a caveat in a cluster."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec

from kschedctl.errors import InputError, InputErrors
from kschedctl.objects.cluster_autoscaler import AutoscalerConfigMap
from kschedctl.objects.events import ROUTINE_REASONS
from kschedctl.objects.karpenter import Ec2NodeClass, NodeClaim, NodePool
from kschedctl.objects.kinds import CUSTOM_RESOURCE_DEFINITIONS, EVENTS, LEASES, Kind
from kschedctl.objects.kueue import KUEUE_GROUP
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.platforms import AksScheduler, OpenShiftScheduler
from kschedctl.objects.workload_autoscalers import (
    KEDA_PAUSED_REPLICAS,
    AutoscalerTarget,
    HorizontalPodAutoscaler,
    ScaledObject,
    VerticalPodAutoscaler,
    VpaContainerPolicy,
)
from kschedctl.sources.files.content import Input
from kschedctl.sources.parsing.document import read_documents
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.sources.parsing.typed_decoding import FieldMismatch, SchemaMismatchError, decode
from kschedctl.sources.recorded.cluster_autoscaler import with_parsed_data
from kschedctl.sources.snapshots.completeness import OBJECT_MALFORMED
from kschedctl.sources.snapshots.snapshot import Note
from kschedctl.sources.validation.quantities import QuantityCheck, quantity_message

_UPDATE_MODES: Final = ("Off", "Initial", "Recreate", "InPlaceOrRecreate", "InPlace", "Auto")
_OPENSHIFT_PROFILES: Final = ("LowNodeUtilization", "HighNodeUtilization", "NoScoring")
_CONFIGURATION_KEYS: Final = ("apiVersion", "kind", "percentageOfNodesToScore", "profiles")
_EVIDENCE_KINDS: Final = {kind.kind: kind for kind in (EVENTS, LEASES, CUSTOM_RESOURCE_DEFINITIONS)}


def decode_auxiliary(raw_object: Any, kind: Kind) -> TopLevel:
    """Decode and validate generic data.

    Raises:
        SchemaMismatchError: The object is malformed.
    """
    if kind.type is HorizontalPodAutoscaler:
        from kschedctl.sources.validation.hpa_versions import with_v2_metrics

        raw_object = with_v2_metrics(raw_object)
    obj = decode(raw_object, kind.type)
    if isinstance(obj, AutoscalerConfigMap):
        return with_parsed_data(obj, raw_object)
    quantity_problems = [
        FieldMismatch(field_path, quantity_message(field_path, raw_quantity))
        for field_path, raw_quantity in QuantityCheck().find_invalid(obj)
    ]
    own_problems = list(auxiliary_problems(obj))
    own_paths = {problem.path for problem in own_problems}
    if problems := [*(problem for problem in quantity_problems if problem.path not in own_paths), *own_problems]:
        raise SchemaMismatchError(problems)
    return obj


def malformed_note(raw_object: Any, kind: Kind, error: SchemaMismatchError) -> Note:
    """Return the note for a cluster object that is ignored. Snapshots store it, so it never quotes a value."""
    metadata = raw_object.get("metadata") if isinstance(raw_object, Mapping) else None
    name_parts = [metadata.get(key) for key in ("namespace", "name")] if isinstance(metadata, Mapping) else []
    name = "/".join(name_part for name_part in name_parts if isinstance(name_part, str)) or "without a name"
    first_mismatch = error.mismatches[0]
    rule = first_mismatch.rule or "invalid value; pass the object with -f to see why"
    return Note(code=OBJECT_MALFORMED, text=f"ignored {kind.kind} {name}: {path_text(first_mismatch.path)}: {rule}")


def evidence_note(kind_name: str, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> Note | None:
    """Return the note for a malformed Event, Lease or CRD. A routine Event would have no say anyway."""
    kind = _EVIDENCE_KINDS[kind_name]
    if not isinstance(source, Mapping):
        with suppress(msgspec.ValidationError):
            msgspec.json.decode(source, type=kind.type)
            return None
    raw_object = source if isinstance(source, Mapping) else msgspec.json.decode(source)
    try:
        decode(raw_object, kind.type)
    except SchemaMismatchError as error:
        return None if raw_object.get("reason") in ROUTINE_REASONS else malformed_note(raw_object, kind, error)
    return None


def auxiliary_problems(obj: TopLevel) -> Iterator[FieldMismatch]:
    """Yield the invalid values of a decoded object."""
    from kschedctl.sources.validation.karpenter import karpenter_problems
    from kschedctl.sources.validation.kueue import kueue_problems

    match obj:
        case HorizontalPodAutoscaler(spec=hpa):
            yield from _check_required(hpa.scale_target_ref, "scaleTargetRef", "kind", "name")
            yield from _check_at_least("minReplicas", hpa.min_replicas, 0)
            yield from _check_at_least("maxReplicas", hpa.max_replicas, max(hpa.min_replicas, 1))
        case ScaledObject(spec=scaler):
            yield from _check_required(scaler.scale_target_ref, "scaleTargetRef", "name")
            yield from _check_at_least("minReplicaCount", scaler.min_replica_count, 0)
            yield from _check_at_least("maxReplicaCount", scaler.maximum, scaler.min_replica_count)
            yield from _check_at_least("idleReplicaCount", scaler.idle_replica_count or 0, 0)
            if not re.fullmatch(r"[0-9]{1,9}", obj.metadata.annotations.get(KEDA_PAUSED_REPLICAS, "0")):
                yield FieldMismatch.of_rule(
                    ("metadata", "annotations", KEDA_PAUSED_REPLICAS), 'expected a count such as "2"'
                )
        case VerticalPodAutoscaler(spec=vpa):
            yield from _check_required(vpa.target_ref, "targetRef", "kind", "name")
            yield from _check_enum(vpa.update_policy.update_mode, _UPDATE_MODES, "updatePolicy", "updateMode")
            for index, policy in enumerate(vpa.resource_policy.container_policies):
                yield from _policy_problems(policy, "resourcePolicy", "containerPolicies", index)
        case NodePool() | NodeClaim() | Ec2NodeClass():
            yield from karpenter_problems(obj)
        case _ if obj.api_version.startswith(KUEUE_GROUP):
            yield from kueue_problems(obj)
        case OpenShiftScheduler():
            yield from _check_enum(obj.spec.profile, _OPENSHIFT_PROFILES, "profile")
        case AksScheduler() if obj.spec.raw_config and not embedded_configuration(obj.spec.raw_config):
            yield FieldMismatch.of_rule(
                ("spec", "rawConfig"), "expected one KubeSchedulerConfiguration in YAML or JSON"
            )


def embedded_configuration(config_text: str) -> dict[str, Any]:
    """Parse a scheduler configuration, without the parts that can hold credentials. Return {} if it is not one."""
    try:
        documents = read_documents(Input.from_bytes("rawConfig", config_text.encode(errors="replace")))
    except (InputError, InputErrors):
        return {}
    raw_configuration = documents[0].data if len(documents) == 1 else None
    if not isinstance(raw_configuration, Mapping) or not isinstance(raw_configuration.get("profiles") or [], list):
        return {}
    return {key: raw_configuration[key] for key in _CONFIGURATION_KEYS if key in raw_configuration}


def _policy_problems(policy: VpaContainerPolicy, *field_path: str | int) -> Iterator[FieldMismatch]:
    yield from _check_enum(policy.mode, ("Auto", "Off"), *field_path, "mode")
    yield from _check_enum(
        policy.controlled_values, ("RequestsAndLimits", "RequestsOnly"), *field_path, "controlledValues"
    )
    for resource, amount in policy.max_allowed.items():
        if str(amount).startswith("-"):
            yield FieldMismatch.of_rule(("spec", *field_path, "maxAllowed", resource), "must not be negative")


def _check_required(target: AutoscalerTarget, parent_field: str, *fields: str) -> Iterator[FieldMismatch]:
    for field in fields:
        if not getattr(target, field):
            yield FieldMismatch.of_rule(("spec", parent_field, field), f"missing; set it to the workload's {field}")


def _check_at_least(field: str, field_value: int, minimum: int) -> Iterator[FieldMismatch]:
    if field_value < minimum:
        yield FieldMismatch.of_rule(("spec", field), f"must be at least {minimum}", field_value)


def _check_enum(field_value: str, allowed_values: tuple[str, ...], *field_path: str | int) -> Iterator[FieldMismatch]:
    if field_value and field_value not in allowed_values:
        yield FieldMismatch.of_rule(
            ("spec", *field_path), f"unsupported value; use one of {', '.join(allowed_values)}"
        )
