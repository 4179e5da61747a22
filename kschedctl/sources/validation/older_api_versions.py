"""Convert objects from older API versions to the current one.

Defaults that have changed are made explicit. Versions not listed here are skipped with a caveat.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, Final

from msgspec import Struct

from kschedctl.sources.parsing.untyped_data import mapping_at

Data = Mapping[str, Any]


class OlderVersion(Struct, frozen=True):
    """An older API version of a kind.

    Attributes:
        current_version: The apiVersion to convert to.
        removed_in: The Kubernetes release that removed it, or empty if a supported release may serve it.
        convert: Applies the old defaults and the current structure.
    """

    current_version: str
    removed_in: str = ""
    convert: Callable[[Data], Data] = lambda raw_object: raw_object

    def upgrade(self, raw_object: Data) -> Data:
        """Convert an object to the current version."""
        return {**self.convert(raw_object), "apiVersion": self.current_version}


def _with_selector(raw_object: Data) -> Data:
    """Default a workload's selector to its template labels."""
    spec = raw_object.get("spec")
    labels = mapping_at(raw_object, "spec", "template", "metadata", "labels")
    if not isinstance(spec, Mapping) or spec.get("selector") is not None or not labels:
        return raw_object
    return {**raw_object, "spec": {**spec, "selector": {"matchLabels": dict(labels)}}}


def _with_strategy(strategy_field: str, strategy_type: str, **rolling_update_defaults: int) -> Callable[[Data], Data]:
    """Apply the old default update strategy."""

    def convert(raw_object: Data) -> Data:
        raw_object = _with_selector(raw_object)
        spec = raw_object.get("spec")
        strategy = mapping_at(raw_object, "spec", strategy_field)
        if not isinstance(spec, Mapping) or strategy.get("type", strategy_type) != strategy_type:
            return raw_object
        defaulted_strategy: dict[str, Any] = {**strategy, "type": strategy_type}
        if rolling_update_defaults:
            defaulted_strategy["rollingUpdate"] = {**rolling_update_defaults, **mapping_at(strategy, "rollingUpdate")}
        return {**raw_object, "spec": {**spec, strategy_field: defaulted_strategy}}

    return convert


def _drop_empty_selector(raw_object: Data) -> Data:
    """Preserve the meaning of an empty PDB selector, which matched no pods before policy/v1."""
    spec = raw_object.get("spec")
    selector = spec.get("selector") if isinstance(spec, Mapping) else None
    if not isinstance(spec, Mapping) or not isinstance(selector, Mapping) or any(selector.values()):
        return raw_object
    return {**raw_object, "spec": _without(spec, "selector")}


def _without(fields: Data, omitted_name: str) -> Data:
    return {name: value for name, value in fields.items() if name != omitted_name}


def _wrap_in_exactly(request: Any) -> Any:
    """Move a device request's fields under `exactly`."""
    if not isinstance(request, Mapping) or "exactly" in request or "firstAvailable" in request:
        return request
    return {"name": request.get("name"), "exactly": _without(request, "name")}


def _map_list_at(raw_object: Data, path: tuple[str, ...], transform: Callable[[Any], Any]) -> Data:
    """Return a copy of the document with `transform` applied to each entry of the list at `path`."""
    field_name, *remaining_path = path
    nested_value = raw_object.get(field_name)
    if not remaining_path and isinstance(nested_value, list):
        return {**raw_object, field_name: [transform(list_element) for list_element in nested_value]}
    if remaining_path and isinstance(nested_value, Mapping):
        return {**raw_object, field_name: _map_list_at(nested_value, tuple(remaining_path), transform)}
    return raw_object


def _requests_converter(*path: str) -> Callable[[Data], Data]:
    return lambda raw_object: _map_list_at(raw_object, (*path, "devices", "requests"), _wrap_in_exactly)


def _flatten_basic(device: Any) -> Any:
    """Move a device's fields out of `basic`."""
    basic_device_fields = device.get("basic") if isinstance(device, Mapping) else None
    if not isinstance(basic_device_fields, Mapping):
        return device
    return {**basic_device_fields, **_without(device, "basic")}


def _with_ignored_failures(webhook: Any) -> Any:
    return {"failurePolicy": "Ignore", **webhook} if isinstance(webhook, Mapping) else webhook


