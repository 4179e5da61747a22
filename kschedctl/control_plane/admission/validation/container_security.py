"""Rules for the security context of a container."""

from __future__ import annotations

import re
from typing import Any, Final

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum, validate_in_range
from kschedctl.control_plane.admission.validation.security_profiles import validate_apparmor, validate_seccomp
from kschedctl.control_plane.admission.validation.syntax import MAX_ID
from kschedctl.control_plane.admission.validation.windows import validate_windows_options

_PROC_MOUNTS = ("Default", "Unmasked")
_GO_FIELDS: Final[dict[str, tuple[str, ...]]] = {
    "Capabilities": ("Add", "Drop"),
    "Privileged": (),
    "SELinuxOptions": ("User", "Role", "Type", "Level"),
    "WindowsOptions": ("GMSACredentialSpecName", "GMSACredentialSpec", "RunAsUserName", "HostProcess"),
    "RunAsUser": (),
    "RunAsGroup": (),
    "RunAsNonRoot": (),
    "ReadOnlyRootFilesystem": (),
    "AllowPrivilegeEscalation": (),
    "ProcMount": (),
    "SeccompProfile": ("Type", "LocalhostProfile"),
    "AppArmorProfile": ("Type", "LocalhostProfile"),
}
"""The fields and their nested fields by internal Go name. The API server prints security contexts with these."""
_EMPTY_STRING_FIELDS = ("User", "Role", "Type", "Level")
"""Fields that print as empty strings if unset."""


def validate_container_security(security_context: Field, *, has_user_namespace: bool) -> Problems:
    """Validate a security context, if set. `has_user_namespace` means that the pod has `hostUsers: false`."""
    if not security_context.is_set:
        return
    yield from validate_in_range(security_context["runAsUser"], 0, MAX_ID)
    yield from validate_in_range(security_context["runAsGroup"], 0, MAX_ID)
    proc_mount = security_context["procMount"]
    yield from validate_enum(proc_mount, _PROC_MOUNTS)
    if proc_mount.text == "Unmasked" and not has_user_namespace:
        yield proc_mount.invalid("`hostUsers` must be false to use `Unmasked`")
    yield from validate_seccomp(security_context["seccompProfile"])
    if security_context["allowPrivilegeEscalation"].is_false:
        yield from _validate_no_escalation(security_context)
    yield from validate_windows_options(security_context["windowsOptions"])
    yield from validate_apparmor(security_context["appArmorProfile"])


def _validate_no_escalation(context: Field) -> Problems:
    prefix = "cannot set `allowPrivilegeEscalation` to false and"
    if context["privileged"].is_true:
        yield context.invalid_value(_as_go_struct(context), f"{prefix} `privileged` to true")
    for capability in context["capabilities"]["add"].strings:
        if capability == "CAP_SYS_ADMIN":
            yield context.invalid_value(_as_go_struct(context), f"{prefix} `capabilities.Add` CAP_SYS_ADMIN")


def _as_go_struct(security_context: Field) -> dict[str, Any]:
    """Return the context with the internal field names, which is how the API server prints it."""
    go_struct: dict[str, Any] = {}
    for go_name, nested_names in _GO_FIELDS.items():
        nested_field = security_context[_api_name(go_name)]
        if not nested_names:
            go_struct[go_name] = nested_field.value
            continue
        values = {name: nested_field[_api_name(name)].value for name in nested_names}
        go_fields = {name: None if value == [] else value for name, value in values.items()}
        string_fields = {key: value or "" for key, value in go_fields.items() if key in _EMPTY_STRING_FIELDS}
        go_struct[go_name] = go_fields | string_fields if nested_field.is_set else None
    return go_struct


def _api_name(go_name: str) -> str:
    return re.sub("^(SE|GMSA|.)", lambda start: start[0].lower(), go_name)
