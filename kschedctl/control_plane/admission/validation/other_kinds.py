"""Rules for the kinds that come with a workload, such as its Service, ConfigMap and Ingress.

They decide nothing about pods, but a refused manifest fails its release. A value that a pipeline may still replace is
not judged. See `omissions` for the fields that an update may leave out.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation import admission_registration as registration
from kschedctl.control_plane.admission.validation import (
    autoscalers,
    config_data,
    devices,
    endpoints,
    extensions,
    flow_control,
    namespace_limits,
    networking,
    pod_classes,
    rbac,
    services,
    storage,
)
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_nonnegative
from kschedctl.control_plane.admission.validation.labels import validate_label_selector, validate_labels
from kschedctl.control_plane.admission.validation.manifests import has_own_rules
from kschedctl.control_plane.admission.validation.metadata import (
    validate_annotations,
    validate_finalizers,
    validate_owners,
)
from kschedctl.control_plane.admission.validation.object_types import (
    DEFINITION_TYPE,
    INGRESS_TYPE,
    SERVICE_TYPE,
    type_of,
)
from kschedctl.control_plane.admission.validation.placeholders import (
    literal_entries,
    unless_placeholder,
    validate_optional,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_label,
    validate_dns_subdomain,
    validate_path_segment,
)
from kschedctl.objects.kinds import is_built_in_group

_NETWORK_POLICY_TYPE: Final = "networking.k8s.io/v1/NetworkPolicy"
_RBAC_TYPES: Final = (*rbac.ROLE_TYPES, *rbac.BINDING_TYPES)
_GROUP_KINDS: Final = ("CompositePodGroup", "PodGroup", "Workload")
"""`pod_groups` has their rules."""


def other_kind_problems(document: Mapping[str, Any], gates: AdmissionGates) -> Problems:
    """Validate a manifest. Of a custom resource, only the metadata is checked."""
    manifest = Field("", document)
    object_type = type_of(document)
    yield from _validate_metadata(manifest["metadata"], object_type, gates)
    if object_type == SERVICE_TYPE:
        yield from validate_labels(literal_entries(manifest.at("spec.selector")), gates)
    for selector in (each for path in _SELECTORS.get(object_type, ()) for each in manifest.each(path)):
        yield from unless_placeholder(lambda field: validate_label_selector(field, gates), selector)
    if validate := _VALIDATORS.get(object_type):
        yield from validate(manifest)
    elif validate_with_gates := _VALIDATORS_WITH_GATES.get(object_type):
        yield from validate_with_gates(manifest, gates)


def lacks_rules(document: Mapping[str, Any]) -> bool:
    """Return whether a manifest is of a built-in kind whose values nothing here validates, such as a ResourceSlice."""
    kind = str(document.get("kind"))
    kinds = {name.rpartition("/")[2] for name in (*_VALIDATORS, *_VALIDATORS_WITH_GATES)}
    is_validated = kind in (*kinds, "ServiceAccount", *_GROUP_KINDS) or has_own_rules(kind)
    return is_built_in_group(str(document.get("apiVersion"))) and not is_validated


def _validate_lease(manifest: Field) -> Problems:
    if (duration := manifest.at("spec.leaseDurationSeconds")).is_set and duration.number <= 0:
        yield duration.must_be("greater than 0")
    yield from validate_nonnegative(manifest.at("spec.leaseTransitions"))


def _validate_metadata(metadata: Field, object_type: str, gates: AdmissionGates) -> Problems:
    if object_type in (SERVICE_TYPE, "v1/Namespace"):
        yield from validate_optional(validate_dns_label, metadata["name"])
    elif object_type in _RBAC_TYPES:
        yield from validate_optional(validate_path_segment, metadata["name"])
    elif object_type in (*_VALIDATORS, *_VALIDATORS_WITH_GATES, "v1/ServiceAccount"):
        yield from validate_optional(validate_dns_subdomain, metadata["name"])
    yield from validate_labels(literal_entries(metadata["labels"]), gates)
    yield from validate_annotations(literal_entries(metadata["annotations"]), gates)
    yield from unless_placeholder(lambda owners: validate_owners(owners, gates), metadata["ownerReferences"])
    if object_type.startswith("v1/"):  # other groups allow a finalizer without a domain
        yield from unless_placeholder(lambda names: validate_finalizers(names, gates), metadata["finalizers"])


def _selectors_in(*parents: str) -> tuple[str, ...]:
    return tuple(f"{parent}.{name}Selector" for parent in parents for name in ("namespace", "object", "pod"))


_SELECTORS: Final[Mapping[str, tuple[str, ...]]] = {
    _NETWORK_POLICY_TYPE: _selectors_in("spec", "spec.ingress[].from[]", "spec.egress[].to[]"),
    "rbac.authorization.k8s.io/v1/ClusterRole": ("aggregationRule.clusterRoleSelectors[]",),
    **dict.fromkeys(registration.POLICY_TYPES, _selectors_in("spec.matchConstraints")),
    **dict.fromkeys(registration.BINDING_TYPES, (*_selectors_in("spec.matchResources"), "spec.paramRef.selector")),
    **dict.fromkeys(registration.WEBHOOK_TYPES, _selectors_in("webhooks[]")),
}
_VALIDATORS: Final[Mapping[str, Callable[[Field], Problems]]] = {
    "v1/ConfigMap": config_data.validate_config_map,
    "v1/Endpoints": endpoints.validate_endpoints,
    "v1/Namespace": namespace_limits.validate_namespace,
    "v1/Secret": config_data.validate_secret,
    "coordination.k8s.io/v1/Lease": _validate_lease,
    "discovery.k8s.io/v1/EndpointSlice": endpoints.validate_endpoint_slice,
    "networking.k8s.io/v1/IngressClass": networking.validate_ingress_class,
    "scheduling.k8s.io/v1/PriorityClass": pod_classes.validate_priority_class,
    "storage.k8s.io/v1/CSIDriver": storage.validate_driver,
    "storage.k8s.io/v1/StorageClass": storage.validate_storage_class,
    "storage.k8s.io/v1/VolumeAttributesClass": storage.validate_attributes_class,
    SERVICE_TYPE: services.validate_service,
    INGRESS_TYPE: networking.validate_ingress,
    DEFINITION_TYPE: extensions.validate_definition,
    _NETWORK_POLICY_TYPE: networking.validate_network_policy,
    devices.CLASS_TYPE: devices.validate_device_class,
    extensions.API_SERVICE_TYPE: extensions.validate_api_service,
    flow_control.LEVEL_TYPE: flow_control.validate_priority_level,
    flow_control.SCHEMA_TYPE: flow_control.validate_flow_schema,
    **dict.fromkeys(registration.POLICY_TYPES, registration.validate_policy),
    **dict.fromkeys(registration.BINDING_TYPES, registration.validate_policy_binding),
    **dict.fromkeys(devices.CLAIM_TYPES, devices.validate_device_claim),
    **dict.fromkeys(registration.WEBHOOK_TYPES, registration.validate_webhooks),
    **dict.fromkeys(rbac.ROLE_TYPES, rbac.validate_role),
    **dict.fromkeys(rbac.BINDING_TYPES, rbac.validate_binding),
}
_VALIDATORS_WITH_GATES: Final[Mapping[str, Callable[[Field, AdmissionGates], Problems]]] = {
    "v1/LimitRange": namespace_limits.validate_limit_range,
    "v1/PersistentVolume": storage.validate_volume,
    "v1/ResourceQuota": namespace_limits.validate_quota,
    "node.k8s.io/v1/RuntimeClass": pod_classes.validate_runtime_class,
    **dict.fromkeys(autoscalers.TYPES, autoscalers.validate_autoscaler),
}
