"""The fields of a live pod template that Pod Security admission and kubelets check, as a snapshot keeps them.

It holds no names, paths or profiles, so redaction leaves it as it is.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.objects.pod import PodTemplateSpec

_Shape = Mapping[str, "_Shape | None"]
_CONTEXT: Final[_Shape] = {
    **dict.fromkeys(("privileged", "allowPrivilegeEscalation", "procMount", "runAsNonRoot", "runAsUser")),
    **{name: {"type": None} for name in ("seccompProfile", "appArmorProfile", "seLinuxOptions")},
    "capabilities": {"add": None, "drop": None},
    "supplementalGroupsPolicy": None,
    "sysctls": {"name": None},
    "windowsOptions": {"hostProcess": None},
}
_CONTAINER: Final[_Shape] = {"securityContext": _CONTEXT, "ports": {"hostPort": None}}
_SPEC: Final[_Shape] = {
    **dict.fromkeys(("hostNetwork", "hostPID", "hostIPC", "hostUsers")),
    "os": {"name": None},
    "securityContext": _CONTEXT,
    "containers": _CONTAINER,
    "initContainers": _CONTAINER,
}


def security_fields(template: Mapping[str, Any]) -> str:
    """Return those fields of a template as JSON. Of a volume, only its type remains."""
    spec = template.get("spec") or {}
    fields = _selected(spec, _SPEC)
    if types := {name for volume in spec.get("volumes") or () for name in volume or () if volume[name] is not None}:
        fields["volumes"] = sorted(types - {"name"})
    return msgspec.json.encode(fields, order="sorted").decode()


def _selected(value: Any, shape: _Shape | None) -> Any:
    if shape is None:
        return value
    if isinstance(value, list):
        return [_selected(item, shape) for item in value]
    entries = value.items() if isinstance(value, Mapping) else ()
    return {name: _selected(item, shape[name]) for name, item in entries if name in shape and item not in (None, {})}


def security_template(template: PodTemplateSpec) -> dict[str, Any] | None:
    """Return a manifest of the stored fields, or None if the input has none that can be read."""
    try:
        spec = msgspec.json.decode(template.kschedctl_security, type=dict[str, Any])
        spec["volumes"] = [{"name": name, name: {}} for name in spec.get("volumes", ())]
        for key, containers in (
            ("containers", template.spec.containers),
            ("initContainers", template.spec.init_containers),
        ):
            spec[key] = [
                fields | {"name": container.name}
                for fields, container in zip(spec.get(key, ()), containers, strict=True)
            ]
    except (TypeError, ValueError):  # an older snapshot, or a change has added a container
        return None
    return {"spec": spec}
