"""The errors that a manifest may have if its object exists. Most are fields that an update can leave out."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from kschedctl.control_plane.admission.validation import admission_registration as registration
from kschedctl.control_plane.admission.validation import (
    autoscalers,
    config_data,
    extensions,
    flow_control,
    rbac,
    services,
    storage,
)
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.networking import incomplete_ingress_problems, new_ingress_problems
from kschedctl.control_plane.admission.validation.object_types import (
    DEFINITION_TYPE,
    INGRESS_TYPE,
    SERVICE_TYPE,
    type_of,
)

_REQUIRED_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    "v1/PersistentVolume": ("spec.accessModes", "spec.capacity"),
    "discovery.k8s.io/v1/EndpointSlice": ("addressType",),
    "networking.k8s.io/v1/IngressClass": ("spec.controller",),
    "node.k8s.io/v1/RuntimeClass": ("handler",),
    "storage.k8s.io/v1/StorageClass": ("provisioner",),
    "storage.k8s.io/v1/VolumeAttributesClass": ("driverName", "parameters"),
    extensions.API_SERVICE_TYPE: ("spec.version", "spec.groupPriorityMinimum", "spec.versionPriority"),
    DEFINITION_TYPE: ("spec.group", "spec.scope", "spec.names.plural", "spec.names.kind", "spec.versions"),
    registration.POLICY_TYPE: ("spec.matchConstraints.resourceRules",),
    registration.POLICY_BINDING_TYPE: ("spec.policyName", "spec.validationActions"),
    registration.MUTATING_POLICY_TYPE: (
        *("spec.matchConstraints.resourceRules", "spec.mutations", "spec.reinvocationPolicy"),
    ),
    registration.MUTATING_BINDING_TYPE: ("spec.policyName",),
    flow_control.SCHEMA_TYPE: ("spec.priorityLevelConfiguration.name",),
    flow_control.LEVEL_TYPE: ("spec.type",),
    **dict.fromkeys(autoscalers.TYPES, ("spec.scaleTargetRef.kind", "spec.scaleTargetRef.name", "spec.maxReplicas")),
    **dict.fromkeys(rbac.BINDING_TYPES, ("roleRef",)),
    **dict.fromkeys(registration.WEBHOOK_TYPES, ("webhooks[].admissionReviewVersions", "webhooks[].sideEffects")),
}
_OTHER_RULES: Final[Mapping[str, Callable[[Field], Problems]]] = {
    "v1/PersistentVolume": storage.incomplete_volume_problems,
    "v1/Secret": config_data.missing_key_problems,
    INGRESS_TYPE: incomplete_ingress_problems,
    SERVICE_TYPE: services.missing_port_problems,
    flow_control.LEVEL_TYPE: flow_control.incomplete_level_problems,
    registration.POLICY_TYPE: registration.incomplete_policy_problems,
    **dict.fromkeys(autoscalers.TYPES, autoscalers.target_group_problems),
    **dict.fromkeys(registration.WEBHOOK_TYPES, registration.incomplete_webhook_problems),
}


def omission_problems(document: Mapping[str, Any]) -> Problems:
    """Report what a manifest lacks, if it is the whole object."""
    manifest = Field("", document)
    for path in _REQUIRED_FIELDS.get(type_of(document), ()):
        entries, _, name = path.rpartition("[].")
        for parent in manifest.each(f"{entries}[]") if entries else [manifest]:
            if not parent.at(name).value:
                yield parent.at(name).required()
    if validate := _OTHER_RULES.get(type_of(document)):
        yield from validate(manifest)


def creation_problems(document: Mapping[str, Any]) -> Problems:
    """Report the fields that contradict each other only in a new object."""
    validate = {INGRESS_TYPE: new_ingress_problems, SERVICE_TYPE: services.new_service_problems}.get(type_of(document))
    yield from validate(Field("", document)) if validate else ()
