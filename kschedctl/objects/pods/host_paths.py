"""Tell the hostPath volumes that only give access to a node from those that may hold a workload's data."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

_DEVICE_TYPES: Final = ("Socket", "CharDevice")
_SYSTEM_DIRECTORIES: Final = (
    "/dev/",
    "/etc/",
    "/lib/",
    "/proc/",
    "/run/",
    "/sys/",
    "/usr/share/",
    "/var/lib/docker/containers/",
    "/var/lib/kubelet/",
    "/var/log/",
    "/var/run/",
)


def has_only_system_paths(template: Mapping[str, Any]) -> bool:
    """Return whether a template, as generic data, has hostPath volumes, all read-only or of the operating system."""
    spec = template.get("spec") or {}
    volumes = [volume for volume in spec.get("volumes") or () if volume and volume.get("hostPath") is not None]
    return bool(volumes) and all(
        _is_system_path(volume["hostPath"]) or _is_read_only(volume, spec) for volume in volumes
    )


def _is_system_path(source: Mapping[str, Any]) -> bool:
    return source.get("type") in _DEVICE_TYPES or f"{source.get('path')}/".startswith(_SYSTEM_DIRECTORIES)


def _is_read_only(volume: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
    containers = filter(None, (*(spec.get("initContainers") or ()), *(spec.get("containers") or ())))
    mounts = (mount for container in containers for mount in container.get("volumeMounts") or () if mount)
    return {mount.get("readOnly") for mount in mounts if mount.get("name") == volume.get("name")} == {True}
