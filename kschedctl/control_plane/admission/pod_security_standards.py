"""The Pod Security Standards, which the PodSecurity admission plugin enforces by namespace label.

Violations have the wording of k8s.io/pod-security-admission. The standards are versioned by Kubernetes minor release.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from kschedctl.control_plane.admission.sysctls import safe_sysctls
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.objects.go.semantics import quote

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


class BrokenControl(NamedTuple):
    """A control that a pod violates.

    Attributes:
        name: Its name in the API server's message.
        detail: The rest of that message.
        paths: The fields at fault, as JSON Pointers into the pod.
        required: The value that they must have, if a single one meets the control.
        is_host_access: Whether the pod asks for access that only the privileged level gives.
    """

    name: str
    detail: str
    paths: Sequence[str] = ()
    required: str | bool | tuple[str, ...] | None = None
    is_host_access: bool = False

    def __str__(self) -> str:
        return f"{self.name} ({self.detail})"


_Offenders = tuple[str, list[str], list[str]]
"""The containers, and possibly the pod, that break a rule: in words, then their values and their fields."""
_Violations = Iterator[BrokenControl]


def security_violations(pod: Mapping[str, Any], security_level: str, *versions: str) -> list[BrokenControl]:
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
    return list(policy.violations())


class _Policy:
    """One level and version of the standards, applied to a pod."""

    def __init__(self, pod: Field, policy_version: int | None, *, is_restricted: bool) -> None:
        self._spec = pod["spec"]
        self._annotations = pod["metadata"]["annotations"].entries
        self._containers = {
            f"/spec/{name}/{index}": container
            for name in ("initContainers", "containers")
            for index, container in enumerate(self._spec[name].items)
        }
        self._policy_version = policy_version
        self._is_restricted = is_restricted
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
        self, field: str, bad_values: Callable[[Field], Iterable[object]], *, with_pod: bool = False
    ) -> _Offenders:
        """Find the containers, and possibly the pod, for whose `field` a function yields something."""
        owners = {"/spec": self._spec, **self._containers} if with_pod else self._containers
        values = {path: bad for path, owner in owners.items() if (bad := list(bad_values(owner)))}
        names = [owners[path]["name"].text for path in values if path != "/spec"]
        subjects = (["pod"] if "/spec" in values else []) + ([_listed("container", names)] if names else [])
        return (
            " and ".join(subjects),
            sorted({str(value) for bad in values.values() for value in bad}),
            [f"{path}/{field.replace('.', '/')}".rstrip("/") for path in values],
        )

    def _volume_paths(self, names: Collection[str]) -> list[str]:
        volumes = enumerate(self._spec["volumes"].items)
        return [f"/spec/volumes/{index}" for index, volume in volumes if volume["name"].text in names]

    def _setting(self, path: str, is_bad: Callable[[Any], object], *, with_pod: bool = False) -> _Offenders:
        """Like `_offenders`, for one field of the security context."""

        def bad_values(owner: Field) -> list[object]:
            field = owner["securityContext"].at(path)
            return [field.value] if is_bad(field.value) else []

        return self._offenders(f"securityContext.{path}", bad_values, with_pod=with_pod)

    def _added_capabilities(self, allowed: Iterable[str]) -> _Violations:
        field = "securityContext.capabilities.add"
        offenders, names, paths = self._offenders(
            field, lambda container: set(container.at(field).strings) - {*allowed}
        )
        if offenders:
            yield BrokenControl(
                "non-default capabilities", f"{offenders} must not include {_quoted(names)} in {field}", paths
            )

    def violations(self) -> _Violations:
        """Yield each violated control with its details, in the API server's order."""
        yield from self._apparmor()
        if not self._replaces("drop-capabilities"):
            yield from self._added_capabilities(_BASELINE_CAPABILITIES)
        yield from self._host_access()
        offenders, _, paths = self._setting("privileged", bool)
        if offenders:
            yield BrokenControl(
                "privileged", f"{offenders} must not set securityContext.privileged=true", paths, is_host_access=True
            )
        offenders, values, paths = self._setting("procMount", lambda value: value not in (None, "Default"))
        if offenders and (self._is_restricted or not self._allows_root):
            yield BrokenControl(
                "procMount", f"{offenders} must not set securityContext.procMount to {_quoted(values)}", paths
            )
        yield from self._selinux()
        if not self._replaces("seccomp-field"):
            yield from self._seccomp()
        allowed = safe_sysctls(self._policy_version)
        sysctls = [sysctl["name"].text for sysctl in self._spec.at("securityContext.sysctls").items]
        if forbidden := [name for name in sysctls if name not in allowed]:
            yield BrokenControl("forbidden sysctls", ", ".join(forbidden), ["/spec/securityContext/sysctls"])
        offenders, _, paths = self._setting("windowsOptions.hostProcess", bool, with_pod=True)
        if offenders:
            yield BrokenControl(
                "hostProcess", f"{offenders} must not set securityContext.windowsOptions.hostProcess=true", paths
            )
        if self._is_restricted:
            yield from self._restricted()

    def _apparmor(self) -> _Violations:
        offenders, values, paths = self._setting(
            "appArmorProfile.type", lambda v: v not in (None, *_PROFILE_TYPES), with_pod=True
        )
        annotations = [
            f"{key}={quote(value.text)}"
            for key, value in self._annotations.items()
            if key.startswith(_APPARMOR_PREFIX) and not re.match("$|runtime/default$|localhost/", value.text)
        ]
        if values := values + annotations:
            offenders = " and ".join(
                filter(None, (offenders, _plural("annotation", annotations) if annotations else ""))
            )
            detail = f"{offenders} must not set AppArmor profile type to {_quoted(values)}"
            yield BrokenControl(
                _plural("forbidden AppArmor profile", values), detail, paths or ["/metadata/annotations"]
            )

    def _host_access(self) -> _Violations:
        spec = self._spec
        if namespaces := [name for name in ("hostNetwork", "hostPID", "hostIPC") if spec[name].is_true]:
            yield BrokenControl(
                "host namespaces",
                ", ".join(f"{name}=true" for name in namespaces),
                [f"/spec/{name}" for name in namespaces],
                is_host_access=True,
            )
        volumes = [volume["name"].text for volume in spec["volumes"].items if volume["hostPath"].is_set]
        if volumes and not self._is_restricted:
            yield BrokenControl(
                "hostPath volumes", _listed("volume", volumes), self._volume_paths(volumes), is_host_access=True
            )
        port_field = "containerPort" if spec["hostNetwork"].is_true else "hostPort"
        offenders, ports, paths = self._offenders(
            "", lambda container: filter(None, (port[port_field].number for port in container["ports"].items))
        )
        if offenders:
            paths = [
                f"{path}/ports/{index}/hostPort"
                for path in paths
                for index, port in enumerate(self._containers[path]["ports"].items)
                if port["hostPort"].number
            ]
            yield BrokenControl(
                "hostPort",
                f"{_uses(offenders)} {_plural('hostPort', ports)} {', '.join(ports)}",
                paths,
                is_host_access=True,
            )
        handlers = ("livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop")
        fields = [f"{handler}.{action}.host" for handler in handlers for action in ("httpGet", "tcpSocket")]
        offenders, hosts, paths = self._offenders(
            "", lambda container: filter(None, (container.at(path).text for path in fields))
        )
        if offenders and "no-probe-host" in self._rules:
            yield BrokenControl(
                "probe or lifecycle host", f"{_uses(offenders)} {_listed('probe or lifecycle host', hosts)}", paths
            )

    def _selinux(self) -> _Violations:
        allowed_types = {"", *self._names_since(_SELINUX_TYPES_SINCE)}

        def bad_values(owner: Field) -> Iterator[str]:
            options = owner.at("securityContext.seLinuxOptions")
            if options["type"].text not in allowed_types:
                yield f"type {quote(options['type'].text)}"
            yield from (f"{name} may not be set" for name in ("user", "role") if options[name].text)

        offenders, details, paths = self._offenders("securityContext.seLinuxOptions", bad_values, with_pod=True)
        if offenders:
            details.sort(key=lambda detail: detail.startswith("role"))
            yield BrokenControl(
                "seLinuxOptions",
                f"{offenders} set forbidden securityContext.seLinuxOptions: {'; '.join(details)}",
                paths,
            )

    def _seccomp(self) -> _Violations:
        if "seccomp-field" in self._rules:
            offenders, types, paths = self._setting(
                "seccompProfile.type", lambda v: v not in (None, *_PROFILE_TYPES), with_pod=True
            )
            if offenders:
                yield BrokenControl(
                    "seccompProfile",
                    f"{offenders} must not set securityContext.seccompProfile.type to {_quoted(types)}",
                    paths,
                )
        elif annotations := [
            f"{key}={quote(value.text)}"
            for key, value in self._annotations.items()
            if re.match(r"(container\.)?seccomp\.security\.alpha\.kubernetes\.io/", key) and value.text == "unconfined"
        ]:
            yield BrokenControl(
                "seccompProfile",
                f"forbidden {_plural('annotation', annotations)} {', '.join(annotations)}",
                ["/metadata/annotations"],
            )

    def _restricted(self) -> _Violations:
        rules = set() if self._is_windows else self._rules
        pod_context = self._spec["securityContext"]
        offenders, _, paths = self._setting("allowPrivilegeEscalation", lambda value: value is not False)
        if offenders and "no-escalation" in rules:
            yield BrokenControl(
                "allowPrivilegeEscalation != false",
                f"{offenders} must set securityContext.allowPrivilegeEscalation=false",
                paths,
                required=False,
            )
        offenders, _, paths = self._setting("capabilities.drop", lambda value: "ALL" not in Field("", value).strings)
        details = [f'{offenders} must set securityContext.capabilities.drop=["ALL"]'] if offenders else []
        if added := next(self._added_capabilities(["NET_BIND_SERVICE"]), None):
            details.append(added.detail)
            paths += added.paths
        if details and "drop-capabilities" in rules:
            yield BrokenControl(
                "unrestricted capabilities", "; ".join(details), paths, required=None if added else ("ALL",)
            )
        if type_by_volume := {
            volume["name"].text: name
            for volume in self._spec["volumes"].items
            for name, source in volume.entries.items()
            if source.is_set and name not in _RESTRICTED_VOLUME_FIELDS
        }:
            types = _listed("restricted volume type", sorted(set(type_by_volume.values())))
            yield BrokenControl(
                "restricted volume types",
                f"{_uses(_listed('volume', list(type_by_volume)))} {types}",
                self._volume_paths(type_by_volume),
                is_host_access="hostPath" in type_by_volume.values(),
            )
        if not self._allows_root:
            yield from self._root()
        if "seccomp-field" in rules:
            yield from (unconfined := list(self._seccomp()))
            offenders = self._setting("seccompProfile", lambda value: value is None)[0]
            if offenders and not unconfined and not pod_context["seccompProfile"].is_set:
                profiles = '"RuntimeDefault" or "Localhost"'
                yield BrokenControl(
                    "seccompProfile",
                    f"pod or {offenders} must set securityContext.seccompProfile.type to {profiles}",
                    ["/spec/securityContext/seccompProfile/type"],
                    required="RuntimeDefault",
                )

    def _root(self) -> _Violations:
        control = "runAsNonRoot != true"
        is_inherited = self._spec.at("securityContext.runAsNonRoot").is_true
        offenders, _, paths = self._setting("runAsNonRoot", lambda value: value is False, with_pod=True)
        if offenders:
            yield BrokenControl(control, f"{offenders} must not set securityContext.runAsNonRoot=false", paths)
        elif not is_inherited and (offenders := self._setting("runAsNonRoot", lambda value: value is None)[0]):
            yield BrokenControl(
                control,
                f"pod or {offenders} must set securityContext.runAsNonRoot=true",
                ["/spec/securityContext/runAsNonRoot"],
                required=True,
            )
        offenders, _, paths = self._setting("runAsUser", lambda value: value == 0, with_pod=True)
        if offenders and "no-root-user" in self._rules:
            yield BrokenControl("runAsUser=0", f"{offenders} must not set runAsUser=0", paths)


def _plural(noun: str, items: list[str]) -> str:
    return noun if len(items) == 1 else f"{noun}s"


def _quoted(items: list[str]) -> str:
    return ", ".join(f'"{item}"' for item in items)


def _listed(noun: str, items: list[str]) -> str:
    return f"{_plural(noun, items)} {_quoted(items)}"


def _uses(subject: str) -> str:
    return f"{subject} {'use' if subject.split()[0].endswith('s') else 'uses'}"
