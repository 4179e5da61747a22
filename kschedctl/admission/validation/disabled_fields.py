"""Fields that the API server drops from a new pod while their feature gate is off."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from kschedctl.admission.feature_gates import AdmissionGates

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
    for constraint in _mappings_at(spec, "topologySpreadConstraints"):
        if not gates.spread_label_keys:
            constraint.pop("matchLabelKeys", None)
    if not gates.image_volumes:
        _drop_image_volumes(spec)
    for source in _mappings_at(spec, "volumes", "projected", "sources"):
        if not gates.cluster_trust_bundles:
            source.pop("clusterTrustBundle", None)
        if not gates.pod_certificates:
            source.pop("podCertificate", None)
    if not gates.container_restart_rules:
        _drop_restart_policies(spec)
    if not gates.bind_mount_options:
        for mount in _mappings_at(list(_containers(spec)), "volumeMounts"):
            mount.pop("bindMountOptions", None)
    for container in _containers(spec):
        _drop_from_container(container, gates)
    return dict(spec)


def dropped_fields(spec: Document, gates: AdmissionGates) -> list[str]:
    """Return the paths of fields that are gated off or unknown to this API server version."""
    paths = list(_removed_paths(spec, drop_disabled_fields(spec, gates), "spec"))
    unknown_field = "schedulingGroup" if gates.facts.uses_workload_ref else "workloadRef"
    if gates.pod_groups and spec.get(unknown_field) is not None:
        paths.append(f"spec.{unknown_field}")
    return paths


def _removed_paths(before: Any, after: Any, path: str) -> Iterator[str]:
    """Yield the paths that are in `before` but not in `after`."""
    if isinstance(before, dict) and isinstance(after, dict):
        for name, value in before.items():
            if name not in after:
                yield f"{path}.{name}"
            else:
                yield from _removed_paths(value, after[name], f"{path}.{name}")
    elif isinstance(before, list) and isinstance(after, list):
        if len(before) != len(after):
            yield path
            return
        for i, (old, new) in enumerate(zip(before, after, strict=True)):
            yield from _removed_paths(old, new, f"{path}[{i}]")


def _deep_copy(value: Any) -> Any:
    """Deep-copy JSON-like data."""
    if isinstance(value, dict):
        return {key: _deep_copy(entry) for key, entry in value.items()}
    return [_deep_copy(entry) for entry in value] if isinstance(value, list | tuple) else value


def _containers(spec: Document) -> Iterator[Document]:
    for name in ("initContainers", "containers", "ephemeralContainers"):
        yield from _mappings_at(spec, name)


def _mappings_at(owner: Any, *path: str) -> Iterator[Document]:
    """Yield the mappings at the end of a path; lists on the way are walked through."""
    if isinstance(owner, list):
        for entry in owner:
            yield from _mappings_at(entry, *path)
    elif isinstance(owner, dict):
        if path:
            yield from _mappings_at(owner.get(path[0]), *path[1:])
        else:
            yield owner


def _drop_image_volumes(spec: Document) -> None:
    volumes = list(_mappings_at(spec, "volumes"))
    names = {volume.get("name") for volume in volumes if volume.get("image") is not None}
    spec["volumes"] = [volume for volume in volumes if volume.get("image") is None]
    for container in _containers(spec):
        mounts = _mappings_at(container, "volumeMounts")
        container["volumeMounts"] = [mount for mount in mounts if mount.get("name") not in names]


def _drop_restart_policies(spec: Document) -> None:
    for container in _containers(spec):
        container.pop("restartPolicyRules", None)
    for name in ("containers", "ephemeralContainers"):
        for container in _mappings_at(spec, name):
            container.pop("restartPolicy", None)
    for container in _mappings_at(spec, "initContainers"):
        if container.get("restartPolicy") != "Always":
            container.pop("restartPolicy", None)


def _drop_from_container(container: Document, gates: AdmissionGates) -> None:
    if not gates.env_files:
        for source in _mappings_at(container, "env", "valueFrom"):
            source.pop("fileKeyRef", None)
    if not gates.dynamic_resources:
        for resources in _mappings_at(container, "resources"):
            resources.pop("claims", None)
    if not gates.stop_signals:
        lifecycle = container.get("lifecycle")
        if isinstance(lifecycle, dict) and lifecycle.pop("stopSignal", None) is not None and not lifecycle:
            del container["lifecycle"]
