"""The Pod Security Standards, which the PodSecurity admission plugin enforces by namespace label.

Checks whose allowed values change between versions are left out: sysctls, SELinux, procMount and probe hosts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from kschedctl.admission.validation.field import Field

ENFORCE_LABEL: Final = "pod-security.kubernetes.io/enforce"
_BASELINE_CAPABILITIES: Final = frozenset({
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
    "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
})  # fmt: skip
_RESTRICTED_VOLUME_FIELDS: Final = frozenset({
    "name", "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim",
    "projected", "secret",
})  # fmt: skip


def security_violations(pod: Mapping[str, Any], security_level: str) -> list[str]:
    """Return what a level requires that the manifest of a pod or pod template does not meet."""
    if security_level not in ("baseline", "restricted"):
        return []
    spec = Field("spec", pod.get("spec"))
    containers = [*spec["initContainers"].items, *spec["containers"].items]
    violations = list(_baseline_violations(spec, containers))
    if security_level == "restricted":
        violations += _restricted_violations(spec, containers)
    return list(dict.fromkeys(violations))


def _baseline_violations(spec: Field, containers: Sequence[Field]) -> Iterator[str]:
    yield from (f"no {name}" for name in ("hostNetwork", "hostPID", "hostIPC") if spec[name].value)
    if any(volume["hostPath"].is_set for volume in spec["volumes"].items):
        yield "no hostPath volume"
    if any(port["hostPort"].number for container in containers for port in container["ports"].items):
        yield "no hostPort"
    for security_context in (owner["securityContext"] for owner in (spec, *containers)):
        if security_context["privileged"].value:
            yield "privileged=false"
        added_capabilities = security_context["capabilities"]["add"].strings
        yield from (f"no capability {name}" for name in added_capabilities if name not in _BASELINE_CAPABILITIES)
        for profile_field in ("seccompProfile", "appArmorProfile"):
            if security_context[profile_field]["type"].text == "Unconfined":
                yield f"no Unconfined {profile_field}"


def _restricted_violations(spec: Field, containers: Sequence[Field]) -> Iterator[str]:
    for volume in spec["volumes"].items:
        for name, volume_source in volume.entries.items():
            if volume_source.is_set and name not in _RESTRICTED_VOLUME_FIELDS:
                yield f"no {name} volume"
    pod_context = spec["securityContext"]
    for container_context in (container["securityContext"] for container in containers):
        if not spec["hostUsers"].is_false:  # newer versions allow root inside a user namespace
            non_root_settings = pod_context["runAsNonRoot"].value, container_context["runAsNonRoot"].value
            if False in non_root_settings or True not in non_root_settings:
                yield "runAsNonRoot=true"
            if 0 in (pod_context["runAsUser"].value, container_context["runAsUser"].value):
                yield "a runAsUser other than 0"
        if spec["os"]["name"].text == "windows":
            continue
        if not container_context["allowPrivilegeEscalation"].is_false:
            yield "allowPrivilegeEscalation=false"
        if not (pod_context["seccompProfile"].is_set or container_context["seccompProfile"].is_set):
            yield "a seccompProfile"
        if "ALL" not in container_context["capabilities"]["drop"].strings:
            yield "capabilities.drop=[ALL]"
        added_capabilities = container_context["capabilities"]["add"].strings
        yield from (f"no capability {name}" for name in added_capabilities if name != "NET_BIND_SERVICE")
