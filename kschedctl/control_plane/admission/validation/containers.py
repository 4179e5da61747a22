"""Rules for containers, init containers and ephemeral containers."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.container_security import validate_container_security
from kschedctl.control_plane.admission.validation.environment import validate_environment
from kschedctl.control_plane.admission.validation.field import (
    Field,
    Problems,
    validate_optional_enum,
    validate_required,
)
from kschedctl.control_plane.admission.validation.mounts import validate_mounts
from kschedctl.control_plane.admission.validation.ports import validate_host_ports, validate_ports
from kschedctl.control_plane.admission.validation.probes import PROBES, validate_lifecycle_and_probes
from kschedctl.control_plane.admission.validation.resources import validate_container_resources
from kschedctl.control_plane.admission.validation.restarts import (
    validate_container_restart,
    validate_init_container_resizes,
    validate_init_container_restart,
    validate_resize_policies,
)
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label

PULL_POLICIES = ("Always", "IfNotPresent", "Never")
_MESSAGE_POLICIES = ("File", "FallbackToLogsOnError")
_SIDECAR_ONLY_MESSAGE = "may not be set for init containers without restartPolicy=Always"
_FORBIDDEN_EPHEMERAL_FIELDS = (
    "ports",
    "resources",
    "resizePolicy",
    "restartPolicy",
    "restartPolicyRules",
    *PROBES,
    "lifecycle",
)
_EMPTY_IS_ABSENT = ("ports", "resources", "resizePolicy", "restartPolicyRules")


class PodValidationContext(Struct, frozen=True):
    """The pod-level data that container validation needs."""

    spec: Field
    volumes: Mapping[str, Field]
    """The valid volumes by name."""
    claim_names: frozenset[str]
    """The names in `spec.resourceClaims`."""
    grace_period_seconds: int
    """Termination grace period in seconds."""
    gates: AdmissionGates


def validate_containers(pod: PodValidationContext) -> Problems:
    """Validate the containers. There must be at least one, and names and host ports must be unique."""
    containers = pod.spec["containers"]
    if not containers.items:
        yield containers.required()
    seen_names: set[str] = set()
    for container in containers.items:
        yield from _validate_container_common(container, pod)
        yield from _validate_unique_name(container["name"], seen_names)
        seen_names.add(container["name"].text)
        yield from validate_lifecycle_and_probes(container, pod.grace_period_seconds, pod.spec["os"])
        yield from validate_container_restart(container, pod.gates)
    yield from validate_host_ports(containers, list(range(len(containers.items))))


def validate_init_containers(pod_context: PodValidationContext) -> Problems:
    """Validate the init containers, whose names differ from those of the containers too."""
    seen_names = {container["name"].text for container in pod_context.spec["containers"].items}
    containers = pod_context.spec["initContainers"]
    for i, container in enumerate(containers.items):
        yield from _validate_container_common(container, pod_context)
        yield from validate_init_container_restart(container, pod_context.gates)
        yield from _validate_unique_name(container["name"], seen_names)
        yield from validate_host_ports(containers, [i])
        if container["restartPolicy"].text == "Always":
            yield from validate_lifecycle_and_probes(
                container, pod_context.grace_period_seconds, pod_context.spec["os"]
            )
        else:
            for name in ("lifecycle", *PROBES):
                if container[name].is_set:
                    yield container[name].must_be_unset(_SIDECAR_ONLY_MESSAGE)
        yield from validate_init_container_resizes(container, pod_context.gates)


def validate_ephemeral_containers(pod_context: PodValidationContext) -> Problems:
    """Validate ephemeral containers. A new pod may not have any, but their other errors are reported too."""
    regular_names = {
        container["name"].text
        for list_name in ("containers", "initContainers")
        for container in pod_context.spec[list_name].items
    }
    seen_names = set(regular_names)
    for container in pod_context.spec["ephemeralContainers"].items:
        yield from _validate_container_common(container, pod_context)
        yield from validate_image(container)
        yield from _validate_unique_name(container["name"], seen_names)
        seen_names.add(container["name"].text)
        target_container = container["targetContainerName"]
        if target_container.text and target_container.text not in regular_names:
            yield target_container.not_found()
        for name in _FORBIDDEN_EPHEMERAL_FIELDS:
            if container[name].value or (container[name].is_set and name not in _EMPTY_IS_ABSENT):
                yield container[name].must_be_unset("cannot be set for an Ephemeral Container")
        for mount in container["volumeMounts"].items:
            for name in ("subPath", "subPathExpr"):
                if mount[name].text:
                    yield mount[name].must_be_unset("cannot be set for an Ephemeral Container")


def validate_image(container: Field) -> Problems:
    """Reject whitespace around an image name. The API server allows it in templates but not in pods."""
    if container["image"].text != container["image"].text.strip():
        yield container["image"].invalid("must not have leading or trailing whitespace")


def _validate_unique_name(name: Field, seen_names: set[str]) -> Problems:
    if name.text in seen_names:
        yield name.duplicate()
    elif name.text:
        seen_names.add(name.text)


def _validate_container_common(container: Field, pod_context: PodValidationContext) -> Problems:
    name = container["name"]
    yield from validate_required(name, validate_dns_label)
    if not container["image"].text:
        yield container["image"].required()
    yield from validate_optional_enum(container["terminationMessagePolicy"], _MESSAGE_POLICIES)
    yield from validate_ports(container["ports"])
    yield from validate_environment(container, pod_context.gates)
    yield from validate_mounts(container, pod_context.volumes)
    yield from validate_optional_enum(container["imagePullPolicy"], PULL_POLICIES)
    yield from validate_container_resources(container["resources"], pod_context.claim_names, pod_context.gates)
    yield from validate_resize_policies(container, pod_context.spec["restartPolicy"].text, pod_context.gates)
    has_user_namespace = pod_context.spec["hostUsers"].is_false
    yield from validate_container_security(container["securityContext"], has_user_namespace=has_user_namespace)
