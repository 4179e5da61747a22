"""The Pod Security Standards, which the PodSecurity admission plugin enforces by namespace label.

Violations have the wording of k8s.io/pod-security-admission. The standards are versioned by Kubernetes minor release.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

from kschedctl.admission.validation.field import Field
from kschedctl.objects.go_semantics import quote

ENFORCE_LABEL: Final = "pod-security.kubernetes.io/enforce"
VERSION_LABEL: Final = "pod-security.kubernetes.io/enforce-version"
_BASELINE_CAPABILITIES: Final = frozenset({
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
    "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
})  # fmt: skip
_RESTRICTED_VOLUME_FIELDS: Final = frozenset({
    "name", "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim",
    "projected", "secret",
})  # fmt: skip
_IPV4_SYSCTLS_SINCE: Final = {
    0: "ip_local_port_range tcp_syncookies ping_group_range ip_unprivileged_port_start",
    27: "ip_local_reserved_ports",
    29: "tcp_keepalive_time tcp_fin_timeout tcp_keepalive_intvl tcp_keepalive_probes",
    32: "tcp_rmem tcp_wmem",
    37: "tcp_slow_start_after_idle tcp_notsent_lowat",
}
_SELINUX_TYPES_SINCE: Final = {0: "container_t container_init_t container_kvm_t", 31: "container_engine_t"}
_RULES_SINCE: Final = {
    8: "no-escalation",
    19: "seccomp-field",
    22: "drop-capabilities",
    23: "no-root-user",
    25: "windows-exemption",
    34: "no-probe-host",
    35: "user-namespace-exemption",
}
_APPARMOR_PREFIX: Final = "container.apparmor.security.beta.kubernetes.io/"
_PROFILE_TYPES: Final = ("RuntimeDefault", "Localhost")
_Violations = Iterator[tuple[str, str]]


def security_violations(pod: Mapping[str, Any], security_level: str, *versions: str) -> list[str]:
    """Return the controls of a level that the manifest of a pod or pod template violates.

    Args:
        pod: The pod or template as written.
        security_level: The enforced level.
        versions: The API server's version and the one that the namespace pins. The oldest applies.
    """
    if security_level not in ("baseline", "restricted"):
        return []
    minors = [int(match[1]) for version in versions if (match := re.fullmatch(r"v?1\.([0-9]{1,9})", version))]
    policy = _Policy(Field("", pod), min(minors, default=None), is_restricted=security_level == "restricted")
    return [f"{control} ({detail})" for control, detail in policy.violations()]


class _Policy:
    """One level and version of the standards, applied to a pod."""

    def __init__(self, pod: Field, policy_version: int | None, *, is_restricted: bool) -> None:
        self._spec, self._annotations = pod["spec"], pod["metadata"]["annotations"].entries
        self._containers = [*self._spec["initContainers"].items, *self._spec["containers"].items]
        self._policy_version, self._is_restricted = policy_version, is_restricted
        self._rules = self._names_since(_RULES_SINCE)
        self._allows_root = "user-namespace-exemption" in self._rules and self._spec["hostUsers"].is_false
        self._is_windows = "windows-exemption" in self._rules and self._spec["os"]["name"].text == "windows"

    def _names_since(self, names_by_minor: Mapping[int, str]) -> set[str]:
        return {
            name
            for since, names in names_by_minor.items()
            if self._policy_version is None or since <= self._policy_version
            for name in names.split()
        }

    def _replaces(self, rule: str) -> bool:
        """Return whether a restricted rule applies in place of its baseline counterpart."""
        return self._is_restricted and rule in self._rules

    def _offenders(
        self, bad_values: Callable[[Field], Iterable[object]], *, with_pod: bool = False
    ) -> tuple[str, list[str]]:
        """Name the containers, and possibly the pod, for which a function yields something. Also return that."""
        values_by_name = {container["name"].text: list(bad_values(container)) for container in self._containers}
        pod_values = list(bad_values(self._spec)) if with_pod else []
        names = [name for name, values in values_by_name.items() if values]
        subjects = (["pod"] if pod_values else []) + ([_listed("container", names)] if names else [])
        return " and ".join(subjects), sorted({str(v) for vs in (pod_values, *values_by_name.values()) for v in vs})

    def _setting(self, path: str, is_bad: Callable[[Any], object], *, with_pod: bool = False) -> tuple[str, list[str]]:
        """Like `_offenders`, for one field of the security context."""

        def bad_values(owner: Field) -> list[object]:
            field = owner["securityContext"].at(path)
            return [field.value] if is_bad(field.value) else []

        return self._offenders(bad_values, with_pod=with_pod)

    def _added_capabilities(self, allowed: Iterable[str]) -> Iterator[str]:
        who, names = self._offenders(lambda c: set(c.at("securityContext.capabilities.add").strings) - {*allowed})
        if who:
            yield f"{who} must not include {_quoted(names)} in securityContext.capabilities.add"

    def violations(self) -> _Violations:
        """Yield each violated control with its details, in the API server's order."""
        yield from self._apparmor()
        if not self._replaces("drop-capabilities"):
            for text in self._added_capabilities(_BASELINE_CAPABILITIES):
                yield "non-default capabilities", text
        yield from self._host_access()
        if who := self._setting("privileged", bool)[0]:
            yield "privileged", f"{who} must not set securityContext.privileged=true"
        who, values = self._setting("procMount", lambda value: value not in (None, "Default"))
        if who and (self._is_restricted or not self._allows_root):
            yield "procMount", f"{who} must not set securityContext.procMount to {_quoted(values)}"
        yield from self._selinux()
        if not self._replaces("seccomp-field"):
            yield from self._seccomp()
        allowed = {"kernel.shm_rmid_forced", *(f"net.ipv4.{name}" for name in self._names_since(_IPV4_SYSCTLS_SINCE))}
        sysctls = [sysctl["name"].text for sysctl in self._spec.at("securityContext.sysctls").items]
        if forbidden := [name for name in sysctls if name not in allowed]:
            yield "forbidden sysctls", ", ".join(forbidden)
        if who := self._setting("windowsOptions.hostProcess", bool, with_pod=True)[0]:
            yield "hostProcess", f"{who} must not set securityContext.windowsOptions.hostProcess=true"
        if self._is_restricted:
            yield from self._restricted()

    def _apparmor(self) -> _Violations:
        who, values = self._setting("appArmorProfile.type", lambda v: v not in (None, *_PROFILE_TYPES), with_pod=True)
        annotations = [
            f"{key}={quote(value.text)}"
            for key, value in self._annotations.items()
            if key.startswith(_APPARMOR_PREFIX) and not re.match("$|runtime/default$|localhost/", value.text)
        ]
        if values := values + annotations:
            who = " and ".join(filter(None, (who, _plural("annotation", annotations) if annotations else "")))
            detail = f"{who} must not set AppArmor profile type to {_quoted(values)}"
            yield _plural("forbidden AppArmor profile", values), detail

    def _host_access(self) -> _Violations:
        spec = self._spec
        if namespaces := [f"{name}=true" for name in ("hostNetwork", "hostPID", "hostIPC") if spec[name].is_true]:
            yield "host namespaces", ", ".join(namespaces)
        volumes = [volume["name"].text for volume in spec["volumes"].items if volume["hostPath"].is_set]
        if volumes and not self._is_restricted:
            yield "hostPath volumes", _listed("volume", volumes)
        port_field = "containerPort" if spec["hostNetwork"].is_true else "hostPort"
        who, ports = self._offenders(lambda c: filter(None, (port[port_field].number for port in c["ports"].items)))
        if who:
            yield "hostPort", f"{_uses(who)} {_plural('hostPort', ports)} {', '.join(ports)}"
        handlers = ("livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop")
        paths = [f"{handler}.{action}.host" for handler in handlers for action in ("httpGet", "tcpSocket")]
        who, hosts = self._offenders(lambda container: filter(None, (container.at(path).text for path in paths)))
        if who and "no-probe-host" in self._rules:
            yield "probe or lifecycle host", f"{_uses(who)} {_listed('probe or lifecycle host', hosts)}"

    def _selinux(self) -> _Violations:
        allowed_types = {"", *self._names_since(_SELINUX_TYPES_SINCE)}

        def bad_values(owner: Field) -> Iterator[str]:
            options = owner.at("securityContext.seLinuxOptions")
            if options["type"].text not in allowed_types:
                yield f"type {quote(options['type'].text)}"
            yield from (f"{name} may not be set" for name in ("user", "role") if options[name].text)

        who, details = self._offenders(bad_values, with_pod=True)
        if who:
            details.sort(key=lambda detail: detail.startswith("role"))
            yield "seLinuxOptions", f"{who} set forbidden securityContext.seLinuxOptions: {'; '.join(details)}"

    def _seccomp(self) -> _Violations:
        if "seccomp-field" in self._rules:
            who, types = self._setting(
                "seccompProfile.type", lambda v: v not in (None, *_PROFILE_TYPES), with_pod=True
            )
            if who:
                yield "seccompProfile", f"{who} must not set securityContext.seccompProfile.type to {_quoted(types)}"
        elif annotations := [
            f"{key}={quote(value.text)}"
            for key, value in self._annotations.items()
            if re.match(r"(container\.)?seccomp\.security\.alpha\.kubernetes\.io/", key) and value.text == "unconfined"
        ]:
            yield "seccompProfile", f"forbidden {_plural('annotation', annotations)} {', '.join(annotations)}"

    def _restricted(self) -> _Violations:
        rules, pod_context = set() if self._is_windows else self._rules, self._spec["securityContext"]
        who = self._setting("allowPrivilegeEscalation", lambda value: value is not False)[0]
        if who and "no-escalation" in rules:
            yield "allowPrivilegeEscalation != false", f"{who} must set securityContext.allowPrivilegeEscalation=false"
        who = self._setting("capabilities.drop", lambda value: "ALL" not in Field("", value).strings)[0]
        details = [f'{who} must set securityContext.capabilities.drop=["ALL"]'] if who else []
        details += self._added_capabilities(["NET_BIND_SERVICE"])
        if details and "drop-capabilities" in rules:
            yield "unrestricted capabilities", "; ".join(details)
        if type_by_volume := {
            volume["name"].text: name
            for volume in self._spec["volumes"].items
            for name, source in volume.entries.items()
            if source.is_set and name not in _RESTRICTED_VOLUME_FIELDS
        }:
            types = _listed("restricted volume type", sorted(set(type_by_volume.values())))
            yield "restricted volume types", f"{_uses(_listed('volume', list(type_by_volume)))} {types}"
        if not self._allows_root:
            yield from self._root()
        if "seccomp-field" in rules:
            yield from (unconfined := list(self._seccomp()))
            who = self._setting("seccompProfile", lambda value: value is None)[0]
            if who and not unconfined and not pod_context["seccompProfile"].is_set:
                profiles = '"RuntimeDefault" or "Localhost"'
                yield "seccompProfile", f"pod or {who} must set securityContext.seccompProfile.type to {profiles}"

    def _root(self) -> _Violations:
        control, is_inherited = "runAsNonRoot != true", self._spec.at("securityContext.runAsNonRoot").is_true
        if who := self._setting("runAsNonRoot", lambda value: value is False, with_pod=True)[0]:
            yield control, f"{who} must not set securityContext.runAsNonRoot=false"
        elif not is_inherited and (who := self._setting("runAsNonRoot", lambda value: value is None)[0]):
            yield control, f"pod or {who} must set securityContext.runAsNonRoot=true"
        who = self._setting("runAsUser", lambda value: value == 0, with_pod=True)[0]
        if who and "no-root-user" in self._rules:
            yield "runAsUser=0", f"{who} must not set runAsUser=0"


def _plural(noun: str, items: list[str]) -> str:
    return noun if len(items) == 1 else f"{noun}s"


def _quoted(items: list[str]) -> str:
    return ", ".join(f'"{item}"' for item in items)


def _listed(noun: str, items: list[str]) -> str:
    return f"{_plural(noun, items)} {_quoted(items)}"


def _uses(subject: str) -> str:
    return f"{subject} {'use' if subject.split()[0].endswith('s') else 'uses'}"