_APPS_V1: Final = "apps/v1"
_ROLLING: Final = "RollingUpdate"
_ROLLING_ONE_BY_ONE: Final = _with_strategy("strategy", _ROLLING, maxSurge=1, maxUnavailable=1)
_ON_DELETE: Final = _with_strategy("updateStrategy", "OnDelete")
_STORAGE: Final = OlderVersion("storage.k8s.io/v1", "1.22")
_WEBHOOKS: Final = OlderVersion(
    "admissionregistration.k8s.io/v1",
    "1.22",
    lambda raw_object: _map_list_at(raw_object, ("webhooks",), _with_ignored_failures),
)
_RESOURCE_V1: Final = "resource.k8s.io/v1"

OLDER_VERSIONS: Final[Mapping[tuple[str, str], OlderVersion]] = MappingProxyType(
    {
        ("extensions/v1beta1", "Deployment"): OlderVersion(_APPS_V1, "1.16", _ROLLING_ONE_BY_ONE),
        ("extensions/v1beta1", "ReplicaSet"): OlderVersion(_APPS_V1, "1.16", _with_selector),
        ("extensions/v1beta1", "DaemonSet"): OlderVersion(_APPS_V1, "1.16", _ON_DELETE),
        ("apps/v1beta1", "Deployment"): OlderVersion(_APPS_V1, "1.16", _with_selector),
        ("apps/v1beta1", "StatefulSet"): OlderVersion(_APPS_V1, "1.16", _ON_DELETE),
        ("apps/v1beta2", "Deployment"): OlderVersion(_APPS_V1, "1.16"),
        ("apps/v1beta2", "ReplicaSet"): OlderVersion(_APPS_V1, "1.16"),
        ("apps/v1beta2", "DaemonSet"): OlderVersion(_APPS_V1, "1.16"),
        ("apps/v1beta2", "StatefulSet"): OlderVersion(_APPS_V1, "1.16"),
        ("admissionregistration.k8s.io/v1beta1", "MutatingWebhookConfiguration"): _WEBHOOKS,
        ("admissionregistration.k8s.io/v1beta1", "ValidatingWebhookConfiguration"): _WEBHOOKS,
        ("autoscaling/v2beta1", "HorizontalPodAutoscaler"): OlderVersion("autoscaling/v2", "1.25"),
        ("autoscaling/v2beta2", "HorizontalPodAutoscaler"): OlderVersion("autoscaling/v2", "1.26"),
        ("batch/v1beta1", "CronJob"): OlderVersion("batch/v1", "1.25"),
        ("policy/v1beta1", "PodDisruptionBudget"): OlderVersion("policy/v1", "1.25", _drop_empty_selector),
        ("scheduling.k8s.io/v1beta1", "PriorityClass"): OlderVersion("scheduling.k8s.io/v1", "1.22"),
        ("node.k8s.io/v1beta1", "RuntimeClass"): OlderVersion("node.k8s.io/v1", "1.25"),
        ("storage.k8s.io/v1beta1", "StorageClass"): _STORAGE,
        ("storage.k8s.io/v1beta1", "VolumeAttachment"): _STORAGE,
        ("storage.k8s.io/v1beta1", "CSINode"): _STORAGE,
        ("storage.k8s.io/v1beta1", "CSIDriver"): _STORAGE,
        ("storage.k8s.io/v1beta1", "CSIStorageCapacity"): OlderVersion("storage.k8s.io/v1", "1.27"),
        ("resource.k8s.io/v1beta1", "DeviceClass"): OlderVersion(_RESOURCE_V1),
        ("resource.k8s.io/v1beta1", "ResourceClaim"): OlderVersion(_RESOURCE_V1, "", _requests_converter("spec")),
        ("resource.k8s.io/v1beta1", "ResourceClaimTemplate"): OlderVersion(
            _RESOURCE_V1, "", _requests_converter("spec", "spec")
        ),
        ("resource.k8s.io/v1beta1", "ResourceSlice"): OlderVersion(
            _RESOURCE_V1, "", lambda raw_object: _map_list_at(raw_object, ("spec", "devices"), _flatten_basic)
        ),
    }
)
"""Conversions by `(apiVersion, kind)`."""
