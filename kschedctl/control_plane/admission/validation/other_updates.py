"""The fields that may not change in the kinds that come with a workload."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.extensions import stored_version_problems
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.object_types import DEFINITION_TYPE, SERVICE_TYPE, type_of
from kschedctl.control_plane.admission.validation.rbac import BINDING_TYPES
from kschedctl.control_plane.admission.validation.storage import VOLUME_SETTINGS
from kschedctl.objects.digests.template_digest import normalized
from kschedctl.sources.parsing.placeholder_text import is_placeholder
from kschedctl.sources.parsing.untyped_data import scalars_in

_Values = dict[tuple[str | int, ...], object]

_IMMUTABLE: Final = "field is immutable"
_IMMUTABLE_DATA: Final = "field is immutable when `immutable` is set"
_VOLUME_SOURCE: Final = "spec.persistentvolumesource"
_SET_ONCE: Final = ("csi", "controllerExpandSecretRef")
_IMMUTABLE_TEXTS: Final = {
    "discovery.k8s.io/v1/EndpointSlice": ("addressType",),
    "networking.k8s.io/v1/IngressClass": ("spec.controller",),
    "storage.k8s.io/v1/VolumeAttributesClass": ("driverName",),
    DEFINITION_TYPE: ("spec.scope", "spec.names.kind"),
}
"""Every object has these fields."""
_IMMUTABLE_OPTIONS: Final[Mapping[str, Mapping[str, object]]] = {
    "v1/ResourceQuota": {"spec.scopes": None},
    "v1/Secret": {"type": "Opaque"},
    "resource.k8s.io/v1/ResourceClaim": {"spec": None},
    "resource.k8s.io/v1/ResourceClaimTemplate": {"spec": None},
    "scheduling.k8s.io/v1/PriorityClass": {"preemptionPolicy": "PreemptLowerPriority"},
    "storage.k8s.io/v1/CSIDriver": {"spec.attachRequired": True, "spec.volumeLifecycleModes": ["Persistent"]},
    "storage.k8s.io/v1/StorageClass": {
        "parameters": None,
        "reclaimPolicy": "Delete",
        "volumeBindingMode": "Immediate",
    },
    "storage.k8s.io/v1/VolumeAttributesClass": {"parameters": None},
}
"""The fields that an object may omit, with their defaults."""
_DEVICE_DEFAULTS: Final = (("allocationMode", "ExactCount"), ("count", 1), ("count", 0), ("operator", "Equal"))


def other_update_problems(old_document: Mapping[str, Any], document: Mapping[str, Any]) -> Problems:
    """Report the immutable fields that differ. In both, the data of a ConfigMap or Secret must be fingerprints."""
    old, new = Field("", old_document), Field("", document)
    object_type = type_of(document)
    for path, default in _IMMUTABLE_OPTIONS.get(object_type, {}).items():
        if _differ(*(_settings(each.at(path), default) for each in (old, new))):
            yield FieldProblem(path, f"Invalid value: {_IMMUTABLE}")
    if object_type in ("v1/ConfigMap", "v1/Secret") and old["immutable"].is_true:
        yield from _immutable_data_problems(old, new)
    if object_type in BINDING_TYPES:
        names = (name for name in ("kind", "name") if old["roleRef"][name].text)
        if any(_is_other(new["roleRef"][name], old["roleRef"][name].text) for name in names):
            yield FieldProblem("roleRef", "Invalid value: cannot change roleRef")
    if object_type == SERVICE_TYPE:
        yield from _service_problems(old["spec"], new["spec"])
    if object_type == "v1/PersistentVolume" and _has_other_source(old["spec"], new["spec"]):
        yield Field(_VOLUME_SOURCE).forbidden(f"{_VOLUME_SOURCE} is immutable after creation")
    if object_type == DEFINITION_TYPE:
        yield from stored_version_problems(old, new)
    for path in _IMMUTABLE_TEXTS.get(object_type, ()):
        if old.at(path).text and _is_other(new.at(path), old.at(path).text):
            yield new.at(path).invalid(_IMMUTABLE)


def _settings(field: Field, default: object) -> _Values:
    """Return the scalars of a field as the API server compares them. A quota's scopes are a set."""
    value = default if field.value in (None, "", []) else field.value
    if field.path == "spec.scopes":
        value = sorted(set(field.strings))
    return {
        path: normalized(scalar, "quantity") if "capacity" in path else scalar
        for path, scalar in scalars_in({"": value})
        if scalar not in (None, "") and (path[-1], scalar) not in _DEVICE_DEFAULTS
    }


def _differ(before: _Values, after: _Values) -> bool:
    """The brackets of a device selector are no placeholder."""
    pairs = ((path[-1], before.get(path), after.get(path)) for path in before.keys() | after.keys())
    texts = ((name, f"{first} {second}") for name, first, second in pairs if first != second)
    return any("${" not in text if name == "expression" else not is_placeholder(text) for name, text in texts)


def _is_other(field: Field, old_text: str) -> bool:
    return field.text not in ("", old_text) and not is_placeholder(f"{field.text} {old_text}")


def _immutable_data_problems(old: Field, new: Field) -> Problems:
    """An empty fingerprint stands for an unknown value. The empty key is the fingerprint of a whole Secret."""
    if not (new["immutable"].is_true or new["immutable"].text):
        yield new["immutable"].forbidden(_IMMUTABLE_DATA)
    for name in ("data", "binaryData"):
        before, after = ({key: text for key, text in each[name].mapping.items() if key != ""} for each in (old, new))
        pairs = ((text, after.get(key)) for key, text in before.items())
        if before.keys() != after.keys() or any(all(pair) and pair[0] != pair[1] for pair in pairs):
            yield new[name].forbidden(_IMMUTABLE_DATA)


def _service_problems(old: Field, new: Field) -> Problems:
    if "ExternalName" in (old["type"].text, new["type"].text):
        return
    address, old_address = new["clusterIP"], old["clusterIP"].text
    # Without one in its manifest, the live Service has an address that the server has chosen.
    if _is_other(address, old_address) and (old_address or address.text == "None"):
        yield address.invalid("may not change once set")
    elif old_address == "None" and new["type"].text in ("LoadBalancer", "NodePort"):
        yield address.invalid_value(old_address, f"may not be set to 'None' for {new['type'].text} services")
    balancer_class, old_class = new["loadBalancerClass"], old["loadBalancerClass"].text
    if not old["type"].text == new["type"].text == "LoadBalancer":
        return
    if _is_other(balancer_class, old_class) or (old_class and not balancer_class.is_set):
        yield balancer_class.invalid("may not change once set")
    port, old_port = new["healthCheckNodePort"], old["healthCheckNodePort"].number
    if old_port and port.number not in (0, old_port):
        yield port.forbidden(_IMMUTABLE)


def _has_other_source(old: Field, new: Field) -> bool:
    before, after = (_source_values(spec) for spec in (old, new))
    if not any(path[:2] == _SET_ONCE for path in before):
        after = {path: value for path, value in after.items() if path[:2] != _SET_ONCE}
    return bool(before and after) and _differ(before, after)


def _source_values(spec: Field) -> _Values:
    """Return the settings of a volume's source. The API server stores no zero values."""
    source = {name: value for name, value in spec.mapping.items() if name not in VOLUME_SETTINGS}
    return {path: value for path, value in scalars_in(source) if value}
