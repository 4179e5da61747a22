"""Rules for ResourceQuotas, LimitRanges and the Pod Security labels of a Namespace."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_unique
from kschedctl.control_plane.admission.validation.labels import validate_value_count
from kschedctl.control_plane.admission.validation.placeholders import literal_entries
from kschedctl.control_plane.admission.validation.resources import (
    can_overcommit,
    validate_container_resource_name,
    validate_quota_entry,
    validate_resource_name,
)
from kschedctl.control_plane.admission.validation.syntax import validate_qualified_name

_POD_RESOURCES: Final = ("pods", "cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory")
_RESOURCES_BY_SCOPE: Final = {
    "BestEffort": ("pods",),
    **dict.fromkeys(("NotBestEffort", "Terminating", "NotTerminating"), _POD_RESOURCES),
    **dict.fromkeys(("CrossNamespacePodAffinity", "PriorityClass"), _POD_RESOURCES),
    "VolumeAttributesClass": ("persistentvolumeclaims", "requests.storage"),
}
_SCOPES_WITH_VALUES: Final = ("PriorityClass", "VolumeAttributesClass")
_LIMIT_TYPES: Final = ("Container", "PersistentVolumeClaim", "Pod")
_BOUNDS: Final = {"min": "min", "defaultRequest": "default request", "default": "default", "max": "max"}
"""The settings of a LimitRange from the lowest to the highest, with their names in errors."""
_SECURITY_LEVELS: Final = ("privileged", "baseline", "restricted")
_SECURITY_VERSION: Final = re.compile(r"latest|v1\.(0|[1-9][0-9]*)")


def validate_quota(manifest: Field, gates: AdmissionGates) -> Problems:
    """Follow `ValidateResourceQuotaSpec`."""
    spec = manifest["spec"]
    for name, amount in spec["hard"].entries.items():
        yield from validate_quota_entry(name, amount, gates)
    standard_names = [name for name in spec["hard"].entries if "/" not in name]
    yield from _validate_scopes(spec["scopes"].items, standard_names)
    requirements = spec.at("scopeSelector.matchExpressions").items
    yield from _validate_scopes([requirement["scopeName"] for requirement in requirements], standard_names)
    for requirement in requirements:
        yield from validate_value_count(requirement)
        scope = requirement["scopeName"].text
        if scope not in _SCOPES_WITH_VALUES and requirement["operator"].text != "Exists":
            yield requirement["operator"].must_be(f"'Exists' when scope is {scope}")


def _validate_scopes(scopes: Sequence[Field], resource_names: Sequence[str]) -> Problems:
    for scope in scopes:
        if scope.text not in _RESOURCES_BY_SCOPE:
            yield scope.with_choices(scope.invalid_value(scope.text, "unsupported scope"), list(_RESOURCES_BY_SCOPE))
        elif others := [name for name in resource_names if name not in _RESOURCES_BY_SCOPE[scope.text]]:
            yield scope.invalid(f"unsupported scope applied to resource {others[0]}")
        elif any(other.text == f"Not{scope.text}" for other in scopes):
            yield scope.invalid("conflicting scopes")


def validate_limit_range(manifest: Field, gates: AdmissionGates) -> Problems:
    """Follow `ValidateLimitRange`. The values that it fills in break no rule that the written ones keep."""
    yield from validate_unique(manifest.each("spec.limits[].type"))
    for limit in manifest.at("spec.limits").items:
        limit_type = limit["type"]
        if "/" in limit_type.text:
            yield from validate_qualified_name(limit_type)
        elif limit_type.text not in _LIMIT_TYPES:
            problem = limit_type.invalid_value(limit_type.text, "must be a standard limit type or fully qualified")
            yield limit_type.with_choices(problem, _LIMIT_TYPES)
        for setting in ("default", "defaultRequest") if limit_type.text == "Pod" else ():
            if limit[setting].mapping:
                yield limit[setting].must_be_unset("may not be specified when `type` is 'Pod'")
        if limit_type.text == "PersistentVolumeClaim" and "storage" not in limit["min"].mapping | limit["max"].mapping:
            yield limit["limits"].required(
                "either minimum or maximum storage value is required, but neither was provided"
            )
        is_for_pods = limit_type.text in ("Container", "Pod")
        validate_name = validate_container_resource_name if is_for_pods else validate_resource_name
        entries = {
            key: each for name in (*_BOUNDS, "maxLimitRequestRatio") for key, each in limit[name].entries.items()
        }
        for resource, entry in entries.items():
            yield from validate_name(entry.with_value(resource), gates)
            yield from _validate_bounds(limit, resource)


def _validate_bounds(limit: Field, resource: str) -> Problems:
    amounts = {name: limit[name].entries[resource] for name in _BOUNDS if limit[name][resource].is_set}
    for lower, upper in pairwise(amounts):
        low, high = amounts[lower].quantity, amounts[upper].quantity
        if low > high:
            detail = f"{_BOUNDS[lower]} value {low} is greater than {_BOUNDS[upper]} value {high}"
            yield amounts[lower].invalid_value(str(low), detail)
    request, default = amounts.get("defaultRequest"), amounts.get("default")
    if request and default and request.quantity != default.quantity and not can_overcommit(resource):
        detail = (
            f"default value {default.quantity} must equal to defaultRequest value {request.quantity} in {resource}"
        )
        yield request.invalid_value(str(request.quantity), detail)
    if (ratio := limit["maxLimitRequestRatio"].entries.get(resource)) is None:
        return
    if ratio.quantity.nano < 10**9:
        yield ratio.invalid_value(str(ratio.quantity), f"ratio {ratio.quantity} is less than 1")
    elif {"min", "max"} <= amounts.keys():
        lowest, highest = (amounts[name].quantity.nano for name in ("min", "max"))
        if ratio.quantity.nano * lowest > highest * 10**9:
            yield ratio.invalid_value(str(ratio.quantity), f"ratio {ratio.quantity} is greater than max/min")


def validate_namespace(manifest: Field) -> Problems:
    """Follow the PodSecurity admission plugin, which refuses a label that it cannot parse."""
    labels = literal_entries(manifest.at("metadata.labels")).entries
    for key in (f"pod-security.kubernetes.io/{mode}" for mode in ("enforce", "audit", "warn")):
        if (level := labels.get(key)) and level.text not in _SECURITY_LEVELS:
            yield level.invalid_value(level.text, f"must be one of {', '.join(_SECURITY_LEVELS)}")
        if (version := labels.get(f"{key}-version")) and not _SECURITY_VERSION.fullmatch(version.text):
            yield version.invalid_value(version.text, 'must be "latest" or "v1.x"')
