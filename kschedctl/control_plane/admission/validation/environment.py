"""Rules for environment variables and where their values come from."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_required
from kschedctl.control_plane.admission.validation.labels import label_key_errors
from kschedctl.control_plane.admission.validation.syntax import (
    mask_trailing_dash,
    validate_config_map_key,
    validate_dns_label,
    validate_dns_subdomain,
    validate_env_var_name,
    validate_path_no_backsteps,
)
from kschedctl.objects.name_validation import dns_subdomain_problems
from kschedctl.objects.quantity import ZERO

_SUBSCRIPTED = re.compile(r"(.+?)\['(.*)'\]", re.DOTALL)
_LABEL_FIELDS = ("metadata.annotations", "metadata.labels")
_ENV_FIELD_PATHS: Final = (
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
)
"""The pod fields that an environment variable can reference, sorted."""
VOLUME_FIELD_PATHS: Final = (
    "metadata.annotations",
    "metadata.labels",
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
)
"""The pod fields that a downward API volume can reference."""
_CONVERTIBLE_FIELD_PATHS = {
    *_ENV_FIELD_PATHS,
    *_LABEL_FIELDS,
    "spec.restartPolicy",
    "spec.schedulerName",
    "status.phase",
}

_RESOURCES = tuple(
    f"{resource_label}.{resource}"
    for resource_label in ("limits", "requests")
    for resource in ("cpu", "ephemeral-storage", "memory")
)
_HUGEPAGES = ("limits.hugepages-", "requests.hugepages-")
_VALID_DIVISORS = ("1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei")
_DIVISOR_MESSAGE = f"only divisor's values {', '.join(_VALID_DIVISORS)} are supported with the"


def validate_environment(container: Field, gates: AdmissionGates) -> Problems:
    """Validate a container's `env` and `envFrom`."""
    for env_var in container["env"].items:
        yield from validate_required(env_var["name"], validate_env_var_name)
        if env_var["valueFrom"].is_set:
            yield from _validate_value_from(env_var, gates)
    for source in container["envFrom"].items:
        if source["prefix"].text:
            yield from validate_env_var_name(source["prefix"])
        yield from _validate_env_from_source(container["envFrom"], source)


def _validate_value_from(env_var: Field, gates: AdmissionGates) -> Problems:
    source = env_var["valueFrom"]
    validator_by_source: dict[str, Callable[[Field, AdmissionGates], Problems]] = {
        "fieldRef": lambda field, _: validate_object_field_selector(field, _ENV_FIELD_PATHS, gates),
        "resourceFieldRef": lambda field, _: validate_resource_field(field, in_volume=False),
        "configMapKeyRef": _validate_key_selector,
        "secretKeyRef": _validate_key_selector,
        "fileKeyRef": _validate_file_key,
    }
    set_sources = [name for name in validator_by_source if source[name].is_set]
    for name in set_sources:
        yield from validator_by_source[name](source[name], gates)
    if not set_sources:
        source_names = list(validator_by_source) if gates.env_files else list(validator_by_source)[:-1]
        choices_text = ", ".join(f"`{name}`" for name in source_names[:-1])
        yield source.invalid_value("", f"must specify one of: {choices_text} or `{source_names[-1]}`")
    elif env_var["value"].text:
        yield source.invalid_value("", "may not be specified when `value` is not empty")
    elif len(set_sources) > 1:
        yield source.invalid_value("", "may not have more than one field specified at a time")


def validate_object_field_selector(
    selector: Field, supported_paths: tuple[str, ...], gates: AdmissionGates
) -> Problems:
    """Validate a `fieldRef`, which must name a supported field or a single label or annotation."""
    api_version = selector["apiVersion"]
    field = selector["fieldPath"]
    if not field.text:
        yield field.required()
        return
    subscript_match = _SUBSCRIPTED.fullmatch(field.text)
    if problem := _conversion_problem(api_version.text or "v1", field.text, subscript_match):
        yield field.invalid(f"error converting fieldPath: {problem}")
    elif subscript_match:
        key = subscript_match[2].lower() if subscript_match[1] == "metadata.annotations" else subscript_match[2]
        yield from label_key_errors(Field(selector.path, key), gates)
    else:
        path = "spec.nodeName" if field.text == "spec.host" else field.text
        if path not in supported_paths:
            yield Field(field.path, path).unsupported(supported_paths)


