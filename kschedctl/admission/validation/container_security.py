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


def validate_container_security(context: Field, *, has_user_namespace: bool) -> Problems:
    """Validate a security context, if set. `has_user_namespace` means that the pod has `hostUsers: false`."""
    if not context.is_set:
        return
    yield from validate_in_range(context["runAsUser"], 0, MAX_ID)
    yield from validate_in_range(context["runAsGroup"], 0, MAX_ID)
    mount = context["procMount"]
    if mount.is_set and mount.text not in _PROC_MOUNTS:
        yield mount.unsupported(_PROC_MOUNTS)
    if mount.text == "Unmasked" and not has_user_namespace:
        yield mount.invalid("`hostUsers` must be false to use `Unmasked`")
    yield from validate_seccomp(context["seccompProfile"])
    if context["allowPrivilegeEscalation"].is_false:
        yield from _validate_no_escalation(context)
    yield from validate_windows_options(context["windowsOptions"])
    yield from validate_apparmor(context["appArmorProfile"])


def _validate_no_escalation(context: Field) -> Problems:
    message_prefix = "cannot set `allowPrivilegeEscalation` to false and"
    if context["privileged"].is_true:
        yield context.invalid_value(_as_go_struct(context), f"{message_prefix} `privileged` to true")
    for capability in context["capabilities"]["add"].strings:
        if capability == "CAP_SYS_ADMIN":
            yield context.invalid_value(
                _as_go_struct(context), f"{message_prefix} `capabilities.Add` CAP_SYS_ADMIN"
            )


def _as_go_struct(context: Field) -> dict[str, Any]:
    """Return the context with the internal field names, which is how the API server prints it."""
    go_struct: dict[str, Any] = {}
    for name, api_fields in _API_FIELDS_BY_GO_NAME.items():
        if isinstance(api_fields, str):
            go_struct[name] = context[api_fields].value
            continue
        owner = context[_API_NAMES[name]]
        fields = {
            key: None if owner[api_name].value == [] else owner[api_name].value
            for key, api_name in api_fields.items()
        }
        texts = {key: value or "" for key, value in fields.items() if key in _EMPTY_STRING_FIELDS}
        go_struct[name] = fields | texts if owner.is_set else None
    return go_struct
