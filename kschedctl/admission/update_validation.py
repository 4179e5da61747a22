"""Validation of an applied object against the live one: immutable fields, and the merged update strategy."""

from __future__ import annotations

from kschedctl.objects.apps import DaemonSet, Deployment, ReplicaSet, RollingUpdateDaemonSet, StatefulSet
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod_requests import parse_quantities
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass


def update_problem(old_object: TopLevel, new_object: TopLevel) -> str:
    """Say why a manifest cannot be applied to an existing object. Return "" if it can."""
    old_fields = _immutable_fields(old_object)
    for field_path, new_value in _immutable_fields(new_object).items():
        if new_value is not None and old_fields.get(field_path) not in (None, new_value):
            return f"{field_path} is immutable"
    if isinstance(old_object, PersistentVolumeClaim) and isinstance(new_object, PersistentVolumeClaim):
        old_size, new_size = (claim.spec.resources.requests.get("storage") for claim in (old_object, new_object))
        # A request that is still above the capacity only takes back a failed expansion.
        if (
            old_size
            and new_size
            and parse_quantity(old_size)
            > parse_quantity(new_size)
            <= parse_quantity(old_object.status.capacity.get("storage", old_size))
        ):
            return f"spec.resources.requests.storage cannot shrink from {old_size} to {new_size}"
    return ""


def strategy_problem(old_object: TopLevel | None, new_object: TopLevel) -> str:
    """Say which fields of a workload's update strategy conflict. Return "" if none do."""
    if isinstance(new_object, Deployment | StatefulSet):
        strategy = new_object.spec.strategy if isinstance(new_object, Deployment) else new_object.spec.update_strategy
        if strategy and strategy.rolling_update and strategy.type in ("Recreate", "OnDelete"):
            return f"rollingUpdate may not be specified when the strategy is {strategy.type}"
    elif (rolling_update := _daemon_set_rolling_update(new_object)).max_surge not in (None, 0, "0%"):
        max_unavailable = (
            _daemon_set_rolling_update(old_object) if rolling_update.max_unavailable is None else rolling_update
        ).max_unavailable
        if max_unavailable not in (0, "0%"):
            return "maxSurge may not be set when maxUnavailable is non-zero; set maxUnavailable: 0"
    return ""


def _daemon_set_rolling_update(obj: TopLevel | None) -> RollingUpdateDaemonSet:
    strategy = obj.spec.update_strategy if isinstance(obj, DaemonSet) else None
    rolling_update = strategy.rolling_update if strategy and strategy.type != "OnDelete" else None
    return rolling_update or RollingUpdateDaemonSet()


def _immutable_fields(obj: TopLevel) -> dict[str, object]:
    """Return comparable values by field path. None is an omitted field, which an apply may leave as it is."""
    match obj:
        case Deployment() | ReplicaSet() | DaemonSet():
            return {"spec.selector": obj.spec.selector}
        case StatefulSet() if obj.spec.selector is not None:
            return {
                "spec.selector": obj.spec.selector,
                "spec.serviceName": obj.spec.service_name or None,
                "spec.podManagementPolicy": obj.spec.pod_management_policy or None,
                "spec.volumeClaimTemplates": list(map(_comparable_claim_template, obj.spec.volume_claim_templates)),
            }
        case PersistentVolumeClaim():
            return {
                "spec.accessModes": obj.spec.access_modes or None,
                "spec.storageClassName": obj.spec.storage_class_name,
                "spec.volumeMode": obj.spec.volume_mode,
                "spec.volumeName": obj.spec.volume_name or None,
            }
        case StorageClass():
            return {"provisioner": obj.provisioner or None, "volumeBindingMode": obj.volume_binding_mode}
        case PriorityClass():
            return {"value": obj.value, "preemptionPolicy": obj.preemption_policy}
    return {}


def _comparable_claim_template(claim: PersistentVolumeClaim) -> object:
    spec = claim.spec
    storage_requests, volume_mode = (parse_quantities(spec.resources.requests), spec.volume_mode or "Filesystem")
    return (
        claim.name,
        claim.metadata.labels,
        spec.access_modes,
        spec.storage_class_name,
        storage_requests,
        volume_mode,
    )
