"""Rules for Windows options, HostProcess containers and OS-specific fields."""

from __future__ import annotations

import re

from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.objects.name_validation import dns_subdomain_problems

_MAX_GMSA_KIB = 64
_MAX_DOMAIN_LENGTH = 256
_MAX_USER_LENGTH = 104
_NET_BIOS = r'[^\\/:*?"<>|.][^\\/:*?"<>|]{0,14}'
_DOMAIN_LABEL = "[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_DOMAIN = rf"{_DOMAIN_LABEL}(?:\.{_DOMAIN_LABEL})*"
_CONTROL_CHARS = r"[\x00-\x1f\x7f]"
_INVALID_USER_CHARS = r'["/\\:;|=,+*?<>@\[\]]'

_OPERATING_SYSTEMS = ("linux", "windows")
_LINUX_ONLY_POD_FIELDS = (
    *("appArmorProfile", "seLinuxOptions"),
    *("seccompProfile", "fsGroup", "fsGroupChangePolicy", "sysctls"),
    *("runAsUser", "runAsGroup", "supplementalGroups", "supplementalGroupsPolicy", "seLinuxChangePolicy"),
)
_LINUX_ONLY_CONTAINER_FIELDS = (
    *("appArmorProfile", "seLinuxOptions", "seccompProfile", "capabilities", "readOnlyRootFilesystem"),
    *("privileged", "allowPrivilegeEscalation", "procMount", "runAsUser", "runAsGroup"),
)


def validate_windows_options(windows_options: Field) -> Problems:
    """Validate the `windowsOptions` of a pod or container."""
    if not windows_options.is_set:
        return
    name = windows_options["gmsaCredentialSpecName"]
    spec = windows_options["gmsaCredentialSpec"]
    user_name = windows_options["runAsUserName"]
    if name.is_set:
        for problem in dns_subdomain_problems(name.text):
            yield name.invalid_pointer(problem)
    if spec.is_set:
        if not spec.text:
            yield spec.invalid_pointer("gmsaCredentialSpec cannot be an empty string")
        elif len(spec.text.encode()) > _MAX_GMSA_KIB * 1024:
            yield spec.invalid_pointer(f"gmsaCredentialSpec size must be under {_MAX_GMSA_KIB} KiB")
    if user_name.is_set:
        for detail in _user_problems(user_name.text):
            yield user_name.invalid_pointer(f"runAsUserName{detail}")


def _user_problems(run_as_user_name: str) -> list[str]:
    """Return the errors for a `runAsUserName`: a user, optionally preceded by a domain and a backslash."""
    if not run_as_user_name:
        return [" cannot be an empty string"]
    if re.search(_CONTROL_CHARS, run_as_user_name):
        return [" cannot contain control characters"]
    if run_as_user_name.count("\\") > 1:
        return [" cannot contain more than one backslash"]
    domain, backslash, user_name = run_as_user_name.rpartition("\\")
    problems = []
    if len(domain.encode()) >= _MAX_DOMAIN_LENGTH:
        problems.append(f"'s Domain length must be under {_MAX_DOMAIN_LENGTH} characters")
    if backslash and not (re.fullmatch(_NET_BIOS, domain) or re.fullmatch(_DOMAIN, domain)):
        problems.append("'s Domain doesn't match the NetBios nor the DNS format")
    if not user_name:
        problems.append("'s User cannot be empty")
    elif len(user_name.encode()) > _MAX_USER_LENGTH:
        problems.append(f"'s User length must not be longer than {_MAX_USER_LENGTH} characters")
    if user_name and not user_name.strip(". "):
        problems.append("'s User cannot contain only periods or spaces")
    if re.search(_INVALID_USER_CHARS, user_name):
        problems.append("""'s User cannot contain the following characters: "/\\:;|=,+*?<>@[]""")
    return problems


def validate_host_processes(spec: Field, containers: list[Field]) -> Problems:
    """Check that either all containers or none are HostProcess containers, which require `hostNetwork`."""
    pod_setting = spec["securityContext"]["windowsOptions"]["hostProcess"]
    host_process_count = 0
    for container in containers:
        own_setting = container["securityContext"]["windowsOptions"]["hostProcess"]
        if pod_setting.is_set and own_setting.is_set and pod_setting.value != own_setting.value:
            pod_value_text = str(pod_setting.is_true).lower()
            yield own_setting.invalid(
                f"pod hostProcess value must be identical if both are specified, was {pod_value_text}"
            )
        host_process_count += own_setting.is_true if own_setting.is_set else pod_setting.is_true
    if not host_process_count:
        return
    if host_process_count != len(containers):
        yield spec.invalid_value(
            "", "If pod contains any hostProcess containers then all containers must be HostProcess containers"
        )
    if not spec["hostNetwork"].is_true:
        yield spec["hostNetwork"].invalid_value(
            False, "hostNetwork must be true if pod contains any hostProcess containers"
        )


def validate_os_fields(spec: Field, containers: list[Field]) -> Problems:
    """Validate `spec.os` and reject fields that the operating system does not support."""
    os_name = spec["os"]["name"]
    if not os_name.text:
        yield os_name.required()
    elif os_name.text not in _OPERATING_SYSTEMS:
        yield spec["os"].as_own(os_name.unsupported(_OPERATING_SYSTEMS))
    elif os_name.text == "linux":
        for owner in (spec, *containers):
            windows_options = owner["securityContext"]["windowsOptions"]
            if windows_options.is_set:
                yield windows_options.must_be_unset("windows options cannot be set for a linux pod")
    else:
        yield from _validate_no_linux_fields(spec, containers)


def _validate_no_linux_fields(spec: Field, containers: list[Field]) -> Problems:
    linux_fields = [spec["securityContext"][name] for name in _LINUX_ONLY_POD_FIELDS]
    linux_fields += [spec["hostUsers"], spec["shareProcessNamespace"]]
    linux_fields += [spec[name] for name in ("hostPID", "hostIPC") if spec[name].is_true]
    linux_fields += [
        container["securityContext"][name] for container in containers for name in _LINUX_ONLY_CONTAINER_FIELDS
    ]
    for linux_field in linux_fields:
        if linux_field.is_set and linux_field.value != []:
            yield linux_field.must_be_unset("cannot be set for a windows pod")