def _conversion_problem(api_version: str, path: str, subscript_match: re.Match[str] | None) -> str:
    if api_version != "v1":
        return f"unsupported pod version: {api_version}"
    if subscript_match:
        is_supported = subscript_match[1] in _LABEL_FIELDS
        return "" if is_supported else f"field label does not support subscript: {path}"
    return "" if path in _CONVERTIBLE_FIELD_PATHS or path == "spec.host" else f"field label not supported: {path}"


def validate_resource_field(selector: Field, *, in_volume: bool) -> Problems:
    """Validate a `resourceFieldRef` and its divisor. In a volume (`in_volume`), `containerName` is required."""
    resource = selector["resource"]
    if in_volume and not selector["containerName"].text:
        yield selector["containerName"].required()
    elif not resource.text:
        yield resource.required()
    elif resource.text not in _RESOURCES and not resource.text.startswith(_HUGEPAGES):
        yield resource.unsupported(_RESOURCES)
    divisor = selector["divisor"]
    if divisor.quantity == ZERO:
        return
    divisor_text = str(divisor.quantity)
    name = resource.text
    resource_name = name.partition(".")[2]
    if resource_name == "cpu" and name in _RESOURCES and divisor_text not in ("1m", "1"):
        yield divisor.invalid_value(name, "only divisor's values 1m and 1 are supported with the cpu resource")
    resource_labels = {"memory": "memory", "ephemeral-storage": "local ephemeral storage"}
    resource_label = resource_labels.get(resource_name) if name in _RESOURCES else None
    if name.startswith(_HUGEPAGES):
        resource_label = "hugepages"
    if resource_label and divisor_text not in _VALID_DIVISORS:
        yield divisor.invalid_value(name, f"{_DIVISOR_MESSAGE} {resource_label} resource")


def _validate_key_selector(selector: Field, _: AdmissionGates) -> Problems:
    yield from validate_dns_subdomain(selector["name"])
    yield from validate_required(selector["key"], validate_config_map_key)


def _validate_file_key(selector: Field, _: AdmissionGates) -> Problems:
    yield from validate_required(selector["key"], validate_env_var_name)
    yield from validate_required(selector["volumeName"], validate_dns_label)
    yield from validate_required(selector["path"], validate_path_no_backsteps)


def _validate_env_from_source(sources: Field, source: Field) -> Problems:
    set_sources = [source[name] for name in ("configMapRef", "secretRef") if source[name].is_set]
    for reference in set_sources:
        name = reference["name"]
        if not name.text:
            yield name.required()
        else:
            yield from name.invalid_each(dns_subdomain_problems(mask_trailing_dash(name.text)))
    if not set_sources:
        yield sources.invalid_value("", "must specify one of: `configMapRef` or `secretRef`")
    elif len(set_sources) > 1:
        yield sources.invalid_value("", "may not have more than one field specified at a time")


def validate_file_key_ref_volumes(spec: Field, containers: list[Field]) -> Problems:
    """Check that each `fileKeyRef` refers to an emptyDir volume."""
    volumes = {volume["name"].text: volume for volume in spec["volumes"].items}
    for container in containers:
        for env_var in container["env"].items:
            reference = env_var["valueFrom"]["fileKeyRef"]
            if not reference.is_set:
                continue
            name = reference["volumeName"]
            if name.text not in volumes:
                yield name.not_found()
            elif not volumes[name.text]["emptyDir"].is_set:
                yield name.invalid_value(name.text, "referenced volume must be of type emptyDir")
