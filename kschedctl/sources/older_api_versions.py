"""Convert objects from older API versions to the current one.

Defaults that have changed are made explicit. Versions not listed here are skipped with a caveat.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, Final

from msgspec import Struct

from kschedctl.sources.untyped_data import mapping_at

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
    convert: Callable[[Data], Data] = lambda data: data

    def upgrade(self, data: Data) -> Data:
        """Convert an object to the current version."""
        return {**self.convert(data), "apiVersion": self.current_version}


def _with_selector(data: Data) -> Data:
    """Default a workload's selector to its template labels."""
    spec = data.get("spec")
    labels = mapping_at(data, "spec", "template", "metadata", "labels")
    if not isinstance(spec, Mapping) or spec.get("selector") is not None or not labels:
        return data
    return {**data, "spec": {**spec, "selector": {"matchLabels": dict(labels)}}}


def _with_strategy(field: str, kind: str, **rolling: int) -> Callable[[Data], Data]:
    """Apply the old default update strategy."""

    def convert(data: Data) -> Data:
        data = _with_selector(data)
        spec, strategy = data.get("spec"), mapping_at(data, "spec", field)
        if not isinstance(spec, Mapping) or strategy.get("type", kind) != kind:
            return data
        defaulted: dict[str, Any] = {**strategy, "type": kind}
        if rolling:
            defaulted["rollingUpdate"] = {**rolling, **mapping_at(strategy, "rollingUpdate")}
        return {**data, "spec": {**spec, field: defaulted}}

    return convert


def _drop_empty_selector(data: Data) -> Data:
    """Preserve the meaning of an empty PDB selector, which matched no pods before policy/v1."""
    spec = data.get("spec")
    selector = spec.get("selector") if isinstance(spec, Mapping) else None
    if not isinstance(spec, Mapping) or not isinstance(selector, Mapping) or any(selector.values()):
        return data
    return {**data, "spec": {name: value for name, value in spec.items() if name != "selector"}}


def _wrap_in_exactly(request: Any) -> Any:
    """Move a device request's fields under `exactly`."""
    if not isinstance(request, Mapping) or "exactly" in request or "firstAvailable" in request:
        return request
    rest = {name: value for name, value in request.items() if name != "name"}
    return {"name": request.get("name"), "exactly": rest}


def _map_list_at(data: Data, path: tuple[str, ...], transform: Callable[[Any], Any]) -> Data:
    """Return a copy of the document with `transform` applied to each entry of the list at `path`."""
    name, *rest = path
    inner = data.get(name)
    if not rest:
        return {**data, name: [transform(entry) for entry in inner]} if isinstance(inner, list) else data
    return {**data, name: _map_list_at(inner, tuple(rest), transform)} if isinstance(inner, Mapping) else data


def _requests_converter(*path: str) -> Callable[[Data], Data]:
    return lambda data: _map_list_at(data, (*path, "devices", "requests"), _wrap_in_exactly)


def _flatten_basic(device: Any) -> Any:
    """Move a device's fields out of `basic`."""
    basic = device.get("basic") if isinstance(device, Mapping) else None
    if not isinstance(basic, Mapping):
        return device
    return {**basic, **{name: value for name, value in device.items() if name != "basic"}}


_APPS_V1: Final = "apps/v1"
_ROLLING: Final = "RollingUpdate"
_ROLLING_ONE_BY_ONE: Final = _with_strategy("strategy", _ROLLING, maxSurge=1, maxUnavailable=1)
_ON_DELETE: Final = _with_strategy("updateStrategy", "OnDelete")
_STORAGE: Final = OlderVersion("storage.k8s.io/v1", "1.22")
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
        ("resource.k8s.io/v1beta1", "ResourceClaim"): OlderVersion(
            _RESOURCE_V1, "", _requests_converter("spec")
        ),
        ("resource.k8s.io/v1beta1", "ResourceClaimTemplate"): OlderVersion(
            _RESOURCE_V1, "", _requests_converter("spec", "spec")
        ),
        ("resource.k8s.io/v1beta1", "ResourceSlice"): OlderVersion(
            _RESOURCE_V1, "", lambda data: _map_list_at(data, ("spec", "devices"), _flatten_basic)
        ),
    }
)
"""Conversions by `(apiVersion, kind)`."""
