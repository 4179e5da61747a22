"""Validate auxiliary objects. A malformed one is an error in a manifest, but only a caveat in a cluster."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from kschedctl.errors import KschedError
from kschedctl.objects.cluster_autoscaler import AutoscalerConfigMap
from kschedctl.objects.karpenter import Ec2NodeClass, NodeClaim, NodePool
from kschedctl.objects.kinds import Kind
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
from kschedctl.sources.completeness import OBJECT_MALFORMED
from kschedctl.sources.content import Input
from kschedctl.sources.document import read_documents
from kschedctl.sources.line_map import path_text
from kschedctl.sources.quantities import QuantityCheck, quantity_message
from kschedctl.sources.snapshot import Note
from kschedctl.sources.typed_decoding import FieldMismatch, SchemaMismatchError, decode

_UPDATE_MODES: Final = ("Off", "Initial", "Recreate", "InPlaceOrRecreate", "InPlace", "Auto")
_OPENSHIFT_PROFILES: Final = ("LowNodeUtilization", "HighNodeUtilization", "NoScoring")
_CONFIGURATION_KEYS: Final = ("apiVersion", "kind", "percentageOfNodesToScore", "profiles")


def decode_auxiliary(data: Any, kind: Kind) -> TopLevel:
    """Decode and validate generic data.

    Raises:
        ShapeError: The object is malformed.
    """
    from kschedctl.sources.cluster_autoscaler import with_parsed_data

    obj = decode(data, kind.type)
    if isinstance(obj, AutoscalerConfigMap):
        return with_parsed_data(obj, data)
    quantities = [
        FieldMismatch(path, quantity_message(path, raw)) for path, raw in QuantityCheck().find_invalid(obj)
    ]
    if problems := [*quantities, *auxiliary_problems(obj)]:
        raise SchemaMismatchError(problems)
    return obj


def malformed_note(data: Any, kind: Kind, error: SchemaMismatchError) -> Note:
    """Return the note for a cluster object that is ignored."""
    metadata = data.get("metadata") if isinstance(data, Mapping) else None
    parts = [metadata.get(key) for key in ("namespace", "name")] if isinstance(metadata, Mapping) else []
    name = "/".join(part for part in parts if isinstance(part, str)) or "without a name"
    first = error.mismatches[0]
    return Note(
        code=OBJECT_MALFORMED, text=f"ignored {kind.kind} {name}: {path_text(first.path)}: {first.message}"
    )


def auxiliary_problems(obj: TopLevel) -> Iterator[FieldMismatch]:
    """Yield the invalid values of a decoded object."""
    from kschedctl.sources.karpenter_validation import karpenter_problems

    match obj:
        case HorizontalPodAutoscaler(spec=hpa):
            yield from _check_required(hpa.scale_target_ref, "scaleTargetRef", "kind", "name")
            yield from _check_at_least("minReplicas", hpa.min_replicas, 0)
            yield from _check_at_least("maxReplicas", hpa.max_replicas, max(hpa.min_replicas, 1))
        case ScaledObject(spec=keda):
            yield from _check_required(keda.scale_target_ref, "scaleTargetRef", "name")
            yield from _check_at_least("minReplicaCount", keda.min_replica_count, 0)
            yield from _check_at_least("maxReplicaCount", keda.maximum, keda.min_replica_count)
            yield from _check_at_least("idleReplicaCount", keda.idle_replica_count or 0, 0)
            if not re.fullmatch(r"[0-9]{1,9}", obj.metadata.annotations.get(KEDA_PAUSED_REPLICAS, "0")):
                yield FieldMismatch(
                    ("metadata", "annotations", KEDA_PAUSED_REPLICAS), 'expected a count such as "2"'
                )
        case VerticalPodAutoscaler(spec=vpa):
            yield from _check_required(vpa.target_ref, "targetRef", "kind", "name")
            yield from _check_enum(vpa.update_policy.update_mode, _UPDATE_MODES, "updatePolicy", "updateMode")
            for index, policy in enumerate(vpa.resource_policy.container_policies):
                yield from _policy_problems(policy, "resourcePolicy", "containerPolicies", index)
        case NodePool() | NodeClaim() | Ec2NodeClass():
            yield from karpenter_problems(obj)
        case OpenShiftScheduler():
            yield from _check_enum(obj.spec.profile, _OPENSHIFT_PROFILES, "profile")
        case AksScheduler() if obj.spec.raw_config and not embedded_configuration(obj.spec.raw_config):
            yield FieldMismatch(
                ("spec", "rawConfig"), "expected one KubeSchedulerConfiguration in YAML or JSON"
            )


def embedded_configuration(text: str) -> dict[str, Any]:
    """Parse a scheduler configuration, without the parts that can hold credentials. Return {} if it is not one."""
    try:
        documents = read_documents(Input.from_bytes("rawConfig", text.encode(errors="replace")))
    except KschedError:
        return {}
    data = documents[0].data if len(documents) == 1 else None
    if not isinstance(data, Mapping) or not isinstance(data.get("profiles") or [], list):
        return {}
    return {key: data[key] for key in _CONFIGURATION_KEYS if key in data}


def _policy_problems(policy: VpaContainerPolicy, *path: str | int) -> Iterator[FieldMismatch]:
    yield from _check_enum(policy.mode, ("Auto", "Off"), *path, "mode")
    yield from _check_enum(
        policy.controlled_values, ("RequestsAndLimits", "RequestsOnly"), *path, "controlledValues"
    )
    for resource, amount in policy.max_allowed.items():
        if str(amount).startswith("-"):
            yield FieldMismatch(("spec", *path, "maxAllowed", resource), "must not be negative")


def _check_required(target: AutoscalerTarget, parent: str, *fields: str) -> Iterator[FieldMismatch]:
    for field in fields:
        if not getattr(target, field):
            yield FieldMismatch(("spec", parent, field), f"missing; set it to the workload's {field}")


def _check_at_least(field: str, value: int, minimum: int) -> Iterator[FieldMismatch]:
    if value < minimum:
        yield FieldMismatch(("spec", field), f"must be at least {minimum}, got {value}")


def _check_enum(value: str, allowed: tuple[str, ...], *path: str | int) -> Iterator[FieldMismatch]:
    if value and value not in allowed:
        yield FieldMismatch(("spec", *path), f"unsupported value; use one of {', '.join(allowed)}")
