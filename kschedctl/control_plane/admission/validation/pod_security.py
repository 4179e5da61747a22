"""Rules for the security context of a pod, and for the namespaces that it shares with the host."""

from __future__ import annotations

import re

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.sysctls import host_namespace_field
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum, validate_in_range
from kschedctl.control_plane.admission.validation.security_profiles import validate_apparmor, validate_seccomp
from kschedctl.control_plane.admission.validation.syntax import MAX_ID
from kschedctl.control_plane.admission.validation.windows import validate_windows_options

_SYSCTL_SEGMENT = "[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_SYSCTL = rf"({_SYSCTL_SEGMENT}[\./])*{_SYSCTL_SEGMENT}"
_MAX_SYSCTL_LENGTH = 253

_FS_GROUP_CHANGE_POLICIES = ("Always", "OnRootMismatch")
_SUPPLEMENTAL_GROUPS_POLICIES = ("Merge", "Strict")
_SELINUX_CHANGE_POLICIES = ("MountOption", "Recursive")


def validate_pod_security(spec: Field, gates: AdmissionGates) -> Problems:
    """Validate `spec.securityContext`, and the combination of `shareProcessNamespace` and `hostPID`."""
    security_context = spec["securityContext"]
    for name in ("fsGroup", "runAsUser", "runAsGroup"):
        yield from validate_in_range(security_context[name], 0, MAX_ID)
    for supplemental_group in security_context["supplementalGroups"].items:
        yield from validate_in_range(supplemental_group, 0, MAX_ID)
    if spec["shareProcessNamespace"].is_true and spec["hostPID"].is_true:
        error_parent = spec if gates.facts.share_process_error_under_spec else security_context
        error_field = error_parent["shareProcessNamespace"]
        yield error_field.invalid_value(True, "ShareProcessNamespace and HostPID cannot both be enabled")
    yield from _validate_sysctls(security_context["sysctls"], spec)
    yield from validate_enum(security_context["fsGroupChangePolicy"], _FS_GROUP_CHANGE_POLICIES)
    yield from validate_seccomp(security_context["seccompProfile"])
    yield from validate_windows_options(security_context["windowsOptions"])
    yield from validate_apparmor(security_context["appArmorProfile"])
    yield from validate_enum(security_context["supplementalGroupsPolicy"], _SUPPLEMENTAL_GROUPS_POLICIES)
    selinux_policies = _SELINUX_CHANGE_POLICIES if gates.selinux_mount else _SELINUX_CHANGE_POLICIES[1:]
    yield from validate_enum(security_context["seLinuxChangePolicy"], selinux_policies)


def _validate_sysctls(sysctls: Field, spec: Field) -> Problems:
    seen_names: set[str] = set()
    for sysctl in sysctls.items:
        name = sysctl["name"]
        if not name.text:
            yield name.required()
        elif len(name.text) > _MAX_SYSCTL_LENGTH or not re.fullmatch(_SYSCTL, name.text):
            yield name.invalid(f"must have at most {_MAX_SYSCTL_LENGTH} characters and match regex ^{_SYSCTL}$")
        elif name.text in seen_names:
            yield name.duplicate()
        namespace = host_namespace_field(name.text)
        if namespace and spec[namespace].is_true:
            yield name.invalid(f"may not be specified when '{namespace}' is true")
        seen_names.add(name.text)


def validate_host_users(spec: Field, containers: list[Field], gates: AdmissionGates) -> Problems:
    """Check the restrictions on `hostUsers: false`, such as not sharing host namespaces."""
    if not spec["hostUsers"].is_false:
        return
    error_detail = "when `hostUsers` is false"
    if spec["hostNetwork"].is_true and not gates.user_namespaces_host_network:
        yield spec["hostNetwork"].forbidden(error_detail)
    for name in ("HostPID", "HostIPC"):
        # The API server capitalizes these two field names in the error path.
        if spec[f"h{name[1:]}"].is_true:
            yield spec[name].forbidden(error_detail)
    for container in containers:
        if container["volumeDevices"].items:
            yield container["volumeDevices"].forbidden(error_detail)
