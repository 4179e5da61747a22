"""Rules for the security context of a container."""

from __future__ import annotations

from typing import Any, Final

from kschedctl.admission.validation.field import Field, Problems, validate_in_range
from kschedctl.admission.validation.security_profiles import validate_apparmor, validate_seccomp
from kschedctl.admission.validation.syntax import MAX_ID
from kschedctl.admission.validation.windows import validate_windows_options

_PROC_MOUNTS = ("Default", "Unmasked")
_API_FIELDS_BY_GO_NAME: Final[dict[str, str | dict[str, str]]] = {
    "Capabilities": {"Add": "add", "Drop": "drop"},
    "Privileged": "privileged",
    "SELinuxOptions": {"User": "user", "Role": "role", "Type": "type", "Level": "level"},
    "WindowsOptions": {
        "GMSACredentialSpecName": "gmsaCredentialSpecName",
        "GMSACredentialSpec": "gmsaCredentialSpec",
        "RunAsUserName": "runAsUserName",
        "HostProcess": "hostProcess",
    },
    "RunAsUser": "runAsUser",
    "RunAsGroup": "runAsGroup",
    "RunAsNonRoot": "runAsNonRoot",
    "ReadOnlyRootFilesystem": "readOnlyRootFilesystem",
    "AllowPrivilegeEscalation": "allowPrivilegeEscalation",
    "ProcMount": "procMount",
    "SeccompProfile": {"Type": "type", "LocalhostProfile": "localhostProfile"},
    "AppArmorProfile": {"Type": "type", "LocalhostProfile": "localhostProfile"},
}
"""API field names by internal Go name. The API server prints security contexts with the Go names."""
_API_NAMES = {
    "Capabilities": "capabilities",
    "SELinuxOptions": "seLinuxOptions",
    "WindowsOptions": "windowsOptions",
    "SeccompProfile": "seccompProfile",
    "AppArmorProfile": "appArmorProfile",
}
_EMPTY_STRING_FIELDS = ("User", "Role", "Type", "Level")
"""Fields that print as empty strings if unset."""


def validate_container_security(security_context: Field, *, has_user_namespace: bool) -> Problems:
    """Validate a security context, if set. `has_user_namespace` means that the pod has `hostUsers: false`."""
    if not security_context.is_set:
        return
    yield from validate_in_range(security_context["runAsUser"], 0, MAX_ID)
    yield from validate_in_range(security_context["runAsGroup"], 0, MAX_ID)
    proc_mount = security_context["procMount"]
    if proc_mount.is_set and proc_mount.text not in _PROC_MOUNTS:
        yield proc_mount.unsupported(_PROC_MOUNTS)
    if proc_mount.text == "Unmasked" and not has_user_namespace:
        yield proc_mount.invalid("`hostUsers` must be false to use `Unmasked`")
    yield from validate_seccomp(security_context["seccompProfile"])
    if security_context["allowPrivilegeEscalation"].is_false:
        yield from _validate_no_escalation(security_context)
    yield from validate_windows_options(security_context["windowsOptions"])
    yield from validate_apparmor(security_context["appArmorProfile"])


def _validate_no_escalation(security_context: Field) -> Problems:
    message_prefix = "cannot set `allowPrivilegeEscalation` to false and"
    if security_context["privileged"].is_true:
        yield security_context.invalid_value(_as_go_struct(security_context), f"{message_prefix} `privileged` to true")
    for capability in security_context["capabilities"]["add"].strings:
        if capability == "CAP_SYS_ADMIN":
            yield security_context.invalid_value(
                _as_go_struct(security_context), f"{message_prefix} `capabilities.Add` CAP_SYS_ADMIN"
            )


def _as_go_struct(security_context: Field) -> dict[str, Any]:
    """Return the context with the internal field names, which is how the API server prints it."""
    go_struct: dict[str, Any] = {}
    for go_name, api_fields in _API_FIELDS_BY_GO_NAME.items():
        if isinstance(api_fields, str):
            go_struct[go_name] = security_context[api_fields].value
            continue
        nested_field = security_context[_API_NAMES[go_name]]
        go_fields = {
            key: None if nested_field[api_name].value == [] else nested_field[api_name].value
            for key, api_name in api_fields.items()
        }
        string_fields = {key: value or "" for key, value in go_fields.items() if key in _EMPTY_STRING_FIELDS}
        go_struct[go_name] = go_fields | string_fields if nested_field.is_set else None
    return go_struct
