"""Fields that the API server drops from a new pod while their feature gate is off."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field

Document = dict[str, Any]


def drop_disabled_fields(spec: Document, gates: AdmissionGates) -> Document:
    """Return a copy of the spec without the fields whose feature gate is off."""
    spec = _deep_copy(spec)
    if not gates.hostname_override:
        spec.pop("hostnameOverride", None)
    if not gates.pod_groups:
        spec.pop("schedulingGroup", None)
        spec.pop("workloadRef", None)
    if not gates.dynamic_resources:
        spec.pop("resourceClaims", None)
    if not gates.spread_label_keys:
        _drop(spec, "topologySpreadConstraints", "matchLabelKeys")
    if not gates.image_volumes:
        _drop_image_volumes(spec)
    if not gates.cluster_trust_bundles:
        _drop(spec, "volumes", "projected", "sources", "clusterTrustBundle")
    if not gates.pod_certificates:
        _drop(spec, "volumes", "projected", "sources", "podCertificate")
    if not gates.container_restart_rules:
        _drop_restart_policies(spec)
    for container in _containers(spec):
        _drop_from_container(container, gates)
    return dict(spec)


def dropped_fields(spec: Document, gates: AdmissionGates) -> list[str]:
    """Return the paths of fields that are gated off or unknown to this API server version."""
    dropped_paths = list(_removed_paths(spec, drop_disabled_fields(spec, gates), "spec"))
    unknown_field = "schedulingGroup" if gates.facts.uses_workload_ref else "workloadRef"
    if gates.pod_groups and spec.get(unknown_field) is not None:
        dropped_paths.append(f"spec.{unknown_field}")
    return dropped_paths


def _removed_paths(original_value: Any, stripped_value: Any, path: str) -> Iterator[str]:
    """Yield the paths that are in `original_value` but not in `stripped_value`."""
    if isinstance(original_value, dict) and isinstance(stripped_value, dict):
        for field_name, value in original_value.items():
            if field_name not in stripped_value:
                yield f"{path}.{field_name}"
            else:
                yield from _removed_paths(value, stripped_value[field_name], f"{path}.{field_name}")
    elif isinstance(original_value, list) and isinstance(stripped_value, list):
        if len(original_value) != len(stripped_value):
            yield path
            return
        for i, (original_element, stripped_element) in enumerate(zip(original_value, stripped_value, strict=True)):
            yield from _removed_paths(original_element, stripped_element, f"{path}[{i}]")


def _deep_copy(value: Any) -> Any:
    """Deep-copy JSON-like data."""
    if isinstance(value, dict):
        return {key: child if type(child) is str else _deep_copy(child) for key, child in value.items()}
    return [_deep_copy(nested_value) for nested_value in value] if isinstance(value, list | tuple) else value


def _containers(spec: Document) -> Iterator[Document]:
    for field_name in ("initContainers", "containers", "ephemeralContainers"):
        yield from _mappings_at(spec, field_name)


def _mappings_at(parent_value: Any, *path: str) -> Iterator[Document]:
    """Yield the mappings at the end of a path; lists on the way are walked through."""
    if isinstance(parent_value, list):
        for nested_value in parent_value:
            yield from _mappings_at(nested_value, *path)
    elif isinstance(parent_value, dict):
        if path:
            yield from _mappings_at(parent_value.get(path[0]), *path[1:])
        else:
            yield parent_value


def _drop(parent: Document, *path: str) -> None:
    """Remove a field from all mappings that its path leads to."""
    for mapping in _mappings_at(parent, *path[:-1]):
        mapping.pop(path[-1], None)


def _drop_image_volumes(spec: Document) -> None:
    volumes = list(_mappings_at(spec, "volumes"))
    image_volume_names = {volume.get("name") for volume in volumes if volume.get("image") is not None}
    spec["volumes"] = [volume for volume in volumes if volume.get("image") is None]
    for container in _containers(spec):
        mounts = Field("", container)["volumeMounts"].items
        container["volumeMounts"] = [mount.value for mount in mounts if mount["name"].text not in image_volume_names]


def _drop_restart_policies(spec: Document) -> None:
    for container in _containers(spec):
        container.pop("restartPolicyRules", None)
    _drop(spec, "containers", "restartPolicy")
    _drop(spec, "ephemeralContainers", "restartPolicy")
    for container in _mappings_at(spec, "initContainers"):
        if container.get("restartPolicy") != "Always":
            container.pop("restartPolicy", None)


def _drop_from_container(container: Document, gates: AdmissionGates) -> None:
    if not gates.bind_mount_options:
        _drop(container, "volumeMounts", "bindMountOptions")
    if not gates.env_files:
        _drop(container, "env", "valueFrom", "fileKeyRef")
    if not gates.dynamic_resources:
        _drop(container, "resources", "claims")
    if not gates.stop_signals:
        lifecycle = container.get("lifecycle")
        if isinstance(lifecycle, dict) and lifecycle.pop("stopSignal", None) is not None and not lifecycle:
            del container["lifecycle"]
